//! ACLs reach connections that are already open, nodes, and brokers that lost their metadata.

use std::time::Duration;

use ringlane_acl::Operation::{All, ClusterAction, Read, Write};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_acl::{Resource, ResourceType};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::FetchRequest;
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic};

use super::{TOPIC, create, put, put_once, wait_for_error};
use crate::client::{Client, decode};
use crate::faults::Fault;
use crate::multi_broker::guarded::{self, acl};
use crate::multi_broker::{Brokers, CONTROLLER_PORT, address, seeds};

const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

fn secured(count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), count);
    guarded::enable(&mut brokers);
    brokers.start();
    create(&mut brokers, count as i16);
    brokers
}

fn add(brokers: &mut Brokers, acls: Vec<AclCreation<'static>>) -> Option<ErrorCode> {
    let created = brokers.client_of(1, async move |mut it| guarded::create(&mut it, &acls).await);
    created.err().map(|failure| failure.code().expect("a good network"))
}

fn fetch(session_id: i32, session_epoch: i32, max_wait_ms: i32) -> FetchRequest<'static> {
    let partitions = vec![FetchPartition { partition_max_bytes: 4096, ..Default::default() }];
    let topic = FetchTopic { topic: TOPIC, partitions, ..Default::default() };
    let (topics, min_bytes) = (Vec::from_iter((session_epoch <= 0).then_some(topic)), 1);
    FetchRequest { session_id, session_epoch, max_wait_ms, min_bytes, topics, ..Default::default() }
}

fn assert_denied(frame: &[u8]) {
    let partition = &decode::<FetchRequest<'_>>(frame).responses[0].partitions[0];
    assert_eq!((partition.error_code, partition.high_watermark), (DENIED, -1));
    assert!(!frame.windows(6).any(|bytes| bytes == b"secret"));
}

async fn revoke_and_write(mut client: Client) {
    guarded::create(&mut client, &[acl(Allow, Write, TOPIC)]).await.expect("a good network");
    put_once(&mut client, "secret").await;
}

#[test]
fn a_fetch_session_delivers_nothing_after_a_revocation() {
    secured(1).client_of(1, async |mut client| {
        let frame = client.ask(&fetch(0, 0, 0)).await.unwrap();
        let session = decode::<FetchRequest<'_>>(&frame).session_id;
        assert_ne!(session, 0);
        revoke_and_write(client.restarted()).await;
        assert_denied(&client.ask(&fetch(session, 1, 0)).await.unwrap());
    });
}

#[test]
fn a_waiting_fetch_delivers_nothing_after_a_revocation() {
    secured(1).client_of(1, async |mut client| {
        let other = client.restarted();
        let connection = client.connection().await.unwrap();
        connection.send(&fetch(0, -1, 20_000)).await.unwrap();
        other.reactor().sleep(Duration::from_secs(1)).await;
        revoke_and_write(other).await;
        assert_denied(&connection.receive().await.unwrap());
    });
}

#[test]
fn a_broker_with_a_new_disk_serves_nothing_before_it_has_the_acls() {
    let mut brokers = secured(3);
    put(&mut brokers, "secret");
    assert_eq!(add(&mut brokers, vec![acl(Allow, All, TOPIC), acl(Deny, Read, TOPIC)]), None);
    // Enough entries that a snapshot replaces the one with the ACLs.
    brokers.client_of(1, async |mut client| {
        for _ in 0..2100 {
            guarded::create(&mut client, &[acl(Allow, All, "other")]).await.unwrap();
        }
    });
    brokers.crash(3, CrashKind::Power);
    brokers.lose_disk(3);
    brokers.boot(3);
    brokers.client_of(3, async |mut client| {
        loop {
            if let Ok(frame) = client.ask(&fetch(0, -1, 0)).await {
                return assert_denied(&frame);
            }
        }
    });
}

#[test]
fn a_node_that_loses_cluster_action_is_cut_off_until_it_gets_it_back() {
    let on_cluster = |permission, operation, host| AclCreation {
        resource_type: ResourceType::Cluster.code(),
        host,
        ..acl(permission, operation, Resource::CLUSTER.name)
    };
    let (mut brokers, denial) = (secured(3), on_cluster(Deny, ClusterAction, "10.0.0.3"));
    assert_eq!(add(&mut brokers, vec![on_cluster(Allow, All, "*"), denial.clone()]), None);
    brokers.simulation.run_for(Duration::from_secs(30));
    assert_eq!(brokers.client_of(1, async |mut client| client.brokers().await), Some(vec![1, 2]));
    brokers.client_of(1, async move |mut it| guarded::delete(&mut it, &denial).await).unwrap();
    brokers.wait_in_sync();
}

