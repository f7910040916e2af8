//! `ringlane connection`: who is connected to the brokers, and closing such connections.

use std::cmp::Reverse;
use std::net::{AddrParseError, IpAddr, SocketAddr};

use clap::{ArgGroup, Args, Subcommand};
use ringlane_client::manage::{self, Call};
use ringlane_client::open_connections::{
    CloseConnections, Filter, ListConnections, OpenConnection, TIMEOUT,
};
use ringlane_client::{Client, Error, NodeId};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};
use ringlane_command::selection;
use ringlane_properties::rounded::duration;
use serde_json::json;

use crate::question::{cluster_of, confirm, must_ask};
use crate::rows::warn_of_missing;

/// The table names so many of a connection's topics. The JSON has all.
const TOPICS_SHOWN: usize = 3;

const CONDITIONS: [&str; 5] = ["user", "topic", "client_id", "transactional_id", "address"];

/// List and close the connections of clients.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane connection list                        the most CPU time first
  ringlane connection list --topic orders         who writes and reads it
  ringlane connection list --user alice --json
  ringlane connection close --address 10.0.0.7:51234
  ringlane connection close --user alice")]
pub struct Connections {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List connections with their user, software, CPU time and topics.
    ///
    /// CPU is the brokers' time for a connection's requests since it was opened. The command needs
    /// Describe on the cluster, and names only the topics that you may describe.
    List(Selection),
    /// Close connections, once their produces have their responses.
    ///
    /// Clients connect again at once. To keep one out, delete its user or deny it with an ACL. The
    /// command needs Alter on the cluster. At a terminal, it asks first.
    #[command(group = ArgGroup::new("which").required(true).multiple(true).args(CONDITIONS))]
    Close {
        #[command(flatten)]
        selection: Selection,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Args, Clone)]
struct Selection {
    /// Only connections of this user or principal.
    #[arg(long)]
    user: Option<String>,
    /// Only connections that have written or read this topic.
    #[arg(long)]
    topic: Option<String>,
    /// Only connections with this client.id.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Only connections that have written with this transactional.id.
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// Only connections from this IP address or, with a port, only that one.
    #[arg(long, value_name = "IP[:PORT]", value_parser = address)]
    address: Option<(IpAddr, Option<u16>)>,
    /// Only connections to this broker.
    #[arg(long, value_name = "ID")]
    broker: Option<NodeId>,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

fn address(text: &str) -> Result<(IpAddr, Option<u16>), AddrParseError> {
    let with_port = text.parse().map(|address: SocketAddr| (address.ip(), Some(address.port())));
    with_port.or_else(|_| text.parse().map(|host| (host, None)))
}

impl Connections {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    let (selection, yes) = match command {
        Command::List(selection) => {
            let (rows, failed) = selection.ask(&client, ListConnections).await?;
            warn_of_missing(&failed);
            return show(rows, selection.json);
        }
        Command::Close { selection, yes } => (selection, yes),
    };
    if must_ask(yes) {
        let count = selection.ask(&client, ListConnections).await?.0.len();
        let consequence = (count > 0).then(|| format!("this closes {}", counted(count)));
        confirm(&cluster_of(&client), consequence.as_slice())?;
    }
    let (rows, failed) = selection.ask(&client, CloseConnections).await?;
    let count = rows.len();
    if count > 0 || selection.json {
        show(rows, selection.json)?;
    }
    eprint_line(format!("closed {}", counted(count)));
    failed.into_iter().next().map_or(Ok(()), |(broker, error)| {
        Err(format!("the connections to broker {broker} may still be open: {error}").into())
    })
}

fn counted(count: usize) -> String {
    format!("{count} connection{}", if count == 1 { "" } else { "s" })
}

type Row = (NodeId, OpenConnection);

impl Selection {
    async fn ask<C: Call<Response = Vec<OpenConnection>>>(
        &self,
        client: &Client,
        call: fn(Filter) -> C,
    ) -> Result<(Vec<Row>, Vec<(NodeId, Error)>), Failure> {
        let Self { user, topic, client_id, transactional_id, address, broker, .. } = self.clone();
        if let Some(topic) = &topic {
            client.topic(topic).await?;
        }
        let (host, port) = (address.map(|it| it.0), address.and_then(|it| it.1));
        let call = call(Filter { user, topic, client_id, transactional_id, host, port });
        let (responses, failed) = match broker {
            Some(broker) => {
                selection::brokers(client, Some(broker)).await?;
                (vec![(broker, manage::call_node(client, broker, &call).await?)], Vec::new())
            }
            None => manage::call_brokers(client, TIMEOUT, &call)
                .await
                .map(|it| (it.responses, it.failed))?,
        };
        let rows =
            responses.into_iter().flat_map(|(id, all)| all.into_iter().map(move |it| (id, it)));
        Ok((rows.collect(), failed))
    }
}

fn show(mut rows: Vec<Row>, is_json: bool) -> Result<(), Failure> {
    rows.sort_by_key(|(broker, it)| (Reverse(it.cpu_us), *broker, it.address));
    if is_json {
        let object = |(broker, connection): &Row| {
            let mut object = json!(connection);
            object["broker"] = json!(broker);
            object
        };
        return print_json(&rows.iter().map(object).collect());
    }
    let mut table = Table::new(&[
        "BROKER",
        "USER",
        "ADDRESS",
        "CLIENT-ID",
        "SOFTWARE",
        "AGE",
        "CPU",
        "WRITES",
        "READS",
    ]);
    for (broker, it) in rows {
        let cells = [
            broker.to_string(),
            it.user,
            it.address.to_string(),
            it.client_id,
            format!("{} {}", it.software, it.version).trim().to_owned(),
            duration(it.age_ms as i64),
            duration(it.cpu_us.div_ceil(1000) as i64),
            topics(&it.writes, it.has_more_topics),
            topics(&it.reads, it.has_more_topics),
        ];
        table.row(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into());
    }
    print(table.text())
}

fn topics(names: &[String], has_more: bool) -> String {
    let (shown, rest) = names.split_at(names.len().min(TOPICS_SHOWN));
    match (rest.len(), has_more) {
        (0, _) => shown.join(","),
        (count, false) => format!("{} +{count}", shown.join(",")),
        (count, true) => format!("{} +{count} or more", shown.join(",")),
    }
}
