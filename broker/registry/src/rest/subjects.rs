//! `/subjects`: lists, reads and deletes subjects and their versions.

use std::ops::ControlFlow;

use serde_json::json;

use super::context::{Body, Context, version_number};
use super::render;
use crate::access::Action;
use crate::decide::delete;
use crate::error::{self, Error, Result};
use crate::model::Version;
use crate::state::State;

/// `GET /subjects`
pub(super) async fn list(context: &Context<'_>) -> Result<Body> {
    let (with_deleted, only_deleted) = (context.flag("deleted"), context.flag("deletedOnly"));
    let ((mut offset, mut limit), mut body) = (context.window()?, String::from("["));
    let scan = context.scan(|subject, versions| {
        let is_live = versions.values().rev().any(|version| !version.is_deleted);
        let is_listed = if only_deleted { !is_live } else { is_live || with_deleted };
        if is_listed && offset > 0 {
            offset -= 1;
        } else if is_listed && limit > 0 {
            limit -= 1;
            body += if body.len() == 1 { "" } else { "," };
            body += &json!(&**subject).to_string();
        }
        if limit == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    scan.await?;
    Ok(Body(body + "]"))
}

/// `GET /subjects/SUBJECT/versions`
pub(super) async fn versions(context: &Context<'_>, subject: &str) -> Result<Body> {
    context.begin(Action::Read, Some(subject)).await?;
    let only_deleted = context.flag("deletedOnly");
    let with_deleted = only_deleted || context.flag("deleted");
    let sign =
        |it: &Version| if it.is_deleted && context.flag("deletedAsNegative") { -1 } else { 1 };
    context.with(|state| {
        state.version(subject, None, with_deleted)?;
        let listed =
            state.versions(subject, with_deleted).filter(|it| !only_deleted || it.1.is_deleted);
        context.page(listed.map(|(number, version)| number.saturating_mul(sign(version))))
    })
}

/// `GET /subjects/SUBJECT/versions/VERSION[/schema]`
pub(super) async fn get(
    context: &Context<'_>,
    subject: &str,
    version: &str,
    is_text_only: bool,
) -> Result<Body> {
    let number = version_number(version)?;
    context.require(Action::Read, Some(subject))?;
    let find = |state: &State| {
        let found = state.version(subject, number, context.flag("deleted"));
        found.map(|(number, version)| (number, version.clone()))
    };
    // Deserializers fetch references by number, and must get them while the topic has no leader.
    let is_known = || number.is_some() && context.with(find).is_ok();
    if is_known() {
        context.registry.store.refresh().await;
    }
    if !is_known() {
        context.registry.store.sync().await?;
    }
    let found = context.with(find)?;
    if is_text_only {
        return Ok(Body(render::text(context, &found.1.content).await?));
    }
    render::respond(context, subject, found).await
}

/// `GET /subjects/SUBJECT/metadata?key=KEY&value=VALUE`
pub(super) async fn with_metadata(context: &Context<'_>, subject: &str) -> Result<Body> {
    context.begin(Action::Read, Some(subject)).await?;
    let all = |wanted| context.query.iter().filter(move |it| it.0 == wanted).map(|it| it.1);
    let properties: Vec<_> = all("key").zip(all("value")).collect();
    let found = context.with(|state| {
        state.version(subject, None, context.flag("deleted"))?;
        let found = state.versions(subject, context.flag("deleted")).rfind(|(_, version)| {
            let definition = &version.content.definition;
            properties.iter().all(|(key, value)| definition.property(key) == Some(*value))
        });
        let found = found.map(|(number, version)| (number, version.clone()));
        found.ok_or_else(|| Error::new(error::NO_SCHEMA, "Schema not found"))
    })?;
    render::respond(context, subject, found).await
}

/// `GET /subjects/SUBJECT/versions/VERSION/referencedby`
pub(super) async fn referenced_by(
    context: &Context<'_>,
    subject: &str,
    version: &str,
) -> Result<Body> {
    let number = version_number(version)?;
    context.begin(Action::Read, Some(subject)).await?;
    context.with(|state| {
        let (number, _) = state.version(subject, number, number.is_some())?;
        let is_live = |id: &i32| state.uses_of(*id).any(|(.., is_deleted)| !is_deleted);
        context.page(state.referrers(subject, number).filter(is_live))
    })
}

/// `DELETE /subjects/SUBJECT[/versions/VERSION]`
pub(super) async fn delete(
    context: &Context<'_>,
    subject: &str,
    version: Option<&str>,
) -> Result<Body> {
    let (number, is_permanent) =
        (version.map(version_number).transpose()?, context.flag("permanent"));
    context.begin(Action::Delete, Some(subject)).await?;
    let decide = |state: &State| match number {
        Some(number) => {
            delete::version(state, subject, number, is_permanent).map(|it| (json!(it.0), it.1))
        }
        None => delete::subject(state, subject, is_permanent).map(|it| (json!(it.0), it.1)),
    };
    context.audited(Some(subject), context.registry.store.write(decide).await)
}
