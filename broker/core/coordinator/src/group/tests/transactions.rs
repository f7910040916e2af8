//! Stories of offsets in transactions: when they count, who may commit them, what becomes of their
//! group.

use super::replay::restarted;
use super::*;

const RETENTION_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
const CHECK_MS: u64 = 600_000;

fn is_pending(shell: &Shell) -> bool {
    shell.groups.has_pending_commit(GROUP, "orders", 0)
}

#[test]
fn an_offset_counts_when_its_transaction_has_committed() {
    let mut shell = Shell::new();
    let [ann] = shell.stable([client()]);
    let token = shell.commit_in_transaction(producer(7), &ann, "orders", 42);
    assert_eq!(shell.appends[0].producer, Some(producer(7)));
    shell.settle();
    assert_eq!(shell.commit_result(token), Ok(()), "answered when it is stored");
    assert_eq!(shell.offset("orders"), None);
    assert!(is_pending(&shell));
    assert_eq!(shell.groups.pending_commits(GROUP).collect::<Vec<_>>(), [("orders", 0)]);
    shell.end_transaction(ProducerId(8), true);
    assert!(is_pending(&shell), "that was another one");
    shell.end_transaction(ProducerId(7), true);
    assert_eq!(shell.offset("orders"), Some(42));
    assert!(!is_pending(&shell));
}

#[test]
fn the_offsets_of_an_aborted_transaction_are_dropped() {
    let mut shell = Shell::new();
    shell.commit(&simple(), "refunds", 1);
    shell.commit_in_transaction(producer(7), &simple(), "orders", 42);
    shell.settle();
    shell.end_transaction(ProducerId(7), false);
    assert_eq!((shell.offset("orders"), shell.offset("refunds")), (None, Some(1)));
    assert!(!is_pending(&shell));

    let mut shell = Shell::new();
    shell.commit_in_transaction(producer(7), &simple(), "orders", 42);
    shell.settle();
    assert_eq!(shell.groups.list(&[], &[]).len(), 1);
    shell.end_transaction(ProducerId(7), false);
    assert!(shell.groups.list(&[], &[]).is_empty(), "the group was only made for it");
}

/// A random order of events found this.
#[test]
fn a_group_that_nobody_joined_takes_offsets_after_a_failed_deletion() {
    let mut shell = Shell::new();
    let request = shell.join_request(&client());
    shell.send_join(&request);
    let token = shell.token();
    let effects = shell.groups.delete(token, GROUP, shell.now);
    shell.take(effects);
    shell.advance(61_000);
    shell.settle_with(Err(AppendError::Unavailable));
    assert!(shell.groups.list(&[], &[]).is_empty(), "nothing is left of it");

    shell.commit_in_transaction(producer(7), &simple(), "orders", 42);
    shell.settle();
    shell.end_transaction(ProducerId(7), true);
    assert_eq!(shell.offset("orders"), Some(42));
}

#[test]
fn of_two_commits_the_later_one_in_the_log_counts() {
    let mut shell = Shell::new();
    shell.commit_in_transaction(producer(7), &simple(), "orders", 1);
    shell.commit(&simple(), "orders", 2);
    shell.settle();
    assert_eq!(shell.offset("orders"), Some(2));
    shell.end_transaction(ProducerId(7), true);
    assert_eq!(shell.offset("orders"), Some(2), "though the transaction ended later");

    shell.commit_in_transaction(producer(7), &simple(), "orders", 3);
    shell.commit_in_transaction(producer(8), &simple(), "orders", 4);
    shell.settle();
    shell.end_transaction(ProducerId(8), true);
    shell.end_transaction(ProducerId(7), true);
    assert_eq!(shell.offset("orders"), Some(4));
}

#[test]
fn a_marker_ends_what_stands_before_it_in_the_log() {
    let mut shell = Shell::new();
    shell.commit_in_transaction(producer(7), &simple(), "orders", 1);
    shell.write();
    let late = shell.commit_in_transaction(producer(7), &simple(), "orders", 2);
    shell.end_transaction(ProducerId(7), true);
    assert!(is_pending(&shell), "nothing was reported yet");
    shell.settle();
    assert_eq!(shell.commit_result(late), Ok(()));
    assert_eq!(shell.offset("orders"), Some(1));
    assert!(is_pending(&shell), "the second came after the marker");
    shell.end_transaction(ProducerId(7), true);
    assert_eq!(shell.offset("orders"), Some(2));
}

