//! Serves the classic protocol within a consumer group. The generation is the member epoch:
//! JoinGroup reconciles the member, SyncGroup returns its partitions, and a Heartbeat tells it to
//! join again when it has a step to take. No member is the leader.

use ringlane_wire::ErrorCode;

use super::migration::{self, PROTOCOL_TYPE};
use super::state::{ClassicDetails, Consumer, ConsumerGroup, Details, update_target};
use crate::group::entry::Variant;
use crate::group::error::classic_error;
use crate::group::modern::{
    Context, Identity, JOIN_EPOCH, Kind, LEAVE_EPOCH, Member, MemberState, Profile,
};
use crate::group::{
    Effects, Error, Generation, GroupError, GroupState, Groups, HeartbeatRequest, JoinRefused,
    JoinRequest, Joined, LeaveOutcome, LeaveRequest, MemberIdentity, Now, Protocol, Response,
    SyncRequest, Synced, classic, events,
};

/// The most assignors that a member may list. Each is compared with those of all other members.
const PROTOCOLS_MAX: usize = 32;

fn write<T>(
    groups: &mut Groups,
    group_id: &str,
    now: Now,
    act: impl FnOnce(&mut ConsumerGroup, &mut Context<'_>) -> Result<T, Error>,
) -> (Result<T, GroupError>, Effects) {
    let (result, effects) = events::write(groups, group_id, false, now, act);
    (result.map_err(|error| classic_error(error.code)), effects)
}

pub(crate) fn join(groups: &mut Groups, request: &JoinRequest, now: Now) -> Effects {
    let given_id = &request.identity.member_id;
    let member_id = if given_id.is_empty() { &request.new_member_id } else { given_id };
    let (result, mut effects) = write(groups, &request.group_id, now, |group, cx| {
        validate_join(group, request, member_id, cx)?;
        let joined = join_member(group, &classic::Member::new(member_id.clone(), request), cx)?;
        group.kind.leader_candidate = request.supports_skip_assignment.then(|| member_id.clone());
        Ok(joined)
    });
    let result = result.map(|joined| finish_join(groups, &request.group_id, joined));
    let result = result.map_err(|error| {
        let member_id = if error == GroupError::MemberIdRequired { member_id } else { "" };
        JoinRefused { error, member_id: member_id.to_owned() }
    });
    let response = Response::Join(request.token, result);
    groups.respond_after_records(&request.group_id, response, &mut effects);
    effects
}

/// Tells the member that it leads, if its JoinGroup has downgraded the group without a rebalance.
fn finish_join(groups: &mut Groups, group_id: &str, joined: Joined) -> Joined {
    let group = &mut groups.entry_mut(group_id).group;
    if let Some(group) = Consumer::of_mut(group) {
        group.kind.leader_candidate = None;
    }
    match group.classic().filter(|classic| classic.state() == GroupState::Stable) {
        Some(classic) => classic.joined(&joined.member_id, true),
        None => joined,
    }
}

fn validate_join(
    group: &ConsumerGroup,
    request: &JoinRequest,
    member_id: &str,
    cx: &Context<'_>,
) -> Result<(), Error> {
    // A downgrade needs a protocol that all classic members support.
    let others = group.members().iter().filter(|(id, _)| *id != member_id);
    let others = others.filter_map(|(_, member)| member.profile.details.classic.as_ref());
    let is_common = |own: &Protocol| {
        others.clone().all(|other| other.protocols.iter().any(|it| it.name == own.name))
    };
    if !(cx.settings.allows_upgrade || cx.settings.allows_downgrade)
        || request.protocol_type != PROTOCOL_TYPE
        || request.protocols.len() > PROTOCOLS_MAX
        || request.protocols.iter().any(|it| it.metadata.len() > cx.metadata.batch_bytes_max())
        || !request.protocols.iter().any(is_common)
    {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL.into());
    }
    let has_id = !request.identity.member_id.is_empty();
    match request.identity.instance_id.as_deref() {
        Some(instance_id) if has_id => group.find(member_id, Some(instance_id)).map(drop),
        None if !has_id && request.requires_known_member_id => {
            Err(ErrorCode::MEMBER_ID_REQUIRED.into())
        }
        _ => Ok(()),
    }
}

