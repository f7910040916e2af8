//! Offsets in a file: the CSV of `kafka-consumer-groups.sh --export`, or the JSON of `ringlane
//! group describe` and `reset`.

use std::path::Path;

use ringlane_client::GroupOffset;
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_properties::decode_text;
use serde_json::Value;

const FILE_BYTES_MAX: u64 = 64 << 20;

/// Of a CSV file that has several groups, only the rows of `group` count.
pub(super) fn read(path: &Path, group: &str) -> Result<Vec<GroupOffset>, Failure> {
    let bytes =
        ringlane_command::input::read_file(path, FILE_BYTES_MAX).map_err(|it| it.to_string());
    let text =
        bytes.and_then(|bytes| Ok(decode_text(&bytes).map_err(|it| it.to_string())?.into_owned()));
    let offsets = text.and_then(|text| parse(&text, group));
    offsets.map_err(|why| format!("cannot read {}: {why}", path.display()).into())
}

fn parse(text: &str, group: &str) -> Result<Vec<GroupOffset>, String> {
    if text.trim_start().starts_with(['{', '[']) {
        return from_json(text);
    }
    let (mut offsets, mut others) = (Vec::new(), Vec::new());
    let mut widths = std::collections::BTreeSet::new();
    let text = text.replace("\r\n", "\n");
    let lines = (1..).zip(text.split(['\n', '\r'])).filter(|(_, line)| !line.trim().is_empty());
    for (at, (number, line)) in lines.enumerate() {
        // A group's id may contain the separator, and a topic's name cannot.
        let mut is_quoted = false;
        let separates = |it: char| {
            is_quoted ^= it == '"';
            !is_quoted && [',', ';', '\t'].contains(&it)
        };
        let cells = line.rsplitn(4, separates).map(|cell| cell.trim().trim_matches('"'));
        let cells: Vec<&str> = cells.collect();
        if at == 0 && cells.get(1).is_some_and(|cell| cell.eq_ignore_ascii_case("partition")) {
            continue;
        }
        let wrong = || format!("line {number} is not TOPIC,PARTITION,OFFSET with plain digits");
        let [offset, partition, topic, of_group @ ..] = &cells[..] else { return Err(wrong()) };
        let row = row(topic, partition.parse().ok(), offset.parse().ok()).ok_or_else(wrong)?;
        match of_group.first().filter(|id| **id != group) {
            Some(other) => others.push((number, *other)),
            None => offsets.push(row),
        }
        widths.insert(cells.len());
    }
    // In `orders,0,1,234`, the offset has a thousands separator, and `orders` is no group.
    let names_a_topic =
        |it: &(usize, &str)| offsets.iter().any(|row: &GroupOffset| row.topic == it.1);
    if let Some((number, _)) = others.iter().find(|it| widths.len() > 1 && names_a_topic(it)) {
        return Err(format!("line {number} has one column too many; remove thousands separators"));
    }
    if let Some((number, other)) = others.first() {
        let count = others.len();
        eprint_line(format!(
            "ringlane: skipped {count} rows of other groups; the first is line {number}, of the \
             group {other}"
        ));
    }
    Ok(offsets)
}

fn from_json(text: &str) -> Result<Vec<GroupOffset>, String> {
    let json: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let wrong = || "it is not the output of `ringlane group describe --json`".to_owned();
    let rows = json.get("partitions").unwrap_or(&json).as_array().ok_or_else(wrong)?;
    let committed = rows.iter().filter(|it| it.get("committed") != Some(&Value::Null));
    let offset =
        |it: &Value| row(it["topic"].as_str()?, it["partition"].as_i64(), it["committed"].as_i64());
    committed.map(offset).collect::<Option<_>>().ok_or_else(wrong)
}

fn row(topic: &str, partition: Option<i64>, offset: Option<i64>) -> Option<GroupOffset> {
    let (partition, offset) = (i32::try_from(partition?).ok()?, offset?);
    (partition >= 0 && offset >= 0).then(|| GroupOffset {
        topic: topic.to_owned(),
        partition,
        offset,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exports_of_kafka_spreadsheets_and_this_program_are_read() {
        for text in [
            "t,1,42\n",
            "Topic;Partition;Offset\r\n\"t\";1;42\r\n\r\n",
            "other,t,1,7\n\"a,b\",t,1,42",
            r#"[{"topic": "t", "partition": 1, "committed": 42}]"#,
            r#"{"partitions": [{"committed":null},{"topic":"t","partition":1,"committed":42}]}"#,
        ] {
            let rows = parse(text, "a,b").expect(text);
            let rows = Vec::from_iter(rows.iter().map(|it| (&*it.topic, it.partition, it.offset)));
            assert_eq!(rows, [("t", 1, 42)], "{text}");
        }
        for bad in [
            "t,1",
            "t,1,4.2E+01",
            "t,1,-1",
            "t,0,1\nt,x,1",
            "{}",
            "[1]",
            "t,0,\"1,234\"",
            "t,1,987\nt,0,1,234",
        ] {
            assert!(parse(bad, "g").is_err(), "{bad}");
        }
    }
}
