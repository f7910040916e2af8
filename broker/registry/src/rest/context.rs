//! What every handler needs: its parameters, its caller's permissions, and the state.

use std::ops::ControlFlow;
use std::sync::Arc;

use ringlane_http::{Query, Request};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Registry;
use crate::access::{Action, Caller};
use crate::error::{self, Error, Result};
use crate::model;
use crate::state::{State, Versions};

/// Other tasks run after so many subjects of a listing.
const SUBJECTS_AT_ONCE: usize = 500;

/// The body of a successful response.
pub(super) struct Body(pub(super) String);

pub(super) struct Context<'a> {
    pub(super) registry: &'a Registry,
    pub(super) caller: Caller,
    pub(super) request: &'a Request,
    pub(super) query: Query,
}

impl Context<'_> {
    pub(super) fn may_read(&self, subject: &str) -> bool {
        self.registry.access.is_allowed(&self.caller, Action::Read, Some(subject))
    }

    pub(super) fn require(&self, action: Action, subject: Option<&str>) -> Result<()> {
        let (access, caller) = (&self.registry.access, &self.caller);
        if access.is_allowed(caller, action, subject) {
            return Ok(());
        }
        let missing = access.deny(caller, action, subject);
        Err(Error::new(error::FORBIDDEN, format!("{} needs {missing}.", caller.principal)))
    }

    /// Checks the permission, and waits for all earlier writes.
    pub(super) async fn begin(&self, action: Action, subject: Option<&str>) -> Result<()> {
        self.require(action, subject)?;
        self.registry.store.sync().await
    }

    pub(super) fn with<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        self.registry.store.with(look)
    }

    /// Records the result of a change in the audit log.
    pub(super) fn audit(&self, subject: Option<&str>, result: std::result::Result<Value, &Error>) {
        let request = format!("{} {}", self.request.method(), self.request.uri());
        let details = match &result {
            Ok(value) => json!({ "request": request, "result": value }),
            Err(error) => json!({ "request": request, "error_code": error.code }),
        };
        self.registry.access.audit(&self.caller, subject, result.is_ok(), details);
    }

    /// Audits a change, and makes its result the response.
    pub(super) fn audited(&self, subject: Option<&str>, result: Result<Value>) -> Result<Body> {
        self.audit(subject, result.as_ref().cloned());
        result.map(Body::from)
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.query.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Refuses a request that uses one of these parameters.
    pub(super) fn refuse(&self, names: &[&str]) -> Result<()> {
        let is_off = |value: &str| value.is_empty() || value.eq_ignore_ascii_case("false");
        let used = self.query.iter().find(|(name, value)| names.contains(name) && !is_off(value));
        used.map_or(Ok(()), |(name, _)| Err(Error::unsupported(format!("the parameter {name}"))))
    }

    /// Returns the parameters `offset` and `limit`.
    pub(super) fn window(&self) -> Result<(usize, usize)> {
        let number = |name| {
            let parsed = self.query.get(name).unwrap_or("-1").parse::<i64>();
            let invalid = |_| Error::new(error::BAD_REQUEST, format!("{name} must be a number."));
            parsed.map(|number| usize::try_from(number).ok()).map_err(invalid)
        };
        Ok((number("offset")?.unwrap_or(0), number("limit")?.unwrap_or(usize::MAX)))
    }

    /// Returns the items that `offset` and `limit` select.
    pub(super) fn page<T: Into<Value>>(&self, items: impl Iterator<Item = T>) -> Result<Body> {
        let (offset, limit) = self.window()?;
        Ok(items.skip(offset).take(limit).collect::<Value>().into())
    }

    /// Parses the request's body off the shard. Parsed JSON can be 100 times as large as its text,
    /// so `reduce` checks it in the same job, and only its result waits with other requests.
    pub(super) async fn body<T: DeserializeOwned + 'static, U: Send + 'static>(
        &self,
        reduce: fn(T) -> Result<U>,
    ) -> Result<U> {
        let body = self.request.body().clone();
        let parse = move || {
            serde_json::from_slice(&body).map_err(|cause| {
                let is_json = cause.is_data() || body.is_empty();
                let code = if is_json { error::UNPROCESSABLE } else { error::BAD_REQUEST };
                Error::new(code, format!("Invalid request body: {:.200}", cause.to_string()))
            })
        };
        self.registry.compiler.run(move || reduce(parse()?)).await
    }

    /// Visits the subjects that begin with `subjectPrefix` and that the caller may read, in order.
    pub(super) async fn scan(
        &self,
        mut visit: impl FnMut(&Arc<str>, &Versions) -> ControlFlow<()>,
    ) -> Result<()> {
        let prefix = self.query.get("subjectPrefix").unwrap_or_default();
        let prefix = prefix.strip_prefix(":*:").or(model::in_default_context(prefix));
        let prefix = prefix.ok_or_else(|| Error::unsupported("contexts"))?;
        self.registry.store.sync().await?;
        let mut next = Some(Arc::<str>::from(prefix));
        while let Some(first) = next {
            next = self.with(|state| {
                let mut rest =
                    state.subjects_from(&first).take_while(|it| it.0.starts_with(prefix));
                let mut some =
                    rest.by_ref().take(SUBJECTS_AT_ONCE).filter(|it| self.may_read(it.0));
                some.try_for_each(|(name, versions)| visit(name, versions)).continue_value()?;
                rest.next().map(|(name, _)| name.clone())
            });
            self.registry.sessions.cluster().reactor.yield_now().await;
        }
        Ok(())
    }
}

/// Parses a version in a path. `None` is the latest.
pub(super) fn version_number(text: &str) -> Result<Option<i32>> {
    match text.trim().parse() {
        Ok(number @ 1..) => Ok(Some(number)),
        Ok(-1) => Ok(None),
        _ if text.trim().eq_ignore_ascii_case("latest") => Ok(None),
        _ => Err(Error::new(
            error::INVALID_VERSION,
            format!(
                "The specified version '{text:.100}' is not a valid version id. Allowed values are \
                 between [1, 2^31-1] and the string \"latest\""
            ),
        )),
    }
}
