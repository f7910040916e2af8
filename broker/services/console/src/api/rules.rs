//! The rules for topics, with what their prefixes have reserved.

use ringlane_client::manage;
use ringlane_client::rules::{
    DescribeReservations, ListRules, Reservation, Rule, TOTAL_BYTES, TOTAL_PARTITIONS,
};
use serde::Serialize;

use crate::context::{Context, Reply};
use crate::json::Json;

#[derive(Serialize)]
struct Row {
    bounds: String,
    partitions_max: Option<u64>,
    bytes_max: Option<u64>,
    reserved: Reservation,
    prefix: String,
}

pub(super) async fn list(context: Context) -> Reply {
    let rules = manage::call(&context.client, &ListRules {}).await?;
    let call =
        DescribeReservations { prefixes: rules.iter().map(|it| it.prefix.clone()).collect() };
    let reservations = manage::call(&context.client, &call).await?;
    let row = |(rule, reserved): (Rule, _)| Row {
        bounds: rule.to_string(),
        partitions_max: rule.budget(TOTAL_PARTITIONS),
        bytes_max: rule.budget(TOTAL_BYTES),
        reserved,
        prefix: rule.prefix,
    };
    Ok(Json::of(&Vec::from_iter(rules.into_iter().zip(reservations).map(row))))
}
