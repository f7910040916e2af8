//! The REST API: checks a request, finds out who sent it, and routes it.

mod candidate;
mod context;
mod contexts;
mod listings;
mod reader;
mod register;
mod render;
mod schemas;
mod settings;
mod subjects;

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use ringlane_client::manage;
use ringlane_http::http::{HeaderValue, StatusCode, header};
use ringlane_http::{Peer, Query, Request, Response, path_segments, response};
use ringlane_reactor::LocalFuture;
use ringlane_schemas::framing::SchemaId;
use ringlane_service::{Guard, LoginError, Session, Sessions};
use serde_json::json;

use crate::access::{Access, Caller, WhoAmI};
use crate::client::{CONTENT_TYPE, Client, Resolved};
use crate::compiler::{self, Compiler};
use crate::error::{self, Error, Result};
use crate::locate::Hint;
use crate::model::{Config, Level};
use crate::store::Store;
use crate::subject::{self, DEFAULT_CONTEXT};
use context::{Body, Context, Named};
use listings::Listings;
pub use reader::{Reader, SubjectDescription, SubjectSummary, VersionDescription, VersionSummary};

const JSON: &str = "application/json";
const MEDIA_TYPES: [&str; 4] =
    [CONTENT_TYPE, "application/vnd.schemaregistry+json", JSON, "application/octet-stream"];

/// The registry of one broker.
pub struct Registry {
    store: Rc<Store>,
    access: Box<dyn Access>,
    sessions: Sessions,
    guard: Guard,
    compiler: Compiler,
    listings: Listings,
    defaults: Config,
}

impl Registry {
    /// `level` holds until the API sets another.
    pub fn new(
        store: Rc<Store>,
        access: Box<dyn Access>,
        sessions: Sessions,
        guard: Guard,
        level: Level,
    ) -> Self {
        let compiler = Compiler::new(&sessions.cluster().reactor);
        let defaults = Config { compatibility_level: Some(level), ..Config::default() };
        Self { store, access, sessions, guard, compiler, listings: Listings::default(), defaults }
    }

