//! Avro's binary encoding to its JSON encoding.
//!
//! Every value writes at least one byte, so the limit of the output also ends a block that claims
//! billions of empty items.

use super::logical::{Logical, LogicalTypes, Underlying};
use super::model::{Model, NodeId, Record, Type};
use crate::error::{Result, invalid};
use crate::limits::{MAX_PAYLOAD_BYTES, Output, deeper};
use crate::varint::{read_zigzag, take};

/// Tells the branch of a union from the only field of a record, for
/// [`crate::Schema::decode_logical`].
pub const BRANCH_MARK: char = '\0';

/// The logical type of each node, and which of them to apply.
type Annotations<'a> = (&'a [Option<Logical>], LogicalTypes);

pub(super) fn decode(
    model: &Model,
    logical: Annotations<'_>,
    payload: &[u8],
    out: &mut Output,
) -> Result<()> {
    let mut decoder = Decoder { model, logical, input: payload, out };
    decoder.value(model.root, 0)?;
    match decoder.input.len() {
        0 => Ok(()),
        extra => Err(invalid!("the payload has {extra} bytes after its value")),
    }
}

/// Returns the JSON of the value at the start of `input`, which has the type `id`.
pub(super) fn part(
    model: &Model,
    logical: Annotations<'_>,
    id: NodeId,
    input: &mut &[u8],
) -> Result<String> {
    let mut out = Output::new(MAX_PAYLOAD_BYTES);
    let mut decoder = Decoder { model, logical, input, out: &mut out };
    decoder.value(id, 0)?;
    let used = input.len() - decoder.input.len();
    *input = &input[used..];
    out.finish()
}

struct Decoder<'a> {
    model: &'a Model,
    logical: Annotations<'a>,
    input: &'a [u8],
    out: &'a mut Output,
}

impl<'a> Decoder<'a> {
    fn value(&mut self, id: NodeId, depth: usize) -> Result<()> {
        match &self.model.nodes[id].ty {
            Type::Array(items) => self.blocks(*items, false, deeper(depth)?),
            Type::Map(values) => self.blocks(*values, true, deeper(depth)?),
            Type::Record(record) => self.record(record, deeper(depth)?),
            Type::Union(branches) => self.union(branches, depth),
            Type::Int | Type::Long | Type::Bytes | Type::String | Type::Fixed(_) => {
                self.annotatable(id)
            }
            scalar => self.scalar(scalar),
        }
    }

    /// Reads a type that may have a logical type.
    fn annotatable(&mut self, id: NodeId) -> Result<()> {
        let (ty, (types, shown)) = (&self.model.nodes[id].ty, self.logical);
        let value = match ty {
            Type::Int | Type::Long => Underlying::Number(read_zigzag(&mut self.input)?),
            Type::Fixed(size) => Underlying::Bytes(take(&mut self.input, (*size).into())?),
            // Confluent's serializers write a schema of plain bytes without a length.
            Type::Bytes if id == self.model.root => {
                Underlying::Bytes(std::mem::take(&mut self.input))
            }
            _ => Underlying::Bytes(self.sized()?),
        };
        if let (Type::Int, Underlying::Number(number)) = (ty, &value)
            && i32::try_from(*number).is_err()
        {
            return Err(invalid!("the payload has the out-of-range value {number} for an int"));
        }
        let is_lenient = self.out.is_lenient;
        let forbidden = |error| if is_lenient { Ok(None) } else { Err(error) };
        if let Some(logical) = types[id].filter(|_| shown != LogicalTypes::None)
            && let Some(json) = logical.json(&value).or_else(forbidden)?
            && (shown == LogicalTypes::All || matches!(logical, Logical::Decimal(_)))
        {
            return self.out.push(json);
        }
        match (value, ty) {
            (Underlying::Number(number), _) => self.out.serialize(&number),
            (Underlying::Bytes(bytes), Type::String) => self.string(bytes),
            (Underlying::Bytes(bytes), _) => self.out.serialize(&latin1(bytes)),
        }
    }

