//! Few files of a crate import each other, directly or by way of others. Unlike `circles`, this
//! sees a cycle that runs through several folders. A re-export counts as an import of its origin.

use std::collections::BTreeMap;

use crate::imports::{Graph, imported, largest_cycle, module, paths};
use crate::source::{Source, words};
use crate::{assert_none, ratchet, tree};

const FILES_MAX: usize = 10;

/// Crates with a larger cycle, and how many files it has. Entries are lowered and removed, never
/// raised or added.
const RATCHET: &[(&str, usize)] = &[("bench-harness", 11), ("broker", 13), ("controller", 14)];

type Path<'a> = Vec<&'a str>;

/// A file's code without its re-exports, and where each name that it re-exports comes from.
struct File<'a> {
    path: &'a str,
    code: Vec<&'a str>,
    reexports: Vec<&'a str>,
}

impl<'a> File<'a> {
    fn new(source: &'a Source) -> Self {
        // An attribute may stand before it.
        let is_reexport = |statement: &&str| {
            let line =
                statement.rsplit_once("]\n").map_or(*statement, |(_, rest)| rest).trim_start();
            line.starts_with("pub") && line.split_whitespace().nth(1) == Some("use")
        };
        let (reexports, code) = source.production.split_inclusive(';').partition(is_reexport);
        Self { path: &source.path, code, reexports }
    }
}

/// Returns the paths from the crate's root that `code` names, also through a child module.
fn named<'a>(own: &[&'a str], code: &'a str, children: &[&'a str]) -> Vec<Path<'a>> {
    let starts = children.iter().flat_map(|child| {
        let is_path = |at: &usize| code[at + child.len()..].starts_with("::");
        words(code, child).filter(is_path).filter(|at| !code[..*at].ends_with("::"))
    });
    let below = starts.flat_map(|at| paths(&code[at..])).map(|path| [own, &path].concat());
    below.chain(imported(own, code)).collect()
}

/// Returns what each of the files of one crate imports.
fn graph<'a>(files: &BTreeMap<Path<'a>, File<'a>>) -> Graph {
    let names = |own: &Path<'a>, statements: &[&'a str]| -> Vec<Path<'a>> {
        let is_child = |other: &&Path| other.len() == own.len() + 1 && other.starts_with(own);
        let children: Vec<_> = files.keys().filter(is_child).map(|path| path[own.len()]).collect();
        statements.iter().flat_map(|code| named(own, code, &children)).collect()
    };
    let mut origins = BTreeMap::new();
    for (own, file) in files {
        for origin in names(own, &file.reexports) {
            origins.insert([own, &origin[origin.len().saturating_sub(1)..]].concat(), origin);
        }
    }
    let resolve = |mut path: Path<'a>| loop {
        let depth = (0..=path.len()).rev().find(|depth| files.contains_key(&path[..*depth]))?;
        match path.get(..=depth).and_then(|item| origins.get(item)) {
            Some(origin) if origin[..] != path[..=depth] => path.clone_from(origin),
            _ => return Some(files[&path[..depth]].path.to_owned()),
        }
    };
    let imports = |own, file: &File<'a>| names(own, &file.code).into_iter().filter_map(resolve);
    files.iter().map(|(own, file)| (file.path.to_owned(), imports(own, file).collect())).collect()
}

/// Returns the number of files in each crate's largest cycle.
fn cycle_sizes(sources: &[Source]) -> BTreeMap<String, usize> {
    let mut crates: BTreeMap<&str, BTreeMap<Path, File>> = BTreeMap::new();
    let is_library = |source: &&Source| !source.path.ends_with("/main.rs");
    for source in sources.iter().filter(is_library) {
        if let Some((root, own)) = module(&source.path) {
            crates.entry(root).or_default().insert(own, File::new(source));
        }
    }
    let size = |files| largest_cycle(&graph(files)).len();
    crates.iter().map(|(root, files)| (root.to_string(), size(files))).collect()
}

#[test]
fn no_cycle_of_files_grows() {
    let sizes = cycle_sizes(&tree::sources());
    assert_none(ratchet::problems("files in an import cycle", &sizes, FILES_MAX, RATCHET));
}

#[test]
fn a_cycle_is_followed_through_folders_and_reexports() {
    let size = |last: &str| {
        let files = [
            ("lib.rs", "mod a; mod b; pub use b::inner::B;"),
            ("a.rs", "mod deep; use deep::D; pub struct A;"),
            ("a/deep.rs", "use crate::B;"),
            ("b/mod.rs", "pub mod inner;"),
            ("b/inner.rs", last),
        ];
        let sources = files.map(|(name, text)| Source::new(format!("x/src/{name}"), text.into()));
        cycle_sizes(&sources)["x"]
    };
    assert_eq!((size("use crate::a::A;"), size("use std::fmt;")), (3, 0));
}
