//! What `ringlane mirror` prints for people.

use chrono::{DateTime, SecondsFormat};
use ringlane_client::mirror::{
    Audit, Checked, MirrorState, MirrorStatus, PromotedPartition, Promotion, Tally, Window,
};
use ringlane_command::escape;
use ringlane_command::output::Table;

fn word(variant: impl std::fmt::Debug) -> String {
    format!("{variant:?}").to_lowercase()
}

fn number(value: Option<i64>) -> String {
    value.map_or("unknown".to_owned(), |value| value.to_string())
}

fn time(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms);
    time.map_or(ms.to_string(), |time| time.to_rfc3339_opts(SecondsFormat::AutoSi, true))
}

pub(super) fn remains(name: &str) -> String {
    format!(
        "the mirror's topics stay read-only; delete them, create the mirror again, or run \
         `ringlane mirror promote {name} --force`"
    )
}

pub(super) fn statuses(all: &[MirrorStatus], by_partition: bool) -> String {
    if all.is_empty() {
        return "no mirrors; `ringlane mirror create` makes one\n".to_owned();
    }
    all.iter().map(|mirror| status(mirror, by_partition)).collect::<Vec<_>>().join("\n")
}

pub(super) fn status(mirror: &MirrorStatus, by_partition: bool) -> String {
    let (name, source, state) = (&mirror.name, mirror.source.join(","), word(mirror.state));
    let mut lines = vec![format!("mirror {name} of {source}: {state}, lag {}", number(mirror.lag))];
    if mirror.throttle > 0 {
        lines[0] += &format!(", at most {} bytes/s", mirror.throttle);
    }
    lines.extend(mirror.errors.iter().map(|error| format!("error: {error}")));
    let contact = mirror.last_contact_ms.filter(|_| mirror.lag.is_none() && lines.len() > 1);
    lines.extend(contact.map(|ms| format!("last contact with the source: {}", time(ms))));
    lines.extend(mirror.left_out.iter().map(|text| format!("note: {text}")));
    lines.extend((mirror.state == MirrorState::Deleted).then(|| remains(name)));
    lines.iter_mut().for_each(|line| *line = escape::line(line));
    lines.push(if by_partition { partitions(mirror) } else { topics(mirror) }.text());
    lines.join("\n")
}

fn topics(mirror: &MirrorStatus) -> Table {
    let mut table = Table::new(&["TOPIC", "STATE", "PARTITIONS", "LAG", "NOTE"]);
    for topic in &mirror.topics {
        let (count, note) = (topic.partitions.len().to_string(), topic.error.clone());
        let (name, state) = (topic.name.clone(), word(topic.state));
        table.row(vec![name, state, count, number(topic.lag), note.unwrap_or_default()]);
    }
    table
}

fn partitions(mirror: &MirrorStatus) -> Table {
    let mut table = Table::new(&["TOPIC", "PARTITION", "END", "SOURCE END", "LAG", "NOTE"]);
    for topic in &mirror.topics {
        for it in &topic.partitions {
            let mut row = vec![topic.name.clone(), it.partition.to_string()];
            row.extend([it.end, it.source_end, it.lag].map(number));
            let stopped = if it.is_stopped { "stopped: " } else { "" };
            row.push(format!("{stopped}{}", it.error.as_deref().unwrap_or_default()));
            table.row(row);
        }
    }
    table
}

pub(super) fn checked(checked: &Checked) -> String {
    let Checked { source_cluster_id, topics, partitions, groups, acls, .. } = checked;
    let mut text = format!(
        "source cluster {source_cluster_id}: {} topics, {partitions} partitions, {groups} groups, \
         {acls} ACLs\n",
        topics.len()
    );
    for finding in &checked.findings {
        let line = format!("{}: {}: {}", word(finding.severity), finding.subject, finding.message);
        text += &(escape::line(&line) + "\n");
    }
    if checked.findings.is_empty() { text + "everything can be mirrored\n" } else { text }
}

pub(super) fn promotion(promotion: &Promotion, is_forced: bool) -> String {
    let mut text = String::new();
    for partitions in promotion.partitions.chunk_by(|a, b| a.topic == b.topic) {
        text += &format!("promoted {}", partitions[0].topic);
        text += &match partitions.iter().map(|it| it.aborted_transactions).max() {
            None | Some(0) => "\n".to_owned(),
            Some(_) => ", and aborted its open transactions\n".to_owned(),
        };
    }
    if promotion.partitions.is_empty() {
        text += "the mirror has no topics to promote\n";
    } else if is_forced {
        text += &missing(&promotion.partitions).text();
    }
    let warnings = promotion.warnings.iter().map(|warning| escape::line(warning));
    warnings.fold(text, |text, warning| format!("{text}warning: {warning}\n"))
}

fn missing(partitions: &[PromotedPartition]) -> Table {
    let mut table =
        Table::new(&["TOPIC", "PARTITION", "END", "LAST SOURCE END", "MISSING AT LEAST"]);
    for it in partitions {
        let missing = it.source_end.map(|end| (end - it.end).max(0));
        let mut row = vec![it.topic.clone(), it.partition.to_string()];
        row.extend([Some(it.end), it.source_end, missing].map(number));
        table.row(row);
    }
    table
}

pub(super) fn difference(audit: &Audit) -> Option<String> {
    let (Audit { topic, partition, .. }, it) = (audit, audit.difference.as_ref()?);
    Some(format!("{topic}-{partition} first differs at offset {}: {}", it.offset, it.reason))
}

/// A row for each partition, and one for each of its windows that differ.
pub(super) fn audits(audits: &[Audit]) -> String {
    let head = ["TOPIC", "PARTITION", "RANGE", "SOURCE", "CHECKSUM", "COPY", "CHECKSUM", "RESULT"];
    let mut table = Table::new(&head);
    for audit in audits {
        let mut add = |range: String, windows: &[Window], result: String| {
            let mut row = vec![audit.topic.clone(), audit.partition.to_string(), range];
            row.extend(total(windows.iter().map(|window| window.source)));
            row.extend(total(windows.iter().map(|window| window.copy)));
            row.push(result);
            table.row(row);
        };
        let result = match (&audit.difference, audit.source_end - audit.end) {
            (Some(difference), _) => format!("differs at offset {}", difference.offset),
            (None, ..=0) => "equal".to_owned(),
            (None, rest) => format!("equal; {rest} later offsets are not copied or committed yet"),
        };
        add(format!("{}..{}", audit.start, audit.end), &audit.windows, result);
        for window in audit.windows.iter().filter(|window| window.source != window.copy) {
            add(format!("from {}", time(window.start_ms)), &[*window], "differs".to_owned());
        }
    }
    table.text()
}

fn total(tallies: impl Iterator<Item = Tally> + Clone) -> [String; 2] {
    let checksum = tallies.clone().map(|tally| tally.checksum).fold(0, u32::wrapping_add);
    [tallies.map(|tally| tally.records).sum::<u64>().to_string(), format!("{checksum:08x}")]
}