    fn scalar(&mut self, ty: &Type) -> Result<()> {
        match ty {
            Type::Boolean => match self.array()? {
                [byte @ (0 | 1)] => self.out.serialize(&(byte == 1)),
                [byte] => Err(invalid!("the payload has the invalid value {byte} for a boolean")),
            },
            Type::Float => {
                let number = f32::from_le_bytes(self.array()?);
                if number.is_finite() {
                    self.out.serialize(&number)
                } else {
                    self.word(number.into())
                }
            }
            Type::Double => {
                let number = f64::from_le_bytes(self.array()?);
                if number.is_finite() { self.out.serialize(&number) } else { self.word(number) }
            }
            Type::Enum(enumeration) => {
                let symbol = self.choice(&enumeration.symbols, "an enum")?;
                self.out.serialize(symbol)
            }
            _ => self.out.push("null"),
        }
    }

    /// Writes a number that JSON lacks as Java does.
    fn word(&mut self, number: f64) -> Result<()> {
        let infinity = if number > 0.0 { "Infinity" } else { "-Infinity" };
        self.out.serialize(if number.is_nan() { "NaN" } else { infinity })
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(take(&mut self.input, N as u64)?);
        Ok(bytes)
    }

    fn sized(&mut self) -> Result<&'a [u8]> {
        let length = read_zigzag(&mut self.input)?;
        take(&mut self.input, length.cast_unsigned())
    }

    fn string(&mut self, bytes: &[u8]) -> Result<()> {
        let text = str::from_utf8(bytes);
        self.out
            .serialize(text.map_err(|_| invalid!("the payload has a string that is not UTF-8"))?)
    }

    fn choice<'c, T>(&mut self, choices: &'c [T], of: &str) -> Result<&'c T> {
        let index = read_zigzag(&mut self.input)?;
        let choice = usize::try_from(index).ok().and_then(|index| choices.get(index));
        choice.ok_or_else(|| {
            invalid!(
                "the payload has index {index} for {of} that has only {} choices",
                choices.len()
            )
        })
    }

    fn union(&mut self, branches: &[NodeId], depth: usize) -> Result<()> {
        let branch = *self.choice(branches, "a union")?;
        let node = &self.model.nodes[branch];
        if matches!(node.ty, Type::Null) {
            return self.out.push("null");
        }
        self.out.push("{")?;
        match self.out.marks_branches {
            true => self.out.serialize(&format!("{BRANCH_MARK}{}", node.label()))?,
            false => self.out.serialize(node.label())?,
        }
        self.out.push(":")?;
        self.value(branch, deeper(depth)?)?;
        self.out.push("}")
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<()> {
        self.out.push("{")?;
        for (index, field) in record.fields.iter().enumerate() {
            self.out.push(if index == 0 { "" } else { "," })?;
            self.out.serialize(&field.name)?;
            self.out.push(":")?;
            self.value(field.ty, depth).map_err(|error| error.within(&field.name))?;
        }
        self.out.push("}")
    }

    fn blocks(&mut self, items: NodeId, is_map: bool, depth: usize) -> Result<()> {
        self.out.push(if is_map { "{" } else { "[" })?;
        let mut separator = "";
        loop {
            let count = read_zigzag(&mut self.input)?;
            if count == 0 {
                return self.out.push(if is_map { "}" } else { "]" });
            }
            if count.unsigned_abs() > self.out.max_bytes() as u64 {
                return Err(self.out.overflow());
            }
            if count < 0 {
                // The block's size in bytes, for readers that skip it.
                read_zigzag(&mut self.input)?;
            }
            for _ in 0..count.unsigned_abs() {
                self.out.push(std::mem::replace(&mut separator, ","))?;
                if is_map {
                    self.sized().and_then(|key| self.string(key))?;
                    self.out.push(":")?;
                }
                self.value(items, depth)?;
            }
        }
    }
}

/// Avro's JSON has one character for each byte.
fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
