//! Sessions as clients use them, one fetch after another.

use ringlane_wire::Uuid;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic, ForgottenTopic};

use super::*;

const NOW: Instant = Instant::from_nanos(1);
/// Whether a fetch names topics by their ids.
const BY_NAME: bool = false;
const BY_ID: bool = true;

/// Returns the sessions of a broker with one shard.
fn sessions(slots: i32) -> FetchSessions {
    FetchSessions::new(ShardId(0), 1, slots, 100_000)
}

/// Returns a fetch that names these partitions of one topic.
fn request(session_id: i32, session_epoch: i32, partitions: &[i32]) -> FetchRequest<'static> {
    let partition = |index: &i32| FetchPartition { partition: *index, ..Default::default() };
    let partitions = partitions.iter().map(partition).collect();
    let topics = vec![FetchTopic { topic: "orders", topic_id: Uuid::ZERO, partitions }];
    FetchRequest { session_id, session_epoch, topics, ..Default::default() }
}

/// What a read finds in one partition.
#[derive(Clone, Copy)]
struct FoundPartition {
    high_watermark: i64,
    log_start_offset: i64,
    has_records: bool,
}

fn found(high_watermark: i64) -> FoundPartition {
    FoundPartition { high_watermark, log_start_offset: 0, has_records: false }
}

fn begin(
    sessions: &mut FetchSessions,
    request: &FetchRequest,
    by_id: bool,
) -> Result<(SessionUse, Box<Plan>), ErrorCode> {
    sessions.begin(request, by_id, NOW, Box::default)
}

/// Returns the indexes of the partitions that a fetch has to examine, in order.
fn active(plan: &mut Plan) -> Vec<i32> {
    plan.refresh();
    plan.active().iter().map(|slot| plan.entry(*slot).asked.partition.partition).collect()
}

/// Carries out a fetch that finds what `find` says of each partition. Returns the session's id and
/// the partitions in the answer.
fn fetch_at(
    now: Instant,
    sessions: &mut FetchSessions,
    request: &FetchRequest,
    find: impl Fn(i32) -> FoundPartition,
) -> Result<(i32, Vec<i32>), ErrorCode> {
    let (session, mut plan) = sessions.begin(request, BY_NAME, now, Box::default)?;
    let (indexes, id) = (active(&mut plan), sessions.end(session, plan.len(), now, || 7)?);
    let sent = |index: &i32| {
        let found = find(*index);
        ((found.high_watermark, found.log_start_offset), found.has_records)
    };
    let is_news = |(slot, index): &(&usize, &i32)| {
        let (offsets, has_records) = sent(index);
        plan.entry(**slot).has_news(offsets, has_records)
    };
    let told = plan.active().iter().zip(&indexes).filter(is_news).map(|it| *it.1).collect();
    plan.note_response(indexes.iter().map(sent));
    if id != 0 {
        sessions.keep(id, plan);
    }
    Ok((id, told))
}

fn fetch(
    sessions: &mut FetchSessions,
    request: &FetchRequest,
    find: impl Fn(i32) -> FoundPartition,
) -> Result<(i32, Vec<i32>), ErrorCode> {
    fetch_at(NOW, sessions, request, find)
}

/// Begins a session over partitions 0 to `count`. Returns its id, 0 when there is no room.
fn begin_at(now: Instant, sessions: &mut FetchSessions, count: i32) -> i32 {
    let partitions: Vec<i32> = (0..count).collect();
    let begun = fetch_at(now, sessions, &request(0, 0, &partitions), |_| found(5));
    let (id, told) = begun.expect("every client may begin");
    assert_eq!(told, partitions, "a first answer has all");
    id
}

#[test]
fn a_client_is_told_only_what_is_new() {
    let mut sessions = sessions(1);
    let id = begin_at(NOW, &mut sessions, 3);
    assert_eq!(fetch(&mut sessions, &request(id, 1, &[]), |_| found(5)), Ok((id, vec![])));
    let moved = |index: i32| found(if index == 1 { 6 } else { 5 });
    assert_eq!(fetch(&mut sessions, &request(id, 2, &[]), moved), Ok((id, vec![1])));
    let trimmed = |index: i32| {
        let log_start_offset = i64::from(index / 2);
        FoundPartition { log_start_offset, ..moved(index) }
    };
    assert_eq!(fetch(&mut sessions, &request(id, 3, &[]), trimmed), Ok((id, vec![2])));
    let served = |index: i32| FoundPartition { has_records: index == 0, ..trimmed(index) };
    for epoch in [4, 5] {
        assert_eq!(fetch(&mut sessions, &request(id, epoch, &[]), served), Ok((id, vec![0])));
    }
    // One that the client adds is new to it.
    assert_eq!(fetch(&mut sessions, &request(id, 6, &[3]), trimmed), Ok((id, vec![3])));
}

