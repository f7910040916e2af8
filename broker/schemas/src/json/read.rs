//! Reads JSON as cells, by a plan. It builds no tree of the text, and borrows its strings.
//!
//! With a schema, a value that does not fit is an error. Without one, the member of the record that
//! holds it is kept as JSON, in the last cell.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::columns::{Cell, CellCount, Column, ColumnType, Primitive};
use crate::connect::Semantic;
use crate::datum::Datum;
use crate::error::{Result, SchemaError, invalid};
use crate::json_text::without_whitespace;

/// Numbers that are taken for milliseconds: the years 1973 to 5138. Others may be in any unit.
const MILLISECONDS: std::ops::Range<i64> = 100_000_000_000..100_000_000_000_000;
/// Likewise for days.
const DAYS: std::ops::Range<i64> = -100_000..100_000;

/// How to read one value.
pub(crate) enum Plan {
    Scalar(Primitive),
    Base64,
    /// Any value, as its text.
    Json,
    Semantic(Box<Plan>, Semantic),
    List(Box<Plan>),
    Map(Primitive, Box<Plan>),
    Object(Object),
}

pub(crate) struct Object {
    /// Each name with its position, in the order of [`sort_key`].
    names: Vec<(String, usize)>,
    /// The columns' own names, in their order, which is usually that of the members.
    in_order: Vec<String>,
    plans: Vec<Plan>,
    /// Whether a last cell takes the other members.
    is_open: bool,
}

/// Most names differ in their lengths, which are quicker to compare.
fn sort_key(name: &str) -> (usize, &str) {
    (name.len(), name)
}

impl Object {
    /// A member finds its column by the name, or else by an alias.
    pub(crate) fn new(columns: &[Column], plans: Vec<Plan>, is_open: bool) -> Self {
        let indexed = || columns.iter().take(plans.len()).enumerate();
        let own = indexed().map(|(index, column)| (column.name.clone(), index));
        let aliases = indexed().flat_map(|(index, column)| {
            column.aliases.iter().map(move |alias| (alias.clone(), index))
        });
        let mut names = Vec::from_iter(own.chain(aliases));
        names.sort_by(|a, b| sort_key(&a.0).cmp(&sort_key(&b.0)));
        names.dedup_by(|a, b| a.0 == b.0);
        let in_order = indexed().map(|(_, column)| column.name.clone()).collect();
        Self { names, in_order, plans, is_open }
    }

    /// Tries the column `next` first, and moves that past the one that it finds.
    fn find(&self, name: &str, next: &mut usize) -> Option<usize> {
        if self.in_order.get(*next).is_none_or(|own| own != name) {
            let found = self.names.binary_search_by(|(own, _)| sort_key(own).cmp(&sort_key(name)));
            *next = self.names[found.ok()?].1;
        }
        *next += 1;
        Some(*next - 1)
    }

    fn position_in_any_case(&self, name: &str) -> Option<usize> {
        self.names.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, index)| *index)
    }
}

impl Plan {
    /// Returns the plan for JSON without a schema that goes into a column of the type `ty`.
    pub(crate) fn of(ty: &ColumnType) -> Self {
        match ty {
            ColumnType::Primitive(primitive) => Self::Scalar(*primitive),
            ColumnType::List(items) => Self::List(Self::of(items).into()),
            ColumnType::Map(key, values) => Self::Map(*key, Self::of(values).into()),
            ColumnType::Struct(columns) => Self::of_columns(columns, false),
        }
    }

    pub(crate) fn of_columns(columns: &[Column], is_open: bool) -> Self {
        let plans = columns.iter().map(|column| Self::of(&column.ty)).collect();
        Self::Object(Object::new(columns, plans, is_open))
    }
}

pub(crate) fn read<'a>(plan: &Plan, payload: &'a [u8], has_schema: bool) -> Result<Cell<'a>> {
    let text = str::from_utf8(payload).map_err(|_| invalid!("the payload is not UTF-8"))?;
    let mut reader = Reader { cells: CellCount::default(), has_schema, has_misfit: false };
    match plan {
        Plan::Object(object) if !has_schema || text.starts_with('{') => reader.object(object, text),
        _ => reader.value(plan, parse::<&RawValue>(text)?.get()),
    }
}

struct Reader {
    cells: CellCount,
    has_schema: bool,
    /// Whether the cells lack something of the current member of the record.
    has_misfit: bool,
}

