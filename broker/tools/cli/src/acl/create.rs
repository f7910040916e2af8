//! `ringlane acl allow` and `deny`: turns roles and operations into ACLs.

use std::collections::BTreeSet;

use clap::Args;
use ringlane_acl::{Acl, Operation, PatternType, Permission, Resource, ResourceType, matching};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;

use super::arguments::{self, Resources};
use super::{requests, show};

#[derive(Args, Clone)]
#[command(after_help = "Operations:
  topic              read, write, create, delete, alter, describe, describe-configs, alter-configs
  group              read, delete, describe, describe-configs, alter-configs
  transactional id   write, describe
  cluster            create, delete, alter, describe, describe-configs, alter-configs,
                     cluster-action, idempotent-write
  delegation token   describe
  user               create-tokens, describe-tokens
  every resource     all

Allowing read, write, delete or alter also allows describe.")]
pub(super) struct Create {
    /// The principal. `alice` means `User:alice`, and '*' means everyone.
    #[arg(value_parser = arguments::principal)]
    principal: String,
    /// Operations, separated by commas.
    #[arg(long, value_delimiter = ',', required_unless_present_any = ["producer", "consumer"])]
    operation: Vec<Operation>,
    /// What a producer needs: write on the topics and transactional ids.
    #[arg(long, requires = "topic")]
    producer: bool,
    /// What a consumer needs: read on the topics and groups.
    #[arg(long, requires_all = ["topic", "group"])]
    consumer: bool,
    #[command(flatten)]
    resources: Resources,
    /// Treat the resource names as prefixes.
    #[arg(long)]
    prefixed: bool,
    /// Only for clients at these IP addresses or networks (10.1.0.0/16).
    #[arg(long, default_value = "*", value_delimiter = ',', value_parser = arguments::host)]
    host: Vec<String>,
    /// Print the ACLs as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Create {
    pub(super) fn run(self, permission: Permission) -> Result<(), Failure> {
        let (acls, json) = (self.acls(permission).map_err(Failure::Usage)?, self.json);
        self.connect.run(move |client| {
            let acls = acls.clone();
            async move { requests::create(&client, &acls).await.and_then(|()| show(&acls, json)) }
        })
    }

    fn acls(&self, permission: Permission) -> Result<Vec<Acl>, String> {
        if !self.principal.starts_with("User:") {
            return Err("the principal must have the form User:NAME".into());
        }
        let mut acls = Vec::new();
        for resource in self.resources.all() {
            let pattern = self.pattern(resource)?;
            for operation in self.operations(resource.kind)? {
                acls.extend(self.host.iter().map(|host| Acl {
                    resource_type: resource.kind,
                    pattern,
                    resource_name: resource.name.to_owned(),
                    principal: self.principal.clone(),
                    host: host.clone(),
                    operation,
                    permission,
                }));
            }
        }
        acls.iter().try_for_each(Acl::validate).map_err(|error| error.to_string())?;
        acls.iter().try_for_each(matching::check_acl).map_err(|error| error.to_string())?;
        if acls.is_empty() { Err("name a resource, such as --topic NAME".into()) } else { Ok(acls) }
    }

    fn pattern(&self, resource: Resource<'_>) -> Result<PatternType, String> {
        // Brokers take such a star literally, so a denial would silently protect nothing.
        let is_glob = resource.name.contains('*') && (self.prefixed || resource.name.len() > 1);
        if is_glob {
            return Err(
                "'*' is a wildcard only as the entire name; for a prefix, omit it and add \
                 --prefixed"
                    .into(),
            );
        }
        let is_prefix = self.prefixed && resource != Resource::CLUSTER;
        Ok(if is_prefix { PatternType::Prefixed } else { PatternType::Literal })
    }

    fn operations(&self, kind: ResourceType) -> Result<BTreeSet<Operation>, String> {
        let applies = |operation: &Operation| {
            kind.operations().contains(operation)
                || *operation == Operation::All
                || (kind, *operation) == (ResourceType::Cluster, Operation::Delete)
        };
        if let Some(operation) = self.operation.iter().find(|operation| !applies(operation)) {
            return Err(format!("{operation} is not a valid operation on a {kind}"));
        }
        let mut all = BTreeSet::from_iter(self.operation.iter().copied());
        all.extend(self.producer.then_some(Operation::Write).filter(applies));
        all.extend(self.consumer.then_some(Operation::Read).filter(applies));
        if all.is_empty() { Err(format!("specify an --operation for the {kind}")) } else { Ok(all) }
    }
}
