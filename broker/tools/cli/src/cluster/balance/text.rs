//! The balancer's plans and status as tables.

use std::collections::BTreeMap;

use ringlane_client::balance::{
    Blocked, BrokerPlan, BrokerStatus, CatchUp, Load, Move, Plan, Status,
};
use ringlane_command::escape;
use ringlane_command::output::{Table, list};
use ringlane_properties::rounded::size;

/// Returns a table and an empty line, or nothing without rows.
pub(super) fn section<T>(head: &[&str], rows: &[T], cells: impl Fn(&T) -> Vec<String>) -> String {
    let mut table = Table::new(head);
    rows.iter().for_each(|row| table.row(cells(row)));
    if rows.is_empty() { String::new() } else { table.text() + "\n" }
}

fn move_cells(it: &Move) -> Vec<String> {
    let name = format!("{}-{}", it.topic, it.partition);
    vec![name, list(&it.from), list(&it.to), it.reason.to_string(), size(it.size_bytes)]
}

pub(super) fn remarks(blocked: &[Blocked], notes: &[String]) -> String {
    let table = section(&["BLOCKED", "BROKER", "REASON"], blocked, |it| {
        vec![format!("{}-{}", it.topic, it.partition), it.broker.to_string(), it.reason.clone()]
    });
    notes.iter().fold(table, |text, note| format!("{text}note: {}\n", escape::line(note)))
}

pub(super) fn plan(plan: &Plan, throttle: Option<u64>) -> String {
    let mut text = section(&["PARTITION", "FROM", "TO", "REASON", "SIZE"], &plan.moves, move_cells);
    text += &section(&["PARTITION", "BROKER", "SHARD", "WRITTEN/S"], &plan.core_moves, |it| {
        let name = format!("{}-{}", it.topic, it.partition);
        let cores = format!("{} -> {}", it.from, it.to);
        vec![name, it.broker.to_string(), cores, size(it.bytes_per_second)]
    });
    let head = ["BROKER", "REPLICAS", "LEADERS", "SIZE", "WRITTEN/S"];
    text += &section(&head, &plan.brokers, load_cells);
    text += &remarks(&plan.blocked, &plan.notes);
    let bytes = size(plan.moves.iter().map(|it| it.size_bytes).sum::<u64>());
    let time = least_time(plan, throttle).unwrap_or_default();
    let (moves, core_moves) = (plan.moves.len(), plan.core_moves.len());
    format!(
        "{text}dry run: {moves} to move between brokers, {core_moves} to move between shards, \
         {bytes} to copy{time}\n"
    )
}

pub(super) fn change(before: String, after: String) -> String {
    if before == after { before } else { format!("{before} -> {after}") }
}

fn load_cells(broker: &BrokerPlan) -> Vec<String> {
    let cell = |show: fn(&Load) -> String| change(show(&broker.before), show(&broker.after));
    vec![
        broker.id.to_string(),
        cell(|load| load.replicas.to_string()),
        cell(|load| load.leaders.to_string()),
        cell(|load| size(load.size_bytes)),
        cell(|load| size(load.bytes_per_second)),
    ]
}

/// The broker that receives most bounds the duration from below.
fn least_time(plan: &Plan, throttle: Option<u64>) -> Option<String> {
    let mut received = BTreeMap::<i32, u64>::new();
    for it in &plan.moves {
        let added: Vec<_> = it.to.iter().filter(|broker| !it.from.contains(broker)).collect();
        for broker in &added {
            *received.entry(**broker).or_default() += it.size_bytes / added.len() as u64;
        }
    }
    duration(received.into_values().max()?.checked_div(throttle?)?, throttle?)
}

pub(super) fn duration(seconds: u64, throttle: u64) -> Option<String> {
    let time = match seconds {
        0 => return None,
        seconds @ 1..120 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    };
    Some(format!(", at least {time} at {}/s", size(throttle)))
}

fn broker_cells(it: &BrokerStatus) -> Vec<String> {
    let known = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    vec![
        it.id.to_string(),
        known(it.rack.clone()),
        format!("{}{}", it.state, if it.live { "" } else { ", down" }),
        it.replicas.to_string(),
        it.leaders.to_string(),
        known(it.size_bytes.map(size)),
        known(it.disk_used_percent.map(|percent| format!("{percent}%"))),
        it.core_replicas.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
    ]
}

fn catch_up_cells(it: &CatchUp) -> Vec<String> {
    let (name, unknown) = (format!("{}-{}", it.topic, it.partition), || "-".to_owned());
    let rate = it.bytes_per_second.map_or_else(unknown, size);
    let time = it.seconds_left.map_or_else(unknown, time_left);
    vec![name, it.broker.to_string(), size(it.left_bytes), rate, time]
}

