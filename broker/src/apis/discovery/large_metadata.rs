//! Encodes and frees a large Metadata response on another thread, because neither step can yield.

use ringlane_wire::frame;
use ringlane_wire::messages::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponseTopic,
};

use crate::apis::{Handled, Request, ResponseAction, Started};

/// A response with fewer partitions is not worth the trip to another thread.
const PARTITIONS_MIN: usize = 5_000;

pub(super) fn is_large(response: &MetadataResponse<'_>) -> bool {
    response.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() >= PARTITIONS_MIN
}

pub(super) async fn respond(request: &Request, response: MetadataResponse<'_>) -> Handled {
    let reactor = &request.shard.reactor;
    let mut owned = OwnedResponse::without_topics(&response);
    for topic in response.topics {
        owned.push(topic);
        reactor.yield_if_due().await;
    }
    let (version, id) = (request.version, request.correlation_id);
    let pause_ms = request.throttle_time_ms();
    let encode = move || {
        let elsewhere = |_| -> bytes::Bytes { unreachable!("Metadata has no records") };
        frame::encode_throttled_response(version, id, pause_ms, &owned.take(), elsewhere)
    };
    let (parts, errors) = reactor.offload(true, encode).await?;
    request.count_response(&errors, pause_ms);
    Ok(Started::Done(ResponseAction::Send(parts.into_iter().map(Into::into).collect())))
}

/// A response beside copies of the strings that it borrowed from the image and the request.
struct OwnedResponse {
    /// Its strings are empty.
    response: MetadataResponse<'static>,
    cluster_id: Option<String>,
    hosts_and_racks: Vec<(String, Option<String>)>,
    topic_names: Vec<Option<String>>,
}

impl OwnedResponse {
    fn without_topics(response: &MetadataResponse<'_>) -> Self {
        let brokers = response.brokers.iter().map(|broker| {
            let MetadataResponseBroker { node_id, host, port, rack } = *broker;
            let strings = (host.to_owned(), rack.map(str::to_owned));
            (MetadataResponseBroker { node_id, host: "", port, rack: None }, strings)
        });
        let (brokers, hosts_and_racks) = brokers.unzip();
        Self {
            cluster_id: response.cluster_id.map(str::to_owned),
            hosts_and_racks,
            topic_names: Vec::with_capacity(response.topics.len()),
            response: MetadataResponse {
                throttle_time_ms: response.throttle_time_ms,
                brokers,
                cluster_id: None,
                controller_id: response.controller_id,
                topics: Vec::with_capacity(response.topics.len()),
                cluster_authorized_operations: response.cluster_authorized_operations,
                error_code: response.error_code,
            },
        }
    }

    fn push(&mut self, topic: MetadataResponseTopic<'_>) {
        self.topic_names.push(topic.name.map(str::to_owned));
        self.response.topics.push(MetadataResponseTopic {
            error_code: topic.error_code,
            name: None,
            topic_id: topic.topic_id,
            is_internal: topic.is_internal,
            partitions: topic.partitions,
            topic_authorized_operations: topic.topic_authorized_operations,
        });
    }

    /// Takes the response out, with its strings in their places again.
    fn take(&mut self) -> MetadataResponse<'_> {
        let mut response: MetadataResponse<'_> = std::mem::take(&mut self.response);
        response.cluster_id = self.cluster_id.as_deref();
        for (broker, (host, rack)) in response.brokers.iter_mut().zip(&self.hosts_and_racks) {
            (broker.host, broker.rack) = (host.as_str(), rack.as_deref());
        }
        for (topic, name) in response.topics.iter_mut().zip(&self.topic_names) {
            topic.name = name.as_deref();
        }
        response
    }
}

#[test]
fn a_large_response_reaches_the_other_thread_unchanged() {
    let topic = |name, count| MetadataResponseTopic {
        name,
        partitions: vec![Default::default(); count],
        topic_authorized_operations: 8,
        ..Default::default()
    };
    let broker = |node_id, host, rack| MetadataResponseBroker { node_id, host, port: 9092, rack };
    let mut response = MetadataResponse {
        brokers: vec![broker(1, "one", None), broker(2, "two", Some("east"))],
        cluster_id: Some("cluster"),
        controller_id: 2,
        topics: vec![topic(Some("orders"), PARTITIONS_MIN - 1), topic(None, 0)],
        ..Default::default()
    };
    assert!(!is_large(&response));
    response.topics.push(topic(Some("payments"), 1));
    assert!(is_large(&response));
    let mut owned = OwnedResponse::without_topics(&response);
    response.topics.iter().for_each(|topic| owned.push(topic.clone()));
    assert!(owned.take() == response);
}
