//! The steps of a comparison: flat out, then its rates, then the other shapes. `--production` has
//! its shapes first, because its rates derive from one.

use std::time::Duration;

use super::announcement::{facilities, probes_maxima, shape_length};
use super::defaults::{DEFAULT, Limit};
use super::ladder::{self, Ladders};
use super::obstacles::Circumstances;
use super::rates::{Maxima, STEADY_SHARE};
use super::shapes::{NO_LINGER_TRIAL_MIN, Shape, Shaped};
use super::sizing::{self, Share};
use super::turns::{Purpose, Runner, Series, Step, Turns};
use super::usage::Usage;
use super::{
    Contender, End, Judged, Level, Plan, Rates, Report, forecast, java, orders, pool, preheat,
    ratios, refuse_unequal, tls,
};
use crate::brokers::Kind;
use crate::floor::{self, Batching, FloorSpec};
use crate::output;
use crate::scenario::Scenario;
use crate::search::Search;
use crate::terminal::thousands;
use crate::units::Rate;
use crate::validity::{Cause, Problem};

/// The share of its own maximum at which a load with keys and three groups begins. Nearly every
/// record is a batch, which two followers and three groups fetch.
const FAN_OUT_SHARE: f64 = 0.025;

/// Measures everything. `report` keeps the results so far if a step fails.
pub(super) fn run(runner: &Runner, report: &mut Report) -> Result<(), String> {
    let (plan, brokers) = (runner.plan, runner.contenders);
    for broker in brokers {
        report.warm_ups.push(preheat::flat_out(plan, broker)?);
        plan.progress.complete(forecast::first_warm_up(plan));
    }
    runner.restart_clock();
    runner.publish(report);
    let series = series(plan, brokers);
    if plan.has_flat_out {
        let (scenario, rounds) = plan.flat_out.clone();
        let step = Step::new(scenario, rounds, Purpose::FlatOut);
        measure(runner, &step, series.iter().copied().filter(|it| it.is_default), report)?;
    }
    let (before, after) =
        plan.shapes.split_at(if plan.is_production { plan.shapes.len() } else { 0 });
    // Their rates are their own.
    before.iter().try_for_each(|&shape| measure_shape(runner, shape, Maxima::default(), report))?;
    let mut probed = Vec::new();
    for one in series.chunks(1).filter(|_| probes_maxima(plan)) {
        runner.end_load().map_err(|error| error.to_string())?;
        let step = Step::new(plan.scenario.clone(), 1, Purpose::Base);
        probed.push(sizing::probe(runner, &step, Rate::Max, one)?.rate_per_s);
    }
    let maxima = maxima(plan, &series, probed, report);
    measure_rates(runner, &series, maxima, report)?;
    after.iter().try_for_each(|&shape| measure_shape(runner, shape, maxima, report))
}

