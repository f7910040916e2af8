//! Applies a StreamsGroupHeartbeat to its group.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_wire::ErrorCode;
use tracing::info;

use super::endpoints::Endpoints;
use super::layout::NotReady;
use super::model::{Details, TaskOffsets};
use super::records;
use super::request::Heartbeat;
use super::response::{Response, Status};
use super::state::Streams;
use crate::common::Now;
use crate::group::config::millis;
use crate::group::coordinator::Groups;
use crate::group::error::Error;
use crate::group::events::{self, Written};
use crate::group::metadata::StreamsSettings;
use crate::group::modern::{
    Context, JOIN_EPOCH, Member, ModernGroup, heartbeat_interval_ms, without_epochs,
};

type Group = ModernGroup<Streams>;

/// Lets a member join, stay in or leave its group.
pub fn heartbeat(groups: &mut Groups, request: &Heartbeat, now: Now) -> Written<Response> {
    let joins = request.epoch == JOIN_EPOCH;
    events::write(groups, &request.group_id, joins, now, |group: &mut Group, cx| {
        if request.epoch >= JOIN_EPOCH {
            return stay(group, request, cx);
        }
        // The member may have been removed for the same failure that it reports.
        note_shutdown(&mut group.kind, request);
        group.leave(request.identity(), cx)?;
        Ok(Response { epoch: request.epoch, ..Response::default() })
    })
}

fn stay(group: &mut Group, request: &Heartbeat, cx: &mut Context<'_>) -> Result<Response, Error> {
    let (id, settings) = (&request.member_id, cx.metadata.streams_settings(cx.group_id));
    let has_member_changed = admit(group, request, &settings, cx)?;
    note_shutdown(&mut group.kind, request);
    note_offsets(group, request);
    update_epoch(group, has_member_changed, &settings, cx);
    group.assign(cx);
    let has_new_tasks = group.reconcile(id, request.owned.as_ref(), cx);
    if has_new_tasks && group.members()[id].profile.details.endpoint.is_some() {
        group.kind.endpoints = None;
    }
    let endpoints = endpoints(group, cx);
    let member = &group.members()[id];
    // A member reports its tasks again after a failed heartbeat, whose response it may have missed.
    let sends_tasks = has_new_tasks || request.owned.is_some();
    Ok(Response {
        statuses: statuses(group, member, &settings, cx.now),
        missing_topics: match obstacle(&group.kind) {
            Some(NotReady::MissingInternal(topics)) => topics.clone(),
            _ => BTreeMap::new(),
        },
        epoch: member.current.epoch,
        heartbeat_interval_ms: heartbeat_interval_ms(group, id, cx),
        task_offset_interval_ms: settings.task_offset_interval_ms,
        acceptable_recovery_lag: settings.acceptable_recovery_lag,
        tasks: sends_tasks.then(|| without_epochs(&member.current.assigned)),
        endpoints_epoch: endpoints.epoch,
        endpoints: (endpoints.epoch != request.endpoints_epoch).then_some(endpoints),
    })
}

/// Validates the heartbeat, and stores the member and the first topology. Returns whether the
/// assignor's view of the member has changed.
fn admit(
    group: &mut Group,
    request: &Heartbeat,
    settings: &StreamsSettings,
    cx: &mut Context<'_>,
) -> Result<bool, Error> {
    group.kind.update_layout(&**cx.metadata);
    check_topology(&group.kind, request)?;
    check_owned(group, request)?;
    let was_empty = group.members().is_empty();
    // Static members that obeyed a shutdown stay in the group, and must be able to start again.
    let restarts = group.kind.shutdown_by.is_some()
        && group.members().values().all(|it| it.current.epoch < JOIN_EPOCH);
    let owned = request.owned.as_ref();
    let admitted = group.admit(request.identity(), owned, |profile| request.update(profile), cx)?;
    group.kind.shutdown_by.take_if(|_| restarts);
    if was_empty {
        group.kind.assign_from = Some(cx.now.instant + millis(settings.initial_delay_ms));
    }
    if let (None, Some((topology, record))) = (&group.kind.topology, &request.topology) {
        cx.put(records::TOPOLOGY, None, Ok(record.clone()));
        group.kind.topology = Some(topology.clone());
        group.kind.update_layout(&**cx.metadata);
    }
    let new = &group.members()[&request.member_id].profile.details;
    let differs = |old: &Details| old.process_id != new.process_id || old.tags != new.tags;
    Ok(admitted.is_new || admitted.previous.is_some_and(|old| differs(&old.details)))
}

fn check_topology(group: &Streams, request: &Heartbeat) -> Result<(), Error> {
    match (&group.topology, &request.topology) {
        (Some(own), Some((sent, _))) if sent.epoch >= own.epoch && sent != own => {
            Err(Error::invalid_request(
                "The topology differs from the group's topology, which cannot be changed. Use a \
                 new application.id, or delete the group.",
            ))
        }
        (None, None) => {
            Err(Error::new(ErrorCode::FENCED_MEMBER_EPOCH, "The group has no topology; rejoin."))
        }
        _ => Ok(()),
    }
}

