//! Callers of the REST proxy that send each request to any broker, as a load balancer would.
//!
//! Invariants: a record that got an offset stays at that offset, and no record is stored twice. A
//! read returns what the log has. A group skips no record, whether it commits by hand or
//! automatically, also if its polls are abandoned and their responses are slow or lost.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Reactor, Rng, join_all};
use serde_json::{Value, json};

use super::Brokers;
use super::browser::Browser;
use super::queues::read_all;
use super::secured::Security;
use crate::client::{Client, TopicSpec};
use crate::workload::{Work, create_topic_with, pause};

const TOPIC: &str = "posted";
const STRINGS: &str = "application/vnd.kafka.string.v2+json";
/// Of each caller. It keeps one run short.
const REQUESTS_MAX: usize = 40;
const PAUSE_MS_MAX: u64 = 1_000;
/// client:tulip, for the secured seeds.
const LOGIN: &str = "Basic Y2xpZW50OnR1bGlw";

fn rng_of(seed: u64) -> Rng {
    Rng::new(seed ^ 0x7265_7374_0000_0000)
}

/// One seed in five has the workload, if its callers can log in with a password.
pub(super) fn is_drawn(seed: u64) -> bool {
    rng_of(seed).one_in(5) && Security::of_seed(seed).is_none_or(|it| it.brokers.has_sasl())
}

/// The values that were acknowledged or read, by their offsets.
#[derive(Clone, Default)]
pub(super) struct Posted(Rc<RefCell<BTreeMap<i64, String>>>);

struct Caller<'a> {
    posted: &'a Posted,
    work: &'a Work,
    client: &'a Client,
    hosts: &'a [IpAddr],
    rng: Rng,
}

impl Posted {
    pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) -> Self {
        let (posted, seed) = (Self::default(), brokers.simulation.seed());
        if is_drawn(seed) {
            tracing::info!("starting the REST proxy");
            brokers.set("ringlane.rest.listener=0.0.0.0:8082");
            let hosts = Vec::from_iter(brokers.members.iter().map(|member| member.address.ip()));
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
        let settings = [("message.timestamp.after.max.ms", i64::MAX.to_string())];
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
                    writer => caller.produce(writer).await,
                }
            })
        };
        join_all((0..5).map(act).collect()).await;
    }

    fn note(&self, offset: i64, value: &str) {
        let earlier = self.0.borrow_mut().insert(offset, value.to_owned());
        assert!(
            earlier.as_ref().is_none_or(|it| it == value),
            "rest: {offset} has {earlier:?} and {value}"
        );
    }

    pub(super) async fn audit(&self, client: &mut Client) {
        if self.0.borrow().is_empty() {
            return;
        }
        let stored = read_all(client, TOPIC).await;
        for (offset, value) in &*self.0.borrow() {
            assert_eq!(stored.get(*offset as usize), Some(value), "rest: offset {offset} is lost");
        }
        assert_eq!(
            BTreeSet::from_iter(&stored).len(),
            stored.len(),
            "rest: a record is stored twice"
        );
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
        let is_expected = matches!(status, 0 | 200 | 204 | 404 | 409 | 429 | 500);
        assert!(is_expected, "rest: {method} {path} returned {status} {response}");
        (status, response)
    }

    fn turns(&self) -> impl Iterator<Item = usize> + use<> {
        let work = self.work.clone();
        (0..REQUESTS_MAX).take_while(move |_| !work.is_stopping())
    }

    async fn produce(mut self, writer: usize) {
        for number in self.turns() {
            let value = |index| format!("{writer}-{number}-{index}");
            let values = Vec::from_iter((0..1 + self.rng.below(3)).map(value));
            let records = Vec::from_iter(values.iter().map(|value| json!({ "value": value })));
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
            let (_, response) =
                self.call("POST", &format!("/webhooks/{TOPIC}"), value.clone()).await;
            if let Some(offset) = response["offset"].as_i64() {
                self.posted.note(offset, &value.to_string());
            }
        }
    }

    async fn read(mut self) {
        let mut next = 0;
        for _ in self.turns() {
            let path = format!("/topics/{TOPIC}/partitions/0/records?offset={next}&timeout=500");
            let (_, page) = self.call("GET", &path, Value::Null).await;
            for record in page["records"].as_array().into_iter().flatten() {
                assert_eq!(record["offset"], next, "rest: a read has skipped a record");
                self.posted.note(next, record["value"]["data"].as_str().expect("a string"));
                next += 1;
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
                assert!(offset <= next, "rest: the group has skipped from {next} to {offset}");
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
