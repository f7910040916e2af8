//! One member of the mixed group: an eager classic consumer, or one with the consumer protocol.

use bytes::Bytes;
use ringlane_reactor::Rng;
use ringlane_wire::messages::consumer_group_heartbeat::TopicPartitions;
use ringlane_wire::messages::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use ringlane_wire::messages::join_group::JoinGroupRequestProtocol;
use ringlane_wire::messages::sync_group::SyncGroupRequestAssignment;
use ringlane_wire::messages::{ConsumerGroupHeartbeatRequest, JoinGroupRequest, SyncGroupRequest};
use ringlane_wire::{ErrorCode, Uuid};

use super::{GROUP, PARTITION_COUNT, SESSION_TIMEOUT_MS, TOPIC};
use crate::client::{Client, Failure, Member, check, decode};

const REBALANCE_TIMEOUT_MS: i32 = 8_000;

pub(super) struct Consumer {
    pub(super) member: Member,
    pub(super) owned: Vec<i32>,
    pub(super) is_joining: bool,
    is_classic: bool,
    instance_id: Option<String>,
    uses_pattern: bool,
    assignor: Option<&'static str>,
    topic_id: Uuid,
}

impl Consumer {
    pub(super) fn draw(process: usize, rng: &mut Rng) -> Self {
        let is_classic = rng.one_in(2);
        let id = if is_classic { String::new() } else { format!("{:x}", rng.next_u64()) };
        Self {
            member: Member { group: GROUP.to_owned(), id, generation: 0 },
            owned: Vec::new(),
            is_joining: true,
            is_classic,
            instance_id: rng.one_in(2).then(|| format!("process-{process}")),
            uses_pattern: rng.one_in(3),
            assignor: rng.one_in(4).then_some("range"),
            topic_id: Uuid::ZERO,
        }
    }

    /// Takes the next step of the protocol, which may change [`Self::owned`].
    pub(super) async fn poll(&mut self, client: &mut Client) -> Result<(), Failure> {
        if !self.is_classic {
            return self.heartbeat(client).await;
        }
        if self.is_joining {
            return self.join(client).await;
        }
        let result = client.heartbeat(&self.member).await;
        if matches!(result, Err(Failure::Code(ErrorCode::REBALANCE_IN_PROGRESS))) {
            (self.owned, self.is_joining) = (Vec::new(), true);
        }
        result
    }

    pub(super) async fn leave(mut self, client: &mut Client) -> Result<(), Failure> {
        if self.is_classic {
            return client.leave_group(&self.member).await;
        }
        self.member.generation = if self.instance_id.is_some() { -2 } else { -1 };
        self.heartbeat(client).await
    }

    async fn heartbeat(&mut self, client: &mut Client) -> Result<(), Failure> {
        let owned = TopicPartitions { topic_id: self.topic_id, partitions: self.owned.clone() };
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP,
            member_id: &self.member.id,
            member_epoch: self.member.generation,
            instance_id: self.instance_id.as_deref(),
            rack_id: None,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            subscribed_topic_names: Some(Vec::from_iter((!self.uses_pattern).then_some(TOPIC))),
            subscribed_topic_regex: (self.uses_pattern && self.is_joining).then_some("assigne[d]"),
            server_assignor: self.assignor,
            topic_partitions: Some(Vec::from_iter((!self.is_joining).then_some(owned))),
        };
        let frame = client.ask_coordinator(GROUP, &request).await?;
        let response = decode::<ConsumerGroupHeartbeatRequest<'_>>(&frame);
        check(response.error_code)?;
        (self.member.generation, self.is_joining) = (response.member_epoch, false);
        if let Some(mut assignment) = response.assignment {
            let topic = assignment.topic_partitions.pop().unwrap_or_default();
            (self.topic_id, self.owned) = (topic.topic_id, topic.partitions);
        }
        Ok(())
    }

    async fn join(&mut self, client: &mut Client) -> Result<(), Failure> {
        let subscription =
            ConsumerProtocolSubscription { topics: vec![TOPIC], ..Default::default() };
        let metadata = &subscription.encode(1).expect("a short name");
        let request = JoinGroupRequest {
            group_id: GROUP,
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            member_id: &self.member.id,
            protocol_type: "consumer",
            protocols: vec![JoinGroupRequestProtocol { name: "roundrobin", metadata }],
            ..Default::default()
        };
        // A leader assigns only partitions that exist.
        client.leader(TOPIC, 0).await?;
        let frame = client.ask_coordinator(GROUP, &request).await?;
        let joined = decode::<JoinGroupRequest<'_>>(&frame);
        check(joined.error_code)?;
        (self.member.id, self.member.generation) = (joined.member_id.into(), joined.generation_id);
        let count = joined.members.len();
        let shares: Vec<Bytes> = (0..count).map(|rank| round_robin(rank, count)).collect();
        let assignments = joined.members.iter().zip(&shares).map(|(member, assignment)| {
            SyncGroupRequestAssignment { member_id: member.member_id, assignment }
        });
        self.sync(client, assignments.collect()).await
    }

    async fn sync(
        &mut self,
        client: &mut Client,
        assignments: Vec<SyncGroupRequestAssignment<'_>>,
    ) -> Result<(), Failure> {
        let request = SyncGroupRequest {
            group_id: GROUP,
            generation_id: self.member.generation,
            member_id: &self.member.id,
            protocol_type: Some("consumer"),
            protocol_name: Some("roundrobin"),
            assignments,
            ..Default::default()
        };
        let frame = client.ask_coordinator(GROUP, &request).await?;
        let synced = decode::<SyncGroupRequest<'_>>(&frame);
        check(synced.error_code)?;
        let assignment = ConsumerProtocolAssignment::decode(synced.assignment);
        let mut topics = assignment.expect("an assignment").assigned_partitions;
        (self.owned, self.is_joining) = (topics.pop().unwrap_or_default().partitions, false);
        Ok(())
    }
}

fn round_robin(rank: usize, member_count: usize) -> Bytes {
    let partitions = (0..PARTITION_COUNT).skip(rank).step_by(member_count).collect();
    let assigned_partitions = vec![TopicPartition { topic: TOPIC, partitions }];
    let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None };
    assignment.encode(1).expect("a short name")
}
