//! ShareGroupHeartbeat (KIP-932): the only request of a share group's membership.

use std::rc::Rc;
use std::time::Duration;

use ringlane_coordinator::group::share::{self, Heartbeat};
use ringlane_coordinator::group::{Error, Groups, HeartbeatResponse, Partitions};
use ringlane_reactor::{OneshotReceiver, Queue, oneshot, race};
use ringlane_wire::Uuid;
use ringlane_wire::messages::share_group_heartbeat::{
    Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicPartitions,
};
use tracing::warn;

use super::members::authorize_subscription;
use super::share_state;
use crate::apis::{Handled, Request, access};
use crate::cluster::features;
use crate::shard::Shard;

/// How long a joining member waits for the state of its partitions. Without them it would be idle
/// for a whole heartbeat interval.
const INITIALIZATION_WAIT: Duration = Duration::from_secs(2);

pub(crate) async fn handle(request: Request) -> Handled {
    // A heartbeat may begin a change of the group's state, which must not end with the connection.
    let reactor = request.shard.reactor.clone();
    access::uncancellable(&reactor, Box::pin(respond(request))).await
}

async fn respond(request: Request) -> Handled {
    let message: ShareGroupHeartbeatRequest = request.decode()?;
    match heartbeat(&request, &message).await {
        Ok(response) => request.answer(&ShareGroupHeartbeatResponse {
            member_id: Some(message.member_id),
            member_epoch: response.member_epoch,
            heartbeat_interval_ms: response.heartbeat_interval_ms,
            assignment: response.assignment.map(assignment),
            ..Default::default()
        }),
        Err(error) => request.answer(&ShareGroupHeartbeatResponse {
            error_code: error.code,
            error_message: error.detail(),
            ..Default::default()
        }),
    }
}

async fn heartbeat(
    request: &Request,
    message: &ShareGroupHeartbeatRequest<'_>,
) -> Result<HeartbeatResponse, Error> {
    let (shard, topics) = (&request.shard, message.subscribed_topic_names.as_deref());
    features::require_share_groups(shard)?;
    let heartbeat = Heartbeat {
        topics: authorize_subscription(request, message.group_id, topics)?,
        group_id: message.group_id.to_owned(),
        member_id: message.member_id.to_owned(),
        member_epoch: message.member_epoch,
        rack_id: message.rack_id.map(str::to_owned),
        client_id: request.client_id.to_string(),
        client_host: format!("/{}", request.session.address.ip()),
    };
    heartbeat.validate()?;
    let (response, initialized) = submit(shard, heartbeat.clone()).await?;
    // A new assignment may have partitions whose start offset a reset has left unresolved.
    let Some(initialized) = initialized.filter(|_| response.member_epoch != message.member_epoch)
    else {
        return Ok(response);
    };
    race(initialized, shard.reactor.sleep(INITIALIZATION_WAIT)).await;
    if message.member_epoch != 0 {
        return Ok(response);
    }
    Ok(submit(shard, heartbeat).await?.0)
}

/// Also returns a future for the end of the state change that the heartbeat began, if any.
async fn submit(
    shard: &Rc<Shard>,
    heartbeat: Heartbeat,
) -> Result<(HeartbeatResponse, Option<OneshotReceiver<()>>), Error> {
    let group = heartbeat.group_id.clone();
    let act = move |groups: &mut Groups, now| share::heartbeat(groups, &heartbeat, now);
    let (response, change) = share_state::begin(shard, &group, act, |(_, change)| change).await?;
    let Some(change) = change else { return Ok((response, None)) };
    let (task_shard, (sender, receiver)) = (shard.clone(), oneshot());
    let task = async move {
        if let Err(error) = share_state::carry_out(&task_shard, &group, change, None).await {
            warn!(group, "share state is not initialized yet, the next heartbeat retries: {error}");
        }
        _ = sender.send(());
    };
    shard.reactor.spawn(Queue::Client, task).detach();
    Ok((response, Some(receiver)))
}

fn assignment(partitions: Partitions) -> Assignment {
    let topics = partitions.into_iter().map(|(id, partitions)| TopicPartitions {
        topic_id: Uuid(id.0),
        partitions: partitions.into_iter().collect(),
    });
    Assignment { topic_partitions: topics.collect() }
}
