//! Finds the names and ACLs that are well formed, but that no request will match. Such a quota
//! limits nobody, and such a denial protects nothing. Only new ones are checked, so that stored
//! ones can still be listed and deleted.

use crate::acl::{Acl, WILDCARD};
use crate::network::Network;
use crate::resource::{PatternType, ResourceType};

/// Why a rule would never apply. The administrator who asked is at fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", self.remedy())]
pub enum NeverMatches {
    /// A name begins or ends with white space, or has a control character.
    Space,
    /// A user's name begins with `User:`.
    TypeInName,
    /// A user's name is `*`, where that is no wildcard.
    WildcardUser,
    /// A principal is not `User:NAME`.
    PrincipalType,
    /// No topic can have the name or the prefix.
    TopicName,
    /// A host is a name.
    HostName,
}

impl NeverMatches {
    /// Returns the cause and what to write instead.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Space => {
                "a name that begins or ends with a space, or has a control character, would match \
                 nothing; remove that character"
            }
            Self::TypeInName => {
                "a user's name that begins with User: would match nobody; remove that prefix"
            }
            Self::WildcardUser => "* is no wildcard here; name one user, or set a default quota",
            Self::PrincipalType => "only a principal of the form User:NAME matches anybody",
            Self::TopicName => {
                "a topic's name has only letters, digits and . _ -, and * is a wildcard only as \
                 an entire literal name; for a prefix, create a prefixed ACL without the *"
            }
            Self::HostName => {
                "a host name would match nobody; use an IP address, a network such as \
                 10.1.0.0/16, or *"
            }
        }
    }
}

/// Checks a client id, or the name of a resource.
///
/// # Errors
/// It has white space at an end, or a control character.
pub fn check_name(name: &str) -> Result<(), NeverMatches> {
    // The subject of a certificate may end with an escaped space.
    let name = name.strip_suffix("\\ ").unwrap_or(name);
    let is_clean = name.trim() == name && !name.contains(char::is_control);
    is_clean.then_some(()).ok_or(NeverMatches::Space)
}

/// Checks the name of one user, as a quota or a password takes it.
///
/// # Errors
/// As [`check_name`], or it is a principal or a wildcard.
pub fn check_user(name: &str) -> Result<(), NeverMatches> {
    check_name(name)?;
    if name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("User:")) {
        return Err(NeverMatches::TypeInName);
    }
    if name == WILDCARD { Err(NeverMatches::WildcardUser) } else { Ok(()) }
}

/// Checks a principal, which may be `User:*`.
///
/// # Errors
/// As [`check_user`], or it has another type.
pub fn check_principal(principal: &str) -> Result<(), NeverMatches> {
    match principal.strip_prefix("User:").ok_or(NeverMatches::PrincipalType)? {
        WILDCARD => Ok(()),
        name => check_user(name),
    }
}

/// Checks a valid ACL before it is created.
///
/// # Errors
/// The first part that nothing matches. The host is checked last.
pub fn check_acl(acl: &Acl) -> Result<(), NeverMatches> {
    let name = acl.resource_name.as_str();
    check_principal(&acl.principal)?;
    check_name(name)?;
    check_name(&acl.host)?;
    // The subjects of the schema registry count as topics that begin with `@`.
    let is_topic = acl.resource_type == ResourceType::Topic
        && !name.starts_with('@')
        && (name, acl.pattern) != (WILDCARD, PatternType::Literal);
    if is_topic && !name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it)) {
        return Err(NeverMatches::TopicName);
    }
    let is_address = acl.host == WILDCARD || Network::parse(&acl.host).is_some();
    is_address.then_some(()).ok_or(NeverMatches::HostName)
}

#[test]
fn only_what_cannot_match_is_refused() {
    use NeverMatches::{HostName, PrincipalType, Space, TopicName, TypeInName};

    use crate::resource::{Operation, Permission};
    for (principal, topic, host, expected) in [
        ("User:*", "*", "*", Ok(())),
        ("User:CN=a b,O=c\\ ", "@a b/*", "::1", Ok(())),
        ("User:urn:app", "a.b_c-1", "10.0.0.0/8", Ok(())),
        ("User:alice ", "a", "*", Err(Space)),
        ("User: alice", "a", "*", Err(Space)),
        ("User:alice", "a\n", "*", Err(Space)),
        ("User:alice", "a", "* ", Err(Space)),
        ("User:User:alice", "a", "*", Err(TypeInName)),
        ("user:alice", "a", "*", Err(PrincipalType)),
        ("User:alice", "a*", "*", Err(TopicName)),
        ("User:alice", "a,b", "*", Err(TopicName)),
        ("User:alice", "a", "localhost", Err(HostName)),
    ] {
        let acl = Acl {
            resource_type: ResourceType::Topic,
            pattern: PatternType::Literal,
            resource_name: topic.into(),
            principal: principal.into(),
            host: host.into(),
            operation: Operation::Read,
            permission: Permission::Deny,
        };
        assert_eq!(check_acl(&acl), expected, "{acl:?}");
    }
}
