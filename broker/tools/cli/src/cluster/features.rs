//! `ringlane cluster features`: the cluster's feature levels (KIP-584).

use clap::Args;
use ringlane_client::Client;
use ringlane_client::route::{self, Target};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::print_line;
use ringlane_wire::messages::update_features::FeatureUpdateKey;
use ringlane_wire::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use serde_json::json;

use crate::rows::Rows;

const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

/// Show or change feature levels. Every node must support a new level.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane cluster features
  ringlane cluster features --set ringlane.metadata.version=11
  ringlane cluster features --set transaction.version=1 --downgrade")]
pub(super) struct Features {
    /// Finalize a level. May be given more than once.
    #[arg(long, value_name = "FEATURE=LEVEL", value_parser = level, conflicts_with = "json")]
    set: Vec<(String, i16)>,
    /// Lower the levels instead of raising them.
    #[arg(long, requires = "set")]
    downgrade: bool,
    /// Only check that the change is possible.
    #[arg(long, requires = "set")]
    dry_run: bool,
    #[command(flatten)]
    rows: Rows,
    #[command(flatten)]
    connect: Connect,
}

fn level(text: &str) -> Result<(String, i16), String> {
    let (feature, level) = key_value(text)?;
    Ok((feature, level.parse().map_err(|_| "expected a whole number as the level")?))
}

impl Features {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| run(client, self.clone()))
    }
}

async fn run(client: Client, args: Features) -> Result<(), Failure> {
    if args.set.is_empty() { list(&client, args.rows).await } else { update(&client, &args).await }
}

async fn list(client: &Client, rows: Rows) -> Result<(), Failure> {
    let request = ApiVersionsRequest {
        client_software_name: "ringlane",
        client_software_version: env!("CARGO_PKG_VERSION"),
        ..Default::default()
    };
    let frame = route::call_once(client, Target::Any, &request).await?;
    let response = frame.decode::<ApiVersionsRequest<'_>>()?;
    frame.check(response.error_code, "the features", None)?;
    let features = response.supported_features.iter().map(|feature| {
        let finalized = response.finalized_features.iter().find(|it| it.name == feature.name);
        json!({
            "feature": feature.name, "level": finalized.map_or(0, |it| it.max_version_level),
            "min": feature.min_version, "max": feature.max_version,
        })
    });
    rows.print("feature level min max", features)
}

async fn update(client: &Client, args: &Features) -> Result<(), Failure> {
    let updates = args.set.iter().map(|(feature, level)| FeatureUpdateKey {
        feature,
        max_version_level: *level,
        upgrade_type: if args.downgrade { SAFE_DOWNGRADE } else { UPGRADE },
        ..Default::default()
    });
    let (feature_updates, validate_only) = (updates.collect(), args.dry_run);
    let request = UpdateFeaturesRequest { feature_updates, validate_only, ..Default::default() };
    let updated = route::call(client, Target::Any, &request, |frame| {
        let response = frame.decode::<UpdateFeaturesRequest<'_>>()?;
        frame.check(response.error_code, "the features", response.error_message)?;
        let mut results = response.results.iter();
        results.try_for_each(|it| frame.check(it.error_code, it.feature, it.error_message))
    });
    updated.await?;
    let verb = if args.dry_run { "would set" } else { "set" };
    args.set.iter().try_for_each(|(name, level)| print_line(format!("{verb} {name} to {level}")))
}