/// From what each series has `probed`, or else from the maximum rate of `--production`. Zero if
/// neither is there, and so no rate needs them.
fn maxima(plan: &Plan, series: &[Series<'_>], probed: Vec<f64>, report: &mut Report) -> Maxima {
    let measured = report.defaults.shape(Shape::Maximum).map_or(&[][..], |it| &it.1.sides);
    let measured = measured.iter().map(|side| side.rates.acknowledged_per_s);
    let all = if probed.is_empty() { measured.collect() } else { probed };
    let is_usual = |it: &(&Series<'_>, &f64)| it.0.durability == plan.durability_of(it.0.broker);
    let usual = || series.iter().zip(&all).filter(is_usual);
    let named =
        usual().map(|(it, rate)| format!("{} {} records/s", it.broker.name, thousands(*rate)));
    let named = Vec::from_iter(named).join(", ");
    report.setup.extend((!all.is_empty()).then(|| ("maxima that rates derive from".into(), named)));
    let rates = || usual().map(|(_, rate)| *rate);
    Maxima {
        slower: rates().reduce(f64::min).unwrap_or_default(),
        faster: rates().reduce(f64::max).unwrap_or_default(),
        slowest: all.iter().copied().reduce(f64::min).unwrap_or_default(),
    }
}

/// The rate of the headline, if the plan has one, and then the others.
fn measure_rates(
    runner: &Runner,
    series: &[Series<'_>],
    maxima: Maxima,
    report: &mut Report,
) -> Result<(), String> {
    let (plan, mut problems) = (runner.plan, vec![None; series.len()]);
    if let Some(rate) = plan.rate {
        runner.end_load().map_err(|error| error.to_string())?;
        let scenario = Scenario { rate, ..plan.scenario.clone() };
        let (mut step, mut sentence) = (Step::new(scenario, plan.rounds, Purpose::Base), None);
        if plan.is_production {
            let maximum_per_s = report.defaults.slower_maximum(Shape::Maximum);
            let share = Some(Share { first: STEADY_SHARE, maximum_per_s });
            sentence = sizing::fit(runner, (&mut step, share), series, &report.warm_ups)?;
            output::write(&plan.out, vec![plan.scenario_file(&step.scenario)])?;
        }
        if let Rate::PerSecond(rate) = step.scenario.rate {
            report.defaults.headline_per_s = Some(rate);
        }
        problems = measure(runner, &step, series.iter().copied(), report)?;
        let levels = report.defaults.levels.iter_mut().chain(&mut report.levels);
        levels.for_each(|level| level.rate_sentence = sentence.clone());
    }
    let base = report.defaults.headline_per_s;
    let mut ladders = match &plan.rates {
        Rates::None => return Ok(()),
        Rates::Climb(first) => Ladders::climbing(*first, series.len()),
        rates => {
            let listed = rates.list(&plan.scenario, maxima, base);
            Ladders::listed(listed, *rates != Rates::Shares, series.len())
        }
    };
    for (search, problem) in ladders.searches.iter_mut().zip(&problems) {
        base.into_iter().for_each(|rate| search.record(rate, problem.is_none()));
    }
    climb(runner, series, (ladders, problems), report)
}

/// Measures each broker at its default durability, if the plan allows that.
fn measure_shape(
    runner: &Runner,
    shape: Shape,
    maxima: Maxima,
    report: &mut Report,
) -> Result<(), String> {
    let (plan, brokers) = (runner.plan, runner.contenders);
    runner.end_load().map_err(|error| error.to_string())?;
    let agents = brokers.first().map_or(0, |broker| broker.fleet.loader_count());
    let base = (&plan.scenario, plan.rates.of_shapes(&plan.scenario, maxima));
    let mut scenario = shape.scenario(base, &plan.flat_out.0, agents as u32);
    if let Some(rate) = report.defaults.heavy_rate().filter(|_| shape == Shape::Heavy) {
        scenario.rate = Rate::PerSecond(rate);
    }
    if shape == Shape::NoLinger && plan.sizes_trials {
        scenario.duration = scenario.duration.max(NO_LINGER_TRIAL_MIN);
    }
    if shape == Shape::Production && scenario.sample.is_none() {
        crate::output::write(&plan.out, vec![(orders::FILE.into(), orders::sample())])?;
        scenario.sample = Some(plan.out.join(orders::FILE));
    }
    let skipped = shape.obstacle(facilities(plan)).or_else(|| shape.lack_of_data(&scenario));
    let lacks_rate = shape == Shape::Heavy && report.defaults.heavy_rate().is_none();
    let skipped = skipped.or(lacks_rate
        .then_some("its rate is derived from the load with Java's defaults, which has no result"));
    let skipped = skipped.map(str::to_owned).or_else(|| plan.check_space(&scenario).err());
    let mut step = Step::new(scenario, shape.rounds(plan.flat_out.1), Purpose::Shape(shape));
    if skipped.is_some() {
        plan.progress.skip(shape_length(plan, shape) * brokers.len() as u32);
        // Its rate may never have been chosen.
        let title = shape.name();
        report.defaults.shapes.push(Shaped { shape, title, level: None, skipped });
        return Ok(());
    }
    let secured = |broker| tls::secured(broker, &plan.work[0]);
    let is_secured = shape.uses_tls() && plan.has_tls_listeners() && !plan.has_tls;
    let brokers = if is_secured { brokers.iter().map(secured).collect() } else { brokers.to_vec() };
    let series = Vec::from_iter(brokers.iter().map(|broker| Series {
        broker,
        durability: plan.durability_of(broker),
        is_default: false,
    }));
    let mut sentence = None;
    if matches!(shape, Shape::OneAtATime | Shape::FanOut | Shape::Production) {
        let share = Share { first: FAN_OUT_SHARE, maximum_per_s: None };
        let load = (&mut step, (shape != Shape::OneAtATime).then_some(share));
        sentence = sizing::fit(runner, load, &series, &report.warm_ups)?;
    }
    let mut shaped = Shaped { shape, title: shape.title(&step.scenario), level: None, skipped };
    let mut all = Vec::from_iter(series.into_iter().map(Turns::new));
    let outcome = runner.measure(&step, &mut all, &report.warm_ups);
    let measured: Vec<_> = all.iter().filter(|turns| !turns.runs.is_empty()).collect();
    shaped.level = level(plan, &step, DEFAULT, &measured);
    shaped.level.iter_mut().for_each(|level| level.rate_sentence = sentence.clone());
    for (side, turns) in shaped.sides().iter().zip(measured) {
        let name = side.target.split(' ').next().unwrap_or_default();
        let directory = plan.out.join("shapes").join(shape.name()).join(name);
        output::write(&directory, output::files(side, &pool::measured(&turns.runs)))?;
    }
    let is_steady = shape == Shape::Steady && outcome.is_ok();
    if is_steady && plan.checks_java_producer {
        for (ours, turns) in shaped.sides().iter().zip(&all) {
            runner.settle().map_err(|error| error.to_string())?;
            plan.progress.announce(&format!("Kafka's Java producer with {}", ours.target));
            let broker = (turns.series.broker, turns.series.durability);
            let (load, cpus) = ((&step.scenario, plan.extras.replicas), &plan.placement.generator);
            report.java_producer.push(java::check(broker, load, cpus, ours));
            plan.progress.complete(java::length(&step.scenario));
        }
    }
    let has_floor = shape.has_floor() && shaped.level.is_some() && outcome.is_ok();
    report.defaults.shapes.push(shaped);
    if has_floor {
        add_floor(runner, &step.scenario, report);
    }
    runner.publish(report);
    outcome
}

/// Each broker at each durability, in the order of their turns.
fn series<'a>(plan: &Plan, brokers: &'a [Contender]) -> Vec<Series<'a>> {
    let has_headline = brokers.len() == 2
        && brokers.iter().all(|broker| plan.levels.contains(&broker.default_durability));
    let mut all = Vec::new();
    for broker in brokers {
        for &durability in &plan.levels {
            let is_default = durability == broker.default_durability;
            if is_default || !plan.only_defaults {
                all.push(Series { broker, durability, is_default: is_default && has_headline });
            }
        }
    }
    all
}

/// Measures the rates of `ladders`. `problems` has why each series failed at a rate before them.
fn climb(
    runner: &Runner,
    series: &[Series<'_>],
    (mut ladders, mut problems): (Ladders, Vec<Option<Problem>>),
    report: &mut Report,
) -> Result<(), String> {
    let plan = runner.plan;
    let mut purpose = if plan.rate.is_some() { Purpose::Higher } else { Purpose::Base };
    let (mut foreseen, mut late) = (0..plan.rates.count(plan.rate.is_some()), Vec::new());
    while let Some((rate, climbers)) = ladders.advance() {
        let scenario = Scenario { rate: Rate::PerSecond(rate), ..plan.scenario.clone() };
        let step = Step::new(scenario, plan.rate_rounds, purpose);
        let length = step.length(step.rounds * climbers.len());
        let planned = step.length(step.rounds * series.len());
        let is_limited = purpose == Purpose::Higher && plan.within.is_some();
        if is_limited && !runner.has_time_for(Duration::ZERO, length) {
            plan.progress.skip(planned * foreseen.len() as u32);
            late = climbers;
            break;
        }
        plan.progress.plan(length);
        plan.progress.skip(foreseen.next().map_or(Duration::ZERO, |_| planned));
        runner.end_load().map_err(|error| error.to_string())?;
        let found = match plan.check_space(&step.scenario) {
            _ if climbers.is_empty() => Vec::new(),
            Ok(()) => measure(runner, &step, climbers.iter().map(|&at| series[at]), report)?,
            Err(why) if purpose == Purpose::Higher => {
                plan.say(&format!("{} records/s are not measured: {why}", thousands(rate)));
                vec![Some(Cause::DiskFull.with(why)); climbers.len()]
            }
            Err(why) => return Err(why),
        };
        for (at, problem) in climbers.into_iter().zip(found) {
            ladders.searches[at].record(rate, problem.is_none());
            if ladders.searches[at].lowest_failed() == Some(rate) {
                problems[at] = problem;
            }
        }
        if purpose == Purpose::Base {
            // What came before the higher rates does not use up their time.
            runner.restart_clock();
        }
        purpose = Purpose::Higher;
    }
    for (at, (search, problem)) in ladders.searches.into_iter().zip(problems).enumerate() {
        let is_time_up =
            late.contains(&at) && search.lowest_failed().is_none() || search.next_rate().is_some();
        add_limit(plan, &series[at], (search, is_time_up), problem.as_ref(), report);
    }
    Ok(())
}

/// `problem` is that of the lowest rate that failed.
fn add_limit(
    plan: &Plan,
    series: &Series<'_>,
    (search, is_time_up): (Search, bool),
    problem: Option<&Problem>,
    report: &mut Report,
) {
    let (target, durability) = (series.broker.name.clone(), series.durability.to_string());
    let prefix = format!("{target}: ");
    // The remedy after the semicolon is for a run at one rate.
    let cause = problem.and_then(|it| {
        Some(it.cause.with(it.sentence.trim_start_matches(&prefix).split(';').next()?))
    });
    let time_up = plan.within.filter(|_| is_time_up);
    let sentence = format!("{prefix}{}", ladder::sentence(&search, cause.as_ref(), time_up));
    plan.detail(&format!("{durability}: {sentence}"));
    let ends = &mut report.ends;
    match ends.iter_mut().find(|end| end.durability == durability) {
        Some(end) => end.sentence = format!("{}. {sentence}", end.sentence),
        None => ends.push(End { durability, sentence: sentence.clone() }),
    }
    if series.is_default {
        let is_lower_bound =
            time_up.is_some() || problem.is_none_or(|why| why.cause.limits_the_run());
        let sustained_per_s = search.highest();
        let failed = search.lowest_failed().filter(|_| !plan.is_strict);
        let noise = failed.and_then(|rate| report.defaults.noise_at(&target, rate));
        report.defaults.limits.push(Limit {
            noise,
            target,
            sustained_per_s,
            failed_per_s: search.lowest_failed(),
            is_lower_bound,
            sentence,
        });
    }
}

/// Measures a step and adds it to `report`. Returns the shortfall of each series.
fn measure<'a>(
    runner: &Runner,
    step: &Step,
    series: impl Iterator<Item = Series<'a>>,
    report: &mut Report,
) -> Result<Vec<Option<Problem>>, String> {
    let mut all: Vec<Turns<'_>> = series.map(Turns::new).collect();
    let outcome = runner.measure(step, &mut all, &report.warm_ups);
    let measured = || all.iter().filter(|turns| !turns.runs.is_empty());
    let defaults: Vec<_> = measured().filter(|turns| turns.series.is_default).collect();
    let defaults = level(runner.plan, step, DEFAULT, &defaults);
    if step.purpose == Purpose::FlatOut {
        report.defaults.flat_out = defaults;
        runner.publish(report);
        let fault = measured().find(|turns| turns.is_faulty()).and_then(Turns::problem);
        return outcome.and(fault.map_or(Ok(Vec::new()), |it| Err(it.sentence)));
    }
    report.defaults.levels.extend(defaults);
    for &durability in &runner.plan.levels {
        let equal: Vec<_> = measured().filter(|it| it.series.durability == durability).collect();
        let Some(level) = level(runner.plan, step, &durability.to_string(), &equal) else {
            continue;
        };
        refuse_unequal(&level.sides)?;
        for (side, turns) in level.sides.iter().zip(equal) {
            let directory = runner.plan.side(durability, step.place(), &side.target);
            output::write(&directory, output::files(side, &pool::measured(&turns.runs)))?;
        }
        report.levels.push(level);
    }
    outcome?;
    add_floor(runner, &step.scenario, report);
    runner.publish(report);
    Ok(all.iter().map(Turns::shortfall).collect())
}

/// Measures the floor with the load of `scenario`, on the brokers' disk if that can be reached.
fn add_floor(runner: &Runner, scenario: &Scenario, report: &mut Report) {
    let (plan, Rate::PerSecond(rate_per_s)) = (runner.plan, scenario.rate) else { return };
    let (shortest, longest) = scenario.record_size.range();
    let duration = (scenario.duration.0 / 2).min(floor::DURATION_MAX);
    let batching = Batching::new(scenario.linger, scenario.batch_size);
    let spec =
        FloorSpec { rate_per_s, record_bytes: shortest.midpoint(longest), duration, batching };
    let mut floors = report.defaults.floors.iter();
    let is_known = floors.any(|floor| (floor.rate_per_s, floor.batching) == (rate_per_s, batching));
    if is_known || !spec.is_in_range() || runner.settle().is_err() {
        return;
    }
    let outcome = match plan.placement.brokers.first() {
        Some(&cpu) => Some(floor::measure(spec, &plan.work[0], [cpu, plan.placement.generator[0]])),
        None => plan.clusters.iter().find_map(|cluster| cluster.fleet.floor(spec)),
    };
    let nowhere = || Err("no broker agent was started with --data-dir".to_owned());
    match outcome.unwrap_or_else(nowhere) {
        Ok(floor) => {
            plan.detail(&floor.sentence());
            report.defaults.floors.push(floor);
        }
        Err(why) => {
            let row = ("floor not measured".to_owned(), why);
            if !report.setup.contains(&row) {
                report.setup.push(row);
            }
        }
    }
}

fn level(plan: &Plan, step: &Step, durability: &str, sides: &[&Turns<'_>]) -> Option<Judged> {
    let runs: Vec<_> = sides.iter().map(|turns| turns.runs.as_slice()).collect();
    let results: Vec<Vec<_>> =
        runs.iter().map(|runs| runs.iter().map(|it| &it.0).collect()).collect();
    if sides.is_empty() {
        return None;
    }
    let pooled: Vec<_> = runs.iter().map(|runs| pool::pool(runs)).collect();
    let level = Level {
        durability: durability.to_owned(),
        rate: step.scenario.rate.to_string(),
        is_limit: step.purpose == Purpose::Higher
            && sides.iter().any(|turns| turns.problem().is_some())
            && !sides.iter().any(|turns| turns.is_faulty()),
        repeated: sides.iter().flat_map(|turns| turns.repeated.clone()).collect(),
        ratios: ratios::ratios(&pooled, &results),
        sides: pooled,
    };
    let native = sides.iter().map(|turns| turns.series.broker).filter(|broker| broker.is_native());
    let circumstances = Circumstances {
        native: native.map(|broker| broker.name.clone()).collect(),
        warm_ups: sides.iter().map(|turns| turns.warm_up.clone()).collect(),
        // Running clusters may differ. The larger one is not called saturated too early.
        broker_cpus: sides.iter().map(|turns| turns.cpus(plan)).max().flatten(),
        has_fixed_heap: plan.kinds.contains(&Kind::Kafka),
        is_cold: [0, 1].map(|at| sides.get(at).is_some_and(|side| side.is_cold)),
        trials: sides.iter().map(|side| side.trials(plan)).collect(),
        // The figures of a broker that is alone have no verdict that could allow for noise.
        weighs_noise: !plan.is_strict && plan.kinds.len() + plan.clusters.len() == 2,
    };
    let usage = |(side, turns): (_, &&Turns<'_>)| Usage::of(side, turns.cpus(plan), &turns.hosts);
    let usage = level.sides.iter().zip(sides).map(usage).collect();
    let mut judged = Judged::new(level, &results, circumstances);
    judged.usage = usage;
    Some(judged)
}
