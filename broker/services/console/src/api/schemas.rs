//! The subjects of the schema registry, with the caller's permissions.

use ringlane_http::http::{Method, StatusCode};
use ringlane_registry::client::{escape, is_about_invalid_schema};
use ringlane_registry::{Reader, SubjectSummary};
use ringlane_schemas::Incompatibility;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records::Lookup;

const SUBJECTS_MAX: usize = 2000;
const VERSIONS_MAX: usize = 1000;

#[derive(Serialize)]
struct Listing {
    subjects: Vec<SubjectSummary>,
    is_truncated: bool,
}

/// Responds with `null` if this broker has no registry.
pub(super) async fn list(context: Context) -> Reply {
    if context.schemas.is_none() {
        return Ok(Json::of(&()));
    }
    let part = context.query.get("contains").unwrap_or_default();
    let mut subjects = reader(&context).await?.subjects(part, SUBJECTS_MAX + 1).await?;
    let is_truncated = subjects.len() > SUBJECTS_MAX;
    subjects.truncate(SUBJECTS_MAX);
    Ok(Json::of(&Listing { subjects, is_truncated }))
}

pub(super) async fn subject(context: Context) -> Reply {
    let name = context.text("subject")?;
    Ok(Json::of(&reader(&context).await?.subject(name, VERSIONS_MAX).await?))
}

/// Responds with the subject of a topic's keys or values, or with `null` if they have none.
pub(super) async fn of_topic(context: Context) -> Reply {
    let Some(lookup) = &context.schemas else { return Ok(Json::of(&())) };
    let (topic, is_key) = (context.text("topic")?, context.text("part")? == "key");
    Ok(Json::of(&lookup.reader().await?.subject_of(topic, is_key).await?))
}

pub(super) async fn version(context: Context) -> Reply {
    let (name, number) = (context.text("subject")?, context.number("version")?);
    Ok(Json::of(&reader(&context).await?.version(name, number).await?))
}

/// A schema that somebody wants to register.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Candidate {
    schema_type: String,
    text: String,
    /// The name, subject and version of each.
    references: Vec<(String, String, i32)>,
}

/// Posts the candidate in the request's body to the registry.
async fn post_candidate(context: &Context, path: &str) -> Result<Value, ApiError> {
    let Candidate { schema_type, text, references } = context.body()?;
    let references = references.iter().map(
        |(name, subject, version)| json!({ "name": name, "subject": subject, "version": version }),
    );
    let references = Vec::from_iter(references);
    let body = json!({ "schemaType": schema_type, "schema": text, "references": references });
    Ok(lookup(context)?.client().await?.call(Method::POST, path, &body).await?)
}

/// Returns the subject's version that equals the candidate.
async fn version_of_candidate(context: &Context) -> Result<Option<i64>, ApiError> {
    let path = format!("/subjects/{}", escape(context.text("subject")?));
    match post_candidate(context, &path).await {
        Err(error) if error.status == StatusCode::NOT_FOUND => Ok(None),
        found => Ok(found?["version"].as_i64()),
    }
}

/// Responds with the `version` that the candidate already is, or with `is_compatible` and the
/// `reasons` against it.
pub(super) async fn check(context: Context) -> Reply {
    if let Some(version) = version_of_candidate(&context).await? {
        return Ok(Json::of(&json!({ "version": version, "is_compatible": true, "reasons": [] })));
    }
    let subject = escape(context.text("subject")?);
    let path = format!("/compatibility/subjects/{subject}/versions?verbose=true");
    let result = post_candidate(&context, &path).await?;
    let messages = result["messages"].as_array().into_iter().flatten().filter_map(Value::as_str);
    if let Some(invalid) = messages.clone().find(|it| is_about_invalid_schema(it)) {
        return Err(ApiError::invalid(invalid));
    }
    let mut reasons = Vec::from_iter(messages.clone().filter_map(Incompatibility::sentence_of));
    if reasons.is_empty() {
        reasons.extend(messages);
    }
    Ok(Json::of(&json!({ "is_compatible": result["is_compatible"], "reasons": reasons })))
}

/// Responds with the schema's `id` and `version`.
pub(super) async fn register(context: Context) -> Reply {
    let path = format!("/subjects/{}/versions", escape(context.text("subject")?));
    let id = post_candidate(&context, &path).await?["id"].take();
    let version = version_of_candidate(&context).await.ok().flatten();
    Ok(Json::of(&json!({ "id": id, "version": version })))
}

pub(super) async fn set_compatibility(context: Context) -> Reply {
    // Without a subject, the registry would change its global level.
    let subject = Some(context.text("subject")?).filter(|name| !name.is_empty());
    let subject = subject.ok_or_else(|| ApiError::invalid("Name a subject."))?;
    let body = json!({ "compatibility": context.text("level")? });
    let path = format!("/config/{}", escape(subject));
    lookup(&context)?.client().await?.call(Method::PUT, &path, &body).await?;
    Ok(Json::done())
}

async fn reader(context: &Context) -> Result<Reader<'_>, ApiError> {
    Ok(lookup(context)?.reader().await?)
}

fn lookup(context: &Context) -> Result<&Lookup, ApiError> {
    let message = "This broker runs no schema registry. Set ringlane.registry.listener.";
    context.schemas.as_ref().ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, message))
}
