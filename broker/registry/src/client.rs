//! A client of the REST API. It works with any registry that has Confluent's API.
//!
//! Inside a broker, `Registry::schema_for` returns the same [`Resolved`] without HTTP.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use ringlane_http::http::{self, Method, header};
use ringlane_schemas::framing::SchemaId;
use ringlane_schemas::{MAX_REFERENCES, Reference, Schema, SchemaError, SchemaType};
use serde_json::Value;

use crate::guid::Guid;

/// The media type of requests and responses.
pub const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No response arrived.
    #[error("the schema registry at {url}: {source}")]
    Http {
        /// The registry, without credentials.
        url: String,
        /// What went wrong.
        source: ringlane_http::Error,
    },
    /// The registry returned an error.
    #[error("{message} (error {code})")]
    Api {
        /// Its `error_code`, such as 40403, or else the HTTP status.
        code: u32,
        /// Its `message`.
        message: String,
    },
    /// The URL or the response is not that of a schema registry.
    #[error("{0}")]
    Invalid(String),
}

impl Error {
    /// Whether the subject, version or schema does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Api { code: 404 | 40400..=40499, .. })
    }
}

/// A schema with the texts of all that it refers to. That of an id never changes, so cache it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Resolved {
    /// Its id, unless it was found by its GUID.
    pub id: Option<i32>,
    /// Its language.
    pub schema_type: SchemaType,
    /// Its text.
    pub text: String,
    /// Direct and indirect references, each after those that it needs.
    pub references: Vec<Reference>,
}

impl Resolved {
    /// Compiles it. A broker calls this off its shards.
    ///
    /// # Errors
    /// As [`Schema::parse`].
    pub fn compile(&self) -> Result<Schema, SchemaError> {
        Schema::parse(self.schema_type, &self.text, &self.references)
    }
}

/// A client of one registry. Clones share connections.
#[derive(Clone)]
pub struct Client {
    http: ringlane_http::Client,
    url: String,
    authorization: Option<String>,
}

/// Escapes a subject for a path or a query.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

impl Client {
    /// Takes `[http[s]://][USER:PASSWORD@]HOST:PORT[/PATH]`. Connects when it is used.
    pub fn new(http: ringlane_http::Client, url: &str) -> Self {
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (user_info, rest) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
        let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
        let client = Self { http, url, authorization: None };
        match user_info {
            Some(info) => client.with_password(&percent_decode_str(info).decode_utf8_lossy()),
            None => client,
        }
    }

    /// Logs in with `USER:PASSWORD`.
    pub fn with_password(self, user_info: &str) -> Self {
        Self { authorization: Some(format!("Basic {}", STANDARD.encode(user_info))), ..self }
    }

    /// Logs in with an OAuth access token.
    pub fn with_token(self, token: &str) -> Self {
        Self { authorization: Some(format!("Bearer {token}")), ..self }
    }

    /// Sends one request. `path` starts with a slash and is escaped. A null `body` is omitted.
    ///
    /// # Errors
    /// Unless the response has a status of success and a JSON body.
    pub async fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value, Error> {
        let url = &self.url;
        let mut request = http::Request::builder().method(method).uri(format!("{url}{path}"));
        request = request.header(header::CONTENT_TYPE, CONTENT_TYPE);
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = request.body(body.into());
        let request = request.map_err(|error| Error::Invalid(format!("{url}: {error}")))?;
        let response = self.http.send(request).await;
        let response = response.map_err(|source| Error::Http { url: url.clone(), source })?;
        let (status, json) = (response.status(), serde_json::from_slice::<Value>(response.body()));
        if status.is_success() {
            return json.map_err(|_| Error::Invalid(format!("{url} is not a schema registry")));
        }
        let json = json.unwrap_or_default();
        let text = || format!("{:.200}", String::from_utf8_lossy(response.body()).trim());
        Err(Error::Api {
            code: json["error_code"].as_u64().map_or(status.as_u16().into(), |code| code as u32),
            message: json["message"].as_str().map_or_else(text, str::to_owned),
        })
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, &Value::Null).await
    }

    /// Returns the schema that a record names.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn schema(&self, id: SchemaId) -> Result<Resolved, Error> {
        let (path, id) = match id {
            SchemaId::Id(id) => (format!("/schemas/ids/{id}"), Some(id)),
            SchemaId::Guid(guid) => (format!("/schemas/guids/{}", Guid(guid)), None),
        };
        Ok(Resolved { id, ..self.resolve(&self.get(&path).await?).await? })
    }

    /// Returns a version of a subject, by default the latest. The result has an id.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn version(&self, subject: &str, version: Option<i32>) -> Result<Resolved, Error> {
        let version = version.map_or("latest".to_owned(), |version| version.to_string());
        let path = format!("/subjects/{}/versions/{version}", escape(subject));
        self.resolve(&self.get(&path).await?).await
    }

    /// Fetches the references of a schema as the API returns it, depth first.
    async fn resolve(&self, schema: &Value) -> Result<Resolved, Error> {
        let (mut references, mut seen) = (Vec::new(), BTreeSet::new());
        let mut stack = vec![(String::new(), schema.clone(), 0)];
        while let Some((name, current, next)) = stack.pop() {
            let reference = current["references"][next].clone();
            if reference.is_null() {
                references.push(Reference { name, text: text_of(&current, "schema")? });
                continue;
            }
            stack.push((name, current, next + 1));
            let name = text_of(&reference, "name")?;
            if !seen.insert(name.clone()) {
                continue;
            }
            if seen.len() > MAX_REFERENCES {
                return Err(Error::Invalid(format!("more than {MAX_REFERENCES} references")));
            }
            let (subject, version) = (text_of(&reference, "subject")?, &reference["version"]);
            let path = format!("/subjects/{}/versions/{version}?deleted=true", escape(&subject));
            stack.push((name, self.get(&path).await?, 0));
        }
        let schema_type = schema["schemaType"].as_str().unwrap_or("AVRO").parse::<SchemaType>();
        Ok(Resolved {
            id: schema["id"].as_i64().and_then(|id| id.try_into().ok()),
            schema_type: schema_type.map_err(|error| Error::Invalid(error.to_string()))?,
            text: references.pop().map(|root| root.text).unwrap_or_default(),
            references,
        })
    }
}

fn text_of(object: &Value, field: &str) -> Result<String, Error> {
    let missing = || Error::Invalid(format!("the schema registry's response has no {field}"));
    object[field].as_str().map(str::to_owned).ok_or_else(missing)
}
