//! Which of two clusters gives way.

use super::*;
use crate::member::Member;
use crate::raft::rpc::message::Handshake;
use crate::raft::rpc::trailer::{MemberStatus, Status};

fn starting(node: i32, cluster: u64, voters: &[i32]) -> Report {
    let id = |node: i32| cluster << 32 | node as u64;
    let voter = |&node: &i32| MemberStatus { id: id(node), votes: true, ..Default::default() };
    let (members, is_growing) = (voters.iter().map(voter).collect(), voters == [node]);
    let member = Member { node, ..Member::default() };
    Report {
        greeting: Handshake { id: id(node), member, is_in_cluster: true, active: None },
        cluster_id: cluster.to_string(),
        generation: Some(0),
        status: Status { members, is_growing, ..Status::default() },
        claimants: Vec::new(),
        unheard: Vec::new(),
    }
}

fn serving(node: i32, cluster: u64, voters: &[i32]) -> Report {
    let mut report = starting(node, cluster, voters);
    report.greeting.active = Some((report.greeting.id, Member::default()));
    report.status.is_serving = true;
    report
}

fn exits(own: &Report, foreign: &[Report]) -> bool {
    prevailing(&Evidence { own, listed: 3, foreign, is_stranded: false }).is_some()
}

#[test]
fn a_majority_of_the_listed_controllers_prevails() {
    let majority = [serving(1, 7, &[1, 2, 3]), serving(2, 7, &[1, 2, 3])];
    assert!(exits(&starting(3, 8, &[1, 2, 3]), &majority));
    assert!(exits(&serving(3, 8, &[3]), &majority));
    assert!(exits(&starting(4, 8, &[1]), &majority));
    assert!(!exits(&starting(1, 7, &[1, 2, 3]), &[serving(2, 8, &[2]), serving(3, 9, &[3])]));
}

#[test]
fn of_two_single_voters_the_one_with_topics_or_clients_stays() {
    assert!(exits(&starting(1, 8, &[1]), &[serving(2, 7, &[2])]));
    assert!(!exits(&serving(2, 7, &[2]), &[starting(1, 8, &[1])]));
    let mut used = starting(2, 7, &[2]);
    used.status.has_topics = true;
    assert!(!exits(&used, &[serving(1, 8, &[1])]));
    assert!(exits(&serving(1, 8, &[1]), &[used]));
}

#[test]
fn clusters_that_share_only_their_id_are_foreign() {
    let twin = Report { cluster_id: "7".to_owned(), ..starting(3, 8, &[1, 2, 3]) };
    assert!(twin.is_foreign_to(&serving(1, 7, &[1, 2, 3])));
    assert!(!starting(3, 7, &[1, 2, 3]).is_foreign_to(&serving(1, 7, &[1, 2])));
}
