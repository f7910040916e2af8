//! An agent: runs one load at a time for whoever has its token, and reports what a broker on its
//! host costs. A request names no file and no process. Those come from the agent's command line.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_http::http::{StatusCode, header};
use ringlane_http::{Request, Response, ServerConfig, TEXT, path_segments, response};
use ringlane_reactor::{Instant, Queue, Reactor, race};

use super::load::{Load, json};
use super::protocol::{
    Facts, LEASE, LOAD_MAX, LoadSpec, REQUEST_BYTES_MAX, SAMPLE_BYTES_MAX, Token, VERSION, WAIT_MAX,
};
use super::watched::WatchedBroker;
use crate::brokers::{Fault, drive_of, drop_from_page_cache};
use crate::clients::Clients;
use crate::cores::Cores;
use crate::floor::{self, FloorSpec};
use crate::generator::{Job, Options, Part, history_topic};
use crate::host::HostFacts;
use crate::scenario::Scenario;
use crate::settings::Settings;
use crate::terminal::Live;

const CONNECTIONS_MAX: usize = 16;
const PARTS_MAX: u32 = 1_000;
const LEASE_CHECK: Duration = Duration::from_secs(1);
const END_CHECK: Duration = Duration::from_millis(20);

/// What an agent's operator decides.
#[derive(Clone)]
pub(crate) struct AgentConfig {
    pub(crate) address: SocketAddr,
    pub(crate) token: Token,
    pub(crate) cpus: Vec<usize>,
    pub(crate) clients: Clients,
    /// The port of the broker on this host.
    pub(crate) broker_port: Option<u16>,
    /// The broker's process, if another one listens on that port.
    pub(crate) broker_pid: Option<u32>,
    /// A directory on the broker's disk.
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) allows_faults: bool,
}

struct Agent {
    reactor: Reactor,
    config: AgentConfig,
    /// The latest load. Its id is the seed of its part.
    load: RefCell<Option<(Part, Rc<Load>)>>,
    asked_at: Cell<Instant>,
    instance: u64,
    broker: Option<WatchedBroker>,
    /// The thread that measures the floor holds a clone.
    floor: Arc<()>,
    /// The thread that pauses the broker holds a clone.
    fault: Arc<()>,
}

type ErrorResponse = (StatusCode, String);

/// Serves until the process is asked to end, and its load has deleted its topics.
pub(crate) async fn serve(reactor: Reactor, config: AgentConfig) -> io::Result<()> {
    let (listener, address) = ringlane_http::listen(&reactor, config.address).await?;
    let limits = ServerConfig {
        connections_max: CONNECTIONS_MAX,
        body_bytes_max: REQUEST_BYTES_MAX,
        queue: Queue::Client,
        ..ServerConfig::default()
    };
    let agent = Rc::new(Agent {
        reactor: reactor.clone(),
        instance: reactor.random_u64(),
        broker: config
            .broker_port
            .map(|port| WatchedBroker::new(address.ip(), port, config.broker_pid)),
        config,
        load: RefCell::default(),
        asked_at: Cell::default(),
        floor: Arc::default(),
        fault: Arc::default(),
    });
    let own = agent.clone();
    let handler = move |request| own.clone().respond(request);
    println!("ringlane-bench agent ready on {address}");
    let serving = ringlane_http::serve(&reactor, listener, limits, handler);
    race(race(serving, agent.enforce_lease()), reactor.terminated()).await;
    while let Some(load) = agent.running() {
        load.stop(None).await;
        reactor.sleep(END_CHECK).await;
    }
    // A paused broker would otherwise never be resumed.
    while Arc::strong_count(&agent.fault) > 1 {
        reactor.sleep(END_CHECK).await;
    }
    Ok(())
}

impl Agent {
    fn running(&self) -> Option<Rc<Load>> {
        let latest = self.load.borrow().clone();
        latest.map(|(_, load)| load).filter(|load| !load.status().has_ended())
    }

    async fn enforce_lease(&self) {
        loop {
            self.reactor.sleep(LEASE_CHECK).await;
            if let Some(load) = self.running()
                && self.reactor.now() - self.asked_at.get() > LEASE
            {
                load.stop(None).await;
            }
        }
    }

    async fn respond(self: Rc<Self>, request: Request) -> Response {
        match self.route(&request).await {
            Ok(body) => response(StatusCode::OK, "application/json", body),
            Err((status, sentence)) => response(status, TEXT, sentence),
        }
    }

