//! `POST /webhooks/TOPIC`: any body as the value of one record.

use memchr::memmem::Finder;
use ringlane_client::Acknowledged;
use ringlane_http::http::header::{CONTENT_TYPE, USER_AGENT};
use ringlane_http::{Query, Request};
use ringlane_reactor::{Either, race};
use serde_json::json;

use super::{Outgoing, REQUEST_OVERHEAD_BYTES, selection};
use crate::body::Body;
use crate::budget::Charge;
use crate::caller::{self, Caller};
use crate::error::{self, Error, Result};
use crate::service::Service;
use crate::{media, waiting};

/// No HTTP header has a colon in its name, so a sender cannot set these.
const PATH_HEADER: &str = "ringlane:path";
const MASKED_HEADER: &str = "ringlane:masked";
const PROTOBUF: &str = "application/x-protobuf";

/// A record that still lacks its value.
pub(super) struct Webhook {
    record: Outgoing,
    /// The headers that a pattern has matched, and that are not stored.
    omitted: Vec<String>,
    is_otlp_protobuf: bool,
}

/// The response for a record that was acknowledged.
pub(crate) struct Stored {
    pub(crate) media_type: &'static str,
    pub(crate) body: Vec<u8>,
}

/// `below` is the path after the topic. Senders look only at the status, so a failure is an error.
pub(crate) async fn produce(
    (service, caller): (&Service, &Caller),
    (request, body): (&Request, &mut Body),
    (topic, below): (&str, &[&str]),
) -> Result<Stored> {
    if let [secret, ..] = below
        && let Some(endpoint) = service.host.endpoint(topic)
        && endpoint.has_token(secret, service.reactor.wall_clock_ms())
    {
        // The record's path would have the secret.
        return Err(Error::new(error::NO_ROUTE, "An endpoint's path must begin with /endpoints/."));
    }
    let webhook = Webhook::describe(request, below, Some(body))?;
    let account = caller.accounts.bytes.for_topic(topic);
    let body = body.read(&account, service.config.body_bytes_max).await?;
    webhook.store((service, caller), topic, body, None).await
}

impl Webhook {
    /// Makes `body` decompress, if there is one and it can.
    pub(super) fn describe(
        request: &Request,
        below: &[&str],
        mut body: Option<&mut Body>,
    ) -> Result<Self> {
        let (query, headers) = (Query::of(request.uri()), request.headers());
        let is_decoded = body.as_mut().is_some_and(|body| body.decode(request).is_ok());
        let (mut record, omitted) = selection::select(&query, headers, is_decoded)?;
        record.was_compressed = body.is_some_and(|body| body.inflates());
        if !below.is_empty() {
            record.headers.push((PATH_HEADER.into(), Some(format!("/{}", below.join("/")).into())));
        }
        let text = |name| {
            let value = headers.get(name).and_then(|value| value.to_str().ok());
            value.unwrap_or_default().to_ascii_lowercase()
        };
        let is_otlp_protobuf = text(CONTENT_TYPE).starts_with(PROTOBUF)
            && (!below.is_empty() || text(USER_AGENT).contains("otlp"));
        Ok(Self { record, omitted, is_otlp_protobuf })
    }

    /// Waits for the acknowledgement. `secret` is that of the endpoint, if the request came to one.
    pub(super) async fn store(
        self,
        (service, caller): (&Service, &Caller),
        topic: &str,
        (value, mut charge): (Vec<u8>, Charge),
        secret: Option<&str>,
    ) -> Result<Stored> {
        service.check_reachable(topic)?;
        waiting::grow(&mut charge, REQUEST_OVERHEAD_BYTES).await?;
        charge.settle();
        service.check_grace()?;
        let mut record = Outgoing { value: Some(value), ..self.record };
        if let Some(secret) = secret {
            mask(&mut record, secret);
        }
        let sending = send((service, caller), topic, record);
        let Acknowledged { partition, offset } =
            match race(sending, service.unreachable(topic)).await {
                Either::First(result) => result?,
                Either::Second(error) => return Err(error),
            };
        if self.is_otlp_protobuf {
            // An exporter parses the response, and the message for success is empty.
            return Ok(Stored { media_type: PROTOBUF, body: Vec::new() });
        }
        let mut response = json!({ "topic": topic, "partition": partition, "offset": offset });
        if !self.omitted.is_empty() {
            response["omitted_headers"] = self.omitted.into();
        }
        Ok(Stored { media_type: media::JSON, body: response.to_string().into_bytes() })
    }
}

/// Chooses another partition if the topic turns out to have been created again with fewer.
async fn send(
    (service, caller): (&Service, &Caller),
    topic: &str,
    mut record: Outgoing,
) -> Result<Acknowledged> {
    let mut may_retry = record.partition.is_none();
    loop {
        let writer = service.writer(&caller.identity, topic, None);
        let info = super::topic_for(&writer, topic).await?;
        record.place((service, caller), &writer, &info).await?;
        let result =
            async { record.send((&*service.host, &writer), &info.name).await?.await }.await;
        let is_rejected = result.as_ref().is_err_and(|why| why.code == error::KAFKA_BAD_REQUEST);
        let chosen = writer.client.known_topic(topic).zip(record.partition.take());
        let is_gone = chosen.is_some_and(|(now, at)| caller::check_partition(&now, at).is_err());
        if !(is_rejected && is_gone && std::mem::take(&mut may_retry)) {
            return result;
        }
    }
}

/// Overwrites `secret` with asterisks. Proxies repeat the URL in headers, and some senders in the
/// body. The length stays, so that a binary format remains readable.
fn mask(record: &mut Outgoing, secret: &str) {
    let (finder, mut is_masked) = (Finder::new(secret), false);
    let headers = record.headers.iter_mut().map(|(_, value)| value);
    for bytes in headers.chain([&mut record.key, &mut record.value]).flatten() {
        let mut from = 0;
        while let Some(found) = finder.find(&bytes[from..]) {
            from += found + secret.len();
            bytes[from - secret.len()..from].fill(b'*');
            is_masked = true;
        }
    }
    if is_masked {
        record.headers.push((MASKED_HEADER.into(), Some("true".into())));
    }
}
