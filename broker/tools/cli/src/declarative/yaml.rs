//! Reads YAML documents into JSON values, and writes such values as YAML. Every scalar that is read
//! stays text, except null: a name or a password is used as it was written.

use std::fmt;
use std::iter::from_fn;

use ringlane_command::failure::Failure;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{
    DuplicateKeyPolicy, Error, MessageFormatter, NonFiniteFloatPolicy, Spanned,
    UserMessageFormatter,
};

use super::scalars;

/// More than the largest file can have.
const NODES_MAX: usize = 64 << 20;
/// All aliases of a file may expand to so many values. A few nested ones would fill any memory.
const ALIASED_MAX: usize = 500_000;

const KEY_IS_NO_STRING: &str =
    "a mapping key must be a string; expand a template before you apply it";

/// One document, and its file and first line.
pub(super) struct Document {
    pub(super) place: String,
    pub(super) value: Value,
    /// The same, with the numbers and booleans that kubectl finds in it, in Kafka's notation.
    pub(super) resolved: Value,
    /// The error for a key that is given twice. It matters only in a kind that is not skipped.
    pub(super) repeated: Option<String>,
}

/// A value of the file. Unlike in `Value`, a key may be repeated, and a scalar keeps its spelling.
enum Node {
    /// A number, a boolean or null. Its span has the text.
    Typed,
    Text(String),
    Sequence(Vec<Spanned<Node>>),
    Mapping(Vec<(Spanned<Node>, Spanned<Node>)>),
}

/// The documents in `text`, which begins after `lines_before` in the file `name`.
struct Part<'a> {
    name: &'a str,
    lines_before: u64,
    text: &'a str,
}

/// Returns the documents of the file `name` that are not empty.
pub(super) fn read(name: &str, text: &str) -> Result<Vec<Document>, Failure> {
    let (mut documents, mut lines_before) = (Vec::new(), 0);
    for text in json_objects(text).unwrap_or_else(|| vec![text]) {
        documents.extend(Part { name, lines_before, text }.read()?);
        lines_before += text.matches('\n').count() as u64;
    }
    Ok(documents)
}

/// Splits JSON objects that follow each other, which kubectl reads and which are not YAML.
fn json_objects(text: &str) -> Option<Vec<&str>> {
    let mut objects = serde_json::Deserializer::from_str(text).into_iter::<Map<_, _>>();
    let (mut parts, mut start) = (Vec::new(), 0);
    while objects.next().transpose().ok()?.is_some() {
        parts.push(&text[start..objects.byte_offset()]);
        start = objects.byte_offset();
    }
    Some(parts)
}

impl Part<'_> {
    fn read(&self) -> Result<Vec<Document>, Failure> {
        let options = serde_saphyr::options! {
            with_snippet: false,
            duplicate_keys: DuplicateKeyPolicy::PassThrough,
            non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
            alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: ALIASED_MAX },
            budget: serde_saphyr::budget! {
                max_nodes: NODES_MAX,
                max_events: 2 * NODES_MAX,
                max_documents: NODES_MAX,
                max_aliases: NODES_MAX,
                max_merge_keys: NODES_MAX,
                enforce_alias_anchor_ratio: false,
            },
        };
        let nodes = serde_saphyr::from_str_multiple_with_options(self.text, options);
        let nodes: Vec<Spanned<Node>> = nodes.map_err(|error| {
            let line = error.location().map_or(1, |at| at.line());
            format!("{}: {}", self.place(line), explain(&error))
        })?;
        let document = |node: &Spanned<Node>| {
            let mut repeated = None;
            let value = self.value(node, false, &mut repeated)?;
            let resolved = self.value(node, true, &mut repeated)?;
            Ok(Document { place: self.place(node.referenced.line()), value, resolved, repeated })
        };
        nodes.iter().map(document).collect()
    }

    fn place(&self, line: u64) -> String {
        format!("{}:{}", self.name, self.lines_before + line)
    }

    /// With `resolves`, numbers and booleans are in Kafka's notation. Keys stay as they were
    /// written, so that both readings of a document have the same ones.
    fn value(
        &self,
        node: &Spanned<Node>,
        resolves: bool,
        repeated: &mut Option<String>,
    ) -> Result<Value, Failure> {
        let (text, is_typed) = match &node.value {
            Node::Text(text) => (text.as_str(), false),
            Node::Typed => {
                let span = node.defined.span();
                let (at, len) = span.byte_offset().zip(span.byte_len()).unwrap_or_default();
                (self.text[at as usize..][..len as usize].trim_matches(['"', '\'']), true)
            }
            Node::Sequence(items) => {
                return items.iter().map(|item| self.value(item, resolves, repeated)).collect();
            }
            Node::Mapping(entries) => {
                let mut fields = Map::new();
                for (key, value) in entries {
                    let error = |text| format!("{}: {text}", self.place(key.referenced.line()));
                    let Value::String(key) = self.value(key, false, repeated)? else {
                        return Err(error(KEY_IS_NO_STRING.to_owned()).into());
                    };
                    if fields.insert(key.clone(), self.value(value, resolves, repeated)?).is_some()
                    {
                        let error = error(format!("{key} is given twice; is a --- missing?"));
                        // The second kind could hide a resource.
                        if key == "kind" {
                            return Err(error.into());
                        }
                        repeated.get_or_insert(error);
                    }
                }
                return Ok(fields.into());
            }
        };
        if is_typed && matches!(text, "" | "~" | "null" | "Null" | "NULL") {
            return Ok(Value::Null);
        }
        let resolved = resolves.then(|| scalars::resolve(text, is_typed)).flatten();
        Ok(resolved.unwrap_or_else(|| text.to_owned()).into())
    }
}

