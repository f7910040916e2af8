//! Compiles and compares schemas on a worker thread, one job at a time. No compiled schema outlives
//! its job, so memory does not grow with the requests that wait, and no shard has to free one.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ringlane_reactor::{Reactor, Semaphore};
use ringlane_schemas::{Policy, Reference, Schema, check_compatibility};

use crate::error::{Error, Result, UNAVAILABLE};
use crate::model::{Content, Definition, Level, NormalForm};
use crate::state::Dependencies;

/// The most text that one schema refers to.
const DEPENDENCY_BYTES_MAX: usize = 8 << 20;
const MESSAGES_MAX: usize = 100;

/// How a new version is compared with earlier ones.
pub(crate) type Standard = (Level, Policy);

pub(crate) struct Compiler {
    reactor: Reactor,
    /// TLS handshakes and logins use the same threads, and must get their turn.
    lock: Semaphore,
}

impl Compiler {
    pub(crate) fn new(reactor: &Reactor) -> Self {
        Self { reactor: reactor.clone(), lock: Semaphore::default() }
    }

    /// Runs `job` off the shard. A parser that panics fails only its request.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _turn = self.lock.acquire().await;
        let result = self.reactor.compute(|| catch_unwind(AssertUnwindSafe(job)).ok()).await;
        let result = result.map_err(|error| Error::new(UNAVAILABLE, error))?;
        result.unwrap_or_else(|| Err(Error::invalid_schema("the schema parser failed")))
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

pub(crate) fn normal_form(definition: &Definition, schema: &Schema) -> NormalForm {
    let whole = (!definition.references.is_empty()).then(|| schema.self_contained()).flatten();
    let whole = whole.as_deref().unwrap_or(schema.normalized());
    definition.normal_form(schema.normalized(), whole, schema.numbering())
}

/// Returns why `new` cannot follow version `number`.
pub(crate) fn check(
    (level, policy): Standard,
    new: &Schema,
    number: i32,
    old: Result<Schema>,
) -> Vec<String> {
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
        let reasons = check_compatibility(reader, writer, policy).into_iter().take(MESSAGES_MAX);
        messages.extend(reasons.map(|reason| format!("{reason} ({level}: {summary})")));
    }
    messages
}
