//! Avro's types as columns, and its binary encoding as cells.

use std::borrow::Cow;

use super::decimal::Decimal;
use super::logical::{self, Logical, LogicalTypes};
use super::model::{NodeId, Record, Type, split_name};
use super::{Avro, decode};
use crate::columns::{
    Cell, CellCount, Column, ColumnType, Expansion, MAX_PRECISION, Mapping, Primitive,
};
use crate::connect::Semantic;
use crate::error::{Result, invalid};
use crate::scalar::DAY_MICROS;
use crate::varint::{read_zigzag, take};

/// How to read one value.
pub(crate) enum Plan {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    /// Confluent's serializers write a schema of plain bytes without a length.
    Rest,
    String,
    Fixed(u32),
    Enum(Vec<String>),
    /// With the microseconds of its unit.
    Time(i64),
    Timestamp(i64),
    /// Its bytes, and the least value with too many digits.
    Decimal(Box<Plan>, u128),
    UuidText,
    Semantic(Box<Plan>, Semantic),
    /// A record without fields, which no struct can hold.
    Present,
    Record(Vec<Plan>),
    Array(Box<Plan>),
    Map(Box<Plan>),
    /// A union with at most one branch that is not null.
    Optional(Vec<Plan>),
    /// Any other union: a struct with a column for each branch that is not null.
    Union(Vec<(Option<usize>, Plan)>, usize),
    Json(NodeId),
}

type Planned = Result<(ColumnType, Plan)>;

pub(crate) fn plan(avro: &Avro, mapping: Mapping) -> Planned {
    Planner { avro, mapping, expansion: Expansion::default() }.node(avro.0.root)
}

struct Planner<'a> {
    avro: &'a Avro,
    mapping: Mapping,
    expansion: Expansion<NodeId>,
}

impl Planner<'_> {
    fn node(&mut self, id: NodeId) -> Planned {
        let (ty, plan) = self.underlying(id)?;
        let node = &self.avro.0.nodes[id];
        let property = |name: &str| {
            node.attributes.properties.iter().find(|(key, _)| key == name).map(|(_, value)| value)
        };
        let name = property("connect.name").and_then(|name| name.as_str()).unwrap_or(&node.name);
        // Avro's own decimal has no negative scale, and none above its precision.
        let parameters = property("connect.parameters").filter(|_| ty == Primitive::Binary.into());
        let decimal = parameters.and_then(|own| Semantic::of_decimal(name, &own.to_value()));
        let semantic = decimal.or_else(|| Semantic::of(name, &ty));
        Ok(match semantic.filter(|_| self.mapping != Mapping::First) {
            Some((column, semantic)) => (column.into(), Plan::Semantic(plan.into(), semantic)),
            None => (ty, plan),
        })
    }

    fn underlying(&mut self, id: NodeId) -> Planned {
        self.expansion.count_column()?;
        if let Some((primitive, plan)) = self.logical(id).or_else(|| self.primitive(id)) {
            return Ok((primitive.into(), plan));
        }
        if self.expansion.is_opaque(&id) {
            return Ok((Primitive::String.into(), Plan::Json(id)));
        }
        self.expansion.parents.push(id);
        let planned = match &self.avro.0.nodes[id].ty {
            Type::Record(record) if record.fields.is_empty() => {
                (ColumnType::empty_record(), Plan::Present)
            }
            Type::Record(record) => self.record(record)?,
            Type::Union(branches) => self.union(branches)?,
            Type::Array(items) => {
                let (ty, plan) = self.node(*items)?;
                (ColumnType::List(ty.into()), Plan::Array(plan.into()))
            }
            Type::Map(values) => {
                let (ty, plan) = self.node(*values)?;
                (ColumnType::Map(Primitive::String, ty.into()), Plan::Map(plan.into()))
            }
            _ => unreachable!("every other type is a primitive"),
        };
        self.expansion.parents.pop();
        Ok(planned)
    }

    fn primitive(&self, id: NodeId) -> Option<(Primitive, Plan)> {
        Some(match &self.avro.0.nodes[id].ty {
            Type::Null => (Primitive::String, Plan::Null),
            Type::Boolean => (Primitive::Boolean, Plan::Boolean),
            Type::Int => (Primitive::Int, Plan::Int),
            Type::Long => (Primitive::Long, Plan::Long),
            Type::Float => (Primitive::Float, Plan::Float),
            Type::Double => (Primitive::Double, Plan::Double),
            Type::Bytes if id == self.avro.0.root => (Primitive::Binary, Plan::Rest),
            Type::Bytes => (Primitive::Binary, Plan::Bytes),
            Type::String => (Primitive::String, Plan::String),
            Type::Fixed(0) => (Primitive::Binary, Plan::Fixed(0)),
            Type::Fixed(size) => (Primitive::Fixed(*size), Plan::Fixed(*size)),
            Type::Enum(choices) => (Primitive::String, Plan::Enum(choices.symbols.clone())),
            Type::Array(_) | Type::Map(_) | Type::Union(_) | Type::Record(_) => return None,
        })
    }

    /// Nanoseconds and durations have no column type, so they keep their underlying one.
    fn logical(&self, id: NodeId) -> Option<(Primitive, Plan)> {
        let micros = |nanoseconds: i128| (nanoseconds / 1000) as i64;
        Some(match self.avro.1[id]? {
            Logical::Decimal(Decimal::Scaled { precision, scale, .. })
                if precision <= MAX_PRECISION.into() =>
            {
                let plan =
                    Plan::Decimal(self.primitive(id)?.1.into(), 10u128.pow(precision as u32));
                (Primitive::Decimal { precision: precision as u8, scale: scale as u8 }, plan)
            }
            Logical::Decimal(_) => (Primitive::String, Plan::Json(id)),
            Logical::Uuid { is_fixed: true } => (Primitive::Uuid, Plan::Fixed(16)),
            Logical::Uuid { is_fixed: false } => (Primitive::Uuid, Plan::UuidText),
            Logical::Date => (Primitive::Date, Plan::Int),
            Logical::Time { unit } => (Primitive::Time, Plan::Time(micros(unit))),
            Logical::Timestamp { unit: 1, .. } | Logical::Duration => return None,
            Logical::Timestamp { unit, is_local } => {
                let ty = if is_local { Primitive::Timestamp } else { Primitive::TimestampUtc };
                (ty, Plan::Timestamp(micros(unit)))
            }
        })
    }

    fn record(&mut self, record: &Record) -> Planned {
        let (mut columns, mut plans) = (Vec::new(), Vec::new());
        for field in &record.fields {
            let (ty, plan) = self.node(field.ty)?;
            let aliases = field.attributes.aliases.clone();
            columns.push(Column { aliases, ..Column::new(&field.name, ty) });
            plans.push(plan);
        }
        Ok((ColumnType::Struct(columns), Plan::Record(plans)))
    }

    fn union(&mut self, branches: &[NodeId]) -> Planned {
        let (nodes, mut columns, mut plans) = (&self.avro.0.nodes, Vec::new(), Vec::new());
        let short_name = |branch: &NodeId| split_name(nodes[*branch].label()).1;
        for branch in branches {
            if matches!(nodes[*branch].ty, Type::Null) {
                plans.push((None, Plan::Null));
                continue;
            }
            let (ty, plan) = self.node(*branch)?;
            let name = match branches
                .iter()
                .filter(|other| short_name(other) == short_name(branch))
                .count()
            {
                1 => short_name(branch).to_owned(),
                _ => nodes[*branch].label().replace('.', "_"),
            };
            plans.push((Some(columns.len()), plan));
            columns.push(Column::new(name, ty));
        }
        if let count @ 2.. = columns.len() {
            return Ok((ColumnType::Struct(columns), Plan::Union(plans, count)));
        }
        let ty = columns.pop().map_or(Primitive::String.into(), |column| column.ty);
        Ok((ty, Plan::Optional(plans.into_iter().map(|(_, plan)| plan).collect())))
    }
}