fn time_left(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{:.1} h", seconds as f64 / 3600.0),
    }
}

/// Returns a line for each broker whose replicas catch up.
fn catch_up_lines(status: &Status) -> Vec<String> {
    let line = |replicas: &[CatchUp]| {
        let left = size(replicas.iter().map(|it| it.left_bytes).sum::<u64>());
        let rate = replicas.iter().filter_map(|it| it.bytes_per_second).reduce(|a, b| a + b);
        let pace = match (rate.map(size), CatchUp::seconds_left_of(replicas)) {
            (None, _) => "its rate is not measured yet".to_owned(),
            (Some(rate), None) => format!("at {rate}/s it is no faster than the producers"),
            (Some(rate), Some(seconds)) => format!("about {} at {rate}/s", time_left(seconds)),
        };
        format!("broker {} is catching up: {left} left, {pace}", replicas[0].broker)
    };
    status.catching_up.chunk_by(|a, b| a.broker == b.broker).map(line).collect()
}

/// Returns what is being copied, or that nothing is.
pub(super) fn summary(status: &Status) -> String {
    let moves = is_busy(status).then(|| progress(status));
    let lines = Vec::from_iter(catch_up_lines(status).into_iter().chain(moves));
    if lines.is_empty() { "nothing is moving".to_owned() } else { lines.join("\n") }
}

pub(super) fn tables(status: &Status) -> String {
    let head = ["BROKER", "RACK", "STATE", "REPLICAS", "LEADERS", "SIZE", "DISK", "BY SHARD"];
    let mut text = section(&head, &status.brokers, broker_cells);
    let head = ["PARTITION", "FROM", "TO", "REASON", "SIZE", "COPIED", "STUCK"];
    text += &section(&head, &status.moves, |it| {
        let percent = (it.copied_bytes * 100).checked_div(it.size_bytes).unwrap_or(0);
        let rest = vec![format!("{percent}%"), it.stuck.clone().unwrap_or_default()];
        [move_cells(it), rest].concat()
    });
    let head = ["CATCHING-UP", "BROKER", "LEFT", "COPIED/S", "TIME-LEFT"];
    text += &section(&head, &status.catching_up, catch_up_cells);
    text += &remarks(&status.blocked, &status.notes);
    text.extend(status.paused.iter().map(|why| format!("paused: {why}\n")));
    text
}

pub(super) fn status(status: &Status) -> String {
    let rate = status.throttle_bytes_per_second.map_or("none".into(), |rate| size(rate) + "/s");
    let mode = if status.continuous { "on" } else { "off" };
    let summary = summary(status);
    format!("{}throttle: {rate}; continuous balancing: {mode}\n{summary}\n", tables(status))
}

pub(super) fn is_busy(status: &Status) -> bool {
    status.rebalancing || !status.moves.is_empty() || status.queued_moves > 0
}

pub(super) fn progress(status: &Status) -> String {
    let (done, running, queued) = (status.completed_moves, status.moves.len(), status.queued_moves);
    if done + queued == 0 && running == 0 {
        return "waiting for the balancer".to_owned();
    }
    let left = status.moves.iter().map(|it| it.size_bytes.saturating_sub(it.copied_bytes));
    let left = size(status.queued_bytes + left.sum::<u64>());
    format!("moves: {done} done, {running} running, {queued} queued; {left} left to copy")
}

pub(super) fn completed(status: &Status) -> String {
    let (moves, core_moves) = (status.completed_moves, status.completed_core_moves);
    format!("the rebalance has ended: {moves} moved between brokers, {core_moves} between shards")
}

#[test]
fn the_summary_estimates_each_broker_that_catches_up() {
    let mut status = Status::default();
    assert_eq!(summary(&status), "nothing is moving");
    for (broker, rate, growth) in [(2, Some(3), 1), (2, Some(1), 1), (3, Some(1), 1), (4, None, 0)]
    {
        let mut it = CatchUp::default();
        (it.broker, it.left_bytes) = (broker, 1 << 30);
        (it.bytes_per_second, it.growth_bytes_per_second) = (rate.map(|it| it << 20), growth << 20);
        status.catching_up.push(it);
    }
    let lines = [
        "broker 2 is catching up: 2.0 GiB left, about 17 min at 4.0 MiB/s",
        "broker 3 is catching up: 1.0 GiB left, at 1.0 MiB/s it is no faster than the producers",
        "broker 4 is catching up: 1.0 GiB left, its rate is not measured yet",
    ];
    assert_eq!(summary(&status), lines.join("\n"));
}
