//! Merges the records that all brokers write about themselves at the same moment, such as when one
//! of them has died. Every node applies every entry, so one entry for each would cost the square of
//! the cluster's size.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Notify, Queue};

use super::node::Node;
use super::rpc::message::Reply;
use crate::extension::{Extension, Proposal};
use crate::record::{Precondition, RecordChange, RecordKind};

/// A smaller cluster writes each request at once.
const BROKERS_MIN: usize = 8;

/// How long the first request waits for others, for each broker of the cluster.
const WAIT_PER_BROKER: Duration = Duration::from_millis(2);

const KINDS: [RecordKind; 2] = [RecordKind::DIRECTORY_GENERATIONS, RecordKind::NODE_FEATURES];

/// The requests that share the next entry.
#[derive(Default)]
pub(super) struct Batch {
    changes: RefCell<Vec<RecordChange>>,
    reply: OnceCell<Result<Reply, String>>,
    written: Notify,
}

/// Writes `command` as the active controller, in one entry with others of its kind.
pub(super) async fn write(node: &Node, command: Proposal) -> Result<Reply, String> {
    let brokers = node.0.published.image().brokers().len();
    // A failed precondition would fail the other requests, too.
    let can_merge =
        |it: &RecordChange| KINDS.contains(&it.kind) && it.precondition == Precondition::Any;
    let changes = match command {
        Proposal::Extension(Extension::AlterRecords(changes))
            if brokers >= BROKERS_MIN && changes.iter().all(can_merge) =>
        {
            changes
        }
        other => return node.apply_for(other).await,
    };
    let wait = WAIT_PER_BROKER * brokers as u32;
    let open = node.0.batch.borrow().clone();
    let batch = open.unwrap_or_else(|| begin(node, wait));
    batch.changes.borrow_mut().extend(changes);
    loop {
        match batch.reply.get() {
            Some(reply) => return reply.clone(),
            None => batch.written.notified().await,
        }
    }
}

fn begin(node: &Node, wait: Duration) -> Rc<Batch> {
    let batch = Rc::new(Batch::default());
    node.0.batch.replace(Some(batch.clone()));
    let (own, open) = (node.clone(), batch.clone());
    let write = async move {
        own.0.reactor.sleep(wait).await;
        own.0.batch.take();
        let reply = own.apply_for(Extension::AlterRecords(open.changes.take()).into()).await;
        open.reply.get_or_init(|| reply);
        open.written.notify_all();
    };
    node.0.reactor.spawn(Queue::Controller, write).detach();
    batch
}
