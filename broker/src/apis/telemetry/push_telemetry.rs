//! PushTelemetry (KIP-714): takes a client's own metrics, for the page that Prometheus reads.

use ringlane_client_metrics::{PushError, read_matching};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{PushTelemetryRequest, PushTelemetryResponse};

use super::client_metrics;
use crate::apis::{Handled, Request};

/// A push may decompress to so many times `telemetry.max.bytes`.
const EXPANSION_MAX: usize = 16;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: PushTelemetryRequest = request.decode()?;
    let error_code = push(&request, &message).await.err().unwrap_or(ErrorCode::NONE);
    request.answer(&PushTelemetryResponse { error_code, ..Default::default() })
}

async fn push(request: &Request, message: &PushTelemetryRequest<'_>) -> Result<(), ErrorCode> {
    let id = message.client_instance_id;
    if id.is_zero() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let wanted = client_metrics::wanted(request, id);
    let bytes_max = request.shard.config.telemetry_max_bytes.unsigned_abs() as usize;
    let which = (message.subscription_id, message.terminating);
    let (codec, pushed) = (message.compression_type, request.share(message.metrics));
    client_metrics::at_home(request, id, move |instances, client_id, now| {
        instances.begin_push(id, client_id, &wanted, which, now).map_err(client_metrics::code)?;
        if pushed.len() > bytes_max {
            return Err(ErrorCode::TELEMETRY_TOO_LARGE);
        }
        let is_wanted = |name: &str| wanted.includes(name);
        let values = read_matching(codec, &pushed, bytes_max * EXPANSION_MAX, is_wanted);
        let values = values.map_err(|error| match error {
            PushError::UnknownCodec => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            PushError::Malformed => ErrorCode::INVALID_RECORD,
            PushError::TooLarge => ErrorCode::TELEMETRY_TOO_LARGE,
        })?;
        instances.push(id, values);
        Ok(())
    })
    .await
}
