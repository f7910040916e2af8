//! Runs over several hosts. An agent on each generates a part of the load, or reports what its
//! host's broker costs. The process that the user started coordinates them.
//!
//! Order of reading: `protocol`, then the agent (`server`, `load`, `watched`), then the coordinator
//! (`share`, `clock`, `coordinator`, `merge`).

mod client;
mod clock;
mod coordinator;
mod load;
mod merge;
mod protocol;
mod server;
mod share;
mod watched;

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use ringlane_reactor::{Reactor, ShardConfig, run_shards};
use serde::Serialize;

use crate::brokers::{Fault, HostLoad, has_data_in_memory};
use crate::extras::Extras;
use crate::floor::{Floor, FloorSpec};
use crate::generator::{Job, Measured, Options, measure_with, remaining_topics};
use crate::host::HostFacts;
use crate::percentiles::Percentiles;
use crate::result::RunResult;
use crate::scenario::Scenario;
use crate::settings::Settings;
use crate::terminal::micros;
use crate::validity::{Cause, Judgement, Problem};

use client::Link;
use protocol::{Facts, VERSION};

pub(crate) use protocol::Token;
pub(crate) use server::{AgentConfig, serve};

/// An agent responds only when it has measured the floor, evicted a topic or resumed its broker.
const WORK_TIMEOUT: Duration = Duration::from_secs(60);

/// An agent that has answered.
#[derive(Clone, Debug)]
struct Agent {
    address: String,
    token: Token,
    facts: Facts,
}

/// The agents of a run. Without any, this process does everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fleet {
    loaders: Vec<Agent>,
    /// How many at the end of `loaders` only consume. The others then only produce.
    consumers: usize,
    brokers: Vec<Agent>,
    /// Loaders that have client properties of this name use them.
    cluster: Option<String>,
    /// What happens to the last broker in each run.
    fault: Option<Fault>,
}

/// One agent in a result, as `agents.json` holds it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct AgentReport {
    pub(crate) address: String,
    /// `load` or `broker`.
    pub(crate) role: &'static str,
    pub(crate) host: HostFacts,
    /// Null for a broker's agent, and for one that was lost.
    pub(crate) load: Option<LoadReport>,
}

/// What one agent measured.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct LoadReport {
    pub(crate) threads: usize,
    pub(crate) acknowledged: u64,
    pub(crate) produce_latency_us: Percentiles,
    pub(crate) lag_us: Percentiles,
    pub(crate) busiest_core: Option<f64>,
}

/// What came of a run.
pub(crate) struct Outcome {
    pub(crate) measured: Measured,
    pub(crate) agents: Vec<AgentReport>,
    /// The coordinator stopped the run, which says nothing about the target.
    pub(crate) is_aborted: bool,
    /// How busy the brokers' hosts were, as far as their agents report it.
    pub(crate) host_load: HostLoad,
    /// The most by which end-to-end latencies are wrong, if they cross hosts.
    clock_error: Option<Duration>,
    /// What speaks against single agents. `None` if this process generated the load.
    of_agents: Option<Judgement>,
    /// The leaders that are not the broker of any agent, if brokers have agents.
    unwatched: Vec<String>,
    /// The broker agents that see a proxy in the place of their broker.
    proxies: Vec<String>,
}

impl Fleet {
    /// Adds agents that generate load, once they have answered. The last `consumers` only consume.
    pub(crate) fn with_loaders(
        self,
        addresses: &[String],
        consumers: usize,
        token: &Token,
    ) -> Result<Self, String> {
        let loaders = greet(addresses, token, false)?;
        if let Some(old) = loaders.iter().find(|agent| consumers > 0 && !agent.facts.has_roles) {
            return Err(format!(
                "agent {} is too old for --consumer-agents: install ringlane-bench {} on its host",
                old.address,
                env!("CARGO_PKG_VERSION")
            ));
        }
        Ok(Self { loaders, consumers, ..self })
    }

    /// The same agents, for loads on the cluster `name`.
    pub(crate) fn for_cluster(self, name: &str) -> Self {
        Self { cluster: Some(name.to_owned()), ..self }
    }

    /// The address of a loader that has no client properties of this name.
    pub(crate) fn loader_without_client(&self, name: &str) -> Option<&str> {
        let lacks = |agent: &&Agent| agent.facts.clients.iter().all(|own| own != name);
        self.loaders.iter().find(lacks).map(|agent| agent.address.as_str())
    }

