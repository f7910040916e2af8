//! A condition on one field of a record, such as `value.customer.id = 7`. It reads a record's JSON
//! once and builds no tree of it.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;

use ringlane_schemas::{BRANCH_MARK, LogicalTypes};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use super::operand::Operand;
use crate::error::ApiError;

const TEXT_BYTES_MAX: usize = 1000;
const STEPS_MAX: usize = 32;
/// Each reads the record again.
const CONDITIONS_MAX: usize = 8;

const SYNTAX: &str = "Write a field, one of = != < <= > >= ~, and a value, such as \
                      customer.id = 7, items[*].name ~ rye, key = a or header.source = web. Join \
                      up to 8 conditions with \"and\". Put text in quotes if it has an operator, \
                      or the word \"and\" or \"or\".";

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
    /// For `=` and `!=`, text if the operand is in quotes.
    meaning: Operand,
}

/// A field whose order with the operand depends on something that neither of them says.
#[derive(Debug, thiserror::Error)]
#[error("{operand} cannot be compared with a record's {field:.40}: {remedy}.")]
pub(super) struct Undecidable {
    operand: String,
    field: String,
    remedy: &'static str,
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
    /// Parses conditions that are joined by `and`. A blank `text` has none.
    pub(super) fn all(text: &str) -> Result<Vec<Self>, ApiError> {
        if text.len() > TEXT_BYTES_MAX {
            let message = format!("The condition exceeds {TEXT_BYTES_MAX} bytes.");
            return Err(ApiError::invalid(message));
        }
        let (mut all, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let next = if all.is_empty() { Some(rest) } else { after_and(rest) };
            let next = next.filter(|_| all.len() < CONDITIONS_MAX);
            let (condition, after) = Self::parse(next.ok_or_else(malformed)?)?;
            all.push(condition);
            rest = after.trim_start();
        }
        Ok(all)
    }

    /// Returns the condition at the start of `text`, and the rest.
    fn parse(text: &str) -> Result<(Self, &str), ApiError> {
        let (mut steps, rest) = path(text).ok_or_else(malformed)?;
        let source = take_source(&mut steps).ok_or_else(malformed)?;
        let starts = |(sign, it): &(&str, _)| Some((*it, rest.trim_start().strip_prefix(sign)?));
        let (operator, rest) = OPERATORS.iter().find_map(starts).ok_or_else(malformed)?;
        let (mut operand, is_quoted, rest) = value(rest.trim_start()).ok_or_else(malformed)?;
        let is_order =
            !matches!(operator, Operator::Equal | Operator::NotEqual | Operator::Contains);
        let meaning = if is_quoted && !is_order { Operand::Text } else { Operand::parse(&operand) };
        if is_order && !is_quoted && matches!(meaning, Operand::Text) {
            return Err(ApiError::invalid(format!(
                "{operand} is no number, and no time such as 2026-01-31T23:59:00Z. To compare \
                 text by its letters, put it in quotes."
            )));
        }
        if operator == Operator::Contains {
            operand = operand.to_lowercase();
        }
        Ok((Self { source, steps, operator, operand, meaning }, rest))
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
    pub(super) fn matches(&self, content: &[u8]) -> Result<bool, Undecidable> {
        if self.steps.is_empty() {
            return self.holds_for(&String::from_utf8_lossy(content));
        }
        let refusal = Cell::new(None);
        let walk = Walk { condition: self, steps: &self.steps, refusal: &refusal };
        let holds = walk.over(ringlane_properties::without_mark(content));
        refusal.take().filter(|_| !holds).map_or(Ok(holds), Err)
    }

    /// A number in a string counts as one, because Protobuf's JSON has 64-bit integers in strings.
    fn holds_for(&self, json: &str) -> Result<bool, Undecidable> {
        let json = union_branch(json).unwrap_or(json);
        let unquoted = json.starts_with('"').then(|| serde_json::from_str::<String>(json).ok());
        let unquoted = unquoted.flatten();
        let text = unquoted.as_deref().unwrap_or(json);
        let order = || {
            self.meaning.order_of(text, &self.operand).map_err(|remedy| Undecidable {
                operand: self.operand.clone(),
                field: text.to_owned(),
                remedy,
            })
        };
        // Otherwise `null` would sort among the words.
        let rank = || order().map(|order| order.filter(|_| json != "null"));
        Ok(match self.operator {
            Operator::Equal => order()? == Some(Ordering::Equal),
            Operator::NotEqual => order()? != Some(Ordering::Equal),
            Operator::Below => rank()?.is_some_and(Ordering::is_lt),
            Operator::AtMost => rank()?.is_some_and(Ordering::is_le),
            Operator::Above => rank()?.is_some_and(Ordering::is_gt),
            Operator::AtLeast => rank()?.is_some_and(Ordering::is_ge),
            Operator::Contains => text.to_lowercase().contains(&self.operand),
        })
    }
}

fn malformed() -> ApiError {
    ApiError::invalid(SYNTAX)
}

fn after_and(text: &str) -> Option<&str> {
    let word = text.split_once(' ').filter(|(word, _)| word.eq_ignore_ascii_case("and"));
    text.strip_prefix("&&").or(word.map(|(_, rest)| rest)).map(str::trim_start)
}

/// Returns the value at the start of `text`, whether it is in quotes, and the rest.
fn value(text: &str) -> Option<(String, bool, &str)> {
    if text.starts_with('"') {
        return json_string(text).map(|(value, rest)| (value, true, rest));
    }
    if let Some(inner) = text.strip_prefix('\'') {
        return inner.split_once('\'').map(|(value, rest)| (value.to_owned(), true, rest));
    }
    let lower = text.to_ascii_lowercase() + " ";
    let end = [" and ", " or ", "&&", "||"].iter().filter_map(|joint| lower.find(joint)).min();
    let (value, rest) = text.split_at(end.unwrap_or(text.len()));
    // Another operator means a second condition that is joined in some other way.
    let is_plain = !value.is_empty() && !value.contains(['=', '<', '>', '~']);
    is_plain.then(|| (value.trim_end().to_owned(), false, rest))
}

fn json_string(text: &str) -> Option<(String, &str)> {
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    Some((strings.next()?.ok()?, text.get(strings.byte_offset()..)?))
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
        let (name, rest) = json_string(text)?;
        return Some((Step::Name(name), rest.strip_prefix(']')?));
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
    refusal: &'a Cell<Option<Undecidable>>,
}

/// Returns the value of an Avro union, such as an optional field, whose JSON names its branch.
fn union_branch(json: &str) -> Option<&str> {
    let json = Some(json).filter(|json| json.starts_with("{\"\\u0000"))?;
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    members.into_values().next().map(RawValue::get)
}

impl Walk<'_> {
    fn inner(self) -> Self {
        Self { steps: &self.steps[1..], ..self }
    }

