//! Reads YAML documents into JSON values, and writes such values as YAML. Every scalar that is read
//! stays text, except null: a name or a password is used as it was written.

use std::collections::BTreeMap;

use ringlane_command::failure::Failure;
use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};

use super::{json, scalars};

const DEPTH_MAX: usize = 64;

/// How many bytes all aliases of a file may expand to. A few nested ones would fill any memory.
const ALIASED_BYTES_MAX: usize = 16 << 20;

/// One document, and its file and first line.
pub(super) struct Document {
    pub(super) place: String,
    pub(super) value: Value,
    /// The same, with the numbers and booleans that kubectl finds in it, in Kafka's notation.
    pub(super) resolved: Value,
    /// The error for a key that is given twice. It matters only in a kind that is not skipped.
    pub(super) repeated: Option<String>,
}

struct Reader<'a> {
    name: &'a str,
    events: &'a mut dyn Iterator<Item = Result<(Event<'a>, usize), Failure>>,
    line: usize,
    resolves: bool,
    repeated: Option<String>,
    anchors: BTreeMap<usize, Value>,
    aliased_bytes: usize,
}

/// Returns the documents of the file `name` that are not empty.
pub(super) fn read(name: &str, text: &str) -> Result<Vec<Document>, Failure> {
    let parts = json::as_yaml(text).unwrap_or_else(|| vec![(0, text.to_owned())]);
    let mut documents = Vec::new();
    for (lines_before, text) in &parts {
        let written = read_part(name, *lines_before, text, false)?;
        let pairs = written.into_iter().zip(read_part(name, *lines_before, text, true)?);
        documents.extend(pairs.map(|(own, other)| Document { resolved: other.value, ..own }));
    }
    Ok(documents)
}

fn read_part(
    name: &str,
    lines_before: usize,
    text: &str,
    resolves: bool,
) -> Result<Vec<Document>, Failure> {
    let mut events = Parser::new_from_str(text).map(|event| match event {
        Ok((event, span)) => Ok((event, lines_before + span.start.line())),
        Err(error) => {
            let line = lines_before + error.marker().line();
            Err(format!("{name}:{line}: {}", error.info()).into())
        }
    });
    let mut reader = Reader {
        name,
        events: &mut events,
        line: 1,
        resolves,
        repeated: None,
        anchors: BTreeMap::new(),
        aliased_bytes: 0,
    };
    let mut documents = Vec::new();
    loop {
        match reader.next()? {
            Event::StreamEnd => return Ok(documents),
            Event::DocumentStart(_) => {
                let (first, place) = (reader.next()?, format!("{name}:{}", reader.line));
                let value = reader.node(first, 0)?;
                let repeated = reader.repeated.take();
                if !value.is_null() {
                    documents.push(Document { place, value, resolved: Value::Null, repeated });
                }
            }
            _ => {}
        }
    }
}

