//! Seeded mutations of valid input. No parser may panic, and no changed secret may be accepted.

use ringlane_reactor::Rng;

use crate::scram::{Client, ClientFirst, Credential, Hash, Server};
use crate::{jaas, kerberos, oauth, plain};

/// Returns about `count` inputs, each a few edits away from `valid`.
fn mutations(valid: &[u8], count: u64) -> impl Iterator<Item = Vec<u8>> {
    const SYMBOLS: &[u8] = b"\0\x01\n ,=.;\"'\\/*{}[]()$@019";
    let mutate = move |seed| {
        let (mut rng, mut bytes) = (Rng::new(seed), valid.to_vec());
        for _ in 0..=rng.below(3) {
            let start = rng.below(bytes.len() as u64 + 1) as usize;
            let end = bytes.len().min(start + [0, 1, 1, 5, 999][rng.below(5) as usize]);
            let new = match rng.below(5) {
                0 => Vec::new(),
                1 => vec![rng.next_u64() as u8],
                2 => "é\u{2028}".into(),
                3 => bytes[start..end].repeat(2),
                _ => vec![SYMBOLS[rng.below(SYMBOLS.len() as u64) as usize]],
            };
            bytes.splice(start..end, new);
        }
        bytes
    };
    (0..count).map(mutate).filter(move |bytes| bytes != valid)
}

#[test]
fn plain_messages() {
    let mut users = plain::Users::default();
    users.add("app", "secret");
    for bytes in mutations(&plain::client_message("app", "secret"), 20_000) {
        assert!(plain::Message::parse(&bytes).and_then(|login| users.verify(&login)).is_err());
    }
}

#[test]
fn scram_messages() {
    let credential = Credential::new(Hash::Sha256, b"salted", b"salt", 4096);
    let client = || Client::start(Hash::Sha256, "a,b", true, &[1; 24]);
    let server = |first: &[u8]| {
        let first = ClientFirst::parse(first).ok()?;
        Some(Server::start(Hash::Sha256, first, &credential, &[2; 24]))
    };
    let prove = |challenge: &[u8]| Some(client().0.receive(challenge).ok()?.prove(b"salted").1);
    let finish = |first: &[u8], proof: &[u8]| server(first)?.0.finish(proof, &credential).ok();
    let first = client().1;
    let challenge = server(&first).unwrap().1;
    let proof = prove(&challenge).unwrap();
    assert!(finish(&first, &proof).is_some());
    assert!(mutations(&first, 5000).all(|first| finish(&first, &proof).is_none()));
    let misled = mutations(&challenge, 5000).filter_map(|challenge| prove(&challenge));
    assert!(misled.chain(mutations(&proof, 5000)).all(|proof| finish(&first, &proof).is_none()));
}

#[test]
fn bearer_tokens_and_key_sets() {
    let (token, jwks) = (oauth::tests::token(1, "nbf", &1.into()), oauth::tests::jwks());
    let message = oauth::client_message(&token, &[]);
    for bytes in mutations(&message, 3000) {
        let text = String::from_utf8_lossy(&bytes);
        oauth::unverified_expiry_ms(&text);
        assert!(oauth::tests::validate(&bytes, &jwks).is_err() || text.contains(&token), "{text}");
    }
    for bytes in mutations(jwks.as_bytes(), 2000).filter(|json| oauth::KeySet::parse(json).is_ok())
    {
        let _ = oauth::tests::validate(&message, &String::from_utf8_lossy(&bytes));
    }
}

#[test]
fn jaas_files() {
    let valid = b"KafkaServer { // c\n a.B required /* d */ e=\"f\\\"\\101\" g='h' i=j; };";
    for bytes in mutations(valid, 20_000) {
        let sections = jaas::parse_file(&String::from_utf8_lossy(&bytes)).unwrap_or_default();
        for module in sections.into_values().flatten() {
            assert!(jaas::parse_config(&module.to_config()) == Ok(vec![module]));
        }
    }
}

#[test]
fn kerberos_rules_and_names() {
    for bytes in mutations(b"RULE:[2:$1@$0](a.*)s/(.)@.*/$1/g/L,DEFAULT", 400) {
        let Ok(rules) = kerberos::Rules::parse(&String::from_utf8_lossy(&bytes)) else { continue };
        for name in mutations(b"app/host@HOME", 200) {
            let user = rules.user_name(&String::from_utf8_lossy(&name), "HOME");
            assert!(!user.is_ok_and(|user| user.is_empty() || user.contains(['@', '/'])));
        }
    }
}
