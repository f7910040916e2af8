//! `max.decompressed.message.bytes` refuses producers' records, and no copy of a stored one.

use ringlane_batch::Codec;
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;

use super::quorum_commit::configure;
use super::{TOPIC, assert_equal_replicas, create, leader_and_follower};
use crate::client::{Acks, ProduceSpec, batch_of};
use crate::multi_broker::Brokers;

fn produce(brokers: &mut Brokers, sizes: &[usize], codec: Codec) -> Option<ErrorCode> {
    let values = Vec::from_iter(sizes.iter().map(|size| vec![b'x'; *size]));
    let batch = batch_of(&values, codec, None);
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    let produced = brokers.client(async move |mut client| client.produce(&spec).await);
    produced.err().map(|failure| failure.code().expect("a good network"))
}

#[test]
fn a_lowered_limit_refuses_large_records_and_lets_a_new_replica_copy_older_ones() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    let (_, follower) = leader_and_follower(&mut brokers);
    assert_eq!(produce(&mut brokers, &[4000], Codec::Gzip), None);
    assert_eq!(configure(&mut brokers, &[("max.decompressed.message.bytes", "1000")]), Ok(()));
    brokers.simulation.run_for(std::time::Duration::from_secs(1));
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        assert_eq!(produce(&mut brokers, &[900; 4], codec), None);
        assert_eq!(produce(&mut brokers, &[900, 1000], codec), Some(ErrorCode::INVALID_RECORD));
    }
    assert_eq!(produce(&mut brokers, &[2000], Codec::None), None);
    brokers.crash(follower, CrashKind::Power);
    brokers.lose_disk(follower);
    brokers.start();
    assert_equal_replicas(brokers);
}
