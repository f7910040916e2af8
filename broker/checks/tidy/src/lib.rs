//! The house rules that a machine can check, over every file of the work tree. One file a rule;
//! each holds the rule as a function over text, a test that it finds what it must, and the test
//! that runs it over the tree.
#![cfg(test)]
#![expect(clippy::disallowed_methods, reason = "reads the work tree itself, outside any reactor")]

mod arrows;
mod benchmarks;
mod circles;
mod file_cycles;
mod functions;
mod imports;
mod layers;
mod layout;
mod links;
mod log_lines;
mod manual;
mod names;
mod output;
mod parts;
mod questions;
mod ratchet;
mod settings;
mod sizes;
mod sleeps;
mod source;
mod string_errors;
mod tree;
mod unused;
mod width;

/// Fails with every problem on a line of its own: one run shows all there is to mend.
fn assert_none(problems: Vec<String>) {
    assert!(problems.is_empty(), "{} problem(s):\n  {}", problems.len(), problems.join("\n  "));
}
