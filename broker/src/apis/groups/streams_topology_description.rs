//! StreamsGroupTopologyDescriptionUpdate (KIP-1331). Kafka stores processor graphs only through a
//! Java plugin. Like a broker without one, Ringlane never asks for a graph, and rejects any.

use ringlane_acl::{Operation, Resource};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use crate::apis::{Handled, Request};

/// Kafka's words. Ringlane loads no such plugin.
const NOT_STORED: &str = "The broker has no streams group topology description plugin configured.";

pub(crate) async fn handle(request: Request) -> Handled {
    let message: StreamsGroupTopologyDescriptionUpdateRequest = request.decode()?;
    let (error_code, text) =
        match request.require(Operation::Read, Resource::group(message.group_id)) {
            Ok(()) => (ErrorCode::UNSUPPORTED_VERSION, NOT_STORED),
            Err(code) => (code, code.message()),
        };
    request.answer(&StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: 0,
        error_code,
        error_message: Some(text),
    })
}
