//! A shard's TLS acceptors and dialers, by listener name. `server/transport` fills them.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

use ringlane_config::BrokerConfig;
use ringlane_controller::Lane;
use ringlane_reactor::{AddressBook, ShardId};
use ringlane_sorted::SortedMap;
use ringlane_transport::{Acceptor, Dialer, TlsContext};

use super::clients::connections::NODE_CLIENT_ID;

#[derive(Default)]
pub(crate) struct Transport {
    acceptors: RefCell<SortedMap<String, Rc<Acceptor>>>,
    /// An error says why this node cannot log in to a listener that it did not need at startup.
    dialers: RefCell<SortedMap<String, Result<Dialer, String>>>,
    /// On the controller's shard.
    pub(crate) tls_status: RefCell<SortedMap<String, TlsStatus>>,
    pub(crate) callbacks: Callbacks,
    /// The last good addresses of the other nodes. All shards share it.
    pub(crate) address_book: AddressBook,
}

/// The keys that a listener uses.
pub(crate) struct TlsStatus {
    pub(crate) context: TlsContext,
    /// Whether its files have changed and cannot be used.
    pub(crate) is_reload_failing: bool,
}

/// The connections that brokers have opened for this controller's requests (`peers/callback.rs`).
#[derive(Default)]
pub(crate) struct Callbacks {
    pub(crate) next_id: Cell<u64>,
    /// Those on this shard, by id.
    pub(crate) local: RefCell<SortedMap<u64, Rc<dyn ringlane_controller::Transport>>>,
    /// On the controller's shard: all of them, the newest last.
    pub(crate) routes: RefCell<Vec<CallbackRoute>>,
}

/// Where the connection is that leads to a broker's advertised address.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CallbackRoute {
    pub(crate) address: String,
    pub(crate) process: CallingProcess,
    pub(crate) lane: Lane,
    pub(crate) shard: ShardId,
    pub(crate) id: u64,
}

/// The process of a broker that has opened a connection for callbacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct CallingProcess {
    pub(crate) node: i32,
    /// Drawn at its startup.
    pub(crate) id: u64,
    /// Whether it served clients when it connected.
    pub(crate) is_serving: bool,
}

impl Transport {
    pub(super) fn new(address_book: AddressBook) -> Self {
        Self { address_book, ..Self::default() }
    }

    /// `None` for a listener without TLS.
    pub(crate) fn acceptor(&self, listener: &str) -> Option<Rc<Acceptor>> {
        self.acceptors.borrow().get(listener).cloned()
    }

    pub(crate) fn is_encrypted(&self, listener: &str) -> bool {
        self.acceptors.borrow().contains_key(listener)
    }

    /// Returns the dialer for another node's `listener`. No name means the inter-broker listener.
    pub(crate) fn dialer(&self, config: &BrokerConfig, listener: &str) -> io::Result<Dialer> {
        let name =
            if listener.is_empty() { config.inter_broker_listener() } else { listener.to_owned() };
        let dialer = match self.dialers.borrow().get(&name) {
            Some(Ok(dialer)) => Ok(dialer.clone().with_client_id(NODE_CLIENT_ID)),
            Some(Err(problem)) => Err(io::Error::other(problem.clone())),
            None if config.may_dial_in_plaintext(&name) => Ok(Dialer::default()),
            None => Err(io::Error::other(format!(
                "this node has no security settings for the listener {name}: use the same listener \
                 names on all nodes"
            ))),
        };
        Ok(dialer?.with_address_book(self.address_book.clone()))
    }

    pub(crate) fn add(&self, name: &str, tls: Option<TlsContext>, dialer: Result<Dialer, String>) {
        let acceptor = tls.map(|context| (name.to_owned(), Rc::new(Acceptor::new(context))));
        self.acceptors.borrow_mut().extend(acceptor);
        self.dialers.borrow_mut().insert(name.to_owned(), dialer);
    }

    /// Uses `context` for new connections, in both directions.
    pub(crate) fn renew(&self, listener: &str, context: &TlsContext) {
        if let Some(acceptor) = self.acceptor(listener) {
            acceptor.set_context(context.clone());
        }
        if let Some(Ok(dialer)) = self.dialers.borrow().get(listener) {
            dialer.set_context(context.clone());
        }
    }
}
