//! The bounds of a rule: which ones are valid, and whether a topic keeps them.

use std::collections::BTreeSet;

use ringlane_client::rules::{PARTITIONS, REPLICAS, Rule, TOTAL_BYTES, TOTAL_PARTITIONS, amount};
use ringlane_config::{BrokerConfig, TopicConfig, Type};
use ringlane_controller::topic_name;
use ringlane_properties::did_you_mean;
use ringlane_wire::ErrorCode;

use super::shape::{Resolved, reserved_bytes};
use crate::errors::Refused;

const COUNTS: [&str; 2] = [REPLICAS, PARTITIONS];
const BUDGETS: [&str; 2] = [TOTAL_PARTITIONS, TOTAL_BYTES];

/// A refusal quotes the rule, and must fit a string of Kafka's protocol.
const RULE_BYTES_MAX: usize = 8192;

/// Checks a rule before it is stored.
///
/// # Errors
/// INVALID_CONFIG, with a sentence that says what to change.
pub fn validate(rule: &Rule, settings: &BrokerConfig) -> Result<(), Refused> {
    let prefix = &rule.prefix;
    if prefix.len() + rule.to_string().len() > RULE_BYTES_MAX {
        return invalid(format!("A rule may have at most {RULE_BYTES_MAX} bytes."));
    } else if !["", ".", ".."].contains(&prefix.as_str()) && topic_name::validate(prefix).is_err() {
        return invalid(format!(
            "No topic begins with {prefix:?}: a prefix has only letters, digits, '.', '_' and '-', \
             and no wildcard. The empty prefix covers all topics."
        ));
    }
    rule.subjects().try_for_each(|subject| validate_subject(rule, subject, settings))
}

fn validate_subject(rule: &Rule, subject: &str, settings: &BrokerConfig) -> Result<(), Refused> {
    let setting = TopicConfig::SETTINGS.iter().find(|it| it.name == subject);
    let (min, max, allowed) =
        (rule.min.get(subject), rule.max.get(subject), rule.allow.get(subject));
    let own = || COUNTS.into_iter().chain(BUDGETS);
    if setting.is_none() && !own().any(|it| it == subject) {
        let hint =
            did_you_mean(subject, own().chain(TopicConfig::SETTINGS.iter().map(|it| it.name)));
        let own = Vec::from_iter(own()).join(", ");
        return invalid(format!("A rule bounds {own} or a topic setting, and not {subject}{hint}"));
    } else if BUDGETS.contains(&subject) && (min.is_some() || allowed.is_some()) {
        return invalid(format!("{subject} is a budget, which has only a maximum."));
    } else if allowed.is_some_and(|all| all.is_empty() || min.or(max).is_some()) {
        return invalid(format!(
            "Give {subject} either allowed values, or a minimum and a maximum."
        ));
    }
    let is_number =
        setting.is_none_or(|it| matches!(it.kind, Type::Int | Type::Long | Type::Double));
    if !is_number && min.or(max).is_some() {
        return invalid(format!("{subject} is no number: list its allowed values instead."));
    }
    for value in min.into_iter().chain(max).chain(allowed.into_iter().flatten()) {
        match setting {
            Some(_) => TopicConfig::check(subject, value, settings).or_else(invalid)?,
            None if value.parse::<u64>().is_ok() => {}
            None => {
                return invalid(format!("{subject} must be a whole number, and not {value:?}."));
            }
        }
    }
    match min.zip(max) {
        Some((min, max)) if number(subject, min) > number(subject, max) => {
            invalid(format!("No topic could keep both {subject}>={min} and {subject}<={max}."))
        }
        _ => Ok(()),
    }
}

fn invalid(text: String) -> Result<(), Refused> {
    Err((ErrorCode::INVALID_CONFIG, text))
}

/// Rewrites the allowed values as [`Resolved::value`] would, such as `TRUE` to `true`.
pub(super) fn normalized(mut rule: Rule, defaults: &TopicConfig) -> Rule {
    let mut config = defaults.clone();
    for (subject, values) in &mut rule.allow {
        for value in values {
            let of_setting = config.set(subject, value).ok().and_then(|()| config.show(subject));
            let of_count = || value.parse::<u64>().ok().map(|count| count.to_string());
            if let Some(text) = of_setting.or_else(of_count) {
                *value = text;
            }
        }
    }
    rule
}

/// A negative time, size or count means no limit.
fn number(subject: &str, text: &str) -> f64 {
    let number = text.parse().unwrap_or(f64::INFINITY);
    if number < 0.0 && !subject.ends_with(".level") { f64::INFINITY } else { number }
}

