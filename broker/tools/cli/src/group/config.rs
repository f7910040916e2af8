//! `ringlane group config`: shows and changes the settings of a group.

use clap::Args;
use ringlane_client::{Admin, Client, ConfigChange, ConfigEntry, ConfigSource};
use ringlane_command::amounts::convert_settings;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::{Table, print, print_json};
use ringlane_properties::did_you_mean;
use serde_json::json;

/// Show or change the settings of a consumer, share or streams group, also before it exists.
#[derive(Args, Clone)]
pub(super) struct Config {
    /// The group's id.
    group: String,
    /// Set a value. May be given more than once.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
    /// Reset a setting to its default. May be given more than once.
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
}

pub(super) async fn run(client: Client, mut args: Config) -> Result<(), Failure> {
    convert_settings(&mut args.set)?;
    let (admin, group) = (Admin::new(&client), &args.group);
    let mut entries = admin.describe_group_configs(group).await?;
    let named: Vec<&String> = args.set.iter().map(|(key, _)| key).chain(&args.unset).collect();
    // The broker accepts the removal of an unknown setting, which would hide a typo.
    if let Some(key) = named.iter().find(|key| !entries.iter().any(|it| it.name == ***key)) {
        let hint = did_you_mean(key, entries.iter().map(|it| it.name.as_str()));
        return Err(Failure::Usage(format!(
            "{key} is not a group setting; `ringlane group config {group}` lists them{hint}"
        )));
    }
    if !named.is_empty() {
        let set = args.set.iter().cloned().map(|(key, value)| ConfigChange::Set(key, value));
        let changes = set.chain(args.unset.iter().cloned().map(ConfigChange::Delete));
        admin.alter_group_configs(group, &Vec::from_iter(changes)).await?;
        entries = admin.describe_group_configs(group).await?;
        entries.retain(|entry| named.contains(&&entry.name));
    }
    if args.json {
        let row =
            |it: &ConfigEntry| json!({ "name": it.name, "value": it.value, "source": source(it) });
        return print_json(&entries.iter().map(row).collect());
    }
    let mut table = Table::new(&["SETTING", "VALUE", "SOURCE"]);
    for entry in &entries {
        let value = entry.value.clone().filter(|value| !value.is_empty()).unwrap_or("-".into());
        table.row(vec![entry.name.clone(), value, source(entry).into()]);
    }
    print(table.text())
}

fn source(entry: &ConfigEntry) -> &'static str {
    match entry.source {
        ConfigSource::GROUP => "group",
        ConfigSource::Default => "default",
        _ => "broker",
    }
}
