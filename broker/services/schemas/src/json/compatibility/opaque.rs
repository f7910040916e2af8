//! The keywords of which the rules cannot tell whether a change relaxes them. A reader may drop
//! them, and must otherwise have exactly the writer's.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Check;
use crate::comparison::Compare;
use crate::json::graph::{FORMATS, Node, NodeId};
use crate::meaning::{self, Meaning};

/// Formats of OpenAPI that include all values of another.
const WIDER_FORMATS: [(&str, &str); 2] = [("int64", "int32"), ("double", "float")];
/// Comparing so many bytes of text takes about as long as one step of a check.
const BYTES_PER_STEP: usize = 32;

/// The keywords with a map of subschemas that constrain a value.
const MAPS: [&str; 3] = ["properties", "patternProperties", "dependentSchemas"];

impl Check<'_> {
    /// Compares the subschemas of these `keywords`.
    pub(super) fn subschemas(&mut self, keywords: &[&str], reader: &Node, writer: &Node) {
        for keyword in keywords {
            let Some(r) = reader.one(keyword) else { continue };
            if !writer.one(keyword).is_some_and(|w| self.are_equal(r, w)) {
                self.changed(keyword);
            }
        }
    }

    /// Compares what the two say about the meaning of a string or a number.
    pub(super) fn formats(&mut self, reader: &Node, writer: &Node) {
        for keyword in FORMATS {
            let Some(r) = text(reader, keyword) else { continue };
            let is_kept = match text(writer, keyword) {
                Some(w) => r == w || WIDER_FORMATS.contains(&(r, w)),
                // An annotation that is new rejects no value.
                None => !reader.scalars.contains_key(keyword),
            };
            if self.spend(r.len() / BYTES_PER_STEP) && !is_kept {
                self.changed(keyword);
            }
        }
        if let (Some(r), Some(w)) = (meaning_of(reader), meaning_of(writer))
            && r.misreads(w)
        {
            meaning::report(self, Some(r), Some(w));
        }
    }

    pub(super) fn changed(&mut self, keyword: &str) {
        let cause = format_args!(
            "the reader adds or changes {keyword}, and may reject or misread the writer's values; \
             keep it as it was, or remove it"
        );
        self.at(keyword, |check| check.report("KEYWORD_CHANGED", cause));
    }

    /// Returns whether two subschemas have the same constraints, also behind their references.
    fn are_equal(&mut self, reader: NodeId, writer: NodeId) -> bool {
        let (mut pending, mut seen) = (vec![(reader, writer)], BTreeSet::new());
        while let Some((r, w)) = pending.pop() {
            if !seen.insert((r, w)) {
                continue;
            }
            let (r, w) = (self.reader.constraints(r), self.writer.constraints(w));
            if !self.spend(r.weight + w.weight) || !has_same_keywords(r, w) {
                return false;
            }
            pending.extend(children(r).zip(children(w)));
        }
        true
    }
}

fn text<'a>(node: &'a Node, keyword: &str) -> Option<&'a str> {
    node.annotations.get(keyword)?.as_str()
}

/// Connect's converter writes the name of a type as its title.
fn meaning_of(node: &Node) -> Option<Meaning> {
    let parameters = node.annotations.get("connect.parameters").unwrap_or(&Value::Null);
    Meaning::of_connect(text(node, "title")?, parameters)
}

/// Returns whether the two differ at most within their [`children`].
fn has_same_keywords(one: &Node, other: &Node) -> bool {
    let length = |(keyword, list): (&&'static str, &Vec<NodeId>)| (*keyword, list.len());
    one.literal == other.literal
        && one.scalars == other.scalars
        && (&one.values, &one.constant) == (&other.values, &other.constant)
        && (&one.required, &one.dependent_required) == (&other.required, &other.dependent_required)
        && (one.target.is_some(), &one.dynamic_name)
            == (other.target.is_some(), &other.dynamic_name)
        && one.single.keys().eq(other.single.keys())
        && one.lists.iter().map(length).eq(other.lists.iter().map(length))
        && MAPS.iter().all(|keyword| one.map(keyword).keys().eq(other.map(keyword).keys()))
}

fn children(node: &Node) -> impl Iterator<Item = NodeId> {
    let mapped = MAPS.iter().flat_map(|keyword| node.map(keyword).values());
    let listed = node.lists.values().flatten();
    node.target.iter().chain(node.single.values()).chain(listed).chain(mapped).copied()
}
