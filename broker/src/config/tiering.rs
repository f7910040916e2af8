//! Checks and combines the settings of tiered storage (KIP-405, KIP-950).

use std::time::Duration;

use ringlane_remote::{Location, StoreConfig, check_endpoint};
use ringlane_storage::Retention;

use super::broker::BrokerConfig;
use super::error::ConfigError;
use super::topic::TopicConfig;

const KEY_ID: &str = "ringlane.remote.access.key.id";
const SECRET: &str = "ringlane.remote.secret.access.key";
/// The local retention that means "as the whole log's".
const AS_TOTAL: i64 = -2;

/// Returns how to reach the store of `ringlane.remote.url`, with this process's environment.
pub fn store_config(broker: &BrokerConfig) -> Option<StoreConfig> {
    let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    let [id, secret] = [KEY_ID, SECRET].map(|key| broker.security.get(key).and_then(given));
    let mut config = StoreConfig::new(broker.remote_url.parse().ok()?);
    config.endpoint = given(&broker.remote_endpoint);
    config.region = given(&broker.remote_region);
    config.access_key = id.zip(secret);
    config.instance_role = broker.remote_instance_role_enable;
    config.request_timeout = Duration::from_millis(broker.remote_request_timeout_ms as u64);
    config.read_environment();
    Some(config)
}

pub(super) fn check_broker(
    config: &BrokerConfig,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    if config.remote_log_storage_system_enable && config.remote_url.is_empty() {
        let problem = "needs ringlane.remote.url, such as s3://BUCKET/PREFIX or file:///PATH; \
                       Ringlane loads no storage plugin";
        return Err(fault("remote.log.storage.system.enable", problem));
    }
    if !config.remote_url.is_empty() {
        let location = config.remote_url.parse::<Location>();
        location.map_err(|problem| fault("ringlane.remote.url", &problem))?;
    }
    if !config.remote_endpoint.is_empty() {
        let checked = check_endpoint(&config.remote_endpoint);
        checked.map_err(|problem| fault("ringlane.remote.endpoint", &problem))?;
    }
    if config.security.non_empty(KEY_ID).is_some() != config.security.non_empty(SECRET).is_some() {
        return Err(fault(KEY_ID, &format!("must be set together with {SECRET}")));
    }
    Ok(())
}

/// Checks the settings that a topic is about to get. The errors are for INVALID_CONFIG.
pub(crate) fn check_topic(
    broker: &BrokerConfig,
    topic: &TopicConfig,
    was_enabled: bool,
) -> Result<(), String> {
    if !topic.remote_storage_enable {
        if was_enabled && !topic.remote_log_delete_on_disable {
            return Err("Disabling remote storage deletes the remote data: confirm it with \
                        remote.log.delete.on.disable=true. To keep the data readable and stop \
                        uploads, set remote.log.copy.disable=true instead."
                .to_owned());
        }
        return Ok(());
    }
    if !broker.remote_log_storage_system_enable {
        return Err("Tiered storage is disabled in the broker: remote.storage.enable needs \
                    remote.log.storage.system.enable=true and ringlane.remote.url."
            .to_owned());
    }
    if topic.cleanup_policy.compact {
        return Err("Remote log storage is unsupported for compacted topics: \
                    remote.storage.enable needs cleanup.policy=delete."
            .to_owned());
    }
    let ms = [topic.retention_ms, topic.local_retention_ms, topic.remote_copy_lag_ms];
    let bytes = [topic.retention_bytes, topic.local_retention_bytes, topic.remote_copy_lag_bytes];
    check_bounds("ms", ms, topic.remote_log_copy_disable)?;
    check_bounds("bytes", bytes, topic.remote_log_copy_disable)
}

fn check_bounds(
    unit: &str,
    [total, local, lag]: [i64; 3],
    is_read_only: bool,
) -> Result<(), String> {
    let local = if local == AS_TOTAL { total } else { local };
    let invalid = |key: &str, value: i64, rule: String| {
        Err(format!("Invalid value {value} for configuration {key}.{unit}: {rule}"))
    };
    if total >= 0 && !(0..=total).contains(&local) {
        return invalid("local.retention", local, format!("exceeds retention.{unit}={total}"));
    }
    if is_read_only && local != total {
        let rule = format!("must be -2 or equal retention.{unit} if remote.log.copy.disable=true");
        return invalid("local.retention", local, rule);
    }
    if (0..lag).contains(&local) {
        return invalid("remote.copy.lag", lag, format!("exceeds the local retention of {local}"));
    }
    Ok(())
}

/// Returns the bounds of the whole log.
pub(crate) fn total_retention(topic: &TopicConfig) -> Retention {
    if !topic.cleanup_policy.delete {
        return Retention::UNLIMITED;
    }
    Retention { ms: topic.retention_ms, bytes: topic.retention_bytes }
}

/// Returns the bounds of the uploaded segments that stay on disk.
pub(crate) fn local_retention(topic: &TopicConfig) -> Retention {
    let least = |both: [i64; 2]| both.into_iter().filter(|bound| *bound >= 0).min().unwrap_or(-1);
    let total = total_retention(topic);
    Retention {
        ms: least([topic.local_retention_ms, total.ms]),
        bytes: least([topic.local_retention_bytes, total.bytes]),
    }
}

/// Returns the bounds within which closed segments are not uploaded yet, if there are any.
pub(crate) fn copy_lag(topic: &TopicConfig) -> Option<Retention> {
    let local = local_retention(topic);
    let or_local = |lag: i64, local: i64| if lag < 0 { local } else { lag };
    let ms = or_local(topic.remote_copy_lag_ms, local.ms);
    let bytes = or_local(topic.remote_copy_lag_bytes, local.bytes);
    (ms != 0 && bytes != 0).then_some(Retention { ms, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(settings: &str) -> Result<(), String> {
        let mut broker = BrokerConfig::defaults();
        broker.remote_log_storage_system_enable = true;
        let mut topic = TopicConfig::defaults(&broker);
        topic.remote_storage_enable = true;
        for (key, value) in settings.split(' ').filter_map(|pair| pair.split_once('=')) {
            topic.set(key, value).or_else(|_| broker.set(key, value)).expect(key);
        }
        check_topic(&broker, &topic, true)
    }

    #[test]
    fn contradictory_settings_are_refused_with_the_remedy() {
        for (settings, named) in [
            ("remote.log.storage.system.enable=false", "ringlane.remote.url"),
            ("cleanup.policy=compact,delete", "compacted"),
            ("local.retention.ms=-1", "retention.ms=604800000"),
            ("retention.bytes=5 local.retention.bytes=6", "retention.bytes=5"),
            ("remote.log.copy.disable=true local.retention.ms=1", "must be -2"),
            ("local.retention.ms=1 remote.copy.lag.ms=2", "remote.copy.lag.ms"),
            ("remote.storage.enable=false", "remote.log.delete.on.disable=true"),
        ] {
            assert!(check(settings).expect_err(settings).contains(named), "{settings}");
        }
        for settings in [
            "retention.ms=-1 local.retention.ms=-1 remote.copy.lag.ms=9",
            "remote.log.copy.disable=true",
            "remote.storage.enable=false remote.log.delete.on.disable=true",
        ] {
            assert_eq!(check(settings), Ok(()), "{settings}");
        }
    }
}
