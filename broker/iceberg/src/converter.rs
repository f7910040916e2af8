//! Turns the records of one topic into rows, or into dead letters.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::Record;
use ringlane_reactor::Instant;
use ringlane_registry::cache::{SchemaCache, Unusable};
use ringlane_registry::client::{Client as Registry, Error as RegistryError};
use ringlane_schemas::columns::{Cell, Column, ColumnType};
use ringlane_schemas::framing::{self, SchemaId};
use ringlane_schemas::{RowReader, Schema, SchemaError};
use tracing::warn;

use crate::error::{Error, Unconvertible};
use crate::rows::evolve::Binding;
use crate::rows::layout::Row;
use crate::settings::{TableSettings, Values};
use crate::sink::Sink;
use crate::table::Table;
use crate::{dead_letters, envelope};

/// Bytes that only look like a schema id may name any number of shapes.
const ROUTES_MAX: usize = 256;
/// How long a missing schema or a rejected change is not tried again.
const REJECTION_AGE_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Converter {
    settings: Rc<TableSettings>,
    registry: Registry,
    pub(crate) rows: Sink,
    /// Opened by the first dead letter.
    pub(crate) dead_letters: Option<(Sink, Vec<Binding>)>,
    schemas: SchemaCache<SchemaId>,
    routes: Vec<Route>,
    rejections_expire_at: Instant,
}

/// What decides a record's columns.
#[derive(Clone, PartialEq, Eq)]
enum Shape<'a> {
    Tombstone,
    Bytes,
    /// With Protobuf's message indexes.
    Schema(SchemaId, Cow<'a, [u8]>),
}

/// How the records of one shape become rows of the current schema.
struct Route {
    shape: Shape<'static>,
    bound: Result<(Option<RowReader>, Vec<Binding>), Unconvertible>,
}

/// Why a record was not appended.
pub(crate) enum Obstacle {
    Unconvertible(Unconvertible),
    /// The registry or the catalog has to be asked.
    Unknown(Unknown),
    Failed(Error),
}

