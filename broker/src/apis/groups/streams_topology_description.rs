//! StreamsGroupTopologyDescriptionUpdate (KIP-1331). Kafka stores processor graphs only through a
//! Java plugin. Like a broker without one, Ringlane never asks for a graph, and rejects any.

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use crate::apis::{Handled, Request};
use crate::security::{Operation, Resource};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: StreamsGroupTopologyDescriptionUpdateRequest = request.decode()?;
    let (error_code, text) = match request
        .require(Operation::Read, Resource::group(message.group_id))
    {
        Ok(()) => (ErrorCode::UNSUPPORTED_VERSION, "This broker stores no topology descriptions."),
        Err(code) => (code, code.message()),
    };
    request.answer(&StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: 0,
        error_code,
        error_message: Some(text),
    })
}
