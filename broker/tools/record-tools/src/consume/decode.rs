//! Decodes keys and values that name a registered schema to JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use clap::ValueEnum;
use ringlane_batch::Record;
use ringlane_client::Fetched;
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_reactor::Reactor;
use ringlane_registry::cache::{Cached, SchemaCache};
use ringlane_registry::client::Client;
use ringlane_schemas::LogicalTypes;
use ringlane_schemas::framing::{KEY_HEADER, SchemaId, VALUE_HEADER, split, unframe};

const WARNINGS_MAX: u64 = 10;

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq)]
pub(super) enum Parts {
    Key,
    Value,
    Both,
}

#[derive(ValueEnum, Clone, Copy)]
pub(super) enum Logical {
    /// Decimals, dates, times, timestamps, UUIDs and durations.
    All,
    /// Only decimals. The other logical types are printed as their underlying type.
    Decimals,
    /// Print every logical type as its underlying type, even if its value is invalid.
    None,
}

/// A key or a value as JSON, with the schema that it named.
pub(super) type Json = (SchemaId, String);

/// The parts of a record that were decoded.
#[derive(Default)]
pub(super) struct Decoded {
    pub(super) key: Option<Json>,
    pub(super) value: Option<Json>,
}

impl Decoded {
    /// `record` with JSON in place of what was decoded.
    pub(super) fn applied<'a>(&'a self, record: &Record<'a>) -> Record<'a> {
        let text = |json: &'a Option<Json>| json.as_ref().map(|(_, text)| text.as_bytes());
        Record {
            offset: record.offset,
            timestamp: record.timestamp,
            key: text(&self.key).or(record.key),
            value: text(&self.value).or(record.value),
            headers: record.headers.clone(),
        }
    }
}

/// Points to --decode if a value in `fetched` seems to name a schema, and returns whether it did.
pub(super) fn hint_at_option(fetched: &Fetched) -> bool {
    let mut has_schema = false;
    // An unreadable batch is reported where its records are written.
    let _ = fetched.for_each_while(|record| {
        // A small number in eight bytes also begins with a zero byte, but has the id 0.
        has_schema = matches!(record.value.and_then(split), Some((SchemaId::Id(1..), _)))
            || record.headers.clone().any(|header| header.key == VALUE_HEADER.as_bytes());
        !has_schema
    });
    if has_schema {
        let topic = &fetched.topic;
        eprint_line(format!(
            "ringlane: values of {topic} seem to have a schema; --decode prints JSON"
        ));
    }
    has_schema
}

pub(super) struct Decoder {
    client: Client,
    parts: Parts,
    logical: LogicalTypes,
    /// By topic: an id can mean another schema in another topic, whose context differs.
    cache: SchemaCache<(Rc<str>, bool, SchemaId)>,
    /// Those of the current records, by whether keys name them.
    schemas: BTreeMap<(bool, SchemaId), Cached>,
    failures: u64,
}

impl Decoder {
    pub(super) fn new(reactor: &Reactor, client: Client, parts: Parts, logical: Logical) -> Self {
        let logical = match logical {
            Logical::All => LogicalTypes::All,
            Logical::Decimals => LogicalTypes::Decimals,
            Logical::None => LogicalTypes::None,
        };
        let cache = SchemaCache::new(reactor, Duration::MAX);
        Self { client, parts, logical, cache, schemas: BTreeMap::new(), failures: 0 }
    }

    /// Fetches the schemas that the records name. Fails if the registry cannot say whether it has
    /// one: the output would otherwise depend on the registry's health.
    pub(super) async fn prepare(&mut self, fetched: &Fetched) -> Result<(), Failure> {
        let mut ids = BTreeSet::new();
        // An unreadable batch is reported when the records before it have been written.
        let _ = fetched.for_each(|record| {
            let parts = [true, false].into_iter().zip(self.framed(record));
            ids.extend(parts.filter_map(|(is_key, framed)| Some((is_key, framed?.0))));
        });
        self.schemas.clear();
        for (is_key, id) in ids {
            let key = (fetched.topic.clone(), is_key, id);
            let cached = match self.cache.get(&key) {
                Some(cached) => cached,
                None => {
                    let response = self.client.schema_of_record((&key.0, is_key), id).await;
                    self.cache.insert(key, response).await?
                }
            };
            self.schemas.insert((is_key, id), cached);
        }
        Ok(())
    }

    /// The schema id and the payload of the key, and of the value.
    fn framed(&self, record: &Record<'_>) -> [Option<(SchemaId, Vec<u8>)>; 2] {
        [(Parts::Key, KEY_HEADER, record.key), (Parts::Value, VALUE_HEADER, record.value)].map(
            |(part, name, bytes)| {
                let bytes = bytes.filter(|_| self.parts == part || self.parts == Parts::Both)?;
                let header = record.headers.clone().filter(|it| it.key == name.as_bytes()).last();
                unframe(header.and_then(|header| header.value), bytes)
            },
        )
    }

    /// What cannot be decoded stays as it is, with a warning.
    pub(super) fn decode(&mut self, from: &Fetched, record: &Record<'_>) -> Decoded {
        let [key, value] = self.framed(record);
        let mut decode = |part: &str, (id, payload): (SchemaId, Vec<u8>)| {
            let cached = self.schemas.get(&(part == "key", id))?;
            let json = cached.as_ref().map_err(ToString::to_string).and_then(|found| {
                found
                    .schema
                    .decode_checked(&payload, self.logical)
                    .map_err(|error| error.to_string())
            });
            if let Err(why) = &json {
                let (topic, partition, offset) = (&from.topic, from.partition, record.offset.0);
                let place = format!("the {part} at offset {offset} of {topic}-{partition}");
                self.warn(&format!("{place} cannot be decoded with schema {id}: {why}"));
            }
            Some((id, json.ok()?))
        };
        let key = key.and_then(|key| decode("key", key));
        Decoded { key, value: value.and_then(|value| decode("value", value)) }
    }

    fn warn(&mut self, warning: &str) {
        self.failures += 1;
        if self.failures <= WARNINGS_MAX {
            eprint_line(format!("ringlane: {warning}"));
        }
    }

    /// Counts the failures that had no warning of their own.
    pub(super) fn finish(&self) {
        if self.failures > WARNINGS_MAX {
            eprint_line(format!("ringlane: {} keys and values were not decoded", self.failures));
        }
    }
}
