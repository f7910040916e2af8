//! From `--config FILE` and `--set key=value` to a broker's settings. An unknown or meaningless key is a warning that names
//! it; a bad value is an error that names file, line, key and what is allowed.

use std::collections::BTreeMap;

use ringlane_properties::{Property, PropertyError};
use ringlane_transport::JavaOptions;

use super::broker::BrokerConfig;
use super::connections::listener_limit;
use super::environment::{self, Environment};
use super::error::ConfigError;
use super::given::{Choice, Chosen, Given, choose, parse_argument, resolve};
use super::implied::{self, Platform};
use super::{cluster, listeners, security};

/// The settings, and what the operator should know about how they came to be.
#[derive(Debug)]
pub struct Loaded {
    /// The settings.
    pub config: BrokerConfig,
    /// One sentence each.
    pub warnings: Vec<String>,
    /// The keys that neither Ringlane nor Kafka knows. Each also has a warning.
    pub unknown_keys: Vec<String>,
    /// The values that somebody gave, by the setting.
    pub(super) given: BTreeMap<&'static str, Chosen>,
}

impl Loaded {
    /// Like [`Loaded::take_java_options`], for the options of any variables.
    ///
    /// # Errors
    /// As that function.
    pub fn apply_java_options(&mut self, options: &JavaOptions) -> Result<(), ConfigError> {
        let is_secured = self.config.has_secured_listener();
        let applied = security::java_options::apply(options, &mut self.config.security, is_secured);
        self.warnings.extend(applied.map_err(ConfigError)?);
        Ok(())
    }
}

/// The settings that a file (its name and content) and `key=value` arguments make; arguments win.
/// Config providers read files and the environment, so neither may come from the network.
///
/// # Errors
/// The first value that cannot be.
pub fn load(file: Option<(&str, &[u8])>, arguments: &[String]) -> Result<Loaded, ConfigError> {
    load_with_environment(None, file, &Environment::default(), arguments)
}

/// Like [`load`]. If `environment` is enabled, its variables override the file, and the file
/// `defaults` supplies the settings that nothing else gives.
///
/// # Errors
/// The first invalid value.
pub fn load_with_environment(
    defaults: Option<(&str, &[u8])>,
    file: Option<(&str, &[u8])>,
    environment: &Environment,
    arguments: &[String],
) -> Result<Loaded, ConfigError> {
    let parse = |file: Option<(&str, &[u8])>| {
        file.map_or(Ok(Vec::new()), |(name, content)| Property::parse_all(name, content))
    };
    let (mut all, mut warnings) = (parse(file)?, Vec::new());
    if let Some((name, _)) = file.filter(|_| all.is_empty()) {
        warnings.push(format!("{name} has no settings in it, so the defaults apply"));
    }
    let arguments = arguments.iter().map(|argument| parse_argument(argument));
    let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
    let platform = if environment.is_enabled() { Platform::Container } else { Platform::Host };
    match platform {
        Platform::Container => all.extend(environment.properties()),
        Platform::Host => warnings.extend(environment.ignored_warning()),
    }
    all.extend_from_slice(&arguments);
    warnings.extend(implied::warnings(&all, &arguments, platform, &environment.volumes));
    let listeners = implied::listeners(&all, platform);
    // An image listens on all interfaces by default. On a host, that must not come as a surprise.
    if let Some(implied) = listeners.as_ref().filter(|_| platform == Platform::Host) {
        let Property { place, value, .. } = implied;
        warnings.push(format!(
            "{place}: listeners is not set, so advertised.listeners implies listeners={value}, \
             where an empty host means all interfaces; set listeners explicitly to choose the \
             interfaces"
        ));
    }
    all.splice(0..0, listeners);
    if platform == Platform::Container {
        all = [environment::defaults(&all, parse(defaults)?), all].concat();
    }
    build(all, warnings)
}