fn join_member(
    group: &mut ConsumerGroup,
    member: &classic::Member,
    cx: &mut Context<'_>,
) -> Result<Joined, Error> {
    let subscription = migration::subscription(&member.protocols);
    let subscription = subscription.ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
    let (member_id, instance_id) = (member.member_id.as_str(), member.instance_id.as_deref());
    let identity = Identity { member_id, instance_id, epoch: JOIN_EPOCH };
    let update = |old: &mut Profile<Details>| {
        let instance_id = old.instance_id.take();
        *old = Profile { instance_id, ..migration::profile(member, &subscription) };
    };
    let admitted = group.admit(identity, None, update, cx)?;
    let details = &group.members()[member_id].profile.details;
    let has_changed = admitted.previous.is_some_and(|it| !it.details.has_subscription_of(details));
    update_target(group, admitted.is_new || has_changed, cx);
    let owned = migration::by_id(&subscription.owned_partitions, &**cx.metadata);
    group.reconcile(member_id, Some(&owned), cx);
    // From now on the timer waits for the SyncGroup.
    group.stop_rebalance_timer(member_id);
    group.start_rebalance_timer(member_id, cx);
    Ok(Joined {
        generation: Generation(group.members()[member_id].current.epoch),
        protocol_type: Some(PROTOCOL_TYPE.to_owned()),
        protocol_name: Some(member.protocols[0].name.clone()),
        leader: String::new(),
        member_id: member_id.to_owned(),
        members: Vec::new(),
        skip_assignment: false,
    })
}

fn find<'a>(
    group: &'a ConsumerGroup,
    identity: &MemberIdentity,
    generation: Generation,
) -> Result<(&'a Member<Consumer>, &'a ClassicDetails), Error> {
    let member = group.find(&identity.member_id, identity.instance_id.as_deref())?;
    let classic = member.profile.details.classic.as_ref().ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
    if member.current.epoch != generation.0 {
        return Err(ErrorCode::ILLEGAL_GENERATION.into());
    }
    Ok((member, classic))
}

pub(crate) fn sync(groups: &mut Groups, request: &SyncRequest, now: Now) -> Effects {
    let (result, mut effects) = write(groups, &request.group_id, now, |group, cx| {
        let (member, classic) = find(group, &request.identity, request.generation)?;
        // A member that joined before the group's upgrade was told the classic group's choice.
        let protocol = request.protocol_name.as_ref().unwrap_or(&classic.protocols[0].name);
        let current = &member.current;
        if request.protocol_type.as_ref().is_some_and(|it| it != PROTOCOL_TYPE)
            || !classic.protocols.iter().any(|it| it.name == *protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL.into());
        }
        if current.epoch < group.target_epoch() && current.state != MemberState::Unrevoked {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS.into());
        }
        let synced = Synced {
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(protocol.clone()),
            assignment: migration::encode_assignment(current, classic, &**cx.metadata),
        };
        group.stop_rebalance_timer(&request.identity.member_id);
        group.renew_session(&request.identity.member_id, cx);
        Ok(synced)
    });
    let response = Response::Sync(request.token, result);
    groups.respond_after_records(&request.group_id, response, &mut effects);
    effects
}

pub(crate) fn heartbeat(
    groups: &mut Groups,
    request: &HeartbeatRequest,
    now: Now,
) -> Result<(), GroupError> {
    let member_id = request.identity.member_id.as_str();
    let (result, effects) = write(groups, &request.group_id, now, |group, cx| {
        find(group, &request.identity, request.generation)?;
        group.renew_session(member_id, cx);
        let is_checked = group.kind.subscriptions.is_checked(&**cx.metadata);
        if group.target_epoch() < group.epoch() || !is_checked {
            group.request_refresh(cx);
        }
        if !must_rejoin(group, member_id, cx) {
            return Ok(());
        }
        group.start_rebalance_timer(member_id, cx);
        Err(ErrorCode::REBALANCE_IN_PROGRESS.into())
    });
    assert_eq!(effects, Effects::default(), "a heartbeat changes no more than deadlines");
    result
}

fn must_rejoin(group: &ConsumerGroup, member_id: &str, cx: &Context<'_>) -> bool {
    let current = &group.members()[member_id].current;
    match current.state {
        _ if current.epoch < group.target_epoch() => true,
        MemberState::Stable => false,
        MemberState::Unrevoked => true,
        MemberState::Unreleased => (group.missing(member_id, cx).into_iter())
            .all(|(topic, partition)| !Consumer::is_blocked(group, member_id, topic, partition)),
    }
}

/// Removes members of either protocol: administrators use LeaveGroup for both.
pub(crate) fn leave(
    groups: &mut Groups,
    request: &LeaveRequest,
    now: Now,
) -> (Result<Vec<LeaveOutcome>, GroupError>, Effects) {
    write(groups, &request.group_id, now, |group, cx| {
        let outcomes = request.members.iter().map(|identity| {
            let error = remove(group, identity, cx).err().map(|error| classic_error(error.code));
            LeaveOutcome { identity: identity.clone(), error }
        });
        Ok(outcomes.collect())
    })
}

fn remove(
    group: &mut ConsumerGroup,
    who: &MemberIdentity,
    cx: &mut Context<'_>,
) -> Result<(), Error> {
    let instance_id = who.instance_id.as_deref();
    // KIP-345: an administrator names a static member by its instance id alone.
    let by_instance = instance_id.and_then(|id| group.static_member_id(id));
    let by_instance = by_instance.filter(|_| who.member_id.is_empty());
    let member_id = by_instance.unwrap_or(&who.member_id).to_owned();
    group.leave(Identity { member_id: &member_id, instance_id, epoch: LEAVE_EPOCH }, cx)
}
