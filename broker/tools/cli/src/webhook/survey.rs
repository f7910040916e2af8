//! Asks every broker where it serves webhook endpoints, and what they have got.

use std::time::Duration;

use ringlane_client::webhooks::{BrokerDeliveries, Deliveries, DescribeDeliveries};
use ringlane_client::{Client, NodeId, cluster, manage};
use ringlane_command::output::{eprint_line, list};
use ringlane_reactor::Queue;

/// The command's own result does not depend on the survey, so a broker that hangs is left out.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
const BROKERS_AT_ONCE: usize = 64;

/// What the live brokers have said.
#[derive(Default)]
pub(super) struct Survey {
    responses: Vec<BrokerDeliveries>,
    /// Those that have not responded, or run a release without this call.
    silent: Vec<NodeId>,
}

impl Survey {
    pub(super) async fn take(client: &Client) -> Self {
        let (reactor, own, mut survey) = (client.reactor(), client.clone(), Self::default());
        let Ok(Ok(cluster)) = reactor.timeout(TIMEOUT, cluster::describe(client)).await else {
            return survey;
        };
        let live = cluster.brokers.iter().filter(|broker| !broker.is_fenced);
        let ids = live.map(|broker| broker.id).collect();
        let ask = async move |id: NodeId| {
            let call = DescribeDeliveries::default();
            let response = own.reactor().timeout(TIMEOUT, manage::call_node(&own, id, &call)).await;
            response.ok().and_then(Result::ok).ok_or(id)
        };
        for response in reactor.for_each(Queue::Client, BROKERS_AT_ONCE, ids, ask).await {
            match response {
                Ok(response) => survey.responses.push(response),
                Err(id) => survey.silent.push(id),
            }
        }
        survey
    }

    /// Returns what comes before `/endpoints/` at the first broker that serves them.
    pub(super) fn url(&self) -> Option<&str> {
        self.responses.iter().find_map(|response| response.url.as_deref())
    }

    /// Returns the sum over the brokers, or `None` if none has responded.
    pub(super) fn deliveries(&self, endpoint: &str) -> Option<Deliveries> {
        let mut sum = Deliveries::default();
        self.responses
            .iter()
            .filter_map(|it| it.endpoints.get(endpoint))
            .for_each(|it| sum.add(it));
        (!self.responses.is_empty()).then_some(sum)
    }

    pub(super) fn warn_if_unserved(&self) {
        if !self.responses.is_empty() && self.silent.is_empty() && self.url().is_none() {
            eprint_line(
                "ringlane: no broker serves endpoints yet; restart the brokers with \
                 ringlane.webhook.listener, such as :8090, or with ringlane.rest.listener",
            );
        }
    }

    pub(super) fn warn_if_partial(&self) {
        if !self.silent.is_empty() {
            let brokers = list(&self.silent);
            eprint_line(format!(
                "ringlane: the counts exclude these brokers, which did not report any: \
                 {brokers}"
            ));
        }
    }
}
