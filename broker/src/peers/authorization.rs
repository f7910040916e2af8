//! Who may act as a broker or controller: a principal with ClusterAction on the cluster.
//!
//! A node receives its ACLs over these very connections. Until it has caught up, it therefore
//! decides by `super.users` and by the ACLs on its own disk.

use std::rc::Rc;

use ringlane_acl::{Decision, Operation, Resource};
use ringlane_config::BrokerConfig;

use crate::security::Session;
use crate::security::audit::Origin;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// Checks the session of a connection that begins the inter-broker handshake.
///
/// # Errors
/// The cause and the remedy, for the log. The denial is audited.
pub(crate) async fn authorize_node(shard: &Rc<Shard>, session: &Session) -> Result<(), String> {
    if !shard.authorizer.is_enabled() {
        return Ok(());
    }
    if !shard.lifecycle.serving_gate.is_open() {
        // Images are published only late in the startup.
        shard.router.call(shard, CONTROLLER_SHARD, |shard| share_stored_acls(shard.clone())).await;
    }
    check(shard, session)
}

/// Returns when the session of an inter-broker connection has lost its permission.
pub(crate) async fn node_revoked(shard: &Rc<Shard>, session: &Session) {
    if !shard.authorizer.is_enabled() {
        return std::future::pending().await;
    }
    // A node that catches up passes through outdated ACLs, and must not stop at one of them.
    shard.lifecycle.serving_gate.pass().await;
    while check(shard, session).is_ok() {
        shard.image.changed().await;
    }
}

/// Runs on the controller's shard.
async fn share_stored_acls(shard: Rc<Shard>) {
    let Some(controller) = shard.controller_if_running() else { return };
    let acls = shard.authorizer.refresh(&controller.image());
    let install = move |shard: &Rc<Shard>| {
        shard.authorizer.install(&acls);
        std::future::ready(())
    };
    shard.router.call_all(&shard, install).await;
}

fn check(shard: &Shard, session: &Session) -> Result<(), String> {
    let (operation, resource) = (Operation::ClusterAction, Resource::CLUSTER);
    let may_default =
        shard.lifecycle.serving_gate.is_open() || is_like_any_node(&shard.config, session);
    let denial =
        shard.authorizer.explain(session, operation, resource, |decision| match decision {
            Decision::Unprotected if !may_default => Some(
                "allow.everyone.if.no.acl.found does not apply before the ACLs are loaded"
                    .to_owned(),
            ),
            _ => (!decision.is_allowed()).then(|| decision.to_string()),
        });
    let Some(reason) = denial else { return Ok(()) };
    shard.metrics.authorization_denials.increment();
    let origin = Origin { session, api: "InterBrokerHandshake", client_id: "" };
    shard.audit.denied(origin, operation, resource, || reason.clone());
    Err(format!(
        "{} lacks ClusterAction on the cluster: {reason}; if it is a broker or controller of this \
         cluster, add it to super.users on every node",
        session.principal.as_str().escape_debug()
    ))
}

/// Returns whether the session is anonymous on a listener that nodes use. If they are anonymous
/// themselves, waiting for the ACLs would keep out no other principal.
fn is_like_any_node(config: &BrokerConfig, session: &Session) -> bool {
    let listener = &*session.listener;
    let mut controllers = config.served_listeners().into_iter().filter(|it| it.is_controllers);
    session.principal.is_anonymous()
        && (config.inter_broker_listener() == listener
            || controllers.any(|served| served.endpoint.name == listener))
}
