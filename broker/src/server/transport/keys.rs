//! The key store and trust store of one listener: checked at startup, and reloaded when their
//! content changes. Comparing content also catches renames and swapped symbolic links.

use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_config::http::TLS_LISTENER;
use ringlane_properties::Properties;
use ringlane_reactor::{Instant, Reactor};
use ringlane_transport::{TlsContext, TlsRole, TlsSource};
use tracing::{error, info, warn};

use crate::security::certificates;
use crate::shard::{Shard, TlsStatus};
use crate::start_error::{StartError, failed};

const RELOAD_INTERVAL_MS: u64 = 5000;

/// A certificate is reported in the last fifth of its life, but no earlier than this.
const EXPIRY_NOTICE_SECONDS: i64 = 30 * 24 * 3600;
const EXPIRY_REPORT_INTERVAL: Duration = Duration::from_secs(6 * 3600);

pub(super) struct Keys {
    listener: String,
    /// The advertised host, if this node serves the listener.
    host: Option<String>,
    is_between_nodes: bool,
    properties: Properties,
    source: TlsSource,
    pub(super) context: TlsContext,
    /// The last rejected renewal, so that the same files are not decrypted again and again.
    rejected: Option<(TlsSource, Result<TlsContext, String>)>,
    next_expiry_report: Instant,
}

/// As in Kafka, a SASL_SSL listener asks for certificates only if its own setting says so. So
/// do the HTTP services.
fn tls_properties(config: &BrokerConfig, listener: &str) -> Properties {
    let mut properties = config.listener_properties(listener);
    let own = format!("listener.name.{}.ssl.client.auth", listener.to_ascii_lowercase());
    if config.security_protocol(listener).has_sasl() && properties.get(&own).is_none() {
        if properties
            .non_empty("ssl.client.auth")
            .is_some_and(|it| !it.eq_ignore_ascii_case("none"))
        {
            warn!(listener, "ssl.client.auth does not apply to a SASL_SSL listener; set {own}");
        }
        properties.insert("ssl.client.auth", "none");
    }
    let is_kafka = config.served_listeners().iter().any(|it| it.endpoint.name == listener);
    if listener == TLS_LISTENER && !is_kafka && properties.get(&own).is_none() {
        properties.insert("ssl.client.auth", "none");
    }
    properties
}

async fn build(shard: &Shard, source: &TlsSource, is_served: bool) -> Result<TlsContext, String> {
    let role = if is_served { TlsRole::Server } else { TlsRole::Client };
    TlsContext::build(&shard.reactor, source.clone(), role).await.map_err(|error| error.to_string())
}

async fn read(shard: &Shard, properties: &Properties) -> Result<TlsSource, String> {
    TlsSource::read(&shard.reactor, properties).await.map_err(|error| error.to_string())
}

/// Loads the keys of a listener as a startup would.
pub(super) async fn check(
    reactor: &Reactor,
    config: &BrokerConfig,
    listener: &str,
    is_served: bool,
) -> Result<TlsContext, StartError> {
    let of_listener = |problem: &dyn Display| failed(format!("listener {listener}: {problem}"));
    let source = TlsSource::read(reactor, &tls_properties(config, listener)).await;
    let role = if is_served { TlsRole::Server } else { TlsRole::Client };
    let context = TlsContext::build(reactor, source.map_err(|it| of_listener(&it))?, role).await;
    let context = context.map_err(|it| of_listener(&it))?;
    let invalid = context.certificate().and_then(|it| it.validity_problem(reactor.wall_clock_ms()));
    let is_between_nodes = config.node_listeners().iter().any(|name| name == listener);
    invalid.filter(|_| is_between_nodes).map_or(Ok(context), |problem| Err(of_listener(&problem)))
}

/// Returns why nodes with the same settings would reject the one that advertises `host`.
pub(super) fn objection(
    context: &TlsContext,
    config: &BrokerConfig,
    listener: &str,
    host: &str,
    now_ms: i64,
) -> Option<String> {
    let subject = &context.certificate()?.subject;
    let is_login =
        context.authenticates_clients() && !config.security_protocol(listener).has_sasl();
    let unmapped = certificates::principal_of(config, context, subject).err().filter(|_| is_login);
    context.peer_objection(host, now_ms).or_else(|| Some(unmapped?.to_string()))
}

impl Keys {
    pub(super) async fn load(
        shard: &Shard,
        listener: &str,
        host: Option<String>,
    ) -> Result<Self, String> {
        let properties = tls_properties(&shard.config, listener);
        let source = read(shard, &properties).await?;
        let keys = Self {
            context: build(shard, &source, host.is_some()).await?,
            listener: listener.to_owned(),
            is_between_nodes: shard.config.node_listeners().iter().any(|name| name == listener),
            rejected: None,
            next_expiry_report: shard.reactor.now(),
            host,
            properties,
            source,
        };
        keys.check_at_startup(shard)?;
        keys.log_certificate("TLS certificate loaded");
        keys.publish(shard, false);
        Ok(keys)
    }

    /// An expired certificate for clients does not stop the node: its other listeners still work.
    fn check_at_startup(&self, shard: &Shard) -> Result<(), String> {
        let (listener, now_ms) = (&self.listener, shard.reactor.wall_clock_ms());
        let invalid = self.context.certificate().and_then(|it| it.validity_problem(now_ms));
        if let Some(problem) = invalid.filter(|_| self.is_between_nodes) {
            return Err(problem);
        }
        let is_alone = shard.config.quorum() == ringlane_controller::Quorum::Alone;
        let objection = self.peer_objection(&self.context, &shard.config, now_ms);
        if let Some(problem) = objection.filter(|_| !is_alone) {
            warn!(listener, "nodes with the same TLS settings will reject this one: {problem}");
        }
        Ok(())
    }

