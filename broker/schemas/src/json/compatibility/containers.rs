//! The rules for objects and arrays, which depend on what a schema allows beside its own members.

use super::{Check, scalars};
use crate::comparison::Compare;
use crate::json::graph::{Node, NodeId};
use crate::json::shape::{Shape, Shapes};

/// What a schema says of a property or an item that it does not list.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    Open,
    PartlyOpen(NodeId),
    Closed,
}

impl Content {
    fn of(shapes: &Shapes<'_>, additional: Option<NodeId>) -> Self {
        additional.map_or(Self::Open, |id| match shapes.get(id).1 {
            Shape::Anything => Self::Open,
            Shape::Nothing => Self::Closed,
            _ => Self::PartlyOpen(id),
        })
    }
}

/// The names of the causes, which differ between properties and items.
struct Member {
    noun: &'static str,
    additional_removed: &'static str,
    additional_narrowed: &'static str,
    added_to_open: &'static str,
    added_uncovered: &'static str,
    removed_from_closed: &'static str,
    removed_uncovered: &'static str,
}

const PROPERTY: Member = Member {
    noun: "property",
    additional_removed: "ADDITIONAL_PROPERTIES_REMOVED",
    additional_narrowed: "ADDITIONAL_PROPERTIES_NARROWED",
    added_to_open: "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    added_uncovered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_uncovered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

const ITEM: Member = Member {
    noun: "item",
    additional_removed: "ADDITIONAL_ITEMS_REMOVED",
    additional_narrowed: "ADDITIONAL_ITEMS_NARROWED",
    added_to_open: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
    added_uncovered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_uncovered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

impl Check<'_> {
    pub(super) fn objects(&mut self, reader: &Node, writer: &Node) {
        scalars::bounds(self, scalars::PROPERTIES, reader, writer);
        let r_rest = Content::of(self.reader, reader.one("additionalProperties"));
        let w_rest = Content::of(self.writer, writer.one("additionalProperties"));
        self.at("additionalProperties", |check| check.rests(&PROPERTY, r_rest, w_rest));
        let (readers, writers) = (reader.map("properties"), writer.map("properties"));
        for (name, &w) in writers {
            self.at(format_args!("properties/{name}"), |check| match readers.get(name) {
                Some(&r) => check.schemas(r, w),
                None => {
                    let content = check.content(reader, name, r_rest);
                    check.removed(&PROPERTY, content, w);
                }
            });
        }
        for (name, &r) in readers.iter().filter(|(name, _)| !writers.contains_key(*name)) {
            let content = self.content(writer, name, w_rest);
            self.at(format_args!("properties/{name}"), |check| check.added(&PROPERTY, r, content));
        }
        self.required(reader, writer, w_rest == Content::Open);
        self.dependencies(reader, writer);
    }

    pub(super) fn arrays(&mut self, reader: &Node, writer: &Node) {
        scalars::bounds(self, scalars::ITEMS, reader, writer);
        let is_unique = |node: &Node| node.scalars.get("uniqueItems").is_some_and(|v| v == true);
        if is_unique(reader) && !is_unique(writer) {
            let cause = format_args!("only the reader requires unique items");
            self.at("uniqueItems", |check| check.report("UNIQUE_ITEMS_ADDED", cause));
        }
        let r_rest = Content::of(self.reader, reader.one("items"));
        let w_rest = Content::of(self.writer, writer.one("items"));
        let (readers, writers) = (reader.list("prefixItems"), writer.list("prefixItems"));
        let of_list = if readers.is_empty() { r_rest } else { w_rest };
        if readers.is_empty() != writers.is_empty() && matches!(of_list, Content::PartlyOpen(_)) {
            let cause = format_args!("one schema has a tuple and the other a list of one type");
            return self.at("items", |check| check.report("TYPE_CHANGED", cause));
        }
        let keyword = if readers.is_empty() { "items" } else { "additionalItems" };
        self.at(keyword, |check| check.rests(&ITEM, r_rest, w_rest));
        for at in 0..readers.len().max(writers.len()) {
            self.at(format_args!("items/{at}"), |check| match (readers.get(at), writers.get(at)) {
                (Some(&r), Some(&w)) => check.schemas(r, w),
                (Some(&r), None) => check.added(&ITEM, r, w_rest),
                (None, Some(&w)) => check.removed(&ITEM, r_rest, w),
                (None, None) => {}
            });
        }
    }

    /// What `object` says of the property `name`, which it does not list.
    fn content(&mut self, object: &Node, name: &str, rest: Content) -> Content {
        let budget = self.comparison.budget();
        for (pattern, &id) in object.map("patternProperties") {
            self.patterns.add(pattern, budget);
            if self.patterns.matches(pattern, name, budget) || budget.is_spent() {
                return Content::PartlyOpen(id);
            }
        }
        rest
    }

    fn rests(&mut self, member: &Member, reader: Content, writer: Content) {
        let kind = match (reader, writer) {
            (Content::Open, _) | (_, Content::Closed) => return,
            (Content::PartlyOpen(r), Content::PartlyOpen(w)) => return self.schemas(r, w),
            (Content::Closed, _) => member.additional_removed,
            (Content::PartlyOpen(_), Content::Open) => member.additional_narrowed,
        };
        let noun = member.noun;
        self.report(
            kind,
            format_args!("the writer allows an unlisted {noun} that the reader rejects"),
        );
    }

    /// Only the reader lists this member.
    fn added(&mut self, member: &Member, reader: NodeId, writer: Content) {
        let noun = member.noun;
        match writer {
            Content::Open if !matches!(self.reader.get(reader).1, Shape::Anything) => self.report(
                member.added_to_open,
                format_args!(
                    "only the reader lists this {noun}, and the writer's open content model allows \
                     any value for it"
                ),
            ),
            Content::PartlyOpen(w) if !self.passes(|check| check.schemas(reader, w)) => self
                .report(
                    member.added_uncovered,
                    format_args!(
                        "only the reader lists this {noun}, and the writer allows it more"
                    ),
                ),
            _ => {}
        }
    }

    /// Only the writer lists this member.
    fn removed(&mut self, member: &Member, reader: Content, writer: NodeId) {
        let noun = member.noun;
        match reader {
            Content::Closed if !matches!(self.writer.get(writer).1, Shape::Nothing) => self.report(
                member.removed_from_closed,
                format_args!("only the writer lists this {noun}, and the reader allows no others"),
            ),
            Content::PartlyOpen(r) if !self.passes(|check| check.schemas(r, writer)) => self
                .report(
                    member.removed_uncovered,
                    format_args!(
                        "only the writer lists this {noun}, and the reader allows it less"
                    ),
                ),
            _ => {}
        }
    }

    /// As in Confluent's registry, only a property that the reader lists counts.
    fn required(&mut self, reader: &Node, writer: &Node, is_writer_open: bool) {
        for name in reader.required.difference(&writer.required) {
            let listed = reader.map("properties").get(name);
            if listed.is_none_or(|id| self.reader.has_default(*id)) {
                continue;
            }
            let (keyword, kind) = if writer.map("properties").contains_key(name) {
                ("required", "REQUIRED_ATTRIBUTE_ADDED")
            } else if !is_writer_open || writer.has("patternProperties") {
                ("properties", "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL")
            } else {
                continue;
            };
            let cause = format_args!("only the reader requires {name}, which has no default");
            self.at(format_args!("{keyword}/{name}"), |check| check.report(kind, cause));
        }
    }

    fn dependencies(&mut self, reader: &Node, writer: &Node) {
        for (name, r) in &reader.dependent_required {
            let kind = match writer.dependent_required.get(name) {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(w) if r.is_subset(w) => continue,
                Some(w) if w.is_subset(r) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            let cause = format_args!("with {name}, the reader requires more properties");
            self.at(format_args!("dependencies/{name}"), |check| check.report(kind, cause));
        }
        for (name, &r) in reader.map("dependentSchemas") {
            let written = writer.map("dependentSchemas").get(name);
            self.at(format_args!("dependencies/{name}"), |check| match written {
                Some(&w) => check.schemas(r, w),
                None => check.report(
                    "DEPENDENCY_SCHEMA_ADDED",
                    format_args!("only the reader has a schema that depends on {name}"),
                ),
            });
        }
    }
}