#[test]
fn a_partition_that_had_records_is_read_after_the_others() {
    let mut sessions = sessions(1);
    let id = begin_at(NOW, &mut sessions, 3);
    let records = |index: i32| FoundPartition { has_records: index == 0, ..found(5) };
    assert_eq!(fetch(&mut sessions, &request(id, 1, &[]), records), Ok((id, vec![0])));
    let (_, mut plan) = begin(&mut sessions, &request(id, 2, &[]), BY_NAME).expect("it goes on");
    assert_eq!(active(&mut plan), [1, 2, 0]);
}

#[test]
fn what_a_client_asks_of_a_partition_is_kept_until_it_asks_anew() {
    let mut sessions = sessions(1);
    let id = begin_at(NOW, &mut sessions, 1);
    let mut next = request(id, 1, &[0]);
    next.topics[0].partitions[0].fetch_offset = 42;
    assert!(fetch(&mut sessions, &next, |_| found(5)).is_ok());
    let (_, plan) = begin(&mut sessions, &request(id, 2, &[]), BY_NAME).expect("it goes on");
    assert_eq!(plan.entry(0).asked.partition.fetch_offset, 42);
}

#[test]
fn a_client_that_lost_its_place_begins_anew() {
    let mut sessions = sessions(2);
    let id = begin_at(NOW, &mut sessions, 1);
    let mut fetch = |id, epoch| fetch(&mut sessions, &request(id, epoch, &[]), |_| found(5));
    assert_eq!(fetch(id, 2), Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH));
    assert_eq!(fetch(id + 1, 1), Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    assert_eq!(fetch(id, 1), Ok((id, vec![])));
    assert_eq!(fetch(id, 1), Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH), "a repeated fetch");
    assert_eq!(fetch(id, -1), Ok((0, vec![])), "the client ends it");
    assert_eq!(fetch(id, 2), Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
}

#[test]
fn a_fetch_that_overtakes_another_ends_their_session() {
    let mut sessions = sessions(1);
    let id = begin_at(NOW, &mut sessions, 1);
    let (first, _) = begin(&mut sessions, &request(id, 1, &[]), BY_NAME).expect("the next epoch");
    let ended = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
    assert_eq!(begin(&mut sessions, &request(id, 2, &[]), BY_NAME).err(), Some(ended));
    assert_eq!(sessions.end(first, 1, NOW, || 0), Err(ended));
    assert_eq!(sessions.partition_count, 0);
}

#[test]
fn a_full_request_reuses_the_plan_of_the_last_in_any_order() {
    let (mut rng, mut plan) = (ringlane_reactor::Rng::new(1), Plan::default());
    for _ in 0..300 {
        let (count, first) = ([3, 12, 12, 300][rng.below(4) as usize], rng.below(12) as i32);
        let mut indexes: Vec<i32> = (0..count).map(|index| (first + index) % count).collect();
        indexes.retain(|_| rng.below(10) > 0);
        let repeated = indexes.iter().chain(indexes.first()).copied();
        let mut full = request(0, NO_EPOCH, &Vec::from_iter(repeated));
        full.topics[0].partitions.iter_mut().for_each(|it| it.partition_max_bytes = count);
        plan.replace(&full.topics);
        let named = plan.named().iter().map(|slot| plan.entry(*slot).asked.partition.partition);
        assert_eq!(Vec::from_iter(named), indexes);
        assert_eq!(active(&mut plan), indexes, "none has been read");
        assert_eq!((plan.len(), plan.max_bytes()), (indexes.len(), indexes.len() * count as usize));
    }
}

