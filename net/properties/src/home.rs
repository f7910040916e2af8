//! Reads a path as a shell would, where no shell has: in a file, or after the `=` of an argument.

use std::path::{Path, PathBuf};

use ringlane_reactor::read_small;

const ACCOUNTS_BYTES_MAX: u64 = 16 << 20;

/// Replaces a leading `~`, `~USER` or `$HOME` with the home directory.
///
/// A path that exists as it is written stays. Earlier releases took `log.dirs=~/data` literally,
/// and such a broker must still find its data.
pub fn expand_home(path: &Path) -> PathBuf {
    let expanded = path.to_str().and_then(|text| expand(text, home_of));
    expanded.filter(|_| !path.exists()).unwrap_or_else(|| path.to_owned())
}

/// Returns the value of a setting that names files or directories, if [`expand_home`] changes it.
pub(crate) fn expand_setting(key: &str, value: &str) -> Option<String> {
    let key = key.to_ascii_lowercase();
    let paths: Vec<&str> = match key.rsplit_once('.')?.1 {
        // `log.dir` is another name of `log.dirs`.
        "dirs" | "dir" => value.split(',').map(str::trim).collect(),
        "location" | "file" | "keytab" => vec![value],
        _ => return None,
    };
    let expand = |path: &&str| expand_home(Path::new(path)).display().to_string();
    let expanded: Vec<String> = paths.iter().map(expand).collect();
    (expanded != paths).then(|| expanded.join(","))
}

fn expand(text: &str, home_of: fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    let user = if ["$HOME", "${HOME}"].contains(&first) { "" } else { first.strip_prefix('~')? };
    let (home, rest) = (home_of(user)?, rest.trim_start_matches('/'));
    Some(if rest.is_empty() { home } else { home.join(rest) })
}

/// The empty name stands for the user of this process.
fn home_of(user: &str) -> Option<PathBuf> {
    if user.is_empty() {
        return std::env::home_dir();
    }
    let accounts = read_small(Path::new("/etc/passwd"), ACCOUNTS_BYTES_MAX).ok()?;
    let accounts = String::from_utf8_lossy(&accounts);
    let account = accounts.lines().find(|line| line.split(':').next() == Some(user))?;
    account.split(':').nth(5).map(PathBuf::from)
}

#[test]
fn only_a_leading_name_of_a_home_is_expanded() {
    let home_of = |user: &str| match user {
        "" => Some(PathBuf::from("/own")),
        "app" => Some(PathBuf::from("/srv/app")),
        _ => None,
    };
    for (text, path) in [
        ("~", "/own"),
        ("~/a/b", "/own/a/b"),
        ("~//a", "/own/a"),
        ("$HOME/a", "/own/a"),
        ("${HOME}/a", "/own/a"),
        ("~app/a", "/srv/app/a"),
    ] {
        assert_eq!(expand(text, home_of), Some(path.into()), "{text}");
    }
    for text in ["", "a/~", "./~/a", "/~", "~unknown/a", "$HOMES/a"] {
        assert_eq!(expand(text, home_of), None, "{text}");
    }
    assert_eq!(expand_setting("ssl.key.password", "~/a"), None);
}
