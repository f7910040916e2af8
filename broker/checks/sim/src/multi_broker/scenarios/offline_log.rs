//! A log that startup cannot open stays offline until the next one, whatever happens to its topic.

use ringlane_batch::Codec;
use ringlane_client::balance::SetCore;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::{TOPIC, all, insist, put};
use crate::client::{Acks, ProduceSpec, TopicSpec, batch_of};
use crate::multi_broker::Brokers;
use crate::multi_broker::balancing::call;

/// Returns a broker that could not open partition 0 after a crash, and that log's directory.
fn with_offline_log() -> (Brokers, String) {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    let topic = TopicSpec::durable(TOPIC, 2);
    brokers.client(async move |mut client| client.create_topic(&topic).await).expect("new");
    put(&mut brokers, "one");
    brokers.crash(1, CrashKind::Process);
    let (host, log) = (brokers.member(1).host, format!("{}/{TOPIC}-0", brokers.member(1).data));
    // Startup must remove this file, and may not.
    brokers.simulation.write_file(host, format!("{log}/left.tmp"), b"").expect("a good disk");
    brokers.simulation.seal(host, &log).expect("it is there");
    brokers.start();
    brokers.simulation.repair_directories(host);
    (brokers, log)
}

/// Changes the core of one partition, and returns the error of a produce to partition 0.
fn produce_after_move(brokers: &mut Brokers, partition: i32) -> Option<ErrorCode> {
    brokers.client(async move |mut client| {
        let core = u16::from(partition == 0);
        let change = SetCore { topic: TOPIC.into(), partition, broker: 1, core };
        insist(&mut client, async |client| call(client, &change).await).await;
        client.reactor().sleep(std::time::Duration::from_secs(2)).await;
        let batch = batch_of(&[b"two".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        client.produce(&spec).await.err().and_then(|failure| failure.code())
    })
}

#[test]
fn its_kept_records_are_not_followed_by_new_ones() {
    for partition in [0, 1] {
        let (mut brokers, _) = with_offline_log();
        let error = produce_after_move(&mut brokers, partition);
        brokers.crash(1, CrashKind::Power);
        brokers.start();
        assert_eq!(all(&mut brokers), ["one"], "{error:?}");
        assert_eq!(error, Some(ErrorCode::KAFKA_STORAGE_ERROR));
    }
}

#[test]
fn it_does_not_begin_empty_while_its_files_are_away() {
    for partition in [0, 1] {
        let (mut brokers, log) = with_offline_log();
        let host = brokers.member(1).host;
        for path in brokers.simulation.files(host).iter().filter(|path| path.starts_with(&log)) {
            brokers.simulation.remove_file(host, path).expect("it is there");
        }
        let error = produce_after_move(&mut brokers, partition);
        assert_eq!(error, Some(ErrorCode::KAFKA_STORAGE_ERROR));
    }
}
