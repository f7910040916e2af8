//! The items that the proposer takes out of a command, and their places in its outcome.

use crate::outcome::{CommandError, Outcome};

/// For each item of a command, the error for which it was taken out.
#[derive(Debug, Default)]
pub struct ItemErrors(Vec<Option<CommandError>>);

impl ItemErrors {
    /// Removes the items for which `check` returns an error.
    pub fn take<T>(items: &mut Vec<T>, check: impl FnMut(&mut T) -> Option<CommandError>) -> Self {
        let errors: Vec<_> = items.iter_mut().map(check).collect();
        let mut each = errors.iter();
        items.retain(|_| each.next().is_some_and(Option::is_none));
        Self(errors)
    }

    /// Returns whether no item is left.
    pub fn has_all(&self) -> bool {
        self.0.iter().all(Option::is_some)
    }

    /// Returns the outcome of the original command, given that of the changed one.
    pub fn merge(self, outcome: Outcome) -> Outcome {
        match outcome {
            Outcome::TopicsCreated(results) => Outcome::TopicsCreated(self.insert(results)),
            Outcome::PartitionsCreated(results) => Outcome::PartitionsCreated(self.insert(results)),
            Outcome::ConfigsAltered(results) => Outcome::ConfigsAltered(self.insert(results)),
            Outcome::Reassigned(results) => Outcome::Reassigned(self.insert(results)),
            other => other,
        }
    }

    fn insert<T>(self, results: Vec<Result<T, CommandError>>) -> Vec<Result<T, CommandError>> {
        if self.0.is_empty() {
            return results;
        }
        let mut results = results.into_iter();
        self.0.into_iter().filter_map(|error| error.map(Err).or_else(|| results.next())).collect()
    }
}
