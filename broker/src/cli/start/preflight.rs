//! `ringlane start --check`: takes the steps of a startup that change nothing, as the node's user.

use std::path::Path;

use ringlane::server::{Prospect, check_security, check_startup};
use ringlane_command::connect::run_on_shard;
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_config::{BrokerConfig, Loaded};
use ringlane_reactor::{Account, FileOwner};

use super::{Placement, Start, check_host, checks, directories, listening, sources};

const ROOT: u32 = 0;

/// The user of the packages' systemd unit, and the directory of its settings.
const PACKAGED: (&str, &str) = ("ringlane", "/etc/ringlane");

pub(super) fn run(start: &Start) -> Result<(), Failure> {
    if start.settings_only {
        check_settings(&start.load()?)?;
        return print_line("the settings are valid");
    }
    let config = sources::load(start.path(), &start.settings)?.config;
    let shards = Placement::of(&config).shard_count();
    // Before the user changes: a running node has used up that user's share of locked memory.
    check_host(shards, config.reactor)?;
    // Likewise: before Linux 6.18, only root can read the features of a file system.
    checks::fast_commit(&config, false)?;
    let caller = Account::of(FileOwner::of_process());
    let account = match &start.user {
        Some(name) => {
            Account::named(name).ok_or_else(|| format!("--user: there is no user {name}"))?
        }
        None if caller.user() == ROOT => {
            user_of_node(&config, start.path()).unwrap_or(caller.clone())
        }
        None => caller.clone(),
    };
    if account.user() == caller.user() {
        return check_node(start, shards, account);
    }
    account.assume().map_err(|error| {
        format!("cannot check as the user {account} ({error}): run this as that user or as root")
    })?;
    let hint =
        format!("this was checked as the user {account}; use --user to check as another user");
    check_node(start, shards, account).map_err(|failure| failure.and(&hint))
}

/// Returns the user who runs the node, unless all signs point to root.
fn user_of_node(config: &BrokerConfig, settings: Option<&Path>) -> Option<Account> {
    let directories = directories::all(config);
    // A node writes this file as its own user.
    let identities = directories.iter().map(|directory| directory.join("meta.properties"));
    let used = identities.filter_map(|path| FileOwner::of(&path).ok()).next();
    let prepared = || {
        let path = std::path::absolute(&directories[0]).ok()?;
        path.ancestors().find_map(|place| FileOwner::of(place).ok())
    };
    let owner = used.or_else(prepared).filter(|owner| owner.user != ROOT);
    let (packaged_user, packaged_settings) = PACKAGED;
    let settings = settings.and_then(|path| std::path::absolute(path).ok());
    let is_packaged = settings.is_some_and(|path| path.starts_with(packaged_settings));
    owner.map(Account::of).or_else(|| Account::named(packaged_user).filter(|_| is_packaged))
}

fn check_settings(loaded: &Loaded) -> Result<(), Failure> {
    if !loaded.unknown_keys.is_empty() {
        let keys = loaded.unknown_keys.join(", ");
        let remedy =
            "correct or remove them; `ringlane start --list-settings` lists the valid names";
        return Err(format!("unknown settings, which a broker ignores: {keys}; {remedy}").into());
    }
    let config = loaded.config.clone();
    run_on_shard(move |reactor| {
        let config = config.clone();
        async move { check_security(&reactor, &config).await.map_err(|it| it.to_string().into()) }
    })
}

/// Reads the settings again, because this user may be unable to.
fn check_node(start: &Start, shards: u16, account: Account) -> Result<(), Failure> {
    let loaded = start.load()?;
    check_settings(&loaded)?;
    let config = loaded.config;
    checks::mounts(&config)?;
    directories::check(&config, &account)?;
    let is_running = directories::are_in_use(&config);
    let hosts = listening::check(&config, shards, is_running)?;
    run_on_shard(move |reactor| {
        let (config, hosts, account) = (config.clone(), hosts.clone(), account.clone());
        async move {
            let prospect = check_startup(&reactor, &config, &hosts).await;
            let rest = describe(prospect.map_err(|error| error.to_string())?, is_running)?;
            print_line(format!(
                "the settings are valid, and the node would start as the user {account}{rest}"
            ))
        }
    })
}

/// In a new or stopped cluster, one node has to be the first.
fn describe(prospect: Prospect, is_running: bool) -> Result<&'static str, Failure> {
    match prospect {
        Prospect::Joins => Ok(" and join its cluster"),
        Prospect::Waits if is_running => Err(Failure::Failed(
            "after a restart, this node could not reach any other controller: start them, or \
             correct their addresses in the settings"
                .to_owned(),
        )),
        Prospect::Waits => {
            Ok("; it would wait for the controllers, none of which is responding now")
        }
        _ => Ok(""),
    }
}
