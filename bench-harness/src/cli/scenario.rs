//! From flags and a scenario or workload file to a scenario.

use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_batch::Codec;

use super::failure::Failure;
use crate::brokers::read_file;
use crate::extras::Extras;
use crate::openmessaging::{self, ScenarioFile};
use crate::scenario::Scenario;
use crate::scenario_file::decode;
use crate::settings::Settings;

const SCENARIO_BYTES_MAX: usize = 1 << 20;

// The arguments that describe a load.
#[derive(Args)]
pub(super) struct Load {
    /// A scenario file (TOML) or an OpenMessaging Benchmark workload (YAML). Flags override its
    /// settings.
    #[arg(long, visible_alias = "workload", value_name = "FILE")]
    scenario: Option<PathBuf>,
    #[command(flatten)]
    pub(super) settings: Settings,
    #[command(flatten)]
    extras: Extras,
}

impl Load {
    /// Whether `--duration` was given.
    pub(super) fn has_duration(&self) -> bool {
        self.settings.duration.is_some()
    }

    /// Merges the flags and the file. `over_workload` replaces values of a workload file only.
    pub(super) fn read(
        &self,
        over_workload: Settings,
        quiet: bool,
    ) -> Result<ScenarioFile, Failure> {
        let mut file = ScenarioFile::default();
        if let Some(path) = &self.scenario {
            file = read(path, &self.settings.clone().or(over_workload)).map_err(Failure::Usage)?;
            for note in file.notes.iter().filter(|_| !quiet) {
                eprintln!("note: {}: {note}", path.display());
            }
        }
        Ok(ScenarioFile {
            settings: self.settings.clone().or(file.settings),
            extras: self.extras.or(file.extras),
            seeks_rate: file.seeks_rate && self.settings.rate.is_none(),
            notes: file.notes,
        })
    }
}

/// Fills in the defaults and checks the result.
pub(super) fn complete(settings: Settings, extras: &Extras) -> Result<Scenario, Failure> {
    let scenario = Scenario::new(settings).map_err(Failure::Usage)?;
    extras.check(&scenario).map_err(Failure::Usage)?;
    Ok(scenario)
}

fn read(path: &Path, flags: &Settings) -> Result<ScenarioFile, String> {
    let name = path.display();
    let bytes = read_file(path, SCENARIO_BYTES_MAX)
        .map_err(|error| format!("the scenario {name} cannot be read: {error}"))?;
    let placed = |error: String| format!("{name}: {error}");
    let text = decode(&bytes).map_err(placed)?;
    if openmessaging::is_workload(path, &text) {
        let mut file = openmessaging::translate(&text, flags).map_err(placed)?;
        if flags.sample.is_none() {
            find_payload(path, &mut file).map_err(placed)?;
        }
        return Ok(file);
    }
    let (settings, extras) = Settings::read_with_extras(&text).map_err(placed)?;
    // An empty file from a failed export would otherwise measure the defaults.
    if settings == Settings::default() && extras == Extras::default() {
        return Err(format!("{name} holds no setting"));
    }
    Ok(ScenarioFile { settings, extras, ..ScenarioFile::default() })
}

/// `payloadFile` is relative to the benchmark's checkout, which is usually above the workload.
fn find_payload(workload: &Path, file: &mut ScenarioFile) -> Result<(), String> {
    let Some(payload) = file.settings.sample.take() else { return Ok(()) };
    let workload = std::path::absolute(workload).unwrap_or_default();
    let roots = std::iter::once(Path::new("")).chain(workload.ancestors().skip(1));
    file.settings.sample = roots.map(|root| root.join(&payload)).find(|path| path.is_file());
    if file.settings.sample.is_none() {
        let missing = format!("the workload's payloadFile {} was not found", payload.display());
        if file.settings.compression.is_some_and(|compression| compression.0 != Codec::None) {
            return Err(format!(
                "{missing}, and the compression ratio depends on its contents: give its path with \
                 --sample"
            ));
        }
        file.notes.push(format!("{missing}, so the values are random bytes of the same size"));
    }
    Ok(())
}
