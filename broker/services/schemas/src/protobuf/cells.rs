//! Protobuf's messages as columns and cells.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::{Protobuf, clashes, payload};
use crate::columns::{Cell, CellCount, Column, ColumnType, Expansion, Mapping, Primitive};
use crate::connect::Semantic;
use crate::error::{Result, SchemaError, invalid};
use crate::limits::{MAX_PAYLOAD_BYTES, Output};

/// The digits of the largest `uint64`.
const UINT64: Primitive = Primitive::Decimal { precision: 20, scale: 0 };

pub(crate) struct Plan {
    message: MessageDescriptor,
    shape: Shape,
}

impl Plan {
    pub(crate) fn name(&self) -> &str {
        self.message.full_name()
    }
}

/// What becomes of a field's value, or of each item or map value.
enum Shape {
    Scalar,
    Timestamp,
    /// A message such as `google.protobuf.Int32Value`.
    Wrapper(FieldDescriptor),
    /// A message without fields, which no struct can hold.
    Present,
    Struct(Vec<(FieldDescriptor, Shape)>),
    Semantic(Box<Shape>, Semantic),
    Json,
}

type Planned = Result<(ColumnType, Shape)>;

/// Returns the length of the message indexes at the start of `payload`.
pub(crate) fn indexes_len(payload: &[u8]) -> Result<usize> {
    let mut rest = payload;
    payload::read_indexes(&mut rest)?;
    Ok(payload.len() - rest.len())
}

pub(crate) fn plan(
    schema: &Protobuf,
    mut indexes: &[u8],
    mapping: Mapping,
) -> Result<(ColumnType, Plan)> {
    let indexes = payload::read_indexes(&mut indexes)?;
    let messages = schema.implicit.messages_at(&schema.indexed_file(), &indexes);
    let message = messages.into_iter().next().ok_or_else(payload::no_message)?;
    let (ty, shape) = plan_message(&message, mapping, &mut Expansion::default())?;
    Ok((ty, Plan { message, shape }))
}

fn plan_message(
    message: &MessageDescriptor,
    mapping: Mapping,
    expansion: &mut Expansion<String>,
) -> Planned {
    let name = message.full_name().to_owned();
    match (name.strip_prefix("google.protobuf."), message.get_field(1)) {
        (Some("Timestamp"), _) => return Ok((Primitive::TimestampUtc.into(), Shape::Timestamp)),
        (Some("Struct" | "Value" | "ListValue"), _) => return Ok(json()),
        (Some(known), Some(field)) if known.ends_with("Value") && message.fields().len() == 1 => {
            if let Some(primitive) = primitive(&field.kind()).filter(|_| !field.is_list()) {
                return Ok((primitive.into(), Shape::Wrapper(field)));
            }
        }
        _ if message.fields().len() == 0 => {
            return Ok((ColumnType::empty_record(), Shape::Present));
        }
        _ => {}
    }
    if expansion.is_opaque(&name) {
        return Ok(json());
    }
    expansion.parents.push(name);
    let (mut columns, mut fields) = (Vec::new(), Vec::new());
    for field in message.fields() {
        let (ty, shape) = plan_field(&field, mapping, expansion)?;
        let tag = (mapping != Mapping::First).then(|| (message.full_name().into(), field.number()));
        columns.push(Column { tag, ..Column::new(clashes::declared_name(&field), ty) });
        fields.push((field, shape));
    }
    expansion.parents.pop();
    let (ty, shape) = (ColumnType::Struct(columns), Shape::Struct(fields));
    Ok(match Semantic::of(message.full_name(), &ty).filter(|_| mapping != Mapping::First) {
        Some((column, semantic)) => (column.into(), Shape::Semantic(shape.into(), semantic)),
        None => (ty, shape),
    })
}

fn json() -> (ColumnType, Shape) {
    (Primitive::String.into(), Shape::Json)
}

fn plan_field(
    field: &FieldDescriptor,
    mapping: Mapping,
    expansion: &mut Expansion<String>,
) -> Planned {
    expansion.count_column()?;
    let (ty, shape) = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let key = primitive(&entry.map_entry_key_field().kind());
            let key = key.ok_or_else(|| invalid!("{} has messages as keys", field.name()))?;
            let (ty, shape) = plan_field(&entry.map_entry_value_field(), mapping, expansion)?;
            return Ok((ColumnType::Map(key, ty.into()), shape));
        }
        Kind::Message(message) => plan_message(&message, mapping, expansion)?,
        kind => (primitive(&kind).expect("it is no message").into(), Shape::Scalar),
    };
    Ok((if field.is_list() { ColumnType::List(ty.into()) } else { ty }, shape))
}

