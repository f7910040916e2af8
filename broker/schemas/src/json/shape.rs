//! Sorts subschemas into the kinds that Confluent's registry compares with each other.
//!
//! A list of types is an `anyOf`. A subschema with keywords of several kinds, such as `type` and
//! `enum`, is an `allOf` of one part for each.

use std::collections::BTreeSet;

use serde_json::Value;

use super::graph::{Graph, Node, NodeId};

/// An index into [`Shapes`]. The first are the shapes of the graph's nodes.
pub(super) type ShapeId = usize;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Combinator {
    All,
    Any,
    One,
}

pub(super) enum Shape<'a> {
    Anything,
    Nothing,
    Reference(ShapeId),
    Null,
    Boolean,
    Values(&'a BTreeSet<String>, &'a Node),
    String(&'a Node),
    Number { node: &'a Node, is_integer: bool },
    Object(&'a Node),
    Array(&'a Node),
    Not(ShapeId),
    Conditional,
    Combined(Combinator, Vec<ShapeId>),
}

/// The keywords that imply a type where none is stated.
const IMPLIED: [(&str, &[&str]); 4] = [
    ("array", &["items", "prefixItems", "minItems", "maxItems", "uniqueItems", "contains"]),
    (
        "object",
        &[
            "properties",
            "patternProperties",
            "additionalProperties",
            "propertyNames",
            "dependentSchemas",
            "minProperties",
            "maxProperties",
        ],
    ),
    ("number", &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    ("string", &["minLength", "maxLength", "pattern", "format"]),
];

impl Combinator {
    pub(super) fn keyword(self) -> &'static str {
        match self {
            Self::All => "allOf",
            Self::Any => "anyOf",
            Self::One => "oneOf",
        }
    }
}

impl<'a> Shape<'a> {
    fn typed(name: &str, node: &'a Node) -> Self {
        match name {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "string" => Self::String(node),
            "object" => Self::Object(node),
            "array" => Self::Array(node),
            _ => Self::Number { node, is_integer: name == "integer" },
        }
    }

    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Anything => "any value",
            Self::Nothing => "no value",
            Self::Reference(_) => "$ref",
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Values(..) => "enum",
            Self::String(_) => "string",
            Self::Number { is_integer: true, .. } => "integer",
            Self::Number { .. } => "number",
            Self::Object(_) => "object",
            Self::Array(_) => "array",
            Self::Not(_) => "not",
            Self::Conditional => "if",
            Self::Combined(combinator, _) => combinator.keyword(),
        }
    }

    pub(super) fn weight(&self) -> usize {
        match self {
            Self::Values(_, node) | Self::String(node) | Self::Object(node) | Self::Array(node) => {
                node.weight
            }
            Self::Combined(_, parts) => parts.len(),
            _ => 1,
        }
    }
}

pub(super) struct Shapes<'a> {
    graph: &'a Graph,
    shapes: Vec<Shape<'a>>,
}

impl<'a> Shapes<'a> {
    pub(super) fn of(graph: &'a Graph) -> Self {
        let shapes = graph.nodes.iter().map(|_| Shape::Anything).collect();
        let mut all = Self { graph, shapes };
        for (id, node) in graph.nodes.iter().enumerate() {
            let parts = all.parts(node);
            all.shapes[id] = all.combine(Combinator::All, parts);
        }
        all
    }

    /// The shape that `id` stands for, after its references.
    pub(super) fn get(&self, mut id: ShapeId) -> (ShapeId, &Shape<'a>) {
        while let Shape::Reference(target) = self.shapes[id] {
            id = target;
        }
        (id, &self.shapes[id])
    }

    pub(super) fn has_default(&self, id: NodeId) -> bool {
        let nodes = &self.graph.nodes;
        std::iter::successors(Some(id), |id| nodes[*id].target).any(|id| nodes[id].has_default)
    }

    fn combine(&mut self, combinator: Combinator, mut parts: Vec<Shape<'a>>) -> Shape<'a> {
        if parts.len() <= 1 {
            return parts.pop().unwrap_or(Shape::Anything);
        }
        let first = self.shapes.len();
        self.shapes.extend(parts);
        Shape::Combined(combinator, (first..self.shapes.len()).collect())
    }

    fn parts(&mut self, node: &'a Node) -> Vec<Shape<'a>> {
        let mut parts: Vec<_> = node.target.map(Shape::Reference).into_iter().collect();
        parts.extend(node.is_false.then_some(Shape::Nothing));
        if node.is_only_reference {
            return parts;
        }
        parts.extend(node.values.as_ref().map(|values| Shape::Values(values, node)));
        for combinator in [Combinator::All, Combinator::Any, Combinator::One] {
            let list = node.lists.get(combinator.keyword());
            parts.extend(list.map(|list| Shape::Combined(combinator, list.clone())));
        }
        parts.extend(node.one("not").map(Shape::Not));
        parts.extend(node.has("if").then_some(Shape::Conditional));
        match node.scalars.get("type") {
            Some(Value::String(name)) => parts.push(Shape::typed(name, node)),
            Some(Value::Array(names)) => {
                let types = names.iter().filter_map(Value::as_str).map(|n| Shape::typed(n, node));
                parts.push(self.combine(Combinator::Any, types.collect()));
            }
            _ => parts.extend(implied_types(node).map(|name| Shape::typed(name, node))),
        }
        parts
    }
}

fn implied_types(node: &Node) -> impl Iterator<Item = &'static str> {
    let requires = !node.required.is_empty() || !node.dependent_required.is_empty();
    IMPLIED.into_iter().filter_map(move |(name, keywords)| {
        (keywords.iter().any(|k| node.has(k)) || (requires && name == "object")).then_some(name)
    })
}
