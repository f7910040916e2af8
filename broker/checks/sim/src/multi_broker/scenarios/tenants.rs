//! A budget holds although several brokers draw on it at once, and a group's lag names its cause
//! although other brokers lead its partitions.

use std::time::Duration;

use ringlane_client::groups::{self, GroupOffset, GroupType, Progress};
use ringlane_client::rules::SetRule;
use ringlane_reactor::join_all;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::CreateTopicsRequest;
use ringlane_wire::messages::create_topics::CreatableTopic;

use super::{TOPIC, create, put};
use crate::client::decode;
use crate::multi_broker::Brokers;
use crate::multi_broker::balancing::call;
use crate::multi_broker::tenants::{BUDGET, PREFIX, partition_count, rule};

#[test]
fn brokers_that_create_topics_at_once_fill_a_budget_exactly() {
    let mut brokers = Brokers::serving(0);
    let set = SetRule { rule: rule(), validate_only: false };
    brokers.client(async move |mut it| call(&mut it, &set).await).expect("a valid rule");
    brokers.simulation.run_for(Duration::from_secs(1));
    let addresses = Vec::from_iter(brokers.nodes().map(|node| brokers.member(node).address));
    let mut codes = brokers.client(async move |client| {
        let ask = async |number: usize| {
            let name = &format!("{PREFIX}{number}");
            let topic = CreatableTopic {
                name,
                num_partitions: 1,
                replication_factor: 1,
                ..Default::default()
            };
            let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
            let frame = client.restarted().ask_at(addresses[number % 3], &request).await;
            decode::<CreateTopicsRequest<'_>>(&frame.expect("a good network")).topics[0].error_code
        };
        join_all((0..3 * BUDGET).map(|number| Box::pin(ask(number))).collect()).await
    });
    codes.retain(|code| !code.is_none());
    assert_eq!(codes, [ErrorCode::POLICY_VIOLATION; 2 * BUDGET]);
    brokers.simulation.run_for(Duration::from_secs(1));
    assert_eq!(brokers.client(async |mut it| partition_count(&mut it).await), BUDGET);
}

/// Commits `offset` for each of several groups, which have different coordinators.
fn commit(brokers: &mut Brokers, offset: i64) -> Vec<Progress> {
    brokers.client(async move |client| {
        let (client, mut rows) = (client.library().await, Vec::new());
        for id in ["a", "b", "c", "d"] {
            let to = [GroupOffset { topic: TOPIC.into(), partition: 0, offset }];
            groups::set_offsets(&client, id, GroupType::Classic, &to).await.expect("no members");
            let group =
                groups::describe(&client, id).await.expect("it responds").expect("it exists");
            rows.extend(groups::progress(&client, &group).await.expect("it responds"));
        }
        assert_eq!(rows.len(), 4);
        rows
    })
}

#[test]
fn a_group_that_keeps_committing_one_offset_is_stuck_until_it_moves() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 1);
    put(&mut brokers, "poison");
    assert!(commit(&mut brokers, 0).iter().all(|row| row.explanation.stuck_ms.is_none()));
    brokers.simulation.run_for(Duration::from_secs(40));
    for Progress { explanation, .. } in commit(&mut brokers, 0) {
        let is_near = |ms: Option<i64>| ms.is_some_and(|ms| (39_000..50_000).contains(&ms));
        assert!(is_near(explanation.stuck_ms) && is_near(explanation.behind_ms), "{explanation:?}");
    }
    for Progress { explanation, .. } in commit(&mut brokers, 1) {
        assert_eq!((explanation.behind_ms, explanation.stuck_ms), (Some(0), None));
    }
}
