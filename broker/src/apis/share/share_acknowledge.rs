//! ShareAcknowledge (KIP-932, KIP-1222): acknowledges records or renews their locks, without
//! fetching more.

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_share::sessions::{FINAL_EPOCH, INITIAL_EPOCH, SessionRequest};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::share_acknowledge::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};

use super::acknowledgements::{Applied, Parsed};
use super::{response, session};
use crate::apis::{Handled, Request, Started};
use crate::shard::share::ShareSettings;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ShareAcknowledgeRequest = request.decode()?;
    let (applied, lock_ms) = match begin(&request, &message).await {
        Ok(begun) => begun,
        Err(error_code) => {
            return request.answer(&ShareAcknowledgeResponse { error_code, ..Default::default() });
        }
    };
    let rest = async move { response::acknowledged(&request, lock_ms, applied.outcomes().await) };
    Ok(Started::Waiting(Box::pin(rest)))
}

/// Applies the acknowledgements. Also returns the duration of a lock.
async fn begin(
    request: &Request,
    message: &ShareAcknowledgeRequest<'_>,
) -> Result<(Applied, i32), ErrorCode> {
    let key = session::identify(request, message.group_id, message.member_id)?;
    let epoch = message.share_session_epoch;
    if epoch == INITIAL_EPOCH {
        return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    }
    let (added, forgotten) = (Vec::new(), Vec::new());
    let step = SessionRequest { key: key.clone(), epoch, is_fetch: false, added, forgotten };
    let session = session::advance(request, step).await?;
    let applied = parse(message).apply(request, key.clone()).await;
    if epoch == FINAL_EPOCH {
        session::release(&request.shard, key.0.clone(), session.id).await;
    }
    Ok((applied, ShareSettings::of(&request.shard, &key.0).group.share_record_lock_duration_ms))
}

fn parse(message: &ShareAcknowledgeRequest<'_>) -> Parsed {
    let mut parsed = Parsed::default();
    for topic in &message.topics {
        for partition in &topic.partitions {
            let key = (TopicId(topic.topic_id.0), PartitionIndex(partition.partition_index));
            let batches = (partition.acknowledgement_batches.iter())
                .map(|it| ((it.first_offset, it.last_offset), &it.acknowledge_types[..]));
            parsed.add(key, batches, message.is_renew_ack);
        }
    }
    parsed
}
