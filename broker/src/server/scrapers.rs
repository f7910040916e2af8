//! Decides whether a caller of the metrics listener may see the names of topics, groups and users.
//!
//! A wrong password gets the page without names rather than an error, so that a cluster does not
//! lose all of its alerts with a scraper's password.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_acl::{Operation, Principal, Resource};
use ringlane_client::manage;
use ringlane_http::{Peer, Request};
use ringlane_registry::WhoAmI;
use ringlane_service::Sessions;

use super::metrics_endpoint::Names;
use super::{ListenerAddresses, services};
use crate::security::Session;
use crate::shard::Shard;

/// Leaves most of a scrape's 10 seconds for the page.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Scrapers {
    shard: Rc<Shard>,
    listeners: Arc<[ListenerAddresses]>,
    /// Created once the listeners have their keys. `None` if none takes a login over HTTP.
    sessions: OnceCell<Option<Sessions>>,
}

impl Scrapers {
    pub(super) fn new(shard: &Rc<Shard>, listeners: &Arc<[ListenerAddresses]>) -> Self {
        Self { shard: shard.clone(), listeners: listeners.clone(), sessions: OnceCell::new() }
    }

    /// Returns whether everybody may see the names.
    pub(super) fn is_open(&self) -> bool {
        !self.shard.authorizer.is_enabled()
            || self.shard.config.allows_metrics_to(Principal::anonymous().as_str())
    }

    /// Returns what the sender of `request` gets. The node must be serving.
    pub(super) async fn names_for(&self, request: &Request) -> Names {
        let shard = &self.shard;
        if self.is_open() {
            return Names::Shown;
        }
        if !shard.config.is_broker() {
            return Names::Omitted;
        }
        let session = shard.reactor.timeout(LOGIN_TIMEOUT, self.log_in(request)).await;
        let is_allowed = session.ok().flatten().is_some_and(|session| {
            shard.config.allows_metrics_to(session.principal.as_str())
                || shard
                    .authorizer
                    .allowed(&session, Resource::CLUSTER)
                    .contains(Operation::Describe)
        });
        if is_allowed { Names::Shown } else { Names::Withheld }
    }

    /// A caller without a login is `User:ANONYMOUS` only where a Kafka client could be.
    async fn log_in(&self, request: &Request) -> Option<Session> {
        let create = || services::metrics_sessions(&self.shard, &self.listeners);
        let sessions = self.sessions.get_or_init(create).as_ref()?;
        let address = request.extensions().get::<Peer>()?.address;
        let anonymous = Session::anonymous(address, "METRICS".into());
        if !sessions.cluster().needs_login() {
            return Some(anonymous);
        }
        let login = sessions.authenticate_in_turn(request).await.ok()?;
        if login.principal.get().is_none() {
            _ = login.principal.set(manage::call(&login.client, &WhoAmI {}).await.ok()?);
        }
        Some(Session { principal: Principal::parse(login.principal.get()?)?, ..anonymous })
    }
}
