//! Reads the payloads of one schema as [`Cell`]s, without JSON in between.

use std::sync::Arc;

use crate::columns::{Cell, ColumnType};
use crate::error::{Result, invalid};
use crate::schema::{Compiled, Schema, contained};
use crate::{avro, json, protobuf};

/// Reads the payloads of one schema, or of one message of a Protobuf schema.
pub struct RowReader {
    schema: Arc<Schema>,
    ty: ColumnType,
    plan: Plan,
}

enum Plan {
    Avro(avro::cells::Plan),
    Protobuf(protobuf::cells::Plan),
    Json(json::cells::Plan),
}

impl Schema {
    /// Splits what follows the schema id into Protobuf's message indexes and the value. Other
    /// languages have no indexes.
    pub fn split_indexes<'a>(&self, payload: &'a [u8]) -> Result<(&'a [u8], &'a [u8])> {
        match &self.compiled {
            Compiled::Protobuf(_) => Ok(payload.split_at(protobuf::cells::indexes_len(payload)?)),
            Compiled::Avro(_) | Compiled::Json(_) => Ok((&[], payload)),
        }
    }
}

impl RowReader {
    /// `indexes` come from [`Schema::split_indexes`].
    pub fn new(schema: Arc<Schema>, indexes: &[u8]) -> Result<Self> {
        let (ty, plan) = match &schema.compiled {
            Compiled::Avro(avro) => avro::cells::plan(avro).map(|(ty, of)| (ty, Plan::Avro(of))),
            Compiled::Json(json) => json::cells::plan(json).map(|(ty, of)| (ty, Plan::Json(of))),
            Compiled::Protobuf(file) => contained(|| protobuf::cells::plan(file, indexes))
                .map(|(ty, of)| (ty, Plan::Protobuf(of))),
        }?;
        Ok(Self { schema, ty, plan })
    }

    /// Returns the type of the values. A type that contains itself is JSON text from there on.
    pub fn column_type(&self) -> &ColumnType {
        &self.ty
    }

    /// Reads a payload without its schema id and message indexes.
    pub fn read<'a>(&'a self, mut payload: &'a [u8]) -> Result<Cell<'a>> {
        let cell = self.read_next(&mut payload)?;
        match payload.len() {
            0 => Ok(cell),
            extra => Err(invalid!("the payload has {extra} bytes after its value")),
        }
    }

    /// Reads one value from the start of `input`. Only an Avro value can end before its input.
    pub fn read_next<'a>(&'a self, input: &mut &'a [u8]) -> Result<Cell<'a>> {
        match (&self.plan, &self.schema.compiled) {
            (Plan::Avro(plan), Compiled::Avro(avro)) => avro::cells::read(avro, plan, input),
            (Plan::Avro(_), _) => unreachable!("the plan was made for this schema"),
            (Plan::Json(plan), _) => json::cells::read(plan, std::mem::take(input)),
            (Plan::Protobuf(plan), _) => {
                contained(|| protobuf::cells::read(plan, std::mem::take(input)))
            }
        }
    }
}
