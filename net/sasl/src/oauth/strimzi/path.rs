//! A JSONPath to one value: `.name`, `['name']` and `[index]`, repeated.

use serde_json::Value;

#[derive(Clone, Debug)]
enum Step {
    Member(String),
    /// A negative index counts from the end.
    Index(isize),
}

#[derive(Clone, Debug)]
pub(super) struct Path(Vec<Step>);

impl Path {
    /// A claim at the top level, whatever its name contains.
    pub(super) fn member(name: &str) -> Self {
        Self(vec![Step::Member(name.to_owned())])
    }

    /// Parses a whole query, whose `$` is optional.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix(['$', '@']).map_or_else(|| format!(".{text}"), str::to_owned);
        let mut rest = text.as_str();
        Self::take(&mut rest).filter(|_| rest.is_empty())
    }

    /// Takes the steps that follow `@` or `$` off `rest`.
    pub(super) fn take(rest: &mut &str) -> Option<Self> {
        let mut steps = Vec::new();
        loop {
            if let Some(inner) = rest.strip_prefix(".[").or(rest.strip_prefix('[')) {
                *rest = inner.trim_start();
                steps.push(match take_string(rest) {
                    Some(name) => Step::Member(name),
                    None => Step::Index(take_until(rest, |next| next == ']').trim().parse().ok()?),
                });
                *rest = rest.trim_start().strip_prefix(']')?;
            } else if let Some(after) = rest.strip_prefix('.') {
                *rest = after;
                let name =
                    take_until(rest, |it| it.is_whitespace() || ".[]()<>=!~&|*,".contains(it));
                steps.push(Step::Member(Some(name).filter(|name| !name.is_empty())?.to_owned()));
            } else {
                return (!steps.is_empty()).then_some(Self(steps));
            }
        }
    }

    pub(super) fn find<'a>(&self, root: &'a Value) -> Option<&'a Value> {
        self.0.iter().try_fold(root, |value, step| match step {
            Step::Member(name) => value.get(name),
            Step::Index(index @ 0..) => value.get(index.unsigned_abs()),
            Step::Index(back) => value.get(value.as_array()?.len().checked_add_signed(*back)?),
        })
    }
}

pub(super) fn take_until<'a>(rest: &mut &'a str, is_end: impl Fn(char) -> bool) -> &'a str {
    let taken;
    (taken, *rest) = rest.split_at(rest.find(is_end).unwrap_or(rest.len()));
    taken
}

/// Takes a string in single or double quotes off `rest`. A backslash escapes a quote, a slash or
/// itself.
pub(super) fn take_string(rest: &mut &str) -> Option<String> {
    let mut characters = rest.chars();
    let quote = characters.next().filter(|first| matches!(first, '\'' | '"'))?;
    let mut text = String::new();
    loop {
        match characters.next()? {
            '\\' => text.push(characters.next().filter(|next| "'\"/\\".contains(*next))?),
            next if next == quote => break,
            next => text.push(next),
        }
    }
    *rest = characters.as_str();
    Some(text)
}
