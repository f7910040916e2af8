//! Tells the cluster whether all log directories of this broker are cordoned. A dynamic change of
//! the setting does that itself, so this is for a restart with other settings.

use std::rc::Rc;
use std::time::Duration;

use ringlane_config::cordons;
use ringlane_controller::{ClusterImage, Command, ConfigAlteration, ConfigResource, is_cordoned};
use tracing::debug;

use crate::shard::Shard;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Corrects what `image` says of this broker. Returns whether it was wrong.
pub(super) async fn announce(shard: &Rc<Shard>, image: &ClusterImage) -> bool {
    let (own, settings) = (shard.broker(), shard.settings(image));
    let covers_all = cordons::covers_all(&settings.cordoned_log_dirs, &settings.log_directories());
    if covers_all == is_cordoned(image, own) || image.broker(own).is_none() {
        return false;
    }
    let changes = vec![cordons::announcement(covers_all)];
    let alteration = ConfigAlteration { resource: ConfigResource::Broker(Some(own)), changes };
    let submitted = shard.controller().submit(Command::AlterConfigs(vec![alteration]));
    let outcome = Box::pin(submitted).await;
    debug!(
        covers_all,
        ?outcome,
        "reported to the controller whether all log directories of this broker are cordoned"
    );
    shard.reactor.sleep(RETRY_PAUSE).await;
    true
}
