//! A client of the REST API. It works with any registry that has Confluent's API.
//!
//! Inside a broker, `Registry::schema_for` returns the same [`Resolved`] without HTTP.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use ringlane_http::http::{self, Method, header};
use ringlane_http::{Request, Response};
use ringlane_reactor::LocalFuture;
use ringlane_schemas::framing::SchemaId;
use ringlane_schemas::{MAX_REFERENCES, Reference, Schema, SchemaError, SchemaType};
use serde_json::Value;

use crate::guid::Guid;
use crate::subject;

/// The media type of requests and responses.
pub const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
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

    /// Whether another server of the same registry may succeed.
    fn is_local(&self) -> bool {
        let status = |code: u32| if code < 1000 { code } else { code / 100 };
        match self {
            Self::Http { .. } => true,
            Self::Api { code, .. } => matches!(status(*code), 408 | 429 | 500 | 502..=504),
            Self::Invalid(_) => false,
        }
    }
}

/// A schema with the texts of all that it refers to. That of an id never changes, so cache it.
#[derive(Clone, Debug)]
pub struct Resolved {
    /// Its id, unless it was found by its GUID.
    pub id: Option<i32>,
    /// Its language.
    pub schema_type: SchemaType,
    /// Its text.
    pub text: String,
    /// Direct and indirect references, each after those that it needs.
    pub references: Vec<Reference>,
    /// The subject and the version under which it was found, for a caller that wants them cached.
    pub subject_version: Option<(String, i32)>,
}

impl Resolved {
    /// Compiles it. A broker calls this off its shards.
    ///
    /// # Errors
    /// As [`Schema::parse`].
    pub fn compile(&self) -> Result<Schema, SchemaError> {
        Schema::parse(self.schema_type, &self.text, &self.references)
    }

    /// Returns the size of its text and those of its references.
    pub fn text_bytes(&self) -> usize {
        self.text.len() + self.references.iter().map(|other| other.text.len()).sum::<usize>()
    }
}

/// A client of one registry. Clones share connections.
#[derive(Clone)]
pub struct Client {
    /// Never empty.
    servers: Vec<Server>,
    /// The index of the server that has responded last.
    current: Rc<Cell<usize>>,
    precondition: Option<Precondition>,
}

type Precondition = Rc<dyn Fn() -> LocalFuture<'static, Result<(), Error>>>;

#[derive(Clone)]
enum Transport {
    Http(ringlane_http::Client),
    InProcess(Handler),
}

type Handler = Rc<dyn Fn(Request) -> LocalFuture<'static, Response>>;

#[derive(Clone)]
struct Server {
    transport: Transport,
    url: String,
    authorization: Option<String>,
}

const CONTEXTS: &str = "/contexts/";

/// A verbose check of compatibility reports an invalid schema as an incompatible one, with this
/// `message`.
pub fn is_about_invalid_schema(message: &str) -> bool {
    message.starts_with("Invalid schema")
}

/// Escapes a subject for a path or a query.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

impl Client {
    /// Takes `[http[s]://][USER:PASSWORD@]HOST:PORT[/PATH]`. Connects when it is used.
    pub fn new(http: ringlane_http::Client, url: &str) -> Self {
        // A password may contain `://` too.
        let split = url.trim().split_once("://").filter(|(scheme, _)| !scheme.contains(':'));
        let (scheme, rest) = split.unwrap_or(("http", url.trim()));
        let (user_info, rest) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
        let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
        let servers = vec![Server { transport: Transport::Http(http), url, authorization: None }];
        let client = Self { servers, current: Rc::default(), precondition: None };
        match user_info {
            Some(info) => client.with_password(&percent_decode_str(info).decode_utf8_lossy()),
            None => client,
        }
    }

    /// Returns a client whose requests `handler` serves, without HTTP.
    pub fn in_process(handler: Rc<dyn Fn(Request) -> LocalFuture<'static, Response>>) -> Self {
        let (transport, url) = (Transport::InProcess(handler), "http://localhost".to_owned());
        Self {
            servers: vec![Server { transport, url, authorization: None }],
            current: Rc::default(),
            precondition: None,
        }
    }

    /// Logs in with `USER:PASSWORD`.
    pub fn with_password(self, user_info: &str) -> Self {
        self.with_authorization(&format!("Basic {}", STANDARD.encode(user_info)))
    }

    /// Logs in with an OAuth access token.
    pub fn with_token(self, token: &str) -> Self {
        self.with_authorization(&format!("Bearer {token}"))
    }

    fn with_authorization(mut self, header: &str) -> Self {
        self.servers.iter_mut().for_each(|it| it.authorization = Some(header.to_owned()));
        self
    }

    /// Adds other servers of the same registry, with their own credentials. A call goes to the next
    /// server if one does not respond or is unavailable.
    pub fn with_fallback(mut self, other: Self) -> Self {
        self.servers.extend(other.servers);
        Self { current: Rc::default(), ..self }
    }

    /// Takes ids and unqualified subjects as those of `context`, in place of one in the URL.
    pub fn with_context(mut self, context: &str) -> Self {
        for Server { url, .. } in &mut self.servers {
            let base = url.split(CONTEXTS).next().unwrap_or_default();
            // Proxies drop a path segment that is only a dot.
            let name = if context == subject::DEFAULT_CONTEXT { ":.:" } else { context };
            *url = format!("{base}{CONTEXTS}{}", escape(name));
        }
        self
    }

    /// Runs `check` before each call, which fails with its error.
    pub fn with_precondition(self, check: Precondition) -> Self {
        Self { precondition: Some(check), ..self }
    }