fn build(all: Vec<Property>, mut source_warnings: Vec<String>) -> Result<Loaded, ConfigError> {
    let months = |it: &Property| ringlane_properties::months_warning(&it.key, &it.value);
    source_warnings.extend(all.iter().filter_map(months));
    let joined: Vec<PropertyError> = all.iter().filter_map(security::joined_line).collect();
    let Choice {
        chosen: mut given,
        security,
        listener_limits,
        startup_values,
        mut warnings,
        unknown_keys,
    } = choose(resolve(all))?;
    let mut config = BrokerConfig { startup_values, ..BrokerConfig::defaults() };
    for (name, chosen) in &given {
        match config.set(name, &chosen.value) {
            Ok(()) => {}
            Err(allowed) => {
                return Err(chosen.given.fault(&allowed.unwrap_or_else(|| "unknown key".into())));
            }
        }
    }
    let is_given = |name| given.contains_key(name);
    if !is_given("ringlane.journal.auto.size") {
        config.journal_auto_size =
            !is_given("ringlane.journal.file.bytes") && !is_given("ringlane.journal.files");
    }
    if is_given("ringlane.segment.direct.bytes") && !is_given("ringlane.segment.direct.max.bytes") {
        config.segment_direct_max_bytes = 0;
    }
    if !is_given("ringlane.journal.bypass.auto") {
        config.journal_bypass_auto = !is_given("ringlane.journal.bypass.bytes");
    }
    warnings.extend(source_warnings);
    warnings.extend(apply_security(&mut config, security, &given, joined)?);
    given.retain(|_, chosen| !chosen.given.property.is_sensitive());
    let fault = |name: &str, problem: &str| fault(&given, name, problem);
    warnings.extend(apply_listener_limits(&mut config, &listener_limits)?);
    warnings.extend(listeners::check(&config, &fault)?);
    warnings.extend(super::proxies::check(&config)?);
    warnings.extend(super::group::normalize(&mut config));
    cluster::check(&config, &fault)?;
    check_between_brokers(&given, &fault)?;
    check_log_dirs(&config, &fault)?;
    check_compaction_lags(&config, &fault)?;
    let commit = config.commit.check(config.durable);
    commit.map_err(|problem| fault("ringlane.commit", &problem))?;
    super::tiering::check_broker(&config, &fault)?;
    Ok(Loaded { config, warnings, unknown_keys, given })
}

/// Fills in the security settings and returns warnings. Values that cannot be honoured or resolved
/// are errors only on a node with a secured listener. So are the `doubtful` ones.
fn apply_security(
    config: &mut BrokerConfig,
    given: Vec<Given>,
    others: &BTreeMap<&'static str, Chosen>,
    mut doubtful: Vec<PropertyError>,
) -> Result<Vec<String>, ConfigError> {
    let is_listener = |name: &str| {
        let dialed = config.controller_listener_names.split(',');
        let mut dialed = dialed.chain([config.inter_broker_listener_name.as_str()]);
        config.served_listeners().iter().any(|served| served.endpoint.name == name)
            || name == super::http::TLS_LISTENER
            || dialed.any(|other| other.trim().eq_ignore_ascii_case(name))
    };
    let given = given.into_iter().map(|given| (given.property, given.unresolved));
    let security::Collected { properties, mut errors, mut warnings } =
        security::collect(given, is_listener);
    config.security = properties;
    for (name, Chosen { given: Given { property, unresolved }, .. }) in others {
        if !property.is_sensitive() {
            doubtful.extend(unresolved.clone());
            continue;
        }
        // These values reach clients and the log. Only the rack can safely be left unset.
        let error = property.error("must not contain a secret, such as a URL with credentials");
        if *name != "broker.rack" {
            return Err(error.into());
        }
        config.broker_rack.clear();
        errors.push(error);
    }
    let all: Vec<_> = errors.iter().chain(&doubtful).map(ToString::to_string).collect();
    if config.has_secured_listener() && !all.is_empty() {
        return Err(ConfigError(all.join("\n")));
    }
    let ignored = "the setting is ignored, because no listener is secured";
    warnings.extend(errors.iter().map(|error| format!("{error}; {ignored}")));
    warnings.extend(doubtful.iter().map(|error| format!("{error}; the value is used as written")));
    warnings.extend(anonymous_nodes_warning(config));
    Ok(warnings)
}

/// Returns a warning for each limit of a listener that this node does not have.
fn apply_listener_limits(
    config: &mut BrokerConfig,
    limits: &[Given],
) -> Result<Vec<String>, ConfigError> {
    let (served, mut warnings) = (config.served_listeners(), Vec::new());
    for given in limits {
        let Property { place, key, value, .. } = &given.property;
        let key = key.to_ascii_lowercase();
        config.set(&key, value).map_err(|allowed| given.fault(&allowed.unwrap_or_default()))?;
        let (name, _) = listener_limit(&key).expect("it was chosen for its key");
        if !served.iter().any(|it| it.endpoint.name.eq_ignore_ascii_case(name)) {
            let name = name.to_ascii_uppercase();
            warnings
                .push(format!("{place}: {key} has no effect: this node has no listener {name}"));
        }
    }
    Ok(warnings)
}

