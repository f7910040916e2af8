//! Imports point one way: few of a crate's modules import each other, directly or by way of others. A module is a file or folder
//! beside `lib.rs`, with all that is in it.

use std::collections::{BTreeMap, BTreeSet};

use crate::source::{Source, after_matching, is_word, words};
use crate::{assert_none, tree};

const MODULES_MAX: usize = 4;

/// Crates with a larger circle, and how many modules it has. Entries are lowered and removed, never raised or added.
const RATCHET: &[(&str, usize)] = &[];

type Graph = BTreeMap<String, BTreeSet<String>>;

/// The crate's folder and the module of a file; none for the crate's root.
fn module(path: &str) -> Option<(&str, &str)> {
    let (root, rest) = path.split_once("/src/")?;
    let module = rest.split('/').next()?.trim_end_matches(".rs");
    (!["lib", "main"].contains(&module)).then_some((root, module))
}

/// The names that follow `crate::` in `code`.
fn imported(code: &str) -> BTreeSet<String> {
    let first = |text: &str| -> String {
        text.trim_start().bytes().take_while(|byte| is_word(*byte)).map(char::from).collect()
    };
    let mut names = BTreeSet::new();
    for at in words(code, "crate::") {
        let behind = at + "crate::".len();
        if !code[behind..].starts_with('{') {
            names.insert(first(&code[behind..]));
            continue;
        }
        let inside = &code[behind + 1..after_matching(code, behind) - 1];
        let mut depth = 0;
        let parts = inside.split(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            c == ',' && depth == 0
        });
        names.extend(parts.map(first));
    }
    names
}

/// What each module of each crate imports from the others.
fn graphs(sources: &[Source]) -> BTreeMap<String, Graph> {
    let mut graphs: BTreeMap<String, Graph> = BTreeMap::new();
    for source in sources.iter().filter(|source| !source.production.trim().is_empty()) {
        if let Some((root, module)) = module(&source.path) {
            let graph = graphs.entry(root.to_string()).or_default();
            graph.entry(module.to_string()).or_default().extend(imported(&source.production));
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
    assert!(graphs.len() >= 8, "found {} crates only", graphs.len());
    assert_none(graphs.iter().filter_map(|(root, graph)| problem(root, graph, RATCHET)).collect());
}

/// Treats each folder of `broker/src` as a crate, so that nesting hides no circle.
fn as_crates(sources: &[Source]) -> Vec<Source> {
    let nested = sources.iter().filter_map(|source| {
        let (folder, rest) = source.path.strip_prefix("broker/src/")?.split_once('/')?;
        let depth = rest.trim_end_matches("/mod.rs").split('/').count();
        let code = (source.production.replace("crate::", "outside::"))
            .replace(&format!("outside::{folder}::"), "crate::")
            .replace(&"super::".repeat(depth), "crate::");
        Some(Source::new(format!("broker/{folder}/src/{rest}"), code))
    });
    nested.collect()
}

#[test]
fn imports_point_one_way_within_the_brokers_subsystems() {
    let graphs = graphs(&as_crates(&tree::sources()));
    assert!(graphs["broker/logs"]["directories"].contains("recovery"), "imports are seen");
    assert_none(graphs.iter().filter_map(|(root, graph)| problem(root, graph, RATCHET)).collect());
}

#[test]
fn a_circle_is_found() {
    let ring = |count: usize| -> Vec<Source> {
        let text = |n: usize| format!("use crate::{{error::E, m{}::{{a, b}}}};\n", (n + 1) % count);
        (0..count).map(|n| Source::new(format!("x/src/m{n}/a.rs"), text(n))).collect()
    };
    let find = |count: usize, ratchet: &[(&str, usize)]| {
        let graphs = graphs(&ring(count));
        problem("x", &graphs["x"], ratchet).is_some()
    };
    assert!(!find(4, &[]) && find(5, &[]));
    assert!(!find(5, &[("x", 5)]) && find(5, &[("x", 6)]));
    assert_eq!(module("x/src/lib.rs"), None);
}
