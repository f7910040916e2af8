//! What all requests share.

use std::rc::Rc;

use ringlane_reactor::{Reactor, Semaphore};

use crate::budget::Budget;
use crate::caller::{Caller, Callers};
use crate::error::{self, Error, Result};
use crate::host::{Config, Host, Identity};
use crate::schemas::Schemas;

/// For the bodies of all requests, unless one may be larger than a quarter of it. Records that wait
/// for their readers may take as much again.
const BUFFERED_BYTES_MAX: usize = 128 << 20;
/// Converting this much takes some tens of microseconds.
const INLINE_BYTES_MAX: usize = 8 << 10;

pub(crate) struct Service {
    pub(crate) reactor: Reactor,
    pub(crate) host: Box<dyn Host>,
    pub(crate) config: Config,
    pub(crate) callers: Callers,
    pub(crate) schemas: Schemas,
    pub(crate) bytes: Budget,
    /// For rendered records. It is separate, so that stalled readers do not stop producers.
    pub(crate) pages: Budget,
    /// A batch's size as JSON is known only afterwards, so few are rendered at a time.
    pub(crate) rendering: Semaphore,
    pub(crate) readers: Budget,
}

impl Service {
    pub(crate) fn new(reactor: &Reactor, host: Box<dyn Host>, config: Config) -> Self {
        let bytes_max = BUFFERED_BYTES_MAX.max(4 * config.body_bytes_max);
        let (mebibytes, readers_max) = (bytes_max >> 20, config.readers_max);
        Self {
            reactor: reactor.clone(),
            host,
            callers: Callers::default(),
            schemas: Schemas::new(reactor, config.registry.clone()),
            bytes: Budget::new(
                bytes_max,
                format!("This broker holds {mebibytes} MiB of bodies. Try again."),
            ),
            pages: Budget::new(
                BUFFERED_BYTES_MAX,
                "Other readers are slow to take their records. Try again.".into(),
            ),
            rendering: Semaphore::new(2),
            readers: Budget::new(
                readers_max,
                format!("This broker has {readers_max} readers: see ringlane.rest.readers.max."),
            ),
            config,
        }
    }

    /// `mechanism` is how the caller has logged in, if at all.
    pub(crate) fn caller(&self, identity: Identity, mechanism: Option<&'static str>) -> Rc<Caller> {
        self.callers.get(identity, self.reactor.now(), |identity| {
            mechanism.inspect(|mechanism| self.host.audit_login(&identity, mechanism));
            let dialer = self.host.dialer_for(&identity);
            Caller::new(&self.reactor, &self.config, identity, dialer)
        })
    }

    /// Runs `work` on `len_bytes` of input: here if they are few, and otherwise off the shard.
    pub(crate) async fn convert<T: Send + 'static>(
        &self,
        len_bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        if len_bytes <= INLINE_BYTES_MAX {
            return Ok(work());
        }
        let computed = Box::pin(self.reactor.compute(work)).await;
        computed.map_err(|error| Error::new(error::RETRIABLE, error))
    }
}
