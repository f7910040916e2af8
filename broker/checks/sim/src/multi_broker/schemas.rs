//! Writers that register and delete schemas at the same moments, each time on any broker.
//!
//! Invariant: no id of a context is acknowledged for two schemas, and every broker that responds
//! returns an acknowledged schema under its context and id from then on, unless it was deleted.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Reactor, Rng};
use serde_json::{Value, json};

use super::browser::Browser;
use super::secured::Security;
use super::{Brokers, SYNC_MAX};
use crate::client::admin::configure;
use crate::client::{Client, Failure};
use crate::workload::Work;

const WRITERS: usize = 3;
/// Keeps one run short.
const OPERATIONS_MAX: usize = 20;
/// Writers start at multiples of this time, so that they meet.
const TICK: Duration = Duration::from_millis(700);

/// The prefixes of subjects. Each context counts from 1, so their ids overlap.
const CONTEXTS: [&str; 3] = [":.:", ":.a:", ":.b:"];

/// A context of [`CONTEXTS`] and an id.
type Id = (&'static str, i64);

pub(super) fn enable(brokers: &mut Brokers) {
    brokers.set("ringlane.registry.listener=0.0.0.0:8081");
    brokers.set("ringlane.registry.compatibility=NONE");
}

/// Returns a client of the registry on `host`.
pub(super) fn open(reactor: &Reactor, host: IpAddr) -> Browser {
    let mut browser = Browser::new(reactor, format!("http://{host}:8081"));
    // client:tulip, for the secured seeds.
    browser.headers.insert("authorization", "Basic Y2xpZW50OnR1bGlw".into());
    browser
}

/// Returns the request for a schema that differs from those of other names.
pub(super) fn schema(name: &str) -> Value {
    json!({ "schema": json!({ "type": "fixed", "name": name, "size": 1 }).to_string() })
}

/// Makes compaction purge tombstones within a second.
pub(super) async fn hasten_compaction(client: &mut Client) -> Result<(), Failure> {
    let settings = [("delete.retention.ms", "500"), ("min.cleanable.dirty.ratio", "0.01")];
    configure(client, "_schemas", &settings).await
}

/// What the registries have acknowledged.
#[derive(Clone, Default)]
pub(super) struct Schemas {
    hosts: Vec<IpAddr>,
    /// By id: the response, and whether the schema is to stay.
    ids: Rc<RefCell<BTreeMap<Id, (Value, bool)>>>,
}

impl Schemas {
    /// Starts the workload in a quarter of the seeds.
    pub(super) fn start(brokers: &mut Brokers, work: &Work) -> Self {
        let seed = brokers.simulation.seed();
        let mut rng = Rng::new(seed ^ 0x7363_6865_6d61_7300);
        // HTTP cannot pass a client certificate on.
        if !rng.one_in(4) || Security::of_seed(seed).is_some_and(|it| !it.brokers.has_sasl()) {
            return Self::default();
        }
        tracing::info!("starting the schema registry");
        enable(brokers);
        let hosts = brokers.members.iter().map(|member| member.address.ip()).collect();
        let schemas = Self { hosts, ids: Rc::default() };
        for writer in 0..WRITERS {
            let (own, rng) = (schemas.clone(), Rng::new(rng.next_u64()));
            let act = move |work, client, rng| own.clone().write(work, client, rng, writer);
            work.spawn(brokers, format!("schemas-{writer}"), rng, act);
        }
        schemas
    }

    /// Learns the addresses of brokers that have moved.
    pub(super) fn locate(&mut self, brokers: &Brokers) {
        let members = self.hosts.iter_mut().zip(&brokers.members);
        members.for_each(|(host, member)| *host = member.address.ip());
    }

    fn any(&self, client: &Client, rng: &mut Rng) -> Browser {
        open(client.reactor(), self.hosts[rng.below(self.hosts.len() as u64) as usize])
    }

    async fn write(self, work: Work, mut client: Client, mut rng: Rng, writer: usize) {
        let mut is_hastened = writer > 0;
        for number in 0..OPERATIONS_MAX {
            let into_tick = client.reactor().now().as_nanos() % TICK.as_nanos() as u64;
            client.reactor().sleep(TICK - Duration::from_nanos(into_tick)).await;
            if work.is_stopping() {
                return;
            }
            let (name, stays) = (format!("s{writer}_{number}"), rng.one_in(2));
            let subject = if stays { format!("shared-{}", rng.below(2)) } else { name.clone() };
            let (first, second) = (self.any(&client, &mut rng), self.any(&client, &mut rng));
            let context = CONTEXTS[rng.below(3) as usize];
            let path = match rng.one_in(2) {
                true => format!("/contexts/{context}/subjects/{subject}"),
                false => format!("/subjects/{context}{subject}"),
            };
            let Some(id) = self.register(&first, (context, &path), &name, stays).await else {
                continue;
            };
            let by_context = format!("/contexts/{context}/schemas/ids/{}", id.1);
            if self.read(&second, id, &by_context).await && !stays {
                // As a deserializer that knows no context. No other context has this subject.
                self.read(&second, id, &format!("/schemas/ids/{}?subject={subject}", id.1)).await;
            }
            if !stays {
                purge(&second, &first, &path).await;
            }
            is_hastened = is_hastened || hasten_compaction(&mut client).await.is_ok();
        }
    }

    /// Returns whether the broker has returned the schema.
    async fn read(&self, at: &Browser, id: Id, path: &str) -> bool {
        let (status, found) = at.get(path).await;
        let is_right = status == 200 && found["schema"] == self.ids.borrow()[&id].0["schema"];
        assert!(is_right || is_failure(status), "schema ids last: {path} is {status} {found}");
        is_right
    }

    /// `path` is that of the subject.
    async fn register(
        &self,
        at: &Browser,
        (context, path): (&'static str, &str),
        name: &str,
        stays: bool,
    ) -> Option<Id> {
        let (status, response) = at.call("POST", &format!("{path}/versions"), &schema(name)).await;
        assert!(status == 200 || is_failure(status), "registering {name}: {status} {response}");
        let id = (context, response["id"].as_i64()?);
        if let Some((earlier, _)) = self.ids.borrow_mut().insert(id, (response.clone(), stays)) {
            panic!("schema ids are unique: {earlier} and {response}");
        }
        Some(id)
    }

    /// Compares one broker's schemas with the acknowledged ones, and has it give out another id.
    pub(super) async fn audit(&self, client: &mut Client) {
        let deadline = client.reactor().now() + SYNC_MAX;
        let mut rng = Rng::new(client.reactor().now().as_nanos());
        while !self.hosts.is_empty() {
            assert!(client.reactor().now() < deadline, "bounded: no registry responds");
            let registry = self.any(client, &mut rng);
            let listing = registry.get("/schemas?deleted=true&subjectPrefix=:*:").await;
            if let (200, Value::Array(stored)) = listing {
                self.compare(&stored);
                let name = format!("audit_{}", client.reactor().now().as_nanos());
                let context = CONTEXTS[rng.below(3) as usize];
                let path = format!("/subjects/{context}{name}");
                if self.register(&registry, (context, &path), &name, false).await.is_some() {
                    return purge(&registry, &registry, &path).await;
                }
            }
            client.back_off().await;
        }
    }

    fn compare(&self, stored: &[Value]) {
        for (id, (acknowledged, stays)) in &*self.ids.borrow() {
            let rows: Vec<_> = stored.iter().filter(|row| id_of(row) == *id).collect();
            let is_right = rows.iter().all(|row| row["schema"] == acknowledged["schema"]);
            assert!(is_right, "schema ids are unique: {acknowledged} and {rows:?}");
            assert!(!stays || rows == [acknowledged], "schema ids last: {acknowledged}: {rows:?}");
        }
    }
}

fn id_of(row: &Value) -> Id {
    let subject = row["subject"].as_str().unwrap_or_default();
    let context = CONTEXTS.into_iter().find(|it| subject.starts_with(it)).unwrap_or(CONTEXTS[0]);
    (context, row["id"].as_i64().unwrap_or_default())
}

/// No response, or one that says to try again.
fn is_failure(status: u16) -> bool {
    matches!(status, 0 | 500 | 503)
}

async fn purge(first: &Browser, second: &Browser, subject_path: &str) {
    for (registry, query) in [(first, ""), (second, "?permanent=true")] {
        let path = format!("{subject_path}{query}");
        let (status, body) = registry.call("DELETE", &path, &Value::Null).await;
        // The HTTP client may repeat a DELETE, which then finds nothing left to do.
        let is_repeated = body["error_code"] == if query.is_empty() { 40404 } else { 40401 };
        assert!(status == 200 || is_failure(status) || is_repeated, "{path}: {status} {body}");
        if status != 200 {
            return;
        }
    }
}
