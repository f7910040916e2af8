//! The tables of docs/reference say what the code says: the APIs with their versions, and the settings of
//! brokers and topics. To write them again:
//! `RINGLANE_UPDATE=1 .ci/cargo test -p ringlane --test binary compatibility::`.

use std::fmt::Write;
use std::fs;

use ringlane::apis::{Api, TABLE};
use ringlane_config::{
    BrokerConfig, GroupSettings, SECURITY_SETTINGS, Setting, TopicConfig, Type, broker_synonym,
};

const PROTOCOL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/protocol.md");
const PERMISSIONS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/security/authorization.md");
const SETTINGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/settings.md");

fn apis(table: &[Api]) -> String {
    let mut rows = String::from("| key | API | versions |\n|---|---|---|\n");
    for api in table {
        let versions = api.key.versions();
        let (code, name) = (api.key.code(), api.key.name());
        let _ = writeln!(rows, "| {code} | {name} | {}–{} |", versions.start(), versions.end());
    }
    rows
}

fn permissions(table: &[Api]) -> String {
    let mut rows = String::from("| API | checks | audited |\n|---|---|---|\n");
    for api in table {
        let checks = api.permissions.iter().map(|(operation, on)| format!("{operation} {on}"));
        let checks = checks.reduce(|all, next| format!("{all}, {next}")).unwrap_or("–".into());
        let audited = if api.is_audited { "yes" } else { "–" };
        let _ = writeln!(rows, "| {} | {checks} | {audited} |", api.key.name());
    }
    rows
}

/// Each heading with the prefixes of its settings. A setting goes under the first that matches.
const SUBJECTS: &[(&str, &str)] = &[
    (
        "Node and cluster",
        "node. process. broker. controlled. controller.quorum. ringlane.metadata. ringlane.cluster.",
    ),
    ("Listeners", "listener advertised. inter. security. controller.listener."),
    (
        "Connections and requests",
        "socket. queued. max.connection connections. ringlane.connection. max.request.",
    ),
    (
        "Topics and records",
        "num. default. auto.create. delete. message.max. max.decompressed. log.message. \
         compression.",
    ),
    (
        "Replication",
        "min.insync. ringlane.commit ringlane.crash. replica. unclean. auto.leader. leader. \
         follower.",
    ),
    (
        "Disks and durability",
        "log.dirs metadata. log.flush. ringlane.disk. ringlane.durable ringlane.journal. \
         ringlane.scrub. cordoned.",
    ),
    (
        "Segments and retention",
        "ringlane.erase. ringlane.segment. log.segment. log.roll. log.retention. log.index. log.cleanup. \
         ringlane.retention.",
    ),
    ("Balancing", "ringlane.balance."),
    ("Compaction", "log.cleaner."),
    ("Tiered storage", "remote. ringlane.remote. log.local. log.remote."),
    ("Fetches", "fetch. max.incremental. ringlane.fetch."),
    ("Share groups", "group.share. share. ringlane.share. errors."),
    ("Streams groups", "group.streams."),
    ("Consumer groups", "group. ringlane.group. offset"),
    ("Producers and transactions", "producer. transaction ringlane.transaction."),
    ("Quotas and metrics", "quota. controller.quota. telemetry. ringlane.metrics."),
    ("Console", "ringlane.console. ringlane.http."),
    ("Schema registry", "ringlane.registry. confluent."),
    ("REST proxy", "ringlane.rest. ringlane.webhook."),
    ("Shards", "ringlane.shards ringlane.topic. ringlane.reactor ringlane.core. ringlane.spin."),
    ("Memory", "ringlane.memory. ringlane.decompression."),
    (SELF_TUNING, ""),
    ("Accepted for compatibility", "preallocate internal. max.decompressed. message."),
];

const SELF_TUNING: &str = "Chosen by the broker";

/// Settings that operators need not change. They stay accepted.
const SELF_TUNED: [&str; 10] = [
    "ringlane.journal.auto.size",
    "ringlane.journal.bypass.auto",
    "ringlane.journal.checkpoint.base.bytes",
    "ringlane.journal.group.bytes",
    "ringlane.journal.pacing.enable",
    "ringlane.log.buffer.bytes",
    "ringlane.receive.buffer.bytes",
    "ringlane.remote.sweep.interval.ms",
    "ringlane.segment.direct.bytes",
    "ringlane.tail.bytes",
];

fn subject(name: &str) -> &'static str {
    if SELF_TUNED.contains(&name) {
        return SELF_TUNING;
    }
    let found =
        SUBJECTS.iter().find(|it| it.1.split_whitespace().any(|prefix| name.starts_with(prefix)));
    found.unwrap_or_else(|| panic!("{name} needs a prefix in SUBJECTS")).0
}

/// A table of settings for each subject.
fn settings() -> String {
    let rows = setting_rows();
    let mut tables = Vec::new();
    for &(heading, _) in SUBJECTS {
        let mut table = format!("### {heading}\n\n");
        table.push_str("| broker | topic | type and range | default | change | meaning |\n");
        table.push_str("|---|---|---|---|---|---|\n");
        for (_, row) in rows.iter().filter(|it| it.0 == heading) {
            let _ = writeln!(table, "{row}");
        }
        tables.push(table);
    }
    tables.push(group_settings());
    tables.push(security_settings());
    tables.join("\n")
}

