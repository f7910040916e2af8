//! Where the settings say that the controllers are.

use super::rpc::routes::is_same;
use crate::image::{BrokerId, Endpoint};
use crate::member::Member;

/// Where the other controllers are.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Quorum {
    /// There are none: a cluster of one, which others may join.
    #[default]
    Alone,
    /// `controller.quorum.voters`: who votes, and where they are. This controller may be among
    /// them.
    Voters(Vec<(BrokerId, Endpoint)>),
    /// `controller.quorum.bootstrap.servers`: where some of them are.
    Servers(Vec<Endpoint>),
}

impl Quorum {
    pub(super) fn endpoints(&self) -> Vec<&Endpoint> {
        match self {
            Self::Alone => Vec::new(),
            Self::Voters(voters) => voters.iter().map(|(_, endpoint)| endpoint).collect(),
            Self::Servers(servers) => servers.iter().collect(),
        }
    }

    /// Whether the settings make that controller a voter.
    pub(super) fn names(&self, node: i32) -> bool {
        matches!(self, Self::Voters(voters) if voters.iter().any(|(id, _)| id.0 == node))
    }

    /// Whether the settings list `member`, by its `node.id` or by its address.
    pub(super) fn lists(&self, member: &Member) -> bool {
        let Self::Servers(servers) = self else { return self.names(member.node) };
        let own = member.endpoints.first();
        own.is_some_and(|own| servers.iter().any(|server| is_same(own, server)))
    }
}
