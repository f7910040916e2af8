//! A JSON Schema as columns, and JSON as cells. A value without one fixed type stays JSON text.

use serde_json::Value;

use super::JsonSchema;
use super::graph::{Graph, Node, NodeId};
use crate::columns::{Cell, CellCount, Column, ColumnType, Expansion, Primitive};
use crate::datum::{self, Datum};
use crate::error::{Result, invalid};
use crate::limits::MAX_DECLARATION_DEPTH;

/// The column for the members of an object that its schema allows but does not name.
const UNDECLARED: &str = "_undeclared";

/// How to read one value.
pub(crate) enum Plan {
    Boolean,
    Long,
    Double,
    String,
    Json,
    List(Box<Plan>),
    Map(Box<Plan>),
    /// The properties in the order of their names, and whether others are allowed.
    Object(Vec<(String, Plan)>, bool),
}

type Planned = Result<(ColumnType, Plan)>;

pub(crate) fn plan(schema: &JsonSchema) -> Planned {
    plan_node(&schema.graph, Some(0), &mut Expansion::default())
}

fn plan_node(graph: &Graph, id: Option<NodeId>, expansion: &mut Expansion<NodeId>) -> Planned {
    expansion.count_column()?;
    let json = || (Primitive::String.into(), Plan::Json);
    let id = id.map(|id| follow(graph, id)).filter(|id| !expansion.is_opaque(id));
    let Some((id, node)) = id.map(|id| (id, &graph.nodes[id])) else { return Ok(json()) };
    expansion.parents.push(id);
    let planned = match single_type(node) {
        Some("boolean") => (Primitive::Boolean.into(), Plan::Boolean),
        Some("integer") => (Primitive::Long.into(), Plan::Long),
        Some("number") => (Primitive::Double.into(), Plan::Double),
        Some("string") => (Primitive::String.into(), Plan::String),
        Some("array") if node.list("prefixItems").is_empty() => {
            let (ty, plan) = plan_node(graph, node.one("items"), expansion)?;
            (ColumnType::List(ty.into()), Plan::List(plan.into()))
        }
        Some("object") if !node.map("properties").is_empty() => object(graph, node, expansion)?,
        Some("object") if is_map(graph, node) => {
            let (ty, plan) = plan_node(graph, node.one("additionalProperties"), expansion)?;
            (ColumnType::Map(Primitive::String, ty.into()), Plan::Map(plan.into()))
        }
        _ => json(),
    };
    expansion.parents.pop();
    Ok(planned)
}

/// Follows references, and combinations of one schema with null.
fn follow(graph: &Graph, mut id: NodeId) -> NodeId {
    for _ in 0..MAX_DECLARATION_DEPTH {
        let node = &graph.nodes[id];
        let parts = ["oneOf", "anyOf", "allOf"].into_iter().flat_map(|keyword| node.list(keyword));
        let parts = parts.copied().filter(|part| graph.nodes[*part].types() != ["null"]);
        let parts: Vec<NodeId> = node.target.into_iter().chain(parts).collect();
        id = match (node.target, &parts[..]) {
            (Some(target), _) if node.is_only_reference() => target,
            (_, [part]) if single_type(node).is_none() => *part,
            _ => break,
        };
    }
    id
}

/// Returns the one type that a value has unless it is null.
fn single_type(node: &Node) -> Option<&str> {
    let mut types = node.types();
    types.retain(|name| *name != "null");
    let mut values = node.values.iter().chain(&node.constant).flatten().peekable();
    match types[..] {
        [name] => Some(name),
        ["integer", "number"] | ["number", "integer"] => Some("number"),
        [] if !node.map("properties").is_empty() => Some("object"),
        [] if values.peek().is_some() => {
            values.all(|json| json.starts_with('"') || json == "null").then_some("string")
        }
        _ => None,
    }
}

