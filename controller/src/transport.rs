//! The way to other controllers. The broker owns sockets and provides it; the controller only sees bytes.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::image::Endpoint;

/// An answer that is still on its way.
pub type ResponseFuture = Pin<Box<dyn Future<Output = Result<Vec<u8>, CallError>>>>;

/// Which connection a message takes: a long one must not hold up a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Lane {
    /// Entries of the Raft log, and commands.
    Log,
    /// Heartbeats, votes and questions: short, and urgent.
    Control,
    /// Snapshots.
    Snapshot,
}

/// Sends messages to other controllers.
///
/// Contract: messages of one lane to one address arrive in the order of the calls. An answer comes
/// within `timeout`, or an error does. What [`crate::Controller::answer`] gives for the bytes over
/// there is the answer.
pub trait Transport {
    /// Sends `message` to the controller at `endpoint`.
    fn call(
        &self,
        endpoint: &Endpoint,
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture;

    /// Like [`Transport::call`], to the node with that `node.id`. The message may take a
    /// connection that this node has opened.
    fn call_node(
        &self,
        (_node, endpoint): (i32, &Endpoint),
        lane: Lane,
        message: Vec<u8>,
        timeout: Duration,
    ) -> ResponseFuture {
        self.call(endpoint, lane, message, timeout)
    }
}

/// Stands for a connection that another node has opened. The connection counts as open while the
/// value from [`Connection::open`] lives.
#[derive(Clone, Debug)]
pub struct Connection(Weak<()>);

impl Connection {
    /// Returns a new one, after the value that keeps it open.
    pub fn open() -> (impl Sized, Self) {
        let open = Arc::new(());
        let connection = Self(Arc::downgrade(&open));
        (open, connection)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }
}

/// Why there is no answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CallError {
    /// Nothing was sent: there is no connection.
    Unreachable(String),
    /// The message was sent, and may have been taken in.
    Unanswered(String),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(why) => write!(f, "it cannot be reached: {why}"),
            Self::Unanswered(why) => write!(f, "it did not respond: {why}"),
        }
    }
}

/// The transport of a controller that has no others.
pub(crate) struct NoTransport;

impl Transport for NoTransport {
    fn call(&self, endpoint: &Endpoint, _: Lane, _: Vec<u8>, _: Duration) -> ResponseFuture {
        let why = format!("this controller is standalone, and does not connect to {endpoint}");
        Box::pin(async move { Err(CallError::Unreachable(why)) })
    }
}
