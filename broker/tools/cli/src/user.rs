//! `ringlane user`: lists, creates and deletes SCRAM users, and changes their passwords.

use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use ringlane_client::users::Dependents;
use ringlane_client::{Client, Error, ScramUsers};
use ringlane_command::amounts::amount;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json, print_line};
use ringlane_properties::Unit;
use ringlane_reactor::read_small;
use ringlane_sasl::scram::Hash;
use serde_json::json;

use crate::delete::delete_each;

const PASSWORD_BYTES_MAX: u64 = 4096;
pub(crate) const ITERATIONS_DEFAULT: u16 = 4096;

/// List, create and delete SCRAM users, and change their passwords.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane user create billing                                generates and prints a password
  ringlane user create billing --password-file billing.secret
  ringlane user set-password billing --password-file - < new.secret
  ringlane user set-password billing --keep-old 1h            both passwords work for an hour
  ringlane user list --command-config admin.properties
  ringlane user delete billing

The first user of a secured cluster comes from the broker setting
  ringlane.sasl.scram.initial.users=SCRAM-SHA-512=[name=admin,password=...]")]
pub struct User {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the users and their mechanisms.
    List(List),
    /// Create a user. Without a password, one is generated and printed.
    Create(Set),
    /// Change a user's password. Without a password, one is generated and printed.
    ///
    /// The connections that used the old password are closed. Delegation tokens stay valid.
    SetPassword {
        #[command(flatten)]
        set: Set,
        /// Also accept the old password for this long, such as 1h, while you change the
        /// applications. To end that early, repeat the new password with 0.
        #[arg(long, value_name = "MS", conflicts_with = "iterations")]
        #[arg(value_parser = amount::<i64>(Unit::MS, 0..=i64::MAX))]
        keep_old: Option<i64>,
    },
    /// Delete users, close their connections, and revoke their tokens and webhook endpoints.
    ///
    /// Their ACLs and quotas remain, and apply to a later user of the same name.
    Delete(Delete),
}

#[derive(Args, Clone)]
struct List {
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Args, Clone)]
struct Set {
    /// The name to log in with. ACLs refer to it as User:NAME.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// The password. Other users of this machine can see it: prefer --password-file.
    #[arg(long, conflicts_with = "password_file", allow_hyphen_values = true)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    password: Option<String>,
    /// Read the password from this file, or from standard input with -.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Only SCRAM-SHA-256 or SCRAM-SHA-512 [default: both, or those that the user has].
    #[arg(long, value_parser = mechanism)]
    mechanism: Option<Hash>,
    /// The cost of hashing the password, 4096 to 16384 [default: 4096, or what the user has].
    #[arg(long, value_parser = clap::value_parser!(u16).range(4096..=16384))]
    iterations: Option<u16>,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Args, Clone)]
struct Delete {
    /// The names of the users.
    #[arg(required = true)]
    names: Vec<String>,
    /// Delete only the credential for SCRAM-SHA-256 or SCRAM-SHA-512.
    #[arg(long, value_parser = mechanism)]
    mechanism: Option<Hash>,
    #[command(flatten)]
    connect: Connect,
}

/// How a password is set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Create,
    Replace,
    Rotate { keep_old_ms: i64 },
}

impl User {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let change = match self.command {
            Command::SetPassword { keep_old: Some(keep_old_ms), .. } => {
                Change::Rotate { keep_old_ms }
            }
            Command::SetPassword { .. } => Change::Replace,
            _ => Change::Create,
        };
        match self.command {
            Command::List(args) => args.connect.run(move |client| list(client, args.json)),
            Command::Create(mut args) | Command::SetPassword { set: mut args, .. } => {
                if let Some(path) = &args.password_file {
                    let failed = |error| format!("--password-file {}: {error}", path.display());
                    args.password = Some(read_password(path).map_err(failed)?);
                }
                args.connect.clone().run(move |client| set(client, args.clone(), change))
            }
            Command::Delete(args) => args.connect.clone().run(move |c| delete(c, args.clone())),
        }
    }
}

fn mechanism(name: &str) -> Result<Hash, &'static str> {
    Hash::from_mechanism_name(name).ok_or("expected SCRAM-SHA-256 or SCRAM-SHA-512")
}