    /// Returns whether the URL names a context.
    pub fn has_context(&self) -> bool {
        self.servers.iter().any(|server| server.url.contains(CONTEXTS))
    }

    /// Sends one request. `path` starts with a slash and is escaped. A null `body` is omitted.
    ///
    /// # Errors
    /// Unless the response has a status of success and a JSON body, or the status 204.
    #[inline(never)]
    pub fn call<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: &'a Value,
    ) -> LocalFuture<'a, Result<Value, Error>> {
        Box::pin(async move {
            if let Some(check) = &self.precondition {
                check().await?;
            }
            let (first, count) = (self.current.get(), self.servers.len());
            let mut result = self.servers[first].call(method.clone(), path, body).await;
            for index in (1..count).map(|step| (first + step) % count) {
                if !result.as_ref().is_err_and(Error::is_local) {
                    break;
                }
                self.current.set(index);
                match self.servers[index].call(method.clone(), path, body).await {
                    // An earlier server's response says more, such as that a write may have
                    // happened.
                    Err(Error::Http { .. }) => {}
                    other => result = other,
                }
            }
            result
        })
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, &Value::Null).await
    }

    /// Returns a schema of the URL's context, or of the default context.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn schema(&self, id: SchemaId) -> Result<Resolved, Error> {
        self.schema_with(id, "").await
    }

    /// Returns the schema that a key or a value of `topic` names. Unless the URL has a context, the
    /// registry chooses one by the topic.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn schema_of_record(
        &self,
        (topic, is_key): (&str, bool),
        id: SchemaId,
    ) -> Result<Resolved, Error> {
        if self.has_context() {
            return self.schema(id).await;
        }
        let (topic, part) = (escape(topic), if is_key { "key" } else { "value" });
        self.schema_with(id, &format!("?subject={topic}-{part}&topic={topic}")).await
    }

    async fn schema_with(&self, id: SchemaId, query: &str) -> Result<Resolved, Error> {
        let (path, id) = match id {
            SchemaId::Id(id) => (format!("/schemas/ids/{id}{query}"), Some(id)),
            SchemaId::Guid(guid) => (format!("/schemas/guids/{}{query}", Guid(guid)), None),
        };
        Ok(Resolved { id, ..self.resolve(&self.get(&path).await?).await? })
    }

    /// Returns a version of a subject, by default the latest. The result has an id.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn version(&self, subject: &str, version: Option<i32>) -> Result<Resolved, Error> {
        self.resolve(&self.get(&version_path(subject, version)).await?).await
    }

    /// Like [`Self::version`], but in the context that the settings of `topic` name, if any.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn version_for(
        &self,
        topic: &str,
        subject: &str,
        version: Option<i32>,
    ) -> Result<Resolved, Error> {
        let path = format!("{}?topic={}", version_path(subject, version), escape(topic));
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
            let context = self.context_of(&current);
            stack.push((name, current, next + 1));
            let name = text_of(&reference, "name")?;
            if !seen.insert(name.clone()) {
                continue;
            }
            if seen.len() > MAX_REFERENCES {
                return Err(Error::Invalid(format!("more than {MAX_REFERENCES} references")));
            }
            let (subject, version) = (text_of(&reference, "subject")?, &reference["version"]);
            let subject = match (subject::parts(&subject).0, context) {
                (None, Some(context)) => format!(":{context}:{subject}"),
                _ => subject,
            };
            let path = format!("/subjects/{}/versions/{version}?deleted=true", escape(&subject));
            stack.push((name, self.get(&path).await?, 0));
        }
        let schema_type = schema["schemaType"].as_str().unwrap_or("AVRO").parse::<SchemaType>();
        Ok(Resolved {
            id: schema["id"].as_i64().and_then(|id| id.try_into().ok()),
            schema_type: schema_type.map_err(|error| Error::Invalid(error.to_string()))?,
            text: references.pop().map(|root| root.text).unwrap_or_default(),
            references,
            subject_version: None,
        })
    }

    /// Returns the context of a schema's references, unless the URL's own is right.
    fn context_of(&self, schema: &Value) -> Option<String> {
        let (context, _) = subject::parts(schema["subject"].as_str()?);
        context.or(self.has_context().then_some(subject::DEFAULT_CONTEXT)).map(str::to_owned)
    }
}

impl Server {
    async fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value, Error> {
        let url = &self.url;
        let mut request = http::Request::builder().method(method).uri(format!("{url}{path}"));
        request = request.header(header::CONTENT_TYPE, CONTENT_TYPE);
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = request.body(body.into());
        let request = request.map_err(|error| Error::Invalid(format!("{url}: {error}")))?;
        let response = match &self.transport {
            Transport::Http(http) => http.send(request).await,
            Transport::InProcess(handle) => Ok(handle(request).await),
        };
        let response = response.map_err(|source| Error::Http { url: url.clone(), source })?;
        let (status, json) = (response.status(), serde_json::from_slice::<Value>(response.body()));
        if status == http::StatusCode::NO_CONTENT {
            return Ok(Value::Null);
        }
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
}

fn version_path(subject: &str, version: Option<i32>) -> String {
    let version = version.map_or("latest".to_owned(), |version| version.to_string());
    format!("/subjects/{}/versions/{version}", escape(subject))
}

fn text_of(object: &Value, field: &str) -> Result<String, Error> {
    let missing = || Error::Invalid(format!("the schema registry's response has no {field}"));
    object[field].as_str().map(str::to_owned).ok_or_else(missing)
}
