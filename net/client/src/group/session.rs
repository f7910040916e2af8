//! Membership of a classic consumer group, for a caller that reads and commits by itself.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_reactor::{Notify, Queue, Task};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::leave_group::MemberIdentity;
use ringlane_wire::messages::{HeartbeatRequest, LeaveGroupRequest};

use super::GroupConfig;
use super::assignor::Assignor;
use super::committed::Committer;
use super::membership::{self, Generation, Membership};
use crate::client::Client;
use crate::error::Error;

/// Joins a group and sends its heartbeats. Of a [`GroupConfig`] it uses the group, the topics and
/// the times of membership.
pub struct GroupSession {
    client: Client,
    config: Rc<GroupConfig>,
    assignor: Assignor,
    pulse: Rc<Pulse>,
    member: Option<Member>,
    /// Its id from an earlier generation: it keeps its place with it.
    member_id: String,
}

struct Member {
    membership: Membership,
    /// As [`Generation::counts`].
    counts: BTreeMap<String, usize>,
    _heartbeat: Task<()>,
}

/// What the heartbeats found.
#[derive(Default)]
struct Pulse {
    verdict: RefCell<Verdict>,
    bell: Notify,
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    #[default]
    Stays,
    /// The group changes: join again.
    Rebalances,
    /// The coordinator does not know the member any more: join as a new one.
    Lost,
    /// It cannot go on.
    Failed(Error),
}

impl GroupSession {
    /// Returns a session that has not joined yet. All members of a group need the same assignor.
    pub fn new(client: &Client, config: GroupConfig, assignor: Assignor) -> Self {
        let (pulse, member, member_id) = Default::default();
        Self { client: client.clone(), config: Rc::new(config), assignor, pulse, member, member_id }
    }

    /// Replaces the topics, from the next [`Self::join`] on.
    pub fn subscribe(&mut self, topics: Vec<String>) {
        Rc::make_mut(&mut self.config).topics = topics;
    }

    /// Joins the next generation, and returns the member's partitions by topic.
    ///
    /// # Errors
    /// When the coordinator refuses, or cannot be reached in time. It may be called again.
    pub async fn join(&mut self) -> Result<BTreeMap<String, Vec<i32>>, Error> {
        if self.verdict() == Verdict::Lost {
            self.member_id.clear();
        }
        self.member = None;
        let (client, config) = (&self.client, &self.config);
        let Generation { membership, assigned, counts } =
            membership::join(client, config, self.assignor, &mut self.member_id).await?;
        self.pulse.verdict.replace(Verdict::Stays);
        let beat =
            heartbeat(client.clone(), config.clone(), membership.clone(), self.pulse.clone());
        let heartbeat = client.reactor().spawn(Queue::Client, beat);
        self.member = Some(Member { membership, counts, _heartbeat: heartbeat });
        Ok(assigned)
    }

    /// Returns whether the partitions of the last [`Self::join`] are still the member's.
    pub fn is_current(&self) -> bool {
        self.member.is_some() && *self.pulse.verdict.borrow() == Verdict::Stays
    }

    /// Returns once the member has to join again.
    pub async fn outdated(&self) {
        while self.is_current() {
            self.pulse.bell.notified().await;
        }
    }

    /// Returns what commits offsets as a member of the current generation, unless it has none.
    pub fn committer(&self) -> Option<Committer> {
        let membership = self.member.as_ref()?.membership.clone();
        Some(Committer::of_member(&self.client, &self.config.group, membership))
    }

    /// Returns the topics of all members with the numbers of partitions that it has assigned, if it
    /// leads the group.
    pub(super) fn assigned_counts(&self) -> impl Iterator<Item = (&String, &usize)> {
        self.member.iter().flat_map(|member| &member.counts)
    }

    pub(super) fn verdict(&self) -> Verdict {
        self.pulse.verdict.borrow().clone()
    }

    pub(super) fn request_rebalance(&self) {
        let mut verdict = self.pulse.verdict.borrow_mut();
        if *verdict == Verdict::Stays {
            *verdict = Verdict::Rebalances;
        }
    }

    /// Leaves, so that the others need not wait for the session to time out.
    ///
    /// # Errors
    /// What keeps it from leaving. The group goes on without it in any case.
    pub async fn leave(mut self) -> Result<(), Error> {
        // Also in the middle of joining: the coordinator knows it from the moment it has an id.
        self.member = None;
        if self.member_id.is_empty() {
            return Ok(());
        }
        let (group, member_id) = (self.config.group.as_str(), self.member_id.as_str());
        let request = LeaveGroupRequest {
            group_id: group,
            members: vec![MemberIdentity { member_id, ..Default::default() }],
            ..Default::default()
        };
        let left = self.client.call_coordinator(group, &request, |answer| {
            let response = answer.decode::<LeaveGroupRequest<'_>>()?;
            let code = response.members.first().map_or(ErrorCode::NONE, |member| member.error_code);
            let code = if response.error_code.is_none() { code } else { response.error_code };
            // The coordinator has put it out already.
            let code = if code == ErrorCode::UNKNOWN_MEMBER_ID { ErrorCode::NONE } else { code };
            answer.check(code, group, None)
        });
        left.await
    }
}

/// Tells the coordinator that the member lives, until that finds that it has to join again.
async fn heartbeat(
    client: Client,
    config: Rc<GroupConfig>,
    membership: Membership,
    pulse: Rc<Pulse>,
) {
    loop {
        client.reactor().sleep(config.heartbeat_interval).await;
        let request = HeartbeatRequest {
            group_id: &config.group,
            generation_id: membership.generation,
            member_id: &membership.member_id,
            group_instance_id: None,
        };
        let beat = client.call_coordinator(&config.group, &request, |answer| {
            let response = answer.decode::<HeartbeatRequest<'_>>()?;
            answer.check(response.error_code, &config.group, None)
        });
        let Err(error) = beat.await else { continue };
        let verdict = match error.code() {
            Some(ErrorCode::REBALANCE_IN_PROGRESS) => Verdict::Rebalances,
            Some(ErrorCode::ILLEGAL_GENERATION | ErrorCode::UNKNOWN_MEMBER_ID) => Verdict::Lost,
            _ if error.is_retriable() => continue,
            _ => Verdict::Failed(error),
        };
        *pulse.verdict.borrow_mut() = verdict;
        pulse.bell.notify_all();
        return;
    }
}
