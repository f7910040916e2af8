//! The rules for objects and arrays, which depend on what a schema allows beside its own members.

use std::fmt;

use super::content::{Content, ITEM, Member, PROPERTY, Rest};
use super::{Check, scalars};
use crate::comparison::{Compare, Policy};
use crate::json::graph::{Node, NodeId};
use crate::json::shape::Shape;

impl Check<'_> {
    pub(super) fn objects(&mut self, reader: &Node, writer: &Node) {
        scalars::bounds(self, scalars::PROPERTIES, reader, writer);
        let r_rest = Rest::of_object(self.reader, reader);
        let w_rest = Rest::of_object(self.writer, writer);
        self.rests(&PROPERTY, r_rest, w_rest);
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
            let is_required = reader.required.contains(name);
            self.at(format_args!("properties/{name}"), |check| {
                check.added_property(name, r, is_required, content);
            });
        }
        self.required(reader, writer);
        self.dependencies(reader, writer);
        self.subschemas(&["propertyNames"], reader, writer);
        self.pattern_properties((reader, r_rest), (writer, w_rest));
    }

    fn pattern_properties(
        &mut self,
        (reader, r_rest): (&Node, Rest),
        (writer, w_rest): (&Node, Rest),
    ) {
        let (readers, writers) = (reader.map("patternProperties"), writer.map("patternProperties"));
        for (pattern, &w) in writers {
            let place = format_args!("patternProperties/{pattern}");
            self.at(place, |check| match readers.get(pattern) {
                Some(&r) => check.schemas(r, w),
                None => check.removed(&PROPERTY, r_rest.content(), w),
            });
        }
        // Nothing tells which of the names that a writer may use beyond its list a pattern matches.
        let writes_only_listed = self.policy == Policy::Lenient
            || w_rest.content() == Content::Closed && writers.is_empty();
        for (pattern, &r) in readers.iter().filter(|(name, _)| !writers.contains_key(*name)) {
            if !writes_only_listed && !matches!(self.reader.get(r).1, Shape::Anything) {
                return self.changed("patternProperties");
            }
            self.patterns.add(pattern, self.comparison.budget());
            for (name, &w) in writer.map("properties") {
                if self.spend(1) && self.patterns.matches(pattern, name, self.comparison.budget()) {
                    self.at(format_args!("properties/{name}"), |check| check.schemas(r, w));
                }
            }
        }
    }

    pub(super) fn arrays(&mut self, reader: &Node, writer: &Node) {
        scalars::bounds(self, scalars::ITEMS, reader, writer);
        self.subschemas(&["contains"], reader, writer);
        let is_unique = |node: &Node| node.scalars.get("uniqueItems").is_some_and(|v| v == true);
        if is_unique(reader) && !is_unique(writer) {
            let cause = format_args!("only the reader requires unique items");
            self.at("uniqueItems", |check| check.report("UNIQUE_ITEMS_ADDED", cause));
        }
        let (r_rest, r_all) = Rest::of_array(self.reader, reader);
        let (w_rest, w_all) = Rest::of_array(self.writer, writer);
        self.at("items", |check| match (r_all, w_all) {
            (Some(r), Some(w)) => check.schemas(r, w),
            (Some(_), None) => {
                check.report(
                    "SCHEMA_ADDED",
                    format_args!("only the reader has a schema for all items"),
                );
            }
            (None, _) => {}
        });
        self.rests(&ITEM, r_rest, w_rest);
        let (readers, writers) = (reader.list("prefixItems"), writer.list("prefixItems"));
        for at in 0..readers.len().max(writers.len()) {
            self.at(format_args!("items/{at}"), |check| match (readers.get(at), writers.get(at)) {
                (Some(&r), Some(&w)) => check.schemas(r, w),
                (Some(&r), None) => check.added_item(r, w_rest.content()),
                (None, Some(&w)) => check.removed(&ITEM, r_rest.content(), w),
                (None, None) => {}
            });
        }
    }

    /// What `object` says of the property `name`, which it does not list.
    fn content(&mut self, object: &Node, name: &str, rest: Rest) -> Content {
        let (budget, patterns) = (self.comparison.budget(), object.map("patternProperties"));
        for (pattern, &id) in patterns {
            self.patterns.add(pattern, budget);
            if self.patterns.matches(pattern, name, budget) || budget.is_spent() {
                return Content::PartlyOpen(id);
            }
        }
        match rest.content() {
            // Confluent's registry takes an object with patterns for closed to other names.
            Content::Open if !patterns.is_empty() => Content::Closed,
            content => content,
        }
    }

    fn report_member(&mut self, member: &Member, kind: &'static str, cause: fmt::Arguments<'_>) {
        if member.is_subject_to_policy {
            self.report_if_strict(kind, cause);
        } else {
            self.report(kind, cause);
        }
    }

    fn rests(&mut self, member: &Member, reader: Rest, writer: Rest) {
        self.rest(member, member.additional, reader.additional, writer.additional);
        match (reader.unevaluated, writer.unevaluated) {
            (None, _) => {}
            (Some(Content::Open), None) => {
                let [keyword, _, narrowed] = member.unevaluated;
                let cause = format_args!("only the reader has {keyword}");
                self.at(keyword, |check| check.report_member(member, narrowed, cause));
            }
            (Some(r), w) => self.rest(member, member.unevaluated, r, w.unwrap_or(Content::Open)),
        }
    }

    fn rest(&mut self, member: &Member, names: [&'static str; 3], r: Content, w: Content) {
        let [keyword, closed, narrowed] = names;
        let noun = member.noun;
        let cause = format_args!("the writer allows an unlisted {noun} that the reader rejects");
        self.at(keyword, |check| match (r, w) {
            (Content::Open, _) | (_, Content::Closed) => {}
            (Content::PartlyOpen(r), Content::PartlyOpen(w)) => check.schemas(r, w),
            (Content::Closed, _) => check.report_member(member, closed, cause),
            (Content::PartlyOpen(_), Content::Open) => check.report_member(member, narrowed, cause),
        });
    }

    fn added_property(&mut self, name: &str, reader: NodeId, is_required: bool, writer: Content) {
        let is_needed = is_required && !self.reader.has_default(reader);
        let needed = format_args!("only the reader requires {name}, which has no default");
        if writer != Content::Open {
            self.added(&PROPERTY, reader, writer);
            if is_needed {
                self.report("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", needed);
            }
            return;
        }
        let kind = match self.reader.get(reader).1 {
            Shape::Anything => return,
            _ if is_needed => {
                return self.report("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", needed);
            }
            _ if is_required => "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
            _ => "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        };
        let cause = format_args!(
            "only the reader lists this property, and the writer's open content model allows any \
             value for it"
        );
        self.report_if_strict(kind, cause);
    }

    fn added_item(&mut self, reader: NodeId, writer: Content) {
        if writer == Content::Open && !matches!(self.reader.get(reader).1, Shape::Anything) {
            let cause = format_args!(
                "only the reader lists this item, and the writer's open content model allows any \
                 value for it"
            );
            self.report("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", cause);
        }
        self.added(&ITEM, reader, writer);
    }

    /// Only the reader lists this member.
    fn added(&mut self, member: &Member, reader: NodeId, writer: Content) {
        if let Content::PartlyOpen(w) = writer
            && !self.passes(|check| check.schemas(reader, w))
        {
            let noun = member.noun;
            let cause = format_args!(
                "only the reader lists this {noun}, and the writer allows values for it that \
                     the reader rejects"
            );
            self.report(member.added_uncovered, cause);
        }
    }

    /// Only the writer lists this member.
    fn removed(&mut self, member: &Member, reader: Content, writer: NodeId) {
        let noun = member.noun;
        match reader {
            Content::Closed if !matches!(self.writer.get(writer).1, Shape::Nothing) => self
                .report_member(
                    member,
                    member.removed_from_closed,
                    format_args!(
                        "only the writer lists this {noun}, and the reader allows no others"
                    ),
                ),
            Content::PartlyOpen(r) if !self.passes(|check| check.schemas(r, writer)) => self
                .report(
                    member.removed_uncovered,
                    format_args!(
                        "only the writer lists this {noun}, and the reader rejects some of its \
                         values"
                    ),
                ),
            _ => {}
        }
    }

    /// A property that only the reader lists is left to [`Self::added_property`].
    fn required(&mut self, reader: &Node, writer: &Node) {
        for name in reader.required.difference(&writer.required) {
            let listed = reader.map("properties").get(name);
            let is_shared = writer.map("properties").contains_key(name);
            if listed.is_none_or(|id| is_shared && !self.reader.has_default(*id)) {
                let cause = format_args!("only the reader requires {name}, which has no default");
                let kind = "REQUIRED_ATTRIBUTE_ADDED";
                self.at(format_args!("required/{name}"), |check| check.report(kind, cause));
            }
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
            let cause = format_args!(
                "when {name} is present, the reader requires more properties than the writer"
            );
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
