//! The broker's settings with the dynamic overrides of an image, resolved once for each change.

use std::cell::RefCell;
use std::sync::Arc;

use ringlane_config::alterable::Alterable;
use ringlane_config::{BrokerConfig, stored_names};
use ringlane_controller::{BrokerId, ClusterImage};
use tracing::warn;

/// A shard acts on its current and on its settled image, whose settings may differ.
const CACHED_MAX: usize = 2;

pub(crate) struct Settings {
    startup: Arc<BrokerConfig>,
    /// The most recently used comes first.
    cached: RefCell<Vec<Resolved>>,
}

struct Resolved {
    /// The image that last asked for it.
    version: u64,
    /// In the order in which they apply.
    overrides: Vec<(String, String)>,
    settings: Arc<BrokerConfig>,
}

impl Settings {
    pub(super) fn new(startup: Arc<BrokerConfig>) -> Self {
        Self { startup, cached: RefCell::default() }
    }

    pub(super) fn of(&self, image: &ClusterImage) -> Arc<BrokerConfig> {
        let scopes = [None, Some(BrokerId(self.startup.node_id))].into_iter();
        let stored = scopes.flat_map(|scope| image.broker_configs(scope));
        self.resolve(image.version(), stored.filter(|(key, _)| stored_names::is_setting(key)))
    }

    fn resolve<'a>(
        &self,
        version: u64,
        overrides: impl Iterator<Item = (&'a String, &'a String)>,
    ) -> Arc<BrokerConfig> {
        let mut cached = self.cached.borrow_mut();
        if let Some(known) = cached.iter().find(|known| known.version == version) {
            return known.settings.clone();
        }
        let overrides: Vec<_> = overrides.map(|(k, v)| (k.clone(), v.clone())).collect();
        let same = cached.iter().find(|known| known.overrides == overrides);
        let settings = same.map_or_else(|| self.apply(&overrides), |same| same.settings.clone());
        cached.truncate(CACHED_MAX - 1);
        cached.insert(0, Resolved { version, overrides, settings: settings.clone() });
        settings
    }

    /// Always a copy, so that shards share no reference count.
    fn apply(&self, overrides: &[(String, String)]) -> Arc<BrokerConfig> {
        let mut settings = (*self.startup).clone();
        for (key, value) in overrides {
            if matches!(Alterable::of(key), Alterable::Ignored(_)) {
                continue;
            }
            if let Err(problem) = settings.set(key, value) {
                warn!(
                    key,
                    value,
                    ?problem,
                    "ignoring a dynamic broker setting that is unknown or invalid"
                );
            }
        }
        Arc::new(settings)
    }
}

#[test]
fn settings_are_resolved_again_only_when_an_override_changes() {
    let settings = Settings::new(Arc::new(BrokerConfig::defaults()));
    let key = "min.insync.replicas".to_owned();
    let of =
        |version, value: &str| settings.resolve(version, [(&key, &value.to_owned())].into_iter());
    let (first, unchanged, changed) = (of(1, "2"), of(2, "2"), of(3, "3"));
    assert!(Arc::ptr_eq(&first, &unchanged) && Arc::ptr_eq(&first, &of(2, "2")));
    assert_eq!([&first, &changed, &of(1, "2")].map(|it| it.min_insync_replicas), [2, 3, 2]);
}