    async fn route(&self, request: &Request) -> Result<Vec<u8>, ErrorResponse> {
        let given = request.headers().get(header::AUTHORIZATION);
        if !given.is_some_and(|given| self.config.token.matches(given.as_bytes())) {
            let sentence = "the token is wrong: both sides need the same --token-file";
            return Err((StatusCode::UNAUTHORIZED, sentence.into()));
        }
        let path = path_segments(request.uri());
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        match (request.method().as_str(), path.as_slice()) {
            ("GET", ["v1", "facts"]) => Ok(json(&self.facts())),
            ("GET", ["v1", "clock"]) => Ok(json(&self.reactor.now().as_nanos())),
            ("GET", ["v1", "broker", "host"]) => Ok(json(&self.broker()?.host_counters())),
            ("GET", ["v1", "broker"]) => {
                self.broker()?.attach().map(|pid| json(&pid)).map_err(conflict)
            }
            ("PUT", ["v1", "broker", "addresses"]) => self.own_addresses(request.body()),
            ("GET", ["v1", "broker", "sample"]) => self.sample(false).await,
            ("GET", ["v1", "broker", "whole-sample"]) => self.sample(true).await,
            ("GET", ["v1", "broker", "deletions"]) => Ok(json(&self.broker()?.pending_deletions())),
            ("PUT", ["v1", "broker", "evict"]) => self.evict(request.body()).await,
            ("PUT", ["v1", "broker", "fault"]) => self.fault(request.body()).await,
            ("PUT", ["v1", "floor"]) => self.floor(request.body()).await,
            ("PUT", ["v1", "loads", id]) => {
                self.begin(request.body())?;
                Ok(json(&self.find(id)?.status()))
            }
            ("GET", ["v1", "loads", id]) => Ok(json(&self.find(id)?.status())),
            ("PUT", ["v1", "loads", id, action @ ("start" | "stop")]) => {
                let load = self.find(id)?;
                match *action {
                    "start" => load.start(optional(request.body()).map(Instant::from_nanos)).await,
                    _ => load.stop(optional(request.body())).await,
                }
                Ok(json(&load.status()))
            }
            ("GET", ["v1", "loads", id, part @ ("result" | "streams")]) => {
                let load = self.find(id)?;
                let end = load.end().ok_or_else(|| conflict("the load is still running"))?;
                Ok(if *part == "result" { end.result.clone() } else { end.streams.clone() })
            }
            _ => Err((
                StatusCode::NOT_FOUND,
                format!("version {VERSION} of the agent protocol does not support this request"),
            )),
        }
    }

    fn facts(&self) -> Facts {
        Facts {
            version: VERSION.to_owned(),
            instance: self.instance,
            host: HostFacts::read(self.config.data_dir.as_deref().unwrap_or(Path::new("."))),
            has_data_dir: self.config.data_dir.is_some(),
            has_sticky: true,
            has_roles: true,
            has_floor_batching: true,
            watches_proxy: self.broker.as_ref().is_some_and(WatchedBroker::is_proxy),
            clients: self.config.clients.names().map(str::to_owned).collect(),
            has_eviction: true,
            drive: self.broker.as_ref().and_then(|broker| drive_of(broker.pid().ok()?)),
            allows_faults: self.config.allows_faults,
            threads: self.config.cpus.len(),
            cores: Cores::of_this_host().threads().len(),
        }
    }

    /// Also renews the lease.
    fn find(&self, id: &str) -> Result<Rc<Load>, ErrorResponse> {
        let found = self.load.borrow().clone().filter(|(part, _)| id.parse() == Ok(part.seed));
        let unknown = || {
            (
                StatusCode::NOT_FOUND,
                "the agent does not know this load: was the agent restarted?".into(),
            )
        };
        let (_, load) = found.ok_or_else(unknown)?;
        self.asked_at.set(self.reactor.now());
        Ok(load)
    }

    fn begin(&self, body: &[u8]) -> Result<(), ErrorResponse> {
        let invalid = |sentence| (StatusCode::BAD_REQUEST, sentence);
        let spec: LoadSpec = serde_json::from_slice(body).map_err(|it| invalid(it.to_string()))?;
        if self.load.borrow().as_ref().is_some_and(|(part, _)| *part == spec.part) {
            return Ok(());
        }
        self.check_idle()?;
        let (job, options) = job(&spec, &self.config).map_err(invalid)?;
        let load =
            Load::begin(&self.reactor, &job, &options, spec.part, spec.role).map_err(invalid)?;
        self.load.replace(Some((spec.part, load)));
        Ok(())
    }

    fn check_idle(&self) -> Result<(), ErrorResponse> {
        if self.running().is_some() || Arc::strong_count(&self.floor) > 1 {
            let sentence = "the agent is busy with another load: wait until that load ends, and \
                 list each agent only once";
            return Err((StatusCode::CONFLICT, sentence.into()));
        }
        Ok(())
    }

    async fn floor(&self, body: &[u8]) -> Result<Vec<u8>, ErrorResponse> {
        let spec = serde_json::from_slice(body).ok().filter(FloorSpec::is_in_range);
        let spec = spec.ok_or((
            StatusCode::BAD_REQUEST,
            "the request to measure the latency floor is malformed or out of range".into(),
        ))?;
        let unset = (
            StatusCode::CONFLICT,
            "the agent has no directory in which to measure the latency floor: start it with \
             --data-dir"
                .into(),
        );
        let directory = self.config.data_dir.clone().ok_or(unset)?;
        self.check_idle()?;
        let (cpus, busy) = (&self.config.cpus, self.floor.clone());
        let cpus = [cpus[0], cpus[cpus.len() - 1]];
        let measure = move || {
            let _busy = busy;
            floor::measure(spec, &directory, cpus)
        };
        let floor = self.reactor.blocking(measure).await.unwrap_or_else(|it| Err(it.to_string()));
        floor.map(|floor| json(&floor)).map_err(|why| (StatusCode::INTERNAL_SERVER_ERROR, why))
    }

