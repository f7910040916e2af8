//! A shard's state for transactions, as their coordinator and as a partition leader.

pub(super) mod joins;

use ringlane_coordinator::transaction::Transactions;

use crate::coordinator::Coordinators;

#[derive(Default)]
pub(crate) struct TransactionsState {
    /// One for each partition of `__transaction_state` that the shard leads.
    pub(crate) coordinators: Coordinators<Transactions>,
    /// Partitions that wait to be added to a transaction.
    pub(crate) joins: joins::Joins,
    pub(crate) append_order: super::append_order::AppendOrder,
}
