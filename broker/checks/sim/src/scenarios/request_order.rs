//! Requests of one connection take effect in their order, although none waits for a response.

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;
use ringlane_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use ringlane_wire::messages::{DeleteRecordsRequest, ProduceRequest};

use super::{SEEDS, create};
use crate::client::{
    Acks, Connection, EARLIEST, Leader, ProduceSpec, Wanted, batch_of, list_offsets_request,
    produce_request,
};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";

fn spec() -> ProduceSpec<'static> {
    let batch = batch_of(&[b"value".to_vec()], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
}

fn at(offset: i64) -> Wanted {
    Wanted { topic: TOPIC.to_owned(), partition: 0, leader: Leader::alone(BROKER), offset }
}

/// Runs `step` for each of the offsets 0 to 4, on one connection.
fn for_each_offset(
    step: impl AsyncFn(&mut Connection, i64) -> std::io::Result<()> + Copy + 'static,
) {
    for seed in SEEDS {
        let mut cluster = Cluster::new(Options::seed(seed), 1 + seed as u16 % 4, &[]);
        cluster.start();
        create(&mut cluster, TOPIC);
        cluster.client(async move |mut client| {
            let connection = client.connection().await.expect("a broker that serves");
            for offset in 0..5 {
                step(connection, offset).await.expect("a good network");
            }
        });
    }
}

#[test]
fn a_produce_is_seen_by_the_next_request_and_not_by_the_one_before() {
    for_each_offset(async |connection, offset| {
        connection.send_fetch(&at(offset), 200).await?;
        connection.send_produce(&spec()).await?;
        connection.send_list_end(&at(offset)).await?;
        assert_eq!(connection.high_watermark().await.ok(), Some(offset));
        assert_eq!(connection.produced().await.ok(), Some(offset));
        assert_eq!(connection.listed_offset().await.ok(), Some(offset + 1));
        Ok(())
    });
}

#[test]
fn a_produce_without_acknowledgement_is_seen_by_the_next_request() {
    for_each_offset(async |connection, offset| {
        connection.send_unanswered(&ProduceRequest { acks: 0, ..produce_request(&spec()) }).await?;
        connection.send_fetch(&at(offset), 0).await?;
        assert_eq!(connection.high_watermark().await.ok(), Some(offset + 1));
        Ok(())
    });
}

#[test]
fn delete_records_follows_a_produce_and_precedes_a_lookup() {
    for_each_offset(async |connection, offset| {
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: offset + 1 }];
        let topics = vec![DeleteRecordsTopic { name: TOPIC, partitions }];
        connection.send_produce(&spec()).await?;
        connection.send(&DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await?;
        connection.send(&list_offsets_request(TOPIC, 0, Leader::alone(BROKER), EARLIEST)).await?;
        assert_eq!(connection.produced().await.ok(), Some(offset));
        connection.receive().await?;
        assert_eq!(connection.listed_offset().await.ok(), Some(offset + 1));
        Ok(())
    });
}
