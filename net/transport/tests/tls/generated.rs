//! Chains of random shapes get the same verdict here as from the installed JDK, but for the
//! [`DIFFERENCES`]. `RINGLANE_SEEDS=n` runs so many seeds, and `RINGLANE_SEED=n` that one alone.

use ringlane_reactor::Rng;

use crate::java::{Verdict, verdicts};
use Rejection::{Here, InJava};

const CHAINS_PER_SEED: usize = 50;

/// The side that refuses a chain, with a part of its error.
enum Rejection {
    Here(&'static str),
    InJava(&'static str),
}

/// The intended differences from Java: a part of the chain's script, the refusal, and the reason.
const DIFFERENCES: &[(&str, Rejection, &str)] = &[
    ("; pin", Here("certificate expired"), "a pinned certificate expires"),
    ("ED448", Here("unsupported key"), "Ed448 is not supported"),
    (
        "nameConstraints",
        Here("is not valid for the host name"),
        "the dialed host must satisfy the constraints, which a wildcard could evade",
    ),
    ("PSS", Here("is disabled by \"RSASSA-PSS\""), "Java 17 overlooks this entry, unlike Java 25"),
    (
        "URI:spiffe://a.test",
        InJava("invalid URI name constraint"),
        "Java cannot even load such a certificate where its constraints do not apply",
    ),
    ("dial a_b.", InJava("Illegal given domain name"), "host names of containers have underscores"),
    (
        "DNS:*.*.test",
        InJava("No subject alternative DNS name matching"),
        "a wildcard may stand in any label but the last",
    ),
];

/// The values of `jdk.certpath.disabledAlgorithms`, beside the JDK's defaults. Seeds take turns.
const DISABLED: &[&str] = &[
    "",
    "SHA1, RSA keySize < 2048",
    "",
    "SHA-224, SHA512withECDSA, EC keySize > 384, SHA1 usage TLSClient",
    "",
    "secp384r1, Ed25519, RSASSA-PSS, SHA1 denyAfter 2020-01-01, SHA256 jdkCA",
];

const KEYS: &[&str] =
    &["P-256", "P-384", "P-521", "ED25519", "RSA:1024", "RSA:2048", "RSA:2048", "RSA-PSS:2048"];
const CA_KEYS: &[&str] = &["ED448", "RSA:768"];
const HASHES: &[&str] = &["-sha1", "-sha224", "-sha256", "-sha384", "-sha512"];
const RSA_SIGNATURES: &[&str] = &["-md5", "-sha256 $PSS:32", "-sha384 $PSS:max", "-sha1 $PSS:20"];

const CA_FLAGS: &[&str] = &[
    "basicConstraints=critical,CA:TRUE,pathlen:0",
    "basicConstraints=CA:TRUE,pathlen:1",
    "basicConstraints=CA:TRUE|keyUsage=critical,keyCertSign,cRLSign",
    "basicConstraints=CA:TRUE|keyUsage=digitalSignature",
    "basicConstraints=CA:TRUE|extendedKeyUsage=emailProtection",
    "basicConstraints=CA:TRUE|$P.9=critical,DER:0500",
    "basicConstraints=CA:FALSE",
    "subjectKeyIdentifier=hash",
];
const USAGES: &[&str] = &[
    "basicConstraints=critical,CA:TRUE",
    "keyUsage=critical,digitalSignature,keyEncipherment",
    "keyUsage=keyEncipherment",
    "extendedKeyUsage=serverAuth",
    "extendedKeyUsage=critical,clientAuth",
    "extendedKeyUsage=serverAuth,clientAuth",
    "extendedKeyUsage=anyExtendedKeyUsage",
    "extendedKeyUsage=msSGC",
    "nsCertType=client",
    "nsCertType=DER:0303004000",
    "$P.9=DER:0500",
    "$P.9=critical,DER:0500",
];
const POLICIES: &[&str] =
    &["$POLICY.1", "$POLICY.2", "$POLICY.1,$P.2", "certificatePolicies=critical,2.5.29.32.0"];
const POLICY_RULES: &[&str] = &[
    "$EXPLICIT",
    "$EXPLICIT,inhibitPolicyMapping:0",
    "policyConstraints=requireExplicitPolicy:2",
    "policyMappings=$P.1:$P.2",
    "$EXPLICIT|inhibitAnyPolicy=critical,0",
];
const BASES: &[&str] = &[
    "DNS:a.test",
    "DNS:.a.test",
    "DNS:B.a.test",
    "IP:10.0.0.0/255.0.0.0",
    "IP:fd00::/ff00::",
    "email:a.test",
    "email:.test",
    "email:b@a.test",
    "URI:a.test",
    "URI:.test",
    "URI:spiffe://a.test",
    "otherName:$UPN:@a.test",
    "dirName:n|[n]|O=Shop",
];
const SUBJECTS: &[&str] = &[
    "/O=Shop/CN=my app",
    "/O= SHOP/CN=b.a.test",
    "/O=Other/CN=b.test",
    "/CN=b.a.test",
    "/CN=b.test/CN=b.a.test",
    "/CN=b.test+CN=b.a.test",
    "/CN=*.a.test",
    "/CN=10.0.0.1",
    "/CN=11.1",
    "/CN=my app/emailAddress=b@a.test",
    "/",
];
const NAMES: &[&str] = &[
    "DNS:a.test",
    "DNS:b.a.test",
    "DNS:B.A.TEST",
    "DNS:ba.test",
    "DNS:localhost",
    "DNS:*.a.test",
    "DNS:b*.a.test",
    "DNS:xn--*.a.test",
    "DNS:*.*.test",
    "DNS:*",
    "DNS:10.0.0.1",
    "IP:10.0.0.1",
    "IP:11.0.0.1",
    "IP:fd00::1",
    "email:b@a.test",
    "email:c@b.a.test",
    "URI:spiffe://a.test/app",
    "URI:https://b.a.test:8443",
    "otherName:$UPN:b@a.test",
];
const HOSTS: &[&str] = &[
    "b.a.test",
    "b.a.test",
    "b.a.test",
    "bc.A.test",
    "a.test",
    "c.b.a.test",
    "b.test",
    "a_b.a.test",
    "xn--bcher-kva.a.test",
    "localhost",
    "10.0.0.1",
    "fd00::1",
];
/// These follow the leaf, and change what is trusted or sent.
const STORES: &[&str] = &[
    "cat level2.crt >> $row.trust",
    "cp level2.crt $row.trust",
    "cat ca.crt node.crt >> $row.trust",
    "cp ca.crt $row.trust",
    "pin",
    "cat level1.crt | tee -a $row.chain >> $row.pem",
    "cp $last.crt $row.chain; cat $key $row.chain > $row.pem",
];

/// Writes the script of one chain. A chain varies only in a few respects, or else nearly every one
/// would have some defect, which would hide the others.
struct Generator<'a> {
    rng: &'a mut Rng,
    has_algorithms: bool,
    has_flags: bool,
    has_policies: bool,
    has_constraints: bool,
    has_host: bool,
    /// The key of the latest certificate.
    issuer_key: Option<&'static str>,
}

impl<'a> Generator<'a> {
    fn new(rng: &'a mut Rng) -> Self {
        Self {
            has_algorithms: rng.one_in(3),
            has_flags: rng.one_in(3),
            has_policies: rng.one_in(5),
            has_constraints: rng.one_in(2),
            has_host: rng.one_in(3),
            issuer_key: None,
            rng,
        }
    }

