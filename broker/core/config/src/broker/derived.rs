//! Values that follow from a broker's settings: its paths, and what secures it.

use std::net::SocketAddr;
use std::path::PathBuf;

use ringlane_properties::Properties;

use super::BrokerConfig;
use crate::{http, security};

impl BrokerConfig {
    /// Whether the node was started with a value for `key`, which has no alias.
    pub fn was_given(&self, key: &str) -> bool {
        self.startup_values.get(key).is_some()
    }

    /// The directories of `log.dirs`, in its order.
    pub fn log_directories(&self) -> Vec<PathBuf> {
        self.log_dirs.split(',').map(|path| PathBuf::from(path.trim())).collect()
    }

    /// The address of the page for Prometheus.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        http::parse_address(&self.metrics_listener)
    }

    /// Whether the REST proxy runs, if only for webhook endpoints.
    pub fn has_rest_proxy(&self) -> bool {
        !self.rest_listener.is_empty() || !self.webhook_listener.is_empty()
    }

    /// The bound on the bodies and unread records of the REST proxy.
    pub fn rest_memory_bytes(&self) -> u64 {
        let default = (24 * u64::from(self.rest_body_max_bytes.unsigned_abs())).max(768 << 20);
        u64::try_from(self.rest_buffer_bytes).unwrap_or(default)
    }

    /// The directory of the controller's data.
    pub fn metadata_directory(&self) -> PathBuf {
        match self.metadata_log_dir.as_str() {
            "" => self.log_directories().swap_remove(0),
            path => PathBuf::from(path),
        }
    }

    /// The security settings of a listener: `listener.name.NAME.KEY` replaces `KEY`.
    pub fn listener_properties(&self, listener: &str) -> Properties {
        self.security.with_overrides(&format!("listener.name.{}.", listener.to_ascii_lowercase()))
    }

    /// Like [`Self::listener_properties`], and `listener.name.NAME.MECHANISM.KEY` replaces both.
    pub fn mechanism_properties(&self, listener: &str, mechanism: &str) -> Properties {
        let prefix = format!("listener.name.{listener}.{mechanism}.").to_ascii_lowercase();
        self.listener_properties(listener).with_overrides(&prefix)
    }

    /// Whether ACLs are enforced.
    pub fn has_authorizer(&self) -> bool {
        let class = self.security.get("authorizer.class.name");
        class.is_some_and(|class| security::AUTHORIZERS.contains(&class))
    }

    /// Whether the settings say nothing about an authorizer, not even that there is none.
    pub fn omits_authorizer(&self) -> bool {
        self.security.get("authorizer.class.name").is_none()
    }

    /// Whether `ringlane.metrics.allowed.users` includes `principal`.
    pub fn allows_metrics_to(&self, principal: &str) -> bool {
        let listed = self.security.get("ringlane.metrics.allowed.users").unwrap_or_default();
        security::principals(listed).any(|it| it == principal || it == "User:*")
    }

    /// The principals of `super.users`, each as `TYPE:NAME`.
    pub fn super_users(&self) -> Vec<&str> {
        security::principals(self.security.get("super.users").unwrap_or_default()).collect()
    }

    /// The value of `allow.everyone.if.no.acl.found`.
    pub fn allows_everyone_if_no_acl_found(&self) -> bool {
        self.security.boolean("allow.everyone.if.no.acl.found") == Ok(Some(true))
    }

    /// Whether this node serves a listener with TLS or SASL.
    pub fn has_secured_listener(&self) -> bool {
        let served = self.served_listeners().into_iter().map(|served| served.endpoint.name);
        let dialed = self.controller_listeners().map(str::to_owned);
        served.chain(dialed).any(|name| self.security_protocol(&name).is_secured())
    }
}