/// Nodes on a PLAINTEXT listener are anonymous, and an authorizer denies them by default.
fn anonymous_nodes_warning(config: &BrokerConfig) -> Option<String> {
    let is_denied = config.has_authorizer()
        && !config.allows_everyone_if_no_acl_found()
        && !config.super_users().contains(&"User:ANONYMOUS");
    let mut listeners = config.node_listeners().into_iter();
    let name = listeners.find(|name| is_denied && !config.security_protocol(name).is_secured())?;
    Some(format!(
        "authorizer.class.name is set, and the listener {name} is PLAINTEXT: nodes and clients \
         there are User:ANONYMOUS, and are denied without an ACL. Secure the listener, or set \
         allow.everyone.if.no.acl.found=true"
    ))
}

/// Returns the error that says where a setting was given its value, and what is wrong with it.
fn fault(given: &BTreeMap<&'static str, Chosen>, name: &str, problem: &str) -> ConfigError {
    match given.get(name) {
        Some(chosen) => chosen.given.fault(problem),
        None => ConfigError(format!("{name}: {problem}")),
    }
}

/// One setting says how brokers reach each other, not two.
fn check_between_brokers(
    given: &BTreeMap<&'static str, Chosen>,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    let (listener, protocol) = ("inter.broker.listener.name", "security.inter.broker.protocol");
    if given.contains_key(listener) && given.contains_key(protocol) {
        return Err(fault(protocol, &format!("{listener} is set, too: remove one of them")));
    }
    Ok(())
}

/// Every log directory has a name, and no two have the same.
fn check_log_dirs(
    config: &BrokerConfig,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    let directories = config.log_directories();
    for (index, directory) in directories.iter().enumerate() {
        let problem = if directory.as_os_str().is_empty() {
            "must name directories, separated by commas".to_owned()
        } else if directories[..index].contains(directory) {
            format!("names {} twice", directory.display())
        } else {
            continue;
        };
        return Err(fault("log.dirs", &problem));
    }
    Ok(())
}

