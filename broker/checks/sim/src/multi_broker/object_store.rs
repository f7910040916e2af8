//! A simulated S3 server with one bucket. Like the real one it is strongly consistent and keeps
//! what it has stored. It may throttle a request, fail before or after carrying it out, lose the
//! response, stall, carry a request out long after its client gave up, or report an error inside a
//! 200 response.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_http::http::{Method, StatusCode};
use ringlane_http::{Abort, Query, Request, Response, ServerConfig, path_segments};
use ringlane_reactor::{Queue, Reactor};
use ringlane_remote::verify::{self, Depth, Report};
use ringlane_remote::{Cache, CacheConfig, Error, Store, StoreConfig, catalog};

use super::Brokers;

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 4, 1)), 9000);
const SECOND_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 4, 2)), 9000);
const URL: &str = "s3://bucket/tier";
/// Small, so that listings have several parts.
const KEYS_MAX: usize = 20;
const TIMEOUT_MS: u64 = 2_000;

/// The access key of restored copies. The server fails the run if one of them changes an object.
pub(super) const READ_ONLY_KEY: &str = "copy";

#[derive(Default)]
pub(super) struct ObjectStore {
    pub(super) objects: RefCell<BTreeMap<String, Bytes>>,
    /// Every request fails.
    pub(super) is_down: Cell<bool>,
    /// One in so many requests meets a fault. 0 means none.
    pub(super) fault_one_in: Cell<u64>,
    /// Requests whose path contains this wait until it is cleared.
    pub(super) held: Cell<Option<&'static str>>,
    /// Downloads whose path contains this are denied.
    pub(super) denied: Cell<Option<&'static str>>,
    /// Every upload is denied.
    pub(super) is_read_only: Cell<bool>,
}

impl ObjectStore {
    /// Starts the server, and enables tiered storage from the brokers' next start on.
    pub(super) fn attach(self: &Rc<Self>, brokers: &mut Brokers) {
        self.attach_at(brokers, "store", ADDRESS);
    }

    /// Like [`Self::attach`], for a second cluster in the same simulation.
    pub(super) fn attach_second(self: &Rc<Self>, brokers: &mut Brokers) {
        self.attach_at(brokers, "second-store", SECOND_ADDRESS);
    }

    fn attach_at(self: &Rc<Self>, brokers: &mut Brokers, name: &str, address: SocketAddr) {
        self.start(brokers, name, address);
        for setting in [
            "remote.log.storage.system.enable=true",
            "remote.log.manager.task.interval.ms=1000",
            "ringlane.remote.region=test",
            "ringlane.remote.access.key.id=id",
            "ringlane.remote.secret.access.key=key",
            &format!("ringlane.remote.url={URL}"),
            &format!("ringlane.remote.endpoint=http://{address}"),
            &format!("ringlane.remote.request.timeout.ms={TIMEOUT_MS}"),
        ] {
            brokers.set(setting);
        }
    }

    /// Starts the server on a host of its own.
    pub(super) fn start(self: &Rc<Self>, brokers: &mut Brokers, name: &str, address: SocketAddr) {
        let (host, store) = (brokers.simulation.host(name, address.ip(), 1), self.clone());
        brokers.simulation.start(host, move |reactor| store.clone().serve(reactor, address));
    }

    async fn serve(self: Rc<Self>, reactor: Reactor, address: SocketAddr) -> std::io::Result<()> {
        let (listener, _) = ringlane_http::listen(&reactor, address).await?;
        let (mut config, own) = (ServerConfig::default(), reactor.clone());
        (config.connections_max, config.body_bytes_max) = (4096, 16 << 20);
        let handle = move |request| self.clone().handle(own.clone(), request);
        ringlane_http::serve(&reactor, listener, config, handle).await;
        Ok(())
    }

    async fn handle(self: Rc<Self>, reactor: Reactor, request: Request) -> Response {
        let credential = Query::of(request.uri()).get("X-Amz-Credential").map(str::to_owned);
        let is_copy = credential.expect("it is presigned").starts_with(READ_ONLY_KEY);
        let (method, path) = (request.method(), request.uri().path());
        assert!(!is_copy || method == Method::GET, "copies stay apart: {method} {path}");
        while self.held.get().is_some_and(|part| request.uri().path().contains(part)) {
            reactor.sleep(Duration::from_millis(50)).await;
        }
        if self.is_down.get() {
            return lost();
        }
        if reactor.random_u64().checked_rem(self.fault_one_in.get()) != Some(0) {
            return self.apply(&request);
        }
        match reactor.random_u64() % 6 {
            0 if request.method() == Method::PUT => error(200, "InternalError"),
            0 | 1 => error(503, "SlowDown"),
            fault @ (2 | 3) => {
                self.apply(&request);
                if fault == 2 { lost() } else { error(500, "InternalError") }
            }
            fault => {
                let delay = Duration::from_millis(reactor.random_u64() % (3 * TIMEOUT_MS));
                let delay = reactor.sleep(delay);
                let late = reactor.spawn(Queue::Client, async move {
                    delay.await;
                    self.apply(&request)
                });
                if fault == 4 {
                    return late.await;
                }
                late.detach();
                lost()
            }
        }
    }

