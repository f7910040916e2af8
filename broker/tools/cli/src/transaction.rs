//! `ringlane transaction`: lists transactions, and finds and aborts those that hang (KIP-664).

use clap::{Args, Subcommand};
use ringlane_client::Client;
use ringlane_client::transactions::{self, Description, Listing, ProducerState};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_line};
use ringlane_command::selection;
use ringlane_properties::Unit;
use serde_json::json;

use crate::rows::Rows;

const STATE_TOPIC: &str = "__transaction_state";
const PRODUCER_COLUMNS: &str =
    "topic partition producer_id producer_epoch last_time_ms transaction_start_offset";

/// Inspect transactions, and end those that block consumers.
#[derive(Args)]
#[command(visible_alias = "txn")]
#[command(after_help = "Examples:
  ringlane transaction list --open
  ringlane transaction describe billing-7
  ringlane transaction producers orders --partition 3
  ringlane transaction find-hanging
  ringlane transaction abort orders --partition 3 --start-offset 1200")]
pub struct Transaction {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List the transactional ids.
    List {
        /// Only transactional ids with an open transaction.
        #[arg(long)]
        open: bool,
        #[command(flatten)]
        rows: Rows,
    },
    /// Show the state and the partitions of transactions.
    Describe {
        /// The transactional ids.
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
        #[command(flatten)]
        rows: Rows,
    },
    Producers(Producers),
    FindHanging(FindHanging),
    Abort(Abort),
    /// Fence an application's producer, which aborts its open transaction in all partitions.
    Fence {
        /// The transactional id.
        id: String,
    },
}

/// Show the producers of a topic, and where their open transactions start.
#[derive(Args, Clone)]
struct Producers {
    /// The topic.
    topic: String,
    /// Only these partitions.
    #[arg(long = "partition", short, value_name = "PARTITION", value_delimiter = ',')]
    partitions: Vec<i32>,
    #[command(flatten)]
    rows: Rows,
}

/// List the open transactions that no coordinator will end.
///
/// Run this as a user who may describe all transactional ids. Otherwise, the transactions that the
/// user cannot describe are reported as hanging.
#[derive(Args, Clone)]
struct FindHanging {
    /// Search only this topic.
    topic: Option<String>,
    /// Skip transactions that have written within this time.
    #[arg(long, value_name = "MINUTES", default_value_t = 15)]
    #[arg(value_parser = amount::<u32>(Unit::MINUTES, 0..=u32::MAX.into()))]
    idle_minutes: u32,
    #[command(flatten)]
    rows: Rows,
}

/// Abort a hanging transaction in one partition. Refused if a coordinator still knows it.
#[derive(Args, Clone)]
struct Abort {
    /// The topic.
    topic: String,
    /// The partition.
    #[arg(long, short)]
    partition: i32,
    /// The transaction's first offset, from `find-hanging`.
    #[arg(long, value_name = "OFFSET")]
    start_offset: i64,
    /// Abort without checking with the coordinators. The transaction may then still commit in its
    /// other partitions.
    #[arg(long)]
    force: bool,
}

impl Transaction {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::List { open, rows } => {
            let mut all = transactions::list(&client).await?;
            all.retain(|it| !open || is_open(it));
            let columns = "transactional_id state producer_id coordinator";
            rows.print(columns, all.iter().map(|listing| json!(listing)))
        }
        Command::Describe { ids, rows } => describe(&client, &ids, rows).await,
        Command::Producers(args) => producers(&client, &args).await,
        Command::FindHanging(args) => find_hanging(&client, &args).await,
        Command::Abort(args) => abort(&client, &args).await,
        Command::Fence { id } => {
            transactions::fence(&client, &id).await?;
            print_line(format!("fenced {id}"))
        }
    }
}

pub(crate) fn is_open(listing: &Listing) -> bool {
    listing.state == "Ongoing" || listing.state.starts_with("Prepare")
}

async fn describe(client: &Client, ids: &[String], rows: Rows) -> Result<(), Failure> {
    let mut all = Vec::new();
    for id in ids {
        let description = transactions::describe(client, id).await?;
        let partitions = description.partitions.iter().map(|(topic, index)| {
            if rows.json {
                json!({ "topic": topic, "partition": index })
            } else {
                format!("{topic}-{index}").into()
            }
        });
        let mut row = json!(description);
        row["partitions"] = partitions.collect();
        all.push(row);
    }
    rows.print("transactional_id state producer_id start_time_ms timeout_ms partitions", all)
}

