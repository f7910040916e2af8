//! Finds the name that a mistyped one probably means.

const EDITS_MAX: usize = 3;

/// Returns the name among `known` that is nearest to `typed`, if one is near and none is equal.
///
/// A name is near if it differs in case, by about one edit in four characters, or by dotted parts
/// at one end, as `retention.ms` and `log.retention.ms` do.
pub fn nearest_name<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lowercase = typed.to_lowercase();
    let edits_max = ((typed.chars().count() + 1) / 4).min(EDITS_MAX);
    let near = known.into_iter().filter_map(|name| {
        let other = name.to_lowercase();
        let is_part = is_end_of(&lowercase, &other) || is_end_of(&other, &lowercase);
        // The lengths rule out most names, of which a cluster may have a great many.
        let may_be_near = is_part || other.len().abs_diff(lowercase.len()) <= edits_max;
        let edits = may_be_near.then(|| strsim::osa_distance(&lowercase, &other))?;
        // A missing or extra part is a likelier mistake than several edits.
        let rank = if is_part { 2 } else { edits };
        (is_part || edits <= edits_max).then_some((name != typed, rank, edits, name))
    });
    near.min().filter(|(differs, ..)| *differs).map(|(.., name)| name)
}

/// Returns `; did you mean NAME?` for the [`nearest_name`], or nothing.
pub fn did_you_mean<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    nearest_name(typed, known).map(|name| format!("; did you mean {name}?")).unwrap_or_default()
}

/// Returns whether `whole` is `part` with more before or after a dot.
fn is_end_of(part: &str, whole: &str) -> bool {
    whole.strip_prefix(part).is_some_and(|rest| rest.starts_with('.'))
        || whole.strip_suffix(part).is_some_and(|rest| rest.ends_with('.'))
}

#[test]
fn only_a_near_name_is_suggested() {
    let known = ["retention.ms", "retention.bytes", "local.retention.ms", "orders", "a"];
    for (typed, meant) in [
        ("retension.ms", Some("retention.ms")),
        ("retention_bytes", Some("retention.bytes")),
        ("retention", Some("retention.ms")),
        ("log.retention.ms", Some("retention.ms")),
        ("log.retention.bytes", Some("retention.bytes")),
        ("ORDERS", Some("orders")),
        ("odrers", Some("orders")),
        ("order", Some("orders")),
        ("orders", None),
        ("payments", None),
        ("b", None),
        // With the same number, milliseconds would delete nearly everything.
        ("retention.hours", None),
    ] {
        assert_eq!(nearest_name(typed, known), meant, "{typed}");
    }
}