    /// Serves one request.
    pub fn handle(self: Rc<Self>, request: Request) -> LocalFuture<'static, Response> {
        self.respond(request, None)
    }

    /// Returns a client for another service of this broker, which has authenticated its caller.
    pub fn client_for(self: Rc<Self>, principal: String, address: SocketAddr) -> Client {
        Client::in_process(Rc::new(move |request| {
            self.clone().handle_for(request, principal.clone(), address)
        }))
    }

    /// Like [`Self::client_for`], for the sender of `request`.
    ///
    /// # Errors
    /// The broker does not say who that is.
    pub async fn client_of(self: Rc<Self>, session: &Session, request: &Request) -> Result<Client> {
        let Caller { principal, address } = self.caller(Some(session), request).await?;
        Ok(self.client_for(principal, address))
    }

    /// Serves a request whose caller another service of this broker has authenticated.
    pub fn handle_for(
        self: Rc<Self>,
        request: Request,
        principal: String,
        address: SocketAddr,
    ) -> LocalFuture<'static, Response> {
        self.respond(request, Some(Caller { principal, address }))
    }

    #[inline(never)]
    fn respond(
        self: Rc<Self>,
        request: Request,
        caller: Option<Caller>,
    ) -> LocalFuture<'static, Response> {
        Box::pin(async move {
            let accepted = request.headers().get(header::ACCEPT).and_then(|it| it.to_str().ok());
            let wants_json =
                accepted.is_some_and(|it| it.contains(JSON) && !it.contains(CONTENT_TYPE));
            let media_type = if wants_json { JSON } else { CONTENT_TYPE };
            let error = match Box::pin(self.serve(&request, caller)).await {
                Ok(Body(body)) => {
                    let status =
                        if body.is_empty() { StatusCode::NO_CONTENT } else { StatusCode::OK };
                    return response(status, media_type, body);
                }
                Err(error) => error,
            };
            let status = StatusCode::from_u16(error.status()).expect("codes begin with a status");
            let body = json!({ "error_code": error.code, "message": error.message });
            let mut response = response(status, media_type, body.to_string());
            if status == StatusCode::UNAUTHORIZED {
                let challenge = HeaderValue::from_static("Basic realm=\"Schema Registry\"");
                response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            }
            response
        })
    }

    /// Returns a schema to another HTTP service of this broker, with the permissions of its caller.
    /// An id is one of the default context. Compile the schema with `Reactor::compute`.
    ///
    /// # Errors
    /// As `GET /schemas/ids/ID`.
    pub async fn schema_for(
        &self,
        session: &Session,
        request: &Request,
        id: SchemaId,
    ) -> Result<Resolved> {
        self.resolved(session, request, id, Hint::Context(DEFAULT_CONTEXT)).await
    }

    /// Like [`Self::schema_for`], for a key or a value of `topic`, in that topic's context.
    ///
    /// # Errors
    /// Also if the id could mean different schemas in two contexts.
    pub async fn schema_of_record(
        &self,
        session: &Session,
        request: &Request,
        (topic, is_key): (&str, bool),
        id: SchemaId,
    ) -> Result<Resolved> {
        let subject = &format!("{topic}-{}", if is_key { "key" } else { "value" });
        let home = self.access.context_of(topic);
        let hint = home.as_deref().map_or(Hint::Record { topic, subject }, Hint::Context);
        self.resolved(session, request, id, hint).await
    }

    async fn resolved(
        &self,
        session: &Session,
        request: &Request,
        id: SchemaId,
        hint: Hint<'_>,
    ) -> Result<Resolved> {
        let (caller, query) = (self.caller(Some(session), request).await?, Query::default());
        let context = Context { registry: self, caller, request, query, prefix: None };
        let (id, content) = schemas::find(&context, id, hint).await?;
        let definition = &content.definition;
        let dependencies = self.store.with(|state| state.resolve(definition))?;
        Ok(Resolved {
            id: Some(id),
            schema_type: definition.schema_type,
            text: definition.text.clone(),
            references: compiler::references(&dependencies)?,
            subject_version: None,
        })
    }

    async fn authenticate(&self, request: &Request) -> Result<Caller> {
        self.guard.check(request).map_err(|rejection| Error::new(error::FORBIDDEN, rejection))?;
        let session = if self.sessions.cluster().needs_login() {
            Some(self.sessions.authenticate_in_turn(request).await.map_err(login_error)?)
        } else {
            None
        };
        self.caller(session.as_ref(), request).await
    }

    async fn serve(&self, request: &Request, known: Option<Caller>) -> Result<Body> {
        let caller = match known {
            Some(caller) => caller,
            None => self.authenticate(request).await?,
        };
        check_media_type(request)?;
        let (segments, query) = (path_segments(request.uri()), Query::of(request.uri()));
        let segments: Vec<_> = segments.iter().map(String::as_str).collect();
        let (prefix, path) = match &segments[..] {
            ["contexts", name, rest @ ..] => (Some(contexts::name(name)?), rest),
            all => (None, all),
        };
        let context = Context { registry: self, caller, request, query, prefix };
        match (request.method().as_str(), path, &context.prefix) {
            ("DELETE", [], Some(name)) => contexts::delete(&context, name).await,
            (method, ..) => route(&context, method, path).await,
        }
    }

    async fn caller(&self, session: Option<&Session>, request: &Request) -> Result<Caller> {
        let peer = request.extensions().get::<Peer>().map(|peer| peer.address);
        let address = peer.unwrap_or(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
        let Some(session) = session.filter(|_| self.sessions.cluster().needs_login()) else {
            return Ok(Caller { principal: "User:ANONYMOUS".to_owned(), address });
        };
        // Only the broker knows whom a token or a mapping rule stands for.
        let principal = match session.principal.get() {
            Some(principal) => principal,
            None => {
                let asked = Box::pin(manage::call(&session.client, &WhoAmI {})).await;
                let principal = asked.map_err(|error| Error::new(error::UNAVAILABLE, error))?;
                session.principal.get_or_init(|| principal)
            }
        };
        Ok(Caller { principal: principal.clone(), address })
    }
}

fn login_error(error: LoginError) -> Error {
    let is_final = matches!(error, LoginError::Required | LoginError::Rejected);
    Error::new(if is_final { error::UNAUTHENTICATED } else { error::UNAVAILABLE }, error)
}

