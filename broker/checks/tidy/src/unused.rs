//! Every public function has a caller. The compiler cannot tell that for other crates.

use std::collections::BTreeSet;

use crate::source::{Source, line_of};
use crate::{assert_none, tree};

/// It stands in for a dependency of openraft, and must have that one's API.
const EXEMPT: &str = "controller/base2histogram/";

/// Returns the identifiers of `code` with their positions.
fn identifiers(code: &str) -> Vec<(usize, &str)> {
    let all = code.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let position = |word: &str| word.as_ptr().addr() - code.as_ptr().addr();
    all.filter(|word| !word.is_empty()).map(|word| (position(word), word)).collect()
}

/// Returns the names in `code` that are neither defined nor re-exported there.
fn uses(code: &str) -> impl Iterator<Item = &str> {
    let statements = code.split(';').filter(|it| !it.trim_start().starts_with("pub use "));
    statements.map(identifiers).flat_map(|words| {
        let is_use = |at: usize| at == 0 || words[at - 1].1 != "fn";
        Vec::from_iter((0..words.len()).filter(|at| is_use(*at)).map(|at| words[at].1))
    })
}

fn problems(sources: &[Source]) -> Vec<String> {
    let used: BTreeSet<_> = sources.iter().flat_map(|source| uses(&source.code)).collect();
    let mut problems = Vec::new();
    for source in sources.iter().filter(|source| !source.path.starts_with(EXEMPT)) {
        let mut words = identifiers(&source.production);
        words.retain(|(_, word)| !["async", "const", "unsafe"].contains(word));
        for three in words.windows(3) {
            if let [(_, "pub"), (_, "fn"), (at, name)] = three
                && !used.contains(name)
            {
                let (path, line) = (&source.path, line_of(&source.production, *at));
                problems.push(format!("{path}:{line}: nothing calls `{name}`: delete it"));
            }
        }
    }
    problems
}

#[test]
fn every_public_function_is_used() {
    assert_none(problems(&tree::sources()));
}

#[test]
fn a_function_that_is_only_exported_is_found() {
    let file = |name: &str, text: &str| Source::new(format!("x/src/{name}.rs"), text.to_owned());
    let mut sources = vec![file("a", "pub async fn f() {}"), file("lib", "pub use a::f; // f()")];
    assert_eq!(problems(&sources), ["x/src/a.rs:1: nothing calls `f`: delete it"]);
    sources.push(file("b", "fn g() { f(); }"));
    assert_eq!(problems(&sources), [""; 0]);
}