fn explain(error: &Error) -> String {
    match error {
        Error::AliasError { error, .. } => explain(error),
        Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => {
            "the YAML is nested too deeply".into()
        }
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } => {
            "the YAML aliases expand beyond the size limit; replace them with their values".into()
        }
        Error::RecursiveReferencesRequireWeakTypes { .. } => "a YAML alias refers to itself".into(),
        other => UserMessageFormatter.format_message(other).into_owned(),
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::Typed)
    }
}

macro_rules! typed {
    ($($visit:ident($($value:ty)?)),+) => {$(
        fn $visit<E>(self $(, _: $value)?) -> Result<Self, E> {
            Ok(Self::Typed)
        }
    )+};
}

impl<'de> Visitor<'de> for Node {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    typed!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64));
    typed!(visit_i128(i128), visit_u128(u128));

    fn visit_str<E>(self, text: &str) -> Result<Self, E> {
        Ok(Self::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Self::Sequence)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self, A::Error> {
        from_fn(|| entries.next_entry().transpose()).collect::<Result<_, _>>().map(Self::Mapping)
    }
}

/// Returns `value` as a document with its `---`.
pub(super) fn write(value: &Value) -> String {
    let options =
        serde_saphyr::ser_options! { compact_list_indent: false, prefer_block_scalars: false };
    format!("---\n{}", serde_saphyr::to_string_with_options(value, options).expect("JSON is YAML"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn values(text: &str) -> Vec<Value> {
        read("f", text).unwrap().into_iter().map(|document| document.value).collect()
    }

    fn error(text: &str) -> String {
        read("f", text).err().expect("it is refused").to_string()
    }

    #[test]
    fn scalars_stay_as_written_and_aliases_are_expanded() {
        let text = "---\n# none\n---\na: &x {b: 0.50, c: 007}\nd:\n  <<: *x\n  c: 'null'\ne:\n";
        let expected =
            json!({"a": {"b": "0.50", "c": "007"}, "d": {"b": "0.50", "c": "null"}, "e": null});
        assert_eq!(values(text), [expected]);
    }

    #[test]
    fn json_objects_may_follow_each_other_and_escape_any_character() {
        let text = "{\"a\":\t\"\\ud83d\\ude80 \\\\ud83d\"}{\"b\": 1e3}\n\n{\"c\": 1}";
        let documents = read("f", text).unwrap();
        assert_eq!(documents[0].value, json!({"a": "🚀 \\ud83d"}));
        assert_eq!(documents[1].resolved, json!({"b": "1000"}));
        assert_eq!(documents[2].place, "f:3");
    }

    #[test]
    fn what_is_written_is_read_back() {
        let texts = ["no", "1e3", "*", "a: b", "a\nb", "é", "", "- x", "#", "null", "a,b"];
        let value = json!({"k": {"list": [{"a": texts, "b": {"c": "d"}}, {"e": {}}]}, "1": []});
        assert_eq!(values(&write(&value)), [value]);
    }

    #[test]
    fn mistakes_name_their_line_and_cost_little() {
        assert_eq!(
            error("kind: 1\nb: 2\nkind: 3\n"),
            "f:3: kind is given twice; is a --- missing?"
        );
        assert!(error("a: {{ .Values.name }}\n").contains("expand a template"));
        assert!(error("a: [\n").starts_with("f:"));
        assert!(error(&"- ".repeat(100)).contains("nested too deeply"));
        let level = |n: usize| format!("a{n}: &a{n} [*a{0}, *a{0}, *a{0}, *a{0}]\n", n - 1);
        let bomb = format!("a0: &a0 x\n{}", (1..40).map(level).collect::<String>());
        assert!(error(&bomb).contains("expand beyond the size"));
    }
}
