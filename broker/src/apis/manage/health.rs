//! The calls that judge a cluster's health: for operators, and between brokers.

use ringlane_balancer::health::{Condition, DescribeCondition};
use ringlane_client::health::{DescribeFaults, Fault};

use super::Failure;
use crate::apis::Request;
use crate::balancing::health;

pub(super) async fn faults(request: &Request, _: DescribeFaults) -> Result<Vec<Fault>, Failure> {
    Ok(health::faults(&request.shard).await)
}

pub(super) async fn condition(
    request: &Request,
    _: DescribeCondition,
) -> Result<Condition, Failure> {
    Ok(health::condition(&request.shard).await)
}