#[test]
fn only_super_users_found_a_closed_cluster() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    guarded::enable(&mut brokers);
    brokers.set("allow.everyone.if.no.acl.found=false");
    brokers.nodes().for_each(|node| brokers.boot(node));
    brokers.simulation.run_for(Duration::from_secs(10));
    assert!(brokers.nodes().all(|node| !brokers.member(node).is_ready()));
    brokers.stop(brokers.nodes());
    brokers.set("super.users=User:ANONYMOUS");
    brokers.start();
}

#[test]
fn acls_need_an_authorizer() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    assert_eq!(add(&mut brokers, vec![acl(Allow, All, TOPIC)]), Some(ErrorCode::SECURITY_DISABLED));
}

#[test]
fn a_node_without_an_authorizer_starts_beside_acls_only_on_request() {
    let mut brokers = secured(3);
    brokers.stop([3]);
    assert_eq!(add(&mut brokers, vec![acl(Deny, Read, TOPIC)]), None);
    brokers.settings.retain(|setting| !setting.starts_with("authorizer."));
    // The first time, its own metadata lacks the ACL.
    for _ in 0..2 {
        brokers.boot(3);
        wait_for_error(&mut brokers, 3, "the cluster has ACLs");
    }
    brokers.set("authorizer.class.name=");
    for node in [3, 2, 1] {
        brokers.stop([node]);
        brokers.start();
    }
    put(&mut brokers, "open");
    assert_eq!(super::all(&mut brokers), ["open"]);
}

#[test]
fn an_acl_that_cannot_match_is_refused() {
    let mut brokers = secured(1);
    let padded = AclCreation { principal: "User:alice ", ..acl(Deny, Read, TOPIC) };
    for acl in [padded, acl(Deny, Read, "orders*")] {
        assert_eq!(add(&mut brokers, vec![acl]), Some(ErrorCode::INVALID_REQUEST));
    }
}

#[test]
fn acls_wait_until_every_broker_has_an_authorizer() {
    let mut brokers = Brokers::serving(0);
    guarded::enable(&mut brokers);
    for node in brokers.nodes() {
        brokers.stop([node]);
        brokers.start();
        brokers.simulation.run_for(Duration::from_secs(1));
        let expected = (node < 3).then_some(ErrorCode::POLICY_VIOLATION);
        assert_eq!(add(&mut brokers, vec![acl(Deny, Read, TOPIC)]), expected);
    }
}

#[test]
fn a_broker_without_an_authorizer_stops_if_acls_were_created_while_it_was_fenced() {
    let mut brokers = Brokers::serving(0);
    guarded::enable(&mut brokers);
    for node in [1, 2] {
        brokers.stop([node]);
        brokers.start();
    }
    brokers.isolate(3);
    brokers.simulation.run_for(Duration::from_secs(30));
    assert_eq!(add(&mut brokers, vec![acl(Deny, Read, TOPIC)]), None);
    brokers.heal();
    wait_for_error(&mut brokers, 3, "the cluster has ACLs");
}

#[test]
fn a_restarted_controller_does_not_serve_by_its_stored_acls() {
    let mut brokers = secured(3);
    brokers.stop([3]);
    assert_eq!(add(&mut brokers, vec![acl(Deny, Read, TOPIC)]), None);
    brokers.set("process.roles=controller");
    brokers.isolate(3);
    brokers.boot(3);
    brokers.simulation.run_for(Duration::from_secs(20));
    assert!(!brokers.member(3).is_ready());
    brokers.heal();
    brokers.start();
}

#[test]
fn revocations_hold_through_crashes_and_failovers() {
    let faults = [Fault::AclChange, Fault::PowerCut, Fault::Isolation, Fault::Restore];
    assert!(seeds::try_run_with(1, 3, &faults).is_some());
}

#[test]
fn a_controller_listener_serves_no_records() {
    secured(1).client(async |client| {
        let mut client = Client::new(client.reactor(), address(1, CONTROLLER_PORT));
        assert_eq!(super::describe_quorum(&mut client).await.active, 1);
        assert!(client.ask(&fetch(0, -1, 0)).await.is_err());
    });
}