    fn apply(&self, request: &Request) -> Response {
        let key = path_segments(request.uri())[1..].join("/");
        match request.method().as_str() {
            "PUT" if self.is_read_only.get() => error(403, "AccessDenied"),
            "PUT" => self.put(key, request),
            "DELETE" => {
                self.objects.borrow_mut().remove(&key);
                respond(204, "")
            }
            _ if key.is_empty() => self.list(&Query::of(request.uri())),
            _ if self.denied.get().is_some_and(|part| key.contains(part)) => {
                error(403, "AccessDenied")
            }
            _ => self.get(&key, request).unwrap_or_else(|| error(404, "NoSuchKey")),
        }
    }

    fn put(&self, key: String, request: &Request) -> Response {
        let mut objects = self.objects.borrow_mut();
        if let Some(old) = objects.get(&key) {
            if request.headers().contains_key("if-none-match") {
                return error(412, "PreconditionFailed");
            }
            let may_change = key.ends_with("cluster.json") || key.ends_with("deleted-topics.json");
            assert!(old == request.body() || may_change, "{key} is overwritten");
        }
        objects.insert(key, request.body().clone());
        respond(200, "")
    }

    fn get(&self, key: &str, request: &Request) -> Option<Response> {
        let object = self.objects.borrow().get(key)?.clone();
        let Some(range) = request.headers().get("range") else { return Some(respond(200, object)) };
        let (first, last) = range.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
        Some(respond(206, object.slice(first.parse::<usize>().ok()?..=last.parse().ok()?)))
    }

    fn list(&self, query: &Query) -> Response {
        let [prefix, after] =
            ["prefix", "continuation-token"].map(|at| query.get(at).unwrap_or(""));
        let after =
            query.get("start-after").and_then(|key| key.strip_prefix(prefix)).unwrap_or(after);
        let objects = self.objects.borrow();
        let names = objects.keys().filter_map(|key| key.strip_prefix(prefix));
        let names = names.filter_map(|name| name.split_inclusive('/').next());
        let names: BTreeSet<&str> = names.filter(|name| *name > after).collect();
        let mut xml = format!("<IsTruncated>{}</IsTruncated>", names.len() > KEYS_MAX);
        for name in names.iter().take(KEYS_MAX) {
            let (outer, inner) = if name.ends_with('/') {
                ("CommonPrefixes", "Prefix")
            } else {
                ("Contents", "Key")
            };
            xml += &format!("<{outer}><{inner}>{prefix}{name}</{inner}></{outer}>");
        }
        if let Some(last) = names.iter().nth(KEYS_MAX - 1) {
            xml += &format!("<NextContinuationToken>{last}</NextContinuationToken>");
        }
        respond(200, format!("<ListBucketResult>{xml}</ListBucketResult>"))
    }
}

fn respond(status: u16, body: impl Into<Bytes>) -> Response {
    ringlane_http::response(StatusCode::from_u16(status).expect("a status"), "text/xml", body)
}

fn error(status: u16, code: &str) -> Response {
    respond(status, format!("<Error><Code>{code}</Code></Error>"))
}

pub(super) fn lost() -> Response {
    let mut response = respond(500, "");
    response.extensions_mut().insert(Abort);
    response
}

/// Does what `ringlane remote verify` does.
async fn verify(reactor: Reactor) -> Result<Vec<Report>, Error> {
    let mut config = StoreConfig::new(URL.parse().expect("a URL"));
    config.endpoint = Some(format!("http://{ADDRESS}"));
    config.access_key = Some(("id".to_owned(), "key".to_owned()));
    let store = Store::new(&reactor, config);
    let (cache, mut reports) = (Cache::new(&store, CacheConfig::default()), Vec::new());
    for name in catalog::topic_names(&store).await? {
        reports.extend(verify::topic(&cache, &name, Depth::Records).await?);
    }
    Ok(reports)
}

/// Waits until the bucket is whole, and has neither orphans nor deleted topics.
///
/// # Panics
/// When that takes more than a minute.
pub(super) fn audit(brokers: &mut Brokers) -> Vec<Report> {
    let partitions = brokers.wait_in_sync();
    let is_clean = |report: &Report| {
        let exists = partitions.iter().any(|partition| partition.topic == report.topic);
        exists && !report.is_being_deleted && report.problems.is_empty() && report.orphans == 0
    };
    let deadline = brokers.simulation.now() + Duration::from_secs(60);
    loop {
        match brokers.client(|client| verify(client.reactor().clone())) {
            Ok(reports) if reports.iter().all(is_clean) => return reports,
            found => assert!(brokers.simulation.now() < deadline, "the bucket has {found:?}"),
        }
        brokers.simulation.run_for(Duration::from_secs(4));
    }
}
