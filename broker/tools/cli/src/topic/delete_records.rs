//! `ringlane topic delete-records`: advances log start offsets (KIP-107).

use clap::Args;
use ringlane_client::loss::Change;
use ringlane_client::route::{self, Target};
use ringlane_client::{Admin, Client, ConfigResource, Error, OffsetAt, Position};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_command::position::{self, IsolationLevel, Place};
use ringlane_command::selection::{self, Topics};
use ringlane_properties::Unit;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::DeleteRecordsRequest;
use ringlane_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use serde_json::json;

use crate::question;
use crate::rows::Rows;

const REPLICAS_TIMEOUT_MS: i32 = 20_000;

/// Delete the oldest records of topics, up to an offset or a time.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane topic delete-records orders --before 2026-05-01T00:00:00Z --dry-run
  ringlane topic delete-records orders --partition 3 --before 1200
  ringlane topic delete-records orders --before latest")]
pub(super) struct DeleteRecords {
    #[command(flatten)]
    topics: Topics,
    /// The first record to keep: an offset, a time (RFC 3339), `@` and milliseconds since 1970,
    /// `-7d` for seven days ago, `-5` for the last five records of each partition, or `latest` to
    /// delete all records.
    #[arg(long, value_name = "POSITION", value_parser = position::parse)]
    #[arg(allow_hyphen_values = true)]
    before: Place,
    /// The isolation level that determines which records --before counts.
    #[arg(long, value_name = "LEVEL", default_value = "read_uncommitted", ignore_case = true)]
    isolation_level: IsolationLevel,
    /// Only these partitions.
    #[arg(long = "partition", short, value_name = "PARTITION", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Show the new start offsets, and delete nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation before deleting records.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    rows: Rows,
    #[command(flatten)]
    pub(super) connect: Connect,
}

struct Trim {
    topic: String,
    partition: i32,
    old_start: i64,
    new_start: i64,
}

pub(super) async fn run(client: Client, args: DeleteRecords) -> Result<(), Failure> {
    // All offsets are checked before the first record is deleted.
    let mut trims = Vec::new();
    let topics = args.topics.resolve_for_change(&client).await?;
    match args.before {
        Place::Ago(ms) => eprint_line(format!(
            "ringlane: --before means {} ago",
            Unit::MS.describe(ms.unsigned_abs())
        )),
        _ => args.before.check("--before", &client, &topics).await?,
    }
    for topic in &topics {
        let planned = plan(&client, topic, &args).await?;
        if planned.iter().any(|trim| trim.new_start > trim.old_start) {
            check_policy(&client, topic).await?;
        }
        trims.extend(planned);
    }
    let changes = trims.chunk_by(|one, other| one.topic == other.topic).map(|of_topic| {
        let starts = of_topic.iter().map(|trim| (trim.partition, trim.new_start));
        Change::DeleteRecords(&of_topic[0].topic, starts.collect())
    });
    question::ask_about_loss(&client, args.yes || args.dry_run, &Vec::from_iter(changes)).await?;
    let (mut rows, mut outcome) = (Vec::new(), Ok(()));
    for trim in &trims {
        if !args.dry_run && trim.new_start > trim.old_start {
            outcome = delete(&client, trim).await;
        }
        if outcome.is_err() {
            break;
        }
        rows.push(json!({
            "topic": trim.topic, "partition": trim.partition,
            "old_start": trim.old_start, "new_start": trim.new_start,
        }));
    }
    args.rows.print("topic partition old_start new_start", rows)?;
    if args.dry_run {
        eprint_line("dry run: nothing was deleted");
    }
    Ok(outcome?)
}

/// The broker's refusal names no reason. Without the permission to see settings, it still decides.
async fn check_policy(client: &Client, topic: &str) -> Result<(), Failure> {
    let resource = ConfigResource::Topic(topic.to_owned());
    let settings = Admin::new(client).describe_configs(&resource).await.unwrap_or_default();
    let policy =
        settings.into_iter().find(|it| it.name == "cleanup.policy").and_then(|it| it.value);
    if policy.is_some_and(|policy| policy.contains("compact") && !policy.contains("delete")) {
        return Err(Failure::Failed(format!(
            "{topic} has cleanup.policy=compact, which forbids deleting records \
             (POLICY_VIOLATION), so nothing was deleted; `ringlane topic alter {topic} --set \
             cleanup.policy=compact,delete` allows it, but also lets retention delete old records"
        )));
    }
    Ok(())
}

async fn plan(client: &Client, topic: &str, args: &DeleteRecords) -> Result<Vec<Trim>, Failure> {
    let partitions = selection::partitions(client, topic, &args.partitions).await?;
    let starts = Place::At(Position::Earliest).find(client, topic, &partitions).await?;
    let earlier_ends = Place::At(Position::Latest).find(client, topic, &partitions).await?;
    let found = args.before.find_as(args.isolation_level.into(), client, topic, &partitions).await;
    let wanted = match (found, args.before) {
        // Deleting needs no permission to read.
        (Err(error), Place::Last(count))
            if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) =>
        {
            eprint_line(format!(
                "ringlane: without Read permission on {topic}, -{count} counts offsets instead of \
                 records, so fewer records may be kept"
            ));
            let step_back = |end: &OffsetAt| OffsetAt { offset: end.offset - count, ..*end };
            earlier_ends.iter().map(step_back).collect()
        }
        (found, _) => found?,
    };
    let mut trims = Vec::new();
    for ((start, wanted), end) in starts.iter().zip(wanted).zip(earlier_ends) {
        let (partition, old_start, end) = (start.partition, start.offset, end.offset);
        if wanted.offset > end && matches!(args.before, Place::At(Position::Offset(_))) {
            return Err(Failure::Failed(format!(
                "{topic}-{partition} ends at offset {end}, so nothing was deleted; \
                 lower --before, or choose partitions with --partition"
            )));
        }
        // A record that arrived during the search for a time is never deleted.
        let new_start = wanted.offset.min(end).max(old_start);
        trims.push(Trim { topic: topic.to_owned(), partition, old_start, new_start });
    }
    Ok(trims)
}

async fn delete(client: &Client, trim: &Trim) -> Result<(), Error> {
    let (name, partition_index) = (trim.topic.as_str(), trim.partition);
    let partitions = vec![DeleteRecordsPartition { partition_index, offset: trim.new_start }];
    let topics = vec![DeleteRecordsTopic { name, partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: REPLICAS_TIMEOUT_MS };
    let subject = format!("{name}-{partition_index}");
    let deleted = route::call(client, Target::Leader(name, partition_index), &request, |frame| {
        let response = frame.decode::<DeleteRecordsRequest<'_>>()?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|result| frame.check(result.error_code, &subject, None))
    });
    deleted.await
}