async fn producers(client: &Client, args: &Producers) -> Result<(), Failure> {
    let mut all = Vec::new();
    for index in selection::partitions(client, &args.topic, &args.partitions).await? {
        all.extend(transactions::producers(client, &args.topic, index).await?);
    }
    args.rows.print(PRODUCER_COLUMNS, all.iter().map(|producer| json!(producer)))
}

async fn open_transactions(
    client: &Client,
    topic: Option<&str>,
) -> Result<Vec<ProducerState>, Failure> {
    let topics = match topic {
        Some(name) => vec![client.topic(name).await?],
        None => client.all_topics().await?,
    };
    let mut open = Vec::new();
    for topic in topics {
        for (index, partition) in (0..).zip(&topic.partitions) {
            if partition.leader.is_none() {
                eprint_line(format!("ringlane: skipped {}-{index}: it has no leader", topic.name));
                continue;
            }
            let producers = transactions::producers(client, &topic.name, index).await?;
            open.extend(producers.into_iter().filter(|it| it.transaction_start_offset.is_some()));
        }
    }
    Ok(open)
}

/// Lists the transactional ids. Fails if a coordinator is down, as its ids would seem unknown.
async fn complete_list(client: &Client) -> Result<Vec<Listing>, Failure> {
    let topics = client.all_topics().await?;
    let state = topics.iter().find(|topic| &*topic.name == STATE_TOPIC);
    if state.is_some_and(|topic| topic.partitions.iter().any(|it| it.leader.is_none())) {
        let remedy = "start its brokers first, because the coordinator there may still complete \
             the transaction";
        return Err(format!("a partition of {STATE_TOPIC} has no leader; {remedy}").into());
    }
    Ok(transactions::list(client).await?)
}

/// Returns the transaction whose coordinator is going to write a marker for `producer`.
async fn coordinated(
    client: &Client,
    known: &[Listing],
    producer: &ProducerState,
) -> Result<Option<Description>, Failure> {
    let Some(listing) = known.iter().find(|it| it.producer_id == producer.producer_id) else {
        return Ok(None);
    };
    let description = transactions::describe(client, &listing.transactional_id).await?;
    let partition = (producer.topic.clone(), producer.partition);
    Ok(description.partitions.contains(&partition).then_some(description))
}

/// A transaction may end in the usual way while its coordinator is asked.
async fn is_unchanged(client: &Client, producer: &ProducerState) -> Result<bool, Failure> {
    let now = transactions::producers(client, &producer.topic, producer.partition).await?;
    Ok(now.contains(producer))
}

async fn find_hanging(client: &Client, args: &FindHanging) -> Result<(), Failure> {
    let open = open_transactions(client, args.topic.as_deref()).await?;
    let now_ms = client.reactor().wall_clock_ms();
    // Producers choose their timestamps, so one in the future is no sign of activity.
    let recent = now_ms - i64::from(args.idle_minutes) * 60_000..now_ms;
    let (known, mut hanging) = (complete_list(client).await?, Vec::new());
    for producer in open.iter().filter(|it| !recent.contains(&it.last_time_ms)) {
        if coordinated(client, &known, producer).await?.is_none()
            && is_unchanged(client, producer).await?
        {
            hanging.push(json!(producer));
        }
    }
    args.rows.print(PRODUCER_COLUMNS, hanging)
}

async fn abort(client: &Client, args: &Abort) -> Result<(), Failure> {
    let Abort { topic, partition, start_offset, force } = args;
    let place = format!("at offset {start_offset} of {topic}-{partition}");
    let producers = transactions::producers(client, topic, *partition).await?;
    let found = producers.iter().find(|it| it.transaction_start_offset == Some(*start_offset));
    let producer = found.ok_or_else(|| {
        format!("no open transaction starts {place}; see `ringlane transaction producers {topic}`")
    })?;
    if !force {
        let known = coordinated(client, &complete_list(client).await?, producer).await?;
        if let Some(Description { transactional_id: id, state, .. }) = known {
            return Err(Failure::Failed(format!(
                "the transaction {place} is not hanging: its coordinator has {id:?} in the state \
                 {state}; wait for it, or use `ringlane transaction fence`"
            )));
        }
        if !is_unchanged(client, producer).await? {
            return Err(format!(
                "the transaction {place} is not hanging: its producer's state has just changed"
            )
            .into());
        }
    }
    transactions::abort(client, producer).await?;
    print_line(format!("aborted the transaction {place}"))
}
