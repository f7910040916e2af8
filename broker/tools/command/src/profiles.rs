//! Finds the profiles in the user's configuration directory, and the current one.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_properties::did_you_mean;
use ringlane_reactor::{host_files, read_to_string};

/// The property that has the address of a profile.
pub const BOOTSTRAP_KEY: &str = "bootstrap.servers";
/// Both variables take precedence over the profile of `ringlane profile use`.
pub const BOOTSTRAP_VARIABLE: &str = "RINGLANE_BOOTSTRAP";
/// Names a profile.
pub const PROFILE_VARIABLE: &str = "RINGLANE_PROFILE";
/// The file that names the current profile.
pub const CURRENT: &str = "current";
const SUFFIX: &str = ".properties";

/// Returns an environment variable, unless it is empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

/// Returns where the profiles are.
pub fn directory() -> Result<PathBuf, String> {
    let base = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")? + "/.config"));
    Ok(Path::new(&base.ok_or("cannot locate the profiles: set $HOME or $XDG_CONFIG_HOME")?)
        .join("ringlane/profiles"))
}

/// Returns the path of the profile `name`.
pub fn file(name: &str) -> Result<PathBuf, String> {
    if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || "._-".contains(it)) {
        return Err(format!(
            "{name:?} is not a valid profile name: use letters, digits, '.', '_' and '-'"
        ));
    }
    Ok(directory()?.join(format!("{name}{SUFFIX}")))
}

/// Returns the names of all profiles.
pub fn names() -> Result<Vec<String>, String> {
    let directory = directory()?;
    let files = host_files::list(&directory).map_err(|error| cannot("read", &directory, &error))?;
    Ok(files.iter().filter_map(|file| file.strip_suffix(SUFFIX)).map(String::from).collect())
}

/// Returns the file of a profile that exists.
pub fn existing(name: &str) -> Result<PathBuf, String> {
    let known = names()?;
    if !known.iter().any(|known| known == name) {
        let hint = did_you_mean(name, known.iter().map(String::as_str));
        return Err(format!("there is no profile {name}; see `ringlane profile list`{hint}"));
    }
    file(name)
}

/// Returns the name of the profile for commands that name no cluster.
pub fn current() -> Result<Option<String>, String> {
    variable(PROFILE_VARIABLE).map_or_else(stored_choice, |name| Ok(Some(name)))
}

/// Returns the profile that `ringlane profile use` has chosen.
pub fn stored_choice() -> Result<Option<String>, String> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    let Ok(path) = directory().map(|directory| directory.join(CURRENT)) else { return Ok(None) };
    match read_to_string(&path) {
        Ok(name) => Ok(Some(name.trim().to_owned()).filter(|name| !name.is_empty())),
        // Service accounts often have no home directory, or inherit that of another user.
        Err(error) if [NotFound, NotADirectory, PermissionDenied].contains(&error.kind()) => {
            Ok(None)
        }
        Err(error) => Err(cannot("read", &path, &error)),
    }
}

/// Returns the message for a failed operation on a file.
pub fn cannot(verb: &str, path: &Path, error: &io::Error) -> String {
    format!("cannot {verb} {}: {error}", path.display())
}

/// Refuses addresses with credentials, because every error of a connection quotes its address.
pub fn check_bootstrap(addresses: &str) -> Result<(), String> {
    if addresses.contains('@') {
        return Err("a bootstrap server is HOST:PORT, without an @: give credentials with \
                    --command-config"
            .into());
    }
    Ok(())
}
