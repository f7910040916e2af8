//! Resources and the operations on them, with their codes in Kafka's protocol.

use std::fmt;
use std::str::FromStr;

macro_rules! coded {
    ($(#[$doc:meta])* $type:ident { $($name:ident = $code:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum $type {
            $(#[doc = concat!("Code ", stringify!($code), ".")] $name = $code,)+
        }

        impl $type {
            /// Every value, by code.
            pub const VALUES: &[Self] = &[$(Self::$name),+];

            /// Returns the value that has this code in the protocol.
            pub fn from_code(code: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.code() == code)
            }

            /// Returns its code in the protocol.
            pub fn code(self) -> i8 {
                self as i8
            }

            /// Returns its name as Kafka's tools accept it.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }

        impl FromStr for $type {
            type Err = String;

            /// Ignores case, `-` and `_`.
            fn from_str(text: &str) -> Result<Self, String> {
                let text = text.replace(['-', '_'], "");
                let found = Self::VALUES.iter().find(|it| it.name().eq_ignore_ascii_case(&text));
                let names = [$(stringify!($name)),+];
                found.copied().ok_or_else(|| format!("expected one of {}", names.join(", ")))
            }
        }
    };
}

coded! {
    /// What a principal does with a resource. `All` occurs only in ACLs.
    Operation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

coded! {
    /// The kind of a resource.
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

coded! {
    /// How the name in an ACL is compared with that of a resource (KIP-290).
    PatternType {
        Literal = 3,
        Prefixed = 4,
    }
}

coded! {
    /// Whether an ACL grants or forbids.
    Permission {
        Deny = 2,
        Allow = 3,
    }
}

impl ResourceType {
    /// Returns the operations that have a meaning for this kind of resource.
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// A set of operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Operations(i32);

impl Operations {
    /// Every operation.
    pub const ALL: Self = Self(i32::MAX);

    /// Returns the set of these operations.
    pub fn of(operations: &[Operation]) -> Self {
        Self(operations.iter().fold(0, |bits, operation| bits | 1 << operation.code()))
    }

    /// Returns whether `operation` is in the set.
    pub fn contains(self, operation: Operation) -> bool {
        self.0 & 1 << operation.code() != 0
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the authorized operations of a response (KIP-430).
    pub fn bits_for(self, kind: ResourceType) -> i32 {
        self.0 & Self::of(kind.operations()).0
    }
}

/// Something that ACLs protect. It need not exist.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Resource<'a> {
    /// Its type.
    pub kind: ResourceType,
    /// Its name.
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    /// The cluster, under the only name that it has in ACLs.
    pub const CLUSTER: Self = Self { kind: ResourceType::Cluster, name: "kafka-cluster" };

    /// A topic.
    pub fn topic(name: &'a str) -> Self {
        Self { kind: ResourceType::Topic, name }
    }

    /// A group.
    pub fn group(name: &'a str) -> Self {
        Self { kind: ResourceType::Group, name }
    }

    /// A transactional id.
    pub fn transactional_id(name: &'a str) -> Self {
        Self { kind: ResourceType::TransactionalId, name }
    }

    /// A delegation token, by its id.
    pub fn delegation_token(name: &'a str) -> Self {
        Self { kind: ResourceType::DelegationToken, name }
    }

    /// A user, such as the owner of a token.
    pub fn user(name: &'a str) -> Self {
        Self { kind: ResourceType::User, name }
    }
}

impl fmt::Display for Resource<'_> {
    /// Quotes and escapes the name, which a client may have chosen.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.kind, self.name)
    }
}
