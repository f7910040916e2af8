//! `ringlane token`: delegation tokens (KIP-48, KIP-373).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print_json, print_line};
use ringlane_command::position::time;
use ringlane_properties::Unit;
use ringlane_wire::messages::create_delegation_token::CreatableRenewers;
use ringlane_wire::messages::describe_delegation_token::DescribedDelegationToken;
use ringlane_wire::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use serde_json::{Value, json};

use crate::rows::Rows;

/// Create, renew and expire delegation tokens.
///
/// A job logs in with SCRAM and username="ID" password="HMAC" tokenauth="true", and then acts as
/// the token's owner.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane token create --renewer scheduler --command-config admin.properties
  ringlane token list --command-config admin.properties
  ringlane token expire ID --command-config admin.properties")]
pub struct Token {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    Create(Create),
    /// List the tokens that you may describe, without their HMACs.
    List(Rows),
    /// Extend a token, at most to its maximum lifetime.
    Renew {
        /// The token's id.
        #[arg(allow_hyphen_values = true)]
        id: String,
        /// How long the token stays valid from now. The default is the broker's
        /// delegation.token.expiry.time.ms.
        #[arg(long, value_name = "MS", value_parser = amount::<i64>(Unit::MS, 1..=i64::MAX))]
        period_ms: Option<i64>,
    },
    /// Invalidate a token now.
    Expire {
        /// The token's id.
        #[arg(allow_hyphen_values = true)]
        id: String,
    },
}

/// Create a token, and print its id and HMAC.
#[derive(Args, Clone)]
struct Create {
    /// The user that the token acts as, instead of you.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// A user who may renew and expire it. May be given more than once.
    #[arg(long = "renewer", value_name = "USER")]
    renewers: Vec<String>,
    /// The token's maximum lifetime. The default is the broker's delegation.token.max.lifetime.ms.
    #[arg(long, value_name = "MS", value_parser = amount::<i64>(Unit::MS, 1..=i64::MAX))]
    max_lifetime_ms: Option<i64>,
    #[command(flatten)]
    rows: Rows,
}

impl Token {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::Create(args) => create(&client, &args).await,
        Command::List(rows) => {
            let tokens = describe(&client).await?.into_iter().map(|(row, _)| row);
            rows.print("id owner expiry_time_ms max_time_ms renewers", tokens)
        }
        Command::Renew { id, period_ms } => {
            let (hmac, renew_period_ms) = (hmac(&client, &id).await?, period_ms.unwrap_or(-1));
            let request = RenewDelegationTokenRequest { hmac: &hmac, renew_period_ms };
            let frame = route::call_once(&client, Target::Any, &request).await?;
            let response = frame.decode::<RenewDelegationTokenRequest<'_>>()?;
            frame.check(response.error_code, &id, None)?;
            print_line(format!("renewed {id} until {}", time(response.expiry_timestamp_ms)))
        }
        Command::Expire { id } => {
            let hmac = hmac(&client, &id).await?;
            let request = ExpireDelegationTokenRequest { hmac: &hmac, expiry_time_period_ms: -1 };
            let frame = route::call_once(&client, Target::Any, &request).await?;
            frame.check(
                frame.decode::<ExpireDelegationTokenRequest<'_>>()?.error_code,
                &id,
                None,
            )?;
            print_line(format!("expired {id}"))
        }
    }
}

fn user(principal: &str) -> &str {
    principal.strip_prefix("User:").unwrap_or(principal)
}

async fn create(client: &Client, args: &Create) -> Result<(), Failure> {
    let mut names = args.renewers.iter().chain(&args.owner);
    let checked = names.try_for_each(|name| ringlane_acl::matching::check_user(user(name)));
    checked.map_err(|error| Failure::Usage(error.to_string()))?;
    let renewers = args
        .renewers
        .iter()
        .map(|name| CreatableRenewers { principal_type: "User", principal_name: user(name) });
    let request = CreateDelegationTokenRequest {
        owner_principal_type: Some(if args.owner.is_some() { "User" } else { "" }),
        owner_principal_name: Some(args.owner.as_deref().map_or("", user)),
        renewers: renewers.collect(),
        max_lifetime_ms: args.max_lifetime_ms.unwrap_or(-1),
    };
    let frame = route::call_once(client, Target::Any, &request).await?;
    let token = frame.decode::<CreateDelegationTokenRequest<'_>>()?;
    frame.check(token.error_code, "a token", None)?;
    let row = json!({
        "id": token.token_id, "owner": token.principal_name, "hmac": STANDARD.encode(token.hmac),
        "expiry_time_ms": token.expiry_timestamp_ms, "max_time_ms": token.max_timestamp_ms,
    });
    if args.rows.json {
        return print_json(&row);
    }
    args.rows.print("id owner expiry_time_ms hmac", [row])
}

/// Returns the row and the HMAC of each token.
async fn describe(client: &Client) -> Result<Vec<(Value, Vec<u8>)>, Error> {
    let request = DescribeDelegationTokenRequest { owners: None };
    let described = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<DescribeDelegationTokenRequest<'_>>()?;
        frame.check(response.error_code, "the tokens", None)?;
        Ok(response.tokens.iter().map(|token| (row(token), token.hmac.to_vec())).collect())
    });
    described.await
}

/// Returns the owner of each token that the caller may describe.
pub(crate) async fn owners(client: &Client) -> Result<Vec<String>, Error> {
    let tokens = describe(client).await?;
    Ok(tokens.iter().filter_map(|(row, _)| Some(row["owner"].as_str()?.to_owned())).collect())
}

fn row(token: &DescribedDelegationToken<'_>) -> Value {
    let renewers: Vec<&str> = token.renewers.iter().map(|it| it.principal_name).collect();
    json!({
        "id": token.token_id, "owner": token.principal_name, "renewers": renewers,
        "expiry_time_ms": token.expiry_timestamp, "max_time_ms": token.max_timestamp,
    })
}

/// Looks the HMAC up, because other users of the host could read it in an argument.
async fn hmac(client: &Client, id: &str) -> Result<Vec<u8>, Failure> {
    let found = describe(client).await?.into_iter().find(|(row, _)| row["id"] == id);
    Ok(found.ok_or_else(|| format!("there is no token {id}; see `ringlane token list`"))?.1)
}
