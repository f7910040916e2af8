//! The settings of share groups, resolved once for each cluster image.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_config::{BrokerConfig, GroupSettings};
use ringlane_reactor::{Instant, Notify};
use ringlane_share::partition::Policy;
use ringlane_sorted::SortedMap;

use crate::shard::Shard;

/// Clients choose group ids, so the cache is cleared at this size.
const CACHE_BYTES_MAX: usize = 8 << 20;
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const BACKOFF: &str = "ringlane.share.retry.backoff.ms";

#[derive(Default)]
pub(super) struct Cache {
    image_version: Cell<u64>,
    bytes: Cell<usize>,
    groups: RefCell<SortedMap<String, Rc<ShareSettings>>>,
    /// With the version of its image.
    dead_letter_groups: RefCell<Option<(u64, DeadLetterGroups)>>,
}

/// The groups that name a dead-letter topic, each with that name.
type DeadLetterGroups = Rc<[(Arc<str>, String)]>;

pub(crate) fn dead_letter_groups(shard: &Shard) -> DeadLetterGroups {
    let image = shard.image.current();
    let mut cached = shard.share.settings.dead_letter_groups.borrow_mut();
    cached.take_if(|(version, _)| *version != image.version());
    let with_topic = |group: &str| {
        let name = GroupSettings::overrides(&image, group).remove(DEAD_LETTER_TOPIC)?;
        (!name.trim().is_empty()).then(|| (group.into(), name.trim().to_owned()))
    };
    let list = || GroupSettings::configured_groups(&image).filter_map(with_topic).collect();
    cached.get_or_insert_with(|| (image.version(), list())).1.clone()
}

/// The settings of one share group.
pub(crate) struct ShareSettings {
    pub(crate) group: GroupSettings,
    pub(crate) policy: Policy,
    pub(crate) read_committed: bool,
    /// It depends on the order of the topics, and so lives as long as the settings.
    pub(crate) survey: Survey,
}

/// Which of a group's topics with a priority has due records anywhere in the cluster.
#[derive(Default)]
pub(crate) struct Survey {
    /// The best rank among them.
    pub(crate) rank: Cell<Option<usize>>,
    pub(crate) expires_at: Cell<Instant>,
    pub(crate) is_running: Cell<bool>,
    pub(crate) finished: Notify,
}

impl ShareSettings {
    pub(crate) fn of(shard: &Shard, group: &str) -> Rc<Self> {
        let (cache, image) = (&shard.share.settings, shard.image.current());
        let mut groups = cache.groups.borrow_mut();
        let is_outdated = cache.image_version.replace(image.version()) != image.version();
        if is_outdated || cache.bytes.get() > CACHE_BYTES_MAX {
            cache.bytes.set(0);
            groups.clear();
        }
        if let Some(settings) = groups.get(group) {
            return settings.clone();
        }
        let broker = shard.settings(&image);
        let overrides = GroupSettings::overrides(&image, group);
        let resolved = GroupSettings::resolve(&broker, &overrides);
        let settings = Rc::new(Self {
            policy: policy(&broker, &resolved, !overrides.contains_key(BACKOFF)),
            read_committed: resolved.share_isolation_level.eq_ignore_ascii_case("read_committed"),
            survey: Survey::default(),
            group: resolved,
        });
        cache.bytes.set(cache.bytes.get() + group.len() + size_of::<Self>());
        groups.insert(group.to_owned(), settings.clone());
        settings
    }

    /// Returns the topics that have a priority, the highest first.
    pub(crate) fn priorities(&self) -> &[String] {
        &self.group.share_topic_priority.0
    }

    /// Returns how many topics have a higher priority than this one.
    pub(crate) fn rank_of(&self, topic: &str) -> usize {
        self.priorities().iter().take_while(|listed| *listed != topic).count()
    }
}

fn policy(broker: &BrokerConfig, group: &GroupSettings, is_first_retry_immediate: bool) -> Policy {
    let millis = |ms: i64| Duration::from_millis(ms.max(0) as u64);
    Policy {
        lock_duration: millis(group.share_record_lock_duration_ms.into()),
        delivery_limit: group.share_delivery_count_limit as i16,
        locks_max: group.share_partition_max_record_locks.into(),
        allows_renewal: group.share_renew_acknowledge_enable,
        has_dead_letters: !group.errors_deadletterqueue_topic_name.is_empty(),
        is_first_retry_immediate,
        backoff: millis(group.share_retry_backoff_ms.into()),
        backoff_max: millis(group.share_retry_backoff_max_ms.into()),
        delay_max: millis(group.share_delay_max_ms),
        waiting_ranges_max: broker.share_partition_max_waiting_ranges as usize,
    }
}
