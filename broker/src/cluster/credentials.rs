//! Loads the SASL settings, stores the initial SCRAM users in the metadata, and deletes expired
//! delegation tokens. Runs on the controller's shard.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{ClusterImage, Extension, Outcome, RecordChange, RecordKind};
use tracing::{debug, info};

use crate::security::sasl::tokens;
use crate::shard::{CONTROLLER_SHARD, Shard};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Keeps one Raft entry small.
const DELETIONS_MAX: usize = 100;

/// Has every shard load its SASL settings. The error names the setting at fault.
pub(crate) async fn load(shard: &Rc<Shard>) -> Result<(), String> {
    let job = |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move {
            let fetches_keys = shard.reactor.shard() == CONTROLLER_SHARD;
            let loaded = shard.sasl.load(&shard.reactor, &shard.config, fetches_keys).await;
            loaded.map_err(|error| error.to_string())
        }
    };
    shard.router.call_all(shard, job).await.into_iter().collect()
}

/// Returns, in constant time, whether two images may have different passwords or tokens.
pub(super) fn differ(one: &ClusterImage, other: &ClusterImage) -> bool {
    let kinds = [RecordKind::SCRAM_CREDENTIALS, RecordKind::DELEGATION_TOKENS];
    kinds.into_iter().any(|kind| !one.record_table(kind).is_same(&other.record_table(kind)))
}

/// Tries once to store the initial users. Returns whether none remains.
pub(crate) async fn store_initial_users(shard: &Shard) -> bool {
    let changes = shard.sasl.initial_users().changes(&shard.controller().image());
    changes.is_empty() || submit(shard, changes, "stored the initial SCRAM users").await
}

/// Runs as long as the node does.
pub(crate) async fn maintain(shard: Rc<Shard>) {
    // This fails until all nodes run a release that has metadata records.
    while !store_initial_users(&shard).await {
        shard.reactor.sleep(RETRY_PAUSE).await;
    }
    let Some(settings) = shard.sasl.tokens() else { return };
    loop {
        shard.reactor.sleep(settings.check_interval).await;
        while super::clocks::confirm(&shard).await
            && delete_expired_tokens(&shard, settings.renewal_ms(-1)).await
        {}
    }
}

/// Returns whether it deleted any. A token is valid for at most `period_ms` at a time.
async fn delete_expired_tokens(shard: &Shard, period_ms: i64) -> bool {
    let (image, now_ms) = (shard.controller().image(), shard.reactor.expiry_clock_ms(period_ms));
    let changes: Vec<_> = tokens::deletions(&image, now_ms).take(DELETIONS_MAX).collect();
    !changes.is_empty() && submit(shard, changes, "deleted expired delegation tokens").await
}

async fn submit(shard: &Shard, changes: Vec<RecordChange>, success: &str) -> bool {
    let result = shard.controller().submit_extension(Extension::AlterRecords(changes)).await;
    let is_done = result == Ok(Outcome::Done);
    if is_done {
        info!("{success}");
    } else {
        debug!("could not update the credentials, retrying later: {result:?}");
    }
    is_done
}
