//! `ringlane acl explain`: runs the broker's own rules on a broker's settings and ACLs.

use std::net::IpAddr;

use clap::Args;
use ringlane_acl::{
    Acl, AclFilter, AclIndex, Decision, Operation, PatternFilter, Policy, Resource, ResourceType,
    Subject, WILDCARD,
};
use ringlane_client::Client;
use ringlane_command::connect::Connect;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};
use ringlane_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use serde_json::json;

use super::arguments::{self, Resources};
use super::{requests, table};

/// The resource type of DescribeConfigs.
const BROKER: i8 = 4;

const BY_CLUSTER: &str = "the permission is on the cluster. It overrides the topic's own ACLs for \
                          creating or deleting the topic, but does not cover DeleteRecords";
const BY_ANY_TOPIC: &str = "a producer does not need IdempotentWrite if it may write to any topic";

/// Say whether a principal may do something, and which rule decides that.
///
/// The exit code is 0 only if the access is allowed. The command needs describe and
/// describe-configs on the cluster.
#[derive(Args, Clone)]
pub(super) struct Explain {
    /// The principal to check. `alice` means `User:alice`.
    #[arg(value_parser = arguments::principal)]
    principal: String,
    /// The operation, such as read, write or describe-configs.
    operation: Operation,
    #[command(flatten)]
    resources: Resources,
    /// The client's IP address. Without it, only ACLs for all hosts are considered.
    #[arg(long)]
    host: Option<IpAddr>,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Explain {
    pub(super) fn run(self) -> Result<(), Failure> {
        if self.resources.all().len() != 1 || self.operation == Operation::All {
            return Err(Failure::Usage(
                "specify exactly one resource, and one operation other than `all`".into(),
            ));
        }
        self.connect.clone().run(move |client| self.clone().explain(client))
    }

    fn resource(&self) -> Resource<'_> {
        self.resources.all()[0]
    }

    /// Returns the resources of which one must permit the operation. Brokers accept Create and
    /// Delete on the cluster for every topic.
    fn alternatives(&self) -> Vec<Resource<'_>> {
        let cluster_suffices = self.resource().kind == ResourceType::Topic
            && matches!(self.operation, Operation::Create | Operation::Delete);
        [self.resource()].into_iter().chain(cluster_suffices.then_some(Resource::CLUSTER)).collect()
    }

    async fn explain(self, client: Client) -> Result<(), Failure> {
        let (resources, mut notes) = (self.alternatives(), Vec::new());
        let filters = resources.iter().map(|resource| AclFilter {
            resource_type: Some(resource.kind),
            resource_name: Some(resource.name),
            pattern: PatternFilter::Match,
            ..AclFilter::default()
        });
        let acls = requests::describe(&client, &filters.collect::<Vec<_>>()).await?;
        let policy = policy(&client, &mut notes).await?;
        if self.host.is_none() && acls.iter().any(|acl| acl.host != WILDCARD) {
            notes.push("ACLs for specific hosts were ignored; add --host IP to apply them".into());
        }
        let index: AclIndex = acls.iter().cloned().collect();
        let subject = Subject { principal: &self.principal, address: self.host };
        let mut decision = policy.decide(&index, subject, self.operation, resources[0]);
        let on_cluster = policy.decide(&index, subject, self.operation, Resource::CLUSTER);
        if resources.len() > 1 && !decision.is_allowed() && on_cluster.is_allowed() {
            decision = on_cluster;
            notes.push(BY_CLUSTER.into());
        } else if self.operation == Operation::IdempotentWrite {
            notes.push(BY_ANY_TOPIC.into());
        }
        if self.json {
            print_json(&as_json(decision, &acls, &notes))?;
        } else {
            print(self.text(decision, &acls, &notes))?;
        }
        if decision.is_allowed() { Ok(()) } else { Err(Failure::Failed("access is denied".into())) }
    }

    fn text(&self, decision: Decision<'_>, acls: &[Acl], notes: &[String]) -> String {
        let Self { principal, operation, .. } = self;
        let (may, on) = (if decision.is_allowed() { "may" } else { "may not" }, self.resource());
        let lines = [format!("{principal} {may} {operation} {on}"), format!("because {decision}")];
        let mut text = lines.map(|line| escape::line(&line) + "\n").concat();
        if !acls.is_empty() {
            text += &format!("\nACLs that cover this resource:\n{}", table(acls));
        }
        text.extend(notes.iter().map(|note| format!("\nNote: {}.\n", escape::line(note))));
        text
    }
}

fn as_json(decision: Decision<'_>, acls: &[Acl], notes: &[String]) -> serde_json::Value {
    let (rule, acl) = match decision {
        Decision::SuperUser => ("super.users", None),
        Decision::Acl(acl) => ("acl", Some(acl.to_json())),
        Decision::Unprotected => ("allow.everyone.if.no.acl.found", None),
        _ => ("default", None),
    };
    json!({
        "allowed": decision.is_allowed(), "rule": rule, "acl": acl, "notes": notes,
        "resource_acls": acls.iter().map(Acl::to_json).collect::<Vec<_>>(),
    })
}

async fn policy(client: &Client, notes: &mut Vec<String>) -> Result<Policy, Failure> {
    let resource_name = &requests::broker(client)?.to_string();
    let broker =
        DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![broker], ..Default::default() };
    let frame = requests::connection(client).await?.call(&request).await?;
    let result = frame.decode::<DescribeConfigsRequest<'_>>()?.results.pop().unwrap_or_default();
    frame.check(result.error_code, "the broker's settings", result.error_message)?;
    let [super_users, everyone] = ["super.users", "allow.everyone.if.no.acl.found"].map(|name| {
        let setting = result.configs.iter().find(|setting| setting.name == name);
        // Apache Kafka hides both.
        if setting.is_some_and(|setting| setting.is_sensitive) {
            notes.push(format!(
                "the broker hides the value of {name}, so it is assumed to be unset"
            ));
        }
        setting.and_then(|setting| setting.value).unwrap_or_default()
    });
    Ok(Policy::new(super_users.split(';'), everyone.trim().eq_ignore_ascii_case("true")))
}
