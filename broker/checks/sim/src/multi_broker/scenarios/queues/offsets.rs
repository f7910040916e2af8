//! Where a share group starts, and how an operator moves it.

use ringlane_reactor::sim::DiskFaults;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};

use super::*;
use crate::client::{TopicSpec, decode};
use crate::multi_broker::operator;
use crate::multi_broker::scenarios::balancing::assign;
use crate::multi_broker::scenarios::{describe_quorum, leader_and_follower};

#[test]
fn a_leader_drops_its_state_after_a_reset_or_a_deletion() {
    run(&mut start(&[], &[]), async |client| {
        produce(client, (TOPIC, 0), &["a", "b"]).await;
        let mut member = join(client);
        member.poll().await.unwrap();
        assert_eq!(reset(client, 1).await.unwrap_err().code(), Some(ErrorCode::NON_EMPTY_GROUP));
        member.close().await.unwrap();
        assert_eq!(drain(client).await, ["a/2", "b/2"]);
        Admin::new(client).delete_group(GROUP).await.unwrap();
        queues::set_group(client, GROUP, &["share.auto.offset.reset=by_duration:PT1H"]).await;
        assert_eq!(drain(client).await, ["a/1", "b/1"]);
        reset(client, 1).await.unwrap();
        assert_eq!(drain(client).await, ["b/1"]);
        groups::delete_offsets(client, GROUP, GroupType::Share, TOPIC).await.unwrap();
        assert_eq!(progress(client).await, (None, None));
        assert_eq!(drain(client).await, ["a/1", "b/1"]);
    });
}

#[test]
fn a_group_that_is_ahead_of_the_log_skips_no_new_records() {
    run(&mut start(&[], &[]), async |client| {
        reset(client, i64::MAX).await.unwrap();
        assert_eq!(drain(client).await, NOTHING);
        produce(client, (TOPIC, 0), &["a"]).await;
        assert_eq!(drain(client).await, ["a/1"]);
    });
}

#[test]
fn a_reset_to_records_of_a_later_leader_is_not_taken_for_a_truncation() {
    let mut brokers = start(&[], &[]);
    assert_eq!(run(&mut brokers, drain), NOTHING);
    let (_, follower) = leader_and_follower(&mut brokers);
    operator::lead_everything(&mut brokers, follower);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["a", "b"]).await;
        reset(client, 1).await.unwrap();
        assert_eq!(drain(client).await, ["b/1"]);
    });
}

#[test]
fn a_policy_applies_once_it_is_acknowledged_although_the_leader_lags() {
    change_the_policy_behind_the_leader(|_, _, _| ());
}

#[test]
fn a_leader_that_is_cut_off_from_the_controller_applies_no_outdated_policy() {
    change_the_policy_behind_the_leader(|brokers, leader, active| {
        brokers.cut(leader, active);
        brokers.simulation.run_for(SECOND * 20);
    });
}

/// A member joins while the leader has missed a change from `latest` to `earliest`. `before_heal`
/// gets the leader and the active controller.
fn change_the_policy_behind_the_leader(before_heal: fn(&mut Brokers, i32, i32)) {
    let mut brokers = start(&[], &[]);
    assert_eq!(run(&mut brokers, drain), NOTHING);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    let others = Vec::from_iter(brokers.nodes().filter(|node| *node != active));
    let (coordinator, leader) = (others[0], others[1]);
    operator::lead_everything(&mut brokers, coordinator);
    assign(&mut brokers, &[leader]);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["a"]).await;
        Admin::new(client).delete_group(GROUP).await.unwrap();
        queues::set_group(client, GROUP, &["share.auto.offset.reset=latest"]).await;
    });
    brokers.simulation.run_for(SECOND);
    brokers.cut(active, leader);
    brokers.client_of(active, async |client| {
        let client = client.library().await;
        queues::set_group(&client, GROUP, &["share.auto.offset.reset=earliest"]).await;
        let mut member = join(&client);
        _ = client.reactor().timeout(SECOND / 2, member.poll()).await;
    });
    before_heal(&mut brokers, leader, active);
    brokers.heal();
    brokers.wait_in_sync();
    assert_eq!(run(&mut brokers, drain), ["a/1"]);
}

/// KAFKA-20742.
#[test]
fn latest_skips_old_records_but_none_of_an_added_partition() {
    run(&mut start(&["share.auto.offset.reset=latest"], &[]), async |client| {
        produce(client, (TOPIC, 0), &["old"]).await;
        assert_eq!(drain(client).await, NOTHING);
        Admin::new(client).create_partitions(TOPIC, 2).await.unwrap();
        client.reactor().sleep(SECOND).await;
        client.refresh(&[TOPIC]).await.unwrap();
        produce(client, (TOPIC, 1), &["new"]).await;
        assert_eq!(values(&join(client).poll().await.unwrap()), ["new/1"]);
    });
}

