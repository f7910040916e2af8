//! `oauth.custom.claim.check`: a filter in the dialect of Jayway's JsonPath, which Strimzi uses.
//! Whatever is outside this grammar is an error, so that no condition is dropped.
//!
//! ```text
//! any     = all { "||" all }
//! all     = term { "&&" term }
//! term    = "!" term | "(" any ")" | path | operand operator operand | operand "=~" /pattern/
//! operand = "@" path | literal | "[" literals "]"
//! ```

use std::cmp::Ordering;

use regex::Regex;
use serde_json::Value;

use super::path::{Path, take_string, take_until};

const DEPTH_MAX: usize = 32;

#[derive(Debug)]
pub(super) enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Exists(Path),
    Matches(Operand, Regex),
    Compare(Operand, Operator, Operand),
}

#[derive(Debug)]
pub(super) enum Operand {
    Claim(Path),
    Literal(Value),
}

/// `None` if the operands have the wrong types, which fails the whole filter.
type Operator = fn(&Value, &Value) -> Option<bool>;

const OPERATORS: &[(&str, Operator)] = &[
    ("==", |left, right| Some(is_equal(left, right))),
    ("!=", |left, right| Some(!is_equal(left, right))),
    ("<", |left, right| Some(order(left, right).is_some_and(Ordering::is_lt))),
    ("<=", |left, right| Some(order(left, right).is_some_and(Ordering::is_le))),
    (">", |left, right| Some(order(left, right).is_some_and(Ordering::is_gt))),
    (">=", |left, right| Some(order(left, right).is_some_and(Ordering::is_ge))),
    ("in", |left, right| Some(is_in(left, right.as_array()?))),
    ("nin", |left, right| Some(!is_in(left, right.as_array()?))),
    ("anyof", |left, right| Some(shared(left, right)? > 0)),
    ("noneof", |left, right| Some(shared(left, right)? == 0)),
    ("subsetof", |left, right| Some(shared(left, right)? == left.as_array()?.len())),
    ("contains", |left, right| match left {
        Value::Array(list) => Some(is_in(right, list)),
        _ => Some(left.as_str().zip(right.as_str()).is_some_and(|(all, part)| all.contains(part))),
    }),
    ("size", |left, right| Some(length(left) == Some(right.as_u64()? as usize))),
    ("empty", |left, right| {
        let is_empty = right.as_bool().filter(|_| !left.is_object())?;
        Some(length(left).is_some_and(|length| (length == 0) == is_empty))
    }),
];

impl Filter {
    /// The error is the position of the first character that is invalid or unsupported.
    pub(super) fn parse(text: &str) -> Result<Self, usize> {
        let mut rest = text;
        let filter = take_any(&mut rest, DEPTH_MAX).filter(|_| rest.trim().is_empty());
        filter.ok_or_else(|| text[..text.len() - rest.len()].chars().count() + 1)
    }

    pub(super) fn admits(&self, claims: &Value) -> bool {
        self.evaluate(claims) == Some(true)
    }

    fn evaluate(&self, claims: &Value) -> Option<bool> {
        let until = |terms: &[Self], decisive: bool| {
            let mut results = terms.iter().map(|term| term.evaluate(claims));
            results.find(|result| *result != Some(!decisive)).unwrap_or(Some(!decisive))
        };
        match self {
            Self::Any(terms) => until(terms, true),
            Self::All(terms) => until(terms, false),
            Self::Not(term) => term.evaluate(claims).map(|is_true| !is_true),
            Self::Exists(path) => Some(path.find(claims).is_some()),
            Self::Matches(operand, pattern) => {
                let value = operand.value(claims);
                let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                Some(values.iter().any(|it| pattern.is_match(&text(it).unwrap_or_default())))
            }
            Self::Compare(left, operator, right) => {
                operator(left.value(claims), right.value(claims))
            }
        }
    }
}

impl Operand {
    /// A missing claim is `null`.
    fn value<'a>(&'a self, claims: &'a Value) -> &'a Value {
        match self {
            Self::Claim(path) => path.find(claims).unwrap_or(&Value::Null),
            Self::Literal(value) => value,
        }
    }
}

/// Returns a string, a number or a boolean as text.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// The left operand decides whether a string and a number compare as text or as numbers.
fn is_equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::String(left), Value::Number(right)) => *left == right.to_string(),
        (Value::Number(_), Value::String(right)) => {
            right.parse().is_ok_and(|right| is_equal(left, &Value::Number(right)))
        }
        _ => left == right || order(left, right) == Some(Ordering::Equal),
    }
}

fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        // An id may have more digits than a float holds.
        (Value::Number(left), Value::Number(right)) => match left.as_i128().zip(right.as_i128()) {
            Some((left, right)) => Some(left.cmp(&right)),
            None => left.as_f64()?.partial_cmp(&right.as_f64()?),
        },
        _ => None,
    }
}

fn is_in(value: &Value, list: &[Value]) -> bool {
    list.iter().any(|other| is_equal(value, other))
}

/// Counts the elements of `left` that are in `right`.
fn shared(left: &Value, right: &Value) -> Option<usize> {
    let right = right.as_array()?;
    Some(left.as_array()?.iter().filter(|value| is_in(value, right)).count())
}

fn length(value: &Value) -> Option<usize> {
    value.as_array().map(Vec::len).or(value.as_str().map(|text| text.encode_utf16().count()))
}

fn take(rest: &mut &str, token: &str) -> bool {
    *rest = rest.trim_start();
    rest.strip_prefix(token).map(|after| *rest = after).is_some()
}

fn take_list<T>(
    rest: &mut &str,
    separator: &str,
    take_one: impl Fn(&mut &str) -> Option<T>,
) -> Option<Vec<T>> {
    let mut all = vec![take_one(rest)?];
    while take(rest, separator) {
        all.push(take_one(rest)?);
    }
    Some(all)
}

fn take_any(rest: &mut &str, depth: usize) -> Option<Filter> {
    let take_all = |rest: &mut &str| take_list(rest, "&&", |rest| take_term(rest, depth));
    take_list(rest, "||", |rest| take_all(rest).map(Filter::All)).map(Filter::Any)
}

fn take_term(rest: &mut &str, depth: usize) -> Option<Filter> {
    let depth = depth.checked_sub(1)?;
    if take(rest, "!") {
        // Jayway reads `!@.a == 1` as something else than its negation.
        let term = take_term(rest, depth)?;
        let is_plain = matches!(term, Filter::Any(_) | Filter::Exists(_));
        return is_plain.then(|| Filter::Not(Box::new(term)));
    }
    if take(rest, "(") {
        return take_any(rest, depth).filter(|_| take(rest, ")"));
    }
    let left = take_operand(rest)?;
    *rest = rest.trim_start();
    let name = match take_until(rest, |next| !"=!<>~".contains(next)) {
        "" => take_until(rest, |next| !next.is_ascii_alphabetic()),
        symbol => symbol,
    };
    match (name, left) {
        ("", Operand::Claim(path)) => Some(Filter::Exists(path)),
        ("=~", left) => Some(Filter::Matches(left, take_pattern(rest)?)),
        (_, left) => {
            let (_, operator) = OPERATORS.iter().find(|row| row.0.eq_ignore_ascii_case(name))?;
            Some(Filter::Compare(left, *operator, take_operand(rest)?))
        }
    }
}

fn take_operand(rest: &mut &str) -> Option<Operand> {
    if take(rest, "@") {
        return Path::take(rest).map(Operand::Claim);
    }
    if !take(rest, "[") {
        return take_literal(rest).map(Operand::Literal);
    }
    let is_empty = rest.trim_start().starts_with(']');
    let list = if is_empty { Vec::new() } else { take_list(rest, ",", take_literal)? };
    take(rest, "]").then_some(Operand::Literal(list.into()))
}

fn take_literal(rest: &mut &str) -> Option<Value> {
    *rest = rest.trim_start();
    take_string(rest).map(Value::String).or_else(|| {
        take_until(rest, |next| !next.is_ascii_alphanumeric() && !"+-.".contains(next)).parse().ok()
    })
}

/// The pattern must match the whole value.
fn take_pattern(rest: &mut &str) -> Option<Regex> {
    take(rest, "/").then_some(())?;
    let mut is_escaped = false;
    let end = rest.find(|next: char| {
        let is_end = next == '/' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        is_end
    })?;
    let pattern = &rest[..end];
    // Otherwise a stray parenthesis could close the group that anchors it.
    Regex::new(pattern).ok()?;
    *rest = &rest[end + 1..];
    let flags = take_until(rest, |next| !"ism".contains(next));
    Regex::new(&format!(r"\A(?{flags}:{pattern})\z")).ok()
}