pub(crate) struct Unknown(Option<SchemaId>, Shape<'static>);

impl From<Unconvertible> for Obstacle {
    fn from(reason: Unconvertible) -> Self {
        Self::Unconvertible(reason)
    }
}

impl From<SchemaError> for Obstacle {
    fn from(error: SchemaError) -> Self {
        Self::Unconvertible(error.into())
    }
}

impl Converter {
    pub(crate) fn new(
        table: Rc<Table>,
        settings: Rc<TableSettings>,
        registry: Registry,
    ) -> Result<Self, Error> {
        let (dead_letters, routes, rejections_expire_at) = Default::default();
        let schemas = SchemaCache::new(&table.context.reactor, Duration::MAX);
        let rows = Sink::new(table)?;
        Ok(Self { settings, registry, rows, dead_letters, schemas, routes, rejections_expire_at })
    }

    pub(crate) fn sinks(&mut self) -> impl Iterator<Item = &mut Sink> {
        [&mut self.rows].into_iter().chain(self.dead_letters.as_mut().map(|(sink, _)| sink))
    }

    pub(crate) fn closed_files(&self) -> usize {
        self.rows.closed_files()
            + self.dead_letters.as_ref().map_or(0, |(sink, _)| sink.closed_files())
    }

    /// Appends a record if that needs no I/O. Otherwise [`Self::overcome`] does.
    pub(crate) fn try_append(
        &mut self,
        partition: i32,
        record: &Record<'_>,
    ) -> Result<(), Obstacle> {
        let (shape, payload) = self.shape_of(record)?;
        let Some(route) = self.routes.iter().find(|route| route.shape == shape) else {
            return Err(Obstacle::Unknown(Unknown(None, shape.into_owned())));
        };
        let (reader, bindings) = route.bound.as_ref().map_err(Unconvertible::clone)?;
        let cell = match reader {
            Some(reader) => reader.read(payload)?,
            None => envelope::bytes(record.value),
        };
        let value = match (&cell, reader.as_ref().map(RowReader::column_type)) {
            (Cell::Items(fields), Some(ColumnType::Struct(_))) => fields,
            _ => std::slice::from_ref(&cell),
        };
        let row = Row { envelope: &envelope::cells(partition, record), value };
        self.rows.layout.check(bindings, row, payload.len())?;
        self.rows.append(bindings, row).map_err(Obstacle::Failed)
    }

    /// Returns the record's shape, and its value without the schema id.
    fn shape_of<'a>(&self, record: &Record<'a>) -> Result<(Shape<'a>, &'a [u8]), Obstacle> {
        let Some(value) = record.value else { return Ok((Shape::Tombstone, &[])) };
        let header =
            record.headers.clone().filter(|of| of.key == framing::VALUE_HEADER.as_bytes()).last();
        let in_header = header.and_then(|header| framing::split(header.value?));
        // Registries count from 1, and much other data begins with the byte 1 of a GUID.
        let in_prefix = || framing::split(value).filter(|(id, _)| matches!(id, SchemaId::Id(1..)));
        let (id, rest) = match (self.settings.values, in_header.or_else(in_prefix)) {
            (Values::Bytes, _) | (Values::Auto, None) => return Ok((Shape::Bytes, &[])),
            (Values::Schema, None) => {
                return Err(Unconvertible("the value names no schema".into()).into());
            }
            (_, Some(named)) => named,
        };
        let schema = self.schema(id).ok_or(Obstacle::Unknown(Unknown(Some(id), Shape::Bytes)))?;
        let (indexes, payload) = schema?.split_indexes(rest)?;
        Ok((Shape::Schema(id, indexes.into()), if in_header.is_some() { value } else { payload }))
    }

    /// Appends the record that met `obstacle`, as a row or as a dead letter. If this is cancelled
    /// or fails, it has appended nothing.
    pub(crate) async fn overcome(
        &mut self,
        mut obstacle: Obstacle,
        partition: i32,
        record: &Record<'_>,
    ) -> Result<(), Error> {
        loop {
            match obstacle {
                Obstacle::Failed(error) => return Err(error),
                Obstacle::Unknown(Unknown(Some(id), _)) => self.fetch_schema(id).await?,
                Obstacle::Unknown(Unknown(None, shape)) => self.add_route(shape).await?,
                Obstacle::Unconvertible(_) if self.expire_rejections() => {}
                Obstacle::Unconvertible(reason) => {
                    return self.reject(partition, record, reason).await;
                }
            }
            match self.try_append(partition, record) {
                Ok(()) => return Ok(()),
                Err(next) => obstacle = next,
            }
        }
    }

    /// Returns whether the record should be tried again, since an operator may have helped.
    fn expire_rejections(&mut self) -> bool {
        if self.rows.table.context.reactor.now() < self.rejections_expire_at {
            return false;
        }
        self.schemas.forget_unusable();
        self.routes.retain(|route| route.bound.is_ok());
        self.keep_rejections();
        true
    }

    fn keep_rejections(&mut self) {
        self.rejections_expire_at = self.rows.table.context.reactor.now() + REJECTION_AGE_MAX;
    }

    fn schema(&self, id: SchemaId) -> Option<Result<Arc<Schema>, Unconvertible>> {
        Some(match self.schemas.get(&id)? {
            Ok(found) => Ok(found.schema),
            Err(Unusable::Missing(_)) => Err(Unconvertible(format!(
                "the registry has no schema {id}; if the topic has no schemas, use --values bytes"
            ))),
            Err(invalid) => Err(Unconvertible(invalid.to_string())),
        })
    }

    async fn fetch_schema(&mut self, id: SchemaId) -> Result<(), Error> {
        let cached = match self.registry.schema_of_record((&self.settings.topic, false), id).await {
            // A server that is no registry must not turn all records into dead letters.
            Err(error @ RegistryError::Api { code: 404, .. }) => Err(error),
            response => self.schemas.insert(id, response).await,
        };
        cached.map(drop).map_err(|error| registry_error(&error))
    }

    async fn add_route(&mut self, shape: Shape<'static>) -> Result<(), Error> {
        let reader = match &shape {
            Shape::Schema(id, indexes) => {
                let schema = self.schema(*id).expect("the shape was made from it");
                schema.and_then(|schema| Ok(Some(RowReader::new(schema, indexes)?)))
            }
            Shape::Tombstone | Shape::Bytes => Ok(None),
        };
        let (schema_id, mut bound) =
            (self.rows.layout.schema.id, reader.map(|of| (of, Vec::new())));
        if let Ok((reader, _)) = &bound {
            let own = (shape == Shape::Bytes).then(envelope::bytes_column);
            let columns = envelope::columns(reader.iter().flat_map(value_columns).chain(own));
            let bindings = self.rows.bind(&columns).await?;
            bound = bound.and_then(|(reader, _)| Ok((reader, bindings?)));
        }
        if self.rows.layout.schema.id != schema_id || self.routes.len() >= ROUTES_MAX {
            self.routes.clear();
        }
        if let (Err(reason), Shape::Schema(id, _)) = (&bound, &shape) {
            let table = &self.rows.table.name;
            warn!("records with the schema {id} go to the dead letters of {table}: {reason}");
            self.keep_rejections();
        }
        self.routes.push(Route { shape, bound });
        Ok(())
    }

    async fn reject(
        &mut self,
        partition: i32,
        record: &Record<'_>,
        reason: Unconvertible,
    ) -> Result<(), Error> {
        let unfit =
            |reason| Error::Stopped(format!("the dead-letter table does not fit: {reason}"));
        let (sink, bindings) = match &mut self.dead_letters {
            Some(open) => open,
            none => {
                let mut sink = Sink::new(dead_letters::open(&self.rows.table).await?)?;
                sink.main = self.rows.table.clone();
                let bindings = sink.bind(&dead_letters::columns()).await?.map_err(unfit)?;
                let (topic, offset, table) =
                    (&self.settings.topic, record.offset.0, &sink.table.name);
                warn!("offset {offset} of {topic}-{partition} goes to {table}: {reason}");
                none.insert((sink, bindings))
            }
        };
        let value = [envelope::bytes(record.value), Cell::Bytes(reason.0.as_bytes().into())];
        let row = Row { envelope: &envelope::cells(partition, record), value: &value };
        sink.layout.check(bindings, row, 0).map_err(unfit)?;
        sink.append(bindings, row)
    }
}

