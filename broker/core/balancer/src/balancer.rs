//! The state machine that decides when to survey, plans, and turns plans into controller steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlane_controller::{
    BalanceAction, BalanceStep, BrokerId, BrokerMode, ClusterImage, Reassignment, is_cordoned,
};
use ringlane_reactor::Backoff;

use crate::leaders::{self, Actions, RecentElections};
use crate::manual::Deadlines;
use crate::model::{Model, Settings, Standing};
use crate::moves::Moves;
use crate::planner::{Goals, PlannedCoreMove, PlannedMove, TOLERANCE, WIDE_TOLERANCE, plan};
use crate::reassignments;
use crate::state::{BLOCKED_MAX, Findings, Rebalance, State, partition, partitions};
use crate::survey::{Rates, Survey};

/// How long write rates are measured when an operator waits for the result.
pub const MEASURING_WINDOW: Duration = Duration::from_secs(3);

/// A rebalance ends after this many plans, even if the cluster keeps changing.
const PLANS_MAX: u32 = 3;
/// How many replicas change cores in one step.
const CORE_MOVES_MAX: usize = 32;
/// How many reassignments get another target after one plan.
const REDIRECTS_MAX: usize = 1000;
/// The first and the longest wait before another plan. Brokers free disk space in the background.
const REPLAN_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
const TICK: Duration = Duration::from_millis(200);
const IDLE_TICK: Duration = Duration::from_secs(1);

/// What the broker that runs the balancer does before it asks again.
#[derive(Debug)]
pub enum Next {
    /// Waits for another image.
    Idle,
    /// Waits this long.
    Wait(Duration),
    /// Surveys the brokers, calls [`Balancer::surveyed`], and submits the result of
    /// [`Balancer::take_redirects`].
    Survey,
    /// Submits the step, and calls [`Balancer::replan`] if that fails.
    Submit(BalanceStep),
}

/// The balancer's memory. A broker that takes over starts with the default.
#[derive(Default)]
pub struct Balancer {
    /// When this balancer first saw each broker down, and in which broker epoch. A successor
    /// counts from zero, so it never takes a broker for dead too early.
    down_since: BTreeMap<BrokerId, (i64, Duration)>,
    dead: BTreeSet<BrokerId>,
    /// What the plan rests on.
    premises: Premises,
    moves: Moves,
    /// Planned for partitions whose reassignment is not the balancer's.
    redirects: Vec<PlannedMove>,
    /// Set once only leaders and cores are left to do.
    last_phase: Option<Vec<PlannedCoreMove>>,
    plan_count: u32,
    baseline: Option<Survey>,
    /// Fixed during a piece of work, so that its plans do not contradict each other.
    rates: Option<Rates>,
    wants_rebalance: bool,
    findings: Option<Findings>,
    survey_at: Duration,
    /// The plans since a move last ended.
    replans: u32,
    /// The image version whose partitions were last scanned, and whether a leaving broker had any.
    scanned: Option<(u64, bool)>,
    elections: RecentElections,
    marks: Deadlines,
}

#[derive(PartialEq, Eq, Default)]
struct Premises {
    revision: u64,
    settings: Settings,
    standings: Vec<(BrokerId, bool, Standing)>,
    cordoned: Vec<BrokerId>,
}

impl Balancer {
    /// Returns the broker that runs the balancer: the lowest live one.
    pub fn runner(image: &ClusterImage) -> Option<BrokerId> {
        image.brokers().map(|broker| broker.id).find(|id| image.is_eligible(*id))
    }

    /// Decides what to do. `now` has the origin of [`Survey::time`].
    pub fn next(&mut self, image: &ClusterImage, settings: &Settings, now: Duration) -> Next {
        let stored = State::of(image);
        let mut state = stored.clone();
        self.observe(image, settings, &mut state, now);
        let mut actions = self.scan(image, &mut state);
        actions.extend(self.moves.supervise(image, settings, &self.dead, &mut state, now));
        actions.extend(self.moves.start(image, settings, &mut state));
        actions.extend(self.finish(image, &mut state));
        self.elections.defer_repeated(&mut actions, now);
        self.check_invariants(&state);
        if state.moves.len() < stored.moves.len() {
            (self.survey_at, self.replans) = (now + REPLAN_BACKOFF.delay_after(0), 0);
        }
        let findings = self.findings.take().filter(|new| *new != Findings::of(image));
        let mut records = self.marks.expire(image, now);
        if state == stored && actions.is_empty() && findings.is_none() && records.is_empty() {
            return self.wait(settings, &state, now);
        }
        records.push(state.replacing(image));
        records.extend(findings.as_ref().map(Findings::stored));
        Next::Submit(BalanceStep { records, actions })
    }