    /// Whether the last broker's agent may pause and kill it.
    pub(crate) fn allows_faults(&self) -> bool {
        self.brokers.last().is_some_and(|agent| agent.facts.allows_faults)
    }

    pub(crate) fn with_fault(self, fault: Fault) -> Self {
        Self { fault: Some(fault), ..self }
    }

    /// Whether the brokers' agents can drop a history from the page cache.
    pub(crate) fn can_evict(&self) -> bool {
        let mut all = self.loaders.iter().chain(&self.brokers);
        !self.brokers.is_empty() && all.all(|agent| agent.facts.has_eviction)
    }

    fn shares_topics(&self) -> bool {
        self.loaders.len() > 1 && self.loaders.iter().all(|agent| agent.facts.has_roles)
    }

    /// Adds agents on the brokers' hosts, once they have found their brokers.
    pub(crate) fn with_brokers(self, addresses: &[String], token: &Token) -> Result<Self, String> {
        Ok(Self { brokers: greet(addresses, token, true)?, ..self })
    }

    /// The threads that produce, if agents do. All agents get the same share of the load, so the
    /// smallest decides.
    pub(crate) fn threads(&self) -> Option<usize> {
        let producers = &self.loaders[..self.loaders.len() - self.consumers];
        Some(producers.iter().map(|agent| agent.facts.threads).min()? * producers.len())
    }

    /// The default producers and partitions. `own_threads` generate the load if no agent does.
    pub(crate) fn default_load(&self, own_threads: usize) -> Settings {
        let broker_cores = self.brokers.iter().map(|agent| agent.facts.cores).sum();
        crate::cores::load_for(self.threads().unwrap_or(own_threads), broker_cores)
    }

    /// Checks that the agents can divide `scenario`.
    pub(crate) fn check(&self, scenario: &Scenario, extras: &Extras) -> Result<(), String> {
        match self.loaders.len() {
            0 => Ok(()),
            _ if scenario.cold && !self.can_evict() => Err(format!(
                "with --agents, --cold needs --broker-agents, and ringlane-bench {} on all hosts",
                env!("CARGO_PKG_VERSION")
            )),
            _ if extras.sustain.is_some() => {
                Err("--sustain needs the load generator in one process: leave out --agents".into())
            }
            _ if self.shares_topics() => Ok(()),
            count => share::check(scenario, extras, count as u32),
        }
    }

    /// Whether all that generate load have sticky partitioning. Agents of older releases do not.
    pub(crate) fn has_sticky(&self) -> bool {
        self.loaders.iter().all(|agent| agent.facts.has_sticky)
    }

    pub(crate) fn loader_count(&self) -> usize {
        self.loaders.len()
    }

    /// The number of brokers that have an agent.
    pub(crate) fn broker_count(&self) -> usize {
        self.brokers.len()
    }

    /// The host of the first broker, if an agent runs there.
    pub(crate) fn broker_host(&self) -> Option<HostFacts> {
        self.brokers.first().map(|agent| agent.facts.host.clone())
    }

    /// The hardware of each broker's host, with the host's name.
    pub(crate) fn broker_hardware(&self) -> Vec<(String, &str)> {
        let all = self.brokers.iter().map(|agent| &agent.facts);
        all.map(|it| (it.host.hardware(it.drive.as_deref()), it.host.name.as_str())).collect()
    }

    /// Measures. Blocks until it is over. An error means that nothing was measured.
    pub(crate) fn measure(&self, job: &Job, options: &Options) -> Result<Outcome, String> {
        if self.loaders.is_empty() && self.brokers.is_empty() {
            return measure_with(job, options).inspect(note_remaining_topics).map(Outcome::local);
        }
        self.check(&job.scenario, &options.extras)?;
        let input = (self.clone(), job.clone(), options.clone());
        let collected =
            on_a_shard(input, async |reactor, (fleet, job, options): (Self, Job, _)| {
                let agents = fleet.connect(&reactor, &job);
                coordinator::run(&reactor, (&job, &options), agents).await
            })?;
        collected.measured().for_each(|(_, measured)| note_remaining_topics(measured));
        let count = self.loaders.len();
        let measured = collected.merge(&job.scenario)?;
        let proxies = self.brokers.iter().filter(|agent| agent.facts.watches_proxy);
        Ok(Outcome {
            unwatched: self.unwatched(&measured),
            measured,
            agents: self.reports(&collected.measured().collect::<Vec<_>>()),
            is_aborted: collected.trouble.is_some(),
            host_load: collected.host_load,
            proxies: proxies.map(|agent| agent.address.clone()).collect(),
            clock_error: collected.verified.map(|verified| verified.clock_error),
            of_agents: (count > 0).then(|| collected.judge_agents(&job.scenario, count)),
        })
    }

