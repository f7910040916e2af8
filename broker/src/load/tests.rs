//! Bounds, expiry and windows.

use std::net::Ipv4Addr;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::Instant;

use super::*;

const TOPIC: TopicId = TopicId([1; 16]);

fn at(seconds: u64) -> Instant {
    Instant::default() + Duration::from_secs(seconds)
}

fn request(recent: &mut Recent, slot: &mut Option<ClientSlot>, client_id: &str) {
    let key = ClientKey::new(&Principal::anonymous(), client_id);
    recent.client(slot, || (key, Ipv4Addr::LOCALHOST.into())).requests += 1;
}

fn requests_of(client_id: &str, count: usize) -> Counted {
    let (mut recent, mut slot) = (Recent::default(), None);
    (0..count).for_each(|_| request(&mut recent, &mut slot, client_id));
    recent.take()
}

#[test]
fn a_slot_of_an_earlier_collection_does_not_count_for_another_client() {
    let (mut recent, mut slot) = (Recent::default(), None);
    request(&mut recent, &mut slot, "old");
    recent.take();
    request(&mut recent, &mut None, "new");
    request(&mut recent, &mut slot, "old");
    let counts = recent.take().clients.into_iter().map(|(_, client)| client.traffic.requests);
    assert_eq!(Vec::from_iter(counts), [1, 1]);
}

#[test]
fn a_flood_of_client_ids_is_bounded_and_still_counted() {
    let (mut recent, mut totals) = (Recent::default(), Totals::default());
    (0..5000).for_each(|id| request(&mut recent, &mut None, &format!("{id}{}", "é".repeat(200))));
    let counted = recent.take();
    assert_eq!(counted.clients.len(), recent::CLIENTS_MAX + 1);
    totals.add(&counted, at(0));
    let clients = totals.clients();
    assert_eq!(clients.len(), totals::CLIENTS_MAX + 1);
    assert_eq!(clients.iter().map(|(_, traffic)| traffic.requests).sum::<u64>(), 5000);
    let mut keys = clients.iter().filter_map(|(key, _)| key.as_ref());
    assert!(keys.all(|key| key.client_id.len() <= CLIENT_ID_BYTES_MAX));
}

#[test]
fn clients_beyond_the_bound_still_count_for_their_user() {
    let (mut recent, mut totals) = (Recent::default(), Totals::default());
    (0..5000).for_each(|id| request(&mut recent, &mut None, &id.to_string()));
    let user = |number| Principal::user(&format!("{number:05}"));
    for number in 0..2 * USERS_MAX {
        let client = (ClientKey::new(&user(number), "late"), Ipv4Addr::LOCALHOST.into());
        recent.client(&mut None, || client).produced_bytes += 7;
    }
    totals.add(&recent.take(), at(0));
    let clients = totals.clients();
    let first = Some(ClientKey::new(&user(0), OTHER));
    assert!(clients.contains(&(first, Traffic { produced_bytes: 7, ..Default::default() })));
    assert_eq!(clients.len(), totals::CLIENTS_MAX + USERS_MAX + 1);
}

#[test]
fn partitions_beyond_the_bound_still_count_for_their_topic() {
    let (mut recent, mut totals) = (Recent::default(), Totals::default());
    (0..10_000).for_each(|index| recent.partition((TOPIC, PartitionIndex(index))).requests += 1);
    let counted = recent.take();
    assert_eq!(counted.partitions.len(), recent::PARTITIONS_MAX + 1);
    totals.add(&counted, at(0));
    assert_eq!(
        totals.topics(),
        [(Some(TOPIC), Traffic { requests: 10_000, ..Default::default() })]
    );
    totals.expire(at(0), |_| false);
    assert!(totals.topics().is_empty());
}

#[test]
fn only_a_silent_client_loses_its_series() {
    let (mut totals, later) = (Totals::default(), at(0) + totals::CLIENT_SILENCE_MAX);
    totals.add(&requests_of("silent", 1), at(0));
    totals.add(&requests_of("busy", 1), at(0));
    totals.add(&requests_of("busy", 1), later);
    totals.expire(later, |_| true);
    let [(Some(key), traffic)] = &totals.clients()[..] else { panic!("one is left") };
    assert_eq!((&*key.client_id, traffic.requests), ("busy", 2));
}

#[test]
fn watchers_share_a_window_and_never_get_rates_of_the_past() {
    let mut watch = Watch::default();
    let mut look = |now, requests| {
        watch.expire(now);
        watch.add(&requests_of("a", requests));
        let window = watch.look(now, Vec::new());
        (window.seconds, window.total.requests)
    };
    assert_eq!(look(at(100), 999), (0.0, 0.0), "what came before the watch has no known duration");
    assert_eq!(look(at(102), 10), (2.0, 5.0));
    assert_eq!(look(at(102), 3), (2.0, 5.0));
    assert_eq!(look(at(103), 4), (1.0, 7.0));
    assert_eq!(look(at(104) + window::WINDOW_MAX, 999), (0.0, 0.0));
}
