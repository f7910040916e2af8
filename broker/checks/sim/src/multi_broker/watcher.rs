//! A client that asks for the ends of partitions, as consumers do that begin at the newest record.
//! A new leader answers once it knows them (KIP-207), so the end never lies before what anybody
//! saw. Now and then it also asks a broker for its rates, as `ringlane top` does, and for the
//! cluster's faults.

use ringlane_client::health::{DescribeFaults, FaultKind};
use ringlane_client::load::{DescribeLoad, Load, ROWS_MAX};
use ringlane_reactor::Rng;

use super::balancing::call;
use crate::client::{Client, Failure};
use crate::invariants::visible_stays_visible;
use crate::oracle::PartitionName;
use crate::workload::{Work, passes, pause};

/// Asks until it is told to stop.
pub(super) async fn watch(work: Work, mut client: Client, mut rng: Rng) {
    while !work.is_stopping() {
        let topic = &work.topics[rng.below(work.topics.len() as u64) as usize];
        let partition = (topic.name.clone(), rng.below(topic.partitions as u64) as i32);
        match look(&work, &mut client, &partition).await {
            Ok(()) => {}
            Err(Failure::Code(code)) => {
                assert!(passes(code), "asking for the end of {partition:?}: {code}");
                client.back_off().await;
            }
            Err(Failure::Io(_)) => client.back_off().await,
        }
        if rng.one_in(16)
            && let Ok(load) = call(&mut client, &DescribeLoad::new(ROWS_MAX)).await
        {
            check_sums(&load);
            let faults = call(&mut client, &DescribeFaults::default()).await.unwrap_or_default();
            let severity = |kind| FaultKind::KNOWN.iter().position(|known| *known == kind);
            assert!(faults.is_sorted_by_key(|fault| severity(fault.kind)), "health: {faults:?}");
        }
        pause(&client, &mut rng, work.poll_ms(200)).await;
    }
}

/// Every record is counted for one client. Its topic may be deleted or hidden by the report.
fn check_sums(load: &Load) {
    let [broker] = &load.brokers[..] else { panic!("load: a report of {:?}", load.brokers) };
    let total = broker.rates.produced_bytes + broker.rates.fetched_bytes;
    let clients = load.clients.iter().map(|it| it.rates.produced_bytes + it.rates.fetched_bytes);
    let topics = load.topics.iter().map(|it| it.rates.produced_bytes + it.rates.fetched_bytes);
    let (clients, topics) = (clients.sum::<f64>(), topics.sum::<f64>());
    assert!((clients - total).abs() < 0.01 && topics < total + 0.01, "load: {load:?}");
}

async fn look(work: &Work, client: &mut Client, partition: &PartitionName) -> Result<(), Failure> {
    let leader = client.leader(&partition.0, partition.1).await?;
    let era = work.oracle.era();
    // A leader that does not know yet that another has followed it may know less than that one.
    let known = work.oracle.high_watermark(partition, 0..=leader.epoch);
    let end = client.end_offset(&partition.0, partition.1).await?;
    if era == work.oracle.era() {
        let never_back = visible_stays_visible::does_not_go_back(partition, known, end);
        never_back.unwrap_or_else(|violation| panic!("{violation}"));
    }
    Ok(())
}
