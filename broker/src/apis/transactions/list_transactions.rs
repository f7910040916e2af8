//! ListTransactions (KIP-664, KIP-994, KIP-1152): the transactional ids that this broker coordinates.

use std::collections::BTreeSet;
use std::rc::Rc;

use regex::Regex;
use ringlane_acl::{Operation, Resource};
use ringlane_batch::ProducerId;
use ringlane_coordinator::transaction::{Effects, ListFilter, ListedTransaction};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState,
};

use crate::apis::{Handled, Request};
use crate::shard::Shard;

/// What a client wants listed.
#[derive(Clone)]
struct Wanted {
    states: Vec<String>,
    producer_ids: Vec<ProducerId>,
    duration_ms: Option<i64>,
    pattern: Option<Regex>,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: ListTransactionsRequest = request.decode()?;
    let refuse =
        |error_code| request.answer(&ListTransactionsResponse { error_code, ..Default::default() });
    let pattern = message.transactional_id_pattern.filter(|pattern| !pattern.is_empty());
    let pattern =
        pattern.map(|pattern| ringlane_config::pattern::compile(pattern).ok_or(())).transpose();
    let Ok(pattern) = pattern else {
        return refuse(ErrorCode::INVALID_REGULAR_EXPRESSION);
    };
    let filter = ListFilter { states: &message.state_filters, ..ListFilter::default() };
    let unknown_state_filters: Vec<&str> = filter.unknown_states().collect();
    if request.peer.is_at_core_endpoint {
        return request
            .answer(&ListTransactionsResponse { unknown_state_filters, ..Default::default() });
    }
    // Each transaction is compared with these. One unknown state stands for all.
    let mut states = BTreeSet::from_iter(message.state_filters.iter().copied());
    unknown_state_filters.iter().for_each(|state| _ = states.remove(state));
    let states = states.iter().chain(unknown_state_filters.first());
    let mut producer_ids =
        Vec::from_iter(message.producer_id_filters.iter().map(|id| ProducerId(*id)));
    producer_ids.sort_unstable();
    let wanted = Wanted {
        states: states.map(|state| (*state).to_owned()).collect(),
        producer_ids,
        duration_ms: Some(message.duration_filter).filter(|duration_ms| *duration_ms >= 0),
        pattern,
    };
    let list = move |shard: &Rc<Shard>| std::future::ready(list_here(shard, &wanted));
    let by_shard = shard.router.call_all(&shard, list).await;
    let by_shard: Vec<_> = match by_shard.into_iter().collect::<Result<_, _>>() {
        Ok(by_shard) => by_shard,
        Err(error_code) => return refuse(error_code),
    };
    let is_visible =
        |id: &str| request.is_allowed(Operation::Describe, Resource::transactional_id(id));
    let visible = by_shard.iter().flatten().filter(|listed| is_visible(&listed.transactional_id));
    let transaction_states = visible.map(|listed| TransactionState {
        transactional_id: &listed.transactional_id,
        producer_id: listed.producer_id.0,
        transaction_state: listed.state.as_str(),
    });
    let transaction_states = transaction_states.collect();
    request.answer(&ListTransactionsResponse {
        unknown_state_filters,
        transaction_states,
        ..Default::default()
    })
}

/// Returns those of this shard. While some are still loaded the client is told to ask again: a list
/// would leave them out without a word.
fn list_here(shard: &Shard, wanted: &Wanted) -> Result<Vec<ListedTransaction>, ErrorCode> {
    let states: Vec<&str> = wanted.states.iter().map(String::as_str).collect();
    let matches = |id: &str| wanted.pattern.as_ref().is_none_or(|pattern| pattern.is_match(id));
    let filter = ListFilter {
        states: &states,
        producer_ids: &wanted.producer_ids,
        duration_ms: wanted.duration_ms,
        matches: Some(&matches),
    };
    let mut all = Vec::new();
    for coordinator in shard.transactions.coordinators.all() {
        match coordinator.with(|found, now| (found.list(&filter, now), Effects::default())) {
            Ok(listed) => all.extend(listed),
            Err(ErrorCode::NOT_COORDINATOR) => {}
            Err(error_code) => return Err(error_code),
        }
    }
    Ok(all)
}