fn group_settings() -> String {
    let broker = BrokerConfig::defaults();
    let group = GroupSettings::defaults(&broker);
    let mut table = String::from("### Settings of one group\n\n");
    table.push_str("| group (live) | type and range | default | meaning |\n|---|---|---|---|\n");
    for &Setting { name, doc, kind, .. } in GroupSettings::SETTINGS {
        let values = type_and_range(kind, |text| group.clone().set(name, text));
        let inherited = Some(format!("group.{name}")).filter(|key| broker.show(key).is_some());
        let default = shown(inherited.or_else(|| group.show(name)));
        let _ = writeln!(table, "| `{name}` | {values} | {default} | {doc} |");
    }
    table
}

fn security_settings() -> String {
    let mut table = String::from("### Security\n\n");
    table.push_str("| broker (needs a restart) | type | default | meaning |\n|---|---|---|---|\n");
    for row in SECURITY_SETTINGS {
        let Setting { name, doc, kind, .. } = row.setting;
        let is_secret = ringlane_properties::is_secret(name);
        let kind = if is_secret { "secret".into() } else { format!("{kind:?}").to_lowercase() };
        let default = shown(Some(row.default.into()));
        let _ = writeln!(table, "| `{name}` | {kind} | {default} | {doc} |");
    }
    table
}

/// Subject and row of each broker setting with its topic override, then of topic-only settings.
fn setting_rows() -> Vec<(&'static str, String)> {
    let broker = BrokerConfig::defaults();
    let topic = TopicConfig::defaults(&broker);
    let mut rows = Vec::new();
    for &Setting { name, doc, kind, dynamic } in BrokerConfig::SETTINGS {
        let of_topic = TopicConfig::SETTINGS.iter().find(|it| broker_synonym(it.name) == name);
        let of_topic = of_topic.map_or("–".into(), |it| format!("`{}`", it.name));
        let values = type_and_range(kind, |text| broker.clone().set(name, text));
        let default = shown(broker.show(name));
        let change = if dynamic { "live" } else { "restart" };
        let row = format!("| `{name}` | {of_topic} | {values} | {default} | {change} | {doc} |");
        rows.push((subject(name), row));
    }
    for &Setting { name, doc, kind, .. } in TopicConfig::SETTINGS {
        if broker.show(broker_synonym(name)).is_none() {
            let values = type_and_range(kind, |text| topic.clone().set(name, text));
            let default = shown(topic.show(name));
            let row = format!("| – | `{name}` | {values} | {default} | live | {doc} |");
            rows.push((subject(name), row));
        }
    }
    rows
}

/// Checks are closures, so a number's range is read from the error for a value that is too low.
fn type_and_range(kind: Type, set: impl Fn(&str) -> Result<(), Option<String>>) -> String {
    let name = format!("{kind:?}").to_lowercase();
    if !matches!(kind, Type::Int | Type::Long | Type::Double) {
        return name;
    }
    let probes = ["-32768", "-2147483648", "0"];
    let Some(error) = probes.into_iter().find_map(|text| set(text).err().flatten()) else {
        return name;
    };
    let range = error.trim_start_matches("must be ").trim_start_matches("from ");
    let range = range.split(':').next().unwrap_or(range);
    let range = range.replace("to 2147483647", "or more");
    format!("{name}, {}", range.replace("to 9223372036854775807", "or more"))
}

fn shown(value: Option<String>) -> String {
    match value.as_deref() {
        None | Some("") => "–".into(),
        Some(value) => format!("`{value}`"),
    }
}

/// `document` with `table` in the place of the one between the marks of `name`; `None` where it has no such marks.
fn with_table(document: &str, name: &str, table: &str) -> Option<String> {
    let (begin, end) = (format!("<!-- {name}: begin -->\n"), format!("<!-- {name}: end -->"));
    let (before, rest) = document.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{begin}\n{table}\n{end}{after}"))
}

#[test]
fn the_tables_say_what_the_code_says() {
    for (path, name, table) in [
        (PROTOCOL, "apis", apis(TABLE)),
        (PERMISSIONS, "permissions", permissions(TABLE)),
        (SETTINGS, "settings", settings()),
    ] {
        let document = fs::read_to_string(path).expect("the page is there");
        let right = with_table(&document, name, &table).expect("the table has its marks");
        if std::env::var_os("RINGLANE_UPDATE").is_some() {
            fs::write(path, &right).expect("the page is written");
            continue;
        }
        assert!(
            right == document,
            "the table `{name}` of {path} is not what the code says. RINGLANE_UPDATE=1 writes this one:\n\n{table}"
        );
    }
}

#[test]
fn every_api_is_in_the_table_once_in_order_of_its_key() {
    let keys: Vec<i16> = TABLE.iter().map(|api| api.key.code()).collect();
    assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
}

#[test]
fn a_table_that_says_something_else_is_found() {
    let document = "a\n<!-- t: begin -->\n\n| 1 |\n\n<!-- t: end -->\nb\n";
    assert_eq!(with_table(document, "t", "| 1 |\n").as_deref(), Some(document));
    let other = with_table(document, "t", "| 2 |\n").expect("the marks are there");
    assert!(other != document && other.contains("| 2 |") && other.ends_with("\nb\n"));
    assert_eq!(with_table(document, "u", ""), None);
}
