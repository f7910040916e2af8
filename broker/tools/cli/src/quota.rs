//! `ringlane quota`: the quotas of users, client ids and addresses (KIP-546).

use clap::{Args, Subcommand};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error};
use ringlane_command::amounts::{self};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::print;
use ringlane_properties::{Unit, nearest_name};
use ringlane_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use ringlane_wire::messages::describe_client_quotas::{self, ComponentData};
use ringlane_wire::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use serde_json::{Value, json};

use crate::rows::Rows;

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;
const MATCH_ANY_NAME: i8 = 2;
const SUBJECT: &str = "the quotas";
const KEYS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

/// Manage the quotas of users, client ids and IP addresses.
#[derive(Args)]
#[command(after_help = "Quotas, each per broker:
  producer_byte_rate, consumer_byte_rate   bytes per second
  request_percentage                       request time, in percent of one core
  controller_mutation_rate                 partitions created or deleted per second
  connection_creation_rate                 connections per second, for addresses only

Examples:
  ringlane quota set --client-id etl producer_byte_rate=10MiB
  ringlane quota set --default-ip connection_creation_rate=50
  ringlane quota list
  ringlane quota unset --client-id etl producer_byte_rate")]
pub struct Quota {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List all quotas, or those of a user, client id or address.
    List {
        #[command(flatten)]
        entity: Entity,
        #[command(flatten)]
        rows: Rows,
    },
    /// Set quotas for a user, a client id, both together, or an address.
    Set {
        /// The quotas to set, such as producer_byte_rate=10MiB. `ringlane quota --help` lists them.
        #[arg(required = true, value_name = "QUOTA=NUMBER", value_parser = quota_value)]
        values: Vec<(String, f64)>,
        #[command(flatten)]
        entity: Entity,
    },
    /// Remove quotas.
    Unset {
        /// The quotas to remove, such as producer_byte_rate.
        #[arg(required = true, value_name = "QUOTA")]
        keys: Vec<String>,
        #[command(flatten)]
        entity: Entity,
    },
}

#[derive(Args, Clone, Default)]
struct Entity {
    /// This user, without `User:`.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The default for users without a quota of their own.
    #[arg(long, conflicts_with = "user")]
    default_user: bool,
    /// Clients with this client.id.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// The default for client ids without a quota of their own.
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
    /// This IP address.
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
    /// The default for IP addresses without a quota of their own.
    #[arg(long, conflicts_with = "ip")]
    default_ip: bool,
}

impl Entity {
    fn parts(&self) -> Vec<EntityData<'_>> {
        let all = [
            ("user", self.user.as_deref(), self.default_user),
            ("client-id", self.client_id.as_deref(), self.default_client_id),
            ("ip", self.ip.as_deref(), self.default_ip),
        ];
        let given = all.into_iter().filter(|(_, name, is_default)| name.is_some() || *is_default);
        given.map(|(entity_type, entity_name, _)| EntityData { entity_type, entity_name }).collect()
    }
}

fn quota_value(text: &str) -> Result<(String, f64), String> {
    let (key, value) = key_value(text)?;
    let rate = Unit::of_setting(&key).and_then(|unit| amounts::read(unit, &value).ok());
    let number = rate.map(|rate| rate as f64).or(value.parse().ok());
    let number = number.filter(|number| number.is_finite() && *number > 0.0);
    Ok((key, number.ok_or("expected a number above 0, or for bytes a rate such as 10MiB")?))
}

impl Quota {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::List { entity, rows } => {
            rows.print("user client_id ip quota value", list(&client, &entity).await?)
        }
        Command::Set { values, entity } => {
            let ops =
                values.iter().map(|(key, value)| OpData { key, value: *value, remove: false });
            alter(&client, &entity, ops.collect()).await
        }
        Command::Unset { keys, entity } => {
            let ops = keys.iter().map(|key| OpData { key, value: 0.0, remove: true });
            alter(&client, &entity, ops.collect()).await
        }
    }
}

/// Returns every quota, as `quota list --json` prints it.
pub(crate) async fn all(client: &Client) -> Result<Value, Failure> {
    Ok(list(client, &Entity::default()).await?.into())
}

