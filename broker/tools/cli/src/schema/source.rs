//! A schema file and its references, as the body of a request.

use std::path::PathBuf;

use clap::Args;
use ringlane_command::failure::Failure;
use ringlane_properties::decode_text;
use ringlane_schemas::SchemaType;
use serde_json::{Value, json};

/// Well above the largest schema in UTF-16, so that the registry names its own limit.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Args, Clone)]
pub(super) struct Source {
    /// The subject, such as orders-value.
    pub(super) subject: String,
    /// The schema's file, or - for standard input.
    file: PathBuf,
    /// AVRO, PROTOBUF or JSON. The default follows from the file's name: .avsc, .proto or .json.
    #[arg(long = "type", value_name = "TYPE")]
    schema_type: Option<SchemaType>,
    /// A schema that this one references. NAME is the Avro type name, the Protobuf import or the
    /// $ref. The default version is the latest. May be given more than once.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    references: Vec<Value>,
    /// Normalize the schema first.
    #[arg(long)]
    normalize: bool,
}

fn reference(text: &str) -> Result<Value, String> {
    let (name, target) =
        text.split_once('=').ok_or("expected NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let numbered = target.rsplit_once(':').and_then(|it| Some((it.0, it.1.parse::<i32>().ok()?)));
    let (subject, version) = numbered.unwrap_or((target, -1));
    Ok(json!({ "name": name, "subject": subject, "version": version }))
}

impl Source {
    pub(super) fn query(&self) -> String {
        format!("?normalize={}", self.normalize)
    }

    pub(super) fn read(&self) -> Result<Value, Failure> {
        let extension = self.file.extension().map(|it| it.to_string_lossy().to_lowercase());
        let by_name = match extension.as_deref() {
            Some("avsc") => Some(SchemaType::Avro),
            Some("proto") => Some(SchemaType::Protobuf),
            Some("json") => Some(SchemaType::Json),
            _ => None,
        };
        let unknown =
            || {
                Failure::Usage(
            "cannot infer the schema type from the file name; add --type AVRO, PROTOBUF or \
             JSON".to_owned())
            };
        let schema_type = self.schema_type.or(by_name).ok_or_else(unknown)?;
        let bytes = ringlane_command::input::read_file_or_stdin(&self.file, FILE_BYTES_MAX);
        let unreadable = |why: String| format!("cannot read {}: {why}", self.file.display());
        let bytes = bytes.map_err(|error| unreadable(error.to_string()))?;
        let text = decode_text(&bytes).map_err(|error| unreadable(error.to_string()))?.into_owned();
        let references = &self.references;
        Ok(json!({ "schemaType": schema_type.as_str(), "schema": text, "references": references }))
    }
}
