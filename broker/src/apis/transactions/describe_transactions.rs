//! DescribeTransactions (KIP-664): the state of transactions, by transactional id.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::transaction::{DescribedTransaction, Effects, Transactions};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};

use crate::apis::{Handled, Request, coordinators, transactions};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeTransactionsRequest = request.decode()?;
    let mut all = Vec::with_capacity(message.transactional_ids.len());
    for id in &message.transactional_ids {
        all.push((*id, describe(&request, id).await));
    }
    let states = all.iter().map(|(id, described)| match described {
        Ok(described) => state(&request, id, described),
        Err(error_code) => {
            TransactionState { error_code: *error_code, transactional_id: id, ..Default::default() }
        }
    });
    let transaction_states = states.collect();
    request.answer(&DescribeTransactionsResponse { transaction_states, ..Default::default() })
}

async fn describe(request: &Request, id: &str) -> Result<DescribedTransaction, ErrorCode> {
    request.require(Operation::Describe, Resource::transactional_id(id))?;
    let name = id.to_owned();
    let act = move |found: &mut Transactions, _| (found.describe(&name), Effects::default());
    let described = coordinators::with(&request.shard, transactions::of, id, act).await?;
    described.map_err(transactions::code)
}

fn state<'a>(
    request: &Request,
    id: &'a str,
    described: &'a DescribedTransaction,
) -> TransactionState<'a> {
    let is_visible = |topic| request.is_allowed(Operation::Describe, Resource::topic(topic));
    let visible = described.partitions.topics().filter(|(topic, _)| is_visible(*topic));
    let topics = visible.map(|(topic, partitions)| TopicData {
        topic,
        partitions: partitions.map(|index| index.0).collect(),
    });
    TransactionState {
        error_code: ErrorCode::NONE,
        transactional_id: id,
        transaction_state: described.state.as_str(),
        transaction_timeout_ms: described.timeout_ms,
        transaction_start_time_ms: described.started_ms,
        producer_id: described.producer.id.0,
        producer_epoch: described.producer.epoch.0,
        topics: topics.collect(),
    }
}
