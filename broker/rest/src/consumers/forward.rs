//! A request to a consumer instance as a value, and how it reaches another broker.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::time::Duration;

use ringlane_client::manage::{self, Call};
use ringlane_client::{ClientConfig, Connection};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ManageRequest;
use serde::{Deserialize, Serialize};

use crate::error::{self, Error, Result};
use crate::service::Service;

/// A little less than the server's time for a request.
const CALL_TIMEOUT: Duration = Duration::from_secs(55);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const IDLE_CONNECTIONS_MAX: usize = 32;

/// What a request asks of an instance.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub(crate) id: u64,
    /// Whether it only says that the caller of the poll with this id has gone.
    pub(crate) abandons: bool,
    /// Where the request came from.
    pub(crate) address: SocketAddr,
    pub(crate) method: String,
    /// What follows the instance's name.
    pub(crate) path: String,
    pub(crate) timeout_ms: Option<i64>,
    pub(crate) max_bytes: Option<i64>,
    /// The media types of formats that it accepts.
    pub(crate) formats: Vec<String>,
    pub(crate) body: String,
}

/// The response of a consumer instance.
#[derive(Serialize, Deserialize)]
pub struct Reply {
    pub(crate) status: u16,
    /// That of the records in the body, if it has any.
    pub(crate) media_type: Option<String>,
    pub(crate) body: String,
}

/// The call with which a broker passes a request on to the one that has the consumer instance. Its
/// response is `None` if that does not have it.
#[derive(Serialize, Deserialize)]
pub struct Forwarded {
    pub(super) principal: String,
    pub(super) group: String,
    pub(super) name: String,
    /// Without one, it only asks whether the instance is there.
    pub(super) operation: Option<Operation>,
}

impl Call for Forwarded {
    const NAME: &str = "rest.consumer";
    type Response = Option<Reply>;
}

impl Forwarded {
    pub(super) fn new(key: &(String, String, String), operation: Option<Operation>) -> Self {
        let (principal, group, name) = key.clone();
        Self { principal, group, name, operation }
    }
}

impl Reply {
    pub(super) fn empty() -> Self {
        Self { status: 204, media_type: None, body: String::new() }
    }

    pub(super) fn json(body: impl ToString) -> Self {
        Self { status: 200, media_type: None, body: body.to_string() }
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self { status: error.status(), ..Self::json(error.to_json()) }
    }
}

/// Connections to other brokers. Each call has its own, because a poll would hold up the next.
#[derive(Default)]
pub(super) struct Peers(RefCell<Vec<Connection>>);

impl Peers {
    pub(super) async fn call(
        &self,
        service: &Service,
        address: &str,
        call: &Forwarded,
    ) -> Result<Option<Reply>> {
        let timeout = if call.operation.is_some() { CALL_TIMEOUT } else { SEARCH_TIMEOUT };
        let unreachable = |cause: &dyn ToString| {
            Error::new(
                error::RETRIABLE,
                format!("The instance's broker does not respond: {}", cause.to_string()),
            )
        };
        let dialer = service.host.node_dialer().map_err(|error| unreachable(&error))?;
        let exchange = async {
            let config = ClientConfig {
                client_id: "ringlane-rest".to_owned(),
                connect_timeout: SEARCH_TIMEOUT,
                request_timeout: CALL_TIMEOUT,
                ..ClientConfig::new([address])
            };
            let connection = match self.take_idle(address) {
                Some(connection) => connection,
                None => Connection::open_with(&service.reactor, address, &config, &dialer).await?,
            };
            let answer = connection
                .call(&ManageRequest { name: Forwarded::NAME, body: &manage::encode(call)? })
                .await?;
            let mut idle = self.0.borrow_mut();
            idle.insert(0, connection);
            idle.truncate(IDLE_CONNECTIONS_MAX);
            manage::decode::<Forwarded>(&answer)
        };
        match service.reactor.timeout(timeout, Box::pin(exchange)).await {
            Ok(Ok(reply)) => Ok(reply),
            // An older release has no instances.
            Ok(Err(error)) if error.code() == Some(ErrorCode::UNSUPPORTED_VERSION) => Ok(None),
            Ok(Err(error)) => Err(unreachable(&error)),
            Err(_) => Err(unreachable(&format!("no response within {timeout:?}"))),
        }
    }

    fn take_idle(&self, address: &str) -> Option<Connection> {
        let mut idle = self.0.borrow_mut();
        idle.retain(|connection| !connection.is_closed());
        let index = idle.iter().position(|connection| **connection.address() == *address)?;
        Some(idle.remove(index))
    }
}