    fn chain(mut self) -> String {
        let mut steps = vec!["last=".to_owned(), self.ca(), "anchor".to_owned()];
        for _ in 0..self.rng.below(3) + u64::from(self.has_constraints) {
            steps.push(self.ca());
        }
        steps.push(self.leaf());
        steps.extend(self.sometimes(true, 4, STORES).map(str::to_owned));
        steps.extend(self.sometimes(self.has_host, 1, HOSTS).map(|host| format!("dial {host}")));
        steps.join("; ")
    }

    fn ca(&mut self) -> String {
        let flags = self.sometimes(self.has_flags, 3, CA_FLAGS);
        let mut extensions = vec![flags.unwrap_or("basicConstraints=CA:TRUE").to_owned()];
        extensions.extend(self.sometimes(self.has_policies, 1, POLICIES).map(str::to_owned));
        extensions.extend(self.sometimes(self.has_policies, 2, POLICY_RULES).map(str::to_owned));
        if let Some(base) = self.sometimes(self.has_constraints, 2, BASES) {
            let critical = self.pick(&["critical,", "critical,", ""]);
            let list = self.pick(&["permitted", "excluded"]);
            extensions.push(format!("nameConstraints={critical}{list};{base}"));
        }
        let subject = self.sometimes(self.has_flags, 4, &["/O=Shop/CN=Same CA"]);
        let key = self.sometimes(self.has_algorithms, 12, CA_KEYS);
        self.certificate("below", &extensions, subject.unwrap_or("/O=Shop/CN=CA $depth"), key)
    }