/// Reads one value from the start of `input`. Also returns whether a cell lacks digits of a time.
pub(crate) fn read<'a>(
    avro: &Avro,
    plan: &'a Plan,
    input: &mut &'a [u8],
) -> Result<(Cell<'a>, bool)> {
    let mut reader = Reader { avro, input, cells: CellCount::default(), is_lossy: false };
    let cell = reader.value(plan)?;
    *input = reader.input;
    Ok((cell, reader.is_lossy))
}

struct Reader<'s, 'a> {
    avro: &'s Avro,
    input: &'a [u8],
    cells: CellCount,
    is_lossy: bool,
}

impl<'a> Reader<'_, 'a> {
    fn value(&mut self, plan: &'a Plan) -> Result<Cell<'a>> {
        Ok(match plan {
            Plan::Null => Cell::Null,
            Plan::Present => Cell::empty_record(),
            Plan::Boolean => match self.array()? {
                [byte @ (0 | 1)] => Cell::Boolean(byte == 1),
                [byte] => {
                    return Err(invalid!("the payload has the invalid value {byte} for a boolean"));
                }
            },
            Plan::Int => Cell::Long(self.number(i32::MIN.into(), i32::MAX.into(), "an int")?),
            Plan::Long => Cell::Long(read_zigzag(&mut self.input)?),
            Plan::Float => Cell::Double(f32::from_le_bytes(self.array()?).into()),
            Plan::Double => Cell::Double(f64::from_le_bytes(self.array()?)),
            Plan::Bytes | Plan::Rest | Plan::Fixed(_) => Cell::Bytes(self.bytes(plan)?.into()),
            Plan::String => self.string()?,
            Plan::Enum(symbols) => Cell::Bytes(self.choice(symbols)?.as_bytes().into()),
            Plan::Time(unit) => Cell::Long(unit * self.number(0, DAY_MICROS / unit - 1, "a time")?),
            Plan::Timestamp(unit) => {
                Cell::Long(unit * self.number(i64::MIN / unit, i64::MAX / unit, "a timestamp")?)
            }
            Plan::Decimal(bytes, bound) => Cell::Decimal(decimal(self.bytes(bytes)?, *bound)?),
            Plan::UuidText => Cell::Bytes(Cow::Owned(logical::uuid(self.bytes(&Plan::Bytes)?)?)),
            Plan::Semantic(plan, semantic) => {
                let underlying = self.value(plan)?;
                self.is_lossy |= semantic.rounds(&underlying);
                semantic.apply(&underlying)?
            }
            Plan::Record(fields) => self.record(fields)?,
            Plan::Array(items) => self.blocks(items, false)?,
            Plan::Map(values) => self.blocks(values, true)?,
            Plan::Optional(branches) => return self.choice(branches).and_then(|to| self.value(to)),
            Plan::Union(branches, count) => self.union(branches, *count)?,
            Plan::Json(id) => {
                let logical = (&self.avro.1[..], LogicalTypes::All);
                Cell::text(decode::part(&self.avro.0, logical, *id, &mut self.input)?)
            }
        })
    }

    fn number(&mut self, min: i64, max: i64, of: &str) -> Result<i64> {
        let number = read_zigzag(&mut self.input)?;
        if !(min..=max).contains(&number) {
            return Err(invalid!("the payload has the out-of-range value {number} for {of}"));
        }
        Ok(number)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(take(&mut self.input, N as u64)?.try_into().expect("that many were taken"))
    }

    fn bytes(&mut self, plan: &Plan) -> Result<&'a [u8]> {
        let length = match plan {
            Plan::Rest => self.input.len() as u64,
            Plan::Fixed(size) => (*size).into(),
            _ => read_zigzag(&mut self.input)?.cast_unsigned(),
        };
        take(&mut self.input, length)
    }

    fn string(&mut self) -> Result<Cell<'a>> {
        let bytes = self.bytes(&Plan::Bytes)?;
        if !bytes.is_ascii() && str::from_utf8(bytes).is_err() {
            return Err(invalid!("the payload has a string that is not UTF-8"));
        }
        Ok(Cell::Bytes(bytes.into()))
    }

    fn choice<T>(&mut self, choices: &'a [T]) -> Result<&'a T> {
        Ok(&choices[self.number(0, choices.len() as i64 - 1, "a branch or a symbol")? as usize])
    }

    fn record(&mut self, fields: &'a [Plan]) -> Result<Cell<'a>> {
        self.cells.add(fields.len())?;
        let mut cells = Vec::with_capacity(fields.len());
        for field in fields {
            cells.push(self.value(field)?);
        }
        Ok(Cell::Items(cells))
    }

    fn union(&mut self, branches: &'a [(Option<usize>, Plan)], count: usize) -> Result<Cell<'a>> {
        let (Some(column), plan) = self.choice(branches)? else { return Ok(Cell::Null) };
        self.cells.add(count)?;
        let mut cells = vec![Cell::Null; count];
        cells[*column] = self.value(plan)?;
        Ok(Cell::Items(cells))
    }

    fn blocks(&mut self, items: &'a Plan, is_map: bool) -> Result<Cell<'a>> {
        let mut cells = Vec::new();
        loop {
            let count = read_zigzag(&mut self.input)?;
            if count == 0 {
                return Ok(Cell::Items(if is_map { with_unique_keys(cells) } else { cells }));
            }
            self.cells.add(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX))?;
            if count < 0 {
                // The block's size in bytes, for readers that skip it.
                read_zigzag(&mut self.input)?;
            }
            for _ in 0..count.unsigned_abs() {
                if is_map {
                    cells.push(self.string()?);
                }
                cells.push(self.value(items)?);
            }
        }
    }
}

/// Of the pairs with one key, keeps the last, as Avro's own readers do.
fn with_unique_keys(mut cells: Vec<Cell<'_>>) -> Vec<Cell<'_>> {
    let mut seen = std::collections::BTreeSet::new();
    let mut are_last = Vec::new();
    for key in cells.iter().step_by(2).rev() {
        are_last.push(matches!(key, Cell::Bytes(key) if seen.insert(&**key)));
    }
    are_last.reverse();
    let mut are_kept = are_last.into_iter().flat_map(|is_last| [is_last; 2]);
    cells.retain(|_| are_kept.next() == Some(true));
    cells
}

/// Reads big-endian two's complement of any length.
pub(crate) fn decimal(bytes: &[u8], bound: u128) -> Result<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|first| first & 0x80 != 0));
    let append = |digits: i128, byte: &u8| Some(digits.checked_mul(256)? | i128::from(*byte));
    let digits = bytes.iter().try_fold(sign, append).filter(|all| all.unsigned_abs() < bound);
    digits.ok_or_else(|| invalid!("the payload has a decimal with more digits than its precision"))
}
