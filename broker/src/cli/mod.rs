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
mod failure;
mod generate;
mod group;
mod log;
mod mirror;
mod output;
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
}

/// Parses the arguments and carries them out. Errors are one sentence on standard error; the exit code is 1, or 2 when the
/// command was asked wrongly.
pub(crate) fn run() -> ExitCode {
    let outcome = match Cli::parse().command {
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
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}
