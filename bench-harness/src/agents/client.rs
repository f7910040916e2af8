//! The coordinator's side of the protocol.

use std::rc::Rc;
use std::time::Duration;

use ringlane_http::http::{self, Method, header};
use ringlane_http::{Client, ClientConfig};
use ringlane_reactor::{Instant, Queue, Reactor};
use serde::de::DeserializeOwned;

use super::load::{Load, json};
use super::protocol::{Status, Token};
use crate::generator::{Ending, Streams};

/// An agent that is silent for this long is lost.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The result of an hour is far smaller.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// The connection to one agent.
pub(super) struct Link {
    pub(super) address: String,
    authorization: String,
    client: Client,
}

impl Link {
    pub(super) fn new(reactor: &Reactor, address: &str, token: &Token) -> Self {
        Self::with_timeout(reactor, address, token, SILENCE_MAX)
    }

    /// For requests whose answers take up to `timeout`.
    pub(super) fn with_timeout(
        reactor: &Reactor,
        address: &str,
        token: &Token,
        timeout: Duration,
    ) -> Self {
        let config = ClientConfig {
            stall_timeout: Some(timeout),
            body_bytes_max: RESPONSE_BYTES_MAX,
            queue: Queue::Client,
            ..ClientConfig::default()
        };
        let client = Client::new(reactor, config);
        Self { address: address.to_owned(), authorization: token.header(), client }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        self.parse(&self.send(Method::GET, path, Vec::new()).await?)
    }

    pub(super) async fn put<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl serde::Serialize,
    ) -> Result<T, String> {
        self.parse(&self.send(Method::PUT, path, json(body)).await?)
    }

    fn parse<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, String> {
        serde_json::from_slice(body)
            .map_err(|error| format!("{} is not an agent of this version: {error}", self.address))
    }

    async fn send(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let address = &self.address;
        let request = http::Request::builder()
            .method(method)
            .uri(format!("http://{address}/v1/{path}"))
            .header(header::AUTHORIZATION, &self.authorization)
            .body(body.into())
            .map_err(|_| format!("the agent address {address:?} is not HOST:PORT"))?;
        let response = self.client.send(request).await.map_err(|error| {
            format!("agent {address} does not answer ({error}): is `ringlane-bench agent` running?")
        })?;
        if response.status().is_success() {
            return Ok(response.body().to_vec());
        }
        let text = String::from_utf8_lossy(response.body());
        let text: String = text.chars().filter(|c| !c.is_control()).take(500).collect();
        Err(format!("agent {address}: {text}"))
    }
}

/// One generator of a run.
pub(super) enum Generator {
    /// In this process.
    Local(Rc<Load>),
    /// On an agent, with the path of its load.
    Remote(Link, String),
}

/// What a coordinator asks of a generator.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Poll,
    /// At this time on the generator's clock, or else after a fixed delay.
    Start(Option<Instant>),
    /// Without an ending, as an interruption.
    Stop(Option<Ending>),
}

impl Generator {
    pub(super) fn address(&self) -> Option<&str> {
        match self {
            Self::Local(_) => None,
            Self::Remote(link, _) => Some(&link.address),
        }
    }

    pub(super) async fn ask(&self, action: Action) -> Result<Status, String> {
        match (self, action) {
            (Self::Remote(link, path), Action::Poll) => link.get(path).await,
            (Self::Remote(link, path), Action::Start(start)) => {
                link.put(&format!("{path}/start"), &start.map(Instant::as_nanos)).await
            }
            (Self::Remote(link, path), Action::Stop(ending)) => {
                link.put(&format!("{path}/stop"), &ending).await
            }
            (Self::Local(load), _) => {
                match action {
                    Action::Poll => {}
                    Action::Start(start) => load.start(start).await,
                    Action::Stop(ending) => load.stop(ending).await,
                }
                Ok(load.status())
            }
        }
    }

    /// A `Result<Measured, String>` as JSON.
    pub(super) async fn result(&self) -> Result<Vec<u8>, String> {
        match self {
            Self::Local(load) => Ok(load.end().ok_or("the load is still running")?.result.clone()),
            Self::Remote(link, path) => {
                link.send(Method::GET, &format!("{path}/result"), Vec::new()).await
            }
        }
    }

    /// What it has sent and read of shared topics. `None` if it has not run, or cannot be asked.
    pub(super) async fn streams(&self) -> Option<Streams> {
        let Self::Remote(link, path) = self else { return None };
        link.get(&format!("{path}/streams")).await.ok()?
    }
}
