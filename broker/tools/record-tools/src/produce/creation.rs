//! Notices that `produce` creates its topic, which a typo in the name also does.

use ringlane_client::Client;
use ringlane_client::route::{self, Target};
use ringlane_command::failure::Named;
use ringlane_command::hint;
use ringlane_command::output::eprint_line;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::MetadataRequest;
use ringlane_wire::messages::metadata::MetadataRequestTopic;

/// A topic that did not exist when the command began.
pub(super) struct Missing {
    client: Client,
    name: String,
    similar: Option<String>,
}

impl Missing {
    /// Returns `None` also if the cluster does not say. The producer then reports why.
    pub(super) async fn find(client: &Client, name: &str) -> Option<Self> {
        let topics = Some(vec![MetadataRequestTopic { name: Some(name), ..Default::default() }]);
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let frame = route::call_once(client, Target::Any, &request).await.ok()?;
        let code = frame.decode::<MetadataRequest<'_>>().ok()?.topics.first()?.error_code;
        if code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            return None;
        }
        let similar = hint::nearest(client, Named::Topic, name).await;
        Some(Self { client: client.clone(), name: name.to_owned(), similar })
    }

    /// Says that the topic was created if it exists by now, and returns whether it does.
    pub(super) fn tell_if_created(&self) -> bool {
        let Some(topic) = self.client.known_topic(&self.name) else { return false };
        let count = topic.partitions.len();
        let noun = if count == 1 { "partition" } else { "partitions" };
        let (name, hint) = (&self.name, self.hint());
        let gap = if hint.is_empty() { "" } else { "; " };
        eprint_line(format!("created the topic {name} with {count} {noun}{gap}{hint}"));
        true
    }

    /// Returns the question about a topic with a similar name, or nothing.
    pub(super) fn hint(&self) -> String {
        self.similar.as_ref().map(|name| format!("did you mean {name}?")).unwrap_or_default()
    }
}
