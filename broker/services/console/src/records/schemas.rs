//! The registered schemas that one request decodes or encodes records with.
//!
//! They are looked up with the caller's permissions, again for each request.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::Record;
use ringlane_http::Request;
use ringlane_registry::cache::SchemaCache;
use ringlane_registry::client::Client as RegistryClient;
use ringlane_registry::{Reader, Registry};
use ringlane_schemas::framing::{KEY_HEADER, SchemaId, VALUE_HEADER, unframe};
use ringlane_schemas::{LogicalTypes, Schema, SchemaType};
use ringlane_service::Session;

/// The most ids that a request looks up. Binary keys can look like many, so keys get only half.
const SCHEMAS_MAX: usize = 64;

const TOO_MANY: &str = "the records on this page use too many different schemas";

/// A field's JSON may be this much larger than its bytes, up to [`JSON_BYTES_MAX`].
const EXPANSION_MAX: usize = 64;
const JSON_BYTES_MIN: usize = 64 << 10;
const JSON_BYTES_MAX: usize = 4 << 20;

/// Finds schemas for one caller.
pub(crate) struct Lookup {
    registry: Rc<Registry>,
    session: Session,
    request: Request,
    known: RefCell<Schemas>,
    cache: SchemaCache<Name>,
}

impl Lookup {
    pub(crate) fn new(registry: Rc<Registry>, session: Session, request: Request) -> Self {
        let cache = SchemaCache::new(session.client.reactor(), Duration::MAX);
        Self { registry, session, request, known: RefCell::default(), cache }
    }

    pub(crate) async fn reader(&self) -> Result<Reader<'_>, ringlane_registry::Error> {
        self.registry.reader(&self.session, &self.request).await
    }

    pub(crate) async fn client(&self) -> Result<RegistryClient, ringlane_registry::Error> {
        self.registry.clone().client_of(&self.session, &self.request).await
    }

    pub(super) fn known(&self) -> Schemas {
        self.known.borrow().clone()
    }

    /// A request reads one topic, so that is no part of what is remembered.
    pub(super) async fn load(&self, topic: &str, name: Name) {
        let schema = self.compile(topic, name).await;
        self.known.borrow_mut().0.insert(name, schema);
    }

    pub(super) async fn compile(
        &self,
        topic: &str,
        (part, id): Name,
    ) -> Result<Arc<Schema>, String> {
        let place = (topic, part == Part::Key);
        let found = self.registry.schema_of_record(&self.session, &self.request, place, id).await;
        let resolved = found.map_err(|error| error.to_string())?;
        // The request holds on to all its schemas.
        if !self.cache.has_room_for(resolved.text_bytes()) {
            return Err(TOO_MANY.to_owned());
        }
        let cached = self.cache.insert((part, id), Ok(resolved)).await;
        Ok(cached.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?.schema)
    }
}

/// Keys and values may take their ids from different contexts.
pub(super) type Name = (Part, SchemaId);

/// Each id that was looked up, with its schema or the reason why the caller gets none.
#[derive(Clone, Default)]
pub(super) struct Schemas(BTreeMap<Name, Result<Arc<Schema>, String>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Key,
    Value,
}

impl Part {
    pub(super) fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        match self {
            Self::Key => record.key,
            Self::Value => record.value,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// Returns the header that may name this part's schema.
    pub(super) fn header(self) -> &'static str {
        match self {
            Self::Key => KEY_HEADER,
            Self::Value => VALUE_HEADER,
        }
    }

    fn framed(self, record: &Record<'_>) -> Option<(SchemaId, Vec<u8>)> {
        let name = self.header();
        let header = record.headers.clone().filter(|it| it.key == name.as_bytes()).last();
        unframe(header.and_then(|header| header.value), self.of(record)?)
    }
}

/// How an Avro value is written as JSON.
#[derive(Clone, Copy)]
pub(super) struct Form {
    logical: LogicalTypes,
    marks_branches: bool,
}

impl Form {
    pub(super) const SHOWN: Self = Self { logical: LogicalTypes::All, marks_branches: false };
    pub(super) const UNDERLYING: Self = Self { logical: LogicalTypes::None, ..Self::SHOWN };

    /// A condition looks through unions, so it must tell them from records.
    pub(super) fn searched(logical: LogicalTypes) -> Self {
        Self { logical, marks_branches: true }
    }
}

/// A key or a value that names a schema.
pub(super) struct Typed {
    /// Such as `AVRO schema 7`.
    pub(super) schema: String,
    pub(super) json: Result<String, String>,
    pub(super) is_avro: bool,
}

impl Schemas {
    pub(super) fn has_any(&self) -> bool {
        self.0.values().any(Result::is_ok)
    }

    /// Adds the ids in `record` that are still to be looked up to `missing`.
    pub(super) fn find_missing(&self, record: &Record<'_>, missing: &mut BTreeSet<Name>) {
        for (part, count_max) in [(Part::Value, SCHEMAS_MAX), (Part::Key, SCHEMAS_MAX / 2)] {
            if self.0.len() + missing.len() < count_max {
                let name = part.framed(record).map(|(id, _)| (part, id));
                missing.extend(name.filter(|name| !self.0.contains_key(name)));
            }
        }
    }

    /// Takes the work from `budget_bytes`, because a few bytes may stand for much JSON.
    pub(super) fn decode(
        &self,
        part: Part,
        record: &Record<'_>,
        form: Form,
        budget_bytes: &mut usize,
    ) -> Option<Typed> {
        let (id, payload) = part.framed(record)?;
        let schema = match self.0.get(&(part, id)) {
            Some(Ok(schema)) => schema,
            other => {
                let why = other.and_then(|failed| failed.as_ref().err().cloned());
                let why = why.unwrap_or_else(|| TOO_MANY.to_owned());
                return Some(Typed {
                    schema: format!("schema {id}"),
                    json: Err(why),
                    is_avro: false,
                });
            }
        };
        let bytes_max = (JSON_BYTES_MIN + payload.len() * EXPANSION_MAX).min(JSON_BYTES_MAX);
        let is_avro = schema.schema_type() == SchemaType::Avro;
        let bytes_max = bytes_max.min(*budget_bytes);
        let json = schema.decode_logical(&payload, bytes_max, form.logical, form.marks_branches);
        let json = json.map_err(|error| error.to_string());
        *budget_bytes -= json.as_ref().map_or(bytes_max, String::len);
        Some(Typed { schema: format!("{} schema {id}", schema.schema_type()), json, is_avro })
    }
}