/// No record must stay uncompacted for longer than it may (`LogConfig.validateBrokerLogConfigValues`).
fn check_compaction_lags(
    config: &BrokerConfig,
    fault: &impl Fn(&str, &str) -> ConfigError,
) -> Result<(), ConfigError> {
    let (least, most) = ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms");
    let max = config.log_cleaner_max_compaction_lag_ms;
    if config.log_cleaner_min_compaction_lag_ms <= max {
        return Ok(());
    }
    Err(fault(least, &format!("must not be above {most}, which is {max}")))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn error(file: &str) -> String {
        load(Some(("server.properties", file.as_bytes())), &[])
            .expect_err("a bad value")
            .to_string()
    }

    #[test]
    fn a_bad_value_names_file_line_key_and_what_is_allowed() {
        assert_eq!(
            error("# x\nnum.partitions=0\n"),
            "server.properties:2: num.partitions=0: must be from 1 to 100000"
        );
        assert_eq!(
            error("log.roll.hours=soon"),
            "server.properties:1: log.roll.hours=soon: must be a number of hours, or a time such as \
             30s, 10min, 12h or 7d; write months in days"
        );
    }

    #[test]
    fn unknown_and_meaningless_keys_are_warnings_that_name_them() {
        let file = "num.io.threads=8\nno.such.key=1\n";
        let loaded = load(Some(("f", file.as_bytes())), &[]).expect("warnings only");
        assert_eq!(
            loaded.warnings,
            [
                "f:1: num.io.threads has no effect: Ringlane runs one shard (thread) per core, \
                 see ringlane.shards",
                "f:2: no.such.key is not a Ringlane setting; it is ignored",
            ]
        );
    }

    #[test]
    fn arguments_win_over_the_file_and_names_over_their_aliases() {
        let file = "num.partitions=3\nlog.roll.hours=1\nlog.roll.ms=5\nbroker.id=7\n";
        let loaded =
            load(Some(("f", file.as_bytes())), &["num.partitions=4".into()]).expect("good values");
        assert_eq!(loaded.config.num_partitions, 4);
        assert_eq!(loaded.config.log_roll_ms, 5);
        assert_eq!(loaded.config.node_id, 7);
    }

    #[test]
    fn arguments_win_over_the_file_whatever_name_either_uses() {
        let load = |file: &str, argument: &str| {
            let loaded = load(Some(("f", file.as_bytes())), &[argument.to_owned()]);
            loaded.expect("good values").config
        };
        for file in ["log.dirs=/file", "log.dir=/file"] {
            assert_eq!(load(file, "log.dir=/set").log_dirs, "/set");
            assert_eq!(load(file, "log.dirs=/set").log_dirs, "/set");
        }
        assert_eq!(load("node.id=1", "broker.id=2").node_id, 2);
        let files = ["log.retention.ms=5", "log.retention.minutes=5", "log.retention.hours=5"];
        for file in files {
            assert_eq!(load(file, "log.retention.hours=1").log_retention_ms, 3_600_000, "{file}");
            assert_eq!(load(file, "log.retention.ms=7").log_retention_ms, 7, "{file}");
        }
    }

    #[test]
    fn a_name_that_an_argument_overrules_is_not_reported_as_given() {
        let file = b"log.retention.ms=5\nlog.retention.hours=2\nnum.io.threads=3\n";
        let loaded = load(Some(("f", file)), &["log.retention.minutes=1".into()]).expect("good");
        let given = |name| loaded.config.startup_values.get(name);
        let names = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
        assert_eq!(names.map(given), [None, Some("1"), Some("2")]);
        assert_eq!(given("num.io.threads"), Some("3"));
    }

    #[test]
    fn a_file_without_settings_is_told() {
        let loaded = load(Some(("f", b"# node.id=1\n")), &[]).expect("defaults");
        assert_eq!(loaded.warnings, ["f has no settings in it, so the defaults apply"]);
    }

    #[test]
    fn a_name_in_other_letters_is_read_and_told() {
        let loaded = load(Some(("f", b"Log.Dirs=/data\nNUM.PARTITIONS=3\n")), &[]).expect("good");
        assert_eq!((loaded.config.log_dirs.as_str(), loaded.config.num_partitions), ("/data", 3));
        let [first, _] = &loaded.warnings[..] else { panic!("{:?}", loaded.warnings) };
        assert_eq!(first, "f:1: Log.Dirs is read as log.dirs");
    }

    #[test]
    fn log_directories_are_a_list() {
        let file = "log.dirs=/a, /b\nlog.dir=/c\n";
        let config = load(Some(("f", file.as_bytes())), &[]).expect("good values").config;
        assert_eq!(config.log_directories(), [Path::new("/a"), Path::new("/b")]);
        assert_eq!(config.metadata_directory(), Path::new("/a"));
        let config = load(Some(("f", b"metadata.log.dir=/m")), &[]).expect("good values").config;
        assert_eq!(config.metadata_directory(), Path::new("/m"));
        assert_eq!(
            error("log.dirs=/a,/b/,/a"),
            "server.properties:1: log.dirs=/a,/b/,/a: names /a twice"
        );
        assert!(error("log.dirs=/a,").contains("separated by commas"));
    }

    #[test]
    fn milliseconds_win_over_minutes_and_those_over_hours() {
        let retention = |file: &str| {
            load(Some(("f", file.as_bytes())), &[]).expect("good").config.log_retention_ms
        };
        assert_eq!(retention(""), 168 * 3_600_000);
        assert_eq!(retention("log.retention.hours=2"), 7_200_000);
        assert_eq!(retention("log.retention.minutes=3\nlog.retention.hours=2"), 180_000);
        assert_eq!(retention("log.retention.ms=5\nlog.retention.minutes=3"), 5);
        assert_eq!(retention("log.retention.hours=-1"), -1);
        assert_eq!(retention("log.retention.hours=0\nlog.retention.minutes=10"), 600_000);
        assert!(error("log.retention.ms=0").contains("at least 1"));
        assert!(error("log.cleanup.policy=forget").contains("must be delete"));
    }

    #[test]
    fn the_least_compaction_lag_is_not_above_the_most() {
        let (least, most) =
            ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms");
        assert_eq!(
            error(&format!("{least}=6\n{most}=5\n")),
            format!("server.properties:1: {least}=6: must not be above {most}, which is 5")
        );
        let file = format!("{least}=5\n{most}=5\n");
        load(Some(("f", file.as_bytes())), &[]).expect("Kafka starts with it");
    }
}
