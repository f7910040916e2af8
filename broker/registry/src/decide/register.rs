//! Finds a schema among the versions of a subject, or makes it the next version.
//!
//! Compiling takes long and happens elsewhere. A decision that lacks a compiler's result names the
//! work, and is asked again afterwards with whatever the state is by then.

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlane_schemas::framing::SchemaId;

use super::{Decision, require_writable};
use crate::error::{Error, NOT_PERMITTED, Result};
use crate::guid::Guid;
use crate::model::{self, Config, Content, Digest, Level, Mode, Version};
use crate::records::Change;
use crate::state::{Dependencies, State};

/// A compiled schema from a request.
pub(crate) struct Candidate {
    /// With its normal form, and without metadata and rules.
    pub(crate) content: Arc<Content>,
    /// What it was compiled with.
    pub(crate) dependencies: Dependencies,
    /// `None` matches any metadata, and inherits that of the latest version.
    pub(crate) metadata: Option<serde_json::Value>,
    /// Like `metadata`.
    pub(crate) rule_set: Option<serde_json::Value>,
    pub(crate) id: Option<i32>,
    pub(crate) version: Option<i32>,
    pub(crate) guid: Option<Guid>,
    /// The schemas that it has passed the check against, and at which level.
    pub(crate) passed: (Level, BTreeSet<Digest>),
}

/// What came of a decision.
#[derive(Debug)]
pub(crate) enum Step {
    /// The subject has the schema as this version.
    Found(i32, Version),
    /// The subject has it as this version once the records are committed.
    Added(i32, Version),
    /// The normal forms of these schemas are needed.
    Normalize(Vec<Arc<Content>>),
    /// The candidate must be checked against these versions.
    Check(Level, Vec<(i32, Arc<Content>)>),
}

/// Looks for the newest version with the candidate's text, else for one that is spelled otherwise.
pub(crate) fn find(
    state: &State,
    subject: &str,
    candidate: &Candidate,
    with_deleted: bool,
) -> Option<Step> {
    let wanted = [&candidate.metadata, &candidate.rule_set];
    let wanted = wanted.map(|given| given.clone().map(model::canonical));
    let own = &candidate.content;
    let is_comparable = |(_, version): &(i32, &Version)| {
        let other = &version.content.definition;
        let mut extras = wanted.iter().zip([&other.metadata, &other.rule_set]);
        other.schema_type == own.definition.schema_type
            && extras.all(|(wanted, stored)| wanted.as_ref().is_none_or(|it| it == stored))
    };
    let versions = || state.versions(subject, with_deleted).rev().filter(is_comparable);
    let found = |(number, version): (i32, &Version)| Step::Found(number, version.clone());
    let is_exact = |other: &Content| {
        let (own, other) = (&own.definition, &other.definition);
        own.text == other.text && own.references == other.references
    };
    if let Some(exact) = versions().find(|(_, version)| is_exact(&version.content)) {
        return Some(found(exact));
    }
    let unknown = versions().map(|it| &it.1.content).filter(|it| it.normal_form.get().is_none());
    let unknown: Vec<_> = unknown.cloned().collect();
    if !unknown.is_empty() {
        return Some(Step::Normalize(unknown));
    }
    versions().find(|(_, version)| version.content.normal_form == own.normal_form).map(found)
}

/// Returns the versions that the candidate must be compatible with, newest first.
pub(crate) fn predecessors(
    state: &State,
    subject: &str,
    candidate: &Candidate,
    config: &Config,
) -> Vec<(i32, Arc<Content>)> {
    let versions = || state.versions(subject, false).rev();
    let inherited = versions().next().and_then(|it| it.1.content.definition.metadata.as_ref());
    let metadata = candidate.metadata.as_ref().or(inherited);
    let is_in_group = |(_, version): &(i32, &Version)| {
        config.compatibility_group.as_deref().is_none_or(|name| {
            let own = metadata.and_then(|it| it["properties"][name].as_str());
            version.content.definition.property(name) == own
        })
    };
    let depth = config.compatibility_level.map_or(0, Level::depth);
    let chosen = versions().filter(is_in_group).take(depth);
    chosen.map(|(number, version)| (number, version.content.clone())).collect()
}

pub(crate) fn register(
    state: &State,
    subject: &str,
    candidate: &Candidate,
    defaults: &Config,
    now_ms: i64,
) -> Decision<Step> {
    if state.mode(Some(subject)) == Mode::Import {
        return import(state, subject, candidate, now_ms);
    }
    match find(state, subject, candidate, false) {
        Some(Step::Found(number, version))
            if candidate.id.is_some_and(|id| id != version.id)
                || candidate.version.is_some_and(|wanted| wanted != number) => {}
        Some(step) => return Ok((step, Vec::new())),
        None => {}
    }
    require_writable(state, Some(subject))?;
    if candidate.id.is_some() {
        return Err(Error::new(NOT_PERMITTED, format!("Subject {subject} is not in import mode")));
    }
    let number = next_version(state, subject)?;
    if candidate.version.is_some_and(|wanted| wanted != number) {
        return Err(Error::invalid_schema("Version is not one more than previous version"));
    }
    let config = state.config(Some(subject), defaults);
    if let Some(name) = config.unsupported.keys().next() {
        return Err(Error::unsupported(format!(
            "the config {name}, which is in force for {subject}. Delete that config"
        )));
    }
    let level = config.compatibility_level.unwrap_or(Level::None);
    let mut unchecked = predecessors(state, subject, candidate, &config);
    let (passed_level, passed) = &candidate.passed;
    unchecked.retain(|(_, old)| *passed_level != level || !passed.contains(&old.digest));
    if !unchecked.is_empty() {
        return Ok((Step::Check(level, unchecked), Vec::new()));
    }
    let latest = state.versions(subject, false).next_back();
    let content = complete(state, candidate, latest.map(|(_, it)| &*it.content));
    let exhausted = || Error::new(NOT_PERMITTED, "All schema ids are used up.");
    let id = state.id_of(content.digest).or(state.max_id.checked_add(1)).ok_or_else(exhausted)?;
    add(state, subject, candidate, (number, id, content), now_ms)
}

