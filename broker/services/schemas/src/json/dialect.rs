//! Which keywords each draft has, and which type they constrain.

use boon::Draft;
use serde_json::{Map, Value};

use super::graph::{FORMATS, Node};

/// Each type with its keywords in all drafts, before 2019-09 only, and from then on only.
const KEYWORDS: [(&str, [&[&str]; 3]); 4] = [
    (
        "array",
        [
            &["items", "minItems", "maxItems", "uniqueItems", "contains"],
            &["additionalItems"],
            &["prefixItems", "unevaluatedItems"],
        ],
    ),
    (
        "object",
        [
            &[
                "properties",
                "patternProperties",
                "additionalProperties",
                "propertyNames",
                "required",
                "dependencies",
                "minProperties",
                "maxProperties",
            ],
            &[],
            &["dependentRequired", "dependentSchemas", "unevaluatedProperties"],
        ],
    ),
    (
        "number",
        [&["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"], &[], &[]],
    ),
    ("string", [&["minLength", "maxLength", "pattern"], &["format"], &[]]),
];

/// Removes from `node` what `draft` ignores, and adds what only some drafts read.
pub(super) fn apply(draft: Draft, object: &Map<String, Value>, node: &mut Node) {
    let (is_modern, has_if) = (node.is_modern, object.contains_key("if"));
    node.single.retain(|keyword, _| match *keyword {
        "contains" | "propertyNames" => draft != Draft::V4,
        "if" | "then" | "else" => draft == Draft::V7 || (is_modern && has_if),
        "unevaluatedItems" | "unevaluatedProperties" => is_modern,
        _ => true,
    });
    if draft == Draft::V4 {
        node.constant = None;
    }
    if is_modern {
        // From draft 2019-09 on it is an annotation.
        node.scalars.remove("format");
    }
    if is_modern && node.one("contains").is_some() {
        node.scalars.insert("minContains".into(), 1.into());
        let counts = ["minContains", "maxContains"].map(|keyword| object.get_key_value(keyword));
        let counts = counts.into_iter().flatten().filter(|(_, count)| count.is_number());
        node.scalars.extend(counts.map(|(keyword, count)| (keyword.clone(), count.clone())));
    }
    node.is_connect_bytes = object.get("connect.type").is_some_and(|name| name == "bytes");
    let annotations = ["title", "aliases", "connect.parameters"].into_iter().chain(FORMATS);
    let annotations = annotations.filter_map(|name| object.get_key_value(name));
    node.annotations.extend(annotations.map(|(name, value)| (name.clone(), value.clone())));
    for (name, [common, older, newer]) in KEYWORDS {
        let mut keywords = common.iter().chain(if is_modern { newer } else { older });
        node.constrained_types.extend(keywords.any(|it| object.contains_key(*it)).then_some(name));
    }
}
