//! `ringlane acl`: lists, creates and deletes ACLs, and explains decisions.

mod arguments;
mod create;
mod explain;
pub(crate) mod requests;

use arguments::Resources;
use clap::{Args, Subcommand};
use ringlane_acl::{Acl, AclFilter, Operation, PatternFilter, PatternType, Permission};
use ringlane_client::Client;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};

/// Manage ACLs, and find out why an operation is allowed or denied.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane acl allow alice --producer --topic orders
  ringlane acl allow bob --consumer --topic orders --group billing
  ringlane acl deny '*' --operation delete --topic prod. --prefixed
  ringlane acl list --topic orders
  ringlane acl explain bob write --topic orders
  ringlane acl delete --principal bob --dry-run")]
pub struct Acls {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Allow a principal to perform operations on resources.
    Allow(create::Create),
    /// Deny operations on resources to a principal. A Deny ACL overrides every Allow ACL.
    Deny(create::Create),
    /// List ACLs. Given a resource, list every ACL that applies to it, including prefixed and
    /// wildcard ACLs.
    List(Selection),
    Delete(Delete),
    Explain(explain::Explain),
}

#[derive(Args, Clone)]
struct Selection {
    /// Only ACLs of this principal. `alice` means `User:alice`.
    #[arg(long, value_parser = arguments::principal)]
    principal: Option<String>,
    #[command(flatten)]
    resources: Resources,
    /// Only prefixed ACLs.
    #[arg(long)]
    prefixed: bool,
    /// Only ACLs for this operation.
    #[arg(long)]
    operation: Option<Operation>,
    /// Only ACLs with exactly this host.
    #[arg(long)]
    host: Option<String>,
    /// Only ACLs with this permission type: `allow` or `deny`.
    #[arg(long)]
    permission: Option<Permission>,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Delete the ACLs that match a principal or an exact resource name, and print them.
///
/// The exit code is 1 if no ACL matches.
#[derive(Args, Clone)]
struct Delete {
    /// Only print what would be deleted.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    selection: Selection,
}

impl Acls {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Allow(args) => args.run(Permission::Allow),
            Command::Deny(args) => args.run(Permission::Deny),
            Command::Explain(args) => args.run(),
            Command::List(args) => args.connect.clone().run(move |c| list(c, args.clone())),
            Command::Delete(args) => {
                let Selection { principal, resources, connect, .. } = args.selection.clone();
                if principal.is_none() && resources.all().is_empty() {
                    return Err(Failure::Usage(
                        "specify --principal or a resource, such as --topic NAME".into(),
                    ));
                }
                connect.run(move |client| delete(client, args.clone()))
            }
        }
    }
}

impl Selection {
    /// Returns a filter for each resource. Names are compared as `pattern` without `--prefixed`.
    fn filters(&self, pattern: PatternFilter) -> Vec<AclFilter<'_>> {
        let prefixed = self.prefixed.then_some(PatternFilter::Is(PatternType::Prefixed));
        let common = AclFilter {
            pattern: prefixed.unwrap_or_default(),
            principal: self.principal.as_deref(),
            host: self.host.as_deref(),
            operation: self.operation,
            permission: self.permission,
            ..AclFilter::default()
        };
        let filters = self.resources.all().into_iter().map(|resource| AclFilter {
            resource_type: Some(resource.kind),
            resource_name: Some(resource.name),
            pattern: prefixed.unwrap_or(pattern),
            ..common
        });
        if filters.len() == 0 { vec![common] } else { filters.collect() }
    }
}

async fn list(client: Client, args: Selection) -> Result<(), Failure> {
    show(&requests::describe(&client, &args.filters(PatternFilter::Match)).await?, args.json)
}

async fn delete(client: Client, args: Delete) -> Result<(), Failure> {
    let filters = args.selection.filters(PatternFilter::Is(PatternType::Literal));
    let (acls, verb) = if args.dry_run {
        (requests::describe(&client, &filters).await?, "would delete")
    } else {
        (requests::delete(&client, &filters).await?, "deleted")
    };
    if acls.is_empty() {
        let text = "no ACL matches; `ringlane acl list` shows them, and a prefix needs --prefixed";
        return Err(Failure::Failed(text.into()));
    }
    eprint_line(format!("{verb} {} ACL(s)", acls.len()));
    show(&acls, args.selection.json)
}

fn show(acls: &[Acl], json: bool) -> Result<(), Failure> {
    if json { print_json(&acls.iter().map(Acl::to_json).collect()) } else { print(table(acls)) }
}

fn table(acls: &[Acl]) -> String {
    let head = ["PERMISSION", "PRINCIPAL", "HOST", "OPERATION", "RESOURCE", "PATTERN", "NAME"];
    let mut table = Table::new(&head);
    for acl in acls {
        table.row(vec![
            acl.permission.to_string(),
            acl.principal.clone(),
            acl.host.clone(),
            acl.operation.to_string(),
            acl.resource_type.to_string(),
            acl.pattern.to_string(),
            acl.resource_name.clone(),
        ]);
    }
    table.text()
}
