//! Schemas, their identity, and the settings of subjects.

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use md5::{Digest as _, Md5};
use ring::digest::{Context, SHA256};
use ringlane_schemas::SchemaType;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::error::{Error, INVALID_SUBJECT, Result};
use crate::guid::Guid;

const SUBJECT_BYTES_MAX: usize = 1024;

/// A SHA-256. Identity never rests on the GUID, because an MD5 can be made to collide.
pub(crate) type Digest = [u8; 32];

/// A schema's name for a version of another subject.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// All that an id stands for.
#[derive(Clone, Default, Debug)]
pub(crate) struct Definition {
    pub(crate) schema_type: SchemaType,
    pub(crate) text: String,
    pub(crate) references: Vec<Reference>,
    pub(crate) metadata: Option<Value>,
    pub(crate) rule_set: Option<Value>,
}

/// A definition with its digests.
#[derive(Debug)]
pub(crate) struct Content {
    pub(crate) definition: Definition,
    pub(crate) digest: Digest,
    pub(crate) guid: Guid,
    /// Equal for schemas that differ only in spelling. It is set once the schema was compiled.
    pub(crate) normal_form: OnceLock<Digest>,
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) id: i32,
    pub(crate) content: Arc<Content>,
    pub(crate) is_deleted: bool,
    pub(crate) timestamp_ms: Option<i64>,
}

impl Definition {
    fn digest(&self) -> Digest {
        let rest = serde_json::to_vec(&(&self.references, &self.metadata, &self.rule_set));
        sha256(self.schema_type, &self.text, &rest.expect("plain data"))
    }

    /// The digest for [`Content::normal_form`], from the normalized text.
    pub(crate) fn normal_form(&self, normalized: &str) -> Digest {
        let mut references: Vec<_> = self.references.iter().collect();
        references.sort();
        sha256(self.schema_type, normalized, &serde_json::to_vec(&references).expect("plain data"))
    }

    /// Without metadata and rules, this is Confluent's GUID.
    fn guid(&self) -> Guid {
        let mut md5 = Md5::new();
        md5.update(&self.text);
        for Reference { name, subject, version } in &self.references {
            md5.update(name);
            md5.update(subject);
            md5.update(version.to_be_bytes());
        }
        self.metadata.iter().chain(&self.rule_set).for_each(|it| md5.update(it.to_string()));
        Guid(md5.finalize().into())
    }

    /// Returns a property of its metadata.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?["properties"][name].as_str()
    }
}

fn sha256(schema_type: SchemaType, text: &str, rest: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    for part in [schema_type.as_str().as_bytes(), text.as_bytes(), rest] {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    context.finish().as_ref().try_into().expect("32 bytes")
}

impl Content {
    /// Computes the GUID unless one was stored or imported.
    pub(crate) fn new(mut definition: Definition, guid: Option<Guid>) -> Arc<Self> {
        definition.metadata = definition.metadata.and_then(canonical);
        definition.rule_set = definition.rule_set.and_then(canonical);
        let (digest, guid) = (definition.digest(), guid.unwrap_or_else(|| definition.guid()));
        Arc::new(Self { definition, digest, guid, normal_form: OnceLock::new() })
    }
}

/// Sorts keys and drops empty fields, which clients fill in differently. `None` if nothing is left.
pub(crate) fn canonical(mut value: Value) -> Option<Value> {
    let is_empty = |it: &Value| {
        it.is_null()
            || it.as_array().is_some_and(Vec::is_empty)
            || it.as_object().is_some_and(Map::is_empty)
    };
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !is_empty(field));
    }
    value.sort_all_objects();
    (!is_empty(&value)).then_some(value)
}

/// Returns a subject without the prefix of the default context, or `None` if it names another.
pub(crate) fn in_default_context(subject: &str) -> Option<&str> {
    Some(subject.strip_prefix(":.:").unwrap_or(subject)).filter(|rest| !rest.starts_with(":."))
}

/// Checks a subject from a request.
pub(crate) fn subject(name: &str) -> Result<&str> {
    let invalid = |reason| {
        let message = format!("The specified subject '{name:.100}' is not valid: {reason}.");
        Error::new(INVALID_SUBJECT, message)
    };
    let name = in_default_context(name).ok_or_else(|| invalid("this registry has no contexts"))?;
    if name.is_empty() || name.len() > SUBJECT_BYTES_MAX || name.contains(char::is_control) {
        return Err(invalid("it must have 1 to 1,024 bytes and no control characters"));
    }
    Ok(name)
}

macro_rules! words {
    ($(#[$doc:meta])* $vis:vis $type:ident { $($name:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
        $vis enum $type {
            $(#[doc = concat!("`", $word, "`.")] #[serde(rename = $word)] $name,)+
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$name => $word,)+ })
            }
        }

        impl FromStr for $type {
            type Err = String;

            fn from_str(text: &str) -> std::result::Result<Self, String> {
                match text.to_ascii_uppercase().as_str() {
                    $($word => Ok(Self::$name),)+
                    _ => Err(format!("must be one of {}", [$($word),+].join(", "))),
                }
            }
        }
    };
}

words! {
    /// Which earlier versions a new one must be compatible with, and in which direction.
    pub Level {
        None = "NONE",
        Backward = "BACKWARD",
        BackwardTransitive = "BACKWARD_TRANSITIVE",
        Forward = "FORWARD",
        ForwardTransitive = "FORWARD_TRANSITIVE",
        Full = "FULL",
        FullTransitive = "FULL_TRANSITIVE",
    }
}

words! {
    /// Which changes a subject takes.
    pub(crate) Mode {
        ReadWrite = "READWRITE",
        ReadOnly = "READONLY",
        ReadOnlyOverride = "READONLY_OVERRIDE",
        Import = "IMPORT",
    }
}

impl Level {
    /// Whether the new version must read the data of old ones.
    pub(crate) fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    /// Whether old versions must read the data of the new one.
    pub(crate) fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    /// How many of the latest versions it applies to.
    pub(crate) fn depth(self) -> usize {
        match self {
            Self::None => 0,
            Self::Backward | Self::Forward | Self::Full => 1,
            _ => usize::MAX,
        }
    }
}

/// The settings of a subject or of the registry.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) normalize: Option<bool>,
    /// The metadata property whose value must be equal for two versions to be compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_group: Option<String>,
    /// What another registry wrote and this one does not implement.
    #[serde(flatten)]
    pub(crate) unsupported: Map<String, Value>,
}

impl Config {
    /// Takes what it does not set from `fallback`.
    pub(crate) fn or(mut self, fallback: &Self) -> Self {
        self.compatibility_level = self.compatibility_level.or(fallback.compatibility_level);
        self.normalize = self.normalize.or(fallback.normalize);
        self.compatibility_group =
            self.compatibility_group.or(fallback.compatibility_group.clone());
        for (name, value) in &fallback.unsupported {
            self.unsupported.entry(name).or_insert(value.clone());
        }
        self
    }

    /// Drops the unsupported fields that ask for nothing.
    pub(crate) fn trimmed(mut self) -> Self {
        self.unsupported.retain(|name, value| {
            name != "subject" && *value != false && canonical(value.clone()).is_some()
        });
        self
    }
}
