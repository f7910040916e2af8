//! Compiled schemas for those who encode and decode records, within a bound on their memory.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor};
use ringlane_schemas::Schema;

use crate::client::{Error, Resolved};

/// A compiled schema can be a hundred times as large as its text.
const TEXT_BYTES_MAX: usize = 4 << 20;
/// Bytes that only look like a schema id may name any number of them.
const ENTRY_BYTES: usize = 1 << 10;

/// A schema of a registry.
#[derive(Clone, Debug)]
pub struct Compiled {
    /// The schema.
    pub schema: Arc<Schema>,
    /// Its id, unless it was found by its GUID.
    pub id: Option<i32>,
    /// As [`Resolved::subject_version`].
    pub subject_version: Option<(String, i32)>,
}

/// Why a key has no schema, although the registry has responded.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unusable {
    /// The registry does not have it.
    #[error("{0}")]
    Missing(String),
    /// It does not compile.
    #[error("{0}")]
    Invalid(String),
}

/// What a cache has for a key.
pub type Cached = Result<Compiled, Unusable>;

/// Schemas by a key that says whose they are, such as a topic and an id. The oldest give way.
pub struct SchemaCache<K> {
    reactor: Reactor,
    age_max: Duration,
    entries: RefCell<BTreeMap<K, Entry>>,
    text_bytes: Cell<usize>,
}

struct Entry {
    cached: Cached,
    since: Instant,
    text_bytes: usize,
}

impl<K: Ord> SchemaCache<K> {
    /// Returns an empty cache whose entries last for `age_max`.
    pub fn new(reactor: &Reactor, age_max: Duration) -> Self {
        Self {
            reactor: reactor.clone(),
            age_max,
            entries: RefCell::default(),
            text_bytes: Cell::new(0),
        }
    }

    /// Returns what it has for `key`.
    pub fn get(&self, key: &K) -> Option<Cached> {
        let entries = self.entries.borrow();
        let is_fresh = |entry: &&Entry| {
            self.age_max == Duration::MAX || self.reactor.now() - entry.since < self.age_max
        };
        entries.get(key).filter(is_fresh).map(|entry| entry.cached.clone())
    }

    /// Compiles the registry's response for `key` off the shard, and keeps the result.
    ///
    /// # Errors
    /// The response says neither what the schema is, nor that there is none. Nothing is kept then.
    pub async fn insert(&self, key: K, response: Result<Resolved, Error>) -> Result<Cached, Error> {
        let text_bytes = ENTRY_BYTES + response.as_ref().map_or(0, Resolved::text_bytes);
        let cached = match response {
            Ok(resolved) => compile(&self.reactor, resolved).await?,
            Err(error) if error.is_not_found() => Err(Unusable::Missing(error.to_string())),
            Err(error) => return Err(error),
        };
        if !self.has_room_for(text_bytes) {
            // Half of them at once, so that not every further entry has to search.
            let mut times = Vec::from_iter(self.entries.borrow().values().map(|entry| entry.since));
            times.sort_unstable();
            let median = times.get(times.len() / 2).copied();
            self.retain(|entry| Some(entry.since) > median);
        }
        let entry = Entry { cached: cached.clone(), since: self.reactor.now(), text_bytes };
        let replaced = self.entries.borrow_mut().insert(key, entry);
        self.text_bytes
            .update(|bytes| bytes + text_bytes - replaced.map_or(0, |old| old.text_bytes));
        Ok(cached)
    }

    /// Returns whether a schema with so much text can be added without displacing others.
    pub fn has_room_for(&self, text_bytes: usize) -> bool {
        self.text_bytes.get() + text_bytes <= TEXT_BYTES_MAX
    }

    /// Forgets the keys without a schema, so that they are looked up again.
    pub fn forget_unusable(&self) {
        self.retain(|entry| entry.cached.is_ok());
    }

    fn retain(&self, keeps: impl Fn(&Entry) -> bool) {
        let mut entries = self.entries.borrow_mut();
        entries.retain(|_, entry| keeps(entry));
        self.text_bytes.set(entries.values().map(|entry| entry.text_bytes).sum());
    }
}

async fn compile(reactor: &Reactor, resolved: Resolved) -> Result<Cached, Error> {
    let (id, subject_version) = (resolved.id, resolved.subject_version.clone());
    let compiled = reactor.compute(move || resolved.compile()).await;
    let busy = |error| Error::Api { code: 503, message: format!("cannot compile now: {error}") };
    Ok(match compiled.map_err(busy)? {
        Ok(schema) => Ok(Compiled { schema: Arc::new(schema), id, subject_version }),
        Err(error) => Err(Unusable::Invalid(error.to_string())),
    })
}

#[test]
fn a_cache_is_bounded_and_keeps_its_newest_entry() {
    use ringlane_reactor::sim::{Options, Simulation};

    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("host", [10, 0, 0, 1].into(), 1);
    simulation.block_on(host, |reactor| async move {
        let cache = SchemaCache::new(&reactor, Duration::from_secs(30));
        let failure = |code| Err(Error::Api { code, message: String::new() });
        for id in 0..10_000 {
            assert!(matches!(
                cache.insert(id, failure(40403)).await,
                Ok(Err(Unusable::Missing(_)))
            ));
            assert!(cache.get(&id).is_some() && cache.has_room_for(0));
        }
        assert!(cache.get(&0).is_none());
        assert!(cache.insert(0, failure(50001)).await.is_err() && cache.get(&0).is_none());
        reactor.sleep(Duration::from_secs(30)).await;
        assert!(cache.get(&9_999).is_none());
    });
}