#[test]
fn who_may_commit_in_a_transaction() {
    let mut shell = Shell::new();
    let ask = |shell: &mut Shell, who: &Client| {
        let token = shell.commit_in_transaction(producer(7), who, "orders", 1);
        shell.settle();
        shell.commit_result(token)
    };
    let unknown_group = Client { generation: 1, ..simple() };
    assert_eq!(ask(&mut shell, &unknown_group), Err(GroupError::GroupIdNotFound));

    let [mut ann, _bob] = shell.stable([client(), static_client("b")]);
    let stranger = Client { generation: 1, ..static_client("b") };
    let cases = [
        (Client { generation: 7, ..ann.clone() }, Err(GroupError::IllegalGeneration)),
        (Client { generation: 1, ..simple() }, Err(GroupError::UnknownMemberId)),
        (stranger, Err(GroupError::FencedInstanceId)),
        (ann.clone(), Ok(())),
        // Clients before KIP-447 do not say who they are.
        (simple(), Ok(())),
    ];
    for (who, expected) in cases {
        assert_eq!(ask(&mut shell, &who), expected);
    }
    shell.join(&mut client());
    let ann_joins = shell.join(&mut ann);
    shell.advance(SESSION_MS);
    shell.joined(ann_joins, &mut ann);
    assert_eq!(shell.state(), GroupState::CompletingRebalance);
    assert_eq!(ask(&mut shell, &ann), Ok(()), "a rebalance does not matter");
}

#[test]
fn a_transaction_needs_a_group_id() {
    let mut shell = Shell::new();
    let mut request = shell.commit_request(&simple(), "orders", 1);
    request.group_id.clear();
    let token = request.token;
    let effects = shell.groups.commit_in_transaction(producer(7), request, shell.now);
    shell.take(effects);
    assert_eq!(shell.commit_result(token), Err(GroupError::InvalidGroupId));
}

#[test]
fn a_producer_whose_place_was_taken_cannot_commit() {
    let mut shell = Shell::new();
    let newer = Producer { epoch: ProducerEpoch(1), ..producer(7) };
    shell.commit_in_transaction(newer, &simple(), "orders", 1);
    shell.settle();
    let token = shell.commit_in_transaction(producer(7), &simple(), "orders", 2);
    assert_eq!(shell.commit_result(token), Err(GroupError::InvalidProducerEpoch));
    // After the end of the transaction only the log knows.
    shell.end_transaction(ProducerId(7), true);
    let token = shell.commit_in_transaction(producer(7), &simple(), "orders", 2);
    shell.settle_with(Err(AppendError::InvalidProducerEpoch));
    assert_eq!(shell.commit_result(token), Err(GroupError::InvalidProducerEpoch));
    assert_eq!(shell.offset("orders"), Some(1));
}

#[test]
fn a_group_does_not_expire_while_a_transaction_is_open() {
    let mut shell = Shell::new();
    shell.commit(&simple(), "orders", 1);
    shell.commit(&simple(), "refunds", 1);
    shell.commit_in_transaction(producer(7), &simple(), "orders", 2);
    shell.settle();
    shell.advance(RETENTION_MS + CHECK_MS);
    shell.settle();
    assert_eq!((shell.offset("orders"), shell.offset("refunds")), (Some(1), None));
    shell.end_transaction(ProducerId(7), false);
    shell.advance(CHECK_MS);
    shell.settle();
    assert!(shell.groups.list(&[], &[]).is_empty());
}

#[test]
fn deletions_reach_open_transactions() {
    let mut shell = Shell::new();
    shell.commit_in_transaction(producer(7), &simple(), "orders", 1);
    shell.commit_in_transaction(producer(7), &simple(), "refunds", 1);
    shell.settle();
    let effects = shell.groups.forget_topics(&["orders"]);
    shell.take(effects);
    shell.settle();
    assert_eq!(shell.groups.pending_commits(GROUP).collect::<Vec<_>>(), [("refunds", 0)]);
    let token = shell.token();
    let effects = shell.groups.delete(token, GROUP, shell.now);
    shell.take(effects);
    shell.settle();
    assert!(matches!(shell.answers.get(&token), Some(Response::Delete(_, Ok(())))));
    shell.end_transaction(ProducerId(7), true);
    assert!(shell.groups.list(&[], &[]).is_empty());
    let next = restarted(&shell, GroupConfig::default());
    assert!(next.groups.list(&[], &[]).is_empty());
}

#[test]
fn a_transaction_goes_on_after_a_restart() {
    let mut shell = Shell::new();
    shell.commit_in_transaction(producer(7), &simple(), "orders", 1);
    shell.commit_in_transaction(producer(8), &simple(), "refunds", 1);
    shell.settle();
    shell.end_transaction(ProducerId(8), true);
    let mut next = restarted(&shell, GroupConfig::default());
    assert_eq!((next.offset("orders"), next.offset("refunds")), (None, Some(1)));
    assert!(is_pending(&next));
    next.end_transaction(ProducerId(7), true);
    assert_eq!(next.offset("orders"), Some(1));
}
