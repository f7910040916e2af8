//! Compiles and compares schemas on a worker thread, one job at a time. No compiled schema outlives
//! its job, so memory does not grow with the requests that wait, and no shard has to free one.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ringlane_reactor::Reactor;
use ringlane_schemas::{Reference, Schema, check_compatibility};

use crate::error::{Error, Result, UNAVAILABLE};
use crate::lock::Lock;
use crate::model::{Content, Definition, Level};
use crate::state::Dependencies;

/// The most text that one schema refers to.
const DEPENDENCY_BYTES_MAX: usize = 8 << 20;
const MESSAGES_MAX: usize = 100;

pub(crate) struct Compiler {
    reactor: Reactor,
    /// TLS handshakes and logins use the same threads, and must get their turn.
    lock: Lock,
}

impl Compiler {
    pub(crate) fn new(reactor: &Reactor) -> Self {
        Self { reactor: reactor.clone(), lock: Lock::default() }
    }

    /// Runs `job` off the shard. A parser that panics fails only its request.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _turn = self.lock.acquire().await;
        let result = self.reactor.compute(|| catch_unwind(AssertUnwindSafe(job)).ok()).await;
        let result = result.map_err(|error| Error::new(UNAVAILABLE, error))?;
        result.unwrap_or_else(|| Err(Error::invalid_schema("its parser failed")))
    }
}

/// Copies the texts of `dependencies`.
pub(crate) fn references(dependencies: &Dependencies) -> Result<Vec<Reference>> {
    let bytes: usize = dependencies.iter().map(|(_, it)| it.definition.text.len()).sum();
    if bytes > DEPENDENCY_BYTES_MAX {
        return Err(Error::invalid_schema("its references exceed 8 MiB"));
    }
    let copy = |(name, content): &(String, Arc<Content>)| Reference {
        name: name.clone(),
        text: content.definition.text.clone(),
    };
    Ok(dependencies.iter().map(copy).collect())
}

pub(crate) fn compile(definition: &Definition, dependencies: &Dependencies) -> Result<Schema> {
    Schema::parse(definition.schema_type, &definition.text, &references(dependencies)?)
        .map_err(Error::invalid_schema)
}

/// Returns why `new` cannot follow version `number` at `level`.
pub(crate) fn check(level: Level, new: &Schema, number: i32, old: Result<Schema>) -> Vec<String> {
    let old = match old {
        Ok(old) => old,
        Err(error) => return vec![format!("Version {number} cannot be compared: {error}")],
    };
    let directions = [
        (level.is_backward(), new, &old, format!("the new schema cannot read version {number}")),
        (level.is_forward(), &old, new, format!("version {number} cannot read the new schema")),
    ];
    let mut messages = Vec::new();
    for (_, reader, writer, summary) in directions.into_iter().filter(|it| it.0) {
        let reasons = check_compatibility(reader, writer).into_iter().take(MESSAGES_MAX);
        messages.extend(reasons.map(|reason| format!("{reason} ({level}: {summary})")));
    }
    messages
}