fn check_owned(group: &Group, request: &Heartbeat) -> Result<(), Error> {
    let member = group.members().get(&request.member_id);
    let Some(member) = member.filter(|_| group.kind.task_counts().is_some()) else { return Ok(()) };
    for (key, partitions) in request.owned.iter().flatten() {
        // A member may still hold tasks of a topic that was recreated with fewer partitions.
        let is_known = |it: i32| {
            group.kind.has_task(&key.1, it) || member.current.assignment_epoch(key, it).is_some()
        };
        if let Some(partition) = partitions.iter().find(|it| !is_known(**it)) {
            return Err(Error::invalid_request(format!(
                "The topology has no task {}_{partition}.",
                key.1
            )));
        }
    }
    Ok(())
}

fn note_shutdown(group: &mut Streams, request: &Heartbeat) {
    if request.shuts_down && group.shutdown_by.is_none() {
        let member = &request.member_id;
        info!(group = request.group_id, member, "a member asked its application to shut down");
        group.shutdown_by = Some(member.chars().take(255).collect());
    }
}

fn note_offsets(group: &mut Group, request: &Heartbeat) {
    let of_known_tasks = |mut offsets: TaskOffsets| {
        offsets.retain(|id, tasks| {
            tasks.retain(|partition, _| group.kind.has_task(id, *partition));
            !tasks.is_empty()
        });
        Arc::new(offsets)
    };
    let sent = [&request.offsets, &request.end_offsets].map(|it| it.clone().map(of_known_tasks));
    let state = group.transient_mut(&request.member_id);
    for (kept, sent) in [&mut state.offsets, &mut state.end_offsets].into_iter().zip(sent) {
        if let Some(sent) = sent {
            *kept = sent;
        }
    }
}

/// Raises the group epoch if an input of the assignor has changed.
fn update_epoch(
    group: &mut Group,
    has_member_changed: bool,
    settings: &StreamsSettings,
    cx: &mut Context<'_>,
) {
    let mut named = BTreeMap::new();
    named.insert("num.standby.replicas".to_owned(), settings.standby_count.to_string());
    if !settings.rack_tags.is_empty() {
        named.insert("rack.aware.assignment.tags".to_owned(), settings.rack_tags.join(","));
    }
    let own = &mut group.kind;
    let is_ready = own.task_counts().is_some();
    let must_bump =
        has_member_changed || own.is_ready != is_ready || own.assignor_settings != named;
    (own.is_ready, own.assignor_settings) = (is_ready, named);
    let (hash, before) = (own.layout.as_ref().map(|layout| layout.topics_hash), group.epoch());
    group.update_epoch(must_bump, hash, cx);
    if let Some(obstacle) = obstacle(&group.kind).filter(|_| group.epoch() != before) {
        info!(group = cx.group_id, "the streams group is not ready: {}", explain(obstacle).1);
    }
}

fn endpoints(group: &mut Group, cx: &Context<'_>) -> Arc<Endpoints> {
    if let Some(endpoints) = &group.kind.endpoints {
        return endpoints.clone();
    }
    let members = group.members().values();
    let members = members
        .filter_map(|it| Some((it.profile.details.endpoint.as_ref()?, &it.current.assigned)));
    let topology = group.kind.topology.clone().unwrap_or_default();
    let endpoints = Arc::new(Endpoints::new(members, &topology, &**cx.metadata));
    group.kind.endpoints.insert(endpoints).clone()
}

fn obstacle(group: &Streams) -> Option<&NotReady> {
    group.layout.as_ref()?.task_counts.as_ref().err()
}

fn explain(obstacle: &NotReady) -> (Status, String) {
    match obstacle {
        NotReady::MissingSources(topics) => (
            Status::MissingSourceTopics,
            format!("Source topics {} are missing.", some_of(topics.iter())),
        ),
        NotReady::MissingInternal(topics) => (
            Status::MissingInternalTopics,
            format!("Internal topics are missing: {}", some_of(topics.keys())),
        ),
        NotReady::WrongPartitions(text) => (Status::IncorrectlyPartitionedTopics, text.clone()),
    }
}

fn some_of<'a>(mut names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let shown = Vec::from_iter(names.by_ref().take(3).map(String::as_str)).join(", ");
    match names.len() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn statuses(
    group: &Group,
    member: &Member<Streams>,
    settings: &StreamsSettings,
    now: Now,
) -> BTreeMap<Status, String> {
    let mut all = BTreeMap::from_iter(obstacle(&group.kind).map(explain));
    let (details, epoch) = (&member.profile.details, group.kind.topology_epoch());
    if details.topology_epoch < epoch {
        all.insert(
            Status::StaleTopology,
            format!("The member's topology is outdated: the group is at topology epoch {epoch}."),
        );
    }
    if let Some(sender) = &group.kind.shutdown_by {
        let text = format!("Member {sender} asked the whole application to shut down.");
        all.insert(Status::ShutdownApplication, text);
    }
    // Clients take this status to mean that the group is not ready, so busy members are spared.
    if group.target_epoch() < group.epoch() && member.current.assigned.is_empty() {
        let text = match group.kind.assign_from {
            Some(at) if now.instant < at => {
                "Assignment delayed due to the configured initial rebalance delay."
            }
            _ => "Assignment delayed until the group's next assignment is computed.",
        };
        all.insert(Status::AssignmentDelayed, text.into());
    }
    if let Some(tag) = settings.rack_tags.iter().find(|tag| !details.tags.contains_key(*tag)) {
        let text =
            format!("Set client.tag.{tag}: the group uses that tag to spread its standby tasks.");
        all.insert(Status::MissingClientTags, text);
    }
    all
}
