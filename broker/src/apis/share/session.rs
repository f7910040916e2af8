//! Opens, finds and ends share sessions. A session lives on the shard whose connection opened it.

use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{ClusterImage, Topic};
use ringlane_reactor::{Queue, ShardId, oneshot};
use ringlane_share::sessions::{INITIAL_EPOCH, Session, SessionKey, SessionRequest};
use ringlane_wire::ErrorCode;

use crate::apis::{Request, topics};
use crate::cluster::features;
use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::share::task;

/// Kafka's limit: the length of a UUID.
const MEMBER_ID_BYTES_MAX: usize = 36;

/// Checks who sends a ShareFetch or a ShareAcknowledge.
pub(super) fn identify(
    request: &Request,
    group: Option<&str>,
    member: Option<&str>,
) -> Result<SessionKey, ErrorCode> {
    features::require_share_groups(&request.shard)?;
    let group = group.filter(|id| (1..=i16::MAX as usize).contains(&id.len()));
    let group = group.ok_or(ErrorCode::INVALID_REQUEST)?;
    request.require(Operation::Read, Resource::group(group))?;
    let member = member.filter(|id| (1..=MEMBER_ID_BYTES_MAX).contains(&id.len()));
    Ok((group.into(), member.ok_or(ErrorCode::INVALID_REQUEST)?.into()))
}

/// Returns the shard that leads a partition which the member may read, and its topic.
pub(super) fn route<'a>(
    request: &Request,
    image: &'a ClusterImage,
    key: PartitionKey,
) -> Result<(ShardId, &'a Topic), ErrorCode> {
    let topic = image.topic_by_id(key.0).ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?;
    topics::authorize(request, Operation::Read, &topic.name, Ok(topic))?;
    Ok((topics::owner(&request.shard, topic, key.1.0)?, topic))
}

/// Applies a request to its session.
pub(super) async fn advance(request: &Request, step: SessionRequest) -> Result<Session, ErrorCode> {
    let shard = &request.shard;
    if step.epoch == INITIAL_EPOCH {
        let ids = (shard.reactor.random_u64(), watch_connection(request));
        let sessions_max = shard.config.group_share_max_share_sessions as usize;
        return shard.share.sessions.borrow_mut().open(
            &step,
            ids,
            sessions_max,
            shard.reactor.now(),
        );
    }
    let resume =
        move |shard: &Shard| shard.share.sessions.borrow_mut().resume(&step, shard.reactor.now());
    let here = resume(shard);
    // With an address of its own, each core is a node with sessions of its own.
    if here.is_ok() || shard.config.core_endpoints {
        return here;
    }
    // A client may use a second connection, which another shard has accepted.
    let all = shard.router.call_all(shard, move |shard: &Rc<Shard>| ready(resume(shard))).await;
    let known = all.into_iter().filter(|found| *found != Err(ErrorCode::SHARE_SESSION_NOT_FOUND));
    known.min_by_key(Result::is_err).unwrap_or(here)
}

/// Returns an id of the request's connection, whose sessions end when it closes.
fn watch_connection(request: &Request) -> u64 {
    let watch = || {
        let (shard, (sender, closed)) = (request.shard.clone(), oneshot::<()>());
        let connection = shard.reactor.random_u64();
        let task = async move {
            closed.await;
            let sessions = shard.share.sessions.borrow_mut().disconnect(connection);
            for (group, id) in sessions {
                release(&shard, group, id).await;
            }
        };
        request.shard.reactor.spawn(Queue::Client, task).detach();
        (connection, sender)
    };
    request.peer.share_sessions.get_or_init(watch).0
}

/// Releases the records of a session that has ended, also in partitions that it has forgotten.
pub(super) async fn release(shard: &Rc<Shard>, group: Arc<str>, session: u64) {
    let job = move |shard: &Rc<Shard>| {
        task::resume_arrived(shard);
        for queue in shard.share.of_group(&group) {
            if let Some(member) = queue.inspect(|machine| machine.member_of(session)).flatten() {
                shard.share.exits.note((group.clone(), member), shard.reactor.now());
                queue.update(shard, |machine, now| machine.release_session(session, now));
            }
        }
        ready(())
    };
    // The last request's acknowledgements may still wait on another shard.
    shard.router.call_all_in_order(shard, job).await;
}
