//! The share session with one node. It has a connection of its own, and one request in flight.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::Instant;
use ringlane_wire::messages::{
    ShareAcknowledgeRequest, ShareFetchRequest, share_acknowledge, share_fetch,
};
use ringlane_wire::{ErrorCode, Uuid};

use super::Acknowledge;
use super::records::{Origin, Place, ShareRecords};
use super::state::{Queued, Shared};
use crate::connection::Connection;
use crate::error::Error;
use crate::metadata::NodeId;
use crate::response_frame::ResponseFrame;

const INITIAL_EPOCH: i32 = 0;
const FINAL_EPOCH: i32 = -1;

/// The acknowledgements of a request by topic and partition: first offset, last offset and type.
type Batches = BTreeMap<Uuid, BTreeMap<i32, BTreeSet<(i64, i64, i8)>>>;

/// Builds the topics of a request. The two APIs have the same fields in types of their own.
macro_rules! topics {
    ($batches:expr, $api:ident::{$topic:ident, $partition:ident}) => {{
        let batch = |(first_offset, last_offset, kind)| $api::AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![kind],
        };
        let partition = |(partition_index, batches): (_, BTreeSet<_>)| $api::$partition {
            partition_index,
            acknowledgement_batches: batches.into_iter().map(batch).collect(),
        };
        let topic = |(topic_id, partitions): (_, BTreeMap<_, _>)| $api::$topic {
            topic_id,
            partitions: partitions.into_iter().map(partition).collect(),
        };
        $batches.into_iter().map(topic).collect()
    }};
}

struct Session<'a> {
    shared: &'a Shared,
    node: NodeId,
    id: u64,
    connection: Option<Connection>,
    epoch: i32,
    /// The partitions that the broker has in the session.
    partitions: BTreeSet<Place>,
}

/// Serves `node` until the consumer closes. After an error it opens a new session.
pub(super) async fn run(shared: Rc<Shared>, node: NodeId) {
    let (mut session, mut retry) = (Session::new(&shared, node), None);
    loop {
        let (sent, wanted) = session.take_work();
        let result = if let Some(wanted) = wanted {
            session.fetch(&sent, wanted).await
        } else if !sent.is_empty() {
            session.acknowledge(&sent, session.epoch).await
        } else if shared.is_closing.get() {
            // If this fails, the end of the connection closes the session.
            let _ = session.acknowledge(&[], FINAL_EPOCH).await;
            return;
        } else {
            shared.work.notified().await;
            continue;
        };
        if let Err(error) = result {
            sent.iter().for_each(|one| one.finish(Err(error.clone())));
            session = Session::new(&shared, node);
            shared.reroute.notify_all();
            shared.back_off(&mut retry, error).await;
        } else {
            (session.epoch, retry) = (session.epoch.checked_add(1).unwrap_or(1), None);
        }
    }
}

impl<'a> Session<'a> {
    fn new(shared: &'a Shared, node: NodeId) -> Self {
        let (id, partitions) = (shared.client.reactor().random_u64(), BTreeSet::new());
        Self { shared, node, id, connection: None, epoch: INITIAL_EPOCH, partitions }
    }

    /// Returns the acknowledgements to send, and the partitions to fetch if a fetch is due.
    fn take_work(&self) -> (Vec<Queued>, Option<BTreeSet<Place>>) {
        let mut nodes = self.shared.nodes.borrow_mut();
        let node = nodes.entry(self.node).or_default();
        let queued = &mut node.acknowledgements;
        queued.retain(|one| one.origin.session == self.id);
        // Renewals cannot travel with a fetch, nor with later acknowledgements of their offsets.
        let renewals: Vec<_> = queued.extract_if(.., |it| it.kind == Acknowledge::Renew).collect();
        if !renewals.is_empty() {
            return (renewals, None);
        }
        let is_due = self.shared.wants_records() && !node.partitions.is_empty();
        (std::mem::take(queued), is_due.then(|| node.partitions.clone()))
    }

    async fn connect(&mut self) -> Result<Connection, Error> {
        if let Some(connection) = &self.connection {
            return Ok(connection.clone());
        }
        let (client, address) = (&self.shared.client, self.shared.client.address_of(self.node)?);
        let opened =
            Connection::open_with(client.reactor(), &address, client.config(), client.dialer());
        let opened = opened.await.map_err(|error| error.advertised_by(self.node))?;
        Ok(self.connection.insert(opened).clone())
    }

