//! What a handler gets: the request's arguments, and its caller's client.

use std::rc::Rc;
use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;
use ringlane_client::loss::{self, Change, Loss};
use ringlane_client::{Admin, Client, Error, TopicInfo};
use ringlane_http::Query;
use serde::de::DeserializeOwned;

use crate::error::ApiError;
use crate::json::Json;
use crate::records::Lookup;

pub(crate) type Reply = Result<Json, ApiError>;

/// A page does not wait longer for a part that it can do without.
const PART_TIMEOUT: Duration = Duration::from_secs(2);

const ESTIMATE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Context {
    pub(crate) client: Client,
    /// Names come in the query, because browsers rewrite a path segment such as `..`.
    pub(crate) query: Query,
    pub(crate) body: Bytes,
    /// Absent while the schema registry is off.
    pub(crate) schemas: Option<Lookup>,
}

impl Context {
    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.client)
    }

    pub(crate) fn text(&self, name: &str) -> Result<&str, ApiError> {
        let missing = || ApiError::invalid(format!("The parameter {name} is missing."));
        self.query.get(name).ok_or_else(missing)
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<T, ApiError> {
        let invalid = |_| ApiError::invalid(format!("The parameter {name} is not a number."));
        self.text(name)?.parse().map_err(invalid)
    }

    pub(crate) fn body<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        serde_json::from_slice(&self.body).map_err(|error| {
            ApiError::invalid(format!("A value is out of range, or of the wrong kind ({error})."))
        })
    }

    /// Returns whether the user has accepted what an earlier [`ApiError::question`] asked.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.query.get("confirmed").is_some()
    }

    /// Fails with a question unless there are no `consequences`, or the user has accepted them.
    pub(crate) fn confirm(&self, consequences: &[String]) -> Result<(), ApiError> {
        match consequences.is_empty() || self.is_confirmed() {
            true => Ok(()),
            false => Err(ApiError::question(consequences)),
        }
    }

    /// Returns a sentence for each topic that would lose records.
    pub(crate) async fn losses(&self, change: Change<'_>) -> Vec<String> {
        let changes = [change];
        let estimate = Box::pin(loss::estimate(&self.client, &changes));
        match self.client.reactor().timeout(ESTIMATE_TIMEOUT, estimate).await {
            Ok(losses) => losses.iter().map(Loss::sentence).collect(),
            Err(_) => vec!["this may delete records; the brokers have not said how many".into()],
        }
    }

    /// Returns fresh metadata of the topic in the query. With `topic_id`, it must be that topic,
    /// because a page's offsets mean nothing in another one.
    pub(crate) async fn topic(&self) -> Result<Rc<TopicInfo>, ApiError> {
        let name = self.text("topic")?;
        self.client.refresh(&[name]).await?;
        let topic = self.client.topic(name).await?;
        if self.query.get("topic_id").is_some_and(|id| id != topic.id.to_string()) {
            return Err(ApiError::invalid("The topic was deleted and created again. Start over."));
        }
        Ok(topic)
    }

    /// Returns the partition in the query, or without one all partitions of `topic`, in order.
    pub(crate) fn partitions(&self, topic: &TopicInfo) -> Result<Vec<i32>, ApiError> {
        let all = 0..topic.partitions.len() as i32;
        if self.query.get("partition").is_none() {
            return Ok(all.collect());
        }
        match self.number("partition")? {
            index if all.contains(&index) => Ok(vec![index]),
            index => Err(ApiError::invalid(format!("{} has no partition {index}.", topic.name))),
        }
    }

    /// Awaits one part of a page, so that a broker that hangs does not hide the others.
    pub(crate) async fn part<T>(
        &self,
        future: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, ApiError> {
        let timed = self.client.reactor().timeout(PART_TIMEOUT, future).await;
        Ok(timed.map_err(|_| ApiError::late())??)
    }
}
