//! What the three compatibility checks share: the path, the reasons, and bounds on the work.

use std::collections::BTreeMap;
use std::fmt;

use crate::error::shortened;
use crate::limits::Budget;

/// The most reasons that one check reports.
const MAX_REASONS: usize = 50;
/// Levels of types that a check follows, through names and `$ref` too.
const MAX_DEPTH: usize = 200;
/// Two schemas of the largest size take a fraction of this, unless their unions multiply.
const MAX_STEPS: usize = 2_000_000;
/// The steps that writing a reason counts for.
const REASON_STEPS: usize = 8;

/// Confluent's `compatibilityPolicy`. It affects only JSON Schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// The reader must accept the properties that the writer's content model allows.
    #[default]
    Strict,
    /// Assumes that writers use only the properties that they list, so optional ones may come and
    /// go in any content model.
    Lenient,
}

/// One reason why a reader cannot read a writer's data. `Display` gives an entry of `messages`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// Confluent's name of the cause, such as `TYPE_MISMATCH`.
    pub kind: &'static str,
    /// Where in the schema.
    pub path: String,
    /// The cause as a sentence.
    pub description: String,
}

impl Incompatibility {
    /// Returns the sentence in an entry of `messages`, unless that entry is of another kind.
    pub fn sentence_of(message: &str) -> Option<&str> {
        message.strip_prefix("{errorType:'")?.split_once("', description:'")?.1.strip_suffix("'}")
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, path, description } = self;
        write!(f, "{{errorType:'{kind}', description:'At path '{path}', {description}'}}")
    }
}

/// The indexes of a reader's type and a writer's type, and whether the two changed places.
type Pair = (usize, usize, bool);

/// The state of one check.
pub(crate) struct Comparison {
    root: &'static str,
    path: Vec<String>,
    reasons: Vec<Incompatibility>,
    /// Counts the reasons that were not written down too.
    failures: usize,
    last_kind: &'static str,
    /// Above zero inside [`Compare::attempt`], where only the verdict matters.
    attempts: usize,
    /// Pairs in progress count as compatible, which ends the recursion of recursive types.
    verdicts: BTreeMap<Pair, Result<(), &'static str>>,
    /// The compatible pairs, oldest first.
    assumed: Vec<Pair>,
    is_swapped: bool,
    depth: usize,
    budget: Budget,
}

impl Comparison {
    /// `root` starts every path.
    pub(crate) fn new(root: &'static str) -> Self {
        Self {
            root,
            path: Vec::new(),
            reasons: Vec::new(),
            failures: 0,
            last_kind: "",
            attempts: 0,
            verdicts: BTreeMap::new(),
            assumed: Vec::new(),
            is_swapped: false,
            depth: 0,
            budget: Budget::new(MAX_STEPS),
        }
    }

    /// A check that ran out of steps has not shown compatibility, so it fails.
    pub(crate) fn finish(self) -> Vec<Incompatibility> {
        if !self.budget.is_spent() {
            return self.reasons;
        }
        vec![Incompatibility {
            kind: "SCHEMA_TOO_COMPLEX",
            path: format!("{}/", self.root),
            description: "the schemas are too deep or have too many alternatives to compare; \
                          simplify them, or set the subject's compatibility to NONE"
                .into(),
        }]
    }

    pub(crate) fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    /// Notes that the reader and the writer changed places.
    pub(crate) fn swap(&mut self) {
        self.is_swapped = !self.is_swapped;
    }

    fn is_listing(&self) -> bool {
        self.attempts == 0 && self.reasons.len() < MAX_REASONS
    }

    /// Whether `pair` has yet to be compared. Repeats the failure of one that was.
    fn begin(&mut self, pair: Pair) -> bool {
        match self.verdicts.get(&pair) {
            Some(Ok(())) => false,
            // A failure inside an attempt left no reasons, so the pair is compared again.
            Some(&Err(kind)) if !self.is_listing() => {
                (self.failures, self.last_kind) = (self.failures + 1, kind);
                false
            }
            _ => {
                self.verdicts.insert(pair, Ok(()));
                self.assumed.push(pair);
                true
            }
        }
    }

    /// Records that `pair` failed. What was compatible since then may have relied on it.
    fn refute(&mut self, pair: Pair, assumed: usize) {
        for relying in self.assumed.drain(assumed..) {
            self.verdicts.remove(&relying);
        }
        self.verdicts.insert(pair, Err(self.last_kind));
    }
}

/// The steps of a check, for the type that holds its schemas.
pub(crate) trait Compare: Sized {
    fn comparison(&mut self) -> &mut Comparison;

    /// Whether the check may go on.
    fn spend(&mut self, steps: usize) -> bool {
        self.comparison().budget.spend(steps).is_ok()
    }

    fn report(&mut self, kind: &'static str, description: fmt::Arguments<'_>) {
        let state = self.comparison();
        (state.failures, state.last_kind) = (state.failures + 1, kind);
        if state.is_listing() && state.budget.spend(REASON_STEPS).is_ok() {
            let path = shortened(format!("{}/{}", state.root, state.path.join("/")));
            let description = shortened(description.to_string());
            state.reasons.push(Incompatibility { kind, path, description });
        }
    }

    /// Runs `check` one path segment further down.
    fn at(&mut self, segment: impl fmt::Display, check: impl FnOnce(&mut Self)) {
        let state = self.comparison();
        state.path.push(if state.is_listing() { segment.to_string() } else { String::new() });
        check(self);
        self.comparison().path.pop();
    }

    /// Runs `check` and returns whether it found nothing.
    fn passes(&mut self, check: impl FnOnce(&mut Self)) -> bool {
        let failures = self.comparison().failures;
        check(self);
        self.comparison().failures == failures
    }

    /// Like `passes`, but reports nothing: the caller has other alternatives to try.
    fn attempt(&mut self, check: impl FnOnce(&mut Self)) -> bool {
        let failures = self.comparison().failures;
        self.comparison().attempts += 1;
        let passed = self.passes(check);
        self.comparison().attempts -= 1;
        self.comparison().failures = failures;
        passed
    }

    /// Runs `check`, which costs `steps`, unless the verdict on `pair` is known.
    fn once(&mut self, pair: (usize, usize), steps: usize, check: impl FnOnce(&mut Self)) {
        let pair = (pair.0, pair.1, self.comparison().is_swapped);
        let assumed = self.comparison().assumed.len();
        if !self.spend(1) || !self.comparison().begin(pair) {
            return;
        }
        let is_too_deep = self.comparison().depth >= MAX_DEPTH;
        if !self.spend(if is_too_deep { usize::MAX } else { steps }) {
            return;
        }
        self.comparison().depth += 1;
        if !self.passes(check) {
            self.comparison().refute(pair, assumed);
        }
        self.comparison().depth -= 1;
    }
}