fn primitive(kind: &Kind) -> Option<Primitive> {
    Some(match kind {
        Kind::Bool => Primitive::Boolean,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Primitive::Int,
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => {
            Primitive::Long
        }
        Kind::Uint64 | Kind::Fixed64 => UINT64,
        Kind::Float => Primitive::Float,
        Kind::Double => Primitive::Double,
        Kind::String | Kind::Enum(_) => Primitive::String,
        Kind::Bytes => Primitive::Binary,
        Kind::Message(_) => return None,
    })
}

/// Also returns whether a cell lacks digits of a time.
pub(crate) fn read(plan: &Plan, payload: &[u8]) -> Result<(Cell<'static>, bool)> {
    let message = DynamicMessage::decode(plan.message.clone(), payload);
    let mut tally = Tally::default();
    let cell = of_message(&message.map_err(SchemaError::new)?, &plan.shape, &mut tally)?;
    Ok((cell, tally.is_lossy))
}

/// What is known of the cells of one record so far.
#[derive(Default)]
struct Tally {
    cells: CellCount,
    is_lossy: bool,
}

fn of_message(message: &DynamicMessage, shape: &Shape, tally: &mut Tally) -> Result<Cell<'static>> {
    match shape {
        Shape::Struct(fields) => {
            tally.cells.add(fields.len())?;
            let cell = |(field, shape): &(FieldDescriptor, Shape)| {
                if field.supports_presence() && !message.has_field(field) {
                    return Ok(Cell::Null);
                }
                of_value(&message.get_field(field), field, shape, tally)
            };
            fields.iter().map(cell).collect::<Result<_>>().map(Cell::Items)
        }
        Shape::Semantic(shape, semantic) => semantic.apply(&of_message(message, shape, tally)?),
        Shape::Timestamp => timestamp(message, tally),
        Shape::Wrapper(field) => of_value(&message.get_field(field), field, &Shape::Scalar, tally),
        Shape::Present => Ok(Cell::empty_record()),
        Shape::Json | Shape::Scalar => {
            let mut out = Output::new(MAX_PAYLOAD_BYTES);
            payload::write_json(message, &mut out)?;
            out.finish().map(Cell::text)
        }
    }
}

fn timestamp(message: &DynamicMessage, tally: &mut Tally) -> Result<Cell<'static>> {
    let seconds = message.get_field_by_number(1).and_then(|value| value.as_i64()).unwrap_or(0);
    let nanos = message.get_field_by_number(2).and_then(|value| value.as_i32()).unwrap_or(0);
    tally.is_lossy |= nanos % 1000 != 0;
    let micros = i128::from(seconds) * 1_000_000 + i128::from(nanos.div_euclid(1000));
    let micros = micros.try_into().map_err(|_| invalid!("{seconds} s is not a valid timestamp"))?;
    Ok(Cell::Long(micros))
}

fn of_value(
    value: &Value,
    field: &FieldDescriptor,
    shape: &Shape,
    tally: &mut Tally,
) -> Result<Cell<'static>> {
    Ok(match value {
        Value::Bool(value) => Cell::Boolean(*value),
        Value::I32(number) => Cell::Long((*number).into()),
        Value::U32(number) => Cell::Long((*number).into()),
        Value::I64(number) => Cell::Long(*number),
        Value::U64(number) => Cell::Decimal((*number).into()),
        Value::F32(number) => Cell::Double((*number).into()),
        Value::F64(number) => Cell::Double(*number),
        Value::String(text) => Cell::text(text),
        Value::Bytes(bytes) => Cell::Bytes(bytes.to_vec().into()),
        Value::EnumNumber(number) => {
            let known = field.kind().as_enum().and_then(|choices| choices.get_value(*number));
            Cell::text(known.map_or_else(|| number.to_string(), |known| known.name().to_owned()))
        }
        Value::Message(message) => of_message(message, shape, tally)?,
        Value::List(items) => {
            tally.cells.add(items.len())?;
            let items = items.iter().map(|item| of_value(item, field, shape, tally));
            Cell::Items(items.collect::<Result<_>>()?)
        }
        Value::Map(entries) => {
            tally.cells.add(entries.len())?;
            let values = field.kind().as_message().map(MessageDescriptor::map_entry_value_field);
            let values = values.expect("a map has entries");
            // The library's order is random.
            let (mut entries, mut cells) = (Vec::from_iter(entries), Vec::new());
            entries.sort_unstable_by_key(|(key, _)| *key);
            for (key, value) in entries {
                cells.push(of_value(&key.clone().into(), field, &Shape::Scalar, tally)?);
                cells.push(of_value(value, &values, shape, tally)?);
            }
            Cell::Items(cells)
        }
    })
}
