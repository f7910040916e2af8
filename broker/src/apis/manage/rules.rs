//! The calls that show and change the rules for topics.

use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_admin::rules::{self, Screen};
use ringlane_client::rules::{
    CheckTopics, DescribeReservations, ListRules, ListViolations, Reservation, Rule, SetRule,
};
use ringlane_controller::{ClusterImage, MetadataLevel, RecordKind};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::{Failure, RULES_MAX, catch_up, distinct_prefixes, require};
use crate::apis::{Request, errors, metadata_records};
use crate::cluster::topic_rules::is_exempt;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn list(request: &Request, _: ListRules) -> Result<Vec<Rule>, Failure> {
    // `rule set` changes what it has read here. Without a controller, nothing can have changed.
    let _ = request.shard.reactor.timeout(CATCH_UP_TIMEOUT, Box::pin(catch_up(request))).await;
    Ok(rules::all(&request.shard.image.current()))
}

pub(super) async fn set(request: &Request, call: SetRule) -> Result<(), Failure> {
    validate(request, &call.rule)?;
    let result = store(request, &call).await;
    if !call.validate_only {
        let code = result.as_ref().map_or_else(|failure| failure.0, |()| ErrorCode::NONE);
        request.audit(Resource::CLUSTER, code, || json!({ "topic_rule": call.rule }));
    }
    result
}

fn validate(request: &Request, rule: &Rule) -> Result<(), Failure> {
    rules::validate(rule, &request.shard.current_settings())
}

async fn store(request: &Request, call: &SetRule) -> Result<(), Failure> {
    catch_up(request).await?;
    let (image, kind) = (request.shard.image.current(), RecordKind::TOPIC_RULES);
    let is_new = !call.rule.is_empty() && image.record(kind, call.rule.prefix.as_bytes()).is_none();
    if image.metadata_level() < MetadataLevel::V11 {
        let text = "Brokers of an older release would ignore the rule; finish the upgrade first.";
        return Err((ErrorCode::FEATURE_UPDATE_FAILED, text.to_owned()));
    } else if is_new && image.records(kind).count() >= RULES_MAX {
        let text =
            format!("A cluster may have {RULES_MAX} rules; delete one, or use shorter prefixes.");
        return Err((ErrorCode::POLICY_VIOLATION, text));
    } else if call.validate_only {
        return Ok(());
    }
    metadata_records::alter(request, vec![rules::store(&image, &call.rule)]).await
}

pub(super) async fn reservations(
    request: &Request,
    call: DescribeReservations,
) -> Result<Vec<Reservation>, Failure> {
    distinct_prefixes(&call.prefixes)?;
    let count = move |screen: Screen<'_>, _: &ClusterImage| {
        call.prefixes.iter().map(|prefix| screen.reservation(prefix)).collect()
    };
    Ok(with_screen(request, Vec::new(), count).await)
}

pub(super) async fn violations(
    request: &Request,
    call: ListViolations,
) -> Result<Vec<(String, Vec<String>)>, Failure> {
    let find = move |screen: Screen<'_>, image: &ClusterImage| {
        let all = image.topics_with_prefix(&call.prefix).map(|it| (it, screen.violations(it)));
        let broken = all.filter(|(_, sentences)| !sentences.is_empty());
        Vec::from_iter(broken.map(|(topic, sentences)| (topic.name.clone(), sentences)))
    };
    let mut shown = Vec::new();
    for row in with_screen(request, Vec::new(), find).await {
        if request.is_allowed(Operation::Describe, Resource::topic(&row.0)) {
            shown.push(row);
        }
        request.shard.reactor.yield_if_due().await;
    }
    Ok(shown)
}

pub(super) async fn check(request: &Request, call: CheckTopics) -> Result<(), Failure> {
    let CheckTopics { rules, topics } = call;
    if !rules.is_empty() {
        // A planned budget would reveal the use of any prefix.
        require(request, Operation::AlterConfigs)?;
    }
    for rule in &rules {
        validate(request, rule)?;
        request.shard.reactor.yield_if_due().await;
    }
    let has_rules = request.shard.image.current().records(RecordKind::TOPIC_RULES).next().is_some();
    if rules.is_empty() && !has_rules {
        return Ok(());
    }
    for topic in &topics {
        let allowed = request.require(Operation::Describe, Resource::topic(&topic.name));
        allowed.map_err(|code| (code, format!("It needs Describe on {:.249}.", topic.name)))?;
        request.shard.reactor.yield_if_due().await;
    }
    let check = move |mut screen: Screen<'_>, _: &ClusterImage| {
        topics.into_iter().try_for_each(|topic| screen.planned(topic))
    };
    let checked = with_screen(request, rules, check).await;
    checked.map_err(|error| (errors::of_command(&error), error.to_string()))
}

/// Runs `work` beside the shard, because it may pass over all topics.
async fn with_screen<T: Send + 'static>(
    request: &Request,
    planned: Vec<Rule>,
    work: impl FnOnce(Screen<'_>, &ClusterImage) -> T + Send + 'static,
) -> T {
    let (shard, image) = (&request.shard, request.shard.image.current());
    let settings = shard.settings(&image);
    let work = move || work(Screen::new((&image, &settings), is_exempt, planned), &image);
    shard.reactor.offload(true, work).await
}