impl Reader {
    /// `text` is valid JSON without white space around it.
    fn value<'a>(&mut self, plan: &Plan, text: &'a str) -> Result<Cell<'a>> {
        self.cells.add(1)?;
        let cell = match (plan, text.as_bytes()[0]) {
            (_, b'n') => Some(Cell::Null),
            (Plan::Scalar(Primitive::String), b'"') => string(text).map(bytes),
            (Plan::Scalar(ty), _) if self.has_schema => declared(*ty, text),
            (Plan::Scalar(ty), _) => undeclared(*ty, text).or_else(|| {
                self.has_misfit = true;
                ty.parse_truncating(&text.starts_with('"').then(|| string(text))??)
            }),
            (Plan::Json, _) => Some(Cell::text(sorted_text(&Datum::parse(text)?))),
            (Plan::Base64, b'"') => string(text)
                .and_then(|encoded| STANDARD.decode(&*encoded).ok())
                .map(|decoded| Cell::Bytes(decoded.into())),
            (Plan::Semantic(_, decimal @ Semantic::Decimal { .. }), b'-' | b'0'..=b'9') => {
                decimal.of_digits(text)
            }
            (Plan::Semantic(plan, semantic), _) => Some(semantic.apply(&self.value(plan, text)?)?),
            (Plan::List(items), b'[') => {
                let values = parse::<Vec<&RawValue>>(text)?.into_iter();
                let cells = values.map(|value| self.value(items, value.get()));
                Some(Cell::Items(cells.collect::<Result<_>>()?))
            }
            (Plan::Map(key, values), b'{') => self.map(*key, values, text)?,
            (Plan::Object(object), b'{') => Some(self.object(object, text)?),
            _ => None,
        };
        match cell {
            None if self.has_schema => Err(invalid!("the schema does not allow {text:.80} here")),
            cell => {
                self.has_misfit |= cell.is_none();
                Ok(cell.unwrap_or(Cell::Null))
            }
        }
    }

    /// The last of two equal keys counts, as in Java.
    fn map<'a>(
        &mut self,
        key: Primitive,
        values: &Plan,
        text: &'a str,
    ) -> Result<Option<Cell<'a>>> {
        let mut members = BTreeMap::new();
        for_each_member(text, |name, value| {
            self.has_misfit |= members.insert(name, value).is_some();
            Ok(())
        })?;
        let mut cells = Vec::new();
        for (name, value) in members {
            let Some(name) = key.parse(&name) else { return Ok(None) };
            cells.extend([name, self.value(values, value)?]);
        }
        Ok(Some(Cell::Items(cells)))
    }

    fn object<'a>(&mut self, object: &Object, text: &'a str) -> Result<Cell<'a>> {
        let count = object.plans.len() + usize::from(object.is_open);
        self.cells.add(count)?;
        let mut cells = Vec::from_iter(std::iter::repeat_with(|| Cell::Null).take(count));
        let mut others = String::new();
        let ignores_case = !self.has_schema;
        let mut place = |name: Cow<'a, str>, value: &'a str, position: Option<usize>| {
            let had_misfit = std::mem::take(&mut self.has_misfit);
            match position {
                Some(index) if self.has_schema || matches!(cells[index], Cell::Null) => {
                    let cell = self.value(&object.plans[index], value);
                    cells[index] = cell.map_err(|error| error.within(&name))?;
                    self.has_misfit &= !self.has_schema;
                }
                None if self.has_schema && !object.is_open => {
                    return Err(invalid!("the schema does not allow {name:.80}"));
                }
                _ => self.has_misfit = self.has_schema || value != "null",
            }
            if object.is_open && std::mem::take(&mut self.has_misfit) {
                others.push(if others.is_empty() { '{' } else { ',' });
                others += &format!("{}:{}", Value::from(name), without_whitespace(value));
            }
            self.has_misfit |= had_misfit;
            Ok(())
        };
        // A member with exactly a column's name goes before one that differs in case.
        let (mut similar, mut next) = (Vec::new(), 0);
        for_each_member(text, |name, value| {
            let position = object.find(&name, &mut next);
            if position.is_none()
                && ignores_case
                && let Some(index) = object.position_in_any_case(&name)
            {
                similar.push((name, value, index));
                return Ok(());
            }
            place(name, value, position)
        })?;
        similar.into_iter().try_for_each(|(name, value, index)| place(name, value, Some(index)))?;
        if !others.is_empty() {
            others.push('}');
            let text = if self.has_schema { sorted_text(&Datum::parse(&others)?) } else { others };
            cells[count - 1] = Cell::text(text);
        }
        Ok(Cell::Items(cells))
    }
}

