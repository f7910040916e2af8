//! Avro's rules of schema resolution, as a check. Java resolves without regard to logical types,
//! and then applies the reader's, so values must also keep their meaning.

use super::default::try_default;
use super::logical;
use super::model::{Enum, Field, Model, Node, NodeId, Record, Type, split_name};
use crate::comparison::{Compare, Comparison, Incompatibility};
use crate::meaning::{self, Meaning};

/// Comparing so many names takes about as long as one step of a check.
const BRANCHES_PER_STEP: usize = 32;

pub(super) fn check(reader: &Model, writer: &Model) -> Vec<Incompatibility> {
    let meanings = [reader, writer].map(|model| model.nodes.iter().map(logical::meaning).collect());
    let mut check = Check { reader, writer, meanings, comparison: Comparison::new("") };
    check.types(reader.root, writer.root);
    check.comparison.finish()
}

struct Check<'a> {
    reader: &'a Model,
    writer: &'a Model,
    /// Of each node of the reader, and of the writer.
    meanings: [Vec<Option<Meaning>>; 2],
    comparison: Comparison,
}

impl Compare for Check<'_> {
    fn comparison(&mut self) -> &mut Comparison {
        &mut self.comparison
    }
}

impl Check<'_> {
    fn types(&mut self, reader_id: NodeId, writer_id: NodeId) {
        let (reader, writer) = (&self.reader.nodes[reader_id], &self.writer.nodes[writer_id]);
        self.once((reader_id, writer_id), 1, |check| match (&reader.ty, &writer.ty) {
            (_, Type::Union(branches)) => {
                for (index, branch) in branches.iter().enumerate() {
                    check.at(index, |check| check.types(reader_id, *branch));
                }
            }
            (Type::Union(branches), _) => check.union(branches, writer_id),
            (Type::Array(r), Type::Array(w)) => check.at("items", |check| check.types(*r, *w)),
            (Type::Map(r), Type::Map(w)) => check.at("values", |check| check.types(*r, *w)),
            _ if !may_resolve(reader, writer) => check.mismatch(reader, writer),
            _ if check.is_misread(reader_id, writer_id) => {
                let (r, w) = (check.meanings[0][reader_id], check.meanings[1][writer_id]);
                check.at("logicalType", |check| meaning::report(check, r, w));
            }
            _ if reader.ty.keyword() == writer.ty.keyword() => check.same_kind(reader, writer),
            _ => {}
        });
    }

    /// A plain number may turn out to be a time, because it stays that number. The bytes of a
    /// decimal mean nothing without its scale.
    fn is_misread(&self, reader: NodeId, writer: NodeId) -> bool {
        match (self.meanings[0][reader], self.meanings[1][writer]) {
            (Some(reader), Some(writer)) => reader.misreads(writer),
            (reader, writer) => matches!(reader.or(writer), Some(Meaning::Decimal { .. })),
        }
    }

    fn mismatch(&mut self, reader: &Node, writer: &Node) {
        let (reader, writer) = (reader.label(), writer.label());
        let cause = format_args!("the reader's {reader} cannot read the writer's {writer}");
        self.report("TYPE_MISMATCH", cause);
    }

    fn union(&mut self, branches: &[NodeId], writer_id: NodeId) {
        let (nodes, writer) = (&self.reader.nodes, &self.writer.nodes[writer_id]);
        let namesake = branches.iter().find(|id| nodes[**id].label() == writer.label());
        // Avro takes this branch, even if a later one would keep the meaning.
        let taken =
            namesake.or_else(|| branches.iter().find(|id| is_promotion(&nodes[**id], writer)));
        if !self.spend(branches.len() / BRANCHES_PER_STEP) {
            return;
        }
        if let Some(&taken) = taken.filter(|id| self.is_misread(**id, writer_id)) {
            return self.types(taken, writer_id);
        }
        for &branch in branches {
            let reader = &self.reader.nodes[branch];
            // Unions of many records would otherwise compare the fields of every pair.
            if !self.spend(1 + reader.attributes.aliases.len())
                || (is_named_alike(reader, writer)
                    && self.attempt(|check| check.types(branch, writer_id)))
            {
                return;
            }
        }
        let label = writer.label();
        let cause = format_args!("no branch of the reader's union can read the writer's {label}");
        self.report("MISSING_UNION_BRANCH", cause);
        // The branch of the same name says what to change.
        if let Some(&namesake) = namesake {
            self.types(namesake, writer_id);
        }
    }

    fn same_kind(&mut self, reader: &Node, writer: &Node) {
        if self.spend(reader.attributes.aliases.len()) && !is_named_alike(reader, writer) {
            let (reader, writer) = (&reader.name, &writer.name);
            let cause =
                format_args!("the reader's {reader} has no alias for the writer's {writer}");
            self.at("name", |check| check.report("NAME_MISMATCH", cause));
        }
        match (&reader.ty, &writer.ty) {
            (Type::Record(r), Type::Record(w)) => self.at("fields", |check| check.fields(r, w)),
            (Type::Enum(r), Type::Enum(w)) => self.at("symbols", |check| check.symbols(r, w)),
            (Type::Fixed(r), Type::Fixed(w)) if r != w => {
                let cause = format_args!("the reader expects {r} bytes and the writer writes {w}");
                self.at("size", |check| check.report("FIXED_SIZE_MISMATCH", cause));
            }
            _ => {}
        }
    }

    fn fields(&mut self, reader: &Record, writer: &Record) {
        for (index, field) in reader.fields.iter().enumerate() {
            if !self.spend(1 + field.attributes.aliases.len()) {
                return;
            }
            let names = std::iter::once(&field.name).chain(&field.attributes.aliases);
            let mut written = names.filter_map(|name| writer.positions.get(name));
            self.at(index, |check| match written.next() {
                Some(first) if written.any(|other| other != first) => check.report(
                    "AMBIGUOUS_ALIAS",
                    format_args!(
                        "the reader's field {} and its aliases match several fields of the writer",
                        field.name
                    ),
                ),
                Some(&at) => check.at("type", |check| check.types(field.ty, writer.fields[at].ty)),
                None => check.default(field),
            });
        }
    }

    /// The writer lacks `field`.
    fn default(&mut self, field: &Field) {
        let fault = match &field.default {
            Some(_) if try_default(self.reader, field, self.comparison.budget()) => return,
            Some(value) => format!("the default {value}, which is not of its type"),
            None => "no default value".into(),
        };
        let name = &field.name;
        let cause = format_args!("the reader's field {name} has {fault}, and the writer lacks it");
        self.report("READER_FIELD_MISSING_DEFAULT_VALUE", cause);
    }

    fn symbols(&mut self, reader: &Enum, writer: &Enum) {
        if reader.default.is_some() || !self.spend(writer.symbols.len()) {
            return;
        }
        let symbols = writer.symbols.iter().map(String::as_str);
        let missing: Vec<_> = symbols.filter(|s| !reader.positions.contains_key(*s)).collect();
        if !missing.is_empty() {
            let cause = format_args!("the reader's enum has no default and lacks {missing:?}");
            self.report("MISSING_ENUM_SYMBOLS", cause);
        }
    }
}

fn may_resolve(reader: &Node, writer: &Node) -> bool {
    reader.ty.keyword() == writer.ty.keyword() || is_promotion(reader, writer)
}

fn is_promotion(reader: &Node, writer: &Node) -> bool {
    matches!(
        (&reader.ty, &writer.ty),
        (Type::Long, Type::Int)
            | (Type::Float, Type::Int | Type::Long)
            | (Type::Double, Type::Int | Type::Long | Type::Float)
            | (Type::Bytes, Type::String)
            | (Type::String, Type::Bytes)
    )
}

/// Namespaces do not count, except in aliases. Unnamed types are all named alike.
fn is_named_alike(reader: &Node, writer: &Node) -> bool {
    split_name(&reader.name).1 == split_name(&writer.name).1
        || reader.attributes.aliases.contains(&writer.name)
}
