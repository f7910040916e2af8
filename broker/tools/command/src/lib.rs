//! What the command lines of `ringlane` and `ringlane-iceberg` share: connection options, profiles,
//! input, output and exit codes.

pub mod amounts;
pub mod connect;
pub mod escape;
pub mod failure;
pub mod hint;
pub mod input;
pub mod output;
pub mod owner;
pub mod position;
pub mod profiles;
pub mod progress;
pub mod registry;
pub mod selection;
pub mod topic_name;

/// Parses an argument of the form `key=value`. The value may contain `=`.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".into()),
    }
}
