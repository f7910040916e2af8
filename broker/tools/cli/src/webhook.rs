//! `ringlane webhook`: the endpoints of the REST proxy that take records without a login.

mod survey;

use std::path::PathBuf;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use ringlane_client::webhooks::{
    CreateEndpoint, EndpointInfo, ListEndpoints, RevokeEndpoint, RotateEndpoint, Scheme, Secret,
};
use ringlane_client::{Admin, Client, ConfigResource, manage, route};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_json, print_line};
use ringlane_command::position::time;
use ringlane_properties::Unit;
use ringlane_properties::rounded::size;
use serde_json::{Value, json};
use survey::Survey;

use crate::rows::Rows;
use crate::user::read_password;

/// Let a sender without a login, such as GitHub or Stripe, write to one topic.
///
/// An endpoint is a URL at ringlane.webhook.listener or ringlane.rest.listener. It stores each
/// request's body as one record, with the ACLs and quotas of one user. Requests are authenticated
/// by a secret in the URL or in a header, or by the sender's signature.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane webhook create otel --topic logs --user otel             the URL has a secret
  ringlane webhook create grafana --topic alerts --user grafana --scheme bearer
  ringlane webhook create github --topic github --user github --scheme github
  ringlane webhook create stripe --topic payments --user stripe --scheme stripe --secret-file whsec
  ringlane webhook rotate otel --keep-old 1h
  ringlane webhook revoke otel")]
pub struct Webhook {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// Create an endpoint, and print its URL and its secret. They are not shown again.
    Create {
        #[command(flatten)]
        common: Common,
        /// The topic that gets the records.
        #[arg(long)]
        topic: String,
        /// The user whose ACLs and quotas apply. It needs no password.
        #[arg(long, alias = "principal", value_parser = NonEmptyStringValueParser::new())]
        user: String,
        /// How the sender proves that it has the secret.
        #[arg(long, default_value = "url", ignore_case = true)]
        scheme: SchemeName,
    },
    /// List the endpoints, with their deliveries and failures since each broker started.
    List(Rows),
    /// Replace the secret of an endpoint.
    Rotate {
        #[command(flatten)]
        common: Common,
        /// Also accept the old secret for this long, such as 1h, while you change the sender.
        #[arg(long, value_name = "MS", default_value = "0")]
        #[arg(value_parser = amount::<i64>(Unit::MS, 0..=i64::MAX))]
        keep_old: i64,
    },
    /// Delete an endpoint. Its records and its user's ACLs remain.
    #[command(alias = "delete")]
    Revoke {
        /// The endpoint's name.
        name: String,
    },
}

#[derive(Args, Clone)]
struct Common {
    /// The endpoint's name, which is a part of its URL.
    name: String,
    /// Read the secret from this file, or from standard input with - [default: generate one].
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[arg(skip)]
    given_secret: Option<Secret>,
    #[command(flatten)]
    rows: Rows,
}

#[derive(ValueEnum, Clone, Copy)]
enum SchemeName {
    /// The secret is a part of the URL.
    Url,
    /// The header X-Hub-Signature-256 signs the body.
    Github,
    /// The header Stripe-Signature signs a time and the body.
    Stripe,
    /// The header Authorization has `Bearer SECRET`, as Grafana and OTLP exporters can send.
    Bearer,
    /// The header X-Gitlab-Token has the secret.
    Gitlab,
    /// Standard Webhooks and Svix: the header webhook-signature signs an id, a time and the body.
    #[value(alias = "svix")]
    Standard,
}

impl Webhook {
    /// Runs the command.
    pub fn run(mut self) -> Result<(), Failure> {
        if let Command::Create { common, .. } | Command::Rotate { common, .. } = &mut self.command
            && let Some(path) = &common.secret_file
        {
            let failed = |error| format!("--secret-file {}: {error}", path.display());
            // A space that was pasted with it would make every signature wrong.
            let secret = read_password(path).map_err(failed)?;
            common.given_secret = Some(Secret(secret.trim().to_owned()));
        }
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::Create { common, topic, user, scheme } => {
            let mut call = CreateEndpoint::default();
            (call.name, call.topic) = (common.name.clone(), topic);
            call.principal = format!("User:{}", user.strip_prefix("User:").unwrap_or(&user));
            call.scheme = match scheme {
                SchemeName::Url => Scheme::Url,
                SchemeName::Github => Scheme::GitHub,
                SchemeName::Stripe => Scheme::Stripe,
                SchemeName::Bearer => Scheme::Bearer,
                SchemeName::Gitlab => Scheme::GitLab,
                SchemeName::Standard => Scheme::Standard,
            };
            call.secret = common.secret(&client, call.scheme)?;
            let info = manage::call(&client, &call).await?;
            let EndpointInfo { name, topic, principal, .. } = &info;
            let summary = format!("created {name}, which writes to {topic} as {principal}");
            common.report(&info, &call.secret, summary, &Survey::take(&client).await)?;
            if !common.rows.json {
                eprint_line(size_limits(&client, topic).await);
                advice(info.scheme).into_iter().for_each(eprint_line);
            }
            Ok(())
        }
        Command::List(rows) => list(&client, rows).await,
        Command::Rotate { common, keep_old } => {
            let all = manage::call(&client, &ListEndpoints::default()).await?;
            let found = all.iter().find(|info| info.name == common.name);
            let before = found.ok_or_else(|| absent(&common.name))?;
            let mut call = RotateEndpoint::default();
            (call.name, call.keep_old_ms) = (common.name.clone(), keep_old);
            call.secret = common.secret(&client, before.scheme)?;
            let info = manage::call(&client, &call).await?;
            let until = |ms| format!("works until {}", time(ms));
            let old = info.old_expiry_time_ms.map_or("no longer works".to_owned(), until);
            let summary = match info.secret_time_ms == before.secret_time_ms {
                true => format!("not rotated: {} already has this secret", info.name),
                false => format!("rotated {}; its old secret {old}", info.name),
            };
            common.report(&info, &call.secret, summary, &Survey::take(&client).await)
        }
        Command::Revoke { name } => {
            let call = RevokeEndpoint { name };
            match manage::call(&client, &call).await? {
                true => print_line(format!("revoked {}", call.name)),
                false => Err(absent(&call.name)),
            }
        }
    }
}