    /// Returns new targets, from the last plan, for the reassignments of operators and other tools
    /// that wait for a leaving broker. They may change the replication factor, as those did.
    pub fn take_redirects(&mut self, image: &ClusterImage) -> Vec<Reassignment> {
        let planned = std::mem::take(&mut self.redirects);
        // A decommission may have been cancelled during the survey.
        if State::of(image).revision != self.premises.revision {
            return Vec::new();
        }
        let redirects = planned.into_iter().filter_map(|it| reassignments::redirect(image, it));
        redirects.take(REDIRECTS_MAX).collect()
    }

    /// Drops the plan. Moves that have started go on.
    pub fn replan(&mut self) {
        self.moves.queue.clear();
        (self.last_phase, self.scanned, self.findings) = (None, None, None);
        (self.plan_count, self.survey_at, self.replans) = (0, Duration::ZERO, 0);
    }

    fn observe(
        &mut self,
        image: &ClusterImage,
        settings: &Settings,
        state: &mut State,
        now: Duration,
    ) {
        self.dead = self.find_dead(image, settings, now);
        let standing = |id| (id, image.is_live(id), Standing::of(image, id, &self.dead));
        let standings = image.brokers().map(|broker| standing(broker.id)).collect();
        let settings = Settings { throttle: None, ..*settings };
        let cordoned =
            image.brokers().map(|it| it.id).filter(|id| is_cordoned(image, *id)).collect();
        let premises = Premises { revision: state.revision, settings, standings, cordoned };
        if premises != self.premises {
            self.replan();
            self.premises = premises;
            (self.baseline, self.rates, self.wants_rebalance) = (None, None, false);
        }
        if std::mem::take(&mut self.wants_rebalance) {
            state.begin_work();
            self.survey_at = now;
            state.rebalance.get_or_insert(Rebalance::Continuous);
        }
        state.rebalance.take_if(|kind| *kind == Rebalance::Continuous && !settings.continuous);
    }

    fn find_dead(
        &mut self,
        image: &ClusterImage,
        settings: &Settings,
        now: Duration,
    ) -> BTreeSet<BrokerId> {
        let in_service = image.brokers().filter(|it| BrokerMode::of(image, it.id).is_none());
        let down = in_service.filter(|broker| broker.fenced).map(|broker| {
            let known = self.down_since.get(&broker.id).filter(|known| known.0 == broker.epoch);
            (broker.id, known.copied().unwrap_or((broker.epoch, now)))
        });
        self.down_since = down.collect();
        // So many failures are rather a network fault, and the rest could not take their data.
        if !settings.continuous || self.down_since.len() * 2 >= image.brokers().len() {
            return BTreeSet::new();
        }
        let is_dead = |since: Duration| now.saturating_sub(since) >= settings.dead_broker_timeout;
        self.down_since.iter().filter(|(_, down)| is_dead(down.1)).map(|(id, _)| *id).collect()
    }

    /// Does what takes a look at every partition, once for each image.
    fn scan(&mut self, image: &ClusterImage, state: &mut State) -> Actions {
        let is_scanned = self.scanned.is_some_and(|(version, _)| version == image.version());
        if is_scanned && !self.elections.has_deferred {
            return Vec::new();
        }
        let leaving = self.premises.standings.iter().filter(|broker| broker.2.is_leaving());
        let leaving: Vec<_> = leaving.map(|(broker, ..)| *broker).collect();
        let must_evacuate = leaving.iter().any(|broker| {
            partitions(image).any(|(_, it)| it.is_on(*broker) && !it.removing.contains(broker))
        });
        self.scanned = Some((image.version(), must_evacuate));
        if !must_evacuate {
            self.findings.get_or_insert_with(|| Findings::of(image)).blocked.clear();
        }
        let mut actions = leaders::maintain(image, &mut state.returning);
        actions.extend(reassignments::complete(image, state, &leaving));
        actions
    }

    /// Elects the preferred leaders, then moves replicas between cores, then ends the rebalance.
    fn finish(&mut self, image: &ClusterImage, state: &mut State) -> Actions {
        let Some(core_moves) = &mut self.last_phase else { return Vec::new() };
        let elections = leaders::preferred(image, |_| state.rebalance != Some(Rebalance::Cores));
        if !elections.is_empty() {
            return elections;
        }
        let next = std::iter::from_fn(|| core_moves.pop());
        let next = next.map(|it| (it.id, BalanceAction::MoveCore(it.from, it.to)));
        let possible = next.filter(|(id, action)| action.is_possible(image, *id));
        let actions: Actions = possible.take(CORE_MOVES_MAX).collect();
        state.completed_core_moves += actions.len() as u64;
        if actions.is_empty() {
            (state.rebalance, self.last_phase, self.plan_count) = (None, None, 0);
        }
        actions
    }