impl<'a> Reader<'a> {
    fn next(&mut self) -> Result<Event<'a>, Failure> {
        let event;
        (event, self.line) = self.events.next().unwrap_or(Ok((Event::StreamEnd, self.line)))?;
        Ok(event)
    }

    fn error(&self, problem: &str) -> Failure {
        format!("{}:{}: {problem}", self.name, self.line).into()
    }

    fn node(&mut self, first: Event<'a>, depth: usize) -> Result<Value, Failure> {
        let (value, anchor) = match first {
            _ if depth > DEPTH_MAX => return Err(self.error("the YAML is nested too deeply")),
            Event::Scalar(text, style, anchor, tag) => {
                let is_plain = style == ScalarStyle::Plain;
                let is_typed = tag.map_or(is_plain, |tag| tag.suffix != "str");
                let is_null = is_plain && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                let resolved = self.resolves.then(|| scalars::resolve(&text, is_typed)).flatten();
                let text = resolved.unwrap_or_else(|| text.into_owned());
                (if is_null { Value::Null } else { text.into() }, anchor)
            }
            Event::SequenceStart(anchor, _) => (self.sequence(depth + 1)?, anchor),
            Event::MappingStart(anchor, _) => (self.mapping(depth + 1)?, anchor),
            Event::Alias(anchor) => return self.alias(anchor, depth),
            _ => return Err(self.error("a value is missing")),
        };
        if anchor > 0 {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn alias(&mut self, anchor: usize, depth: usize) -> Result<Value, Failure> {
        let value =
            self.anchors.get(&anchor).ok_or_else(|| self.error("a YAML alias refers to itself"))?;
        let (bytes, height) = measure(value);
        self.aliased_bytes += bytes;
        if self.aliased_bytes > ALIASED_BYTES_MAX || depth + height > DEPTH_MAX {
            return Err(self.error(
                "the YAML aliases expand beyond the size or depth limit; replace them with \
                 their values",
            ));
        }
        Ok(value.clone())
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, Failure> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                Event::SequenceEnd => return Ok(items.into()),
                first => items.push(self.node(first, depth)?),
            }
        }
    }

    /// A key stays as it was written, so that both readings of a document have the same ones.
    fn key(&mut self, first: Event<'a>, depth: usize) -> Result<Value, Failure> {
        let resolves = std::mem::take(&mut self.resolves);
        let key = self.node(first, depth);
        self.resolves = resolves;
        key
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, Failure> {
        let (mut fields, mut merged) = (Map::new(), Vec::new());
        loop {
            let key = match self.next()? {
                Event::MappingEnd => break,
                first => self.key(first, depth)?,
            };
            let Value::String(key) = key else {
                return Err(self.error(
                    "a mapping key must be a string; expand a template before you apply it",
                ));
            };
            if fields.contains_key(&key) {
                let error = self.error(&format!("{key} is given twice; is a --- missing?"));
                // The second kind could hide a resource.
                if key == "kind" {
                    return Err(error);
                }
                self.repeated.get_or_insert(error.to_string());
            }
            let first = self.next()?;
            match (key.as_str(), self.node(first, depth)?) {
                ("<<", Value::Array(sources)) => merged.extend(sources),
                ("<<", source) => merged.push(source),
                (_, value) => _ = fields.insert(key, value),
            }
        }
        for source in merged {
            let Value::Object(source) = source else { return Err(self.error("<< takes mappings")) };
            source.into_iter().for_each(|(key, value)| _ = fields.entry(key).or_insert(value));
        }
        Ok(fields.into())
    }
}

/// Returns about how much memory a value takes, and how deeply it is nested.
fn measure(value: &Value) -> (usize, usize) {
    let add = |(bytes, height): (usize, usize), (key, inner): (usize, &Value)| {
        let (more, inner_height) = measure(inner);
        (bytes + key + more, height.max(inner_height + 1))
    };
    let own = (size_of::<Value>() + value.as_str().map_or(0, str::len), 0);
    match value {
        Value::Array(items) => items.iter().map(|item| (0, item)).fold(own, add),
        Value::Object(fields) => fields.iter().map(|(key, it)| (key.len(), it)).fold(own, add),
        _ => own,
    }
}

/// Returns `value` as a document with its `---`.
pub(super) fn write(value: &Value) -> String {
    format!("---\n{}\n", lines(value).join("\n"))
}

fn lines(value: &Value) -> Vec<String> {
    let is_nested = |value: &Value| match value {
        Value::Array(items) => items.iter().any(Value::is_object),
        Value::Object(fields) => !fields.is_empty(),
        _ => false,
    };
    let mut all = Vec::new();
    match value {
        Value::Object(fields) if is_nested(value) => {
            for (key, inner) in fields {
                if is_nested(inner) {
                    all.push(format!("{}:", scalar(key)));
                    all.extend(lines(inner).iter().map(|line| format!("  {line}")));
                } else {
                    all.push(format!("{}: {}", scalar(key), lines(inner).concat()));
                }
            }
        }
        Value::Array(items) if is_nested(value) => {
            let marked = items.iter().flat_map(|item| lines(item).into_iter().enumerate());
            all.extend(
                marked.map(|(at, line)| format!("{} {line}", if at == 0 { '-' } else { ' ' })),
            );
        }
        Value::Array(items) => {
            all.push(format!("[{}]", Vec::from_iter(items.iter().flat_map(lines)).join(", ")));
        }
        Value::String(text) => all.push(scalar(text)),
        other => all.push(other.to_string()),
    }
    all
}

/// Quotes text unless every YAML reader takes it for that text.
fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/".contains(&byte))
        && !KEYWORDS.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { Value::from(text).to_string() }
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
