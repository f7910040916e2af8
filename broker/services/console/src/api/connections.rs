//! Lists the clients' connections, and closes one.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::Duration;

use ringlane_client::open_connections::{
    CloseConnections, Filter, ListConnections, OpenConnection,
};
use ringlane_client::{NodeId, manage};
use serde::Serialize;

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;

const ROWS_MAX: usize = 1000;
const BROKER_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Serialize)]
struct Listing {
    /// Those that took the most CPU time.
    rows: Vec<Row>,
    total: usize,
    missing: Vec<(NodeId, String)>,
}

#[derive(Serialize)]
struct Row {
    broker: NodeId,
    #[serde(flatten)]
    connection: OpenConnection,
}

pub(super) async fn list(context: Context) -> Reply {
    let given = |name| context.query.get(name).filter(|it| !it.is_empty()).map(str::to_owned);
    let call =
        ListConnections(Filter { user: given("user"), topic: given("topic"), ..Filter::default() });
    let all = manage::call_brokers(&context.client, BROKER_TIMEOUT, &call).await?;
    let missing = all.failed.iter().map(|(id, error)| (*id, error.to_string())).collect();
    let (responses, reactor) = (all.responses, context.client.reactor());
    let encode = move || {
        let rows = responses.into_iter().flat_map(|(broker, connections)| {
            connections.into_iter().map(move |connection| Row { broker, connection })
        });
        let mut rows = Vec::from_iter(rows);
        let total = rows.len();
        rows.sort_by_key(|row| Reverse(row.connection.cpu_us));
        rows.truncate(ROWS_MAX);
        Json::of(&Listing { rows, total, missing })
    };
    reactor.compute(encode).await.map_err(ApiError::unavailable)
}

pub(super) async fn close(context: Context) -> Reply {
    let address: SocketAddr = context.text("address")?.parse().map_err(ApiError::invalid)?;
    let (host, port) = (Some(address.ip()), Some(address.port()));
    // Another client may have got the port since the page was loaded.
    let user = Some(context.text("user")?.to_owned());
    let call = CloseConnections(Filter { host, port, user, ..Filter::default() });
    context.client.refresh(&[]).await?;
    match manage::call_node(&context.client, context.number("broker")?, &call).await?.len() {
        0 => Err(ApiError::invalid("This connection is no longer open.")),
        _ => Ok(Json::done()),
    }
}
