//! Validates values with `boon`, after a dry run that bounds its stack and time.

use boon::{Draft, SchemaIndex, Schemas};
use serde_json::Value;

use super::graph::{Graph, Node, NodeId, ROOT_URL};
use super::metaschema::{draft_of, first_cause, offline_compiler};
use super::pattern::Patterns;
use crate::error::{Result, SchemaError, invalid};
use crate::limits::{Budget, deeper};

/// `boon` compiles in time that is quadratic in this.
const MAX_SUBSCHEMAS: usize = 10_000;
const PATTERN_STEPS: usize = 4_000_000;
const MIN_STEPS: usize = 100_000;
const STEPS_PER_BYTE: usize = 32;

pub(super) struct Validator {
    schemas: Schemas,
    root: SchemaIndex,
    patterns: Patterns,
}

impl Validator {
    pub(super) fn compile(graph: &Graph) -> Result<Self> {
        if graph.nodes.len() > MAX_SUBSCHEMAS {
            return Err(invalid!("cannot validate with more than {MAX_SUBSCHEMAS} subschemas"));
        }
        if graph.refers_to_metaschema {
            return Err(invalid!("cannot validate with a $ref to a metaschema"));
        }
        let patterns = compile_patterns(graph)?;
        let mut compiler = offline_compiler();
        compiler.set_default_draft(graph.implied_draft.unwrap_or(Draft::V7));
        let urls = graph.urls.iter().map(|(url, index)| (url.as_str(), *index));
        for (url, index) in urls.chain([(ROOT_URL, 0)]) {
            let mut document = graph.documents[index].clone();
            if let Value::Object(keywords) = &mut document {
                keywords.retain(|k, v| k != "$schema" || v.as_str().and_then(draft_of).is_some());
            }
            compiler.add_resource(url, document).map_err(SchemaError::new)?;
        }
        let mut schemas = Schemas::new();
        let root = compiler.compile(ROOT_URL, &mut schemas);
        let root = root.map_err(|error| invalid!("cannot validate with this schema: {error:#}"))?;
        Ok(Self { schemas, root, patterns })
    }

    pub(super) fn validate(&self, graph: &Graph, value: &Value, json_bytes: usize) -> Result<()> {
        let budget = Budget::new(MIN_STEPS + json_bytes * STEPS_PER_BYTE);
        DryRun { graph, patterns: &self.patterns, budget }.visit(0, value, 0)?;
        self.schemas.validate(value, self.root).map_err(|error| first_cause(&error))
    }
}

fn pattern_of(node: &Node) -> Option<&str> {
    node.scalars.get("pattern").and_then(Value::as_str)
}

fn compile_patterns(graph: &Graph) -> Result<Patterns> {
    let (mut all, mut budget) = (Patterns::default(), Budget::new(PATTERN_STEPS));
    for node in &graph.nodes {
        let keys = node.map("patternProperties").keys().map(String::as_str);
        for pattern in keys.chain(pattern_of(node)) {
            // `boon` compiles a pattern once for each use, so each use is counted.
            if !Patterns::default().add(pattern, &mut budget) || !all.add(pattern, &mut budget) {
                return Err(invalid!(
                    "cannot validate with the pattern {pattern:.80}: it looks around, has flags \
                     or back-references, or the schema's patterns are too large"
                ));
            }
        }
    }
    Ok(all)
}

/// Visits every pair of a subschema and a part of the value that validation could visit.
struct DryRun<'a> {
    graph: &'a Graph,
    patterns: &'a Patterns,
    budget: Budget,
}

impl DryRun<'_> {
    fn visit(&mut self, id: NodeId, value: &Value, depth: usize) -> Result<()> {
        let (graph, depth) = (self.graph, deeper(depth)?);
        let node = &graph.nodes[id];
        self.budget.spend(1 + node.weight / 16)?;
        let anchors = if node.is_dynamic { graph.dynamic_anchors.as_slice() } else { &[] };
        let in_place = (["not", "if", "then", "else"].into_iter().filter_map(|k| node.one(k)))
            .chain(["allOf", "anyOf", "oneOf"].into_iter().flat_map(|k| node.list(k)).copied())
            .chain(node.map("dependentSchemas").values().copied())
            .chain(anchors.iter().copied().filter(|anchor| Some(*anchor) != node.target))
            .chain(node.target);
        for child in in_place {
            self.visit(child, value, depth)?;
        }
        match value {
            Value::Object(members) => {
                members.iter().try_for_each(|(key, value)| self.member(node, key, value, depth))
            }
            Value::Array(items) => self.items(node, items, depth),
            Value::String(text) => {
                if let Some(pattern) = pattern_of(node) {
                    self.patterns.matches(pattern, text, &mut self.budget);
                }
                self.budget.spend(text.len() / 64)
            }
            _ => Ok(()),
        }
    }

    fn member(&mut self, node: &Node, key: &str, value: &Value, depth: usize) -> Result<()> {
        self.budget.spend(1)?;
        let mut children: Vec<_> = node.map("properties").get(key).copied().into_iter().collect();
        for (pattern, child) in node.map("patternProperties") {
            if self.patterns.matches(pattern, key, &mut self.budget) {
                children.push(*child);
            }
        }
        if children.is_empty() {
            let rest = node.one("additionalProperties");
            children.extend(rest.or(node.one("unevaluatedProperties")));
        }
        if let Some(names) = node.one("propertyNames") {
            self.visit(names, &key.into(), depth)?;
        }
        children.into_iter().try_for_each(|child| self.visit(child, value, depth))
    }

    fn items(&mut self, node: &Node, items: &[Value], depth: usize) -> Result<()> {
        self.budget.spend(items.len())?;
        for (index, item) in items.iter().enumerate() {
            let own = node.list("prefixItems").get(index).copied();
            let own = own.or(node.one("items")).or(node.one("unevaluatedItems"));
            for child in own.into_iter().chain(node.one("contains")) {
                self.visit(child, item, depth)?;
            }
        }
        Ok(())
    }
}
