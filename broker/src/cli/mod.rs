//! The command line: what it accepts, and which file carries it out.

use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};

mod acl;
mod allocator;
mod broker;
mod client_metrics;
mod cluster;
mod configs;
mod connect;
mod consume;
mod delete;
mod dev;
mod escape;
mod failure;
mod generate;
mod group;
mod kafka_tool;
mod log;
mod mirror;
mod output;
mod owner;
mod position;
mod produce;
mod profile;
mod progress;
mod quota;
mod registry;
mod remote;
mod rows;
mod schema;
mod security;
mod selection;
mod start;
mod token;
mod topic;
mod topic_name;
mod transaction;
mod tune;
mod user;

/// An event log that any Kafka client uses unmodified: io_uring, one shard a core, durable by default.
#[derive(Parser)]
#[command(name = "ringlane", version, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Start(start::Start),
    Dev(dev::Dev),
    Topic(topic::Topic),
    Produce(produce::Produce),
    Consume(consume::Consume),
    Schema(schema::Schema),
    Group(group::Group),
    Transaction(transaction::Transaction),
    Acl(acl::Acls),
    User(user::User),
    Token(token::Token),
    Quota(quota::Quota),
    ClientMetrics(client_metrics::ClientMetrics),
    Broker(broker::Broker),
    Cluster(cluster::Cluster),
    Remote(remote::Remote),
    Mirror(mirror::Mirror),
    Security(security::Security),
    Log(log::Log),
    Tune(tune::Tune),
    Profile(profile::Profile),
    Completion(generate::Completion),
    Man(generate::ManPages),
    #[command(hide = true)]
    KafkaTool(kafka_tool::KafkaTool),
}

/// A usage error quotes the arguments, so it is taken from a second parse of their escaped forms.
fn parse() -> Cli {
    Cli::try_parse().unwrap_or_else(|error| {
        let escaped = std::env::args_os().map(|argument| escape::line(&argument.to_string_lossy()));
        Cli::try_parse_from(escaped).err().unwrap_or(error).exit()
    })
}

/// Parses the arguments and carries them out. Errors are one sentence on standard error; the exit code is 1, or 2 when the
/// command was asked wrongly.
pub(crate) fn run() -> ExitCode {
    let outcome = match parse().command {
        Command::Start(start) => start.run(),
        Command::Dev(dev) => dev.run(),
        Command::Topic(topic) => topic.run(),
        Command::Produce(produce) => produce.run(),
        Command::Consume(consume) => consume.run(),
        Command::Schema(schema) => schema.run(),
        Command::Group(group) => group.run(),
        Command::Transaction(transaction) => transaction.run(),
        Command::Acl(acls) => acls.run(),
        Command::User(user) => user.run(),
        Command::Token(token) => token.run(),
        Command::Quota(quota) => quota.run(),
        Command::ClientMetrics(metrics) => metrics.run(),
        Command::Broker(broker) => broker.run(),
        Command::Cluster(cluster) => cluster.run(),
        Command::Remote(remote) => remote.run(),
        Command::Mirror(mirror) => mirror.run(),
        Command::Security(security) => security.run(),
        Command::Log(log) => log.run(),
        Command::Tune(tune) => tune.run(),
        Command::Profile(profile) => profile.run(),
        Command::Completion(completion) => completion.run(Cli::command()),
        Command::Man(pages) => pages.run(Cli::command()),
        Command::KafkaTool(tool) => tool.run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}
