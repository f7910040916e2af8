//! The calls that judge a cluster's health: for operators, and between brokers.

use ringlane_acl::{Operation, Resource};
use ringlane_balancer::health::{Condition, DescribeCondition};
use ringlane_client::health::{Claimant, DescribeClaimants, DescribeFaults, Fault};

use super::preconditions::Failure;
use crate::apis::Request;
use crate::balancing::health;
use crate::cluster::clocks::{self, ReadClock};

pub(super) async fn faults(request: &Request, _: DescribeFaults) -> Result<Vec<Fault>, Failure> {
    let mut faults = health::faults(&request.shard).await;
    let may_describe =
        |topic: &str| request.is_allowed(Operation::Describe, Resource::topic(topic));
    faults.iter_mut().for_each(|fault| fault.partitions.retain(|(topic, _)| may_describe(topic)));
    Ok(faults)
}

pub(super) async fn claimants(
    request: &Request,
    _: DescribeClaimants,
) -> Result<Vec<Claimant>, Failure> {
    Ok(health::claimants(&request.shard).await)
}

pub(super) async fn condition(
    request: &Request,
    _: DescribeCondition,
) -> Result<Condition, Failure> {
    clocks::confirm(&request.shard).await;
    Ok(health::condition(&request.shard).await)
}

pub(super) async fn clock(request: &Request, _: ReadClock) -> Result<i64, Failure> {
    Ok(request.shard.reactor.wall_clock_ms())
}
