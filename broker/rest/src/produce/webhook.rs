//! `POST /webhooks/TOPIC`: any body as the value of one record. Its sender can often be given
//! nothing but a URL, so the query chooses the key and the headers.

use ringlane_client::Acknowledged;
use ringlane_http::http::header::CONTENT_ENCODING;
use ringlane_http::http::{HeaderMap, HeaderName};
use ringlane_http::{Query, Request};
use serde_json::json;

use super::Outgoing;
use crate::body::Body;
use crate::caller::Caller;
use crate::error::{self, Error, Result};
use crate::parameters;
use crate::service::Service;

const PARAMETERS: [&str; 4] = ["key", "key_header", "headers", "partition"];

/// A header whose name has one of these parts may hold a credential. A signature is none: it fits
/// only its own body, and a consumer needs it to check that.
const CREDENTIAL_PARTS: [&str; 13] = [
    "authorization",
    "authentication",
    "cookie",
    "token",
    "secret",
    "password",
    "passwd",
    "credential",
    "session",
    "apikey",
    "accesskey",
    "jwt",
    "assertion",
];

/// Returns the body of the response. Senders look only at the status, so a failure is an error.
pub(crate) async fn produce(
    (service, caller): (&Service, &Caller),
    (request, body): (&Request, &mut Body),
    topic: &str,
) -> Result<Vec<u8>> {
    let is_decoded = body.decode(request).is_ok();
    let mut record = describe(&Query::of(request.uri()), request.headers(), is_decoded)?;
    let (value, _charge) = body.read(&caller.accounts.bytes, service.config.body_bytes_max).await?;
    record.value = Some(value);
    service.check_grace()?;
    let writer = service.writer(&caller.identity, topic, None);
    let info = super::topic_for(&writer, topic).await?;
    record.place(&writer, &info).await?;
    let Acknowledged { partition, offset } = record.send(&writer, topic).await?.await?;
    Ok(json!({ "topic": topic, "partition": partition, "offset": offset }).to_string().into_bytes())
}

/// Returns the record without its value. It has `content-encoding` exactly if the value does.
fn describe(query: &Query, headers: &HeaderMap, is_decoded: bool) -> Result<Outgoing> {
    parameters::check_spelling(query, &PARAMETERS)?;
    let key = match (query.get("key"), query.get("key_header")) {
        (Some(_), Some(_)) => {
            return Err(Error::new(error::BAD_REQUEST, "Give key or key_header, not both."));
        }
        (None, Some(name)) => headers.get(header_name(name)?).map(|value| value.as_bytes().into()),
        (key, None) => key.map(Vec::from),
    };
    let lists = query.iter().filter(|(name, _)| *name == "headers");
    let patterns = lists.flat_map(|(_, list)| list.split(',')).map(str::trim);
    let mut names = Vec::new();
    let mut prefixes = Vec::new();
    for pattern in patterns.filter(|pattern| !pattern.is_empty()) {
        match pattern.strip_suffix('*') {
            Some(prefix) => prefixes.push(prefix.to_ascii_lowercase()),
            None => names.push(header_name(pattern)?),
        }
    }
    let is_chosen = |name: &HeaderName| match name {
        _ if name == CONTENT_ENCODING => !is_decoded,
        _ if names.contains(name) => true,
        _ => prefixes.iter().any(|own| name.as_str().starts_with(own)) && !is_credential(name),
    };
    let chosen = headers.iter().filter(|(name, _)| is_chosen(name));
    Ok(Outgoing {
        partition: parameters::number(query.get("partition"), "partition")?,
        key,
        headers: chosen
            .map(|(name, value)| (name.to_string(), Some(value.as_bytes().into())))
            .collect(),
        ..Outgoing::default()
    })
}

fn header_name(text: &str) -> Result<HeaderName> {
    let wrong = |problem| Error::new(error::BAD_REQUEST, format!("\"{text:.80}\" {problem}"));
    match text.trim().parse() {
        Ok(name) if is_credential(&name) => {
            Err(wrong("may hold a credential, and is never stored."))
        }
        name => name.map_err(|_| wrong("is not the name of a header.")),
    }
}

fn is_credential(name: &HeaderName) -> bool {
    let joined = name.as_str().replace(['-', '_'], "");
    CREDENTIAL_PARTS.iter().any(|part| joined.contains(part))
        || name.as_str().split(['-', '_']).any(|word| word == "auth")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key and the headers of the record.
    fn describe_with(query: &str) -> Result<String> {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("x-event", "push"),
            ("x-event", "tag"),
            ("x-hub-signature-256", "sum"),
            ("authorization", "hidden"),
            ("cookie", "hidden"),
            ("x-gitlab-token", "hidden"),
            ("x-api-key", "hidden"),
            ("x-auth-key", "hidden"),
            ("content-encoding", "gzip"),
        ] {
            headers.append(name, value.parse().unwrap());
        }
        let query = Query::of(&format!("/?{query}").parse().unwrap());
        let Outgoing { key, headers, .. } = describe(&query, &headers, true)?;
        let values = key.into_iter().chain(headers.into_iter().filter_map(|(_, value)| value));
        Ok(String::from_utf8(Vec::from_iter(values).join(&b' ')).unwrap())
    }

    #[test]
    fn the_query_chooses_the_key_and_the_headers() {
        assert_eq!(describe_with("own=1").unwrap(), "");
        assert_eq!(describe_with("key=a&headers=X-Event,absent").unwrap(), "a push tag");
        assert_eq!(describe_with("key_header=X-Event&headers=x-hub-*").unwrap(), "push sum");
        assert!(describe_with("key=a&key_header=x-event").is_err());
    }

    #[test]
    fn a_credential_is_never_stored() {
        assert_eq!(describe_with("headers=*").unwrap(), "push tag sum");
        for query in ["headers=Authorization", "headers=a,X-Api-Key", "key_header=cookie"] {
            assert_eq!(describe_with(query).unwrap_err().status(), 400, "{query}");
        }
    }
}
