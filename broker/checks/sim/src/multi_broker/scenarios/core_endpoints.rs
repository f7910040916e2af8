//! With core endpoints, a tool that joins the listings of all nodes finds each item once.

use std::net::SocketAddr;

use ringlane_client::{groups, transactions};
use ringlane_reactor::sim::Options;
use ringlane_wire::messages::describe_log_dirs::DescribableLogDirTopic;
use ringlane_wire::messages::{
    DescribeLogDirsRequest, ListGroupsRequest, ListTransactionsRequest, MetadataRequest,
};

use super::{TOPIC, create, insist};
use crate::client::{Client, Member, TransactionalProducer, decode};
use crate::multi_broker::Brokers;

/// The ids of both the groups and the transactional producers.
const IDS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Returns the address of each node in Metadata.
async fn nodes(client: &mut Client) -> Vec<SocketAddr> {
    let frame = client.ask(&MetadataRequest::default()).await.unwrap();
    let nodes = decode::<MetadataRequest<'_>>(&frame).brokers;
    nodes.iter().map(|node| format!("{}:{}", node.host, node.port).parse().unwrap()).collect()
}

/// Returns how many logs of the topic `node` reports.
async fn log_count(client: &mut Client, node: SocketAddr, is_named: bool) -> usize {
    let topics =
        is_named.then(|| vec![DescribableLogDirTopic { topic: TOPIC, partitions: vec![0] }]);
    let frame = client.ask_at(node, &DescribeLogDirsRequest { topics }).await.unwrap();
    let directories = decode::<DescribeLogDirsRequest<'_>>(&frame).results;
    assert!(!directories.is_empty(), "Java's client takes an empty response for a denial");
    let topics = directories.iter().flat_map(|directory| &directory.topics);
    topics.filter(|topic| topic.name == TOPIC).count()
}

#[test]
fn all_nodes_together_list_each_group_transaction_and_log_once() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.set("ringlane.core.endpoints=true");
    brokers.start();
    create(&mut brokers, 3);
    brokers.client(|mut client| async move {
        for id in IDS {
            let member = Member { group: id.into(), id: String::new(), generation: -1 };
            insist(&mut client, async |client| client.commit(&member, TOPIC, 0, 0).await).await;
            insist(&mut client, async |client| {
                TransactionalProducer::begin(client, id, 60_000).await
            })
            .await;
        }
        // These two also wait until all coordinators have loaded their partitions.
        let library = client.library().await;
        let listed = groups::list(&library).await.unwrap();
        assert!(listed.iter().map(|group| &group.id).eq(IDS));
        let listed = transactions::list(&library).await.unwrap();
        assert!(listed.iter().map(|listing| &listing.transactional_id).eq(IDS));

        let nodes = nodes(&mut client).await;
        assert!(nodes.len() > 6, "the shards are nodes: {nodes:?}");
        let (mut groups, mut transactions, mut logs) = (Vec::new(), Vec::new(), 0);
        for node in nodes {
            let frame = client.ask_at(node, &ListGroupsRequest::default()).await.unwrap();
            let response = decode::<ListGroupsRequest<'_>>(&frame);
            assert!(response.error_code.is_none());
            groups.extend(response.groups.iter().map(|group| group.group_id.to_owned()));

            let frame = client.ask_at(node, &ListTransactionsRequest::default()).await.unwrap();
            let response = decode::<ListTransactionsRequest<'_>>(&frame);
            assert!(response.error_code.is_none());
            let states = response.transaction_states.iter();
            transactions.extend(states.map(|state| state.transactional_id.to_owned()));

            logs += log_count(&mut client, node, false).await;
            assert_eq!(log_count(&mut client, node, true).await, 1, "a named log is found");
        }
        groups.sort();
        transactions.sort();
        let expected = IDS.map(String::from).to_vec();
        assert_eq!((&groups, &transactions, logs), (&expected, &expected, 3));
    });
}
