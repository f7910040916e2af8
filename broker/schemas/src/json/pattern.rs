//! Regular expressions of bounded size, whose time is linear in their input.

use std::collections::BTreeMap;

use regex::bytes::{Regex, RegexBuilder};

use crate::limits::{Budget, MAX_NAME_BYTES};

/// Limits of a compiled pattern's size, tried in turn. Only the last allows Unicode classes.
const SIZES: [usize; 3] = [8 << 10, 128 << 10, 2 << 20];
/// Compiling, and matching one byte, count as a step for this much of the size.
const COMPILED_BYTES_PER_STEP: usize = 16;
const MATCHED_BYTES_PER_STEP: usize = 8 << 10;

/// Compiled patterns with the limit that each fitted. One that cannot be compiled is `None`.
#[derive(Default)]
pub(super) struct Patterns(BTreeMap<String, Option<(Regex, usize)>>);

impl Patterns {
    /// Whether `pattern` can be used.
    pub(super) fn add(&mut self, pattern: &str, budget: &mut Budget) -> bool {
        if pattern.len() > MAX_NAME_BYTES * 2 {
            return false;
        }
        self.0.entry(pattern.into()).or_insert_with(|| compile(pattern, budget)).is_some()
    }

    /// Whether `text` may match: a pattern that cannot be used may match anything.
    pub(super) fn matches(&self, pattern: &str, text: &str, budget: &mut Budget) -> bool {
        let Some(Some((regex, size))) = self.0.get(pattern) else {
            return budget.spend(1).is_ok();
        };
        budget.spend((1 + text.len()) * (size / MATCHED_BYTES_PER_STEP)).is_ok()
            && regex.is_match(text.as_bytes())
    }
}

fn compile(pattern: &str, budget: &mut Budget) -> Option<(Regex, usize)> {
    // ECMA-262 has no inline flags, and folding the case of a large class takes long.
    if pattern.split("(?").skip(1).any(|group| !group.starts_with([':', '<'])) {
        return None;
    }
    SIZES.into_iter().find_map(|size| {
        budget.spend(size / COMPILED_BYTES_PER_STEP).ok()?;
        let mut builder = RegexBuilder::new(pattern);
        builder.unicode(size == SIZES[2]).size_limit(size).dfa_size_limit(size).nest_limit(32);
        builder.build().ok().map(|regex| (regex, size))
    })
}