/// Takes the id and the version from the request, and checks no compatibility.
fn import(state: &State, subject: &str, candidate: &Candidate, now_ms: i64) -> Decision<Step> {
    let refuse = |message| Err(Error::new(NOT_PERMITTED, message));
    let mut content = complete(state, candidate, None);
    let is_same = |(number, version): &(i32, &Version)| {
        version.content.digest == content.digest
            && candidate.id.is_none_or(|id| id == version.id)
            && candidate.version.is_none_or(|wanted| wanted == *number)
    };
    if let Some((number, version)) = state.versions(subject, false).rfind(is_same) {
        return Ok((Step::Found(number, version.clone()), Vec::new()));
    }
    let Some(id) = candidate.id else {
        // A serializer may spell an imported schema otherwise.
        return match find(state, subject, candidate, false) {
            Some(step) if candidate.version.is_none() => Ok((step, Vec::new())),
            _ => refuse(format!("Subject {subject} is in import mode, so a schema needs an id")),
        };
    };
    if state.owner_of(id).is_some_and(|owner| owner != content.digest) {
        return refuse(format!(
            "Overwrite new schema with id {id} is not permitted: another schema has or had that id"
        ));
    }
    if let Some(guid) = candidate.guid {
        let is_other = |other: i32| state.owner_of(other) != Some(content.digest);
        if state.ids(SchemaId::Guid(guid.0)).into_iter().any(is_other) {
            return refuse(format!("Another schema has the GUID {guid}"));
        }
        if state.schema(id).is_some_and(|known| known.guid != guid) {
            return refuse(format!("The schema with id {id} has another GUID"));
        }
        content = Content::new(content.definition.clone(), Some(guid));
    }
    let number = candidate.version.map_or_else(|| next_version(state, subject), Ok)?;
    if state.version(subject, Some(number), true).is_ok_and(|(_, version)| version.id != id) {
        return refuse(format!("Version {number} of subject {subject} has another schema"));
    }
    add(state, subject, candidate, (number, id, content), now_ms)
}

fn next_version(state: &State, subject: &str) -> Result<i32> {
    let last = state.versions(subject, true).next_back().map_or(0, |(number, _)| number);
    last.checked_add(1).ok_or_else(|| Error::new(NOT_PERMITTED, "All versions are used up."))
}

/// Adds the metadata, the rules, and a GUID that no other schema has.
fn complete(state: &State, candidate: &Candidate, latest: Option<&Content>) -> Arc<Content> {
    let (mut definition, latest) =
        (candidate.content.definition.clone(), latest.map(|it| &it.definition));
    definition.metadata = candidate.metadata.clone().or_else(|| latest?.metadata.clone());
    definition.rule_set = candidate.rule_set.clone().or_else(|| latest?.rule_set.clone());
    let content = Content::new(definition, None);
    if let Some(known) = state.id_of(content.digest).and_then(|id| state.schema(id)) {
        return known.clone();
    }
    // The same text can be both Avro and JSON Schema, and the MD5 does not cover the type.
    if state.ids(SchemaId::Guid(content.guid.0)).is_empty() {
        return content;
    }
    let guid = Guid(*content.digest.first_chunk().expect("32 bytes"));
    Content::new(content.definition.clone(), Some(guid))
}

fn add(
    state: &State,
    subject: &str,
    candidate: &Candidate,
    (number, id, content): (i32, i32, Arc<Content>),
    now_ms: i64,
) -> Decision<Step> {
    // A reference may have been deleted, or even replaced, since the candidate was compiled.
    let references = &content.definition.references;
    let is_import = state.mode(Some(subject)) == Mode::Import;
    references.iter().try_for_each(|it| state.referenced(it, is_import).map(drop))?;
    let digests = |all: &Dependencies| all.iter().map(|it| it.1.digest).collect::<Vec<_>>();
    if digests(&state.resolve(references)?) != digests(&candidate.dependencies) {
        return Err(Error::invalid_schema("a referenced version was replaced meanwhile"));
    }
    let version = Version { id, content, is_deleted: false, timestamp_ms: Some(now_ms) };
    let change = Change::Schema(subject.to_owned(), number, version.clone());
    Ok((Step::Added(number, version), vec![change]))
}
