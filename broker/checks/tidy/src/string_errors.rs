//! No crate gets more functions whose error is a `String`, since callers cannot match on one.

use std::collections::BTreeMap;

use crate::source::{Source, words};
use crate::{assert_none, ratchet, tree};

/// How many `Result<_, String>` each crate has. Entries are lowered and removed, never raised or
/// added.
const RATCHET: &[(&str, usize)] = &[
    ("bench-harness", 203),
    ("broker", 94),
    ("broker/core/admin", 9),
    ("broker/core/balancer", 1),
    ("broker/tools/cli", 28),
    ("broker/core/client-metrics", 2),
    ("broker/tools/command", 18),
    ("broker/core/config", 70),
    ("broker/services/console", 3),
    ("broker/core/coordinator", 2),
    ("broker/core/mirror", 4),
    ("broker/tools/record-tools", 9),
    ("broker/services/registry", 10),
    ("broker/services/schemas", 1),
    ("broker/checks/sim", 2),
    ("controller", 26),
    ("net/acl", 1),
    ("net/properties", 7),
    ("net/reactor", 1),
    ("net/transport", 1),
    ("storage", 13),
    ("storage/remote", 6),
    ("tuning", 1),
];

/// Returns the last type argument of the list that `code` begins with.
fn last_argument(code: &str) -> Option<&str> {
    let (mut depth, mut start) = (0, None);
    for (at, c) in code.char_indices() {
        match c {
            '<' | '(' | '[' => depth += 1,
            '>' if code[..at].ends_with('-') => {}
            '>' | ')' | ']' if depth == 1 => return Some(code[start?..at].trim()),
            '>' | ')' | ']' => depth -= 1,
            ',' if depth == 1 && !code[at + 1..].trim_start().starts_with('>') => {
                start = Some(at + 1);
            }
            _ => {}
        }
    }
    None
}

fn count(source: &Source) -> usize {
    let code = &source.production;
    let lists = words(code, "Result<").map(|at| &code[at + "Result".len()..]);
    lists.filter_map(last_argument).filter(|last| last.trim_end_matches(',') == "String").count()
}

#[test]
fn no_crate_gets_more_string_errors() {
    let mut counts = BTreeMap::new();
    for source in tree::sources() {
        if let Some((root, _)) = source.path.split_once("/src/") {
            *counts.entry(root.to_owned()).or_default() += count(&source);
        }
    }
    assert_none(ratchet::problems("`Result<_, String>`", &counts, 0, RATCHET));
}

#[test]
fn only_an_error_that_is_a_string_counts() {
    let count = |code: &str| count(&Source::new("a.rs".into(), code.into()));
    assert_eq!(count("fn a() -> Result<(u8, Vec<u8>), String> {}"), 1);
    assert_eq!(count("fn a() -> Result<\n    Box<dyn Fn() -> u8>,\n    String,\n> {}"), 1);
    assert_eq!(count("fn a() -> Result<Map<u8, String>, Error>; fn b() -> io::Result<String>;"), 0);
}
