//! Re-authentication of an open connection (KIP-368), and the errors of TLS and SASL.

use std::io;
use std::rc::Rc;

use bytes::Bytes;
use ringlane_reactor::{Instant, oneshot};
use ringlane_transport::{Error as TransportError, LOGIN_CORRELATION_ID};
use ringlane_wire::ApiKey;

use super::{Shared, ThrottleField, Waiting, split_address};
use crate::error::{Error, ErrorResponse};

/// Renews the SASL session, and returns when that is due again. Only the writer may call this,
/// because no other request may leave during a login.
pub(super) async fn reauthenticate(shared: &Shared) -> Result<Option<Instant>, Error> {
    let (host, _) = split_address(&shared.address)?;
    let send = async |request| exchange(shared, request).await;
    shared.dialer.log_in(&shared.reactor, host, send).await.map_err(|error| match error {
        TransportError::Io(error) => shared.ended(&format!("re-authentication failed: {error}")),
        error => convert(&shared.address, error),
    })
}

async fn exchange(shared: &Shared, request: Vec<Bytes>) -> io::Result<Bytes> {
    let (answer, response) = oneshot();
    {
        let mut state = shared.state.borrow_mut();
        // The response follows those of earlier requests, which may be late by design.
        let earlier = state.waiting.values().map(|waiting| waiting.deadline).max();
        let timeout = shared.request_timeout;
        let deadline = (shared.reactor.now() + timeout).max(earlier.unwrap_or_default());
        let waiting = Waiting {
            api_key: ApiKey::SaslAuthenticate,
            deadline,
            timeout,
            limit: None,
            throttle_field: ThrottleField::Absent,
            answer,
        };
        state.waiting.insert(LOGIN_CORRELATION_ID, waiting);
    }
    shared.earlier_deadline.notify_all();
    shared.stream.write_all(request).await?;
    response.await.ok_or_else(|| io::ErrorKind::ConnectionAborted.into())
}

/// As in Kafka's clients, a rejected certificate or login is not retried.
pub(super) fn convert(address: &Rc<str>, error: TransportError) -> Error {
    let address = address.clone();
    match error {
        TransportError::Io(error) => match error.downcast() {
            Ok(inner) => convert(&address, inner),
            Err(error) => Error::Connect { address, reason: error.to_string() },
        },
        TransportError::Login { code, reason } => {
            let (api_key, subject) = (ApiKey::SaslAuthenticate, String::new());
            Error::Refused(ErrorResponse { address, api_key, subject, code, message: Some(reason) })
        }
        error => Error::Protocol { address, reason: error.to_string() },
    }
}