/// Reads a value whose schema says that it has the type `ty`.
fn declared(ty: Primitive, text: &str) -> Option<Cell<'static>> {
    // Jackson writes these in quotes.
    let special = || ["\"NaN\"", "\"Infinity\"", "\"-Infinity\""].contains(&text);
    match ty {
        Primitive::Boolean => ty.parse(text),
        Primitive::Long => text.parse().ok().map(Cell::Long).or_else(|| ty.parse(text)),
        Primitive::Int => ty.parse(text),
        Primitive::Float | Primitive::Double => match text.parse::<f64>() {
            Ok(number) => number.is_finite().then_some(Cell::Double(number)),
            Err(_) => special().then(|| text.trim_matches('"').parse().ok().map(Cell::Double))?,
        },
        _ => None,
    }
}

/// Reads a value for a column of the type `ty`, if it fits without loss.
fn undeclared(ty: Primitive, text: &str) -> Option<Cell<'static>> {
    if text.starts_with('"') {
        return ty.parse(&string(text)?);
    }
    let integer = |range: std::ops::Range<i64>| text.parse().ok().filter(|own| range.contains(own));
    // Some programs print more digits than a `double` needs, but never more than 17.
    let digits_max = if text.ends_with(".0") { 15 } else { 17 };
    match ty {
        Primitive::Long => declared(ty, text),
        Primitive::Double if text.contains('.') && significant_digits(text) <= digits_max => {
            declared(ty, text)
                .filter(|cell| matches!(cell, Cell::Double(own) if own.is_normal()))
                .or_else(|| ty.parse(text))
        }
        Primitive::String => Some(Cell::text(without_whitespace(text))),
        Primitive::Date => integer(DAYS).map(Cell::Long),
        Primitive::Timestamp | Primitive::TimestampUtc => {
            integer(MILLISECONDS).map(|ms| Cell::Long(ms * 1000))
        }
        Primitive::Time | Primitive::Uuid | Primitive::Fixed(_) | Primitive::Binary => None,
        _ => ty.parse(text),
    }
}

fn significant_digits(number: &str) -> usize {
    let mantissa = number.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    mantissa.filter(u8::is_ascii_digit).skip_while(|digit| *digit == b'0').count()
}

fn bytes(text: Cow<'_, str>) -> Cell<'_> {
    match text {
        Cow::Borrowed(text) => Cell::Bytes(text.as_bytes().into()),
        Cow::Owned(text) => Cell::text(text),
    }
}

/// Returns `None` if the string has half a surrogate pair.
fn string(quoted: &str) -> Option<Cow<'_, str>> {
    match quoted.contains('\\') {
        true => serde_json::from_str::<String>(quoted).ok().map(Cow::Owned),
        false => Some(quoted[1..quoted.len() - 1].into()),
    }
}

pub(super) fn parse<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T> {
    serde_json::from_str(text).map_err(|error| invalid!("invalid JSON: {error}"))
}

/// Passes the name and the text of each member of an object to `visit`.
pub(super) fn for_each_member<'a>(
    text: &'a str,
    visit: impl FnMut(Cow<'a, str>, &'a str) -> Result<()>,
) -> Result<()> {
    let mut failure = None;
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let parsed = deserializer.deserialize_map(Members { visit, failure: &mut failure });
    let parsed = parsed.and_then(|()| deserializer.end());
    parsed.map_err(|error| failure.unwrap_or_else(|| invalid!("invalid JSON: {error}")))
}

struct Members<'f, F> {
    visit: F,
    failure: &'f mut Option<SchemaError>,
}

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a, F: FnMut(Cow<'a, str>, &'a str) -> Result<()>> de::Visitor<'a> for Members<'_, F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut access: A) -> std::result::Result<(), A::Error> {
        while let Some((Name(name), value)) = access.next_entry::<Name<'a>, &'a RawValue>()? {
            if let Err(error) = (self.visit)(name, value.get()) {
                *self.failure = Some(error);
                return Err(de::Error::custom("a member does not fit"));
            }
        }
        Ok(())
    }
}

/// Returns compact JSON with sorted members, whose numbers keep their digits.
fn sorted_text(value: &Datum<'_>) -> String {
    let quoted = |text: &str| Value::from(text).to_string();
    match value {
        Datum::Null => "null".into(),
        Datum::Bool(value) => value.to_string(),
        Datum::Number(digits) => digits.to_string(),
        Datum::String(value) => quoted(value),
        Datum::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(sorted_text)).join(","))
        }
        Datum::Object(members) => {
            let members =
                members.iter().map(|(key, value)| quoted(key) + ":" + &sorted_text(value));
            format!("{{{}}}", Vec::from_iter(members).join(","))
        }
    }
}
