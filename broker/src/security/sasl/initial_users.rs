//! The SCRAM users that come from a node's settings: its own login to other nodes, and
//! `ringlane.sasl.scram.initial.users`. Those of nodes can log in before any metadata exists, which
//! lets controllers form a quorum. Each user is stored once, with a marker record, so that a
//! restart restores neither a deleted user nor an old password.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_config::BrokerConfig;
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};
use ringlane_properties::{PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::Mechanism;
use ringlane_sasl::scram::{Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN};

use super::jaas;
use super::users::{self, Passwords};

const SETTING: &str = "ringlane.sasl.scram.initial.users";
const SYNTAX: &str = "expected a comma-separated list of SCRAM-SHA-256=[name=NAME,password=TEXT] \
                      or SCRAM-SHA-512=[...]; put quotes around a value that contains , or ]";
const MARKERS: RecordKind = RecordKind::INITIAL_SCRAM_USERS;

type Credentials = BTreeMap<(String, Hash), Credential>;
type Fields<'a> = BTreeMap<&'a str, &'a str>;

/// The users in this node's settings.
pub(crate) struct InitialUsers {
    all: Credentials,
    /// This node's own login, and the initial users with `node=true`.
    nodes: Credentials,
    own: Vec<(String, Hash)>,
    passwords: Vec<(Credential, Secret)>,
}

impl InitialUsers {
    /// Hashes on the shard, which serves nobody yet.
    pub(super) fn load(reactor: &Reactor, config: &BrokerConfig) -> Result<Self, PropertyError> {
        let salt = || {
            let mut salt = vec![0; 24];
            reactor.fill_secure(&mut salt);
            salt
        };
        let invalid = |problem| config.security.error(SETTING, problem);
        let entries = parse(config.security.get(SETTING).unwrap_or_default());
        let (mut all, mut own) = (Credentials::new(), Credentials::new());
        let (mut nodes, mut passwords) = (Credentials::new(), Vec::new());
        for (hash, mut fields) in entries.ok_or_else(|| invalid(SYNTAX))? {
            let is_node = fields.remove("node").map_or(Ok(false), str::parse::<bool>);
            let is_node = is_node.map_err(|_| invalid("node must be true or false"))?;
            let password = fields.get("password").copied().map(Secret::new);
            let (user, credential) = derive(hash, fields, salt()).map_err(invalid)?;
            passwords.extend(password.map(|password| (credential.clone(), password)));
            if is_node {
                nodes.insert((user.clone(), hash), credential.clone());
            }
            if all.insert((user, hash), credential).is_some() {
                return Err(invalid("a user is listed twice for the same mechanism"));
            }
        }
        for (listener, hash) in own_logins(config) {
            let module = jaas::own_module(config, &listener, Mechanism::Scram(hash))?;
            if let Some(module) = module.filter(|module| !module.is_enabled("tokenauth"))
                && let Some((user, password)) =
                    module.option("username").zip(module.option("password"))
            {
                let Entry::Vacant(entry) = own.entry((user.to_owned(), hash)) else { continue };
                let credential = Credential::from_password(hash, password, &salt(), ITERATIONS_MIN);
                all.entry(entry.key().clone()).or_insert_with(|| credential.clone());
                passwords.push((entry.insert(credential).clone(), Secret::new(password)));
            }
        }
        nodes.extend(own.clone());
        Ok(Self { all, nodes, own: own.into_keys().collect(), passwords })
    }

    /// Returns whether this node logs in to the others with that credential.
    pub(crate) fn is_own_login(&self, user: &str, hash: Hash) -> bool {
        self.own.contains(&(user.to_owned(), hash))
    }

    /// Returns the credential of `user` if the settings name it as the login of a node.
    pub(crate) fn of_node(&self, user: &str, hash: Hash) -> Option<Credential> {
        self.nodes.get(&(user.to_owned(), hash)).cloned()
    }

    /// Returns the password in the settings from which `credential` was derived.
    pub(crate) fn password(&self, credential: &Credential) -> Option<Secret> {
        self.passwords.iter().find(|(known, _)| known == credential).map(|(_, text)| text.clone())
    }

    /// Returns the stored credential of `user`, or else an initial one that was never stored.
    pub(crate) fn stored_or_initial(
        &self,
        image: &ClusterImage,
        user: &str,
        hash: Hash,
    ) -> Option<Passwords> {
        users::passwords(image, user, hash).or_else(|| {
            let initial = self.all.get(&(user.to_owned(), hash));
            initial.filter(|_| !is_marked(image, user, hash)).cloned().map(Passwords::from)
        })
    }

    /// Returns the changes that store the remaining users. They fail if `image` is outdated.
    pub(crate) fn changes(&self, image: &ClusterImage) -> Vec<RecordChange> {
        let mut changes = Vec::new();
        for ((user, hash), credential) in &self.all {
            if is_marked(image, user, *hash) {
                continue;
            }
            let (key, marker) =
                (users::key(user, *hash), RecordValue { version: 0, bytes: vec![] });
            changes.push(RecordChange::put(MARKERS, key, marker).expecting(None));
            if users::credential(image, user, *hash).is_none() {
                changes.push(users::put(user, *hash, credential.clone().into()).expecting(None));
            }
        }
        changes
    }
}

fn is_marked(image: &ClusterImage, user: &str, hash: Hash) -> bool {
    image.record(MARKERS, &users::key(user, hash)).is_some()
}

/// Returns the listeners of other nodes to which this node logs in with SCRAM.
fn own_logins(config: &BrokerConfig) -> impl Iterator<Item = (String, Hash)> {
    config.node_listeners().into_iter().filter_map(|listener| {
        let key = jaas::own_mechanism_setting(config, &listener);
        let hash = Hash::from_mechanism_name(config.security.get(key)?)?;
        config.security_protocol(&listener).has_sasl().then_some((listener, hash))
    })
}

/// Parses a list of the arguments that `kafka-storage format --add-scram` takes (KIP-900).
fn parse(text: &str) -> Option<Vec<(Hash, Fields<'_>)>> {
    let (mut entries, mut rest) = (Vec::new(), text.trim());
    while !rest.is_empty() {
        let (mechanism, fields) = rest.split_once("=[")?;
        let (fields, after) = parse_fields(fields)?;
        entries.push((Hash::from_mechanism_name(mechanism.trim())?, fields));
        rest = after.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
    }
    Some(entries)
}

/// Parses `key=value,key="value"]`, and returns what follows the bracket.
fn parse_fields(mut text: &str) -> Option<(Fields<'_>, &str)> {
    let mut fields = Fields::new();
    loop {
        let (key, rest) = text.split_once('=')?;
        let (value, rest) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => rest.split_at(rest.find([',', ']'])?),
        };
        if value.is_empty() || fields.insert(key.trim(), value).is_some() {
            return None;
        }
        match rest.strip_prefix(',') {
            Some(more) => text = more,
            None => return Some((fields, rest.strip_prefix(']')?)),
        }
    }
}

