//! The cluster as a whole: health and load, moves, mirrors, tiering and transactions.

use futures_util::future::{join_all, join3};
use futures_util::stream::{self, StreamExt};
use ringlane_client::health::{self, Fault, FaultKind};
use ringlane_client::{balance, manage, mirror, remote, transactions};
use serde::Serialize;

use crate::context::{Context, Reply};
use crate::json::Json;
use crate::monitor::{DescribeHealth, Health, Sample, TakeSample};

/// The list of transactions has the age and the partitions of so many open ones.
const DESCRIBED_MAX: usize = 200;
const CONCURRENT_DESCRIPTIONS: usize = 8;

#[derive(Serialize)]
struct Overview {
    health: Health,
    /// What `ringlane cluster status --check` fails for.
    faults: Vec<Fault>,
    /// One for each broker that is not fenced.
    reports: Vec<Report>,
}

#[derive(Serialize)]
struct Report {
    id: i32,
    error: Option<String>,
    sample: Option<Sample>,
}

pub(super) async fn overview(context: Context) -> Reply {
    let client = &context.client;
    let health = manage::call(client, &DescribeHealth::default()).await?;
    client.refresh(&[]).await?;
    let live = Vec::from_iter(health.brokers.iter().filter(|it| !it.is_fenced).map(|it| it.id));
    let reports = join_all(live.iter().map(|id| report(&context, *id)));
    let tiering = remote::status_of(client, live.clone());
    let (reports, faults, tiering) = join3(reports, health::faults(client), tiering).await;
    let mut faults = faults?;
    let tiering = tiering.map(|status| status.faults()).unwrap_or_default();
    faults.extend(tiering.into_iter().map(|text| Fault::new(FaultKind::Other, None, text)));
    Ok(Json::of(&Overview { health, faults, reports }))
}

async fn report(context: &Context, id: i32) -> Report {
    let sample = context.part(manage::call_node(&context.client, id, &TakeSample {})).await;
    Report { id, error: sample.as_ref().err().map(ToString::to_string), sample: sample.ok() }
}

pub(super) async fn moves(context: Context) -> Reply {
    Ok(Json::of(&balance::status(&context.client).await?))
}

pub(super) async fn plan(context: Context) -> Reply {
    Ok(Json::of(&balance::plan(&context.client, context.body()?).await?))
}

pub(super) async fn change(context: Context) -> Reply {
    balance::change(&context.client, context.body()?).await?;
    Ok(Json::done())
}

pub(super) async fn mirrors(context: Context) -> Reply {
    Ok(Json::of(&mirror::status(&context.client).await?))
}

pub(super) async fn tiering(context: Context) -> Reply {
    Ok(Json::of(&remote::status(&context.client).await?))
}

#[derive(Serialize)]
struct Transaction {
    #[serde(flatten)]
    listing: transactions::Listing,
    open_ms: Option<i64>,
    partitions: Vec<(String, i32)>,
}

pub(super) async fn transactions(context: Context) -> Reply {
    let client = &context.client;
    let row = |listing| Transaction { listing, open_ms: None, partitions: Vec::new() };
    let mut rows = Vec::from_iter(transactions::list(client).await?.into_iter().map(row));
    let is_open = |state: &str| state == "Ongoing" || state.starts_with("Prepare");
    let open = rows.iter_mut().filter(|row| is_open(&row.listing.state)).take(DESCRIBED_MAX);
    let describe = async |row: &mut Transaction| {
        if let Ok(found) = transactions::describe(client, &row.listing.transactional_id).await {
            let now_ms = client.reactor().wall_clock_ms();
            row.open_ms = found.start_time_ms.map(|start_ms| (now_ms - start_ms).max(0));
            row.partitions = found.partitions;
        }
    };
    let described = stream::iter(open).map(describe).buffered(CONCURRENT_DESCRIPTIONS);
    _ = context.part(async { Ok(described.count().await) }).await;
    Ok(Json::of(&rows))
}

pub(super) async fn transaction(context: Context) -> Reply {
    Ok(Json::of(&transactions::describe(&context.client, context.text("id")?).await?))
}
