//! Keeps the copies that `misnamed` finds out of the recovery.

use std::collections::BTreeSet;

use ringlane_config::log_claim::is_missing;
use ringlane_controller::ClusterImage;
use ringlane_storage::LogKey;

use super::decision::{self, Verdict, WrongName};
use crate::logs::misnamed::{logs_in, take_misnamed};
use crate::logs::recovery::OpenDirectory;

/// Returns the logs that exist only under a wrong name, each with the reason to keep it offline.
pub(crate) fn exclude(image: &ClusterImage, all: &mut [OpenDirectory]) -> Vec<(LogKey, String)> {
    let taken = Vec::from_iter(all.iter_mut().map(|open| take_misnamed(&mut open.found, image)));
    let found = all.iter().flat_map(|open| logs_in(&open.found, image));
    let present: BTreeSet<LogKey> = found.map(|(key, _)| key).collect();
    let mut offline = Vec::new();
    for (open, copies) in all.iter_mut().zip(taken) {
        for copy in copies {
            let facts = WrongName {
                is_log_missing: is_missing(copy.key, &copy.belongs, &present),
                has_name_of_other_log: copy.belongs.is_in_the_way,
            };
            match decision::misnamed(facts) {
                Some(Verdict::KeepOffline) => {
                    let reason = format!(
                        "{} and is not there: it is neither served nor begun empty; rename it to \
                         {} in {} while the broker is stopped",
                        copy.sentence(),
                        copy.belongs.name,
                        open.directory.path().display()
                    );
                    offline.push((copy.key, reason));
                }
                Some(Verdict::SetAside) => open.misnamed.push(copy),
                Some(verdict) => unreachable!("a misnamed copy never gets {verdict:?}"),
                None => {}
            }
        }
    }
    offline
}
