//! `ringlane-bench diff`: two results set against each other.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_reactor::read_to_string;

use super::failure::Failure;
use super::run::PICTURE;
use crate::brokers::result_directories;
use crate::compare::{Judged, Level};
use crate::output;
use crate::page::{diff_page, diff_png};
use crate::percentiles::Percentiles;
use crate::report::Colors;
use crate::result::RunResult;
use crate::terminal::{micros, thousands};

/// Compare two results: before and after a change, or of two brokers.
///
/// The output begins with the durability of each result, and with every difference in their
/// settings, clusters and hosts. Each ratio is the second result divided by the first.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane-bench diff before after
  ringlane-bench diff ringlane kafka --out both       open both/index.html")]
pub(super) struct Diff {
    /// The first result: its directory, or its result.json.
    first: PathBuf,
    /// The second result: its directory, or its result.json.
    second: PathBuf,
    /// Write a page with charts of both results to `index.html` in this directory.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also write the page's latency curves to `curves.png`.
    #[arg(long, requires = "out", value_parser = super::png_flag)]
    png: bool,
}

/// A longer name does not fit beside a bar.
const LABEL_CHARS_MAX: usize = 14;

impl Diff {
    pub(super) fn run(self) -> Result<(), Failure> {
        let (first, second) = (read(&self.first)?, read(&self.second)?);
        let (notes, colors) = (notes(&first, &second), Colors(io::stdout().is_terminal()));
        notes.iter().for_each(|note| println!("{}", colors.yellow(note)));
        print!("{}", table(&first, &second, &labels([&self.first, &self.second]), colors));
        let is_valid = first.valid && second.valid;
        if let Some(out) = &self.out {
            self.draw([first, second], &notes, out).map_err(Failure::Failed)?;
        }
        match is_valid {
            true => Ok(()),
            false => Err(Failure::Invalid("one of the results is invalid".into())),
        }
    }

    fn draw(&self, mut sides: [RunResult; 2], notes: &[String], out: &Path) -> Result<(), String> {
        let (paths, mut lines) = ([&self.first, &self.second], Vec::new());
        for ((side, label), path) in sides.iter_mut().zip(labels(paths)).zip(paths) {
            lines.push(format!(
                "{label} is the result in {}, measured against {}",
                path.display(),
                side.target
            ));
            side.target = label;
        }
        let (level, notes) = (Judged::from(Level::of_two(sides)), [&lines, notes].concat());
        output::write(out, vec![("index.html".into(), diff_page(&level, &notes).into_bytes())])?;
        if self.png {
            output::write(out, vec![(PICTURE.into(), diff_png(&level)?)])?;
        }
        Ok(())
    }
}

/// The names of the results' directories, if they are short and differ.
fn labels(paths: [&PathBuf; 2]) -> [String; 2] {
    let name = |path: &PathBuf| {
        let directory = if path.ends_with("result.json") { path.parent()? } else { path };
        let name = directory.file_name()?.to_str()?;
        (name.chars().count() <= LABEL_CHARS_MAX).then(|| name.to_owned())
    };
    match paths.map(name) {
        [Some(first), Some(second)] if first != second => [first, second],
        _ => ["first".into(), "second".into()],
    }
}

/// The durability of each, and all that differs in how and where they were measured.
fn notes(first: &RunResult, second: &RunResult) -> Vec<String> {
    let mut notes = vec![match (first.effective_durability(), second.effective_durability()) {
        (one, other) if one == other => format!("both have durability {one}"),
        (one, other) => format!(
            "the first has durability {one}, the second {other}: their acknowledgements give \
             different guarantees"
        ),
    }];
    let clusters = first.conditions.clone().zip(second.conditions.clone());
    notes.extend(
        clusters.and_then(|(one, other)| one.inequality(&other)).map(|it| format!("warning: {it}")),
    );
    let (first, second) = (conditions(first), conditions(second));
    for name in first.keys().chain(second.keys()).collect::<BTreeSet<_>>() {
        let [one, other] =
            [&first, &second].map(|all| all.get(name).map_or("not set", String::as_str));
        if one != other {
            notes.push(format!("{name} differs: {one} and {other}"));
        }
    }
    notes
}

/// What a result records of its scenario, target, generator and host, by name.
fn conditions(result: &RunResult) -> BTreeMap<String, String> {
    let host = serde_json::to_value(&result.host).expect("plain values");
    let mut all = BTreeMap::from_iter(result.settings());
    let fields = host.as_object().into_iter().flatten().filter(|(name, _)| *name != "tuning");
    all.extend(fields.map(|(name, value)| (format!("host {name}"), value.to_string())));
    for found in result.host.tuning.iter().flat_map(|tuning| &tuning.to_change) {
        all.insert(format!("host {} of {}", found.setting, found.of), found.is.clone());
    }
    all.insert("target".into(), result.target.clone());
    all.insert("generator CPUs".into(), format!("{:?}", result.generator.cpus));
    all.insert("number of leaders".into(), result.by_leader.len().to_string());
    all.insert("measured time".into(), format!("{:.0} s", result.seconds));
    all.extend(result.driver.clone().map(|driver| ("driver".to_owned(), driver)));
    all
}