    async fn fetch(&mut self, sent: &[Queued], wanted: BTreeSet<Place>) -> Result<(), Error> {
        let (shared, connection) = (self.shared, self.connect().await?);
        let (request, now) = (self.fetch_request(sent, wanted), shared.client.reactor().now());
        let answer = connection.call_patiently(&request, shared.config.max_wait).await?;
        let response = answer.decode::<ShareFetchRequest<'_>>()?;
        answer.check(response.error_code, &shared.config.group, response.error_message)?;
        let lock = Duration::from_millis(response.acquisition_lock_timeout_ms.max(0) as u64);
        let mut has_failed = false;
        for topic in &response.responses {
            for data in &topic.partitions {
                let place = (topic.topic_id, data.partition_index);
                let error = (data.acknowledge_error_code, data.acknowledge_error_message);
                self.finish(sent, place, &answer, error);
                self.receive(place, &answer, data, (now, lock));
                has_failed |= !data.error_code.is_none();
            }
        }
        if has_failed {
            shared.reroute.notify_all();
            shared.client.reactor().sleep(shared.client.config().backoff_min).await;
        }
        Ok(())
    }

    fn fetch_request(&mut self, sent: &[Queued], wanted: BTreeSet<Place>) -> ShareFetchRequest<'a> {
        let (config, mut batches) = (&self.shared.config, batches(sent));
        for (topic, index) in wanted.difference(&self.partitions) {
            batches.entry(*topic).or_default().entry(*index).or_default();
        }
        // Naming a partition adds it to the session, even if only to acknowledge.
        self.partitions.extend(sent.iter().map(|one| one.origin.place));
        let before = std::mem::replace(&mut self.partitions, wanted);
        let forgotten = before.difference(&self.partitions).map(|&(topic_id, index)| {
            share_fetch::ForgottenTopic { topic_id, partitions: vec![index] }
        });
        ShareFetchRequest {
            group_id: Some(&config.group),
            member_id: Some(&self.shared.member_id),
            share_session_epoch: self.epoch,
            max_wait_ms: i32::try_from(config.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: config.max_bytes,
            max_records: config.records_max,
            batch_size: config.records_max,
            share_acquire_mode: config.is_strict.into(),
            is_renew_ack: false,
            topics: topics!(batches, share_fetch::{FetchTopic, FetchPartition}),
            forgotten_topics_data: forgotten.collect(),
        }
    }

    fn receive(
        &self,
        place: Place,
        answer: &ResponseFrame,
        data: &share_fetch::PartitionData<'_>,
        (requested_at, lock_duration): (Instant, Duration),
    ) {
        let topic = self.shared.client.topic_name("", place.0);
        let topic = topic.unwrap_or_else(|| place.0.to_string().into());
        let acquired = (data.acquired_records.iter())
            .map(|it| (it.first_offset..it.last_offset.saturating_add(1), it.delivery_count));
        match answer.check(data.error_code, &topic, data.error_message) {
            Err(error) if !error.is_retriable() => self.shared.deliver(Err(error)),
            Ok(()) if !data.acquired_records.is_empty() => self.shared.deliver(Ok(ShareRecords {
                topic,
                partition: place.1,
                acquired: acquired.collect(),
                requested_at,
                lock_duration,
                batches: answer.frame().slice_ref(data.records.parts().next().unwrap_or_default()),
                origin: Origin { node: self.node, session: self.id, place },
            })),
            _ => {}
        }
    }

    async fn acknowledge(&self, sent: &[Queued], epoch: i32) -> Result<(), Error> {
        let Some(connection) = &self.connection else { return Ok(()) };
        let group = &self.shared.config.group;
        let request = ShareAcknowledgeRequest {
            group_id: Some(group),
            member_id: Some(&self.shared.member_id),
            share_session_epoch: epoch,
            is_renew_ack: sent.iter().any(|one| one.kind == Acknowledge::Renew),
            topics: topics!(
                batches(sent),
                share_acknowledge::{AcknowledgeTopic, AcknowledgePartition}
            ),
        };
        let answer = connection.call(&request).await?;
        let response = answer.decode::<ShareAcknowledgeRequest<'_>>()?;
        answer.check(response.error_code, group, response.error_message)?;
        for topic in &response.responses {
            for data in &topic.partitions {
                let place = (topic.topic_id, data.partition_index);
                self.finish(sent, place, &answer, (data.error_code, data.error_message));
            }
        }
        Ok(())
    }

    fn finish(
        &self,
        sent: &[Queued],
        place: Place,
        answer: &ResponseFrame,
        error: (ErrorCode, Option<&str>),
    ) {
        for one in sent.iter().filter(|one| one.origin.place == place) {
            one.finish(answer.check(error.0, &self.shared.config.group, error.1));
        }
    }
}

fn batches(sent: &[Queued]) -> Batches {
    let mut batches = Batches::new();
    for one in sent {
        let (topic, index) = one.origin.place;
        let ranges = one.ranges.iter().map(|range| (range.start, range.end - 1, one.kind as i8));
        batches.entry(topic).or_default().entry(index).or_default().extend(ranges);
    }
    batches
}
