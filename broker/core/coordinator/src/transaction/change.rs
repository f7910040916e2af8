//! What changes a transactional id, and how that is decided: a plain function of the situation.

use ringlane_batch::ProducerId;

use super::add::AddRequest;
use super::config::TransactionConfig;
use super::effects::Response;
use super::end::{self, EndRequest};
use super::error::TransactionError;
use super::init::InitRequest;
use super::request::Now;
use super::state::{Transaction, TransactionState};

/// Why a transactional id changes, and who waits for it.
#[derive(Debug)]
pub(super) enum Cause {
    Init(InitRequest),
    Add(AddRequest),
    End(EndRequest),
    /// The transaction is open for longer than its timeout.
    TimedOut,
    /// All markers are written.
    Marked,
}

/// What a decision is made from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation<'a> {
    pub(super) transaction: &'a Transaction,
    /// An earlier change is under way.
    pub(super) is_changing: bool,
    /// A producer id that nobody had, if one was asked for.
    pub(super) new_id: Option<ProducerId>,
    pub(super) config: &'a TransactionConfig,
    pub(super) now: Now,
}

/// What follows from a cause.
#[derive(Debug)]
pub(super) enum Decision {
    /// Nothing: it is so already. A repeated request is answered as the first one was.
    Keep,
    /// A producer id is needed to decide.
    WantProducerId,
    /// The next state is stored. Then it counts.
    Become(Box<Transaction>),
}

impl Decision {
    pub(super) fn become_next(next: Transaction) -> Self {
        Self::Become(Box::new(next))
    }
}

impl Cause {
    pub(super) fn decide(&self, at: Situation<'_>) -> Result<Decision, TransactionError> {
        match self {
            Self::Init(request) => request.decide(at),
            Self::Add(request) => request.decide(at),
            Self::End(request) => request.decide(at),
            Self::TimedOut => Ok(end::fence(at)),
            Self::Marked => Ok(Decision::become_next(at.transaction.ended(at.now))),
        }
    }

    /// Returns the answer to who waits, if anybody does: what became of the transaction, or why
    /// nothing did.
    pub(super) fn answer(self, result: Result<&Transaction, TransactionError>) -> Option<Response> {
        let initialized = |transaction: &Transaction| match transaction.state {
            TransactionState::Empty => Ok(transaction.producer),
            // An open transaction is aborted first. The client asks again.
            _ => Err(TransactionError::ConcurrentTransactions),
        };
        match self {
            Self::Init(request) => {
                Some(Response::Init(request.token, result.and_then(initialized)))
            }
            Self::Add(request) => Some(Response::Add(request.token, result.map(|_| ()))),
            Self::End(request) => {
                Some(Response::End(request.token, result.map(Transaction::client_producer)))
            }
            Self::TimedOut | Self::Marked => None,
        }
    }
}
