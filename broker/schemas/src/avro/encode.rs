//! JSON to Avro's binary encoding.
//!
//! A union's value may name its branch, as Avro's JSON encoding does, or stand alone. Then the
//! first branch that fits is taken.

use serde_json::{Map, Value};

use super::model::{Model, NodeId, Record, Type, split_name};
use crate::error::{Result, SchemaError, invalid};
use crate::limits::{Budget, check_payload_size, deeper};
use crate::varint::write_zigzag;

/// Defaults and the branches of unions may multiply the work by this much.
const STEPS_PER_BYTE: usize = 16;
const MIN_STEPS: usize = 200_000;

pub(super) fn encode(model: &Model, value: &Value, json_bytes: usize) -> Result<Vec<u8>> {
    let root = &model.nodes[model.root].ty;
    // Confluent's serializers write a schema of plain bytes without a length.
    if matches!(root, Type::Bytes) {
        return latin1(value).ok_or_else(|| expected("bytes", value));
    }
    let budget = Budget::new(MIN_STEPS + json_bytes * STEPS_PER_BYTE);
    let mut encoder = Encoder { model, out: Vec::new(), budget };
    encoder.value(model.root, value, 0)?;
    check_payload_size(encoder.out.len())?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    model: &'a Model,
    out: Vec<u8>,
    budget: Budget,
}

impl Encoder<'_> {
    fn value(&mut self, id: NodeId, value: &Value, depth: usize) -> Result<()> {
        self.budget.spend(1 + value.as_str().map_or(0, |text| text.len() / 16))?;
        check_payload_size(self.out.len())?;
        let node = &self.model.nodes[id];
        match (&node.ty, value) {
            (Type::Union(branches), _) => self.union(branches, value, depth),
            (Type::Record(record), Value::Object(members)) => {
                self.record(record, members, deeper(depth)?)
            }
            (Type::Array(items), Value::Array(values)) => {
                self.block(*items, values.iter().map(|value| (None, value)), deeper(depth)?)
            }
            (Type::Map(values), Value::Object(members)) => {
                self.block(*values, members.iter().map(|(k, v)| (Some(k), v)), deeper(depth)?)
            }
            (ty, _) => self.scalar(ty, value).ok_or_else(|| expected(node.label(), value)),
        }
    }

    fn scalar(&mut self, ty: &Type, value: &Value) -> Option<()> {
        match ty {
            Type::Null => value.as_null()?,
            Type::Boolean => self.out.push(value.as_bool()?.into()),
            Type::Int => write_zigzag(i32::try_from(value.as_i64()?).ok()?.into(), &mut self.out),
            Type::Long => write_zigzag(value.as_i64()?, &mut self.out),
            Type::Float => {
                let number = float(value).filter(|n| (*n as f32).is_finite() == n.is_finite())?;
                self.out.extend((number as f32).to_le_bytes());
            }
            Type::Double => self.out.extend(float(value)?.to_le_bytes()),
            Type::Bytes => self.sized(&latin1(value)?),
            Type::String => self.sized(value.as_str()?.as_bytes()),
            Type::Fixed(size) => {
                self.out.extend(latin1(value).filter(|bytes| bytes.len() == *size as usize)?);
            }
            Type::Enum(enumeration) => self.count(*enumeration.positions.get(value.as_str()?)?),
            _ => return None,
        }
        Some(())
    }

    fn count(&mut self, count: usize) {
        write_zigzag(count as i64, &mut self.out);
    }

    fn sized(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn block<'v>(
        &mut self,
        ty: NodeId,
        entries: impl ExactSizeIterator<Item = (Option<&'v String>, &'v Value)>,
        depth: usize,
    ) -> Result<()> {
        if entries.len() > 0 {
            self.count(entries.len());
        }
        for (index, (key, value)) in entries.enumerate() {
            if let Some(key) = key {
                self.budget.spend(key.len() / 16)?;
                self.sized(key.as_bytes());
            }
            self.value(ty, value, depth).map_err(|error| match key {
                Some(key) => error.within(format_args!("{key:.80}")),
                None => error.within(format_args!("item {index}")),
            })?;
        }
        self.count(0);
        Ok(())
    }

    fn record(
        &mut self,
        record: &Record,
        members: &Map<String, Value>,
        depth: usize,
    ) -> Result<()> {
        self.budget.spend(members.len())?;
        if let Some(unknown) = members.keys().find(|key| !record.positions.contains_key(*key)) {
            return Err(invalid!("the schema has no field {unknown:.80}"));
        }
        for field in &record.fields {
            let written = match (members.get(&field.name), &field.default) {
                (Some(value), _) => self.value(field.ty, value, depth),
                (None, Some(default)) => {
                    self.budget.spend(default.to_string().len() / 4)?;
                    self.value(field.ty, &default.to_value(), depth)
                }
                (None, None) => Err(invalid!("the field is missing and has no default")),
            };
            written.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    fn union(&mut self, branches: &[NodeId], value: &Value, depth: usize) -> Result<()> {
        self.budget.spend(branches.len())?;
        let model = self.model;
        let label = |index: usize| model.nodes[branches[index]].label();
        let wrapped = value.as_object().filter(|o| o.len() == 1).and_then(|o| o.iter().next());
        let named = wrapped.and_then(|(name, inner)| {
            let exact = (0..branches.len()).find(|index| label(*index) == name);
            let short = || (0..branches.len()).find(|index| split_name(label(*index)).1 == name);
            exact.or_else(short).map(|index| (index, inner))
        });
        let start = self.out.len();
        let mut errors = Vec::new();
        for (index, value) in named.into_iter().chain((0..branches.len()).map(|at| (at, value))) {
            let ty = &model.nodes[branches[index]].ty;
            // Only a reference can hold a union in a union, which Avro forbids.
            if matches!(ty, Type::Union(_)) || (matches!(ty, Type::Null) && !value.is_null()) {
                continue;
            }
            self.count(index);
            match self.value(branches[index], value, depth) {
                Err(error) if !self.budget.is_spent() => errors.push(error),
                result => return result,
            }
            self.out.truncate(start);
        }
        if !errors.is_empty() && (named.is_some() || errors.len() == 1) {
            return Err(errors.swap_remove(0));
        }
        let labels: Vec<_> = (0..branches.len().min(10)).map(label).collect();
        Err(expected(&format!("one of [{}]", labels.join(", ")), value))
    }
}

fn expected(what: &str, found: &Value) -> SchemaError {
    match found {
        Value::Array(_) => invalid!("expected {what}, found an array"),
        Value::Object(_) => invalid!("expected {what}, found an object"),
        Value::String(text) => invalid!("expected {what}, found \"{text:.80}\""),
        _ => invalid!("expected {what}, found {found}"),
    }
}

fn float(value: &Value) -> Option<f64> {
    match value.as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("Infinity") => Some(f64::INFINITY),
        Some("-Infinity") => Some(f64::NEG_INFINITY),
        _ => value.as_f64(),
    }
}

fn latin1(value: &Value) -> Option<Vec<u8>> {
    value.as_str()?.chars().map(|c| u8::try_from(c).ok()).collect()
}
