//! The manual stays short and readable. Result pages are generated and may be longer.

use crate::{assert_none, tree};

const LINE_CHARS_MAX: usize = 100;
/// Only totals have a cap. A cap for each page makes writers drop words instead of topics.
const USER_PAGES_MAX: usize = 45;
/// Without the tables that tests write from the code.
const USER_WORDS_MAX: usize = 52_000;
/// With those tables, and with the pages for contributors.
const WORDS_MAX: usize = 95_000;
const GENERATED: &str = "docs/benchmarks/";

/// Lines outside tables that are too long, by number.
fn long_lines(text: &str) -> Vec<usize> {
    let lines = text.lines().zip(1..);
    let long = lines.filter(|(line, _)| !line.starts_with('|'));
    long.filter(|(line, _)| line.chars().count() > LINE_CHARS_MAX).map(|(_, at)| at).collect()
}

/// The words of a page, without the tables between `<!-- name: begin -->` and `<!-- name: end -->`.
fn written_words(text: &str) -> usize {
    let count = |part: &str| part.split_whitespace().count();
    let mut parts = text.split("<!-- ");
    let first = parts.next().map_or(0, count);
    let ends = parts.filter_map(|part| part.split_once("-->"));
    first
        + ends
            .filter(|(mark, _)| !mark.contains(": begin"))
            .map(|(_, after)| count(after))
            .sum::<usize>()
}

#[test]
fn the_manual_stays_short() {
    let (mut problems, mut user_pages, mut user_words, mut words) = (Vec::new(), 0, 0, 0);
    for (path, text) in tree::texts().iter().filter(|(path, _)| path.ends_with(".md")) {
        if path.starts_with(GENERATED) {
            continue;
        }
        if let Some(page) = path.strip_prefix("docs/") {
            words += text.split_whitespace().count();
            if !page.starts_with("internals/") && page != "contributing.md" {
                user_pages += 1;
                user_words += written_words(text);
            }
        }
        problems.extend(
            long_lines(text)
                .iter()
                .map(|line| format!("{path}:{line}: longer than {LINE_CHARS_MAX} characters")),
        );
    }
    for (what, count, max) in [
        ("pages for users", user_pages, USER_PAGES_MAX),
        ("words for users", user_words, USER_WORDS_MAX),
        ("words in all", words, WORDS_MAX),
    ] {
        problems.extend((count > max).then(|| format!("docs/ has {count} {what}, over {max}")));
    }
    assert_none(problems);
}

#[test]
fn long_pages_are_found() {
    let long = "x".repeat(LINE_CHARS_MAX + 1);
    assert_eq!(long_lines(&format!("short\n| {long} |\n{long}\n")), [3]);
    assert_eq!(written_words("one two\n<!-- t: begin -->\n| 3 | 4 |\n<!-- t: end -->\nthree"), 3);
}
