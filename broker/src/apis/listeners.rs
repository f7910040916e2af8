//! Which APIs a listener serves. Many secured clusters leave the controller listener in plaintext,
//! so it must not be a second way to records, groups and transactions.

use ringlane_wire::ApiKey;

use super::Peer;
use crate::shard::Shard;

/// Returns whether the listener that `peer` connected to serves the API.
pub(super) fn serves(shard: &Shard, peer: &Peer, api: ApiKey) -> bool {
    let is_restricted = peer.has_only_controller_apis.get_or_init(|| {
        let config = &shard.config;
        config.is_controller_listener(&peer.session().listener)
            && (config.has_secured_listener() || config.has_authorizer())
    });
    !*is_restricted || is_controller_api(api)
}

/// The APIs of Kafka's controllers without Fetch, which is Raft's there. Metadata is added, because
/// Ringlane's nodes and commands begin with it.
fn is_controller_api(api: ApiKey) -> bool {
    use ApiKey::*;
    matches!(
        api,
        ApiVersions
            | Metadata
            | SaslHandshake
            | SaslAuthenticate
            | CreateTopics
            | DeleteTopics
            | CreatePartitions
            | DescribeAcls
            | CreateAcls
            | DeleteAcls
            | DescribeConfigs
            | AlterConfigs
            | IncrementalAlterConfigs
            | AlterClientQuotas
            | CreateDelegationToken
            | RenewDelegationToken
            | ExpireDelegationToken
            | DescribeDelegationToken
            | DescribeUserScramCredentials
            | AlterUserScramCredentials
            | ElectLeaders
            | AlterPartitionReassignments
            | ListPartitionReassignments
            | DescribeCluster
            | DescribeQuorum
            | UpdateFeatures
            | UnregisterBroker
            | UnregisterController
            | AddRaftVoter
            | RemoveRaftVoter
    )
}
