//! Avro.
//!
//! The model of the crate `apache-avro` drops properties, rejects the invalid defaults that
//! Confluent's registry stores, and copies a type once for each alias. So everything works on
//! `model`, and only the tests use that crate, as a second opinion.

pub(crate) mod cells;
mod compatibility;
mod decimal;
mod decode;
mod default;
mod encode;
mod logical;
mod model;
mod print;
mod resolve;
mod sameness;
mod validate;

pub(crate) use encode::QuotedDecimal;

pub use decode::BRANCH_MARK;
use logical::Logical;
pub use logical::LogicalTypes;
use model::Model;
use print::Style;

use crate::comparison::Incompatibility;
use crate::datum::Datum;
use crate::error::Result;
use crate::limits::Output;
use crate::reference::Reference;

/// The model, and the logical type of each of its nodes.
pub(crate) struct Avro(Model, Vec<Option<Logical>>);

impl Avro {
    pub(crate) fn parse(text: &str, references: &[Reference]) -> Result<Self> {
        let model = resolve::resolve(text, references)?;
        print::check_depth(&model)?;
        validate::validate(&model)?;
        let logical = model.nodes.iter().map(Logical::of).collect();
        Ok(Self(model, logical))
    }

    pub(crate) fn name(&self) -> Option<String> {
        Some(self.0.nodes[self.0.root].name.clone()).filter(|name| !name.is_empty())
    }

    pub(crate) fn text(&self) -> String {
        print::print(&self.0, Style::Stored).to_string()
    }

    pub(crate) fn normalized(&self) -> String {
        print::print(&self.0, Style::Normalized).to_string()
    }

    pub(crate) fn self_contained(&self) -> Option<String> {
        print::self_contained(&self.0).map(|printed| printed.to_string())
    }

    pub(crate) fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check(&self.0, &writer.0)
    }

    pub(crate) fn encode(&self, json: &str, quoted: QuotedDecimal) -> Result<Vec<u8>> {
        encode::encode(&self.0, &self.1, &Datum::parse(json)?, json.len(), quoted)
    }

    pub(crate) fn decode(
        &self,
        payload: &[u8],
        logical: LogicalTypes,
        out: &mut Output,
    ) -> Result<()> {
        decode::decode(&self.0, (&self.1, logical), payload, out)
    }
}
