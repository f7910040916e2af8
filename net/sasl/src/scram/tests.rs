//! Both sides of SCRAM against each other.

use super::*;
use crate::Rejection;

const SALTED: &[u8] = b"stands for a salted password";

fn credential(hash: Hash) -> Credential {
    Credential::new(hash, SALTED, b"salt", ITERATIONS_MIN)
}

/// The client's nonce is 32 times `A`.
fn start(hash: Hash, server_nonce: u8) -> (Server, Challenge) {
    let (client, first) = Client::start(hash, "a,=2C=ü", false, &[0; 24]);
    let first = ClientFirst::parse(&first).unwrap();
    assert_eq!((first.user.as_str(), first.is_token), ("a,=2C=ü", false));
    let (server, challenge) = Server::start(hash, first, &credential(hash), &[server_nonce; 24]);
    (server, client.receive(&challenge).unwrap())
}

#[test]
fn each_side_verifies_the_other() {
    for hash in Hash::ALL {
        let (server, challenge) = start(hash, 1);
        let (signature, proof) = challenge.prove(SALTED);
        let last = server.finish(&proof, &credential(hash)).unwrap();
        assert_eq!(signature.verify(&last), Ok(()));

        let (server, challenge) = start(hash, 1);
        let (signature, proof) = challenge.prove(b"another");
        assert_eq!(server.finish(&proof, &credential(hash)), Err(Rejection::WrongPassword));
        assert!(signature.verify(&last).is_err());
    }
}

#[test]
fn a_recorded_proof_cannot_be_replayed() {
    let (_, proof) = start(Hash::Sha256, 1).1.prove(SALTED);
    assert!(start(Hash::Sha256, 2).0.finish(&proof, &credential(Hash::Sha256)).is_err());
}

#[test]
fn exactly_the_standard_nonce_and_that_of_old_librdkafka_are_accepted() {
    for (count, is_accepted) in [(0, true), (32, true), (1, false), (33, false), (64, false)] {
        let (server, mut challenge) = start(Hash::Sha256, 1);
        let prefixed = format!("c=biws,r={}", "A".repeat(count));
        challenge.signed = challenge.signed.replace("c=biws,r=", &prefixed);
        challenge.transcript = challenge.transcript.replace("c=biws,r=", &prefixed);
        let result = server.finish(&challenge.prove(SALTED).1, &credential(Hash::Sha256));
        assert_eq!(result.is_ok(), is_accepted, "{count}");
    }
}

#[test]
fn invalid_first_messages_are_rejected() {
    assert!(ClientFirst::parse(b"n,a=u,n=u,r=x,other=1,tokenauth=true").unwrap().is_token);
    for text in ["n,a=admin,n=u,r=x", "p=tls-unique,,n=u,r=x", "n,,m=1,n=u,r=x", "n,,n=u=,r=x"] {
        assert!(ClientFirst::parse(text.as_bytes()).is_err(), "{text}");
    }
}

#[test]
fn the_client_refuses_a_weak_challenge() {
    let receive = |rest: &str| {
        let client = Client::start(Hash::Sha256, "u", false, &[0; 24]).0;
        client.receive(format!("r={}{rest}", "A".repeat(32)).as_bytes()).is_ok()
    };
    assert!(receive("x,s=AA==,i=4096"));
    assert!(![",s=AA==,i=4096", "x,s=AA==,i=1", "x,s=AA==,i=4000000000"].into_iter().any(receive));
}
