//! What is well with a machine and what is not: every knob read, as a table for people and as JSON for programs.

use std::fmt;

use comfy_table::presets::NOTHING;
use serde_json::{Value, json};

use crate::knob::{HostSetting, Remedy, Row, Verdict};
use crate::machine::Machine;

/// A knob and what was read of it.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The knob.
    pub knob: &'static HostSetting,
    /// Its readings; one at least.
    pub rows: Vec<Row>,
}

impl Checked {
    /// The verdict on the whole: the worst of its readings, of which "not here" counts only where there is nothing else.
    pub fn verdict(&self) -> Verdict {
        let known = self.rows.iter().map(|row| row.verdict).filter(|v| *v != Verdict::NotHere);
        known.max().unwrap_or(Verdict::NotHere)
    }
}

/// What a check found.
#[derive(Clone, Debug)]
pub struct Report {
    /// Every knob that was asked for, in the order of the list.
    pub knobs: Vec<Checked>,
}

/// Reads the knobs that `wanted` wants.
pub fn check(machine: &Machine, wanted: impl Fn(&HostSetting) -> bool) -> Report {
    let read = |knob: &'static HostSetting| {
        let rows = (knob.read)(machine);
        assert!(!rows.is_empty(), "{} says something of every machine", knob.name);
        Checked { knob, rows }
    };
    Report { knobs: crate::HOST_SETTINGS.iter().filter(|knob| wanted(knob)).map(read).collect() }
}

impl Report {
    /// Adds the readings of `other`, a check of the same knobs for another data directory.
    #[must_use]
    pub fn merged(mut self, other: Self) -> Self {
        for (own, other) in self.knobs.iter_mut().zip(other.knobs) {
            let new: Vec<_> =
                other.rows.into_iter().filter(|row| !own.rows.contains(row)).collect();
            own.rows.extend(new);
        }
        self
    }

    /// Every reading with its knob.
    pub fn rows(&self) -> impl Iterator<Item = (&'static HostSetting, &Row)> {
        self.knobs.iter().flat_map(|checked| checked.rows.iter().map(|row| (checked.knob, row)))
    }

    /// Those that are to be mended.
    pub fn to_change(&self) -> impl Iterator<Item = (&'static HostSetting, &Row)> {
        self.rows().filter(|(_, row)| row.verdict == Verdict::Change)
    }

    /// Those that only a person can mend, with what to do.
    pub fn left_to_people(&self) -> impl Iterator<Item = (&'static HostSetting, &Row, &str)> {
        self.to_change().filter_map(|(knob, row)| match &row.remedy {
            Remedy::Person(sentence) => Some((knob, row, sentence.as_str())),
            _ => None,
        })
    }

    /// Whether nothing is to be mended.
    pub fn is_well(&self) -> bool {
        self.to_change().next().is_none()
    }

    /// The report for programs.
    pub fn json(&self) -> Value {
        let knobs = self.knobs.iter().map(|checked| {
            json!({
                "name": checked.knob.name, "title": checked.knob.title,
                "verdict": checked.verdict().word(), "recommended": checked.knob.wanted,
                "why": checked.knob.why, "source": checked.knob.source,
                "readings": checked.rows.iter().map(row_json).collect::<Vec<_>>(),
            })
        });
        let (to_change, people) = (self.to_change().count(), self.left_to_people().count());
        json!({
            "well": self.is_well(), "to_mend": to_change, "left_to_people": people,
            "knobs": knobs.collect::<Vec<_>>(),
        })
    }
}

fn row_json(row: &Row) -> Value {
    let mut value = json!({ "of": row.of, "is": row.is, "verdict": row.verdict.word() });
    if row.verdict == Verdict::Change {
        value["wanted"] = row.wanted.clone().into();
    }
    match &row.remedy {
        Remedy::None => {}
        Remedy::Apply(changes) => {
            let change =
                |change: &crate::Change| json!({"path": change.path, "value": change.value});
            value["changes"] = changes.iter().map(change).collect();
        }
        Remedy::Person(sentence) if row.verdict == Verdict::Well => {
            value["advice"] = sentence.clone().into();
        }
        Remedy::Person(sentence) => value["left_to_you"] = sentence.clone().into(),
    }
    value
}

/// The table, then why, then what is to be done.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.table())?;
        for (knob, row) in self.rows().filter(|(_, row)| row.verdict == Verdict::Well) {
            if let Remedy::Person(sentence) = &row.remedy {
                writeln!(f, "\nadvice for {} ({}): {sentence}", knob.name, row.of)?;
            }
        }
        let (to_change, people) = (self.to_change().count(), self.left_to_people().count());
        if to_change == 0 {
            return writeln!(f, "\nnothing to change");
        }
        writeln!(f, "\nto change: {to_change}")?;
        for checked in self.knobs.iter().filter(|checked| checked.verdict() == Verdict::Change) {
            writeln!(f, "  {}: {}", checked.knob.name, checked.knob.why)?;
        }
        if to_change > people {
            let count = to_change - people;
            writeln!(f, "\n`ringlane tune apply --dry-run` shows how it changes {count} of them")?;
        }
        if people > 0 {
            writeln!(f, "\nleft to you:")?;
        }
        for (knob, row, sentence) in self.left_to_people() {
            writeln!(f, "  {} ({}): {sentence}", knob.name, row.of)?;
        }
        Ok(())
    }
}

impl Report {
    fn table(&self) -> String {
        let mut table = comfy_table::Table::new();
        table.load_style(NOTHING).add_row(["KNOB", "OF", "IS", "SHOULD BE", ""]);
        for (knob, row) in self.rows() {
            let verdict = match row.verdict {
                Verdict::Well => "ok",
                Verdict::Change => "change",
                other => other.word(),
            };
            table.add_row([knob.name, &row.of, &row.is, &row.wanted, verdict]);
        }
        table.column_iter_mut().for_each(|column| _ = column.set_padding((0, 2)));
        table.trim_fmt() + "\n"
    }
}
