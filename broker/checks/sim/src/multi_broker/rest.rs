//! Callers of the REST proxy that send each request to any broker, as a load balancer would.
//!
//! Invariants: a record that got an offset stays at that offset, and no record is stored twice. A
//! read returns what the log has. A group skips no record, whether it commits by hand or
//! automatically, also if its polls are abandoned and their responses are slow or lost. In half of
//! the seeds the topic is compacted and its start is deleted. A reader may then pass over a record
//! only if it is deleted, or if the disk of a replica shows that compaction has removed it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::sim::DiskView;
use ringlane_reactor::{Reactor, Rng, join_all};
use serde_json::{Value, json};

use super::Brokers;
use super::browser::Browser;
use super::disks;
use super::endpoints::Sender;
use super::secured::Security;
use crate::client::{Client, TopicSpec, admin};
use crate::workload::{Work, create_topic_with, pause, retry_after};

const TOPIC: &str = "posted";
const STRINGS: &str = "application/vnd.kafka.string.v2+json";
/// Of each caller. It keeps one run short.
const REQUESTS_MAX: usize = 40;
const PAUSE_MS_MAX: u64 = 1_000;
/// Records whose value begins with this share one key, so compaction may remove them.
const REPLACEABLE: &str = "replaceable";
/// client:tulip, for the secured seeds.
pub(super) const LOGIN: &str = "Basic Y2xpZW50OnR1bGlw";

fn rng_of(seed: u64) -> Rng {
    Rng::new(seed ^ 0x7265_7374_0000_0000)
}

/// One seed in five has the workload, if its callers can log in with a password.
pub(super) fn is_drawn(seed: u64) -> bool {
    rng_of(seed).one_in(5) && Security::of_seed(seed).is_none_or(|it| it.brokers.has_sasl())
}

#[derive(Clone, Default)]
pub(super) struct Posted {
    /// The values that were acknowledged or read, by their offsets.
    values: Rc<RefCell<BTreeMap<i64, String>>>,
    /// The values that an endpoint has rejected.
    rejected: Rc<RefCell<BTreeSet<String>>>,
    is_cleaned: Rc<Cell<bool>>,
    /// The highest offset that DeleteRecords was asked for.
    deleted_to: Rc<Cell<i64>>,
    /// The offsets that a reader has passed over while they were not deleted.
    skipped: Rc<RefCell<BTreeSet<i64>>>,
    /// The offsets that some replica was seen to lack. Each compacts by itself, and may be lost.
    removed: Rc<RefCell<BTreeSet<i64>>>,
    disks: Vec<DiskView>,
}

struct Caller<'a> {
    posted: &'a Posted,
    work: &'a Work,
    client: &'a Client,
    hosts: &'a [IpAddr],
    rng: Rng,
}