/// Returns how a message names the rule of `prefix`.
pub(super) fn name_of(prefix: &str) -> String {
    match prefix {
        "" => "the rule for all topics".to_owned(),
        _ => format!("the rule for the prefix '{prefix}'"),
    }
}

/// The rules that hold for one topic, the one with the longest prefix first. Of those that bound a
/// subject, the first decides.
pub(super) struct Bounds<'a> {
    pub(super) rules: Vec<&'a Rule>,
    pub(super) defaults: &'a TopicConfig,
}

impl Bounds<'_> {
    /// Returns a sentence for each bound that `after` breaks. A topic that has broken a bound
    /// `before` may keep its value, or come nearer.
    pub(super) fn broken(&self, before: Option<&Resolved>, after: &Resolved) -> Vec<String> {
        let mut decided = BTreeSet::from(BUDGETS);
        let mut sentences = Vec::new();
        for rule in &self.rules {
            for subject in rule.subjects().filter(|subject| decided.insert(subject)) {
                sentences.extend(self.check(rule, subject, before, after));
            }
            sentences.extend(self.check_limited(rule, before, after));
        }
        sentences
    }

    fn check(
        &self,
        rule: &Rule,
        subject: &str,
        before: Option<&Resolved>,
        after: &Resolved,
    ) -> Option<String> {
        let of = |text: &str| number(subject, text);
        let (min, max, allowed) =
            (rule.min.get(subject), rule.max.get(subject), rule.allow.get(subject));
        let (old, new) = (before.map(|topic| topic.value(subject)), after.value(subject));
        let is_new = |is_worse: fn(&f64, &f64) -> bool| {
            old.as_ref().is_none_or(|old| is_worse(&of(&new), &of(old)))
        };
        let upper = || match allowed {
            Some(all) => Some(format!("={}", all.join(" or "))),
            None => Some(format!("<={}", amount(subject, max?))),
        };
        let found = match new.as_str() {
            "-1" if of(&new).is_infinite() => format!("{subject}=-1 (no limit)"),
            _ => format!("{subject}={new}"),
        };
        let (found, bound) = match (min, max, allowed) {
            (Some(min), ..) if of(&new) < of(min) && is_new(f64::lt) => {
                (found, format!(">={}", amount(subject, min)))
            }
            (_, Some(max), _) if of(&new) > of(max) && is_new(f64::gt) => (found, upper()?),
            (.., Some(all)) if !all.contains(&new) && old.as_ref() != Some(&new) => {
                (found, upper()?)
            }
            _ => {
                let mut limits = max.into_iter().chain(allowed.into_iter().flatten());
                let is_limited = limits.all(|limit| of(limit).is_finite());
                (self.escape(subject, before, after).filter(|_| is_limited)?, upper()?)
            }
        };
        Some(format!("{found} breaks {subject}{bound} in {}", name_of(&rule.prefix)))
    }

    /// A budget of bytes can count only topics whose size has a limit.
    fn check_limited(
        &self,
        rule: &Rule,
        before: Option<&Resolved>,
        after: &Resolved,
    ) -> Option<String> {
        let budget = amount(TOTAL_BYTES, rule.max.get(TOTAL_BYTES)?);
        // An older topic may keep what it has, but not for further replicas.
        let before = before.filter(|it| it.shape.replicas >= after.shape.replicas);
        let is_limited = |topic: &Resolved| reserved_bytes(&topic.config).is_some();
        let found = match !is_limited(after) && before.is_none_or(is_limited) {
            true => "retention.bytes=-1 (no limit; set one)".to_owned(),
            false => self.escape("retention.bytes", before, after)?,
        };
        Some(format!("{found} breaks {TOTAL_BYTES}<={budget} in {}", name_of(&rule.prefix)))
    }

    /// Describes a setting that keeps records beyond the limit `subject` of retention, for longer
    /// than `before`. One that a rule bounds does not count, because the rule's author has decided
    /// about it.
    fn escape(&self, subject: &str, before: Option<&Resolved>, after: &Resolved) -> Option<String> {
        let is_bounded = |key| self.rules.iter().any(|it| it.subjects().any(|own| own == key));
        let is_old = |key| {
            before.is_some_and(|before| {
                before.escapes(subject, self.defaults).contains(&key)
                    && number(key, &after.value(key)) <= number(key, &before.value(key))
            })
        };
        let mut keys = after.escapes(subject, self.defaults).into_iter();
        let key = keys.find(|key| !is_bounded(*key) && !is_old(*key))?;
        Some(format!("{key}={}, which keeps records beyond {subject},", after.value(key)))
    }
}
