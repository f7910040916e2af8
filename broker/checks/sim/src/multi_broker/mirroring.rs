//! A second cluster in the same simulation, and an operator who mirrors between the two.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_batch::Record;
use ringlane_client::manage::Call;
use ringlane_client::mirror::{Audit, Promote, Promotion, Spec, Verify, VerifyGroups};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ManageRequest;

use super::{Brokers, Member, settings};
use crate::client::{Client, Elections, Failure, Isolation, bootstrap_name, decode};
use crate::credentials;
use crate::workload::retry_after;

/// How long anything may take once no fault is in its way.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// The cluster that [`Brokers`] does not stand for at the moment.
pub(super) struct Site {
    members: Vec<Member>,
    settings: Vec<String>,
    elections: Elections,
}

impl Site {
    /// Adds the hosts of a cluster that has not started. Their addresses end in 101 and up.
    pub(super) fn new(brokers: &mut Brokers, count: i32, shards: u16) -> Self {
        let member = |node| Member::new(&mut brokers.simulation, Some(100 + node), shards);
        let settings = settings(count).into_iter().map(|it| it.replace("@10.0.0.", "@10.0.0.10"));
        let members = (1..=count).map(member).collect();
        Self { members, settings: settings.collect(), elections: Elections::default() }
    }

    /// Makes `brokers` stand for this cluster, and this for the other.
    pub(super) fn swap(&mut self, brokers: &mut Brokers) {
        std::mem::swap(&mut self.members, &mut brokers.members);
        std::mem::swap(&mut self.settings, &mut brokers.settings);
        std::mem::swap(&mut self.elections, &mut brokers.elections);
    }

    pub(super) fn visit<T>(
        &mut self,
        brokers: &mut Brokers,
        act: impl FnOnce(&mut Brokers) -> T,
    ) -> T {
        self.swap(brokers);
        let result = act(brokers);
        self.swap(brokers);
        result
    }

    /// Holds or releases everything that the two clusters send each other.
    pub(super) fn set_connected(&self, brokers: &mut Brokers, is_connected: bool) {
        for (a, b) in self.members.iter().flat_map(|a| brokers.members.iter().map(move |b| (a, b)))
        {
            if is_connected {
                brokers.simulation.heal(a.host, b.host);
            } else {
                brokers.simulation.partition(a.host, b.host);
            }
        }
    }
}

/// Returns the spec of a mirror of all topics of `source`.
pub(super) fn spec_of(source: &Brokers) -> Spec {
    let (mut spec, port) = (Spec::default(), source.members[0].address.port());
    let address = |(index, member): (usize, &Member)| match member.name {
        Some(_) => format!("{}:{port}", bootstrap_name(index)),
        None => member.address.to_string(),
    };
    spec.source = source.members.iter().enumerate().map(address).collect();
    let properties = credentials::client_properties(port);
    let pairs = properties.keys().filter_map(|key| Some((key.into(), properties.get(key)?.into())));
    spec.credentials.0 = pairs.collect();
    spec
}

/// Repeats a call while its error is retriable. Returns the code and message of any other.
pub(super) async fn call<C: Call>(
    client: &mut Client,
    call: &C,
) -> Result<C::Response, (ErrorCode, String)> {
    let body = serde_json::to_vec(call).expect("a call has a JSON form");
    let deadline = client.reactor().now() + PATIENCE;
    loop {
        if let Ok(frame) = client.ask(&ManageRequest { name: C::NAME, body: &body }).await {
            assert!(!frame.windows(5).any(|it| it == b"tulip"), "mirror: a password is shown");
            let response = decode::<ManageRequest<'_>>(&frame);
            let (code, message) = (response.error_code, response.error_message.unwrap_or_default());
            if code.is_none() {
                return Ok(serde_json::from_slice(response.body).expect("a response decodes"));
            }
            if !code.is_retriable() || client.reactor().now() >= deadline {
                return Err((code, message.to_owned()));
            }
        }
        client.back_off().await;
    }
}

/// Returns the result, or the progress after `limit`.
pub(super) async fn promote(client: &mut Client, promote: &Promote, limit: Duration) -> Promotion {
    let deadline = client.reactor().now() + limit;
    loop {
        let promotion = call(client, promote).await.expect("mirror: the promotion is valid");
        if promotion.is_done || client.reactor().now() >= deadline {
            return promotion;
        }
    }
}

pub(super) async fn verify(client: &mut Client, topic: &str) -> Audit {
    let (topic, token) = (topic.to_owned(), client.reactor().random_u64());
    let verify = Verify { topic, partition: 0, window_ms: 1000, token };
    loop {
        if let Some(audit) = call(client, &verify).await.expect("mirror: both sides are readable") {
            return audit;
        }
    }
}

/// Returns in what the groups of a mirror differ from the source's.
pub(super) async fn verify_groups(client: &mut Client, name: &str) -> Vec<String> {
    let (name, token) = (name.to_owned(), client.reactor().random_u64());
    let verify = VerifyGroups { name, topics: Vec::new(), token };
    loop {
        if let Some(audit) = call(client, &verify).await.expect("mirror: the groups are readable") {
            return audit.differences;
        }
    }
}

/// Repeats `ask` while its error is retriable.
pub(super) async fn persist<T>(
    client: &mut Client,
    mut ask: impl AsyncFnMut(&mut Client) -> Result<T, Failure>,
) -> T {
    let deadline = client.reactor().now() + PATIENCE;
    loop {
        let failure = match ask(client).await {
            Ok(value) => return value,
            Err(failure) => failure,
        };
        assert!(client.reactor().now() < deadline, "bounded: mirror: {failure}");
        retry_after(client, &failure, "using a mirror").await;
    }
}

/// What a `read_committed` consumer finds in partition 0.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Contents {
    pub(super) start: i64,
    /// Timestamps and values by offset, without what compaction may remove.
    pub(super) records: BTreeMap<i64, (i64, String)>,
}

impl Contents {
    /// Drops the records before `start`.
    pub(super) fn trim(&mut self, start: i64) {
        self.start = self.start.max(start);
        self.records = self.records.split_off(&start);
    }
}

pub(super) async fn contents(client: &mut Client, topic: &str) -> Contents {
    persist(client, async |client| read(client, topic).await).await
}

async fn read(client: &mut Client, topic: &str) -> Result<Contents, Failure> {
    // Fails until a new leader shows all that its predecessor did.
    client.end_offset(topic, 0).await?;
    let start = client.start_offset(topic, 0).await?;
    let (mut next, mut records, mut latest) = (start, BTreeMap::new(), BTreeMap::new());
    loop {
        let visit = |Record { offset, timestamp, key, value, .. }: Record<'_>| {
            if let Some(replaced) = key.and_then(|key| latest.insert(key.to_vec(), offset.0)) {
                records.remove(&replaced);
            }
            let value = value.map(|value| String::from_utf8_lossy(value).into_owned());
            records.extend(value.map(|value| (offset.0, (timestamp.0, value))));
        };
        let fetched =
            client.fetch_each(Isolation::ReadCommitted, (topic, 0), next, 0, visit).await?;
        if std::mem::replace(&mut next, fetched.next_offset) == next {
            // A fetch also returns nothing when the remote store is slow.
            return match next >= fetched.last_stable_offset {
                true => Ok(Contents { start, records }),
                false => Err(Failure::Code(ErrorCode::REQUEST_TIMED_OUT)),
            };
        }
    }
}
