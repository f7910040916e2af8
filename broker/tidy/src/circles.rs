//! Imports point one way: few of a folder's modules import each other, directly or by way of
//! others. This holds for every folder, so nesting hides no cycle. An import of a module's parts
//! counts as one of the module.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Source, after_matching, is_word, words};
use crate::{assert_none, tree};

const MODULES_MAX: usize = 4;

/// Folders with a larger cycle, and how many modules it has. Entries are lowered and removed, never
/// raised or added.
const RATCHET: &[(&str, usize)] = &[
    ("broker/coordinator/src/group", 7),
    ("broker/coordinator/src/transaction", 6),
    ("broker/sim/src/cleanup", 7),
    ("controller/src/apply", 5),
    ("net/client/src/producer", 6),
    ("net/reactor/src/sim", 7),
    ("storage/src/log", 8),
    ("storage/src/recovery", 10),
];

type Graph = BTreeMap<String, BTreeSet<String>>;

/// The folder of a file's crate, and the path of its module.
fn module(path: &str) -> Option<(&str, Vec<&str>)> {
    let (root, rest) = path.split_once("/src/")?;
    let parts = rest.trim_end_matches(".rs").split('/');
    Some((root, parts.filter(|part| !["lib", "main", "mod"].contains(part)).collect()))
}

/// Returns the paths in `code`, which begins with a path that may end in braces.
fn paths(code: &str) -> Vec<Vec<&str>> {
    let code = code.trim_start();
    if code.starts_with('{') {
        let mut depth = 0;
        let parts = code[1..after_matching(code, 0) - 1].split(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            c == ',' && depth == 0
        });
        return parts.flat_map(paths).collect();
    }
    let (name, rest) = code.split_at(code.bytes().take_while(|byte| is_word(*byte)).count());
    let tails = rest.strip_prefix("::").map_or(vec![Vec::new()], paths);
    tails.into_iter().map(|tail| [vec![name], tail].concat()).collect()
}

/// Returns the paths from the crate's root that the module `own` names in `code`.
fn imported<'a>(own: &[&'a str], code: &'a str) -> Vec<Vec<&'a str>> {
    let starts = words(code, "crate::").chain(words(code, "super::"));
    // `pub(in crate::x)` imports nothing.
    let starts = starts.filter(|at| !code[..*at].ends_with("::") && !code[..*at].ends_with("(in "));
    let resolve = |path: Vec<&'a str>| {
        let up = path.iter().take_while(|part| **part == "super").count();
        let base = if up == 0 { &[][..] } else { &own[..own.len().saturating_sub(up)] };
        [base, &path[up.max(1)..]].concat()
    };
    starts.flat_map(|at| paths(&code[at..])).map(resolve).collect()
}

/// What each module of each folder imports from the others in that folder.
fn graphs(sources: &[Source]) -> BTreeMap<String, Graph> {
    let mut graphs: BTreeMap<String, Graph> = BTreeMap::new();
    for source in sources.iter().filter(|source| !source.production.trim().is_empty()) {
        let Some((root, own)) = module(&source.path) else { continue };
        for path in imported(&own, &source.production) {
            let common = own.iter().zip(&path).take_while(|(a, b)| a == b).count();
            if let (Some(from), Some(to)) = (own.get(common), path.get(common)) {
                let graph = graphs.entry([&[root, "src"], &own[..common]].concat().join("/"));
                graph.or_default().entry(from.to_string()).or_default().insert(to.to_string());
            }
        }
    }
    graphs
}

/// All that `module` leads to.
fn reach(graph: &Graph, module: &str) -> BTreeSet<String> {
    let (mut reached, mut next) = (BTreeSet::new(), vec![module.to_string()]);
    while let Some(module) = next.pop() {
        for imported in graph.get(&module).into_iter().flatten() {
            if graph.contains_key(imported) && reached.insert(imported.clone()) {
                next.push(imported.clone());
            }
        }
    }
    reached
}

/// The modules of the largest circle.
fn largest_circle(graph: &Graph) -> BTreeSet<String> {
    let reached: BTreeMap<&String, _> =
        graph.keys().map(|name| (name, reach(graph, name))).collect();
    let circle = |name: &String| -> BTreeSet<String> {
        let both_ways = |other: &&String| reached[*other].contains(name);
        reached[name].iter().filter(both_ways).cloned().collect()
    };
    graph.keys().map(circle).max_by_key(BTreeSet::len).unwrap_or_default()
}

fn problem(root: &str, graph: &Graph, ratchet: &[(&str, usize)]) -> Option<String> {
    let circle = largest_circle(graph);
    let allowed = ratchet.iter().find(|(name, _)| *name == root).map(|(_, count)| *count);
    let names: Vec<String> = circle.iter().cloned().collect();
    let (count, names) = (circle.len(), names.join(", "));
    match allowed {
        Some(allowed) if count < allowed => Some(format!("{root}: lower its ratchet to {count}")),
        _ if count > allowed.unwrap_or(MODULES_MAX) => {
            Some(format!("{root}: {count} modules import each other: {names}"))
        }
        _ => None,
    }
}

#[test]
fn imports_point_one_way() {
    let graphs = graphs(&tree::sources());
    assert!(graphs["broker/src/logs"]["directories"].contains("recovery"), "imports are seen");
    assert_none(graphs.iter().filter_map(|(root, graph)| problem(root, graph, RATCHET)).collect());
}

#[test]
fn a_circle_is_found_at_any_depth() {
    for (folder, prefix) in
        [("x/src", "crate"), ("x/src/n", "crate::n"), ("x/src/n", "super::super")]
    {
        let find = |count: usize, ratchet: &[(&str, usize)]| {
            let text = |n| format!("use {prefix}::{{error::E, m{}::{{a, b}}}};\n", (n + 1) % count);
            let file = |n| Source::new(format!("{folder}/m{n}/a.rs"), text(n));
            let ring: Vec<Source> = (0..count).map(file).collect();
            problem(folder, &graphs(&ring)[folder], ratchet).is_some()
        };
        assert!(!find(4, &[]) && find(5, &[]));
        assert!(!find(5, &[(folder, 5)]) && find(5, &[(folder, 6)]));
    }
}
