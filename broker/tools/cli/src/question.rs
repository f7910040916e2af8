//! Asks a person at a terminal before a change that cannot be taken back. Scripts are never asked.

use std::io::{self, IsTerminal};

use ringlane_client::Client;
use ringlane_client::loss::{self, Change, Defaults, Loss};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, prompt};

/// `has_agreed` is --yes.
pub(crate) fn must_ask(has_agreed: bool) -> bool {
    !has_agreed && io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Names the cluster of `client`. A variable or a profile may have chosen it, which the command
/// line does not show.
pub(crate) fn cluster_of(client: &Client) -> String {
    let id = client.cluster_id().map(|id| format!(" {id}")).unwrap_or_default();
    format!("the cluster{id} at {}", client.config().bootstrap.join(","))
}

/// Fails unless there are no `consequences`, or the user accepts them for `cluster`.
pub(crate) fn confirm(cluster: &str, consequences: &[String]) -> Result<(), Failure> {
    if consequences.is_empty() {
        return Ok(());
    }
    consequences.iter().for_each(eprint_line);
    prompt(&format!("continue on {cluster}? [y/N] "));
    let mut reply = String::new();
    io::stdin().read_line(&mut reply).map_err(|error| format!("cannot read the reply: {error}"))?;
    match reply.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Failed("nothing was changed; --yes skips the confirmation".into())),
    }
}

/// Fails unless `changes` delete nothing, or the user agrees.
pub(crate) async fn ask_about_loss(
    client: &Client,
    has_agreed: bool,
    changes: &[Change<'_>],
) -> Result<(), Failure> {
    if !must_ask(has_agreed) {
        return Ok(());
    }
    let losses = loss::estimate(client, changes).await;
    confirm(&cluster_of(client), &Vec::from_iter(losses.iter().map(Loss::sentence)))
}

/// Like [`ask_about_loss`] at `controllers`, when no broker can be asked about the topics.
pub(crate) fn ask_without_brokers(
    controllers: &[String],
    has_agreed: bool,
    change: Defaults<'_>,
) -> Result<(), Failure> {
    if !change.may_delete() || !must_ask(has_agreed) {
        return Ok(());
    }
    let cluster = format!("the cluster whose controller is at {}", controllers.join(","));
    confirm(&cluster, &[Loss::by_defaults().sentence()])
}