impl Posted {
    pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) -> Self {
        let (mut posted, seed) = (Self::default(), brokers.simulation.seed());
        if is_drawn(seed) {
            tracing::info!("starting the REST proxy");
            brokers.set("ringlane.rest.listener=0.0.0.0:8082");
            brokers.set("ringlane.webhook.listener=0.0.0.0:8090");
            let hosts = Vec::from_iter(brokers.members.iter().map(|member| member.address.ip()));
            let views = brokers.members.iter().map(|it| brokers.simulation.disk_view(it.host));
            posted.disks = views.collect();
            let own = posted.clone();
            work.spawn(brokers, "rest".into(), rng_of(seed), move |work, client, rng| {
                own.clone().run(work, client, rng, hosts.clone(), replicas)
            });
        }
        posted
    }

    async fn run(
        self,
        work: Work,
        mut client: Client,
        mut rng: Rng,
        hosts: Vec<IpAddr>,
        replicas: i16,
    ) {
        // Clocks jump.
        let mut settings = vec![("message.timestamp.after.max.ms", i64::MAX.to_string())];
        let is_cleaned = rng.one_in(2);
        self.is_cleaned.set(is_cleaned);
        if is_cleaned {
            settings.extend(
                [
                    ("cleanup.policy", "compact,delete"),
                    ("retention.ms", "-1"),
                    ("segment.bytes", "1024"),
                    ("min.cleanable.dirty.ratio", "0.01"),
                ]
                .map(|(name, value)| (name, value.to_owned())),
            );
        }
        let spec = TopicSpec { replicas, ..TopicSpec::durable(TOPIC, 1) };
        create_topic_with(&work, &mut client, &spec, &settings).await;
        let (posted, work, client, hosts) = (&self, &work, &client, &hosts[..]);
        let act = |role| {
            let caller = Caller { posted, work, client, hosts, rng: Rng::new(rng.next_u64()) };
            Box::pin(async move {
                match role {
                    0 => caller.consume().await,
                    1 => caller.read().await,
                    2 => caller.send_webhooks().await,
                    5 => caller.use_endpoint().await,
                    6 => caller.delete_records().await,
                    writer => caller.produce(writer).await,
                }
            })
        };
        join_all((0..6 + usize::from(is_cleaned)).map(act).collect()).await;
    }

    pub(super) fn removes_records_of(&self, topic: &str) -> bool {
        self.is_cleaned.get() && topic == TOPIC
    }

    fn note(&self, offset: i64, value: &str) {
        let earlier = self.values.borrow_mut().insert(offset, value.to_owned());
        assert!(
            earlier.as_ref().is_none_or(|it| it == value),
            "rest: {offset} has {earlier:?} and {value}"
        );
    }

    /// Notes that a reader at `next` has got the record at `offset`.
    fn note_step(&self, next: i64, offset: i64) {
        let passed = next.max(self.deleted_to.get())..offset;
        if !passed.is_empty() {
            self.note_removals();
        }
        for offset in passed {
            assert!(self.removed.borrow().contains(&offset), "rest: no replica lacks {offset}");
            self.skipped.borrow_mut().insert(offset);
        }
    }

    fn note_removals(&self) {
        for disk in self.disks.iter().filter(|_| self.is_cleaned.get()) {
            self.removed.borrow_mut().extend(disks::removed_offsets(disk, (TOPIC, 0)));
        }
    }

    pub(super) async fn audit(&self, client: &mut Client) {
        if self.values.borrow().is_empty() {
            return;
        }
        let (values, skipped) = (self.values.borrow().clone(), self.skipped.borrow().clone());
        let stored = read_from(client, self.deleted_to.get()).await;
        for (offset, value) in values.range(self.deleted_to.get()..) {
            let found = stored.get(offset);
            let is_compacted = found.is_none() && value.starts_with(REPLACEABLE);
            assert!(found == Some(value) || is_compacted, "rest: offset {offset} is lost");
        }
        let rejected = stored.values().find(|value| self.rejected.borrow().contains(*value));
        assert_eq!(rejected, None, "rest: a rejected record is stored");
        // Each replica compacts by itself, so this one may still have what a reader did not get.
        let is_replaceable = |value: &str| self.is_cleaned.get() && value.starts_with(REPLACEABLE);
        let replaceable = values.iter().chain(&stored).filter(|(_, value)| is_replaceable(value));
        let newest = replaceable.map(|(offset, _)| *offset).max();
        for offset in skipped {
            let is_gone = match stored.get(&offset) {
                Some(value) => is_replaceable(value) && Some(offset) < newest,
                None => values.get(&offset).is_none_or(|value| is_replaceable(value)),
            };
            assert!(is_gone, "rest: {offset} was skipped");
        }
        assert_eq!(
            BTreeSet::from_iter(stored.values()).len(),
            stored.len(),
            "rest: a record is stored twice"
        );
    }
}

