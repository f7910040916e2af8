//! Compares this host's clock with those of a few other brokers. A leader's log start spreads to
//! all replicas, so one clock that is far ahead would otherwise delete records everywhere.

// Until its clock has agreed with the others, a broker compacts nothing and expires nothing by age.
// One that most others contradict stamps offsets, markers and `LogAppendTime` with their time. One
// that reaches no other goes on after ten minutes, unless a majority has contradicted its clock and
// the clock was not set since.

use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::Error;
use ringlane_client::clock::{ClockStatus, DescribeClock};
use ringlane_client::manage::Call;
use ringlane_controller::BrokerId;
use ringlane_reactor::{Backoff, join_all};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use super::{calls, clock_steps};
use crate::coordinator::ClockTrust;
use crate::shard::clock::{Bias, Clock, Readings, is_near, lead_ms};
use crate::shard::{CONTROLLER_SHARD, Shard};

const INTERVAL_MAX: Duration = Duration::from_secs(60);
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const RESPONSE_MAX: Duration = Duration::from_secs(1);
const ASKED_MAX: usize = 4;

/// Asks a broker for its time, in milliseconds since 1970.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReadClock {}

impl Call for ReadClock {
    const NAME: &str = "health.clock";
    type Response = i64;
}

/// Runs on the controller's shard. A comparison precedes each check for expired offsets.
pub(crate) async fn watch(shard: Rc<Shard>) {
    let half = Duration::from_millis(shard.config.offsets_retention_check_interval_ms as u64 / 2);
    let interval = half.clamp(INTERVAL_MIN, INTERVAL_MAX);
    let mut backoff = Backoff::new(INTERVAL_MIN, interval);
    loop {
        let is_unknown = shard.cluster.clock.get().is_unknown();
        shard.reactor.sleep(if is_unknown { backoff.next_delay() } else { interval }).await;
        compare(shard.clone()).await;
    }
}

/// Returns whether the clock may decide what is deleted. One that is not yet compared may not.
pub(crate) fn is_trusted(shard: &Shard) -> bool {
    shard.image.borrow().brokers().len() < 2 || shard.cluster.clock.get().agrees(&shard.reactor)
}

/// Like [`is_trusted`], but compares the clock first unless it is trusted.
pub(crate) async fn confirm(shard: &Rc<Shard>) -> bool {
    if !is_trusted(shard) {
        shard
            .router
            .call(shard, CONTROLLER_SHARD, |shard: &Rc<Shard>| compare(shard.clone()))
            .await;
    }
    is_trusted(shard)
}

/// Waits until the first comparison has a result, if the clock needs one.
pub(crate) async fn compared(shard: &Shard) {
    while shard.cluster.clock.get().is_unknown() && !is_trusted(shard) {
        shard.reactor.sleep(INTERVAL_MIN).await;
    }
}

async fn compare(shard: Rc<Shard>) {
    let (own, image) = (shard.broker(), shard.image.current());
    if image.brokers().len() < 2 {
        return publish(&shard, Clock::Alone).await;
    }
    let live = image.brokers().filter(|it| !it.fenced && it.id != own).map(|it| it.id);
    let asked = witnesses(own, live.collect());
    drop(image);
    let (lead_before_ms, mut readings) = (lead_ms(&shard.reactor), Readings::default());
    let reads = asked.iter().map(|id| Box::pin(difference_ms(&shard, *id)));
    let mut agreeing = Vec::new();
    for (response, id) in join_all(reads.collect()).await.into_iter().zip(&asked) {
        match response {
            Some(Ok(difference_ms)) => {
                readings.differences_ms.push(difference_ms);
                agreeing.extend(is_near(difference_ms, 0).then_some(*id));
            }
            // A release before 0.8.0 does not have the call.
            Some(Err(error)) => readings.has_refusal |= error.code().is_some(),
            None => {}
        }
    }
    if clock_steps::needs_witnesses(&shard) {
        // This precedes the result, with which records begin to expire.
        let asked = agreeing.into_iter().map(|id| Box::pin(status_of(&shard, id)));
        let others = join_all(asked.collect()).await.into_iter().flatten().collect();
        Box::pin(clock_steps::learn_from(&shard, others)).await;
    }
    let (before, lead_ms) = (shard.cluster.clock.get(), lead_ms(&shard.reactor));
    if lead_ms.abs_diff(lead_before_ms) > 60_000 {
        // The clock was set meanwhile, so it is unknown which time was compared.
        return;
    }
    let clock = before.judge(lead_ms, shard.reactor.now(), readings);
    match (before.problem(), clock.problem()) {
        (before, Some(problem)) if before.as_ref() != Some(&problem) => warn!("{problem}"),
        (Some(_), None) => {
            info!("this broker's clock is no longer known to differ from the others")
        }
        _ => {}
    }
    publish(&shard, clock).await;
}

/// `None` if `broker` does not respond in time, or runs a release that knows no steps.
async fn status_of(shard: &Shard, broker: BrokerId) -> Option<ClockStatus> {
    let call = calls::call_on(&shard.cluster.leadership_client, shard, broker, &DescribeClock {});
    shard.reactor.timeout(RESPONSE_MAX, call).await.ok()?.ok()
}

/// Chooses among the `others`, which are sorted, at even distances from `own`. Neighbours often
/// share a rack, and its time server.
fn witnesses(own: BrokerId, mut others: Vec<BrokerId>) -> Vec<BrokerId> {
    let lower_count = others.partition_point(|id| *id < own);
    others.rotate_left(lower_count);
    let (count, ring) = (others.len().min(ASKED_MAX), others.len() + 1);
    (1..=count).map(|step| others[step * ring / (count + 1) - 1]).collect()
}

/// `None` if `broker` does not respond in time.
async fn difference_ms(shard: &Shard, broker: BrokerId) -> Option<Result<i64, Error>> {
    // The other clients may wait for a health check, which waits for this call.
    let read = calls::call_on(&shard.cluster.leadership_client, shard, broker, &ReadClock {});
    let other_ms = shard.reactor.timeout(RESPONSE_MAX, read).await.ok()?;
    Some(other_ms.map(|other_ms| shard.reactor.wall_clock_ms().saturating_sub(other_ms)))
}

async fn publish(shard: &Rc<Shard>, clock: Clock) {
    if shard.cluster.clock.replace(clock) == clock {
        return;
    }
    let note = move |shard: &Rc<Shard>| {
        shard.cluster.clock.set(clock);
        let corrected_lead_ms = clock.corrected_lead_ms(Bias::Later);
        let trust = ClockTrust { leads_ms: clock.trusted_leads(), corrected_lead_ms };
        shard.groups.trust_clock(trust.clone());
        shard.transactions.coordinators.trust_clock(trust.clone());
        shard.share.coordinators.trust_clock(trust);
        ready(())
    };
    shard.router.call_all(shard, note).await;
}

#[test]
fn no_broker_of_nine_has_most_of_its_witnesses_among_three_neighbours() {
    for own in (0..9).map(BrokerId) {
        let asked = witnesses(own, (0..9).map(BrokerId).filter(|id| *id != own).collect());
        assert_eq!(asked.len(), ASKED_MAX);
        for rack in [0..3, 3..6, 6..9] {
            let count = asked.iter().filter(|id| rack.contains(&id.0)).count();
            assert!(count + usize::from(rack.contains(&own.0)) <= 2, "{own:?} asks {asked:?}");
        }
    }
    assert_eq!(witnesses(BrokerId(2), [1, 3].map(BrokerId).into()), [3, 1].map(BrokerId));
}