fn derive(
    hash: Hash,
    mut fields: Fields<'_>,
    random_salt: Vec<u8>,
) -> Result<(String, Credential), &'static str> {
    let user = fields.remove("name").ok_or(SYNTAX)?;
    let iterations = fields.remove("iterations").map_or(Some(ITERATIONS_MIN), |n| n.parse().ok());
    let iterations = iterations.filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count));
    let iterations = iterations.ok_or("iterations must be between 4096 and 16384")?;
    let mut bytes = |key: &str| {
        let decoded = fields.remove(key).map(|text| STANDARD.decode(text)).transpose();
        decoded.map_err(|_| "salt and saltedpassword must be base64")
    };
    let (salt, salted) = (bytes("salt")?, bytes("saltedpassword")?);
    let credential = match (fields.remove("password"), salt, salted) {
        _ if !fields.is_empty() => return Err(SYNTAX),
        (Some(password), salt, None) => {
            Credential::from_password(hash, password, &salt.unwrap_or(random_salt), iterations)
        }
        (None, Some(salt), Some(salted)) if salted.len() == hash.output_bytes() => {
            Credential::new(hash, &salted, &salt, iterations)
        }
        _ => return Err("give either a password, or a salt and the mechanism's saltedpassword"),
    };
    Ok((user.to_owned(), credential))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(text: &str) -> Option<Vec<(String, Credential)>> {
        parse(text)?.into_iter().map(|(hash, fields)| derive(hash, fields, vec![0]).ok()).collect()
    }

    #[test]
    fn a_password_and_its_salted_form_give_the_same_credential() {
        let salted = STANDARD.encode(Hash::Sha256.salt_password("ä,]=", &[0], 4096));
        let text = format!(
            "SCRAM-SHA-256=[name=a,password=\"ä,]=\"], \
             SCRAM-SHA-256=[name=a, salt=AA==,saltedpassword={salted},iterations=4096]"
        );
        let users = credentials(&text).unwrap();
        assert!(users.len() == 2 && users[0] == users[1]);
        for (at, _) in text.char_indices() {
            assert!(parse(&text[..at]).is_none_or(|entries| entries.len() < 2));
        }
    }

    #[test]
    fn incomplete_or_weak_entries_are_refused() {
        for rest in ["", ",password=", ",password=b,c=d", ",password=b,iterations=1", ",salt=AA=="]
        {
            assert!(credentials(&format!("SCRAM-SHA-512=[name=a{rest}]")).is_none(), "{rest}");
        }
    }
}