async fn read_from(client: &mut Client, mut next: i64) -> BTreeMap<i64, String> {
    let mut values = BTreeMap::new();
    loop {
        match client.fetch(TOPIC, 0, next, 0).await {
            Ok(fetched) if next >= fetched.high_watermark => return values,
            Ok(fetched) => {
                next = fetched.next_offset;
                let records = fetched.records.iter();
                values.extend(records.map(|it| (it.offset, it.value.escape_ascii().to_string())));
            }
            Err(failure) => retry_after(client, &failure, "reading what was posted").await,
        }
    }
}

/// Polls the instance at `path`, reads `rate` bytes a second, and hangs up after `timeout`. Returns
/// the status and the body, if the whole response has arrived.
pub(super) async fn poll_with_timeout(
    reactor: &Reactor,
    (host, path): (IpAddr, &str),
    timeout: Duration,
    rate: Option<u32>,
) -> Option<(u16, Value)> {
    let stream = reactor.connect((host, 8082).into()).await.ok()?;
    let request = format!(
        "GET {path}/records HTTP/1.1\r\nHost: {host}\r\nAuthorization: {LOGIN}\r\n\
         Connection: close\r\n\r\n"
    );
    stream.write_all(vec![request.into()]).await.ok()?;
    let mut received = Vec::new();
    let reading = async {
        while let Some(chunk) = stream.read().await.ok().filter(|chunk| !chunk.is_empty()) {
            received.extend_from_slice(&chunk);
            if let Some(rate) = rate {
                reactor.sleep(Duration::from_secs(chunk.len() as u64) / rate).await;
            }
        }
    };
    _ = reactor.timeout(timeout, reading).await;
    let (head, body) = str::from_utf8(&received).ok()?.split_once("\r\n\r\n")?;
    Some((head.get(9..12)?.parse().ok()?, serde_json::from_str(body).ok()?))
}