async fn list(client: &Client, rows: Rows) -> Result<(), Failure> {
    let all = manage::call(client, &ListEndpoints::default()).await?;
    let survey = Survey::take(client).await;
    let row = |info: &EndpointInfo| {
        let mut row = json!(info);
        if let Value::Object(counts) = json!(survey.deliveries(&info.name)) {
            counts.into_iter().for_each(|(field, value)| row[field] = value);
        }
        if info.is_topic_missing && !rows.json {
            row["topic"] = json!(format!("{} (missing)", info.topic));
        }
        row
    };
    if !all.is_empty() {
        survey.warn_if_unserved();
        survey.warn_if_partial();
    }
    let columns = "name topic principal may_write scheme secret_time_ms old_expiry_time_ms stored \
                   rejected failed last_stored_time_ms last_error_time_ms last_error \
                   last_rejection";
    rows.print(columns, all.iter().map(row))
}

/// Says how large a delivery may be. A value is left out if the caller may not see it.
async fn size_limits(client: &Client, topic: &str) -> String {
    let admin = Admin::new(client);
    let describe = async |resource| {
        let described =
            client.reactor().timeout(survey::TIMEOUT, admin.describe_configs(&resource)).await;
        described.ok().and_then(Result::ok).unwrap_or_default()
    };
    let mut entries = describe(ConfigResource::Topic(topic.to_owned())).await;
    if let Some(id) = route::live_brokers(client).await.unwrap_or_default().first() {
        entries.extend(describe(ConfigResource::Broker(*id)).await);
    }
    let limit = |names: &[&str]| {
        let entry = entries.iter().find(|entry| names.contains(&entry.name.as_str()));
        let bytes = entry.and_then(|entry| entry.value.as_deref()?.parse::<u64>().ok());
        bytes.map_or(names[0].to_owned(), |bytes| format!("{} ({})", size(bytes), names[0]))
    };
    format!(
        "a delivery may have up to {}, and after compression up to {}; a larger one gets 413",
        limit(&["ringlane.rest.body.max.bytes"]),
        // A topic that is yet to be created gets the broker's value.
        limit(&["max.message.bytes", "message.max.bytes"]),
    )
}

/// Returns what to enter at the sender.
fn advice(scheme: Scheme) -> Option<&'static str> {
    match scheme {
        Scheme::GitHub => Some(
            "in GitHub's webhook settings, choose the content type application/json: the default \
             is form encoding, which would be stored undecoded",
        ),
        Scheme::Bearer => Some("the sender needs the header `Authorization: Bearer SECRET`"),
        Scheme::GitLab => Some("at GitLab, enter the secret as the webhook's secret token"),
        Scheme::Standard => Some(
            "if the sender chooses its own signing secret, pass that to `ringlane webhook rotate` \
             with --secret-file",
        ),
        _ => None,
    }
}

fn absent(name: &str) -> Failure {
    format!("there is no endpoint {name}; see `ringlane webhook list`").into()
}

impl Common {
    fn secret(&self, client: &Client, scheme: Scheme) -> Result<Secret, Failure> {
        if let Some(secret) = &self.given_secret {
            return Ok(secret.clone());
        }
        if scheme == Scheme::Stripe {
            return Err(Failure::Usage(format!(
                "Stripe generates the secret: register the path /endpoints/{} with Stripe, and \
                 pass its signing secret (whsec_...) with --secret-file",
                self.name
            )));
        }
        let mut random = [0; 24];
        client.reactor().fill_secure(&mut random);
        if scheme == Scheme::Standard {
            return Ok(Secret(format!("whsec_{}", BASE64_STANDARD.encode(random))));
        }
        Ok(Secret(hex::encode(random)))
    }

    /// Prints only a secret that was generated, since the output of a script often goes to a log.
    fn report(
        &self,
        info: &EndpointInfo,
        secret: &Secret,
        summary: String,
        survey: &Survey,
    ) -> Result<(), Failure> {
        let EndpointInfo { name, topic, principal, .. } = info;
        let generated = self.given_secret.is_none().then_some(secret.0.as_str());
        let path = match info.scheme {
            Scheme::Url => format!("/endpoints/{name}/{}", generated.unwrap_or("SECRET")),
            _ => format!("/endpoints/{name}"),
        };
        let url = survey.url().map(|base| format!("{base}{path}"));
        survey.warn_if_unserved();
        if !info.may_write {
            eprint_line(format!(
                "ringlane: senders get 403 unless an ACL lets {principal} write from their host; \
                 for any host, run `ringlane acl allow '{principal}' --producer --topic {topic}`"
            ));
        }
        if self.rows.json {
            let mut row = json!(info);
            (row["path"], row["secret"]) = (json!(path), json!(generated));
            row["url"] = json!(url);
            return print_json(&row);
        }
        print_line(summary)?;
        print_line(format!("path: {path}"))?;
        url.map_or(Ok(()), |url| print_line(format!("url: {url}")))?;
        let key = generated.filter(|_| info.scheme != Scheme::Url);
        key.map_or(Ok(()), |key| print_line(format!("secret: {key}")))
    }
}