#[test]
fn latest_is_fixed_by_the_assignment_and_not_by_the_first_fetch() {
    run(&mut start(&["share.auto.offset.reset=latest"], &[]), async |client| {
        // The second round starts from a reset that leaves the choice to the policy.
        for _ in 0..2 {
            produce(client, (TOPIC, 0), &["old"]).await;
            let mut consumer = join(client);
            wait_assigned(client, &consumer, 1).await;
            produce(client, (TOPIC, 0), &["new"]).await;
            assert_eq!(values(&consumer.poll().await.unwrap()), ["new/1"]);
            consumer.close().await.unwrap();
            reset(client, -1).await.unwrap();
        }
    });
}

#[test]
fn a_partition_that_is_assigned_while_it_is_offline_skips_no_later_record() {
    let mut brokers = start(&["share.auto.offset.reset=latest"], &[]);
    let (leader, _) = leader_and_follower(&mut brokers);
    assign(&mut brokers, &[leader]);
    run(&mut brokers, async |client| produce(client, (TOPIC, 0), &["old"]).await);
    run(&mut brokers, async |client| reset(client, -1).await.unwrap());
    brokers.stop([leader]);
    brokers.simulation.run_for(SECOND * 10);
    run(&mut brokers, async |client| wait_assigned(client, &join(client), 1).await);
    brokers.start();
    brokers.wait_in_sync();
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["new"]).await;
        assert_eq!(drain(client).await, ["new/1"]);
    });
}

#[test]
fn a_partition_that_is_assigned_before_its_log_can_be_created_skips_no_later_record() {
    let mut brokers = start(&["share.auto.offset.reset=latest"], &[]);
    assert_eq!(run(&mut brokers, drain), NOTHING);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    operator::lead_everything(&mut brokers, active);
    run(&mut brokers, async |client| Admin::new(client).delete_group(GROUP).await.unwrap());
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).unwrap();
    brokers.simulation.run_for(SECOND);
    let host = brokers.member(active % 3 + 1).host;
    let working = brokers.simulation.disk_faults(host);
    brokers.simulation.set_disk_faults(host, DiskFaults { no_descriptors: true, ..working });
    // Each broker gets one partition.
    let topic = TopicSpec { replicas: 1, ..TopicSpec::durable(TOPIC, 3) };
    brokers.client_of(active, async move |mut client| client.create_topic(&topic).await).unwrap();
    run(&mut brokers, async |client| wait_assigned(client, &join(client), 3).await);
    brokers.simulation.set_disk_faults(host, working);
    brokers.simulation.run_for(SECOND * 60);
    run(&mut brokers, async |client| {
        for partition in 0..3 {
            produce(client, (TOPIC, partition), &["new"]).await;
        }
        assert_eq!(drain(client).await, ["new/1"; 3]);
    });
}

#[test]
fn a_start_offset_below_minus_one_means_the_log_start() {
    run(&mut start(&[], &[]), async |client| {
        produce(client, (TOPIC, 0), &["old"]).await;
        reset(client, -2).await.unwrap();
        assert_eq!(drain(client).await, ["old/1"]);
    });
}

#[test]
fn a_reset_that_fails_below_the_min_isr_does_not_block_the_next_one() {
    let mut brokers = start(&[], &["min.insync.replicas=3"]);
    run(&mut brokers, async |client| reset(client, 0).await.unwrap());
    let address = brokers.client(async |mut it| it.find_coordinator(GROUP).await.unwrap());
    let coordinator = brokers.node_at(address);
    let reset_once = async |mut client: crate::client::Client| {
        let partitions =
            vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 0 }];
        let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: TOPIC, partitions }];
        let frame = client.ask(&AlterShareGroupOffsetsRequest { group_id: GROUP, topics }).await;
        decode::<AlterShareGroupOffsetsRequest<'_>>(&frame.unwrap()).error_code
    };
    // The group's record is appended, and then the ISR shrinks.
    brokers.isolate(coordinator % 3 + 1);
    assert_eq!(brokers.client_of(coordinator, reset_once), ErrorCode::NOT_COORDINATOR);
    brokers.heal();
    brokers.wait_in_sync();
    assert_eq!(brokers.client_of(coordinator, reset_once), ErrorCode::NONE);
}
