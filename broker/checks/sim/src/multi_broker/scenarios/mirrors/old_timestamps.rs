//! A promoted copy deletes a record with an old timestamp when its source would have.

use ringlane_reactor::sim::CrashKind;

use super::{Pair, write};
use crate::multi_broker::Brokers;
use crate::multi_broker::scenarios::leader_and_follower;
use crate::multi_broker::scenarios::old_timestamps::{SETTINGS, start_at};

#[test]
fn every_replica_of_a_copy_has_the_age_from_the_source() {
    let prepare = |brokers: &mut Brokers| SETTINGS.iter().for_each(|it| brokers.set(it));
    for fails_over in [false, true] {
        let mut pair = Pair::with_both(3, 3, prepare, prepare);
        pair.source(|source| write(source, "old"));
        let appended = pair.copy.simulation.now();
        assert_eq!(pair.source(|source| start_at(source, appended, 25)), 0);
        pair.mirror();
        pair.promote(false);
        if fails_over {
            let (leader, _) = leader_and_follower(&mut pair.copy);
            pair.copy.crash(leader, CrashKind::Process);
        }
        assert_eq!([58, 65].map(|seconds| start_at(&mut pair.copy, appended, seconds)), [0, 1]);
    }
}
