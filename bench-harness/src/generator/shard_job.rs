//! A job as one shard sees it, with that shard's way to connect to the target.

use std::io;
use std::sync::mpsc;

use ringlane_client::{Client, ClientConfig, Error};
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_transport::Dialer;

use super::kept::KeptTopics;
use super::plan::{Part, Role, Slot};
use super::{Job, Options, addresses};
use crate::extras::Extras;
use crate::scenario::Scenario;
use crate::terminal::Live;

/// The fields of a [`Job`] and its [`Options`].
#[derive(Clone)]
pub(super) struct ShardJob {
    pub(super) target: String,
    pub(super) scenario: Scenario,
    pub(super) extras: Extras,
    pub(super) sample: Option<Vec<u8>>,
    pub(super) server_pids: Vec<u32>,
    pub(super) live: Live,
    /// Set if other generators share the schedule.
    pub(super) part: Option<Part>,
    /// Set if they also share the topics.
    pub(super) role: Option<Role>,
    pub(super) open_files_max: u64,
    pub(super) keeper: Option<mpsc::Sender<KeptTopics>>,
    pub(super) reused: Option<KeptTopics>,
    pub(super) client: Properties,
    dialer: Dialer,
}

impl ShardJob {
    /// Loads the keys and credentials that the options name.
    pub(super) async fn new(reactor: &Reactor, job: Job, options: Options) -> io::Result<Self> {
        let Job { target, scenario, sample, server_pid, live, .. } = job;
        let Options { extras, client, other_pids, keeper, reused } = options;
        let dialer = Dialer::for_client(reactor, &client).await;
        let dialer = dialer.map_err(|error| io::Error::other(error.to_string()))?;
        let sample = sample.or_else(|| extras.payloads(&scenario));
        let server_pids = server_pid.into_iter().chain(other_pids).collect();
        Ok(Self {
            target,
            scenario,
            extras,
            sample,
            server_pids,
            live,
            part: None,
            role: None,
            open_files_max: u64::MAX,
            keeper,
            reused,
            client,
            dialer,
        })
    }

    /// Connects a client whose id ends with `role`.
    pub(super) async fn connect(&self, reactor: &Reactor, role: &str) -> Result<Client, Error> {
        self.connect_to(reactor, &self.target, role).await
    }

    /// Like [`Self::connect`], with other bootstrap addresses.
    pub(super) async fn connect_to(
        &self,
        reactor: &Reactor,
        target: &str,
        role: &str,
    ) -> Result<Client, Error> {
        let mut config = ClientConfig::new(addresses(target));
        config.client_id = format!("ringlane-bench-{role}");
        config.connect_timeout = self.scenario.patience.0;
        config.retry_timeout = self.scenario.patience.0;
        Client::connect_with(reactor, config, self.dialer.clone()).await
    }

    /// Whether this generator creates and deletes the topics.
    pub(super) fn owns_topics(&self) -> bool {
        self.role.is_none_or(|role| role.owns_topics)
    }

    /// Whether the thread of `reactor` runs the producer, or stores the partition, of this number.
    pub(super) fn produces(&self, reactor: &Reactor, number: u32) -> bool {
        falls_to(self.role.map_or(Some(Slot::ALL), |role| role.producing), reactor, number)
    }

    /// Whether it runs the group member, or reads the partition, of this number.
    pub(super) fn consumes(&self, reactor: &Reactor, number: u32) -> bool {
        falls_to(self.role.map_or(Some(Slot::ALL), |role| role.consuming), reactor, number)
    }

    /// How many times the scenario's producers and groups exist: once, or once for each topic.
    pub(super) fn client_sets(&self) -> u32 {
        self.extras.client_sets(&self.scenario)
    }

    /// The number of groups over all sets.
    pub(super) fn group_count(&self) -> u32 {
        self.scenario.groups * self.client_sets()
    }

    /// The topics that the clients of `set` use.
    pub(super) fn topics_of<'a>(&self, set: u32, all: &'a [String]) -> &'a [String] {
        if self.client_sets() == 1 { all } else { std::slice::from_ref(&all[set as usize]) }
    }
}

fn falls_to(slot: Option<Slot>, reactor: &Reactor, number: u32) -> bool {
    let (thread, threads) = (u32::from(reactor.shard().0), u32::from(reactor.shard_count()));
    slot.is_some_and(|slot| slot.has(number, thread, threads))
}