pub(crate) fn read_password(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    if path != Path::new("-") {
        bytes = read_small(path, PASSWORD_BYTES_MAX)?;
    } else if io::stdin().is_terminal() {
        return Err(io::Error::other(
            "a password typed at the terminal would be visible; pipe it to standard input \
             instead",
        ));
    } else {
        io::stdin().take(PASSWORD_BYTES_MAX).read_to_end(&mut bytes)?;
    }
    let text = ringlane_properties::decode_text(&bytes).unwrap_or_default();
    let line = text.trim_end_matches(['\r', '\n']);
    if line.is_empty() || line.contains('\n') || bytes.len() as u64 == PASSWORD_BYTES_MAX {
        return Err(io::Error::other("expected one line of UTF-8, shorter than 4 KiB"));
    }
    Ok(line.to_owned())
}

async fn list(client: Client, is_json: bool) -> Result<(), Failure> {
    let (mut table, mut rows) = (Table::new(&["USER", "MECHANISM", "ITERATIONS"]), Vec::new());
    for credential in ScramUsers::new(&client).list().await? {
        let (mechanism, iterations) = (credential.hash.mechanism_name(), credential.iterations);
        rows.push(
            json!({"user": credential.user, "mechanism": mechanism, "iterations": iterations}),
        );
        table.row(vec![credential.user, mechanism.to_owned(), iterations.to_string()]);
    }
    if is_json { print_json(&rows.into()) } else { print(table.text()) }
}

async fn set(client: Client, args: Set, change: Change) -> Result<(), Failure> {
    let (users, name, is_new) = (ScramUsers::new(&client), &args.name, change == Change::Create);
    let password = args.password.clone().unwrap_or_else(|| {
        let mut random = [0; 24];
        client.reactor().fill_secure(&mut random);
        URL_SAFE_NO_PAD.encode(random)
    });
    let generated = args.password.is_none().then_some(&password);
    let mut done = Vec::new();
    let report = |done: &[&str]| {
        if args.json {
            return print_json(&json!({"user": name, "mechanisms": done, "password": generated}));
        }
        let verb = if is_new { "created" } else { "changed the password of" };
        print_line(format!("{verb} {name} for {}", done.join(" and ")))?;
        generated.map_or(Ok(()), |password| print_line(format!("password: {password}")))
    };
    let targets = targets(&users, &args, is_new).await?;
    let mut note = |hash: Hash| done.push(hash.mechanism_name());
    let result = match change {
        Change::Rotate { keep_old_ms } => {
            let rotated = users.rotate(name, args.mechanism, &password, keep_old_ms).await;
            rotated.map(|hashes| hashes.into_iter().for_each(note))
        }
        _ => users.set(name, &targets, &password, &mut note).await,
    };
    if !done.is_empty() {
        report(&done)?;
    }
    Ok(result?)
}

/// Returns the mechanisms to set, each with its number of iterations.
async fn targets(
    users: &ScramUsers,
    args: &Set,
    is_new: bool,
) -> Result<Vec<(Hash, u16)>, Failure> {
    let name = &args.name;
    let mut existing = users.list().await?;
    existing.retain(|credential| credential.user == *name);
    if is_new && !existing.is_empty() {
        return Err(format!("user {name} exists; use `ringlane user set-password`").into());
    }
    if !is_new && existing.is_empty() {
        return Err(format!("there is no user {name}; use `ringlane user create`").into());
    }
    let target = |hash: Hash| {
        let old = existing.iter().find(|credential| credential.hash == hash);
        let iterations = old.and_then(|old| old.iterations.try_into().ok());
        let is_wanted = args.mechanism.map_or(is_new || old.is_some(), |only| only == hash);
        is_wanted.then_some((hash, args.iterations.or(iterations).unwrap_or(ITERATIONS_DEFAULT)))
    };
    Ok(Hash::ALL.into_iter().filter_map(target).collect())
}

async fn delete(client: Client, args: Delete) -> Result<(), Failure> {
    let users = ScramUsers::new(&client);
    let delete = async |name: &str| delete_one(&users, name, args.mechanism).await;
    delete_each(&client, &args.names, delete).await
}

/// Deletes all credentials of a user, or `only` one, and says what was revoked with them.
pub(crate) async fn delete_one(
    users: &ScramUsers,
    name: &str,
    only: Option<Hash>,
) -> Result<(), Error> {
    let Dependents { tokens, endpoints } = users.delete(name, only).await?;
    if tokens > 0 {
        eprint_line(format!("revoked {tokens} delegation token(s) of {name}"));
    }
    for endpoint in endpoints {
        eprint_line(format!("revoked the webhook endpoint {endpoint} of {name}"));
    }
    Ok(())
}
