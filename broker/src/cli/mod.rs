//! The command line: what it accepts, and what carries it out. The commands that run a broker are
//! here, and the others in the crates `ringlane-record-tools` and `ringlane-cli`.

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_config::{BrokerConfig, SECURITY_SETTINGS, TopicConfig};
use ringlane_properties::nearest_name;

mod allocator;
mod arguments;
mod dev;
mod linked;
mod start;
mod version;

/// A Kafka-compatible broker.
#[derive(Parser)]
#[command(name = "ringlane", version = version::text(), arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Start(start::Start),
    Dev(dev::Dev),
    Topic(ringlane_cli::Topic),
    Produce(ringlane_record_tools::Produce),
    Consume(ringlane_record_tools::Consume),
    Schema(ringlane_cli::Schema),
    Group(ringlane_cli::Group),
    Transaction(ringlane_cli::Transaction),
    Acl(ringlane_cli::Acls),
    User(ringlane_cli::User),
    Token(ringlane_cli::Token),
    Webhook(ringlane_cli::Webhook),
    Quota(ringlane_cli::Quota),
    Rule(ringlane_cli::Rules),
    Apply(ringlane_cli::Apply),
    Export(ringlane_cli::Export),
    ClientMetrics(ringlane_cli::ClientMetrics),
    Broker(ringlane_cli::Broker),
    Cluster(ringlane_cli::Cluster),
    Top(ringlane_cli::Top),
    Connection(ringlane_cli::Connections),
    Remote(ringlane_cli::Remote),
    Mirror(ringlane_cli::Mirror),
    Security(ringlane_cli::Security),
    Debug(ringlane_cli::Diagnostics),
    Log(ringlane_record_tools::Log),
    Tune(ringlane_cli::Tune),
    Profile(ringlane_cli::Profile),
    Completion(ringlane_cli::Completion),
    Man(ringlane_cli::ManPages),
    #[command(hide = true)]
    KafkaTool(ringlane_cli::KafkaTool),
    /// Print the version.
    #[command(hide = true)]
    Version,
}

fn parse() -> Cli {
    let mut matches = arguments::parse(Cli::command);
    Cli::from_arg_matches_mut(&mut matches).unwrap_or_else(|error| error.exit())
}

fn topic_settings() -> Vec<&'static str> {
    TopicConfig::SETTINGS.iter().map(|setting| setting.name).collect()
}

fn broker_settings() -> Vec<&'static str> {
    let secure = SECURITY_SETTINGS.iter().map(|row| &row.setting);
    BrokerConfig::SETTINGS.iter().chain(secure).map(|setting| setting.name).collect()
}

/// Adds a hint to a broker's refusal of a topic setting. A cluster without topics could not list
/// their settings, so the names are those of this binary.
fn with_setting_hint(failure: Failure) -> Failure {
    let text = failure.to_string();
    let Some((_, rest)) = text.split_once("Unknown topic config name: ") else { return failure };
    let typed = rest.split([')', ' ', ';']).next().unwrap_or_default();
    match nearest_name(typed, topic_settings()) {
        Some(meant) => failure.and(&format!("did you mean {meant}?")),
        None => failure,
    }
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
        Command::Webhook(webhook) => webhook.run(),
        Command::Quota(quota) => quota.run(),
        Command::Rule(rules) => rules.run(),
        Command::Apply(apply) => apply.run(),
        Command::Export(export) => export.run(),
        Command::ClientMetrics(metrics) => metrics.run(),
        Command::Broker(broker) => broker.run(),
        Command::Cluster(cluster) => cluster.run(&linked::Library),
        Command::Top(top) => top.run(),
        Command::Connection(connections) => connections.run(),
        Command::Remote(remote) => remote.run(&linked::Library),
        Command::Mirror(mirror) => mirror.run(),
        Command::Security(security) => security.run(),
        Command::Debug(debug) => debug.run(),
        Command::Log(log) => log.run(),
        Command::Tune(tune) => tune.run(),
        Command::Profile(profile) => profile.run(),
        Command::Completion(completion) => {
            completion.with_settings(topic_settings(), broker_settings()).run(Cli::command())
        }
        Command::Man(pages) => pages.run(Cli::command()),
        Command::KafkaTool(tool) => tool.run(),
        Command::Version => print_line(format!("ringlane {}", version::text())),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => with_setting_hint(failure).report(),
    }
}
