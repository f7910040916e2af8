//! `ringlane group describe`: a group's state, lag and members.

use clap::Args;
use ringlane_client::Client;
use ringlane_client::groups::causes::{self, Blockers};
use ringlane_client::groups::{self, Group, GroupType, Member, Progress, TotalLag};
use ringlane_command::connect::Connect;
use ringlane_command::failure::{Failure, Named};
use ringlane_command::hint;
use ringlane_command::output::{
    Table, eprint_line, list, print, print_json, print_line, screen_size,
};
use ringlane_properties::rounded::duration;
use serde_json::json;

/// Show the state of groups, and the committed offset, lag and consumer of each partition.
///
/// BEHIND is the age of the first record that is not committed, and COMMIT the time of the last
/// commit. Lines below the table say where the group is stuck on a record, waits for a
/// transaction, or has lost records unread.
#[derive(Args, Clone)]
pub(super) struct Describe {
    /// The ids of the groups.
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// List the members, with their ids and assigned partitions or tasks, instead of the offsets.
    #[arg(long)]
    members: bool,
    /// Print JSON, with partitions and members. Several groups are printed as an array.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
}

pub(super) async fn existing(client: &Client, id: &str) -> Result<Group, Failure> {
    groups::describe(client, id).await?.ok_or_else(|| Failure::Unknown {
        kind: Named::Group,
        name: id.to_owned(),
        sentence: format!("the group {id} does not exist; `ringlane group list` shows the groups"),
    })
}

/// A group that cannot be described does not hide the others, and fails the command at the end.
pub(super) async fn run(client: Client, args: Describe) -> Result<(), Failure> {
    let (mut failure, mut described, mut is_first) = (None, Vec::new(), true);
    for id in &args.groups {
        match look_up(&client, id, args.json || !args.members).await {
            Ok((group, rows)) if args.json => {
                described.push(as_json(&group, &rows, &causes::blockers(&client, &rows).await));
            }
            Ok((group, rows)) => {
                if !std::mem::take(&mut is_first) {
                    print_line("")?;
                }
                show(&group, &rows, args.members, client.reactor().wall_clock_ms())?;
                let lines = causes::lines(id, &rows, &causes::blockers(&client, &rows).await);
                let blank = lines.first().map(|_| String::new());
                blank.into_iter().chain(lines).try_for_each(print_line)?;
            }
            Err(error) => {
                if let Some(earlier) = failure.replace(error) {
                    eprint_line(format!("ringlane: {}", hint::add(&client, earlier).await));
                }
            }
        }
    }
    if args.json && args.groups.len() > 1 {
        print_json(&described.into())?;
    } else if let Some(only) = described.first() {
        print_json(only)?;
    }
    failure.map_or(Ok(()), Err)
}

async fn look_up(
    client: &Client,
    id: &str,
    has_rows: bool,
) -> Result<(Group, Vec<Progress>), Failure> {
    let group = existing(client, id).await?;
    let rows = if has_rows { groups::progress(client, &group).await? } else { Vec::new() };
    Ok((group, rows))
}

fn show(group: &Group, rows: &[Progress], shows_members: bool, now_ms: i64) -> Result<(), Failure> {
    let table = if shows_members { members(group) } else { partitions(group, rows, now_ms) };
    let count = match group.members.len() {
        1 => "1 member".to_owned(),
        count => format!("{count} members"),
    };
    let kind = group.epoch.map(|epoch| format!(", {} group at epoch {epoch}", group.kind));
    let kind = kind.unwrap_or_default();
    print_line(format!("{}, {}, {count}{kind}", group.id, group.state))?;
    if let Some(line) = total_lag(rows) {
        print_line(line)?;
    }
    print(format!("\n{}", table.text()))
}

/// Returns the line with the sum of the known lags, or `None` if no lag is known.
fn total_lag(rows: &[Progress]) -> Option<String> {
    let total = TotalLag::of(rows);
    let bound = if total.is_lower_bound { "at least " } else { "" };
    Some(format!("total lag: {bound}{}", total.lag?))
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).filter(|text| !text.is_empty()).unwrap_or("-".into())
}

fn sole_member<'a>(group: &'a Group, row: &Progress) -> Option<&'a Member> {
    let [id] = &row.members[..] else { return None };
    group.members.iter().find(|member| member.id == *id)
}