impl Caller<'_> {
    async fn next_host(&mut self) -> IpAddr {
        self.posted.note_removals();
        pause(self.client, &mut self.rng, PAUSE_MS_MAX).await;
        self.hosts[self.rng.below(self.hosts.len() as u64) as usize]
    }

    /// Each request has a new connection, so that the HTTP client never repeats a poll.
    async fn call(&mut self, method: &str, path: &str, body: Value) -> (u16, Value) {
        let host = self.next_host().await;
        let mut browser = Browser::new(self.client.reactor(), format!("http://{host}:8082"));
        browser.headers.insert("authorization", LOGIN.into());
        browser.headers.extend([("content-type", STRINGS.into()), ("accept", STRINGS.into())]);
        let (status, response) = browser.call(method, path, &body).await;
        // A broker that lags behind does not know the topic yet.
        let is_expected = matches!(status, 0 | 200 | 204 | 404 | 409 | 429)
            || status == if path.starts_with("/webhooks/") { 503 } else { 500 }
            // A broker that is cut off refuses records at once.
            || status == 503 && method == "POST" && path.starts_with("/topics/")
            || status == 416 && self.posted.deleted_to.get() > 0;
        assert!(is_expected, "rest: {method} {path} returned {status} {response}");
        (status, response)
    }

    fn turns(&self) -> impl Iterator<Item = usize> + use<> {
        let work = self.work.clone();
        (0..REQUESTS_MAX).take_while(move |_| !work.is_stopping())
    }

    async fn produce(mut self, writer: usize) {
        for number in self.turns() {
            let kind = ["kept", REPLACEABLE][self.rng.below(2) as usize];
            let value = |index| format!("{kind}-{writer}-{number}-{index}");
            let values = Vec::from_iter((0..1 + self.rng.below(3)).map(value));
            let shared_key = (kind == REPLACEABLE).then_some(kind);
            let record =
                |value: &String| json!({ "key": shared_key.unwrap_or(value), "value": value });
            let records = Vec::from_iter(values.iter().map(record));
            let body = json!({ "records": records });
            let (_, response) = self.call("POST", &format!("/topics/{TOPIC}"), body).await;
            for (index, value) in values.iter().enumerate() {
                if let Some(offset) = response["offsets"][index]["offset"].as_i64() {
                    self.posted.note(offset, value);
                }
            }
        }
    }

    async fn send_webhooks(mut self) {
        for number in self.turns() {
            let value = json!(1000 + number);
            let path = format!("/webhooks/{TOPIC}?key={value}");
            let (_, response) = self.call("POST", &path, value.clone()).await;
            if let Some(offset) = response["offset"].as_i64() {
                self.posted.note(offset, &value.to_string());
            }
        }
    }

    async fn use_endpoint(self) {
        let Self { posted, work, client, hosts, rng } = self;
        let note = |value: &str, offset| match offset {
            Some(offset) => posted.note(offset, value),
            None => _ = posted.rejected.borrow_mut().insert(value.to_owned()),
        };
        Sender { client: client.restarted(), hosts, rng, note: &note }.run(work, TOPIC).await;
    }

    /// Deletes the older half of the known records now and then, whether or not they were read.
    async fn delete_records(mut self) {
        let mut client = self.client.restarted();
        for _ in self.turns() {
            pause(self.client, &mut self.rng, PAUSE_MS_MAX).await;
            let Posted { values, deleted_to, .. } = self.posted;
            let offset = values.borrow().keys().next_back().map_or(0, |last| last / 2);
            if offset > deleted_to.get() && self.rng.one_in(6) {
                deleted_to.set(offset);
                _ = admin::delete_records(&mut client, TOPIC, 0, offset).await;
            }
        }
    }

    async fn read(mut self) {
        let mut next = 0;
        for _ in self.turns() {
            let path = format!("/topics/{TOPIC}/partitions/0/records?offset={next}&timeout=500");
            let (status, page) = self.call("GET", &path, Value::Null).await;
            if status == 416 {
                assert!(next < self.posted.deleted_to.get(), "rest: {next} is not out of range");
                next = self.posted.deleted_to.get();
            }
            for record in page["records"].as_array().into_iter().flatten() {
                let offset = record["offset"].as_i64().expect("an offset");
                assert!(offset >= next, "rest: a read from {next} has returned {offset}");
                self.posted.note_step(next, offset);
                self.posted.note(offset, record["value"]["data"].as_str().expect("a string"));
                next = offset + 1;
            }
        }
    }

    /// Keeps its instance for as long as that exists.
    async fn consume(mut self) {
        let (mut instance, mut next) = (None, 0);
        for _ in self.turns() {
            let Some(path) = instance.take() else {
                instance = self.subscribe().await;
                continue;
            };
            // The short ones end while a response is on its way.
            let timeout_us_max = [4_000, 40_000, 1_500_000, 20_000_000][self.rng.below(4) as usize];
            let timeout = Duration::from_micros(self.rng.below(timeout_us_max));
            let target = (self.next_host().await, path.as_str());
            let records =
                match poll_with_timeout(self.client.reactor(), target, timeout, None).await {
                    Some((200, Value::Array(records))) => records,
                    Some((404, _)) => continue,
                    _ => Vec::new(),
                };
            for record in records {
                let offset = record["offset"].as_i64().expect("an offset");
                self.posted.note_step(next, offset);
                self.posted.note(offset, record["value"].as_str().expect("a string"));
                next = next.max(offset + 1);
            }
            if self.rng.one_in(2) {
                self.call("POST", &format!("{path}/offsets"), Value::Null).await;
            }
            instance = Some(path);
        }
    }

    /// Returns the path of a new instance.
    async fn subscribe(&mut self) -> Option<String> {
        let options = json!({
            "format": "string", "auto.offset.reset": "earliest",
            "auto.commit.enable": self.rng.one_in(2),
        });
        let (_, created) = self.call("POST", "/consumers/callers", options).await;
        let path = format!("/consumers/callers/instances/{}", created["instance_id"].as_str()?);
        let (status, _) =
            self.call("POST", &format!("{path}/subscription"), json!({ "topics": [TOPIC] })).await;
        (status == 204).then_some(path)
    }
}