impl Shape<'_> {
    fn into_owned(self) -> Shape<'static> {
        match self {
            Self::Tombstone => Shape::Tombstone,
            Self::Bytes => Shape::Bytes,
            Self::Schema(id, indexes) => Shape::Schema(id, indexes.into_owned().into()),
        }
    }
}

/// A schema that is no record, such as a string, has the one column `value`.
fn value_columns(reader: &RowReader) -> Vec<Column> {
    match reader.column_type() {
        ColumnType::Struct(columns) => columns.clone(),
        other => vec![Column::new("value", other.clone())],
    }
}

/// Returns the columns of a new table. They include those of the topic's latest schema only if the
/// table is partitioned by one: all others are added when a record has them.
pub(crate) async fn first_columns(
    settings: &TableSettings,
    registry: &Registry,
) -> Result<Vec<Column>, Error> {
    if settings.partition_by.iter().all(|term| term.column.starts_with(envelope::PREFIX)) {
        return Ok(envelope::columns([]));
    }
    let subject = format!("{}-value", settings.topic);
    let latest = registry.version_for(&settings.topic, &subject, None).await;
    let latest = latest.map_err(|error| match error.is_not_found() {
        true => {
            Error::Stopped(format!("to partition by a value's field, register {subject} first"))
        }
        false => registry_error(&error),
    })?;
    let reader = latest.compile().and_then(|schema| RowReader::new(schema.into(), &[0]));
    let reader = reader.map_err(|error| Error::Stopped(format!("{subject}: {error}")))?;
    Ok(envelope::columns(value_columns(&reader)))
}

fn registry_error(error: &RegistryError) -> Error {
    let status = |code: u32| if code < 1000 { code } else { code / 100 };
    match error {
        RegistryError::Api { code, .. } if matches!(status(*code), 401 | 403) => {
            Error::Stopped(format!(
                "the schema registry: {error}; set basic.auth.user.info to a user who may \
                 read the schema"
            ))
        }
        _ => Error::Unavailable(format!(
            "a record names a schema, but {error}; name the registry with --registry, or use \
             --values bytes"
        )),
    }
}
