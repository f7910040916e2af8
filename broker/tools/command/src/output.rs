//! What commands print: tables for people, JSON for programs.
//!
//! Clients and other clusters choose much of this text, so every function here escapes control
//! characters. Commands write to standard output and standard error in no other way, which
//! `broker/checks/tidy` checks. Only the records of `consume` bypass this file, and only those of
//! an export pass it unescaped.

use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;

use comfy_table::presets::NOTHING;
use indicatif::{ProgressBar, ProgressStyle};

use crate::escape;
use crate::failure::Failure;

/// The line on standard error that says how far a command is. Only a terminal shows it.
static STATUS: LazyLock<ProgressBar> = LazyLock::new(|| {
    let style = ProgressStyle::with_template("{wide_msg}").expect("a valid template");
    ProgressBar::no_length().with_style(style)
});

/// Prints one line. A line break in `text`, as from a name, is escaped.
pub fn print_line(text: impl AsRef<str>) -> Result<(), Failure> {
    print(escape::line(text.as_ref()) + "\n")
}

/// Prints to standard output, if somebody reads it: what a command does, and its exit code, do not
/// depend on that. Line breaks stay, so names belong in a [`Table`] or in [`escape::line`].
pub fn print(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    match print_while_read(text) {
        Err(Failure::Unread) => Ok(()),
        printed => printed,
    }
}

/// Prints to standard output; `Unread` once nobody reads it, for commands that only print.
pub fn print_while_read(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    let (mut stdout, text) = (io::stdout().lock(), escape::text(text.as_ref()));
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(|error| Failure::output(&error))
}

/// Like [`print_while_read`], for records as JSON. As in `consume`, only a terminal gets them
/// escaped, which takes several times as long as reading them.
pub fn print_records(lines: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    if stdout.is_terminal() {
        return print_while_read(lines);
    }
    stdout.write_all(lines).and_then(|()| stdout.flush()).map_err(|error| Failure::output(&error))
}

/// Writes one line to standard error. A failure to write it is ignored.
pub fn eprint_line(text: impl AsRef<str>) {
    overwrite_line("");
    let _ = writeln!(io::stderr(), "{}", escape::line(text.as_ref()));
}

/// Replaces the unfinished line on standard error, if that is a terminal. No text removes it.
pub fn overwrite_line(text: &str) {
    if text.is_empty() {
        return STATUS.finish_and_clear();
    }
    STATUS.set_message(escape::line(text));
    STATUS.reset();
}

/// Returns the columns and the lines of standard output, if that is a terminal.
pub fn screen_size() -> Option<(usize, usize)> {
    let (width, height) = terminal_size::terminal_size_of(io::stdout())?;
    Some((width.0.into(), height.0.into()))
}

/// Replaces what a terminal shows. It overwrites each line, because clearing the screen flickers.
pub fn redraw(text: &str, (width, height): (usize, usize)) -> Result<(), Failure> {
    let mut screen = String::from("\x1b[H");
    for line in text.lines().take(height.saturating_sub(1)) {
        screen.extend(escape::line(line).chars().take(width.saturating_sub(1)));
        screen.push_str("\x1b[K\n");
    }
    screen.push_str("\x1b[J");
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(screen.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(|error| Failure::output(&error))
}

/// Writes a question to standard error, and leaves the line open for the reply.
pub fn prompt(text: &str) {
    let _ = write!(io::stderr(), "{}", escape::line(text));
}

/// Prints a JSON value, in lines that a person can read too.
pub fn print_json(value: &serde_json::Value) -> Result<(), Failure> {
    print(format!("{value:#}\n"))
}

/// The spaces between two columns.
const GAP: u16 = 2;

/// Rows under a head, in columns as wide as their widest cell.
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Returns a table without rows.
    pub fn new(head: &[&str]) -> Self {
        Self { rows: vec![head.iter().map(|cell| (*cell).to_owned()).collect()] }
    }

    /// Adds a row, which has a cell for each column.
    pub fn row(&mut self, cells: Vec<String>) {
        assert_eq!(cells.len(), self.rows[0].len(), "a row has a cell for each column");
        self.rows.push(cells.iter().map(|cell| escape::line(cell)).collect());
    }

    /// Leaves out the middle of each last cell that would make its line longer than `columns`.
    pub fn shorten_last_column(&mut self, columns: usize) {
        const KEPT_MIN: usize = 16;
        let widths = self.layout().column_max_content_widths();
        let gapped =
            widths.iter().rev().skip(1).map(|width| usize::from(width.saturating_add(GAP)));
        let before: usize = gapped.sum();
        let room = columns.saturating_sub(before).max(KEPT_MIN);
        for cell in self.rows.iter_mut().filter_map(|row| row.last_mut()) {
            let mut characters = Vec::from_iter(cell.chars());
            if characters.len() > room {
                characters.splice(room / 2..characters.len() - (room - 1) / 2, ['…']);
                *cell = characters.into_iter().collect();
            }
        }
    }

    fn layout(&self) -> comfy_table::Table {
        let mut table = comfy_table::Table::new();
        table.load_style(NOTHING).add_rows(&self.rows);
        table.column_iter_mut().for_each(|column| _ = column.set_padding((0, GAP)));
        table
    }

    /// Returns its lines.
    pub fn text(&self) -> String {
        self.layout().trim_fmt() + "\n"
    }
}

/// Numbers with commas between them.
pub fn list(numbers: &[i32]) -> String {
    numbers.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let mut table = Table::new(&["NAME", "N"]);
        table.row(vec!["a-long-name".into(), "1".into()]);
        assert_eq!(table.text(), "NAME         N\na-long-name  1\n");
    }

    #[test]
    fn a_wide_character_takes_two_columns() {
        let mut table = Table::new(&["GROUP", "N"]);
        table.row(vec!["注文".into(), "1".into()]);
        assert_eq!(table.text(), "GROUP  N\n注文   1\n");
    }

    #[test]
    fn a_long_last_cell_keeps_both_ends() {
        let mut table = Table::new(&["N", "CLIENT-ID"]);
        table.row(vec!["1".into(), "billing-0123456789-consumer-7".into()]);
        table.shorten_last_column(20);
        assert_eq!(table.text(), "N  CLIENT-ID\n1  billing-…nsumer-7\n");
    }

    #[test]
    fn a_cell_cannot_forge_a_row() {
        let mut table = Table::new(&["NAME", "N"]);
        table.row(vec!["a\nb\x07".into(), "1".into()]);
        assert_eq!(table.text(), "NAME        N\na\\nb\\u0007  1\n");
    }
}
