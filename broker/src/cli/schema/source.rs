//! A schema file and its references, as the body of a request.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_schemas::SchemaType;
use serde_json::{Value, json};

use crate::cli::failure::Failure;

#[derive(Args, Clone)]
pub(super) struct Source {
    /// The subject, such as orders-value.
    pub(super) subject: String,
    /// The schema's file, or - for standard input.
    file: PathBuf,
    /// AVRO, PROTOBUF or JSON. The default follows from the file's name: .avsc, .proto or .json.
    #[arg(long = "type", value_name = "TYPE")]
    schema_type: Option<SchemaType>,
    /// Another schema that this one uses, under the name of the Avro type, the Protobuf import or
    /// the $ref. Without a version, the latest. May be given more than once.
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    references: Vec<Value>,
    /// Use the schema's normalized spelling.
    #[arg(long)]
    normalize: bool,
}

fn reference(text: &str) -> Result<Value, String> {
    let (name, target) =
        text.split_once('=').ok_or("write NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let numbered = target.rsplit_once(':').and_then(|it| Some((it.0, it.1.parse::<i32>().ok()?)));
    let (subject, version) = numbered.unwrap_or((target, -1));
    Ok(json!({ "name": name, "subject": subject, "version": version }))
}

impl Source {
    pub(super) fn query(&self) -> String {
        format!("?normalize={}", self.normalize)
    }

    pub(super) fn read(&self) -> Result<Value, Failure> {
        let by_name = match self.file.extension().and_then(|it| it.to_str()) {
            Some("avsc") => Some(SchemaType::Avro),
            Some("proto") => Some(SchemaType::Protobuf),
            Some("json") => Some(SchemaType::Json),
            _ => None,
        };
        let unknown = || Failure::Usage("add --type AVRO, PROTOBUF or JSON".to_owned());
        let schema_type = self.schema_type.or(by_name).ok_or_else(unknown)?;
        let text = if self.file == Path::new("-") {
            io::read_to_string(io::stdin())
        } else {
            ringlane_reactor::read_to_string(&self.file)
        };
        let text = text.map_err(|error| format!("cannot read {}: {error}", self.file.display()))?;
        let references = &self.references;
        Ok(json!({ "schemaType": schema_type.as_str(), "schema": text, "references": references }))
    }
}
