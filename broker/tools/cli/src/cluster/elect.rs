//! `ringlane cluster elect`: preferred and unclean leader elections (KIP-460).

use clap::Args;
use ringlane_client::Client;
use ringlane_client::route::{self, Target};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::print;
use ringlane_command::selection;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::elect_leaders::TopicPartitions;
use ringlane_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};
use serde_json::{Value, json};

use crate::rows::Rows;

/// Elect the preferred leaders, or force an unclean election for partitions without a leader.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane cluster elect
  ringlane cluster elect --unclean --topic orders --partition 0")]
pub(super) struct Elect {
    /// Only this topic.
    #[arg(long, group = "scope")]
    topic: Option<String>,
    /// Only these partitions of the topic.
    #[arg(long, short, value_delimiter = ',', requires = "topic", conflicts_with = "all")]
    partition: Vec<i32>,
    /// All topics. This is the default, except with --unclean.
    #[arg(long, group = "scope")]
    all: bool,
    /// Let a replica that is out of sync lead. This may lose acknowledged records.
    #[arg(long, requires = "scope")]
    unclean: bool,
    #[command(flatten)]
    rows: Rows,
    #[command(flatten)]
    connect: Connect,
}

impl Elect {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| elect(client, self.clone()))
    }
}

async fn elect(client: Client, args: Elect) -> Result<(), Failure> {
    let mut topic_partitions = None;
    if let Some(topic) = &args.topic {
        let partitions = selection::partitions(&client, topic, &args.partition).await?;
        topic_partitions = Some(vec![TopicPartitions { topic, partitions }]);
    }
    let election_type = i8::from(args.unclean);
    let request = ElectLeadersRequest { election_type, topic_partitions, ..Default::default() };
    let elected = route::call(&client, Target::Any, &request, |frame| {
        let response = frame.decode::<ElectLeadersRequest<'_>>()?;
        frame.check(response.error_code, "the election", None)?;
        Ok(results(&response))
    });
    let rows = elected.await?;
    if rows.is_empty() && !args.rows.json {
        return print("no partition needs an election\n");
    }
    let failed = rows.iter().filter(|row| row["elected"] == false).count();
    args.rows.print("topic partition elected error", rows)?;
    if failed > 0 {
        let advice = "`ringlane cluster status` shows which replicas are down or out of sync";
        return Err(format!("{failed} of the elections failed; {advice}").into());
    }
    Ok(())
}

fn results(response: &ElectLeadersResponse<'_>) -> Vec<Value> {
    let mut rows = Vec::new();
    for topic in &response.replica_election_results {
        let results = topic.partition_result.iter();
        for result in results.filter(|it| it.error_code != ErrorCode::ELECTION_NOT_NEEDED) {
            let is_elected = result.error_code.is_none();
            rows.push(json!({
                "topic": topic.topic, "partition": result.partition_id, "elected": is_elected,
                "error": (!is_elected).then(|| result.error_code.name()),
            }));
        }
    }
    rows
}