fn is_map(graph: &Graph, node: &Node) -> bool {
    let values = node.one("additionalProperties");
    node.map("patternProperties").is_empty()
        && values.is_some_and(|values| graph.nodes[values].literal.is_none())
}

fn object(graph: &Graph, node: &Node, expansion: &mut Expansion<NodeId>) -> Planned {
    let (mut columns, mut plans) = (Vec::new(), Vec::new());
    for (name, id) in node.map("properties") {
        let (ty, plan) = plan_node(graph, Some(*id), expansion)?;
        columns.push(Column::new(name, ty));
        plans.push((name.clone(), plan));
    }
    let others = node.one("additionalProperties").and_then(|id| graph.nodes[id].literal);
    let is_open = others != Some(false) || !node.map("patternProperties").is_empty();
    columns.extend(is_open.then(|| Column::new(UNDECLARED, Primitive::String)));
    Ok((ColumnType::Struct(columns), Plan::Object(plans, is_open)))
}

pub(crate) fn read(plan: &Plan, payload: &[u8]) -> Result<Cell<'static>> {
    let text = str::from_utf8(payload).map_err(|_| invalid!("the payload is not UTF-8"))?;
    cell(plan, Datum::parse(text)?, &mut CellCount::default())
}

fn cell(plan: &Plan, value: Datum<'_>, count: &mut CellCount) -> Result<Cell<'static>> {
    count.add(1)?;
    Ok(match (plan, value) {
        (_, Datum::Null) => Cell::Null,
        (Plan::Json, value) => Cell::text(text(&value)),
        (Plan::Boolean, Datum::Bool(value)) => Cell::Boolean(value),
        (Plan::String, Datum::String(value)) => Cell::text(value),
        (Plan::Long, Datum::Number(digits)) => {
            let number = datum::integer(&digits).and_then(|number| number.try_into().ok());
            Cell::Long(number.ok_or_else(|| invalid!("{digits:.80} is no integer of 64 bits"))?)
        }
        (Plan::Double, Datum::Number(digits)) => {
            Cell::Double(digits.parse().map_err(|_| invalid!("{digits:.80} is no number"))?)
        }
        (Plan::List(items), Datum::Array(values)) => {
            let cells = values.into_iter().map(|value| cell(items, value, count));
            Cell::Items(cells.collect::<Result<_>>()?)
        }
        (Plan::Map(values), Datum::Object(members)) => {
            let mut cells = Vec::new();
            for (key, value) in members {
                cells.extend([Cell::text(key), cell(values, value, count)?]);
            }
            Cell::Items(cells)
        }
        (Plan::Object(properties, is_open), Datum::Object(mut members)) => {
            let mut cells = Vec::with_capacity(properties.len() + 1);
            for (name, plan) in properties {
                let value = members.remove(name).unwrap_or(Datum::Null);
                cells.push(cell(plan, value, count).map_err(|error| error.within(name))?);
            }
            match (members.keys().next(), is_open) {
                (Some(name), false) => {
                    return Err(invalid!("the schema does not allow {name:.80}"));
                }
                (Some(_), true) => cells.push(Cell::text(text(&Datum::Object(members)))),
                (None, true) => cells.push(Cell::Null),
                (None, false) => {}
            }
            Cell::Items(cells)
        }
        (_, value) => return Err(invalid!("the schema does not allow {value} here")),
    })
}

/// Returns compact JSON whose numbers keep their digits.
fn text(value: &Datum<'_>) -> String {
    let quoted = |text: &str| Value::from(text).to_string();
    match value {
        Datum::Null => "null".into(),
        Datum::Bool(value) => value.to_string(),
        Datum::Number(digits) => digits.to_string(),
        Datum::String(value) => quoted(value),
        Datum::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(text)).join(",")),
        Datum::Object(members) => {
            let members = members.iter().map(|(key, value)| quoted(key) + ":" + &text(value));
            format!("{{{}}}", Vec::from_iter(members).join(","))
        }
    }
}
