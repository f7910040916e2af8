//! Prints one list of JSON objects either as it is or as a table, so that the two cannot differ.

use clap::Args;
use ringlane_client::{Error, NodeId};
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};
use ringlane_command::position::time;
use ringlane_properties::rounded::size;
use serde_json::Value;

// The choice between a table and JSON.
#[derive(Args, Clone, Copy)]
pub(crate) struct Rows {
    /// As JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

impl Rows {
    /// The table has the fields that `columns` names, separated by spaces. It formats those that
    /// end in `bytes` as sizes, and those that end in `_time_ms` as times.
    pub(crate) fn print(
        self,
        columns: &str,
        rows: impl IntoIterator<Item = Value>,
    ) -> Result<(), Failure> {
        let rows: Vec<Value> = rows.into_iter().collect();
        if self.json { print_json(&rows.into()) } else { print(table(columns, &rows)) }
    }
}

fn table(columns: &str, rows: &[Value]) -> String {
    let head = |field: &str| {
        let name = field.trim_end_matches("_bytes").replace("_time_ms", "_time");
        name.replace('_', "-").to_uppercase()
    };
    let heads: Vec<String> = columns.split(' ').map(head).collect();
    let mut table = Table::new(&heads.iter().map(String::as_str).collect::<Vec<_>>());
    for row in rows {
        table.row(columns.split(' ').map(|field| cell(field, &row[field])).collect());
    }
    table.text()
}

fn cell(field: &str, value: &Value) -> String {
    match (value, value.as_i64()) {
        (_, Some(bytes)) if field.ends_with("bytes") => size(bytes),
        (_, Some(ms)) if field.ends_with("_time_ms") => time(ms),
        (Value::Null, _) => "-".to_owned(),
        (Value::Bool(flag), _) => if *flag { "yes" } else { "no" }.to_owned(),
        (Value::String(text), _) => text.clone(),
        (Value::Array(items), _) => {
            items.iter().map(|item| cell(field, item)).collect::<Vec<_>>().join(",")
        }
        _ => value.to_string(),
    }
}

/// Says which brokers a result lacks.
pub(crate) fn warn_of_missing(failed: &[(NodeId, Error)]) {
    for (broker, error) in failed {
        eprint_line(format!("ringlane: warning: the result lacks broker {broker}: {error}"));
    }
}

#[test]
fn a_table_formats_sizes_and_times_and_escapes_control_characters() {
    let row = serde_json::json!({ "id": "a\x1b", "free_bytes": 1536, "end_time_ms": 1000 });
    assert_eq!(
        table("id free_bytes end_time_ms other", &[row]),
        "ID       FREE     END-TIME              OTHER\n\
         a\\u001b  1.5 KiB  1970-01-01T00:00:01Z  -\n"
    );
}
