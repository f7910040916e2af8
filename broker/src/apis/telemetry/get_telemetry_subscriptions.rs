//! GetTelemetrySubscriptions (KIP-714): tells a client which of its metrics it shall push.

use ringlane_batch::Codec;
use ringlane_wire::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use ringlane_wire::{ErrorCode, Uuid};

use super::client_metrics;
use crate::apis::{Handled, Request};

/// From the best to the worst.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

pub(crate) async fn handle(request: Request) -> Handled {
    let message: GetTelemetrySubscriptionsRequest = request.decode()?;
    let reactor = &request.shard.reactor;
    let client_instance_id = match message.client_instance_id.is_zero() {
        true => {
            let halves = [reactor.random_u64(), reactor.random_u64()];
            Uuid((u128::from(halves[0]) << 64 | u128::from(halves[1])).to_be_bytes())
        }
        false => message.client_instance_id,
    };
    let wanted = client_metrics::wanted(&request, client_instance_id);
    let subscribed = wanted.clone();
    let asked =
        client_metrics::at_home(&request, client_instance_id, move |all, client_id, now| {
            all.ask(client_instance_id, client_id, &subscribed, now)
        })
        .await;
    if let Err(refused) = asked {
        let error_code = client_metrics::code(refused);
        return request
            .answer(&GetTelemetrySubscriptionsResponse { error_code, ..Default::default() });
    }
    request.answer(&GetTelemetrySubscriptionsResponse {
        error_code: ErrorCode::NONE,
        client_instance_id,
        subscription_id: wanted.id,
        accepted_compression_types: CODECS.iter().map(|codec| codec.id().cast_signed()).collect(),
        push_interval_ms: i32::try_from(wanted.interval.as_millis()).unwrap_or(i32::MAX),
        telemetry_max_bytes: request.shard.config.telemetry_max_bytes,
        // The page for Prometheus shows sums since the client's start.
        delta_temporality: false,
        requested_metrics: wanted.metrics.iter().map(String::as_str).collect(),
        ..Default::default()
    })
}
