//! Subjects and their versions for another HTTP service of this broker, such as the console.

use std::ops::ControlFlow;

use ringlane_http::{Query, Request};
use ringlane_service::Session;
use serde::Serialize;

use super::Registry;
use super::context::{Context, Named};
use crate::access::Action;
use crate::error::Result;
use crate::model::{Level, Version};
use crate::subject::{self, ANY_CONTEXT, DEFAULT_CONTEXT};

/// Reads the registry with the permissions of one caller. It omits what is soft-deleted, and its
/// subjects are qualified, as in `:.prod:orders-value`.
pub struct Reader<'a>(Context<'a>);

/// A subject in a list.
#[derive(Debug, Serialize)]
pub struct SubjectSummary {
    /// Its name.
    pub subject: String,
    /// Its latest version.
    pub latest: VersionSummary,
}

/// A version in a list.
#[derive(Debug, Serialize)]
pub struct VersionSummary {
    /// Its number.
    pub version: i32,
    /// The id of its schema.
    pub id: i32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    pub schema_type: &'static str,
    /// When it was registered, if that is known.
    pub timestamp_ms: Option<i64>,
}

/// A subject with its versions.
#[derive(Debug, Serialize)]
pub struct SubjectDescription {
    /// The level in force.
    pub compatibility: Option<Level>,
    /// How many versions it has.
    pub version_count: usize,
    /// The latest of them, the newest first.
    pub versions: Vec<VersionSummary>,
}

/// What a version defines.
#[derive(Debug, Serialize)]
pub struct VersionDescription {
    /// The schema.
    pub text: String,
    /// The name, subject and version of each reference.
    pub references: Vec<(String, String, i32)>,
    /// The metadata of its data contract, as JSON.
    pub metadata: Option<String>,
    /// The rules of its data contract, as JSON.
    pub rule_set: Option<String>,
}

impl Registry {
    /// Returns a reader for the sender of `request`.
    ///
    /// # Errors
    /// The broker does not say who that is.
    pub async fn reader<'a>(
        &'a self,
        session: &Session,
        request: &'a Request,
    ) -> Result<Reader<'a>> {
        let (caller, query) = (self.caller(Some(session), request).await?, Query::default());
        Ok(Reader(Context { registry: self, caller, request, query, prefix: None }))
    }
}

impl Reader<'_> {
    /// Returns the first `count_max` readable subjects whose names contain `part`, ignoring case.
    ///
    /// # Errors
    /// As `GET /subjects`.
    pub async fn subjects(&self, part: &str, count_max: usize) -> Result<Vec<SubjectSummary>> {
        let (part, mut found) = (part.to_lowercase(), Vec::new());
        let scan = self.0.scan(ANY_CONTEXT, |subject, versions| {
            if found.len() >= count_max {
                return ControlFlow::Break(());
            }
            if let Some((number, version)) = versions.iter().rfind(|(_, it)| !it.is_deleted)
                && subject.to_lowercase().contains(&part)
            {
                let latest = summary((*number, version));
                found.push(SubjectSummary { subject: subject.to_string(), latest });
            }
            ControlFlow::Continue(())
        });
        scan.await?;
        Ok(found)
    }

    /// Returns a subject with at most `count_max` of its versions.
    ///
    /// # Errors
    /// As `GET /subjects/SUBJECT/versions`.
    pub async fn subject(&self, name: &str, count_max: usize) -> Result<SubjectDescription> {
        let subject = self.begin(name).await?;
        self.0.with(|state| {
            state.version(&subject, None, false)?;
            let config = state.settings.config(Some(&subject), &self.0.registry.defaults);
            let newest = state.versions(&subject, false).rev().take(count_max);
            Ok(SubjectDescription {
                compatibility: config.compatibility_level,
                version_count: state.versions(&subject, false).count(),
                versions: newest.map(summary).collect(),
            })
        })
    }

    /// Returns one version of a subject.
    ///
    /// # Errors
    /// As `GET /subjects/SUBJECT/versions/VERSION`.
    pub async fn version(&self, name: &str, number: i32) -> Result<VersionDescription> {
        let subject = self.begin(name).await?;
        self.0.with(|state| {
            let definition = &state.version(&subject, Some(number), false)?.1.content.definition;
            let references = definition.references.iter();
            Ok(VersionDescription {
                text: definition.text.clone(),
                references: references
                    .map(|it| (it.name.clone(), it.target(&definition.context), it.version))
                    .collect(),
                metadata: definition.metadata.as_ref().map(ToString::to_string),
                rule_set: definition.rule_set.as_ref().map(ToString::to_string),
            })
        })
    }

    /// Returns the subject that serializers use by default for the keys or the values of `topic`,
    /// in that topic's context. Returns `None` if it has no version.
    ///
    /// # Errors
    /// As `GET /subjects/SUBJECT/versions/latest`.
    pub async fn subject_of(&self, topic: &str, is_key: bool) -> Result<Option<SubjectSummary>> {
        let name = format!("{topic}-{}", if is_key { "key" } else { "value" });
        let home = self.0.registry.access.context_of(topic);
        let subject = subject::checked(home.as_deref().unwrap_or(DEFAULT_CONTEXT), &name)?;
        self.0.registry.store.sync().await?;
        let subject = self.0.subjects(&Named { subject, is_open: home.is_none() }, false).remove(0);
        self.0.require(Action::Read, Some(&subject))?;
        let latest = self.0.with(|state| state.versions(&subject, false).next_back().map(summary));
        Ok(latest.map(|latest| SubjectSummary { subject, latest }))
    }

    /// Returns the qualified subject, if the caller may read it.
    async fn begin(&self, name: &str) -> Result<String> {
        let subject = subject::checked(DEFAULT_CONTEXT, name)?;
        self.0.begin(Action::Read, Some(&subject)).await?;
        Ok(subject)
    }
}

fn summary((number, version): (i32, &Version)) -> VersionSummary {
    VersionSummary {
        version: number,
        id: version.id,
        schema_type: version.content.definition.schema_type.as_str(),
        timestamp_ms: version.timestamp_ms,
    }
}
