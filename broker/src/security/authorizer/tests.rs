//! The rules by example, and the index and the cache against a scan of all ACLs.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use ringlane_acl::{AclFilter, InvalidAcl, PatternFilter, PatternType, Permission, ResourceType};

use super::*;

/// Reads `permission user host operation topic`. A topic that ends in `+` is a prefix.
fn acl(text: &str) -> Acl {
    let words: Vec<&str> = text.split(' ').collect();
    let prefix = words[4].strip_suffix('+');
    Acl {
        resource_type: ResourceType::Topic,
        pattern: prefix.map_or(PatternType::Literal, |_| PatternType::Prefixed),
        resource_name: prefix.unwrap_or(words[4]).into(),
        principal: format!("User:{}", words[1]),
        host: words[2].into(),
        operation: words[3].parse().unwrap(),
        permission: words[0].parse().unwrap(),
    }
}

fn index(texts: &str) -> AclIndex {
    texts.split_terminator("; ").map(acl).collect()
}

fn app(address: &str) -> Subject<'static> {
    Subject { principal: "User:app", address: address.parse().ok() }
}

fn may_describe(policy: &Policy, acls: &str, address: &str) -> bool {
    let orders = Resource::topic("orders");
    policy.decide(&index(acls), app(address), Operation::Describe, orders).is_allowed()
}

#[test]
fn a_denial_wins_and_only_grants_imply_describe() {
    for (acls, when_closed, when_open) in [
        ("", false, true),
        ("allow app * read orders", true, true),
        ("allow * * all *", true, true),
        ("allow app * write or+", true, true),
        ("allow app * create orders", false, false),
        ("allow app * all *+", false, true),
        ("allow app * all orders2+", false, true),
        ("allow other * all o+", false, false),
        ("allow app * read orders; deny app * read orders", true, true),
        ("allow app * all orders; deny * * describe o+", false, false),
    ] {
        assert_eq!(may_describe(&Policy::new([], false), acls, "::1"), when_closed, "{acls}");
        assert_eq!(may_describe(&Policy::new([], true), acls, "::1"), when_open, "{acls}");
        assert!(may_describe(&Policy::new([" User:app"], false), acls, "::1"), "{acls}");
    }
}

#[test]
fn hosts_are_addresses_or_networks() {
    for (host, address, matches) in [
        ("10.1.0.0/16", "10.1.255.255", true),
        ("10.1.0.0/16", "10.2.0.0", false),
        ("10.1.2.3/16", "::ffff:10.1.0.0", true),
        ("10.1.2.3", "10.1.2.30", false),
        ("0.0.0.0/0", "fd00::1", false),
        ("fd00::/8", "fd00::1", true),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("localhost", "127.0.0.1", false),
    ] {
        let acls = format!("allow app {host} all *");
        assert_eq!(may_describe(&Policy::default(), &acls, address), matches, "{host} {address}");
    }
    assert_eq!(acl("allow app 10.0.0.0/33 all *").validate(), Err(InvalidAcl::Network));
}

#[test]
fn an_idempotent_producer_needs_some_writable_topic() {
    for (acls, expected) in [
        ("allow app * read a", false),
        ("allow app * write a", true),
        ("allow app * write ab; deny app * all a+", false),
        ("allow app * write a+; deny app * write a", true),
        ("allow app * write a; deny * * write *", false),
        ("allow * * all *; deny app * write a+", true),
    ] {
        let found = Policy::default().may_write_any_topic(&index(acls), app("::1"));
        assert_eq!(found, expected, "{acls}");
    }
}

#[test]
fn the_record_key_is_frozen() {
    let key = b"\x02\x04\x03\x02\0\x02ab\0\x08User:app\0\x01*";
    assert_eq!(acl("deny app * read ab+").to_key(), key);
    assert_eq!(Acl::from_key(key), Some(acl("deny app * read ab+")));
    assert!((0..key.len()).all(|end| Acl::from_key(&key[..end]).is_none()));
}

#[test]
fn decisions_that_share_a_cache_slot_are_not_confused() {
    let mut cache = Cache::default();
    for number in 0..20_000 {
        let (text, address) = (number.to_string(), format!("fd00::{number:x}"));
        let by_principal = (Subject { principal: &text, ..app("::1") }, "t");
        let own = if number % 2 == 0 { Operations::ALL } else { Operations::default() };
        for (subject, name) in [by_principal, (app(&address), "t"), (app("::1"), &text)] {
            assert_eq!(cache.get_or_insert(0, subject, Resource::topic(name), || own), own);
            assert_eq!(cache.get_or_insert(0, subject, Resource::topic(name), || panic!()), own);
        }
    }
}

const ANY_ACL: &str =
    r"(allow|allow|deny) (app|ap|\*) (\*|::1|::2) (all|read|write|describe) ([aäö]{1,3}|\*)\+?";

proptest! {
    #[test]
    fn the_index_decides_like_a_scan(
        changes in prop::collection::vec((ANY_ACL, any::<bool>()), 0..60),
        name in r"[aäö]{0,4}|\*",
        operation in select(ResourceType::Topic.operations()),
        is_open: bool,
    ) {
        let mut all: BTreeSet<Acl> = changes.iter().map(|(text, _)| acl(text)).collect();
        let mut index: AclIndex = changes.iter().map(|(text, _)| acl(text)).collect();
        for (text, _) in changes.iter().filter(|(_, is_removed)| *is_removed) {
            all.remove(&acl(text));
            index.remove(&acl(text));
        }
        let (pattern, resource_name) = (PatternFilter::Match, Some(name.as_str()));
        let filter = AclFilter { pattern, resource_name, ..AclFilter::default() };
        all.retain(|acl| filter.matches(acl));
        let mut found = index.matching(&filter);
        found.sort();
        prop_assert!(found.into_iter().eq(&all));
        let own = all.iter().filter(|acl| acl.principal != "User:ap" && acl.host != "::2");
        let own = own.filter(|acl| acl.operations().contains(operation));
        let permissions: BTreeSet<_> = own.map(|acl| acl.permission).collect();
        let expected = permissions == [Permission::Allow].into() || (is_open && all.is_empty());
        let (policy, topic) = (Policy::new([], is_open), Resource::topic(&name));
        prop_assert_eq!(policy.decide(&index, app("::1"), operation, topic).is_allowed(), expected);
        prop_assert_eq!(policy.allowed(&index, app("::1"), topic).contains(operation), expected);
    }
}
