//! Parses the arguments as people type them: with `~` in paths, and with a pointer for a command
//! that is elsewhere or has another name.

use std::ffi::OsString;

use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use clap::error::{ContextKind, ContextValue};
use clap::{ArgMatches, Command, Error};
use ringlane_command::escape;
use ringlane_properties::expand_home;

/// What other tools call a command, and its name here.
const SYNONYMS: [(&[&str], &str); 10] = [
    (&["ls"], "list"),
    (&["rm", "remove", "del", "drop"], "delete"),
    (&["add", "new"], "create"),
    (&["show", "info", "get"], "describe"),
    (&["update", "edit", "alter-config", "add-partitions"], "alter"),
    (&["trim", "trim-prefix", "truncate", "purge"], "delete-records"),
    (&["seek", "reset-offsets"], "reset"),
    (&["health", "info"], "status"),
    (&["run", "serve", "server"], "start"),
    (&["registry"], "schema"),
];
const POINTERS_MAX: usize = 4;

/// Exits on a usage error.
pub(super) fn parse(root: fn() -> Command) -> ArgMatches {
    with_home_paths(root()).try_get_matches().unwrap_or_else(|error| {
        // An error quotes the arguments, so it is taken from a second parse of their escaped forms.
        let escape = |argument: OsString| escape::line(&argument.to_string_lossy());
        let words: Vec<String> = std::env::args_os().map(escape).collect();
        let error = root().try_get_matches_from(&words).err().unwrap_or(error);
        with_pointers(error, &root(), &words).exit()
    })
}

/// Lets every path of every command begin with `~`, which a shell leaves in `--option=~/x`.
fn with_home_paths(command: Command) -> Command {
    let path = ValueParser::path_buf().type_id();
    let command = command.mut_args(|argument| {
        if argument.get_value_parser().type_id() != path {
            return argument;
        }
        argument.value_parser(PathBufValueParser::new().map(|path| expand_home(&path)))
    });
    command.mut_subcommands(with_home_paths)
}

fn with_pointers(mut error: Error, root: &Command, words: &[String]) -> Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    let tip = |path: String| format!("try 'ringlane {path}'").into();
    let tips: Vec<_> = pointers(root, typed, words).into_iter().map(tip).collect();
    if !tips.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

/// Returns the commands that `typed` names, and of those the ones that fit the other words best.
fn pointers(root: &Command, typed: &str, words: &[String]) -> Vec<String> {
    let is_meant = |name: &str| {
        name == typed
            || SYNONYMS.iter().any(|(theirs, own)| *own == name && theirs.contains(&typed))
    };
    let is_typed = |name: &&str| words.iter().any(|it| it.trim_end_matches('s') == *name);
    let mut found = Vec::new();
    for path in paths(root) {
        let Some((_, parents)) = path.split_last().filter(|(name, _)| is_meant(name)) else {
            continue;
        };
        let missing = parents.iter().filter(|name| !is_typed(name)).count();
        found.push((missing, path.join(" ")));
    }
    let fewest = found.iter().map(|(missing, _)| *missing).min();
    let best = found.into_iter().filter(|(missing, _)| Some(*missing) == fewest);
    best.map(|(_, path)| path).take(POINTERS_MAX).collect()
}

/// Returns the words of each visible command below `command`.
fn paths(command: &Command) -> Vec<Vec<&str>> {
    let mut all = Vec::new();
    for child in command.get_subcommands().filter(|child| !child.is_hide_set()) {
        let name = vec![child.get_name()];
        all.push(name.clone());
        all.extend(paths(child).into_iter().map(|rest| [name.clone(), rest].concat()));
    }
    all
}
