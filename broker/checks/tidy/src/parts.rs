//! A type's methods stand together: in at most three files. A larger type is made of parts that own their fields.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Source, is_word, words};
use crate::{assert_none, tree};

const FILES_MAX: usize = 3;

/// Types with methods in more files, and in how many. Entries are lowered and removed, never raised or added.
const RATCHET: &[(&str, usize)] = &[
    ("broker/checks/sim/src/client.rs: Client", 4),
    ("broker/core/coordinator/src/group/coordinator.rs: Groups", 5),
    ("broker/core/coordinator/src/group/classic/state.rs: ClassicGroup", 10),
    ("net/client/src/admin.rs: Admin", 4),
    ("net/reactor/src/epoll/shard.rs: Shard", 6),
    ("net/reactor/src/sim/disk.rs: Disk", 6),
    ("net/reactor/src/uring/shard.rs: Shard", 8),
];

/// The names of the types that `code` declares.
fn declared(code: &str) -> BTreeSet<String> {
    let kinds = ["struct", "enum"];
    kinds
        .iter()
        .flat_map(|kind| words(code, kind).map(|at| name_at(&code[at + kind.len()..])))
        .collect()
}

fn name_at(code: &str) -> String {
    code.trim_start().bytes().take_while(|byte| is_word(*byte)).map(char::from).collect()
}

/// The names of the types that `code` has `impl Type` blocks of. Traits that a type has are not its methods.
fn implemented(code: &str) -> BTreeSet<String> {
    let blocks = words(code, "impl").filter(|&at| at == 0 || code.as_bytes()[at - 1] == b'\n');
    let names = blocks.filter_map(|at| {
        let head = &code[at + "impl".len()..at + code[at..].find('{')?];
        if words(head, "for").next().is_some() {
            return None;
        }
        let of = match head.strip_prefix('<') {
            Some(rest) => rest.split_once("> ")?.1,
            None => head,
        };
        // `impl super::Type`
        Some(name_at(of.split('<').next()?.rsplit("::").next()?))
    });
    names.filter(|name| !name.is_empty()).collect()
}

/// Returns the file among `declaring` that `path` means: the one that is nearest in the tree.
fn home<'a>(path: &str, declaring: &'a [String]) -> Option<&'a String> {
    let shared = |file: &&String| {
        let file = file.trim_end_matches(".rs").trim_end_matches("/mod");
        path.trim_end_matches(".rs")
            .split('/')
            .zip(file.split('/'))
            .take_while(|(a, b)| a == b)
            .count()
    };
    declaring.iter().rev().max_by_key(shared)
}

/// In how many files each type has methods, by the file that declares it and its name.
fn spread(sources: &[Source]) -> BTreeMap<String, usize> {
    let root = |path: &str| path.split("/src/").next().unwrap_or(path).to_string();
    let mut declaring: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for source in sources {
        for name in declared(&source.production) {
            declaring.entry((root(&source.path), name)).or_default().push(source.path.clone());
        }
    }
    let mut spread = BTreeMap::new();
    for source in sources {
        for name in implemented(&source.production) {
            let files = declaring.get(&(root(&source.path), name.clone()));
            if let Some(home) = files.and_then(|files| home(&source.path, files)) {
                *spread.entry(format!("{home}: {name}")).or_default() += 1;
            }
        }
    }
    spread
}

fn problems(spread: &BTreeMap<String, usize>, ratchet: &[(&str, usize)]) -> Vec<String> {
    let allowed: BTreeMap<&str, usize> = ratchet.iter().copied().collect();
    let mut problems = Vec::new();
    for (name, &files) in spread {
        match allowed.get(name.as_str()) {
            None if files > FILES_MAX => problems.push(format!(
                "{name} has methods in {files} files, more than {FILES_MAX}: give it parts"
            )),
            Some(&allowed) if files != allowed => {
                problems
                    .push(format!("{name} has methods in {files} files, {allowed} on the ratchet"));
            }
            _ => {}
        }
    }
    let gone = allowed.keys().filter(|name| !spread.contains_key(**name));
    problems.extend(gone.map(|name| format!("{name} is gone: take it off the ratchet")));
    problems
}

#[test]
fn methods_of_a_type_stand_together() {
    assert_none(problems(&spread(&tree::sources()), RATCHET));
}

#[test]
fn a_scattered_type_is_found() {
    let file = |name: &str, text: &str| Source::new(format!("x/src/{name}.rs"), text.to_string());
    let methods = "use super::A;\n\nimpl A {\n    fn f() {}\n}\n";
    let mut sources = vec![file("a", "struct A;\nimpl<T> From<T> for A {}\n")];
    sources.extend((0..3).map(|n| file(&format!("a/b{n}"), methods)));
    let count = |sources: &[Source]| problems(&spread(sources), &[]).len();
    assert_eq!(count(&sources), 0);
    sources.push(file("a/c", "impl<'a> A<'a> {}\n"));
    assert_eq!(count(&sources), 1);
    assert_eq!(problems(&spread(&sources), &[("x/src/a.rs: A", 4)]).len(), 0);
    assert_eq!(problems(&spread(&sources), &[("x/src/a.rs: A", 5)]).len(), 1);
    // Another type of that name is not the same.
    sources[4] = file("d", "struct A;\nimpl A {}\n");
    assert_eq!(count(&sources), 0);
}
