//! Which machine is looked at, and which of its settings.

use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_properties::Property;
use ringlane_tuning::{HOST_SETTINGS, Machine, Report, Root, Unread};

/// The settings and the working directory of the packaged unit.
const PACKAGED_SETTINGS: &str = "/etc/ringlane/server.properties";
const PACKAGED_HOME: &str = "/var/lib/ringlane";

/// Where the file system is that is looked at.
#[derive(Args)]
pub(super) struct HostRoot {
    /// Use this directory as the root of the file system. It holds a copy of a host's /proc, /sys
    /// and /etc.
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
}

impl HostRoot {
    pub(super) fn open(&self) -> Result<Root, Failure> {
        let failed = |error| Failure::Failed(format!("--root {}: {error}", self.root.display()));
        Root::new(&self.root).map_err(failed)
    }
}

/// A machine and the settings that count.
#[derive(Args)]
pub(super) struct Scope {
    #[command(flatten)]
    pub(super) root: HostRoot,
    /// The data directories whose devices and file systems are checked. The default is log.dirs and
    /// metadata.log.dir of --config, or else /var/lib/ringlane.
    #[arg(long, value_name = "DIR,...", value_delimiter = ',')]
    data: Vec<PathBuf>,
    /// The broker's settings [default: /etc/ringlane/server.properties, if that exists].
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    config: Option<PathBuf>,
    /// Only this setting, by the name that `check` shows. May be given more than once.
    #[arg(long, value_name = "KNOB", value_parser = knob_name)]
    only: Vec<String>,
    /// Skip this setting. May be given more than once.
    #[arg(long, value_name = "KNOB", value_parser = knob_name)]
    except: Vec<String>,
}

fn knob_name(text: &str) -> Result<String, String> {
    if HOST_SETTINGS.iter().any(|knob| knob.name == text) {
        return Ok(text.to_owned());
    }
    let names: Vec<&str> = HOST_SETTINGS.iter().map(|knob| knob.name).collect();
    Err(format!("there is no such setting; the settings are {}", names.join(", ")))
}

impl Scope {
    /// Returns absolute paths on the machine, at least one.
    fn directories(&self, root: &Root) -> Result<Vec<PathBuf>, Failure> {
        let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| "/".into());
        if !self.data.is_empty() {
            return Ok(self.data.iter().map(absolute).collect());
        }
        let file = self.config.as_ref().map_or(PACKAGED_SETTINGS.into(), absolute);
        let file = file.to_string_lossy();
        let content = match root.bytes(&file) {
            Ok(content) => content,
            Err(Unread::Missing) if self.config.is_none() => Vec::new(),
            Err(Unread::Unreadable(why)) if self.config.is_none() => {
                eprint_line(format!(
                    "note: {file}: {why}; name the directories of log.dirs with --data"
                ));
                Vec::new()
            }
            Err(Unread::Missing) => {
                return Err(format!("--config: the file {file} does not exist").into());
            }
            Err(Unread::Unreadable(why)) => return Err(format!("--config {file}: {why}").into()),
        };
        let all = Property::parse_all(&file, &content).map_err(|error| error.to_string())?;
        let last = |key: &str| all.iter().rfind(|it| it.key == key).map(|it| it.value.as_str());
        let lists = [last("log.dirs").or(last("log.dir")), last("metadata.log.dir")];
        let names = lists.into_iter().flatten().flat_map(|list| list.split(',')).map(str::trim);
        let paths = names.filter(|it| !it.is_empty()).map(|it| Path::new(PACKAGED_HOME).join(it));
        let paths: Vec<_> = paths.collect();
        Ok(if paths.is_empty() { vec![PACKAGED_HOME.into()] } else { paths })
    }

    pub(super) fn check(&self, root: &Root) -> Result<Report, Failure> {
        let wanted = |name: &str| {
            let named = |names: &[String]| names.iter().any(|known| known == name);
            (self.only.is_empty() || named(&self.only)) && !named(&self.except)
        };
        let check = |data: PathBuf| {
            ringlane_tuning::check(&Machine::read(root.clone(), &data), |knob| wanted(knob.name))
        };
        let report = self.directories(root)?.into_iter().map(check).reduce(Report::merged);
        let report = report.filter(|report| !report.knobs.is_empty());
        report.ok_or_else(|| Failure::Usage("--only and --except exclude every setting".into()))
    }
}