    fn peer_objection(
        &self,
        context: &TlsContext,
        config: &BrokerConfig,
        now_ms: i64,
    ) -> Option<String> {
        let host = self.host.as_ref().filter(|_| self.is_between_nodes)?;
        objection(context, config, &self.listener, host, now_ms)
    }

    /// Loads renewed files for as long as the node runs.
    pub(super) async fn watch(mut self, shard: Rc<Shard>) {
        let interval_ms = self.properties.number("ringlane.ssl.reload.interval.ms").ok().flatten();
        let interval = Duration::from_millis(interval_ms.unwrap_or(RELOAD_INTERVAL_MS));
        let mut logged = None;
        loop {
            self.report_expiry(&shard);
            shard.reactor.sleep(interval).await;
            let problem = self.reload(&shard).await.err();
            self.publish(&shard, problem.is_some());
            if let Some(problem) = problem.as_ref().filter(|_| problem != logged) {
                let listener = &self.listener;
                error!(listener, "TLS reload failed, the old stores stay in use: {problem}");
            }
            logged = problem;
        }
    }

    async fn reload(&mut self, shard: &Rc<Shard>) -> Result<(), String> {
        let source = read(shard, &self.properties).await?;
        if source == self.source {
            return Ok(());
        }
        // Like Java, the transport skips a default trust store that does not exist.
        if source.uses_system_cas() && !self.source.uses_system_cas() {
            return Err("the trust store has disappeared".to_owned());
        }
        let built = match self.rejected.take() {
            Some((rejected, built)) if rejected == source => built,
            _ => build(shard, &source, self.host.is_some()).await,
        };
        self.rejected = Some((source.clone(), built.clone()));
        let context = built?;
        self.check_renewal(&context, &shard.config, shard.reactor.wall_clock_ms())?;
        (self.source, self.context, self.rejected) = (source, context.clone(), None);
        let listener = self.listener.clone();
        let renew = move |shard: &Rc<Shard>| {
            shard.transport.renew(&listener, &context);
            std::future::ready(())
        };
        shard.router.call_all(shard, renew).await;
        self.log_certificate("TLS stores reloaded");
        Ok(())
    }

    /// Rejects a renewal that would lock out clients, or cut this node off from its cluster.
    fn check_renewal(
        &self,
        renewed: &TlsContext,
        config: &BrokerConfig,
        now_ms: i64,
    ) -> Result<(), String> {
        let Some((old, new)) = self.context.certificate().zip(renewed.certificate()) else {
            return Ok(());
        };
        if let Some(problem) = new.validity_problem(now_ms) {
            return Err(problem);
        }
        if let Some(problem) = self.peer_objection(renewed, config, now_ms)
            && self.peer_objection(&self.context, config, now_ms).is_none()
        {
            let changed = if old == new { "trust store" } else { "key store" };
            return Err(format!("with the new {changed}, nodes would reject this one: {problem}"));
        }
        let is_principal = self.is_between_nodes
            && config.has_authorizer()
            && !config.security_protocol(&self.listener).has_sasl()
            && (renewed.authenticates_clients() || self.host.is_none());
        let (from, to) = (&old.subject, &new.subject);
        let is_harmless = !is_principal || renewed.user_of(from) == renewed.user_of(to);
        let allows = |key| self.properties.boolean(key).ok().flatten();
        if from != to && !allows("ssl.allow.dn.changes").unwrap_or(is_harmless) {
            return Err(format!(
                "the certificate's subject changed from {from} to {to}; see ssl.allow.dn.changes"
            ));
        }
        let lost = old.alternative_names.iter().find(|it| !new.alternative_names.contains(it));
        match lost.filter(|_| allows("ssl.allow.san.changes") == Some(false)) {
            Some(name) => Err(format!(
                "the new certificate lacks the subject alternative name {name}; see \
                 ssl.allow.san.changes"
            )),
            None => Ok(()),
        }
    }

    fn report_expiry(&mut self, shard: &Shard) {
        let (listener, now_ms) = (&self.listener, shard.reactor.wall_clock_ms());
        let is_due = shard.reactor.now() >= self.next_expiry_report;
        let Some(certificate) = self.context.certificate().filter(|_| is_due) else { return };
        let notice =
            EXPIRY_NOTICE_SECONDS.min((certificate.not_after - certificate.not_before) / 5);
        if let Some(problem) = certificate.validity_problem(now_ms) {
            error!(listener, "TLS handshakes will fail: {problem}");
        } else if now_ms / 1000 + notice > certificate.not_after {
            let (subject, date) = (&certificate.subject, certificate.expiry_date());
            warn!(listener, "the certificate {subject} expires on {date}; renew its key store");
        } else {
            return;
        }
        self.next_expiry_report = shard.reactor.now() + EXPIRY_REPORT_INTERVAL;
    }

    fn log_certificate(&self, event: &str) {
        if let Some(certificate) = self.context.certificate() {
            let (subject, expires) = (&certificate.subject, certificate.expiry_date());
            info!(listener = self.listener, subject, expires, "{event}");
        }
    }

    fn publish(&self, shard: &Shard, is_reload_failing: bool) {
        let status = TlsStatus { context: self.context.clone(), is_reload_failing };
        shard.transport.tls_status.borrow_mut().insert(self.listener.clone(), status);
    }
}
