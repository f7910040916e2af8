//! Avro.
//!
//! `apache-avro` decides whether a schema is valid. Its own model drops properties, rejects the
//! invalid defaults that Confluent's registry stores, and copies a type once for each alias, so
//! printing, comparing and encoding work on `model` instead.

mod compatibility;
mod decode;
mod default;
mod encode;
mod model;
mod print;
mod resolve;

use model::Model;
use print::Style;

use crate::comparison::Incompatibility;
use crate::error::{Result, SchemaError};
use crate::json_text;
use crate::limits::Output;
use crate::reference::Reference;

pub(crate) struct Avro(Model);

impl Avro {
    pub(crate) fn parse(text: &str, references: &[Reference]) -> Result<Self> {
        let model = resolve::resolve(text, references)?;
        let structure = print::print(&model, Style::Structure).to_string();
        apache_avro::Schema::parse_str(&structure).map_err(SchemaError::new)?;
        Ok(Self(model))
    }

    pub(crate) fn text(&self) -> String {
        print::print(&self.0, Style::Stored).to_string()
    }

    pub(crate) fn normalized(&self) -> String {
        print::print(&self.0, Style::Normalized).to_string()
    }

    pub(crate) fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check(&self.0, &writer.0)
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        encode::encode(&self.0, &json_text::parse(json)?, json.len())
    }

    pub(crate) fn decode(&self, payload: &[u8], out: &mut Output) -> Result<()> {
        decode::decode(&self.0, payload, out)
    }
}
