//! A group of any type, with its offsets. The offsets stay when the type changes.

use std::sync::Arc;

use ringlane_reactor::Instant;

use super::classic::{ClassicGroup, GroupState};
use super::consumer::Consumer;
use super::error::GroupError;
use super::group_log::{GroupLog, Stored};
use super::job::Jobs;
use super::metadata::{GroupType, Metadata};
use super::modern::{self, AnyGroup, Context, Kind, ModernGroup};
use super::offsets::{Expiry, Offsets};
use super::records::RecordKey;
use super::share::Share;
use super::streams::Streams;
use crate::common::Now;

/// A [`Kind`] that has a variant in [`Group`].
pub(crate) trait Variant: Kind {
    fn wrap(group: ModernGroup<Self>) -> Group;
    fn of(group: &Group) -> Option<&ModernGroup<Self>>;
    fn of_mut(group: &mut Group) -> Option<&mut ModernGroup<Self>>;
}

/// A group, by the two ways in which the coordinator treats groups.
pub(super) enum View<'a> {
    Classic(&'a ClassicGroup),
    Modern(&'a dyn AnyGroup),
}

macro_rules! group_types {
    ($($kind:ident),+) => {
        /// A group of any type.
        #[derive(Debug)]
        pub(crate) enum Group {
            Classic(Box<ClassicGroup>),
            $($kind(Box<ModernGroup<$kind>>),)+
        }

        impl Group {
            pub(super) fn view(&self) -> View<'_> {
                match self {
                    Self::Classic(group) => View::Classic(group),
                    $(Self::$kind(group) => View::Modern(&**group),)+
                }
            }

            pub(super) fn modern_mut(&mut self) -> Option<&mut dyn AnyGroup> {
                match self {
                    Self::Classic(_) => None,
                    $(Self::$kind(group) => Some(&mut **group),)+
                }
            }

            /// Builds the consumer, share or streams group that the records describe, if any.
            pub(super) fn load(
                id: &str,
                stored: &Stored,
                previous: Option<&dyn AnyGroup>,
                metadata: &Arc<dyn Metadata>,
                now: Now,
            ) -> Option<Self> {
                let mut jobs = Jobs::default();
                $(if stored.contains_key(&RecordKey::new($kind::RECORDS.group, None)) {
                    let cx = Context::new($kind::TYPE, id, metadata, &mut jobs, now);
                    return Some($kind::wrap(modern::load(stored, previous, &cx)));
                })+
                None
            }
        }

        $(impl Variant for $kind {
            fn wrap(group: ModernGroup<Self>) -> Group {
                Group::$kind(Box::new(group))
            }

            fn of(group: &Group) -> Option<&ModernGroup<Self>> {
                if let Group::$kind(group) = group { Some(group) } else { None }
            }

            fn of_mut(group: &mut Group) -> Option<&mut ModernGroup<Self>> {
                if let Group::$kind(group) = group { Some(group) } else { None }
            }
        })+
    };
}

group_types!(Consumer, Share, Streams);

impl From<ClassicGroup> for Group {
    fn from(group: ClassicGroup) -> Self {
        Self::Classic(Box::new(group))
    }
}

impl Group {
    pub(super) fn classic(&self) -> Option<&ClassicGroup> {
        if let Self::Classic(group) = self { Some(group) } else { None }
    }

    pub(super) fn classic_mut(&mut self) -> Option<&mut ClassicGroup> {
        if let Self::Classic(group) = self { Some(group) } else { None }
    }

    pub(super) fn modern(&self) -> Option<&dyn AnyGroup> {
        if let View::Modern(group) = self.view() { Some(group) } else { None }
    }

    pub(super) fn group_type(&self) -> GroupType {
        self.modern().map_or(GroupType::Classic, AnyGroup::group_type)
    }

    pub(super) fn is_empty(&self) -> bool {
        match self.view() {
            View::Classic(group) => group.state() == GroupState::Empty,
            View::Modern(group) => group.member_count() == 0,
        }
    }

    /// Returns whether the group is being deleted. Meanwhile a group of any type is a classic one.
    pub(super) fn is_dead(&self) -> bool {
        self.classic().is_some_and(|group| group.state() == GroupState::Dead)
    }

    pub(super) fn wake_at(&self) -> Option<Instant> {
        match self.view() {
            View::Classic(group) => group.wake_at,
            View::Modern(group) => group.wake_at(),
        }
    }

    pub(super) fn consumes(&self, topic: &str) -> bool {
        match self.view() {
            View::Classic(group) => group.consumes(topic),
            View::Modern(group) => group.consumes(topic),
        }
    }

    /// Returns how the offsets of topics that no member consumes expire (KIP-211).
    pub(super) fn expiry(&self) -> Expiry {
        let group = match self.view() {
            View::Classic(group) => group,
            View::Modern(group) => {
                let since_ms = group.last_leave_ms().filter(|_| self.is_empty());
                return since_ms.map_or(Expiry::AfterCommit, Expiry::AfterCommitAnd);
            }
        };
        let knows_topics = group.uses_consumer_protocol() && group.subscribed_topics.is_some();
        match group.state() {
            _ if group.protocol_type.is_none() => Expiry::AfterCommit,
            GroupState::Empty => group.state_since_ms.map_or(Expiry::AfterCommit, Expiry::After),
            GroupState::Stable if knows_topics => Expiry::AfterCommit,
            _ => Expiry::Never,
        }
    }
}

/// A group with its offsets and records.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) group: Group,
    pub(super) offsets: Offsets,
    pub(super) log: GroupLog,
    /// The time under which the group is in the coordinator's timers.
    pub(super) timer: Option<Instant>,
    /// When the group was created, or last had offsets deleted on request. It follows
    /// `auto.offset.reset` in older topics. A group that was loaded has no such time.
    pub(super) since: Option<Instant>,
    /// A tombstone of the deletion in progress could not be stored.
    pub(super) deletion_failed: Option<GroupError>,
}

impl Entry {
    /// Returns about how much memory it takes. A classic group's first member stands for all.
    pub(super) fn memory_bytes(&self) -> usize {
        const GROUP_BYTES: usize = 1500;
        const MEMBER_BYTES: usize = 800;
        let members = match self.group.view() {
            View::Classic(group) => group.members.values().next().map_or(0, |member| {
                let protocols = member.protocols.iter().map(|it| it.metadata.len());
                let own = protocols.chain(member.assignment.iter().map(|it| it.len()));
                group.members.len() * (MEMBER_BYTES + own.sum::<usize>())
            }),
            // Its records are kept both encoded and decoded.
            View::Modern(group) => group.member_count() * MEMBER_BYTES + 3 * self.log.bytes(),
        };
        GROUP_BYTES + members + self.offsets.memory_bytes()
    }

    pub(super) fn new(group: impl Into<Group>) -> Self {
        let (offsets, log) = (Offsets::default(), GroupLog::default());
        Self { group: group.into(), offsets, log, timer: None, since: None, deletion_failed: None }
    }

    /// Returns whether nobody has joined the group, and nothing of it is stored or about to be.
    pub(super) fn is_pristine(&self) -> bool {
        self.group.classic().is_some_and(ClassicGroup::is_pristine)
            && self.offsets.is_empty()
            && self.log.is_idle()
    }
}
