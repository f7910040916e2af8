//! Reads the fields of a document, with errors that name the file, the line and the path.

use std::fmt::Display;
use std::str::FromStr;

use ringlane_command::failure::Failure;
use serde_json::Value;

use super::yaml::Document;

/// A value, and where it stands.
#[derive(Clone)]
pub(super) struct Field<'a> {
    pub(super) place: &'a str,
    path: String,
    pub(super) value: &'a Value,
    resolved: &'a Value,
}

impl<'a> Field<'a> {
    pub(super) fn of(document: &'a Document) -> Self {
        let Document { place, value, resolved, .. } = document;
        Self { place, path: String::new(), value, resolved }
    }

    /// Returns this field with its numbers and booleans as kubectl reads them.
    pub(super) fn resolved(&self) -> Self {
        Self { value: self.resolved, ..self.clone() }
    }

    pub(super) fn error(&self, problem: impl Display) -> Failure {
        let path = if self.path.is_empty() { "the document" } else { &self.path[1..] };
        format!("{}: {path} {problem}", self.place).into()
    }

    pub(super) fn get(&self, key: &str) -> Self {
        let path = format!("{}.{key}", self.path);
        Self { place: self.place, path, value: &self.value[key], resolved: &self.resolved[key] }
    }

    /// Returns the entries of a mapping, which may be absent.
    pub(super) fn entries(&self) -> Result<Vec<(&'a str, Self)>, Failure> {
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Object(fields) => Ok(fields.keys().map(|key| (&**key, self.get(key))).collect()),
            _ => Err(self.error("must be a mapping")),
        }
    }

    /// Returns the fields that a mapping may have, and refuses any other.
    pub(super) fn fields<const N: usize>(&self, known: [&str; N]) -> Result<[Self; N], Failure> {
        match self.entries()?.into_iter().find(|(key, _)| !known.contains(key)) {
            Some((_, field)) => {
                Err(field.error(format!("is unknown; known: {}", known.join(", "))))
            }
            None => Ok(known.map(|key| self.get(key))),
        }
    }

    pub(super) fn items(&self) -> Result<Vec<Self>, Failure> {
        let item = |(at, value): (usize, _)| {
            let path = format!("{}[{at}]", self.path);
            Self { place: self.place, path, value, resolved: &self.resolved[at] }
        };
        match self.value {
            Value::Null => Ok(Vec::new()),
            Value::Array(items) => Ok(items.iter().enumerate().map(item).collect()),
            _ => Err(self.error("must be a list")),
        }
    }

    pub(super) fn text(&self) -> Result<Option<&'a str>, Failure> {
        match self.value {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text)),
            _ => Err(self.error("must be one value, not a list or a mapping")),
        }
    }

    pub(super) fn required(&self) -> Result<&'a str, Failure> {
        self.text()?.filter(|text| !text.is_empty()).ok_or_else(|| self.error("is missing"))
    }

    pub(super) fn positive<T: FromStr + PartialOrd + Default>(&self) -> Result<Option<T>, Failure> {
        let parse = |text: &str| text.parse().ok().filter(|number| *number > T::default());
        let number = |text| parse(text).ok_or_else(|| self.error("must be a number above 0"));
        self.resolved().text()?.map(number).transpose()
    }

    pub(super) fn parsed<T: FromStr<Err: Display>>(&self) -> Result<T, Failure> {
        self.required()?.parse().map_err(|error| self.error(format!("is invalid: {error}")))
    }
}
