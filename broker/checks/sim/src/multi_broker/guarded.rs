//! A workload that grants, revokes and denies access to topics, and keeps trying to use them.
//!
//! Brokers apply ACLs at different times. Each topic is therefore created after its last ACL
//! change: a broker that knows the topic must enforce them all, whatever has happened to it since.

use std::cell::RefCell;
use std::rc::Rc;

use ringlane_acl::{Operation, PatternType, Permission, ResourceType};
use ringlane_batch::Codec;
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_acls::AclCreation;
use ringlane_wire::messages::delete_acls::DeleteAclsFilter;
use ringlane_wire::messages::{CreateAclsRequest, DeleteAclsRequest};

use super::Brokers;
use crate::client::{Acks, Client, Failure, ProduceSpec, TopicSpec, batch_of, check, decode};
use crate::coverage::{self, Event};
use crate::faults::Fault;
use crate::oracle::TopicState;
use crate::workload::{Work, pause, retry_after};

const TOPICS_MAX: usize = 5;
/// The workloads and the auditor, without the proxies. A broker that took a proxy's address for its
/// client's would miss a denial.
const CLIENT_NETWORKS: [&str; 2] = ["10.0.1.0/24", "10.0.2.0/24"];

/// Turns the authorizer on. Other workloads use resources without ACLs.
pub(super) fn enable(brokers: &mut Brokers) {
    brokers.set("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    brokers.set("allow.everyone.if.no.acl.found=true");
}

/// Returns an ACL on a topic for every client.
pub(super) fn acl(permission: Permission, operation: Operation, topic: &str) -> AclCreation<'_> {
    AclCreation {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic,
        resource_pattern_type: PatternType::Literal.code(),
        principal: "User:*",
        host: "10.0.0.0/16",
        operation: operation.code(),
        permission_type: permission.code(),
    }
}

pub(super) async fn create(client: &mut Client, acls: &[AclCreation<'_>]) -> Result<(), Failure> {
    let frame = client.ask(&CreateAclsRequest { creations: acls.to_vec() }).await?;
    decode::<CreateAclsRequest<'_>>(&frame).results.iter().try_for_each(|it| check(it.error_code))
}

pub(super) async fn delete(client: &mut Client, acl: &AclCreation<'_>) -> Result<(), Failure> {
    let filter = DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name),
        pattern_type_filter: acl.resource_pattern_type,
        principal_filter: None,
        host_filter: None,
        operation: acl.operation,
        permission_type: acl.permission_type,
    };
    let frame = client.ask(&DeleteAclsRequest { filters: vec![filter] }).await?;
    check(decode::<DeleteAclsRequest<'_>>(&frame).filter_results[0].error_code)
}

/// The workload's topics, each with whether clients may read and write it.
#[derive(Clone, Default)]
pub(super) struct Guarded(Rc<RefCell<Vec<(String, bool)>>>);

impl Guarded {
    pub(super) async fn run(self, work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
        while !work.is_stopping() {
            let count = self.0.borrow().len();
            if count == 0 || (count < TOPICS_MAX && rng.one_in(8)) {
                let name = format!("guarded-{count}");
                let is_allowed = change_acls(&mut client, &name, &mut rng).await;
                let spec = TopicSpec { replicas, ..TopicSpec::durable(&name, 1) };
                work.oracle.creating(&name, spec.partitions, spec.durable);
                create_topic(&mut client, &spec).await;
                work.oracle.topic_is(&name, TopicState::Created);
                self.0.borrow_mut().push((name, is_allowed));
                coverage::count(Fault::AclChange);
                continue;
            }
            let (name, is_allowed) = self.0.borrow()[rng.below(count as u64) as usize].clone();
            if !probe(&mut client, &name, is_allowed).await {
                client.back_off().await;
            } else if client.uses_proxies {
                coverage::count(Event::AclCheckedThroughProxy);
            }
            pause(&client, &mut rng, work.poll_ms(150)).await;
        }
    }

    /// Checks that grants and denials are in force, and that no denied record was appended.
    pub(super) async fn audit(&self, client: &mut Client) {
        let topics = self.0.borrow().clone();
        for (name, is_allowed) in topics {
            let mut attempts = 0..1000;
            while !probe(client, &name, is_allowed).await {
                assert!(attempts.next().is_some(), "acls: {name} must be usable: {is_allowed}");
                client.back_off().await;
            }
            let end = client.end_offset(&name, 0).await.unwrap_or(0);
            assert!(is_allowed || end == 0, "acls: {name} has records of a denied client");
        }
    }
}

/// Grants everything on a topic, and then keeps, revokes or overrides that. Returns whether the
/// grant still counts.
async fn change_acls(client: &mut Client, name: &str, rng: &mut Rng) -> bool {
    let grants = [Operation::All, Operation::Describe, Operation::Create];
    let grants = grants.map(|operation| acl(Permission::Allow, operation, name));
    let mut is_settled = true;
    while let Err(failure) = create(client, &grants).await {
        if failure.code() == Some(ErrorCode::UNSUPPORTED_VERSION) {
            // A new cluster raises its metadata level only once all of its nodes respond.
            client.back_off().await;
            continue;
        }
        // The failed attempt may take effect at any later time, also after a deletion.
        is_settled = false;
        retry_after(client, &failure, "creating ACLs").await;
    }
    let denials = [Operation::Read, Operation::Write].map(|it| acl(Permission::Deny, it, name));
    let denials = CLIENT_NETWORKS.map(|host| denials.clone().map(|it| AclCreation { host, ..it }));
    let choice = rng.below(4);
    loop {
        let changed = match choice {
            0 => return true,
            1 | 2 if is_settled => delete(client, &grants[0]).await,
            _ => create(client, denials.as_flattened()).await,
        };
        let Err(failure) = changed else { return false };
        if failure.code() == Some(ErrorCode::UNSUPPORTED_VERSION) {
            // This broker has not applied the new metadata level yet.
            client.back_off().await;
        } else {
            retry_after(client, &failure, "revoking access").await;
        }
    }
}

pub(super) async fn create_topic(client: &mut Client, spec: &TopicSpec) {
    while let Err(failure) = client.create_topic(spec).await {
        if failure.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) {
            return;
        }
        client.back_off().await;
    }
}

/// Writes and reads once. Returns whether both had the expected result, rather than a fault.
async fn probe(client: &mut Client, topic: &str, is_allowed: bool) -> bool {
    let batch = batch_of(&[b"guarded".to_vec()], Codec::None, None);
    let written =
        client.produce(&ProduceSpec { topic, partition: 0, acks: Acks::All, batch }).await;
    let read = client.fetch(topic, 0, 0, 0).await;
    assert!(is_allowed || written.is_err(), "acls: a denied client wrote to {topic}");
    assert!(is_allowed || read.is_err(), "acls: a denied client read {topic}");
    let expected = (!is_allowed).then_some(Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    [written.err(), read.err()].iter().all(|it| it.as_ref().map(Failure::code) == expected)
}