#[test]
fn forgotten_partitions_go_and_an_empty_session_ends() {
    let mut sessions = sessions(1);
    let id = begin_at(NOW, &mut sessions, 3);
    let forget = |epoch, partitions: Vec<i32>| {
        let topic = ForgottenTopic { topic: "orders", topic_id: Uuid::ZERO, partitions };
        FetchRequest { forgotten_topics_data: vec![topic], ..request(id, epoch, &[]) }
    };
    let moved = |_: i32| found(6);
    assert_eq!(fetch(&mut sessions, &forget(1, vec![1, 9]), moved), Ok((id, vec![0, 2])));
    assert_eq!(fetch(&mut sessions, &forget(2, vec![0, 2]), moved), Ok((0, vec![])));
    assert_eq!((sessions.partition_count, sessions.by_use.len()), (0, 0));
}

#[test]
fn a_session_has_either_names_or_ids() {
    let mut sessions = sessions(1);
    let by_id = |session_id, session_epoch, ids: &[u8]| {
        let topic = |id: &u8| FetchTopic {
            topic: "",
            topic_id: Uuid([*id; 16]),
            partitions: vec![FetchPartition::default()],
        };
        let topics = ids.iter().map(topic).collect();
        FetchRequest { session_id, session_epoch, topics, ..Default::default() }
    };
    let (session, plan) = begin(&mut sessions, &by_id(0, 0, &[1, 2]), BY_ID).expect("new");
    let id = sessions.end(session, plan.len(), NOW, || 0).expect("a new session");
    sessions.keep(id, plan);
    // A topic that was created again is another one.
    let (_, plan) = begin(&mut sessions, &by_id(id, 1, &[3]), BY_ID).expect("it goes on");
    assert_eq!(plan.len(), 3);
    let mixed = begin(&mut sessions, &request(id, 2, &[]), BY_NAME);
    assert_eq!(mixed.err(), Some(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR));
}

#[test]
fn unused_sessions_are_evicted_first_then_old_ones_by_larger_ones() {
    let mut sessions = sessions(2);
    let (later, latest) = (NOW + SAFE * 2, NOW + SAFE * 4);
    let small = begin_at(NOW, &mut sessions, 2);
    let large = begin_at(NOW, &mut sessions, 5);
    assert_eq!(begin_at(NOW, &mut sessions, 9), 0, "new sessions are safe");
    let mut use_at = |now, id, epoch| {
        fetch_at(now, &mut sessions, &request(id, epoch, &[]), |_| found(5)).map(|(id, _)| id)
    };
    assert_eq!((use_at(later, small, 1), use_at(later, large, 1)), (Ok(small), Ok(large)));
    assert_eq!(begin_at(later, &mut sessions, 2), 0, "it is not larger");
    assert_ne!(begin_at(later, &mut sessions, 3), 0, "it is larger than one");
    assert_eq!(sessions.partition_count, 5 + 3);
    assert_ne!(begin_at(latest, &mut sessions, 1), 0, "nobody used the others");
    assert_eq!(sessions.sessions.len(), 2);
}

#[test]
fn each_shard_has_all_slots_and_ids_of_its_own() {
    let of = |shard| FetchSessions::new(ShardId(shard), 3, 4, 100_000);
    let all = [of(0), of(1), of(2)];
    assert_eq!(all.each_ref().map(|sessions| sessions.sessions_max), [4, 4, 4]);
    assert!(all[0].ids.start > 0, "0 is no session");
    assert!(all[0].ids.end <= all[1].ids.start && all[1].ids.end <= all[2].ids.start);
    assert!(all[2].ids.contains(&all[2].free_id(u64::MAX)));
    assert_eq!(begin_at(NOW, &mut sessions(0), 1), 0, "no slots, no session");
}

#[test]
fn sessions_keep_a_bounded_number_of_partitions() {
    let mut sessions = sessions(9);
    sessions.partitions_max = 10;
    let (first, second) = (begin_at(NOW, &mut sessions, 5), begin_at(NOW, &mut sessions, 5));
    assert!(first != 0 && second != 0);
    assert_eq!(begin_at(NOW, &mut sessions, 1), 0);
    let grown = begin(&mut sessions, &request(first, 1, &[5]), BY_NAME);
    assert_eq!(grown.err(), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
    assert_eq!(sessions.partition_count, 5);
    let samples = [(); 2].map(|()| sessions.take_partitions_wanted(NOW));
    assert_eq!(samples, [11, 5], "the gauge shows a refusal once");
}
