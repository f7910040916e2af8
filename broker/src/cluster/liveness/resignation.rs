//! The controlled shutdown: a broker stays until other brokers lead its partitions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_balancer::health::DescribeCondition;
use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage, Partition, PartitionId, ReplicaFault, slack_of};
use ringlane_reactor::{join_all, race};
use tracing::warn;

use super::waiting;
use crate::cluster::calls;
use crate::peers;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// How long the controller may take to learn of the shutdown.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a follower may take to catch up.
const SUCCESSOR_WAIT_MAX: Duration = Duration::from_secs(30);

/// Nothing announces that another broker has exited while no controller is active.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How often a broker that still waits asks the others whether they stop, too, and how long they
/// may take. Signals to a whole cluster do not arrive at once.
const ASK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a former leader goes on responding. A client that is refused learns the new leader and
/// retries at once, whereas one that loses its connection backs off first.
const LINGER: Duration = Duration::from_millis(100);

/// What keeps a broker from exiting without an outage.
#[derive(Default, PartialEq, Eq, Debug)]
struct Duties {
    /// How many replicated partitions it leads, and the name of one.
    led: usize,
    example: String,
    /// How many partitions have no other replica.
    unreplicated: usize,
    /// Whether a running broker may yet take one over, or an election needs this one's log.
    is_worth_waiting: bool,
}

impl Duties {
    /// Like [`Self::of`], off the shard in a large cluster. `staying` is in order.
    async fn find(shard: &Shard, image: Arc<ClusterImage>, staying: Vec<BrokerId>) -> Self {
        let (own, is_large) = (shard.broker(), image.is_large());
        let find = move || Self::of(&image, own, &|broker| staying.binary_search(&broker).is_ok());
        shard.reactor.offload(is_large, find).await
    }

    fn of(image: &ClusterImage, own: BrokerId, stays: &dyn Fn(BrokerId) -> bool) -> Self {
        let mut duties = Self::default();
        for topic in image.topics() {
            for (index, state) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic: topic.id, partition: PartitionIndex(index) };
                if state.leader != Some(own) {
                    duties.is_worth_waiting |= needs_report(image, id, state, own, stays);
                    continue;
                }
                // The copy of a reassignment may take hours.
                let is_copy = |it| state.adding.contains(it) && !state.isr.contains(it);
                let mut others =
                    state.replicas.iter().filter(|it| it.broker != own && !is_copy(&it.broker));
                if others.clone().next().is_none() {
                    duties.unreplicated += 1;
                    continue;
                }
                if duties.led == 0 {
                    duties.example = format!("{}-{index}", topic.name);
                }
                duties.led += 1;
                duties.is_worth_waiting |=
                    others.any(|it| stays(it.broker) && ReplicaFault::of(image, id, *it).is_none());
            }
        }
        duties
    }
}

/// Returns whether a quorum election is open that can elect a broker which stays, but perhaps not
/// without the log end of `own`.
fn needs_report(
    image: &ClusterImage,
    id: PartitionId,
    state: &Partition,
    own: BrokerId,
    stays: &dyn Fn(BrokerId) -> bool,
) -> bool {
    if state.leader.is_some() {
        return false;
    }
    let is_member = |broker| state.isr.contains(broker) || state.elr.contains(broker);
    let is_online = |it| ReplicaFault::of(image, id, it) != Some(ReplicaFault::Offline);
    let members = state.replicas.iter().filter(|it| is_member(&it.broker) && is_online(**it));
    let (mut members, slack) = (members.map(|it| it.broker), slack_of(image, id));
    let staying = members.clone().filter(|broker| stays(*broker)).count();
    slack > 0 && staying >= slack && members.any(|broker| broker == own)
}

/// Returns whether `broker` is another one that runs and is not shutting down.
fn stays(shard: &Shard, image: &ClusterImage, broker: BrokerId) -> bool {
    broker != shard.broker()
        && image.is_eligible(broker)
        && !shard.cluster.suspected.contains(broker)
}

