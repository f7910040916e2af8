//! Keeps the cluster's record of what `apply` manages in step with the files.

use std::collections::BTreeSet;

use ringlane_client::managed::{AlterManaged, Names};
use ringlane_client::{Client, Error, manage};

use super::model::{Declared, Found};
use super::pruning;

/// Keeps one request small.
const NAMES_AT_ONCE: usize = 1000;

/// Returns the calls that adopt what is declared and give up what is `released`.
pub(super) fn changes(declared: &Declared, found: &Found, released: &Names) -> Vec<AlterManaged> {
    let Some(managed) = &found.managed else { return Vec::new() };
    let topics = declared.topics.keys().filter(|name| !pruning::is_internal(name, found));
    let new_topics = topics.filter(|name| !managed.topics.contains(*name));
    let new_users = declared.users.keys().filter(|name| !managed.users.contains(*name));
    // A user that was deleted by hand must not pass its entry on to the next one of its name.
    let is_gone = |name: &str| {
        !declared.users.is_empty()
            && !declared.users.contains_key(name)
            && !found.users.contains_key(name)
    };
    let old_users = managed.users.iter().filter(|it| released.users.contains(*it) || is_gone(it));
    [
        calls(new_topics.collect(), |call| &mut call.adopt.topics),
        calls(new_users.collect(), |call| &mut call.adopt.users),
        calls(managed.topics.intersection(&released.topics).collect(), |call| {
            &mut call.release.topics
        }),
        calls(old_users.collect(), |call| &mut call.release.users),
    ]
    .concat()
}

fn calls(
    names: Vec<&String>,
    field: fn(&mut AlterManaged) -> &mut BTreeSet<String>,
) -> Vec<AlterManaged> {
    let call = |chunk: &[&String]| {
        let mut call = AlterManaged::default();
        field(&mut call).extend(chunk.iter().copied().cloned());
        call
    };
    names.chunks(NAMES_AT_ONCE).map(call).collect()
}

/// Makes the calls, and returns the names that could not be recorded.
pub(super) async fn record(client: &Client, calls: &[AlterManaged]) -> Result<Vec<String>, Error> {
    let mut refused = Vec::new();
    for call in calls {
        let left = match manage::call(client, call).await {
            // During an upgrade, this broker may be older than the one that listed the names.
            Err(error) if error.is_unsupported() => {
                [&call.adopt, &call.release].map(Names::clone).to_vec()
            }
            left => vec![left?],
        };
        refused
            .extend(left.into_iter().flat_map(|names| names.topics.into_iter().chain(names.users)));
    }
    Ok(refused)
}
