//! A mirror grants no more than its source, and its changes are in the audit log.

use ringlane_acl::Operation::{All, Describe, Read};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_acl::{Operation, PatternType};
use ringlane_transport::SecurityProtocol;
use ringlane_wire::messages::DescribeAclsRequest;
use ringlane_wire::messages::create_acls::AclCreation;
use serde_json::Value;

use super::*;
use crate::client::{TopicSpec, decode};
use crate::multi_broker::secured::Security;

const AUDIT_LOG: &str = "/audit/log";
const PAYROLL: &str = "shop.payroll";

fn grant() -> AclCreation<'static> {
    let resource_pattern_type = PatternType::Prefixed.code();
    AclCreation { resource_pattern_type, ..guarded::acl(Allow, All, "shop.") }
}

fn create_topic(brokers: &mut Brokers, name: &str) {
    let topic = TopicSpec::durable(name, 1);
    brokers.client(async move |mut it| it.create_topic(&topic).await.unwrap());
}

/// The source allows everything under `shop.`, except reading the payroll.
fn shop() -> Pair {
    let mut pair = Pair::with(1, 1, guarded::enable);
    pair.copy.stop([1]);
    pair.copy.set(&format!("ringlane.audit.log.file={AUDIT_LOG}"));
    pair.copy.start();
    pair.source(|source| {
        create_topic(source, "shop.orders");
        create_topic(source, PAYROLL);
        let acls = [grant(), guarded::acl(Deny, Read, PAYROLL)];
        source.client(async move |mut it| guarded::create(&mut it, &acls).await.unwrap());
    });
    pair
}

/// Returns the audited changes of the mirror.
fn audited(pair: &mut Pair) -> Vec<String> {
    let log = pair.copy.simulation.read_file(pair.copy.member(1).host, AUDIT_LOG).unwrap();
    let events = serde_json::Deserializer::from_slice(&log).into_iter::<Value>().flatten();
    let own = events.filter(|it| it["principal"] == "Mirror:old" && it["event"] == "change");
    let text = |it: Value| {
        let fields = [&it["api"], &it["details"]["permission"], &it["resource_name"]];
        fields.map(|field| field.as_str().unwrap()).join(" ")
    };
    own.map(text).collect()
}

#[test]
fn the_denial_on_an_excluded_topic_comes_along_and_both_acls_are_audited() {
    let mut pair = shop();
    create_topic(&mut pair.copy, PAYROLL);
    pair.mirror_with(|spec| spec.exclude = vec![PAYROLL.into()]);
    pair.catch_up();
    let read = pair.copy.client(async |mut it| it.fetch(PAYROLL, 0, 0, 0).await.err());
    assert_eq!(read.and_then(|it| it.code()), Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    pair.source(|it| it.client(async |mut it| guarded::delete(&mut it, &grant()).await.unwrap()));
    pair.until(|pair| audited(pair).len() == 4);
    let expected = [
        "CreateAcls Deny shop.payroll",
        "CreateAcls Allow shop.",
        "DeleteAcls Allow shop.",
        "DeleteAcls Deny shop.payroll",
    ];
    assert_eq!(audited(&mut pair), expected);
}

#[test]
fn a_revocation_reaches_the_acls_that_an_earlier_mirror_has_created() {
    let mut pair = shop();
    let mirror = |pair: &mut Pair| pair.mirror_with(|spec| spec.exclude = vec![PAYROLL.into()]);
    mirror(&mut pair);
    pair.promote(false);
    pair.alter(Change::Delete);
    pair.until(|pair| pair.call(Status { name: None }).unwrap().is_empty());
    pair.source(|it| it.client(async |mut it| guarded::delete(&mut it, &grant()).await.unwrap()));
    mirror(&mut pair);
    pair.until(|pair| audited(pair).iter().any(|it| it == "DeleteAcls Allow shop."));
}

/// Returns the operations in the copy's ACLs of `principal`.
fn operations(pair: &mut Pair, principal: &'static str) -> Vec<Operation> {
    const ANY: i8 = 1;
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some(principal),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let frame = pair.copy.client(async move |mut it| it.ask(&request).await.unwrap());
    let resources = decode::<DescribeAclsRequest<'_>>(&frame).resources;
    let acls = resources.iter().flat_map(|resource| &resource.acls);
    acls.filter_map(|acl| Operation::from_code(acl.operation)).collect()
}

#[test]
fn the_mirrors_own_user_gets_no_right_to_read() {
    for (is_open, expected) in [(true, &[Describe][..]), (false, &[])] {
        let security = Security {
            brokers: SecurityProtocol::SaslPlaintext,
            controllers: SecurityProtocol::SaslPlaintext,
            mechanism: "PLAIN",
            tls_version: "TLSv1.3",
            has_authorizer: true,
        };
        let prepare_copy = |copy: &mut Brokers| {
            copy.set(&format!("allow.everyone.if.no.acl.found={is_open}"));
            copy.set("super.users=User:ANONYMOUS");
        };
        let mut pair = Pair::with_both(1, 1, |source| security.apply(source), prepare_copy);
        let of = |principal| AclCreation { principal, ..guarded::acl(Allow, Read, TOPIC) };
        let acls = ["User:client", "User:shop"].map(of);
        pair.source(|it| {
            it.client(async move |mut it| guarded::create(&mut it, &acls).await.unwrap())
        });
        pair.mirror_with(|_| {});
        pair.until(|pair| operations(pair, "User:shop") == [Read]);
        assert_eq!(operations(&mut pair, "User:client"), expected);
    }
}
