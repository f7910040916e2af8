//! Encodes the JSON of keys and values with registered schemas.

use std::borrow::Cow;

use clap::Args;
use ringlane_batch::Header;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::registry::RegistryUrl;
use ringlane_reactor::Reactor;
use ringlane_registry::client::Client;
use ringlane_schemas::Schema;
use ringlane_schemas::framing::{KEY_HEADER, SchemaId, VALUE_HEADER, frame};

#[derive(Args, Clone)]
pub(super) struct SchemaArgs {
    /// Read each value as JSON, and encode it with this schema: SUBJECT for its latest version,
    /// SUBJECT:VERSION, or an id.
    #[arg(long, value_name = "SCHEMA", value_parser = selector, help_heading = "Schemas")]
    schema: Option<Selector>,
    /// Like --schema, but for keys.
    #[arg(long, value_name = "SCHEMA", value_parser = selector, help_heading = "Schemas")]
    key_schema: Option<Selector>,
    /// The Protobuf message type of values. The default is the first message in the schema.
    #[arg(long, value_name = "NAME", requires = "schema", help_heading = "Schemas")]
    message: Option<String>,
    /// The Protobuf message type of keys.
    #[arg(long, value_name = "NAME", requires = "key_schema", help_heading = "Schemas")]
    key_message: Option<String>,
    #[command(flatten)]
    registry: RegistryUrl,
}

#[derive(Clone, Debug, PartialEq)]
enum Selector {
    Id(i32),
    /// Without a version, the latest.
    Subject(String, Option<i32>),
}

fn selector(text: &str) -> Result<Selector, String> {
    if text.is_empty() {
        return Err("expected a subject, SUBJECT:VERSION or a schema id".into());
    }
    if let Ok(id) = text.parse() {
        return Ok(Selector::Id(id));
    }
    Ok(match text.rsplit_once(':').map(|(subject, version)| (subject, version, version.parse())) {
        Some((subject, "latest", _)) => Selector::Subject(subject.into(), None),
        Some((subject, _, Ok(version))) => Selector::Subject(subject.into(), Some(version)),
        _ => Selector::Subject(text.into(), None),
    })
}

/// The schemas of keys and of values. What has none is written as it is.
#[derive(Default)]
pub(super) struct Encoders {
    pub(super) key: Option<Encoder>,
    pub(super) value: Option<Encoder>,
}

pub(super) struct Encoder {
    /// `key` or `value`.
    part: &'static str,
    id: SchemaId,
    schema: Schema,
    message: Option<String>,
}

impl SchemaArgs {
    pub(super) fn has_key_schema(&self) -> bool {
        self.key_schema.is_some()
    }

    pub(super) async fn load(
        &self,
        reactor: &Reactor,
        connect: &Connect,
        topic: &str,
    ) -> Result<Encoders, Failure> {
        let mut encoders = Encoders::default();
        if self.schema.is_none() && self.key_schema.is_none() {
            return Ok(encoders);
        }
        let client = self.registry.client(reactor, connect).await?;
        if let Some(selector) = &self.key_schema {
            encoders.key =
                Some(load(&client, (topic, "key"), selector, self.key_message.clone()).await?);
        }
        if let Some(selector) = &self.schema {
            encoders.value =
                Some(load(&client, (topic, "value"), selector, self.message.clone()).await?);
        }
        Ok(encoders)
    }
}

async fn load(
    client: &Client,
    (topic, part): (&str, &'static str),
    selector: &Selector,
    message: Option<String>,
) -> Result<Encoder, Failure> {
    let found = match selector {
        Selector::Id(id) => {
            client.schema_of_record((topic, part == "key"), SchemaId::Id(*id)).await
        }
        Selector::Subject(subject, version) => client.version_for(topic, subject, *version).await,
    };
    let resolved = found.map_err(|error| {
        let advice =
            if error.is_not_found() { "`ringlane schema list` shows subjects" } else { "" };
        Failure::from(error).and(advice)
    })?;
    let unusable =
        |why: String| Failure::Failed(format!("cannot use the schema of the {part}s: {why}"));
    let id = resolved
        .id
        .ok_or_else(|| unusable("the registry did not return the schema's id".into()))?;
    let schema = resolved.compile().map_err(|error| unusable(error.to_string()))?;
    schema.check_encodable(message.as_deref()).map_err(|error| unusable(error.to_string()))?;
    Ok(Encoder { part, id: SchemaId::Id(id), schema, message })
}

impl Encoders {
    /// Whether `header` names a schema for a part that gets its own, which it would override.
    pub(super) fn is_superseded(&self, header: &Header<'_>) -> bool {
        (self.key.is_some() && header.key == KEY_HEADER.as_bytes())
            || (self.value.is_some() && header.key == VALUE_HEADER.as_bytes())
    }
}

/// What is null stays null, so that tombstones remain possible. `is_decoded` says that
/// `consume --json` printed the JSON.
pub(super) fn encode<'a>(
    encoder: Option<&Encoder>,
    json: Option<&'a [u8]>,
    is_decoded: bool,
) -> Result<Option<Cow<'a, [u8]>>, String> {
    let (Some(Encoder { part, id, schema, message }), Some(json)) = (encoder, json) else {
        return Ok(json.map(Cow::Borrowed));
    };
    // Zero bytes are the sign of UTF-16 without a byte order mark.
    let json = str::from_utf8(json).ok().filter(|json| !json.contains('\0'));
    let json = json.ok_or_else(|| format!("the {part} is not JSON in UTF-8: save it as UTF-8"))?;
    let payload = match is_decoded {
        true => schema.encode_decoded(json, message.as_deref()),
        false => schema.encode(json, message.as_deref()),
    };
    let payload =
        payload.map_err(|error| format!("the {part} does not fit schema {id}: {error}"))?;
    Ok(Some(frame(*id, &payload).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_an_id_and_a_subject_may_have_colons() {
        let subject = |name: &str, version| Ok(Selector::Subject(name.into(), version));
        assert_eq!(selector("7"), Ok(Selector::Id(7)));
        assert_eq!(selector("7:latest"), subject("7", None));
        assert_eq!(selector("a:b"), subject("a:b", None));
        assert_eq!(selector("a:b:2"), subject("a:b", Some(2)));
    }
}
