//! `ringlane profile`: named client properties in the user's configuration directory.

use std::path::{self, Path, PathBuf};

use clap::{Args, Subcommand};
use ringlane_command::connect::shares_address;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_line};
use ringlane_command::profiles::{
    BOOTSTRAP_KEY, BOOTSTRAP_VARIABLE, CURRENT, PROFILE_VARIABLE, cannot, check_bootstrap, current,
    directory, existing, file, names, stored_choice, variable,
};
use ringlane_properties::{Property, expand_home};
use ringlane_reactor::host_files;
use serde_json::json;

use crate::rows::Rows;

const FILE_BYTES_MAX: u64 = 16 << 20;

/// Save the address and the credentials of a cluster under a name.
///
/// A profile is a file of Kafka client properties in ~/.config/ringlane/profiles, or below
/// $XDG_CONFIG_HOME. Select one with --profile, with $RINGLANE_PROFILE, or with `use`.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane profile create prod --bootstrap kafka1:9092 --command-config admin.properties
  ringlane topic list --profile prod
  ringlane profile use prod")]
pub struct Profile {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Create(Create),
    /// List the profiles.
    List(Rows),
    /// Choose the default profile, for commands that do not specify a cluster.
    ///
    /// This fails while $RINGLANE_BOOTSTRAP or $RINGLANE_PROFILE selects another cluster.
    Use {
        /// The profile's name.
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use no profile.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a profile.
    Delete {
        /// The profile's name.
        name: String,
    },
}

/// Create a profile, in a file that only you can read.
#[derive(Args)]
struct Create {
    /// The profile's name: letters, digits, '.', '_' and '-'.
    name: String,
    /// Comma-separated brokers. The default is bootstrap.servers of --command-config.
    #[arg(long, short, visible_alias = "bootstrap-server", value_name = "HOST:PORT")]
    bootstrap: Option<String>,
    /// Kafka client properties to copy into the profile.
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

impl Profile {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Command::Create(args) => create(&args),
            Command::List(rows) => list(rows),
            Command::Use { name, .. } => {
                check_choice(name.as_deref())?;
                write(&directory()?.join(CURRENT), name.as_deref().unwrap_or_default())?;
                print_line(format!("using {}", name.as_deref().unwrap_or("no profile")))
            }
            Command::Delete { name } => {
                let path = existing(&name)?;
                host_files::remove(&path).map_err(|error| cannot("remove", &path, &error))?;
                if stored_choice()?.as_ref() == Some(&name) {
                    write(&directory()?.join(CURRENT), "")?;
                }
                print_line(format!("deleted {name}"))
            }
        }
    }
}

/// Fails if a variable would send the commands of this shell elsewhere than to the profile `name`.
fn check_choice(name: Option<&str>) -> Result<(), Failure> {
    let properties = name.map(|name| read(&existing(name)?)).transpose()?;
    let variable = match (variable(PROFILE_VARIABLE), &properties) {
        (_, Some(properties)) if is_overridden(properties) => BOOTSTRAP_VARIABLE,
        (Some(other), _) if Some(&*other) != name => PROFILE_VARIABLE,
        _ => return Ok(()),
    };
    Err(Failure::Failed(format!(
        "${variable} takes precedence and selects another cluster, so nothing was changed; run \
         `unset {variable}` first, or pass --profile to each command"
    )))
}

/// Returns whether the variable has other addresses than the profile with these `properties`.
fn is_overridden(properties: &[Property]) -> bool {
    let own = value(properties, BOOTSTRAP_KEY).unwrap_or_default();
    variable(BOOTSTRAP_VARIABLE).is_some_and(|addresses| !shares_address(&addresses, own))
}

fn value<'a>(properties: &'a [Property], key: &str) -> Option<&'a str> {
    properties.iter().rfind(|it| it.key == key).map(|it| &*it.value)
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    host_files::replace(path, text.as_bytes(), 0o600).map_err(|error| cannot("write", path, &error))
}

/// Reads a file and leaves its references to secrets unresolved.
fn read(path: &Path) -> Result<Vec<Property>, String> {
    let content = ringlane_command::input::read_file(path, FILE_BYTES_MAX)
        .map_err(|error| cannot("read", path, &error))?;
    Property::parse_all(&path.display().to_string(), &content).map_err(|error| error.to_string())
}

fn create(args: &Create) -> Result<(), Failure> {
    let (name, path) = (&args.name, file(&args.name)?);
    if names()?.contains(name) {
        return Err(
            format!("the profile already exists; delete it, or edit {}", path.display()).into()
        );
    }
    let mut properties = args.command_config.as_deref().map(read).transpose()?.unwrap_or_default();
    if let Some(bootstrap) = &args.bootstrap {
        properties.retain(|property| property.key != BOOTSTRAP_KEY);
        properties.insert(0, Property::new("", BOOTSTRAP_KEY, bootstrap));
    }
    for servers in properties.iter().filter(|property| property.key == BOOTSTRAP_KEY) {
        check_bootstrap(&servers.value).map_err(Failure::Usage)?;
    }
    if !properties.iter().any(|it| it.key == BOOTSTRAP_KEY && !it.value.is_empty()) {
        return Err(Failure::Usage("give the cluster's address with --bootstrap".into()));
    }
    write(&path, &properties.iter().map(line).collect::<String>())?;
    print_line(format!("created {name}; `ringlane profile use {name}` makes it the default"))
}

/// Formats a property. Paths become absolute, because a profile is used in any directory.
fn line(Property { key, value, .. }: &Property) -> String {
    let is_path = key.ends_with(".location") && !value.starts_with("${");
    let absolute = path::absolute(expand_home(Path::new(value))).ok().filter(|_| is_path);
    let value = absolute.map_or_else(|| value.clone(), |path| path.display().to_string());
    format!("{key}={}\n", value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r"))
}

fn list(rows: Rows) -> Result<(), Failure> {
    let (current, mut all) = (current()?, Vec::new());
    for name in names()? {
        let path = file(&name)?;
        let properties = read(&path)?;
        let is_chosen = current.as_ref() == Some(&name);
        let is_current = is_chosen && !is_overridden(&properties);
        if is_chosen && !is_current {
            eprint_line(format!(
                "ringlane: ${BOOTSTRAP_VARIABLE} selects another cluster than {name}"
            ));
        }
        all.push(json!({
            "name": name, "current": is_current,
            "bootstrap": value(&properties, BOOTSTRAP_KEY), "file": path.display().to_string(),
            "protocol": value(&properties, "security.protocol").unwrap_or("PLAINTEXT"),
        }));
    }
    rows.print("name current bootstrap protocol file", all)
}
