//! Sorts subschemas into the kinds that Confluent's registry compares with each other.
//!
//! A list of types is an `anyOf`. A subschema with keywords of several kinds, such as `type` and
//! `enum`, is an `allOf` of one part for each.

use std::collections::BTreeSet;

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
    Constant(&'a BTreeSet<String>, &'a Node),
    String(&'a Node),
    Number { node: &'a Node, is_integer: bool },
    Object(&'a Node),
    Array(&'a Node),
    Not(ShapeId),
    Conditional(&'a Node),
    Combined(Combinator, Vec<ShapeId>),
}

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
            Self::Constant(..) => "const",
            Self::String(_) => "string",
            Self::Number { is_integer: true, .. } => "integer",
            Self::Number { .. } => "number",
            Self::Object(_) => "object",
            Self::Array(_) => "array",
            Self::Not(_) => "not",
            Self::Conditional(_) => "if",
            Self::Combined(combinator, _) => combinator.keyword(),
        }
    }

    pub(super) fn weight(&self) -> usize {
        match self {
            Self::Values(_, node)
            | Self::Constant(_, node)
            | Self::String(node)
            | Self::Object(node)
            | Self::Array(node) => node.weight,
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

    /// The subschema behind a shape, unless the shape is one of its parts.
    pub(super) fn node(&self, id: ShapeId) -> Option<&'a Node> {
        self.graph.nodes.get(id)
    }

    /// The subschema `id`, or what it refers to if that hides its own keywords.
    pub(super) fn constraints(&self, id: NodeId) -> &'a Node {
        let mut node = &self.graph.nodes[id];
        while let Some(target) = node.target.filter(|_| node.is_only_reference()) {
            node = &self.graph.nodes[target];
        }
        node
    }

    /// As in Confluent's registry, a default behind a `$ref` does not count.
    pub(super) fn has_default(&self, id: NodeId) -> bool {
        self.graph.nodes[id].has_default
    }

    /// `parts` without those that repeat an earlier one.
    pub(super) fn distinct(&self, parts: &[ShapeId]) -> Vec<ShapeId> {
        let is_first = |id: &ShapeId| self.node(*id).is_none_or(|node| !node.is_repeated);
        parts.iter().copied().filter(is_first).collect()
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
        parts.extend((node.literal == Some(false)).then_some(Shape::Nothing));
        if node.is_only_reference() {
            return parts;
        }
        parts.extend(node.values.as_ref().map(|values| Shape::Values(values, node)));
        parts.extend(node.constant.as_ref().map(|value| Shape::Constant(value, node)));
        for combinator in [Combinator::All, Combinator::Any, Combinator::One] {
            let list = node.lists.get(combinator.keyword());
            parts.extend(list.map(|list| Shape::Combined(combinator, list.clone())));
        }
        parts.extend(node.one("not").map(Shape::Not));
        let is_conditional = ["if", "then", "else"].iter().any(|it| node.one(it).is_some());
        parts.extend(is_conditional.then_some(Shape::Conditional(node)));
        let stated = node.types();
        let types = stated.iter().map(|name| Shape::typed(name, node)).collect();
        if !stated.is_empty() {
            parts.push(self.combine(Combinator::Any, types));
        }
        let is_stated =
            |name| stated.contains(&name) || (name == "number" && stated.contains(&"integer"));
        let implied = node.constrained_types.iter().filter(|name| !is_stated(**name));
        parts.extend(implied.map(|name| Shape::typed(name, node)));
        parts
    }
}
