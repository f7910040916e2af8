//! Which listener may carry which traffic between nodes. These rules hold even without an
//! authorizer, so that an open listener for clients does not bypass the secured ones for nodes.

use std::rc::Rc;

use ringlane_config::BrokerConfig;

use super::hello::Purpose;
use crate::security::Session;
use crate::shard::{CONTROLLER_SHARD, Shard};

const DECLARED: &str = "inter.broker.listener.name";

/// Returns the setting by which a broker's registration says that it dials a secured listener.
pub(crate) fn declared_listener(config: &BrokerConfig) -> Option<(String, String)> {
    let name = config.inter_broker_listener();
    config.security_protocol(&name).is_secured().then(|| (DECLARED.to_owned(), name))
}

pub(super) async fn check_listener(
    shard: &Rc<Shard>,
    session: &Session,
    purpose: Purpose,
) -> Result<(), String> {
    let (config, listener) = (&shard.config, session.listener.to_string());
    let is_raft = matches!(purpose, Purpose::Controller(_) | Purpose::Callback(_));
    if is_raft && !config.accepts_raft(&listener) {
        return Err(format!("controllers must use controller.listener.names, not {listener}"));
    }
    if matches!(purpose, Purpose::Replication(_)) && config.is_controller_listener(&listener) {
        return Err(format!("the controller listener {listener} cannot be used for replication"));
    }
    let Some((_, secured)) = declared_listener(config) else { return Ok(()) };
    if !session.principal.is_anonymous() || config.node_listeners().contains(&listener) {
        return Ok(());
    }
    let problem = format!("nodes must use the listener {secured}, not {listener}");
    // During a rolling change, brokers that have not restarted yet still dial their old listener.
    let is_still_used = move |shard: &Rc<Shard>| {
        let image = shard.controller().image();
        let mut declared = image.brokers().map(|broker| broker.settings.get(DECLARED));
        std::future::ready(declared.any(|name| name.is_none_or(|name| *name == listener)))
    };
    shard.router.call(shard, CONTROLLER_SHARD, is_still_used).await.then_some(()).ok_or(problem)
}