    fn connect(&self, reactor: &Reactor, job: &Job) -> coordinator::Agents {
        let client =
            |agent: &Agent| self.cluster.clone().filter(|it| agent.facts.clients.contains(it));
        let patient =
            |agent: &Agent| Link::with_timeout(reactor, &agent.address, &agent.token, WORK_TIMEOUT);
        let evicting = self.brokers.iter().filter(|_| job.scenario.cold && self.can_evict());
        let loaders = links(reactor, &self.loaders).into_iter();
        coordinator::Agents {
            loaders: loaders.zip(self.loaders.iter().map(client)).collect(),
            consumers: self.shares_topics().then_some(self.consumers as u32),
            brokers: links(reactor, &self.brokers),
            report_hosts: self.brokers.iter().all(|agent| agent.facts.has_roles),
            evicting: evicting.map(patient).collect(),
            fault: self.fault.zip(self.brokers.last().map(patient)),
        }
    }

    /// One address of each broker that led partitions and has no agent. A lost agent is reported
    /// elsewhere.
    fn unwatched(&self, measured: &Measured) -> Vec<String> {
        if self.brokers.is_empty() {
            return Vec::new();
        }
        let leaders = measured.breakdown.layout().leaders.iter();
        let leaders: BTreeMap<_, _> = leaders.map(|it| (it.broker(), it.address.clone())).collect();
        let input = (self.brokers.clone(), Vec::from_iter(leaders.into_values()));
        let left =
            on_a_shard(input, async |reactor, (brokers, mut left): (Vec<Agent>, Vec<String>)| {
                for link in links(&reactor, &brokers) {
                    let own: Vec<String> = link.put("broker/addresses", &left).await?;
                    left.retain(|address| !own.contains(address));
                }
                Ok(left)
            });
        left.unwrap_or_default()
    }

    /// What the brokers with agents have still to delete of the runs' topics.
    pub(crate) fn pending_deletions(&self) -> Result<usize, String> {
        if self.brokers.is_empty() {
            return Ok(0);
        }
        on_a_shard(self.brokers.clone(), async |reactor, brokers: Vec<Agent>| {
            let mut sum = 0;
            for link in links(&reactor, &brokers) {
                sum += link.get::<usize>("broker/deletions").await?;
            }
            Ok(sum)
        })
    }

    /// The floor on the first broker's host whose agent has a data directory.
    pub(crate) fn floor(&self, spec: FloorSpec) -> Option<Result<Floor, String>> {
        let agent = self.brokers.iter().find(|agent| agent.facts.has_data_dir)?;
        if !spec.batching.is_off() && !agent.facts.has_floor_batching {
            return Some(Err(format!(
                "agent {} is too old to measure the latency floor with a linger: upgrade \
                 ringlane-bench on its host",
                agent.address
            )));
        }
        Some(on_a_shard(agent.clone(), async move |reactor, agent: Agent| {
            let link = Link::with_timeout(&reactor, &agent.address, &agent.token, WORK_TIMEOUT);
            link.put("floor", &spec).await
        }))
    }

    /// A report for each agent, with its figures if `measured` has them.
    pub(crate) fn reports(&self, measured: &[(Option<&str>, &Measured)]) -> Vec<AgentReport> {
        let report = |agent: &Agent, role| {
            let own = measured.iter().find(|it| role == "load" && it.0 == Some(&agent.address));
            let load = own.map(|(_, measured)| LoadReport {
                threads: agent.facts.threads,
                acknowledged: measured.counts.acknowledged.measured,
                produce_latency_us: Percentiles::of(&measured.total.produce),
                lag_us: Percentiles::of(&measured.total.lag),
                busiest_core: measured.busiest_core,
            });
            let (address, host) = (agent.address.clone(), agent.facts.host.clone());
            AgentReport { address, role, host, load }
        };
        let loaders = self.loaders.iter().map(|agent| report(agent, "load"));
        loaders.chain(self.brokers.iter().map(|agent| report(agent, "broker"))).collect()
    }
}

