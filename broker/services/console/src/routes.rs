//! The way of a request: the guard, then an asset, the login, or a handler of the API.

use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_http::http::{HeaderValue, Method, StatusCode, header};
use ringlane_http::{Query, Request, Response, response};
use ringlane_registry::Registry;
use ringlane_sasl::Mechanism;
use ringlane_service::{Cluster, Credentials, Guard, LoginError, Sessions};
use serde::Deserialize;
use serde_json::json;

use crate::api;
use crate::assets;
use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records::Lookup;

const JSON: &str = "application/json";

/// Pages load nothing from elsewhere, and Trusted Types forbid turning a string into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

const HEADERS: [(&str, &str); 5] = [
    ("content-security-policy", POLICY),
    ("cache-control", "no-store"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// Each holds fetched and decompressed batches.
const CONCURRENT_SCANS_MAX: usize = 4;

/// A request that waits for a hung broker ends after this. A page repeats its GET requests.
const GET_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The console of one broker.
pub struct Console {
    sessions: Sessions,
    guard: Guard,
    is_writable: bool,
    registry: Option<Rc<Registry>>,
    /// Each scan in progress holds a clone.
    scans: Rc<()>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Login {
    Password { user: String, password: String },
    Token { token: String },
}

impl Console {
    /// Unless `is_writable`, it rejects every change, whatever the caller's ACLs allow.
    pub fn new(mut cluster: Cluster, guard: Guard, is_writable: bool) -> Self {
        cluster.config.stays_with_bootstrap = true;
        let sessions = Sessions::new(cluster);
        Self { sessions, guard, is_writable, registry: None, scans: Rc::default() }
    }

    /// Decodes records with those schemas of `registry` that the caller may read.
    pub fn with_registry(self, registry: Rc<Registry>) -> Self {
        Self { registry: Some(registry), ..self }
    }

    /// Responds to `request`. Boxed, so that the handlers are compiled in this crate.
    #[inline(never)]
    pub fn handle(self: Rc<Self>, request: Request) -> Pin<Box<dyn Future<Output = Response>>> {
        Box::pin(async move {
            let mut reply = self.route(&request).await.unwrap_or_else(|error| {
                response(error.status, JSON, json!({ "error": error.message }).to_string())
            });
            for (name, value) in HEADERS {
                reply.headers_mut().insert(name, HeaderValue::from_static(value));
            }
            reply
        })
    }

    async fn route(&self, request: &Request) -> Result<Response, ApiError> {
        self.guard.check(request).map_err(|error| ApiError::new(StatusCode::FORBIDDEN, error))?;
        let (method, path) = (request.method(), request.uri().path());
        let Some(path) = path.strip_prefix("/api/") else {
            return assets::find(path).filter(|_| method.is_safe()).ok_or_else(not_found);
        };
        // A form on another site can POST, but not with this type.
        let content_type = request.headers().get(header::CONTENT_TYPE);
        let is_json = content_type.is_some_and(|it| it.as_bytes().starts_with(JSON.as_bytes()));
        if method == Method::POST && !is_json {
            let message = "Send Content-Type: application/json.";
            return Err(ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
        }
        let Json(body) = match (method.as_str(), path) {
            ("GET", "session") => self.describe_session(request).await?,
            ("POST", "session") => self.log_in(request).await?,
            ("DELETE", "session") => {
                self.sessions.log_out(request);
                Json::done()
            }
            _ => self.call(request, path).await?,
        };
        Ok(response(StatusCode::OK, JSON, body))
    }

    async fn call(&self, request: &Request, path: &str) -> Reply {
        let route = api::find(request.method().as_str(), path).ok_or_else(not_found)?;
        let session = self.sessions.authenticate(request).await?;
        if route.access.writes() && !self.is_writable {
            let message = "This console is read-only. Set ringlane.console.writable=true.";
            return Err(ApiError::new(StatusCode::FORBIDDEN, message));
        }
        let scan = route.access.scans().then(|| self.scans.clone());
        if scan.as_ref().is_some_and(|scan| Rc::strong_count(scan) - 1 > CONCURRENT_SCANS_MAX) {
            let message = "Too many searches are running. Try again.";
            return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, message));
        }
        let (query, body) = (Query::of(request.uri()), request.body().clone());
        let client = session.client.clone();
        let schemas = self.registry.clone().map(|it| Lookup::new(it, session, request.clone()));
        let timeout = if request.method() == Method::GET { GET_TIMEOUT } else { TIMEOUT };
        let reply = (route.handler)(Context { client, query, body, schemas });
        let reply = self.sessions.cluster().reactor.timeout(timeout, reply).await;
        let reply = reply.unwrap_or_else(|_| Err(ApiError::late()));
        if reply.as_ref().is_err_and(|error| error.status == StatusCode::UNAUTHORIZED) {
            self.sessions.log_out(request);
        }
        reply
    }

    async fn describe_session(&self, request: &Request) -> Reply {
        let session = match self.sessions.authenticate(request).await {
            Err(LoginError::Required | LoginError::Rejected) => None,
            session => Some(session?),
        };
        let mechanisms = &self.sessions.cluster().mechanisms;
        Ok(Json::of(&json!({
            "is_valid": session.is_some(),
            "user": session.and_then(|session| session.user),
            "is_writable": self.is_writable,
            "takes_password": mechanisms.iter().any(|it| *it != Mechanism::OAuthBearer),
            "takes_token": mechanisms.contains(&Mechanism::OAuthBearer),
        })))
    }

    async fn log_in(&self, request: &Request) -> Reply {
        if !self.sessions.cluster().needs_login() {
            return Err(ApiError::invalid("This cluster does not require a login."));
        }
        let credentials = match serde_json::from_slice(request.body()) {
            Ok(Login::Password { user, password }) => Credentials::Password(user, password),
            Ok(Login::Token { token }) => Credentials::Token(token.trim().to_owned()),
            Err(_) => return Err(ApiError::invalid("Send user and password, or token.")),
        };
        let token = self.sessions.log_in(request, &credentials).await?;
        Ok(Json::of(&json!({ "session": token })))
    }
}

fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "The console has no such page.")
}
