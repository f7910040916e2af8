//! Who founds, who joins, who waits.

use super::*;

fn greeting(node: i32, is_in_cluster: bool) -> Handshake {
    let member = Member { node, ..Member::default() };
    Handshake { id: 1000 + node as u64, member, is_in_cluster, active: None }
}

fn founders(step: Step) -> Vec<i32> {
    match step {
        Step::Found(voters) => voters.values().map(|member| member.node).collect(),
        other => panic!("it does not found: {other:?}"),
    }
}

#[test]
fn the_lowest_founds_once_all_have_answered_that_they_are_empty() {
    let others = [greeting(2, false), greeting(3, false)];
    assert_eq!(founders(next_step(&greeting(1, false), 3, &others)), [1, 2, 3]);
    assert_eq!(next_step(&greeting(1, false), 3, &others[..1]), Step::Wait);
    let others = [greeting(1, false), greeting(3, false)];
    assert_eq!(next_step(&greeting(2, false), 3, &others), Step::Wait);
}

#[test]
fn nobody_founds_beside_a_cluster() {
    let others = [greeting(2, false), greeting(3, true)];
    let step = next_step(&greeting(1, false), 3, &others);
    assert_eq!(step, Step::Join(1003, Member { node: 3, ..Member::default() }));
}

#[test]
fn voters_are_odd_and_at_most_five() {
    for (count, voters) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (8, 5)] {
        let others: Vec<_> = (2..=count).map(|node| greeting(node, false)).collect();
        let founded = founders(next_step(&greeting(1, false), count as usize, &others));
        assert_eq!(founded.len(), voters);
    }
}