/// Returns the brokers that say they are shutting down. The image lacks those that began after the
/// controllers had stopped.
async fn also_stopping(shard: &Rc<Shard>, image: &ClusterImage) -> Vec<BrokerId> {
    let ask = async |broker| {
        let call = DescribeCondition::default();
        let condition = shard.reactor.timeout(ASK_INTERVAL, calls::call(shard, broker, &call));
        let Ok(Ok(condition)) = condition.await else {
            peers::check(shard, broker).await;
            return None;
        };
        condition.is_stopping.then_some(broker)
    };
    let others = image.brokers().map(|broker| broker.id).filter(|it| stays(shard, image, *it));
    join_all(others.map(|it| Box::pin(ask(it))).collect()).await.into_iter().flatten().collect()
}

/// Lets other nodes take over this one's partitions, and its role as the active controller.
///
/// # Errors
/// Other brokers go on running, and a replicated partition is left without a leader.
pub(crate) async fn hand_over(shard: &Rc<Shard>) -> Result<(), StartError> {
    let (image, own) = (shard.controller().image(), shard.broker());
    let is_running = |id| id != own && image.is_live(id) && !shard.cluster.suspected.contains(id);
    if !shard.config.is_broker() || !image.brokers().any(|broker| is_running(broker.id)) {
        shard.controller().hand_over().await;
        return Ok(());
    }
    if !shard.config.controlled_shutdown_enable {
        return Ok(());
    }
    let all = image.brokers().map(|broker| broker.id).collect();
    let has_led = Duties::find(shard, image, all).await.led > 0;
    shard.cluster.liveness.is_stopping.set(true);
    shard.cluster.liveness.news.notify_all();
    let result = waiting::on_successors(shard, wait_for_successors(shard)).await;
    let leaves_at = shard.reactor.now() + if has_led { LINGER } else { Duration::ZERO };
    shard.controller().hand_over().await;
    shard.reactor.sleep_until(leaves_at).await;
    result
}

async fn wait_for_successors(shard: &Rc<Shard>) -> Result<(), StartError> {
    let (own, began) = (shard.broker(), shard.reactor.now());
    let (mut stopping, mut asked_at) = (Vec::new(), began);
    let (mut duties, mut basis) = (Duties::default(), None);
    loop {
        if shard.reactor.now() >= asked_at + ASK_INTERVAL {
            stopping.extend(also_stopping(shard, &shard.image.current()).await);
            asked_at = shard.reactor.now();
        }
        // The shard's image, not the controller's: requests are refused by the roles that it gives.
        let (changed, image) = (shard.image.changed(), shard.image.current());
        let stays = |broker| stays(shard, &image, broker) && !stopping.contains(&broker);
        let staying =
            Vec::from_iter(image.brokers().map(|broker| broker.id).filter(|id| stays(*id)));
        let others_stay = !staying.is_empty();
        // The duties take a pass over all partitions, and follow from these two alone.
        let now_basis = Some((image.version(), staying.clone()));
        if basis != now_basis {
            (duties, basis) = (Duties::find(shard, image.clone(), staying).await, now_basis);
        }
        let is_known = image.broker(own).is_none_or(|it| it.is_stopping);
        let waited = shard.reactor.now() - began;
        let has_controller = is_known && shard.controller().quorum().active.is_some();
        let cause = if !others_stay {
            // The whole cluster is shutting down.
            return Ok(());
        } else if is_known && !duties.is_worth_waiting && (duties.led == 0 || asked_at > began) {
            "no other replica is running and healthy; start those brokers first".to_owned()
        } else if !has_controller && waited >= CONTROLLER_WAIT_MAX {
            waiting::cause(shard)
        } else if waited >= SUCCESSOR_WAIT_MAX {
            format!("no follower has caught up within {SUCCESSOR_WAIT_MAX:?}")
        } else {
            drop(image);
            race(changed, shard.reactor.sleep(CHECK_INTERVAL)).await;
            continue;
        };
        return conclude(&duties, &cause);
    }
}

fn conclude(
    Duties { led, example, unreplicated, .. }: &Duties,
    cause: &str,
) -> Result<(), StartError> {
    if *unreplicated > 0 {
        warn!("{unreplicated} partitions have no other replica, and are offline until the restart");
    }
    if *led == 0 {
        return Ok(());
    }
    let outage = format!(
        "controlled shutdown incomplete: {led} partitions, such as {example}, are left without a \
         new leader, and may be offline until this broker returns: {cause}"
    );
    // Closing the logs may take long, and the exit code comes only afterwards.
    warn!("{outage}");
    Err(failed(outage))
}