fn reader(group: &Group, row: &Progress) -> Option<String> {
    match &row.members[..] {
        [] => None,
        [id] => sole_member(group, row).map(|member| format!("{id} ({})", member.host)),
        several => Some(format!("{} members", several.len())),
    }
}

fn partitions(group: &Group, rows: &[Progress], now_ms: i64) -> Table {
    let offset = if group.kind == GroupType::Share { "START" } else { "COMMITTED" };
    let mut table = Table::new(&[
        "TOPIC",
        "PARTITION",
        offset,
        "END",
        "LAG",
        "BEHIND",
        "COMMIT",
        "HOST",
        "CLIENT-ID",
    ]);
    for row in rows {
        let mut cells = vec![row.topic.clone(), row.partition.to_string()];
        cells.extend([row.committed, row.end, row.lag].map(or_dash));
        let commit_ms = row.explanation.commit_time_ms.map(|ms| now_ms.saturating_sub(ms).max(0));
        cells.push(or_dash(row.explanation.behind_ms.map(duration)));
        cells.push(or_dash(commit_ms.map(|ms| duration(ms) + " ago")));
        cells.extend(match sole_member(group, row) {
            Some(member) => [&member.host, &member.client_id].map(|text| or_dash(Some(text))),
            None => ["-".to_owned(), or_dash(reader(group, row))],
        });
        table.row(cells);
    }
    if let Some((columns, _)) = screen_size() {
        table.shorten_last_column(columns);
    }
    table
}

fn members(group: &Group) -> Table {
    let has_tasks = group.kind == GroupType::Streams;
    let work: &[&str] = if has_tasks { &["PROCESS", "ACTIVE", "STANDBY"] } else { &["PARTITIONS"] };
    let head = [&["MEMBER", "INSTANCE", "HOST", "EPOCH"][..], work, &["CLIENT-ID"]];
    let mut table = Table::new(&head.concat());
    for member in &group.members {
        let instance = or_dash(member.instance_id.as_ref());
        let mut cells =
            vec![member.id.clone(), instance, member.host.clone(), or_dash(member.epoch)];
        if has_tasks {
            cells.push(or_dash(member.process_id.as_ref()));
            let tasks = [&member.active_tasks, &member.standby_tasks];
            cells.extend(tasks.map(|tasks| or_dash(Some(tasks.join(",")))));
        } else {
            let topics =
                member.assigned.iter().map(|(topic, all)| format!("{topic}:{}", list(all)));
            cells.push(or_dash(Some(Vec::from_iter(topics).join(" "))));
        }
        cells.push(or_dash(Some(&member.client_id)));
        table.row(cells);
    }
    table
}

pub(super) fn as_json(group: &Group, rows: &[Progress], blockers: &Blockers) -> serde_json::Value {
    let row = |row: &Progress| {
        let why = row.explanation;
        json!({
            "topic": row.topic, "partition": row.partition, "committed": row.committed,
            "end": row.end, "lag": row.lag, "member": reader(group, row),
            "behind_ms": why.behind_ms, "commit_time_ms": why.commit_time_ms,
            "lost_records": why.lost_records, "stuck_ms": why.stuck_ms,
            "blocked_by": why.blocking_producer_id.and_then(|id| blockers.get(&id)),
        })
    };
    json!({
        "group": group.id, "type": group.kind, "state": group.state, "epoch": group.epoch,
        "assignor": group.assignor, "members": group.members,
        "partitions": rows.iter().map(row).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::{Progress, total_lag};

    fn row(committed: Option<i64>, end: Option<i64>, lag: Option<i64>) -> Progress {
        let mut row = Progress::default();
        (row.committed, row.end, row.lag) = (committed, end, lag);
        row
    }

    #[test]
    fn the_total_lag_is_a_lower_bound_if_a_partition_is_offline() {
        let known = || row(Some(2), Some(5), Some(3));
        let offline = || row(Some(2), None, None);
        let uncommitted = || row(None, Some(5), None);
        assert_eq!(total_lag(&[known(), known()]).as_deref(), Some("total lag: 6"));
        assert_eq!(total_lag(&[known(), uncommitted()]).as_deref(), Some("total lag: 3"));
        assert_eq!(total_lag(&[known(), offline()]).as_deref(), Some("total lag: at least 3"));
        assert_eq!(total_lag(&[offline(), uncommitted()]), None);
    }
}
