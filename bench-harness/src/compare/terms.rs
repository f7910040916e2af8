//! The terms of a comparison, in words: what each cluster consisted of, which CPUs it had, and
//! whether its JVM was warm. Pure.

use super::usage::Usage;
use super::{Judged, Report};
use crate::result::RunResult;
use crate::terminal::micros;

/// One line for each broker, and a warning if their clusters are not equal.
pub(crate) fn terms(report: &Report) -> Vec<String> {
    let mut sides: Vec<(&Usage, &RunResult)> = Vec::new();
    let loads = report.loads();
    for name in report.targets() {
        sides.extend(of_broker(&loads, name).next());
    }
    let line = |(usage, side): &(&Usage, &RunResult)| {
        let conditions = side.conditions.clone()?;
        let cpus = usage.broker_cpus.map(|cpus| cpu_clause(cpus, conditions.brokers));
        let is_named = matches!(&conditions.versions[..], [only] if side.target.starts_with(only));
        let name = if is_named { String::new() } else { format!("{}: ", side.target) };
        Some(format!("{name}{}{}", conditions.sentence(), cpus.unwrap_or_default()))
    };
    let clusters = Vec::from_iter(sides.iter().filter_map(|(_, side)| side.conditions.clone()));
    let inequality = if let [one, other] = &clusters[..] { one.inequality(other) } else { None };
    sides.iter().filter_map(line).chain(inequality.map(|it| format!("warning: {it}"))).collect()
}

fn cpu_clause(cpus: usize, brokers: usize) -> String {
    let counted = |count: usize| format!("{count} CPU{}", if count == 1 { "" } else { "s" });
    match brokers {
        0 | 1 => format!("; {}", counted(cpus)),
        _ if cpus.is_multiple_of(brokers) => {
            format!("; {} for each broker", counted(cpus / brokers))
        }
        _ => format!("; the brokers share {}", counted(cpus)),
    }
}

/// For each broker that is a JVM, the most that its compiler and its collector did under a load.
pub(super) fn jvm_notes(report: &Report) -> Vec<String> {
    let loads = report.loads();
    let note = |name: &str| {
        let most = |pick: fn(&Usage) -> Option<f64>| {
            of_broker(&loads, name).filter_map(|(usage, _)| pick(usage)).reduce(f64::max)
        };
        let compiler = most(Usage::compiler_share)? * 100.0;
        let rate = most(|usage| usage.jvm?.gc_pauses_per_s);
        let pauses = rate.zip(most(|usage| usage.jvm?.mean_pause_us())).map(|(rate, us)| {
            format!(
                ", and its collector paused at most {rate:.1} times a second, for a mean of up \
                 to {}",
                micros(us)
            )
        });
        Some(format!(
            "under any load, the compiler of {name} took at most {compiler:.1} % of its CPUs{}",
            pauses.unwrap_or_default()
        ))
    };
    report.targets().into_iter().filter_map(note).collect()
}

/// The results of the broker `name` under each of `loads`.
pub(super) fn of_broker<'a>(
    loads: &[(String, &'a Judged)],
    name: &str,
) -> impl Iterator<Item = (&'a Usage, &'a RunResult)> {
    let sides = loads.iter().flat_map(|(_, level)| level.usage.iter().zip(&level.sides));
    sides.filter(move |(_, side)| side.target == name)
}

#[test]
fn the_cpus_are_those_of_each_broker_or_shared() {
    assert_eq!(
        [(1, 1), (1, 3), (15, 3)].map(|(cpus, brokers)| cpu_clause(cpus, brokers)),
        ["; 1 CPU", "; the brokers share 1 CPU", "; 5 CPUs for each broker"]
    );
}