impl Outcome {
    /// Of a run without agents.
    pub(crate) fn local(measured: Measured) -> Self {
        Self {
            measured,
            agents: Vec::new(),
            is_aborted: false,
            host_load: HostLoad::default(),
            clock_error: None,
            of_agents: None,
            unwatched: Vec::new(),
            proxies: Vec::new(),
        }
    }

    /// The judged result. What it says of the generator names the agent.
    pub(crate) fn result(
        &self,
        target: &str,
        (job, options): (&Job, &Options),
        host: HostFacts,
    ) -> RunResult {
        let mut result = RunResult::new(target, job, &self.measured, host);
        options.extras.add_to(&mut result.scenario);
        result.correct_commit_mode();
        if job.server_pid.is_some_and(has_data_in_memory) {
            result.note_data_in_memory();
        }
        if !self.proxies.is_empty() {
            result.judgement.warn(Cause::ProxyCosts, format!(
                "the CPU, memory and disk figures may be those of a proxy: the process that agent \
                 {} sees on the broker's port has no log directory. \
                 Start the agent with --broker-pid",
                self.proxies.join(", ")
            ));
        }
        if !self.unwatched.is_empty() {
            // Only a warning: behind address translation an agent cannot recognize its broker.
            result.judgement.warn(Cause::Other, format!(
                "no broker agent monitors the broker at {}, so the CPU, memory and disk figures \
                 may be incomplete or belong to another cluster: check --broker-agents",
                self.unwatched.join(", ")
            ));
        }
        result.judgement.warnings.extend(self.clock_error.map(|error| {
            let error = micros(error.as_secs_f64() * 1e6);
            Cause::Other.with(format!(
                "end-to-end latencies were measured between hosts, whose clocks agreed to within \
                 {error}"
            ))
        }));
        let Some(of_agents) = &self.of_agents else { return result };
        let replace = |all: &mut Vec<Problem>, named: &[Problem]| {
            if !named.is_empty() {
                all.retain(|it| !merge::is_about_a_generator(it));
                all.extend_from_slice(named);
            }
        };
        replace(&mut result.judgement.invalid, &of_agents.invalid);
        replace(&mut result.judgement.warnings, &of_agents.warnings);
        result.valid = result.judgement.invalid.is_empty();
        result.generator.cpus.clear();
        result
    }
}

/// Printed at once, because warm-ups and probes have no result that could say it.
fn note_remaining_topics(measured: &Measured) {
    if let Some(sentence) = measured.first_error.as_deref().and_then(remaining_topics) {
        eprintln!("note: {sentence}");
    }
}

fn links(reactor: &Reactor, agents: &[Agent]) -> Vec<Link> {
    agents.iter().map(|agent| Link::new(reactor, &agent.address, &agent.token)).collect()
}

/// Asks each agent for its facts, so that a wrong address or token shows before any load.
fn greet(addresses: &[String], token: &Token, has_broker: bool) -> Result<Vec<Agent>, String> {
    on_a_shard((addresses.to_vec(), token.clone()), async move |reactor, (addresses, token)| {
        let mut agents: Vec<Agent> = Vec::new();
        for address in addresses {
            let link = Link::new(&reactor, &address, &token);
            let facts: Facts = link.get("facts").await?;
            if facts.version != VERSION {
                return Err(format!(
                    "agent {address} speaks protocol {}, not {VERSION}: install ringlane-bench {}",
                    facts.version,
                    env!("CARGO_PKG_VERSION")
                ));
            }
            if agents.iter().any(|agent| agent.facts.instance == facts.instance) {
                return Err(format!("agent {address} is named twice"));
            }
            if has_broker {
                link.get::<u32>("broker").await?;
            }
            agents.push(Agent { address, token: token.clone(), facts });
        }
        Ok(agents)
    })
}

/// Runs `work` with `input` on a shard of its own, and waits for it.
pub(crate) fn on_a_shard<I: Clone + Send + 'static, T: Send + 'static>(
    input: I,
    work: impl AsyncFnOnce(Reactor, I) -> Result<T, String> + Clone + Send + 'static,
) -> Result<T, String> {
    let (sender, outcome) = mpsc::channel();
    let main = move |reactor| {
        let (sender, input, work) = (sender.clone(), input.clone(), work.clone());
        async move {
            let _ = sender.send(work(reactor, input).await);
            Ok(())
        }
    };
    run_shards(&ShardConfig::single(), main)
        .map_err(|error| format!("cannot start the event loop: {error}"))?;
    outcome.try_recv().unwrap_or_else(|_| Err("the event loop ended without a result".into()))
}
