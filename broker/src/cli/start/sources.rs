//! Reads the files and the environment variables that a broker's settings come from.

use std::io;
use std::path::Path;

use ringlane_config::{self, Environment, Loaded};
use ringlane_reactor::read_small;

const FILE_BYTES_MAX: u64 = 16 << 20;

/// Where users of Apache's and of Bitnami's image mount their settings.
const MOUNTED_FILES: [&str; 2] =
    ["/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties"];
const IMAGE_DEFAULTS: &str = "/etc/kafka/docker/server.properties";

/// The name and the content of a file.
type File = (String, Vec<u8>);

pub(super) fn environment() -> Result<Environment, String> {
    let variables = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let environment = Environment::new(variables).map_err(|error| error.to_string())?;
    let read = || ringlane_reactor::read_to_string(Path::new("/proc/self/mounts")).ok();
    let mounts = environment.is_enabled().then(read).flatten();
    Ok(environment.with_mounts(&mounts.unwrap_or_default()))
}

pub(in crate::cli) fn load(path: Option<&Path>, arguments: &[String]) -> Result<Loaded, String> {
    let (environment, mut file, mut defaults) = (environment()?, None, None);
    if let Some(path) = path {
        let content = read_small(path, FILE_BYTES_MAX)
            .map_err(|error| format!("cannot read --config {}: {error}", path.display()))?;
        file = Some((path.display().to_string(), content));
    }
    if environment.is_enabled() {
        defaults = first_existing(&[IMAGE_DEFAULTS])?;
        if file.is_none() {
            file = first_existing(&MOUNTED_FILES)?;
        }
    }
    let [defaults, file] = [&defaults, &file]
        .map(|file| file.as_ref().map(|(name, content)| (name.as_str(), content.as_slice())));
    ringlane_config::load_with_environment(defaults, file, &environment, arguments)
        .map_err(|error| error.to_string())
}

fn first_existing(paths: &[&str]) -> Result<Option<File>, String> {
    for &path in paths {
        match read_small(Path::new(path), FILE_BYTES_MAX) {
            Ok(content) => return Ok(Some((path.to_owned(), content))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("cannot read {path}: {error}")),
        }
    }
    Ok(None)
}
