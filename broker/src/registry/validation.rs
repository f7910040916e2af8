//! Checks that each key or value of a batch names a registered schema. Payloads are not decoded.
//!
//! A shard remembers the ids that it has accepted. For another id it asks the broker's store, which
//! reads `_schemas` to its end before it says no.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{BatchView, Record, RecordError, Rejected};
use ringlane_config::TopicConfig;
use ringlane_config::schemas::{self, SubjectStrategy};
use ringlane_registry::Guid;
use ringlane_registry::subject::DEFAULT_CONTEXT;
use ringlane_schemas::framing::{self, KEY_HEADER, SchemaId, VALUE_HEADER};
use ringlane_sorted::SortedMap;

use crate::partition::Partition;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// After this time a deleted schema or a changed strategy or context takes effect.
const ACCEPTED_FOR: Duration = Duration::from_secs(10);
const ACCEPTED_MAX: usize = 10_000;
const SCHEMAS_PER_BATCH_MAX: usize = 1000;
const RECORD_ERRORS_MAX: usize = 1000;

/// Why a batch is not appended.
pub(crate) enum Failure {
    /// The producer is at fault.
    Invalid(Rejected),
    /// The registry cannot be read now, so the producer must retry.
    Unavailable(String),
}

/// The keys or the values of a topic.
#[derive(Clone, Copy)]
struct Side {
    is_key: bool,
    strategy: SubjectStrategy,
}

impl Side {
    fn name(self) -> &'static str {
        if self.is_key { "key" } else { "value" }
    }

    /// Returns `None` for a null, which needs no schema, and `Some(None)` if the id is missing.
    /// The last header wins over a prefix, as it does in deserializers.
    fn schema_of(self, record: &Record<'_>) -> Option<Option<SchemaId>> {
        let (bytes, name) =
            if self.is_key { (record.key?, KEY_HEADER) } else { (record.value?, VALUE_HEADER) };
        let header = record.headers.clone().filter(|header| header.key == name.as_bytes()).last();
        Some(framing::split(header.and_then(|it| it.value).unwrap_or(bytes)).map(|(id, _)| id))
    }

    fn fits(self, topic: &str, subject: &str) -> bool {
        self.strategy.allows(topic, self.name(), subject)
    }

    fn problem(self, topic: &str, context: Option<&str>, schema: Option<SchemaId>) -> String {
        let side = self.name();
        let id = match schema {
            Some(SchemaId::Id(id)) => id.to_string(),
            Some(SchemaId::Guid(guid)) => Guid(guid).to_string(),
            None => return format!("The {side} has no schema id, which {topic} requires."),
        };
        let subject = self.strategy.describe(topic, side);
        let place = context.map(|it| format!(" in the context {it}")).unwrap_or_default();
        format!("The schema {id} of the {side} is not registered under {subject}{place}.")
    }
}

fn invalid(message: String, record_errors: Vec<RecordError>) -> Failure {
    Failure::Invalid(Rejected::InvalidRecord { message, record_errors })
}

/// Checks a batch that is otherwise valid.
pub(crate) async fn check(
    shard: &Rc<Shard>,
    partition: &Partition,
    config: &TopicConfig,
    batch: &BatchView<'_>,
    decompressed_bytes_max: usize,
) -> Result<(), Failure> {
    let sides = [
        (config.key_schema_validation, true, config.key_subject_name_strategy),
        (config.value_schema_validation, false, config.value_subject_name_strategy),
    ];
    for (_, is_key, strategy) in sides.into_iter().filter(|side| side.0) {
        let side = Side { is_key, strategy };
        let checked = check_side(shard, partition, (config, side), batch, decompressed_bytes_max);
        let checked = checked.await;
        if matches!(checked, Err(Failure::Invalid(_))) {
            shard.metrics.schema_validation_failures.increment();
        }
        checked?;
    }
    Ok(())
}

async fn check_side(
    shard: &Rc<Shard>,
    partition: &Partition,
    (config, side): (&TopicConfig, Side),
    batch: &BatchView<'_>,
    bytes_max: usize,
) -> Result<(), Failure> {
    let (topic, now) = (partition.topic.clone(), shard.reactor.now());
    let key = |id| (partition.key.0, side.is_key, id);
    let is_accepted =
        |id| shard.registry.accepted.borrow().get(&key(id)).is_some_and(|it| now < *it);
    let mut unknown = records_by_schema(batch, side, bytes_max, is_accepted)?;
    if unknown.is_empty() {
        return Ok(());
    }
    let context = schemas::context(&config.schema_context);
    let ids: Vec<SchemaId> = unknown.keys().flatten().copied().collect();
    if !ids.is_empty() {
        let (asked, topic) = (ids.clone(), topic.clone());
        let context = context.clone().unwrap_or_else(|| DEFAULT_CONTEXT.to_owned());
        let job = move |shard: &Rc<Shard>| {
            let store = super::store(shard);
            let fits = move |name: &str| side.fits(&topic, name);
            async move { store.unregistered_in(&context, &asked, fits).await }
        };
        let missing = shard.router.call(shard, CONTROLLER_SHARD, job).await;
        let missing = missing.map_err(|error| Failure::Unavailable(error.message))?;
        let mut accepted = shard.registry.accepted.borrow_mut();
        if accepted.len() >= ACCEPTED_MAX {
            accepted.clear();
        }
        for id in ids.into_iter().filter(|id| !missing.contains(id)) {
            accepted.insert(key(id), now + ACCEPTED_FOR);
            unknown.remove(&Some(id));
        }
    }
    let errors = unknown.iter().flat_map(|(schema, indexes)| {
        let message = side.problem(&topic, context.as_deref(), *schema);
        indexes.iter().map(move |index| RecordError { index: *index, message: message.clone() })
    });
    let mut errors: Vec<_> = errors.take(RECORD_ERRORS_MAX).collect();
    errors.sort_by_key(|error| error.index);
    errors.first().map(|first| first.message.clone()).map_or(Ok(()), |it| Err(invalid(it, errors)))
}

/// Returns the indexes of the records that have no schema, or one that is not accepted yet.
fn records_by_schema(
    batch: &BatchView<'_>,
    side: Side,
    bytes_max: usize,
    is_accepted: impl Fn(SchemaId) -> bool,
) -> Result<SortedMap<Option<SchemaId>, Vec<i32>>, Failure> {
    let records = batch.records(bytes_max).map_err(|it| invalid(it.to_string(), Vec::new()))?;
    let (mut unknown, mut last_accepted) = (SortedMap::<_, Vec<i32>>::new(), None);
    for (index, record) in (0..).zip(records.iter().flatten()) {
        let Some(schema) = side.schema_of(&record) else { continue };
        if schema.is_some_and(|id| last_accepted == schema || is_accepted(id)) {
            last_accepted = schema;
            continue;
        }
        let indexes = unknown.entry(schema).or_default();
        indexes.extend((indexes.len() < RECORD_ERRORS_MAX).then_some(index));
        if unknown.len() > SCHEMAS_PER_BATCH_MAX {
            return Err(invalid("The batch names over 1,000 schemas.".to_owned(), Vec::new()));
        }
    }
    Ok(unknown)
}
