//! A condition on one field of a record, such as `value.customer.id = 7`. It reads a record's JSON
//! once and builds no tree of it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use ringlane_schemas::LogicalTypes;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use super::operand::Operand;
use crate::error::ApiError;

const TEXT_BYTES_MAX: usize = 1000;
const STEPS_MAX: usize = 32;

/// Longer operators come first.
const OPERATORS: [(&str, Operator); 8] = [
    ("!=", Operator::NotEqual),
    ("==", Operator::Equal),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("=", Operator::Equal),
    ("<", Operator::Below),
    (">", Operator::Above),
    ("~", Operator::Contains),
];

#[derive(Clone)]
pub(super) struct Condition {
    pub(super) source: Source,
    steps: Vec<Step>,
    operator: Operator,
    /// In lower case for [`Operator::Contains`].
    operand: String,
    /// Text if the operand is in quotes.
    meaning: Operand,
}

/// The part of a record that has the field.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Source {
    Key,
    Value,
    Header(String),
}

#[derive(Clone)]
enum Step {
    Name(String),
    Index(usize),
    AnyIndex,
}

#[derive(Clone, Copy, PartialEq)]
enum Operator {
    Equal,
    NotEqual,
    Below,
    AtMost,
    Above,
    AtLeast,
    Contains,
}

impl Condition {
    /// Returns `None` for a blank `text`.
    pub(super) fn new(text: &str) -> Result<Option<Self>, ApiError> {
        if text.len() > TEXT_BYTES_MAX {
            let message = format!("The condition exceeds {TEXT_BYTES_MAX} bytes.");
            return Err(ApiError::invalid(message));
        }
        if text.trim().is_empty() {
            return Ok(None);
        }
        Self::parse(text.trim()).map(Some).ok_or_else(|| {
            ApiError::invalid(
                "Write a field, one of = != < <= > >= ~, and a value, such as customer.id = 7, \
                 items[*].name ~ rye, key = a or header.source = web.",
            )
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let (mut steps, rest) = path(text)?;
        let source = take_source(&mut steps)?;
        let rest = rest.trim_start();
        let (operator, operand) =
            OPERATORS.iter().find_map(|(sign, it)| Some((*it, rest.strip_prefix(sign)?.trim())))?;
        let (mut operand, meaning) = match operand.chars().next()? {
            '"' => (serde_json::from_str::<String>(operand).ok()?, Operand::Text),
            '=' | '<' | '>' | '~' => return None,
            _ => (operand.to_owned(), Operand::parse(operand)),
        };
        if operator == Operator::Contains {
            operand = operand.to_lowercase();
        }
        Some(Self { source, steps, operator, operand, meaning })
    }

    /// Which of Avro's logical types the condition wants converted. A number is compared with the
    /// days or milliseconds of a time, and anything else with its text.
    pub(super) fn logical_types(&self) -> LogicalTypes {
        let is_in_duration = matches!(
            self.steps.last(),
            Some(Step::Name(name)) if ["months", "days", "milliseconds"].contains(&name.as_str())
        );
        let is_numeric =
            matches!(self.meaning, Operand::Number(_)) && self.operator != Operator::Contains;
        if is_numeric && !is_in_duration { LogicalTypes::Decimals } else { LogicalTypes::All }
    }

    /// Content that lacks the field never matches, whatever the operator.
    pub(super) fn matches(&self, content: &[u8]) -> bool {
        if self.steps.is_empty() {
            return self.holds_for(&String::from_utf8_lossy(content));
        }
        self.walk(ringlane_properties::without_mark(content), false)
    }

    /// Like [`Self::matches`], for the JSON of an Avro value.
    pub(super) fn matches_avro(&self, json: &[u8]) -> bool {
        self.walk(json, true)
    }

    fn walk(&self, json: &[u8], is_avro: bool) -> bool {
        let mut json = serde_json::Deserializer::from_slice(json);
        let walk = Walk { condition: self, steps: &self.steps, is_avro };
        walk.deserialize(&mut json).unwrap_or(false)
    }

    /// A number in a string counts as one, because Protobuf's JSON has 64-bit integers in strings.
    fn holds_for(&self, json: &str) -> bool {
        let unquoted = json.starts_with('"').then(|| serde_json::from_str::<String>(json).ok());
        let unquoted = unquoted.flatten();
        let text = unquoted.as_deref().unwrap_or(json);
        let order = || self.meaning.order_of(text, &self.operand);
        // Otherwise `null` would sort after every date.
        let rank = || order().filter(|_| json != "null");
        match self.operator {
            Operator::Equal => order() == Some(Ordering::Equal),
            Operator::NotEqual => order() != Some(Ordering::Equal),
            Operator::Below => rank().is_some_and(Ordering::is_lt),
            Operator::AtMost => rank().is_some_and(Ordering::is_le),
            Operator::Above => rank().is_some_and(Ordering::is_gt),
            Operator::AtLeast => rank().is_some_and(Ordering::is_ge),
            Operator::Contains => text.to_lowercase().contains(&self.operand),
        }
    }
}

/// Returns the steps at the start of `text`, and the rest.
fn path(text: &str) -> Option<(Vec<Step>, &str)> {
    let (first, mut rest) = if text.starts_with('[') { bracket(text)? } else { name(text)? };
    let mut steps = vec![first];
    while rest.starts_with(['.', '[']) && steps.len() < STEPS_MAX {
        let (step, after) = rest.strip_prefix('.').map_or_else(|| bracket(rest), name)?;
        steps.push(step);
        rest = after;
    }
    Some((steps, rest))
}

fn name(text: &str) -> Option<(Step, &str)> {
    let end = text.find(|it: char| it.is_whitespace() || ".[]=!<>~\"".contains(it));
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    (!name.is_empty()).then(|| (Step::Name(name.to_owned()), rest))
}

/// Parses `[2]`, `[*]` or `["any name"]`.
fn bracket(text: &str) -> Option<(Step, &str)> {
    let text = text.strip_prefix('[')?;
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        let name = strings.next()?.ok()?;
        return Some((Step::Name(name), text.get(strings.byte_offset()..)?.strip_prefix(']')?));
    }
    let (index, rest) = text.split_once(']')?;
    Some((if index == "*" { Step::AnyIndex } else { Step::Index(index.parse().ok()?) }, rest))
}

/// A path that names no part of the record is in the value.
fn take_source(steps: &mut Vec<Step>) -> Option<Source> {
    let (source, count) = match &steps[..] {
        [Step::Name(root), ..] if root == "key" => (Source::Key, 1),
        [Step::Name(root), ..] if root == "value" => (Source::Value, 1),
        [Step::Name(root), Step::Name(name), ..] if root == "header" => {
            (Source::Header(name.clone()), 2)
        }
        [Step::Name(root), ..] if root == "header" => return None,
        _ => (Source::Value, 0),
    };
    steps.drain(..count);
    Some(source)
}

/// Follows `steps` into a JSON value, and yields whether the condition holds at their end.
#[derive(Clone, Copy)]
struct Walk<'a> {
    condition: &'a Condition,
    steps: &'a [Step],
    is_avro: bool,
}