async fn list(client: &Client, entity: &Entity) -> Result<Vec<Value>, Failure> {
    let components = entity.parts().into_iter().map(|part| ComponentData {
        entity_type: part.entity_type,
        match_type: if part.entity_name.is_some() { MATCH_EXACT } else { MATCH_DEFAULT },
        r#match: part.entity_name,
    });
    let request = DescribeClientQuotasRequest { components: components.collect(), strict: false };
    let described = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<DescribeClientQuotasRequest<'_>>()?;
        frame.check(response.error_code, SUBJECT, response.error_message)?;
        Ok(response.entries.iter().flatten().flat_map(entry_rows).collect())
    });
    Ok(described.await?)
}

fn entry_rows(entry: &describe_client_quotas::EntryData<'_>) -> Vec<Value> {
    let name = |entity_type: &str| {
        let part = entry.entity.iter().find(|part| part.entity_type == entity_type);
        part.map(|part| part.entity_name.unwrap_or("<default>"))
    };
    let rows = entry.values.iter().map(|quota| {
        let whole = quota.value as i64;
        let value = if whole as f64 == quota.value { json!(whole) } else { json!(quota.value) };
        json!({
            "user": name("user"), "client_id": name("client-id"), "ip": name("ip"),
            "quota": quota.key, "value": value,
        })
    });
    rows.collect()
}

async fn alter(client: &Client, entity: &Entity, ops: Vec<OpData<'_>>) -> Result<(), Failure> {
    let entity = entity.parts();
    if entity.is_empty() {
        let problem = "specify the quota's entity with --user, --client-id, --ip or one of the \
             --default-* options";
        return Err(Failure::Usage(problem.into()));
    }
    let meant = ops.iter().find_map(|op| nearest_name(op.key, KEYS));
    let hint = meant.map(|key| format!("did you mean {key}?")).unwrap_or_default();
    submit(client, EntryData { entity, ops }, false).await.map_err(|it| it.and(&hint))?;
    print("altered the quotas\n")
}

/// Returns the user, the name and the value of each quota that applies to one whole user.
pub(crate) async fn of_users(client: &Client) -> Result<Vec<(String, String, f64)>, Failure> {
    let components =
        vec![ComponentData { entity_type: "user", match_type: MATCH_ANY_NAME, r#match: None }];
    let request = DescribeClientQuotasRequest { components, strict: true };
    let described = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<DescribeClientQuotasRequest<'_>>()?;
        frame.check(response.error_code, SUBJECT, response.error_message)?;
        let mut all = Vec::new();
        for entry in response.entries.iter().flatten() {
            let Some(user) = entry.entity.first().and_then(|it| it.entity_name) else { continue };
            all.extend(
                entry.values.iter().map(|it| (user.to_owned(), it.key.to_owned(), it.value)),
            );
        }
        Ok(all)
    });
    Ok(described.await?)
}

/// Returns who has quotas, apart from single users with a name.
pub(crate) async fn other_entities(client: &Client) -> Result<Vec<String>, Error> {
    let request = DescribeClientQuotasRequest::default();
    let described = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<DescribeClientQuotasRequest<'_>>()?;
        frame.check(response.error_code, SUBJECT, response.error_message)?;
        let mut all = Vec::new();
        for entity in response.entries.iter().flatten().map(|entry| &entry.entity) {
            let parts = entity.iter().map(|part| (part.entity_type, part.entity_name));
            let parts = Vec::from_iter(parts);
            if !matches!(parts[..], [("user", Some(name))] if !name.is_empty()) {
                let named =
                    parts.iter().map(|it| format!("{} {}", it.0, it.1.unwrap_or("<default>")));
                all.push(Vec::from_iter(named).join(" with "));
            }
        }
        Ok(all)
    });
    described.await
}

/// Sets one quota of a user, or removes it.
pub(crate) async fn alter_user(
    client: &Client,
    user: &str,
    (key, value): (&str, Option<f64>),
    validate_only: bool,
) -> Result<(), Failure> {
    let entity = vec![EntityData { entity_type: "user", entity_name: Some(user) }];
    let ops = vec![OpData { key, value: value.unwrap_or(0.0), remove: value.is_none() }];
    submit(client, EntryData { entity, ops }, validate_only).await
}

async fn submit(client: &Client, entry: EntryData<'_>, validate_only: bool) -> Result<(), Failure> {
    let request = AlterClientQuotasRequest { entries: vec![entry], validate_only };
    let altered = route::call(client, Target::Any, &request, |frame| {
        let results = frame.decode::<AlterClientQuotasRequest<'_>>()?.entries;
        results.iter().try_for_each(|it| frame.check(it.error_code, SUBJECT, it.error_message))
    });
    Ok(altered.await?)
}
