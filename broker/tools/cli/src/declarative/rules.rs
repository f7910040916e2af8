//! The rules for topics as `TopicRule` resources, which are Ringlane's own kind.

use ringlane_client::rules::{ListRules, PlannedTopic, Rule};
use ringlane_client::{Client, Error, manage};
use ringlane_command::failure::Failure;
use ringlane_properties::in_unit_of_setting;
use serde_json::{Value, json};

use super::field::Field;
use super::step::{Step, TopicChange};
use crate::topic::validate;

pub(super) const KIND: &str = "TopicRule";
pub(super) const API_VERSION: &str = "ringlane/v1";

/// So many topics with their settings fit one request.
const TOPICS_AT_ONCE: usize = 1000;

pub(super) fn parse(spec: &Field<'_>) -> Result<Rule, Failure> {
    let [prefix, min, max, allow] = spec.fields(["prefix", "min", "max", "allow"])?;
    let missing = || prefix.error("is missing; \"\" covers all topics");
    let mut rule =
        Rule { prefix: prefix.text()?.ok_or_else(missing)?.to_owned(), ..Rule::default() };
    for (bounds, field) in [(&mut rule.min, min), (&mut rule.max, max)] {
        for (key, field) in field.entries()? {
            bounds.insert(key.to_owned(), value(key, &field)?);
        }
    }
    for (key, field) in allow.entries()? {
        let items = if field.value.is_array() { field.items()? } else { vec![field] };
        let values = items.iter().map(|item| value(key, item)).collect::<Result<_, _>>()?;
        rule.allow.insert(key.to_owned(), values);
    }
    Ok(rule)
}

fn value(key: &str, field: &Field<'_>) -> Result<String, Failure> {
    let text = field.resolved().text()?.ok_or_else(|| field.error("is missing"))?;
    let number = in_unit_of_setting(key, text).map_err(|problem| field.error(problem))?;
    Ok(number.map_or_else(|| text.to_owned(), |number| number.to_string()))
}

pub(super) fn spec(rule: &Rule) -> Value {
    let mut spec = json!(rule);
    if let Some(fields) = spec.as_object_mut() {
        fields.retain(|_, field| *field != json!({}));
    }
    spec
}

/// Kafka and older releases have none.
pub(super) async fn list(client: &Client) -> Result<Vec<Rule>, Error> {
    match manage::call(client, &ListRules {}).await {
        Err(error) if error.is_unsupported() => Ok(Vec::new()),
        listed => listed,
    }
}

/// Checks the topics of a plan together, against the rules as the plan leaves them.
pub(super) async fn check(client: &Client, steps: &[Step]) -> Result<(), Error> {
    let rules = Vec::from_iter(steps.iter().filter_map(Step::rule).cloned());
    for topics in Vec::from_iter(steps.iter().filter_map(planned)).chunks(TOPICS_AT_ONCE) {
        validate::by_rules(client, rules.clone(), topics.to_vec()).await?;
    }
    Ok(())
}

fn planned(step: &Step) -> Option<PlannedTopic> {
    match step.clone() {
        Step::CreateTopic(new) => Some(PlannedTopic {
            name: new.name,
            partitions: new.partition_count,
            replicas: new.replication_factor,
            set: new.configs,
            unset: Vec::new(),
        }),
        Step::AlterTopic(TopicChange { name, set, unset, partitions, replicas, .. }) => {
            Some(PlannedTopic { name, partitions, replicas, set, unset })
        }
        _ => None,
    }
}