    fn must_evacuate(&self) -> bool {
        self.scanned.is_some_and(|(_, must)| must)
    }

    fn wait(&mut self, settings: &Settings, state: &State, now: Duration) -> Next {
        let needs_plan =
            self.must_evacuate() || state.rebalance.is_some() && state.moves.is_empty();
        if needs_plan && self.moves.queue.is_empty() && now >= self.survey_at {
            return Next::Survey;
        }
        let is_moving = !state.moves.is_empty() || !self.moves.queue.is_empty();
        if needs_plan || is_moving || self.elections.has_deferred {
            return Next::Wait(TICK);
        }
        self.rates = None;
        self.moves.failures.clear();
        let is_old = |baseline: &Survey| now.saturating_sub(baseline.time) >= settings.interval;
        if !settings.continuous {
            self.baseline = None;
            if self.marks.is_waiting(now) { Next::Wait(IDLE_TICK) } else { Next::Idle }
        } else if self.baseline.as_ref().is_none_or(is_old) {
            Next::Survey
        } else {
            Next::Wait(IDLE_TICK)
        }
    }

    /// Takes a survey that began at `image`, and plans. This may take seconds in a large cluster.
    pub fn surveyed(&mut self, image: &ClusterImage, settings: &Settings, survey: Survey) {
        let Some(baseline) = self.baseline.take() else {
            self.survey_at = survey.time + MEASURING_WINDOW;
            self.baseline = Some(survey);
            return;
        };
        let state = State::of(image);
        let is_check = settings.continuous
            && state.rebalance.is_none()
            && state.moves.is_empty()
            && survey.time.saturating_sub(baseline.time) >= settings.interval;
        self.rates.take_if(|_| is_check);
        let rates = self.rates.get_or_insert_with(|| survey.rates_since(&baseline));
        let mut model = Model::new(image, settings, &survey, rates, &self.dead);
        model.failures.clone_from(&self.moves.failures);
        if state.rebalance.is_some() || self.must_evacuate() {
            self.survey_at = survey.time + REPLAN_BACKOFF.delay_after(self.replans);
            self.replans += 1;
            self.plan(image, &model, &state);
        }
        // A partition whose leader has changed has no rate, and would make its brokers look idle.
        if is_check && self.moves.queue.is_empty() && survey.has_leaders_of(&baseline) {
            self.check(&model);
        }
        self.baseline = Some(if is_check { survey } else { baseline });
        self.check_invariants(&state);
    }

    /// Does nothing in a release build.
    fn check_invariants(&self, state: &State) {
        if !cfg!(debug_assertions) {
            return;
        }
        assert!(self.dead.iter().all(|id| self.down_since.contains_key(id)), "the dead are down");
        assert!(self.plan_count <= PLANS_MAX);
        let started: BTreeSet<_> = state.moves.iter().map(|started| started.id()).collect();
        assert_eq!(started.len(), state.moves.len(), "a partition has one move at a time");
    }

    /// Decides whether continuous balancing starts a rebalance.
    fn check(&mut self, model: &Model) {
        if model.pause().is_none() {
            let wide = Some(WIDE_TOLERANCE);
            let needed = plan(model, Goals { brokers: wide, cores: wide });
            self.wants_rebalance = !needed.moves.is_empty() || !needed.core_moves.is_empty();
            self.findings.get_or_insert_default().notes = needed.notes;
        }
    }

    fn plan(&mut self, image: &ClusterImage, model: &Model, state: &State) {
        let moves_replicas = state.rebalance.is_some_and(|kind| kind != Rebalance::Cores);
        let paused = model.pause().filter(|_| moves_replicas);
        let is_rebalancing = state.rebalance.is_some() && paused.is_none();
        let tolerance = if self.plan_count == 0 { TOLERANCE } else { WIDE_TOLERANCE };
        let goes_on = is_rebalancing && moves_replicas && self.plan_count < PLANS_MAX;
        let cores = is_rebalancing.then_some(TOLERANCE);
        let planned = plan(model, Goals { brokers: goes_on.then_some(tolerance), cores });
        self.plan_count += u32::from(goes_on);
        let blocked = planned.named_blocked(image, BLOCKED_MAX);
        self.findings = Some(Findings { blocked, paused, notes: planned.notes });
        if is_rebalancing && planned.moves.is_empty() && state.moves.is_empty() {
            self.last_phase = Some(planned.core_moves);
        }
        let is_redirect = |planned: &PlannedMove| {
            partition(image, planned.id).is_some_and(|current| current.is_being_reassigned())
        };
        let (redirects, moves): (Vec<_>, _) = planned.moves.into_iter().partition(is_redirect);
        (self.redirects, self.moves.queue) = (redirects, moves.into());
    }
}
