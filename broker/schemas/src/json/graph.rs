//! A JSON Schema and its references as a graph of subschemas.

use std::collections::{BTreeMap, BTreeSet};

use boon::Draft;
use serde_json::{Map, Value};

/// An index into [`Graph::nodes`]. The root is 0.
pub(super) type NodeId = usize;

/// Where a document without an `$id` is taken to be. Nothing is ever loaded from it.
pub(super) const ROOT_URL: &str = "registry:/-";

#[derive(Default)]
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    /// The schema, then its references.
    pub(super) documents: Vec<Value>,
    /// The index of the document that each URL in a `$ref` stands for.
    pub(super) urls: BTreeMap<String, usize>,
    /// The draft of documents without `$schema`, if that is not draft 7.
    pub(super) implied_draft: Option<Draft>,
    /// The subschemas that `$dynamicRef` and `$recursiveRef` may turn out to mean.
    pub(super) dynamic_anchors: Vec<NodeId>,
    pub(super) refers_to_metaschema: bool,
}

/// A subschema. Keywords have the names of draft 2020-12, whatever the document's draft.
#[derive(Default)]
pub(super) struct Node {
    /// The schema `false`.
    pub(super) is_false: bool,
    /// Such as `type`, `minimum` and `pattern`.
    pub(super) scalars: Map<String, Value>,
    /// `enum` or `const`, each value as JSON.
    pub(super) values: Option<BTreeSet<String>>,
    pub(super) required: BTreeSet<String>,
    pub(super) dependent_required: BTreeMap<String, BTreeSet<String>>,
    pub(super) has_default: bool,
    /// Keywords with one subschema, a list, and a map of them.
    pub(super) single: BTreeMap<&'static str, NodeId>,
    pub(super) lists: BTreeMap<&'static str, Vec<NodeId>>,
    pub(super) maps: BTreeMap<&'static str, BTreeMap<String, NodeId>>,
    /// What `$ref` refers to.
    pub(super) target: Option<NodeId>,
    pub(super) is_dynamic: bool,
    /// Before draft 2019-09, `$ref` hides the keywords beside it.
    pub(super) is_only_reference: bool,
    /// The steps that looking at all the keywords counts for.
    pub(super) weight: usize,
}

impl Node {
    pub(super) fn one(&self, keyword: &str) -> Option<NodeId> {
        self.single.get(keyword).copied()
    }

    pub(super) fn list(&self, keyword: &str) -> &[NodeId] {
        self.lists.get(keyword).map_or(&[], Vec::as_slice)
    }

    pub(super) fn map(&self, keyword: &str) -> &BTreeMap<String, NodeId> {
        static EMPTY: BTreeMap<String, NodeId> = BTreeMap::new();
        self.maps.get(keyword).unwrap_or(&EMPTY)
    }

    pub(super) fn has(&self, keyword: &str) -> bool {
        self.scalars.contains_key(keyword)
            || self.single.contains_key(keyword)
            || self.lists.contains_key(keyword)
            || self.maps.contains_key(keyword)
    }

    pub(super) fn weigh(&self) -> usize {
        let dependents = self.dependent_required.iter();
        let texts = (self.values.iter().flatten().chain(&self.required))
            .chain(dependents.flat_map(|(name, names)| names.iter().chain([name])))
            .chain(self.maps.values().flat_map(BTreeMap::keys))
            .map(String::as_str)
            .chain(self.scalars.values().filter_map(Value::as_str));
        let listed: usize = self.lists.values().map(Vec::len).sum();
        1 + listed + texts.map(|text| 1 + text.len() / 32).sum::<usize>()
    }
}
