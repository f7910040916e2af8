//! A JSON Schema and its references as a graph of subschemas.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// An index into [`Graph::nodes`]. The root is 0.
pub(super) type NodeId = usize;

/// Where a document without an `$id` is taken to be. Nothing is ever loaded from it.
pub(super) const ROOT_URL: &str = "registry:/-";

/// The keywords that say how to understand a string or a number.
pub(super) const FORMATS: [&str; 3] = ["format", "contentEncoding", "contentMediaType"];

#[derive(Default)]
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    /// The schema's own JSON.
    pub(super) document: Value,
    /// What `$dynamicRef` may turn out to mean, by resource and name. `$recursiveAnchor` has the
    /// empty name.
    pub(super) dynamic_anchors: BTreeMap<usize, BTreeMap<String, NodeId>>,
    pub(super) refers_to_metaschema: bool,
}

/// A subschema, without the keywords that its draft lacks. The others have the names of draft
/// 2020-12, whatever the document's draft.
#[derive(Default)]
pub(super) struct Node {
    /// The schema `true` or `false`.
    pub(super) literal: Option<bool>,
    /// Of draft 2019-09 or later.
    pub(super) is_modern: bool,
    /// The number of the document, or of the subschema with an `$id`, that holds it.
    pub(super) resource: usize,
    /// The types that it has keywords for, whatever `type` says.
    pub(super) constrained_types: Vec<&'static str>,
    /// Such as `type`, `minimum` and `pattern`.
    pub(super) scalars: Map<String, Value>,
    /// `enum` and `const`, each value as canonical JSON.
    pub(super) values: Option<BTreeSet<String>>,
    pub(super) constant: Option<BTreeSet<String>>,
    pub(super) required: BTreeSet<String>,
    pub(super) dependent_required: BTreeMap<String, BTreeSet<String>>,
    pub(super) has_default: bool,
    /// Keywords with one subschema, a list, and a map of them.
    pub(super) single: BTreeMap<&'static str, NodeId>,
    pub(super) lists: BTreeMap<&'static str, Vec<NodeId>>,
    pub(super) maps: BTreeMap<&'static str, BTreeMap<String, NodeId>>,
    /// What `$ref` refers to.
    pub(super) target: Option<NodeId>,
    /// The name in `$dynamicRef`.
    pub(super) dynamic_name: Option<String>,
    /// An earlier part of the same `allOf`, `anyOf` or `oneOf` has the same JSON.
    pub(super) is_repeated: bool,
    /// It has `"connect.type": "bytes"`.
    pub(super) is_connect_bytes: bool,
    /// `title`, `aliases`, `connect.parameters` and [`FORMATS`], which say what its values mean.
    pub(super) annotations: Map<String, Value>,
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

    /// The names in `type`.
    pub(super) fn types(&self) -> Vec<&str> {
        match self.scalars.get("type") {
            Some(Value::Array(names)) => names.iter().filter_map(Value::as_str).collect(),
            name => name.and_then(Value::as_str).into_iter().collect(),
        }
    }

    /// Before draft 2019-09, `$ref` hides the keywords beside it.
    pub(super) fn is_only_reference(&self) -> bool {
        self.target.is_some() && !self.is_modern
    }

    pub(super) fn weigh(&self) -> usize {
        let dependents = self.dependent_required.iter();
        let texts = (self.values.iter().chain(&self.constant).flatten().chain(&self.required))
            .chain(dependents.flat_map(|(name, names)| names.iter().chain([name])))
            .chain(self.maps.values().flat_map(BTreeMap::keys))
            .map(String::as_str)
            .chain(self.scalars.values().filter_map(Value::as_str));
        let listed: usize = self.lists.values().map(Vec::len).sum();
        1 + listed + texts.map(|text| 1 + text.len() / 32).sum::<usize>()
    }
}
