//! A client that asks for the ends of partitions, as consumers do that begin at the newest record.
//! A new leader answers once it knows them (KIP-207), so the end never lies before what anybody
//! saw.

use ringlane_reactor::Rng;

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
        pause(&client, &mut rng, work.poll_ms(200)).await;
    }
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