fn check_media_type(request: &Request) -> Result<()> {
    let given = request.headers().get(header::CONTENT_TYPE).filter(|_| !request.body().is_empty());
    let Some(given) = given.map(|it| it.to_str().unwrap_or_default()) else { return Ok(()) };
    let given = given.split(';').next().unwrap_or_default().trim();
    if MEDIA_TYPES.iter().any(|known| known.eq_ignore_ascii_case(given)) {
        return Ok(());
    }
    Err(Error::new(error::WRONG_MEDIA_TYPE, format!("Send Content-Type: {CONTENT_TYPE}")))
}

async fn route(context: &Context<'_>, method: &str, path: &[&str]) -> Result<Body> {
    match (method, path) {
        ("GET" | "POST", []) => Ok(json!({}).into()),
        ("GET", ["contexts"]) => contexts::list(context).await,
        ("DELETE", ["contexts", name]) => contexts::delete(context, &contexts::name(name)?).await,
        ("GET", ["schemas", "types"]) => Ok(json!(["JSON", "PROTOBUF", "AVRO"]).into()),
        ("GET", ["v1", "metadata", "id"]) => {
            let id = context.registry.access.cluster_id().ok_or_else(no_route)?;
            let clusters =
                json!({ "kafka-cluster": id, "schema-registry-cluster": "schema-registry" });
            Ok(json!({ "scope": { "path": [], "clusters": clusters } }).into())
        }
        ("GET", ["schemas"]) => schemas::list(context).await,
        ("GET", ["schemas", kind @ ("ids" | "guids"), id, rest @ ..]) if rest.len() <= 1 => {
            schemas::get(context, kind, id, rest.first().copied()).await
        }
        ("GET", ["subjects"]) => subjects::list(context).await,
        (_, ["subjects", subject, rest @ ..]) => {
            route_subject(context, method, &context.named(subject)?, rest).await
        }
        ("POST", ["compatibility", "subjects", subject, "versions", rest @ ..])
            if rest.len() <= 1 =>
        {
            register::check(context, &context.named(subject)?.subject, rest.first().copied()).await
        }
        (_, [kind @ ("config" | "mode"), rest @ ..]) if rest.len() <= 1 => {
            let home = context.prefix.as_deref().unwrap_or(DEFAULT_CONTEXT);
            let scope = subject::scope(home, rest.first().copied().unwrap_or_default())?;
            match (*kind, method, scope.as_deref()) {
                ("config", "GET", scope) => settings::config(context, scope).await,
                ("config", "PUT", scope) => settings::set_config(context, scope).await,
                ("config", "DELETE", scope) => settings::delete_config(context, scope).await,
                ("mode", "GET", scope) => settings::mode(context, scope).await,
                ("mode", "PUT", scope) => settings::set_mode(context, scope).await,
                ("mode", "DELETE", scope) => settings::delete_mode(context, scope).await,
                _ => Err(wrong_method()),
            }
        }
        (_, [] | ["subjects" | "schemas"] | ["schemas", "types"] | ["schemas", "ids", _]) => {
            Err(wrong_method())
        }
        _ => Err(no_route()),
    }
}

async fn route_subject(
    context: &Context<'_>,
    method: &str,
    named: &Named,
    path: &[&str],
) -> Result<Body> {
    let subject = &*named.subject;
    match (method, path) {
        ("POST", []) => register::look_up(context, named).await,
        ("DELETE", []) => subjects::delete(context, subject, None).await,
        ("GET", ["metadata"]) => subjects::with_metadata(context, subject).await,
        ("GET", ["versions"]) => subjects::versions(context, subject).await,
        ("POST", ["versions"]) => register::register(context, subject).await,
        ("GET", ["versions", version]) => subjects::get(context, named, version, false).await,
        ("DELETE", ["versions", version]) => {
            subjects::delete(context, subject, Some(version)).await
        }
        ("GET", ["versions", version, "schema"]) => {
            subjects::get(context, named, version, true).await
        }
        ("GET", ["versions", version, "referencedby"]) => {
            subjects::referenced_by(context, named, version).await
        }
        (_, [] | ["versions"] | ["versions", _]) => Err(wrong_method()),
        _ => Err(no_route()),
    }
}

fn wrong_method() -> Error {
    Error::new(error::WRONG_METHOD, "HTTP 405 Method Not Allowed")
}

/// Serializers take this for "none" when they ask for associations.
fn no_route() -> Error {
    Error::new(error::NO_ROUTE, "HTTP 404 Not Found: this registry has no such resource")
}