    fn over(self, json: &[u8]) -> bool {
        self.deserialize(&mut serde_json::Deserializer::from_slice(json)).unwrap_or(false)
    }
}

impl<'de> DeserializeSeed<'de> for Walk<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<bool, D::Error> {
        if self.steps.is_empty() {
            let holds = self.condition.holds_for(<&RawValue>::deserialize(json)?.get());
            return Ok(holds.map_err(|refusal| self.refusal.set(Some(refusal))) == Ok(true));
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
            let is_next =
                |name: &str| matches!(&self.steps[0], Step::Name(wanted) if wanted == name);
            if let Some(branch) = name.strip_prefix(BRANCH_MARK) {
                // A path may name the branch of a union, or leave it out.
                let json = map.next_value::<&RawValue>()?.get().as_bytes();
                holds |= self.over(json) || is_next(branch) && self.inner().over(json);
            } else if is_next(&name) {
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
        Condition::all(text).unwrap().remove(0)
    }

    /// Returns `None` if the search refuses.
    fn verdict(text: &str, json: &str) -> Option<bool> {
        let all = Condition::all(text).ok()?;
        all.iter().try_fold(true, |so_far, it| Some(so_far && it.matches(json.as_bytes()).ok()?))
    }

    #[test]
    fn a_search_is_right_or_refuses() {
        let json = r#"{"id": 7, "at": "2027-01-08T04:00:00Z", "ms": 1799380800000, "count": 12,
            "day": "2027-01-08", "local": "2027-01-08T04:00:00", "city": "Paris", "a": "x and y"}"#;
        for (text, expected) in [
            ("id = 7 and at < 2027-01-08T05:00:00Z", Some(true)),
            ("id = 7&&at > 2027-01-08T05:00:00Z", Some(false)),
            ("city = 'Paris' AND a = \"x and y\"", Some(true)),
            ("ms > 2027-01-08T03:59:59Z and ms < 2027-01-08T05:00:01+01:00", Some(true)),
            ("at = 1799380800000 and at = 2027-01-08 and ms < 2027-01-09", Some(true)),
            ("ms > '2027-01-08T05:00:00Z'", Some(false)),
            ("local < 2027-01-08 06:00:00 and local >= 2027-01-08", Some(true)),
            ("city < 2027-01-08T05:00:00Z", Some(false)),
            ("city > 'Oslo'", Some(true)),
            ("at < 2027-01-08 06:00:00", None),
            ("local < 2027-01-08T06:00:00Z", None),
            ("day < 2027-01-08T06:00:00Z", None),
            ("count < 2027-01-08T06:00:00Z", None),
            ("at < 08.01.2027", None),
            ("id = 7 or id = 8", None),
            ("id = 7, city = Paris", None),
            ("id = 7 and", None),
            ("a = x and y", None),
        ] {
            assert_eq!(verdict(text, json), expected, "{text}");
        }
    }

    #[test]
    fn a_path_looks_through_a_union_but_not_through_a_record() {
        let json = r#"{"a": {"\u0000shop.A": {"id": {"\u0000int": 7}}}, "b": {"only": {"id": 7}}}"#;
        for (text, expected) in
            [("a.id = 7", true), ("a[\"shop.A\"].id.int = 7", true), ("b.id = 7", false)]
        {
            assert_eq!(verdict(text, json), Some(expected), "{text}");
        }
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
            assert_eq!(verdict(text, ORDER), Some(expected), "{text}");
        }
    }

    #[test]
    fn keys_and_headers_need_not_be_json() {
        let header = condition("header[\"trace.id\"] = a b");
        assert_eq!(header.source, Source::Header("trace.id".into()));
        assert!(header.matches(b"a b").unwrap());
        assert_eq!(condition("key < 10").source, Source::Key);
        assert!(condition("key < 10").matches(b"9").unwrap());
        let deep = format!("{{\"b\":{}", "[".repeat(100_000));
        for content in [&b"\xff\x00"[..], b"", b"{\"a\":", deep.as_bytes()] {
            assert!(!condition("a = 1").matches(content).unwrap());
        }
    }

    #[test]
    fn a_malformed_condition_is_rejected() {
        let deep = format!("a{} = 1", ".a".repeat(STEPS_MAX));
        let texts = ["a", "a =", "= 1", "a..b = 1", "a[x] = 1", "a[\"b] = 1", "a = \"b", "a => 1"];
        for text in texts.into_iter().chain(["header = 1", &deep]) {
            assert!(Condition::all(text).is_err(), "{text}");
        }
    }
}
