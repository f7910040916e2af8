//! Keeps a share consumer in its group, and passes its partitions to the sessions with their
//! leaders.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Queue, Task, race};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ShareGroupHeartbeatRequest;

use super::session;
use super::state::{Node, Shared};
use crate::error::Error;
use crate::response_frame::ResponseFrame;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
/// The least time between two lookups of the leaders.
const ROUTE_PAUSE: Duration = Duration::from_millis(100);
/// A member without partitions asks this often: they are assigned once their state exists.
const UNASSIGNED_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn heartbeat(shared: Rc<Shared>) {
    let (mut epoch, mut retry) = (JOIN_EPOCH, None);
    loop {
        match send(&shared, epoch).await.and_then(|answer| apply(&shared, &answer)) {
            Ok((new_epoch, interval)) => {
                (epoch, retry) = (new_epoch, None);
                shared.client.reactor().sleep(interval).await;
            }
            Err(error) if is_not_a_member(&error) && epoch != JOIN_EPOCH => epoch = JOIN_EPOCH,
            Err(error) => shared.back_off(&mut retry, error).await,
        }
    }
}

pub(super) async fn leave(shared: &Shared) -> Result<(), Error> {
    match send(shared, LEAVE_EPOCH).await {
        Err(error) if !is_not_a_member(&error) => Err(error),
        _ => Ok(()),
    }
}

fn is_not_a_member(error: &Error) -> bool {
    let codes = [
        ErrorCode::UNKNOWN_MEMBER_ID,
        ErrorCode::FENCED_MEMBER_EPOCH,
        ErrorCode::GROUP_ID_NOT_FOUND,
    ];
    error.code().is_some_and(|code| codes.contains(&code))
}

/// Always sends the subscription, so that a lost response does not lose the assignment.
async fn send(shared: &Shared, member_epoch: i32) -> Result<ResponseFrame, Error> {
    let group_id = &shared.config.group;
    let request = ShareGroupHeartbeatRequest {
        group_id,
        member_id: &shared.member_id,
        member_epoch,
        rack_id: None,
        subscribed_topic_names: Some(shared.config.topics.iter().map(String::as_str).collect()),
    };
    let check = |answer: &ResponseFrame| {
        let response = answer.decode::<ShareGroupHeartbeatRequest<'_>>()?;
        answer.check(response.error_code, group_id, response.error_message)?;
        Ok(answer.clone())
    };
    shared.client.call_coordinator(group_id, &request, check).await
}

/// Takes over the assignment. Returns the member epoch and the time until the next heartbeat.
fn apply(shared: &Shared, answer: &ResponseFrame) -> Result<(i32, Duration), Error> {
    let response = answer.decode::<ShareGroupHeartbeatRequest<'_>>()?;
    if let Some(assignment) = &response.assignment {
        let places = (assignment.topic_partitions.iter())
            .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)));
        if shared.assignment.replace(places.collect()) != *shared.assignment.borrow() {
            shared.reroute.notify_all();
        }
    }
    let mut interval = Duration::from_millis(response.heartbeat_interval_ms.max(1) as u64);
    if shared.assignment.borrow().is_empty() {
        interval = interval.min(UNASSIGNED_INTERVAL);
    }
    Ok((response.member_epoch, interval))
}

/// Runs a session for each leader. Returns when the consumer closes and all have ended.
pub(super) async fn route(shared: Rc<Shared>) {
    let (client, mut sessions) = (&shared.client, Vec::new());
    let topics: Vec<&str> = shared.config.topics.iter().map(String::as_str).collect();
    while !shared.is_closing.get() {
        let changed = shared.reroute.notified();
        // A topic that does not exist has no assigned partitions. Other errors leave some
        // partition without a leader, or fail its session.
        let _ = client.refresh(&topics).await;
        let is_complete = distribute(&shared, &mut sessions);
        shared.work.notify_all();
        client.reactor().sleep(ROUTE_PAUSE).await;
        if is_complete {
            race(changed, client.reactor().sleep(client.config().metadata_max_age)).await;
        }
    }
    for session in sessions {
        session.await;
    }
}

/// Returns whether every assigned partition has a leader.
fn distribute(shared: &Rc<Shared>, sessions: &mut Vec<Task<()>>) -> bool {
    let (client, mut nodes, mut is_complete) = (&shared.client, shared.nodes.take(), true);
    nodes.values_mut().for_each(|node| node.partitions.clear());
    let mut new = Vec::new();
    for &place in shared.assignment.borrow().iter() {
        let topic = client.topic_name("", place.0);
        let Some(leader) = topic.and_then(|topic| client.known_leader(&topic, place.1)) else {
            is_complete = false;
            continue;
        };
        let node = nodes.entry(leader).or_insert_with(|| {
            new.push(leader);
            Node::default()
        });
        node.partitions.insert(place);
    }
    shared.nodes.replace(nodes);
    let start = |node| client.reactor().spawn(Queue::Client, session::run(shared.clone(), node));
    sessions.extend(new.into_iter().map(start));
    is_complete
}
