//! Clusters in which clients, brokers and controllers all log in with SCRAM.

mod credentials;
mod metrics;
mod protocol;
mod revocation;
mod session;
mod slow_logins;

use ringlane_reactor::sim::Options;

use crate::member::{CLIENT_PORT, address};
use crate::multi_broker::Brokers;
use session::Session;

/// Returns brokers that have not started, with the initial user `admin` and the password `first`.
fn secured(seed: u64, count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), count);
    for setting in [
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
        "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
        "ringlane.sasl.scram.initial.users=SCRAM-SHA-256=[name=admin,password=first]",
        "delegation.token.secret.key=key",
    ] {
        brokers.set(setting);
    }
    set_node_login(&mut brokers, "node", "first");
    brokers
}

fn set_node_login(brokers: &mut Brokers, user: &str, password: &str) {
    brokers.set(&format!(
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username={user} password={password};"
    ));
}

/// Runs `steps` on a new connection to `node`.
fn connected<T: 'static>(
    brokers: &mut Brokers,
    node: i32,
    steps: impl AsyncFnOnce(Session) -> T + 'static,
) -> T {
    brokers.simulation.block_on(brokers.story, move |reactor| async move {
        steps(Session::open(&reactor, address(node, CLIENT_PORT)).await).await
    })
}

/// Runs `steps` after a login with the password `first`.
fn logged_in<T: 'static>(
    brokers: &mut Brokers,
    node: i32,
    user: &'static str,
    steps: impl AsyncFnOnce(Session) -> T + 'static,
) -> T {
    connected(brokers, node, async move |mut session| {
        session.log_in(user, "first", false).await.expect("a valid password");
        steps(session).await
    })
}