    /// Drops the history of a run from the page cache.
    async fn evict(&self, body: &[u8]) -> Result<Vec<u8>, ErrorResponse> {
        let (pid, run) = (self.broker()?.pid().map_err(conflict)?, required(body)?);
        let evict = move || drop_from_page_cache(&[pid], &history_topic(run));
        let outcome = self.reactor.blocking(evict).await.unwrap_or_else(|it| Err(it.to_string()));
        outcome.map(|()| json(&())).map_err(conflict)
    }

    async fn fault(&self, body: &[u8]) -> Result<Vec<u8>, ErrorResponse> {
        if !self.config.allows_faults {
            let sentence =
                "the agent may not pause or kill its broker: start it with --allow-faults";
            return Err((StatusCode::FORBIDDEN, sentence.into()));
        }
        let (fault, duration): (Fault, Duration) = required(body)?;
        let (pid, busy) = (self.broker()?.pid().map_err(conflict)?, self.fault.clone());
        let cause = move || {
            let _busy = busy;
            fault.cause(pid, duration)
        };
        let outcome = self.reactor.blocking(cause).await.and_then(|outcome| outcome);
        outcome.map(|()| json(&())).map_err(conflict)
    }

    fn broker(&self) -> Result<&WatchedBroker, ErrorResponse> {
        let unset =
            || conflict("the agent does not monitor a broker: start it with --broker-port PORT");
        self.broker.as_ref().ok_or_else(unset)
    }

    async fn sample(&self, whole: bool) -> Result<Vec<u8>, ErrorResponse> {
        let sample = self.broker()?.sample(&self.reactor, whole).await;
        sample.map(|sample| json(&sample)).map_err(conflict)
    }

    fn own_addresses(&self, body: &[u8]) -> Result<Vec<u8>, ErrorResponse> {
        let all = serde_json::from_slice::<Vec<String>>(body).ok();
        let all = all.filter(|all| all.len() <= PARTS_MAX as usize);
        let mut all = all.ok_or((
            StatusCode::BAD_REQUEST,
            "the request's list of broker addresses is malformed or too long".into(),
        ))?;
        let broker = self.broker()?;
        all.retain(|address| broker.listens_on(address));
        Ok(json(&all))
    }
}

/// The value in a request's body. Coordinators of earlier releases send none.
fn optional<T: serde::de::DeserializeOwned>(body: &[u8]) -> Option<T> {
    serde_json::from_slice(body).ok()
}

fn required<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, ErrorResponse> {
    optional(body).ok_or((StatusCode::BAD_REQUEST, "the request's body is malformed".into()))
}

fn conflict(why: impl ToString) -> ErrorResponse {
    (StatusCode::CONFLICT, why.to_string())
}

/// Checks a load like one from the command line, and refuses what would touch this host's files.
fn job(spec: &LoadSpec, config: &AgentConfig) -> Result<(Job, Options), String> {
    let (settings, extras) = Settings::read_with_extras(&spec.scenario)?;
    if settings.sample.is_some() || settings.cold == Some(true) {
        return Err(
            "an agent touches no files, so its scenario must not set `sample` or `cold`".into()
        );
    }
    let waits = [settings.patience, settings.linger, settings.transaction_duration];
    if waits.into_iter().flatten().any(|time| time.0 > WAIT_MAX) {
        return Err(
            "with agents, --patience, --linger and --transaction-duration must not exceed 1h"
                .into(),
        );
    }
    if [settings.warm_up, settings.duration].into_iter().flatten().any(|time| time.0 > LOAD_MAX) {
        return Err(
            "with agents, --warm-up and --duration must not exceed a week: shorten the run".into(),
        );
    }
    let scenario = Scenario::new(settings)?;
    extras.check(&scenario)?;
    let slots = spec.role.iter().flat_map(|role| [role.producing, role.consuming]).flatten();
    let mut places = slots.map(|slot| (slot.index, slot.count));
    let is_wrong = |(index, count)| index >= count || count > PARTS_MAX;
    if is_wrong((spec.part.index, spec.part.count)) || places.any(is_wrong) {
        return Err(format!("a run must have 1 to {PARTS_MAX} agents"));
    }
    let sample = spec.sample.as_ref().map(|text| STANDARD.decode(text).unwrap_or_default());
    if sample.as_ref().is_some_and(|bytes| !(1..=SAMPLE_BYTES_MAX).contains(&bytes.len())) {
        return Err("with agents, the size of the --sample file must be from 1 byte to 4MiB".into());
    }
    let (target, cpus) = (spec.target.clone(), config.cpus.clone());
    let job = Job { target, scenario, sample, cpus, server_pid: None, live: Live::quiet() };
    let client = config.clients.of(spec.client.as_deref());
    Ok((job, Options { extras, client, ..Options::default() }))
}
