//! The transaction coordinator: who may write with a transactional id, and how each transaction
//! ends. One pure core for each partition of `__transaction_state`.
//!
//! Nothing here waits. A call changes the state and returns [`Effects`], which the caller carries
//! out. It reports the end of each append, each producer id that it got, and each partition that
//! has its marker, and more effects follow. Time enters as [`Now`], and
//! [`Transactions::next_deadline`] says when [`Transactions::tick`] is due. Clients see what Kafka
//! shows them (KIP-98, 360, 447, 588, 664, 890, 939, 1152, 1228).
//!
//! ```text
//! InitProducerId ─────► producer id ──► append ──► stored ──► answered               (init)
//! AddPartitionsToTxn ─────────────────► append ──► stored ──► answered               (add)
//! EndTxn, or a timeout ───────────────► append ──► stored ──► answered               (end)
//!                                                      └──► markers ──► append ──► complete
//! ```
//!
//! One change of a transactional id is under way at a time. Whoever asks for another one meanwhile
//! is told CONCURRENT_TRANSACTIONS, and asks again.

mod add;
mod change;
mod config;
mod coordinator;
mod describe;
mod effects;
mod end;
mod error;
mod init;
mod partitions;
mod records;
mod replay;
mod request;
mod state;
mod tick;

#[cfg(test)]
mod tests;

pub use add::AddRequest;
pub use config::{TransactionConfig, TransactionVersion};
pub use coordinator::{TURN_WAIT_MAX, Transactions};
pub use describe::{DescribedTransaction, ListFilter, ListedTransaction};
pub use effects::{Append, AppendId, Effects, Markers, MarkersId, ProducerIdRequest, Response};
pub use end::{EndRequest, TransactionResult};
pub use error::TransactionError;
pub use init::InitRequest;
pub use partitions::Partitions;
pub use records::UnreadableRecord;
pub use replay::Replay;
pub use request::{AppendError, Now, Producer, Record, RequestToken};
pub use state::TransactionState;
