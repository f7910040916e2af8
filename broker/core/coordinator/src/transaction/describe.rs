//! ListTransactions and DescribeTransactions (KIP-664, 994, 1152).

use ringlane_batch::ProducerId;

use super::coordinator::Transactions;
use super::error::TransactionError;
use super::partitions::Partitions;
use super::request::{Now, Producer};
use super::state::{Transaction, TransactionState};

/// States that Kafka knows, too, though nothing is ever listed in them.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// Which transactional ids ListTransactions wants. The default passes all.
#[derive(Clone, Copy, Default)]
pub struct ListFilter<'a> {
    /// Names of states; empty for all.
    pub states: &'a [&'a str],
    /// Sorted. Empty for all.
    pub producer_ids: &'a [ProducerId],
    /// Version 1 and later: the transaction began longer ago than this.
    pub duration_ms: Option<i64>,
    /// Version 2 and later: whether the whole transactional id matches the pattern.
    pub matches: Option<&'a dyn Fn(&str) -> bool>,
}

/// A transactional id in a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedTransaction {
    /// The transactional id.
    pub transactional_id: String,
    /// Its producer id now.
    pub producer_id: ProducerId,
    /// Its state now.
    pub state: TransactionState,
}

/// A transactional id in full.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DescribedTransaction {
    /// Its state now.
    pub state: TransactionState,
    /// Who may write.
    pub producer: Producer,
    /// `transaction.timeout.ms`
    pub timeout_ms: i32,
    /// When the last transaction began, in milliseconds since the Unix epoch; -1 for none.
    pub started_ms: i64,
    /// Those of the transaction. While it ends: those without a marker.
    pub partitions: Partitions,
}

impl ListFilter<'_> {
    /// Returns the names of states that do not exist.
    pub fn unknown_states(&self) -> impl Iterator<Item = &str> {
        let is_known = |name: &str| {
            TransactionState::ALL.iter().any(|state| state.as_str() == name)
                || TRANSIENT_STATES.contains(&name)
        };
        self.states.iter().copied().filter(move |name| !is_known(name))
    }

    /// Returns whether the filter passes a transactional id. One that never had a transaction began
    /// it in 1970, as in Kafka.
    fn passes(&self, id: &str, transaction: &Transaction, now: Now) -> bool {
        let age_ms = now.wall_clock_ms.saturating_sub(transaction.started_ms);
        !transaction.is_new()
            && (self.states.is_empty() || self.states.contains(&transaction.state.as_str()))
            && (self.producer_ids.is_empty()
                || self.producer_ids.binary_search(&transaction.producer.id).is_ok())
            && self.duration_ms.is_none_or(|duration_ms| age_ms > duration_ms)
            && self.matches.is_none_or(|matches| matches(id))
    }
}

impl Transactions {
    /// ListTransactions: returns what the filter passes, ordered by transactional id.
    pub fn list(&self, filter: &ListFilter<'_>, now: Now) -> Vec<ListedTransaction> {
        let all = self.entries.iter().map(|(id, entry)| (id, &entry.transaction));
        let passed = all.filter(|(id, transaction)| filter.passes(id, transaction, now));
        let listed = passed.map(|(id, transaction)| ListedTransaction {
            transactional_id: id.to_string(),
            producer_id: transaction.producer.id,
            state: transaction.state,
        });
        listed.collect()
    }

    /// Returns the start time of each transaction that is ongoing or waits for its markers.
    pub fn open_since_ms(&self) -> impl Iterator<Item = i64> {
        self.open.iter().filter_map(|id| Some(self.entries.get(id)?.transaction.started_ms))
    }

    /// DescribeTransactions, for one transactional id.
    ///
    /// # Errors
    /// INVALID_REQUEST for an empty transactional id, TRANSACTIONAL_ID_NOT_FOUND for an unknown one.
    pub fn describe(
        &self,
        transactional_id: &str,
    ) -> Result<DescribedTransaction, TransactionError> {
        if transactional_id.is_empty() {
            return Err(TransactionError::InvalidRequest);
        }
        let found = self.entries.get(transactional_id).map(|entry| &entry.transaction);
        let transaction = found
            .filter(|transaction| !transaction.is_new())
            .ok_or(TransactionError::TransactionalIdNotFound)?;
        Ok(DescribedTransaction {
            state: transaction.state,
            producer: transaction.producer,
            timeout_ms: transaction.timeout_ms,
            started_ms: transaction.started_ms,
            partitions: transaction.partitions.clone(),
        })
    }
}