    fn leaf(&mut self) -> String {
        let usage = self.sometimes(self.has_flags, 1, USAGES);
        let policy = self.sometimes(self.has_policies, 1, POLICIES);
        let mut extensions: Vec<_> = usage.into_iter().chain(policy).map(str::to_owned).collect();
        let has_names = self.has_constraints || self.has_host;
        let names: Vec<_> = (0..4).filter_map(|_| self.sometimes(has_names, 2, NAMES)).collect();
        if !names.is_empty() && !self.rng.one_in(4) {
            let critical = self.pick(&["critical,", "", "", ""]);
            extensions.push(format!("$SAN={critical}{}", names.join(",")));
        }
        let subject = self.sometimes(has_names, 1, SUBJECTS).unwrap_or("/CN=my app");
        self.certificate("leaf", &extensions, subject, None)
    }

    fn certificate(
        &mut self,
        command: &str,
        extensions: &[String],
        subject: &str,
        key: Option<&'static str>,
    ) -> String {
        let key = key.or_else(|| self.sometimes(self.has_algorithms, 2, KEYS)).unwrap_or("P-256");
        let signatures = match self.issuer_key.replace(key).unwrap_or(key) {
            "ED25519" | "ED448" => &[""],
            "RSA:1024" | "RSA:2048" if self.rng.one_in(2) => RSA_SIGNATURES,
            _ => HASHES,
        };
        let sign = self.sometimes(self.has_algorithms, 2, signatures);
        let sign = sign.map(|options| format!("sign=\"{options}\"; ")).unwrap_or_default();
        let days = self.sometimes(true, 30, &["days=-1; "]).unwrap_or_default();
        format!("{sign}{days}{command} \"{}\" \"{subject}\" {key}", extensions.join("|"))
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    /// If `applies`, returns one of `choices` once in `times`.
    fn sometimes(
        &mut self,
        applies: bool,
        times: u64,
        choices: &[&'static str],
    ) -> Option<&'static str> {
        (applies && self.rng.one_in(times)).then(|| self.pick(choices))
    }
}

fn intended(script: &str, verdict: &Verdict) -> Option<&'static str> {
    let found = DIFFERENCES.iter().find(|(shape, refusal, _)| match (refusal, verdict) {
        (Here(part), (Err(error), _)) | (InJava(part), (_, Err(error))) => {
            script.contains(*shape) && error.contains(*part)
        }
        _ => false,
    });
    found.map(|(_, _, reason)| *reason)
}

#[test]
fn generated_chains_get_javas_verdict() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect(name));
    let seeds = match number("RINGLANE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("RINGLANE_SEEDS").unwrap_or(1),
    };
    let (mut wrong, mut accepted, mut refused) = (Vec::new(), 0, 0);
    for seed in seeds {
        let mut rng = Rng::new(seed);
        let scripts: Vec<_> =
            (0..CHAINS_PER_SEED).map(|_| Generator::new(&mut rng).chain()).collect();
        let scripts: Vec<_> = scripts.iter().map(String::as_str).collect();
        let disabled = DISABLED[seed as usize % DISABLED.len()];
        let Some(verdicts) = verdicts(&scripts, disabled) else { return };
        for (script, verdict) in scripts.iter().zip(verdicts) {
            match (&verdict, intended(script, &verdict)) {
                ((Ok(()), Ok(())), _) => accepted += 1,
                ((Err(_), Err(_)), _) => refused += 1,
                (_, Some(reason)) => println!("seed {seed}: intended: {reason}"),
                ((ours, java), None) => {
                    wrong
                        .push(format!("seed {seed}: {script}\n  here: {ours:?}\n  Java: {java:?}"));
                }
            }
        }
    }
    println!("both accept {accepted} chains, and both refuse {refused}");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(accepted * 8 > refused && refused * 8 > accepted, "the chains are too much alike");
}
