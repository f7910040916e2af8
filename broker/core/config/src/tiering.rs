//! Checks and combines the settings of tiered storage (KIP-405, KIP-950).

use std::time::Duration;

use ringlane_remote::{Encryption, Location, StoreConfig, check_endpoint};
use ringlane_storage::Retention;
use ringlane_transport::proxy::Proxy;

use super::broker::BrokerConfig;
use super::error::ConfigError;
use super::topic::TopicConfig;

const KEY_ID: &str = "ringlane.remote.access.key.id";
const SECRET: &str = "ringlane.remote.secret.access.key";
const ENCRYPTION: &str = "ringlane.remote.encryption";
const KMS_KEY_ID: &str = "ringlane.remote.encryption.kms.key.id";
const BUCKET_KEY: &str = "ringlane.remote.encryption.kms.bucket.key.enable";
const CUSTOMER_KEY: &str = "ringlane.remote.encryption.customer.secret";
const PROXY: &str = "ringlane.remote.proxy.url";
/// The local retention that means "as the whole log's".
const AS_TOTAL: i64 = -2;

/// The name of a setting, and what is wrong with it.
type Problem = (&'static str, String);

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
    apply_s3_options(broker, &mut config).ok()?;
    Some(config)
}

fn apply_s3_options(broker: &BrokerConfig, config: &mut StoreConfig) -> Result<(), Problem> {
    let style = broker.remote_addressing_style.parse();
    config.addressing = style.map_err(|problem| ("ringlane.remote.addressing.style", problem))?;
    let checksum = broker.remote_checksum.parse();
    config.checksum = checksum.map_err(|problem| ("ringlane.remote.checksum", problem))?;
    config.encryption = encryption(broker)?;
    config.proxy = proxy(broker).map_err(|problem| (PROXY, problem))?;
    Ok(())
}

/// A key without its kind of encryption is an error, because objects would be stored without it.
fn encryption(broker: &BrokerConfig) -> Result<Encryption, Problem> {
    let kind = broker.remote_encryption.to_ascii_lowercase();
    let key_id = Some(broker.remote_kms_key_id.clone()).filter(|id| !id.is_empty());
    let (bucket_key, key) =
        (broker.remote_kms_bucket_key_enable, broker.security.non_empty(CUSTOMER_KEY));
    if !broker.remote_kms_key_id.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err((KMS_KEY_ID, "must be a key's id, ARN or alias".to_owned()));
    }
    let options = [
        (KMS_KEY_ID, key_id.is_some(), "sse-kms"),
        (BUCKET_KEY, bucket_key, "sse-kms"),
        (CUSTOMER_KEY, key.is_some(), "sse-c"),
    ];
    let encryption = match kind.as_str() {
        "none" | "" => Encryption::None,
        "sse-s3" => Encryption::S3,
        "sse-kms" => Encryption::Kms { key_id, bucket_key },
        "sse-c" => {
            Encryption::customer(key.unwrap_or_default()).map_err(|it| (CUSTOMER_KEY, it))?
        }
        _ => return Err((ENCRYPTION, "must be none, sse-s3, sse-kms or sse-c".to_owned())),
    };
    match options.into_iter().find(|(_, is_set, needed)| *is_set && kind != *needed) {
        Some((name, _, needed)) => Err((name, format!("needs {ENCRYPTION}={needed}"))),
        None => Ok(encryption),
    }
}

fn proxy(broker: &BrokerConfig) -> Result<Option<Proxy>, String> {
    let Some(url) = broker.security.non_empty(PROXY) else { return Ok(None) };
    if url.contains('@') && !url.contains("://") {
        return Err("must be http://USER:PASSWORD@HOST:PORT, percent-encoded".to_owned());
    }
    let bypass = broker.security.get("ringlane.remote.proxy.bypass").unwrap_or_default();
    Ok(Some(Proxy::parse(url).map_err(|error| error.to_string())?.with_no_proxy(bypass)))
}

pub(super) fn check_broker(
    config: &BrokerConfig,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    if config.remote_log_storage_system_enable && config.remote_url.is_empty() {
        let problem = "needs ringlane.remote.url, such as s3://BUCKET/PREFIX or file:///PATH; \
            Ringlane does not load storage plugins";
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
    let Ok(location) = config.remote_url.parse() else { return Ok(()) };
    let options = apply_s3_options(config, &mut StoreConfig::new(location));
    options.map_err(|(name, problem)| fault(name, &problem))?;
    let checked = store_config(config).map_or(Ok(()), |store| store.check());
    checked.map_err(|(name, problem)| fault(name, problem))
}

/// Checks the settings that a topic is about to get. The errors are for INVALID_CONFIG.
pub fn check_topic(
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
pub fn total_retention(topic: &TopicConfig) -> Retention {
    if !topic.cleanup_policy.delete {
        return Retention::UNLIMITED;
    }
    Retention { ms: topic.retention_ms, bytes: topic.retention_bytes }
}

/// Returns the bounds that the settings name for a broker's disk, whatever the cleanup policy.
pub fn disk_retention(topic: &TopicConfig) -> Retention {
    match topic.remote_storage_enable && !topic.remote_log_copy_disable {
        true => local_retention(topic),
        false => Retention { ms: topic.retention_ms, bytes: topic.retention_bytes },
    }
}

/// Returns the bounds of the uploaded segments that stay on disk.
pub fn local_retention(topic: &TopicConfig) -> Retention {
    let least = |both: [i64; 2]| both.into_iter().filter(|bound| *bound >= 0).min().unwrap_or(-1);
    let total = total_retention(topic);
    Retention {
        ms: least([topic.local_retention_ms, total.ms]),
        bytes: least([topic.local_retention_bytes, total.bytes]),
    }
}

/// Returns the bounds within which closed segments are not uploaded yet, if there are any.
pub fn copy_lag(topic: &TopicConfig) -> Option<Retention> {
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
    fn a_store_option_that_cannot_take_effect_is_refused_without_its_secret() {
        let load = |settings: &str| {
            let all = format!("url=s3://b endpoint=http://127.0.0.1:9 {settings}");
            let all = Vec::from_iter(all.split(' ').map(|one| format!("ringlane.remote.{one}")));
            crate::load(None, &all).map(|loaded| store_config(&loaded.config))
        };
        let sse_c = format!("encryption=sse-c encryption.customer.secret={}=", "A".repeat(43));
        for (settings, named) in [
            ("checksum=crc64", "crc32c"),
            ("addressing.style=dns", "virtual"),
            ("addressing.style=virtual", "host name"),
            ("encryption=aws:kms", "sse-kms"),
            ("encryption.kms.key.id=k", "encryption=sse-kms"),
            ("encryption=sse-c encryption.customer.secret=hunter2", "32 bytes"),
            (&sse_c, "https"),
            ("encryption=sse-s3 url=file:///history", "s3://"),
            ("proxy.url=socks5://a:hunter2@proxy.test", "http:"),
            ("proxy.url=a:hunter2@proxy.test", "http://USER"),
        ] {
            let error = load(settings).err().expect(settings).to_string();
            assert!(error.contains(named) && !error.contains("hunter2"), "{error}");
        }
        let settings = "encryption=SSE-KMS encryption.kms.key.id=k proxy.url=http://a:b@proxy.test";
        let store = load(settings).ok().flatten().expect("valid");
        assert!(matches!(store.encryption, Encryption::Kms { key_id: Some(_), .. }));
        assert!(store.proxy.is_some_and(|proxy| proxy.authorization().is_some()));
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