fn read(path: &Path) -> Result<RunResult, Failure> {
    let file = match path.extension().is_some_and(|extension| extension == "json") {
        true => path.to_owned(),
        false => path.join("result.json"),
    };
    let failed = |error: &dyn std::fmt::Display| {
        Failure::Usage(format!("{} is not a valid result file: {error}", file.display()))
    };
    if !file.exists() && path.join("compare.json").exists() {
        let example = result_directories(path).into_iter().next();
        let example = example.map(|found| format!(", such as {}", found.display()));
        return Err(Failure::Usage(format!(
            "{} holds a whole comparison: name the directory of one result in it{}",
            path.display(),
            example.unwrap_or_default()
        )));
    }
    let text = read_to_string(&file).map_err(|error| failed(&error))?;
    serde_json::from_str(&text).map_err(|error| failed(&error))
}

fn table(first: &RunResult, second: &RunResult, labels: &[String; 2], colors: Colors) -> String {
    let mut text = String::new();
    text.push_str(&format!("  {:<20}{:>22}{:>22}{:>9}\n", "", labels[0], labels[1], "ratio"));
    for (name, unit, of) in rows() {
        let (Some(one), Some(other)) = (of(first), of(second)) else { continue };
        let show = |value: f64| match unit {
            "us" => micros(value),
            "records" => format!("{value:.1} {unit}"),
            _ => format!("{} {unit}", thousands(value)),
        };
        let ratio = if one > 0.0 { format!("{:.2}", other / one) } else { "-".to_owned() };
        text.push_str(&format!("  {name:<20}{:>22}{:>22}{ratio:>9}\n", show(one), show(other)));
    }
    for (result, label) in [first, second].into_iter().zip(labels) {
        for sentence in &result.judgement.invalid {
            text.push_str(&colors.red(&format!("INVALID: {label}: {sentence}\n")));
        }
    }
    text
}

type Row = (String, &'static str, Box<dyn Fn(&RunResult) -> Option<f64>>);

fn rows() -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for (at, (name, _)) in Percentiles::default().named().into_iter().enumerate() {
        let of = move |result: &RunResult| Some(result.produce_latency_us.named()[at].1);
        rows.push((format!("produce {name}"), "us", Box::new(of)));
    }
    for (at, (name, _)) in Percentiles::default().named().into_iter().enumerate() {
        let of = move |result: &RunResult| Some(result.end_to_end_latency_us.named()[at].1);
        rows.push((format!("end to end {name}"), "us", Box::new(of)));
    }
    rows.push(("fetch p50".into(), "us", Box::new(|result| Some(result.fetch_latency_us.p50))));
    rows.push(("fetch p99".into(), "us", Box::new(|result| Some(result.fetch_latency_us.p99))));
    let commit = |result: &RunResult| Some(result.transactions?.commit_latency_us.p50);
    rows.push(("commit p50".into(), "us", Box::new(commit)));
    let commit = |result: &RunResult| Some(result.transactions?.commit_latency_us.p99);
    rows.push(("commit p99".into(), "us", Box::new(commit)));
    rows.push((
        "acknowledged rate".into(),
        "records/s",
        Box::new(|result| Some(result.rates.acknowledged_per_s)),
    ));
    let requests = |result: &RunResult| Some(result.packing?.per_s);
    rows.push(("request rate".into(), "requests/s", Box::new(requests)));
    let batch = |result: &RunResult| Some(result.packing?.records_per_batch);
    rows.push(("batch".into(), "records", Box::new(batch)));
    let cpu = |result: &RunResult| result.server.cpu_us_per_record;
    rows.push(("server CPU a record".into(), "us", Box::new(cpu)));
    rows.push(("server memory".into(), "MiB", Box::new(|result| result.server.rss_mib)));
    rows
}

#[test]
fn what_only_the_second_result_has_is_a_difference_too() {
    use crate::validity::tests::{result_of, sound};

    let first = result_of(&sound());
    let mut second = first.clone();
    second.scenario["replicas"] = 3.into();
    (second.host.cpus, second.driver) = (8, Some("epoll".into()));
    let expected = [
        "driver differs: not set and epoll",
        "host cpus differs: 0 and 8",
        "replicas differs: not set and 3",
    ];
    assert_eq!(notes(&first, &second)[1..], expected);
}