/// Returns the value of an Avro union, such as an optional field, whose JSON names its branch.
fn union_branch(json: &str) -> Option<&str> {
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    members.values().copied().next().filter(|_| members.len() == 1).map(RawValue::get)
}

impl Walk<'_> {
    fn inner(self) -> Self {
        Self { steps: &self.steps[1..], ..self }
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<bool, D::Error> {
        if self.steps.is_empty() {
            let field = <&RawValue>::deserialize(json)?.get();
            let is_unwrapped = self.is_avro && self.condition.operator != Operator::Contains;
            let branch = is_unwrapped.then(|| union_branch(field)).flatten();
            return Ok(self.condition.holds_for(branch.unwrap_or(field)));
        }
        json.deserialize_any(self)
    }
}

macro_rules! scalars_have_no_fields {
    ($($method:ident($($kind:ty)?)),+) => {$(
        fn $method<E>(self $(, _: $kind)?) -> Result<bool, E> {
            Ok(false)
        }
    )+};
}

impl<'de> Visitor<'de> for Walk<'_> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<bool, A::Error> {
        let mut holds = false;
        while let Some(name) = map.next_key::<String>()? {
            if matches!(&self.steps[0], Step::Name(wanted) if *wanted == name) {
                holds |= map.next_value_seed(self.inner())?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(holds)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<bool, A::Error> {
        let (mut holds, mut index) = (false, 0);
        loop {
            let element = match &self.steps[0] {
                Step::AnyIndex => list.next_element_seed(self.inner())?,
                Step::Index(wanted) if *wanted == index => list.next_element_seed(self.inner())?,
                _ => list.next_element::<IgnoredAny>()?.map(|_| false),
            };
            let Some(element) = element else { return Ok(holds) };
            (holds, index) = (holds || element, index + 1);
        }
    }

    scalars_have_no_fields! {
        visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64),
        visit_str(&str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"id": 9007199254740993, "total": 12.50, "ref": "42", "paid": true,
        "at": "2026-03-01", "note": null, "a.b": {"c d": "K\u00f6ln"},
        "items": [3, {"name": "Rye", "tags": ["x"]}, {"name": "spelt"}]}"#;

    fn condition(text: &str) -> Condition {
        Condition::new(text).unwrap().unwrap()
    }

    #[test]
    fn a_condition_sees_only_its_field_and_integers_exactly() {
        for (text, expected) in [
            ("id = 9007199254740993", true),
            ("id = 9007199254740992", false),
            ("value.id>9007199254740992", true),
            ("total == 12.5", true),
            ("total < 9", false),
            ("ref >= 42", true),
            ("ref = \"042\"", false),
            ("paid = true", true),
            ("note = null", true),
            ("note > 2026-01-01", false),
            ("at > 2026-02-28", true),
            ("at > 5", false),
            ("[\"a.b\"][\"c d\"] ~ KÖL", true),
            ("items[*].name = spelt", true),
            ("items[1].name = spelt", false),
            ("items[*].tags[0] != y", true),
            ("name = Rye", false),
            ("missing != 1", false),
            ("id.deeper = 1", false),
        ] {
            assert_eq!(condition(text).matches(ORDER.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn keys_and_headers_need_not_be_json() {
        let header = condition("header[\"trace.id\"] = a b");
        assert_eq!(header.source, Source::Header("trace.id".into()));
        assert!(header.matches(b"a b"));
        assert_eq!(condition("key < 10").source, Source::Key);
        assert!(condition("key < 10").matches(b"9"));
        let deep = format!("{{\"b\":{}", "[".repeat(100_000));
        for content in [&b"\xff\x00"[..], b"", b"{\"a\":", deep.as_bytes()] {
            assert!(!condition("a = 1").matches(content));
        }
    }

    #[test]
    fn a_malformed_condition_is_rejected() {
        let deep = format!("a{} = 1", ".a".repeat(STEPS_MAX));
        let texts = ["a", "a =", "= 1", "a..b = 1", "a[x] = 1", "a[\"b] = 1", "a = \"b", "a => 1"];
        for text in texts.into_iter().chain(["header = 1", &deep]) {
            assert!(Condition::new(text).is_err(), "{text}");
        }
    }
}
