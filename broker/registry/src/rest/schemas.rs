//! `/schemas`: by id, by GUID, and all of them.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use ringlane_schemas::framing::SchemaId;
use serde_json::{Value, json};

use super::context::{Body, Context};
use super::render;
use crate::access::Action;
use crate::error::{self, Error, Result};
use crate::guid::Guid;
use crate::model::{self, Content};
use crate::state::State;

/// As in Confluent's registry.
const LIST_LENGTH_MAX: usize = 1000;
const LIST_BYTES_MAX: usize = 32 << 20;

fn not_found(name: impl std::fmt::Display) -> Error {
    Error::new(error::NO_SCHEMA, format!("Schema {:.100} not found", name.to_string()))
}

/// Returns a schema if the caller may read one of its subjects.
pub(super) async fn find(context: &Context<'_>, name: SchemaId) -> Result<(i32, Arc<Content>)> {
    let readable = |state: &State| {
        let may_read = |id: &i32| state.uses_of(*id).any(|(subject, ..)| context.may_read(subject));
        let id = state.ids(name).into_iter().find(may_read)?;
        Some((id, state.schema(id)?.clone()))
    };
    if context.with(readable).is_some() {
        context.registry.store.refresh().await;
        if let Some(found) = context.with(readable) {
            return Ok(found);
        }
    }
    context.registry.store.sync().await?;
    context.with(|state| {
        if let Some(found) = readable(state) {
            return Ok(found);
        }
        let first_use = state.ids(name).first().and_then(|id| state.uses_of(*id).next());
        if let Some((subject, ..)) = first_use {
            // The message leaves the subject out, because the caller may not list it.
            context.registry.access.deny(&context.caller, Action::Read, Some(subject));
            let principal = &context.caller.principal;
            let message = format!("{principal} may not read any subject of this schema.");
            return Err(Error::new(error::FORBIDDEN, message));
        }
        Err(match name {
            SchemaId::Id(id) => not_found(id),
            SchemaId::Guid(guid) => not_found(Guid(guid)),
        })
    })
}

/// `GET /schemas/KIND/ID[/PART]`
pub(super) async fn get(
    context: &Context<'_>,
    kind: &str,
    id: &str,
    part: Option<&str>,
) -> Result<Body> {
    let name = match kind {
        "ids" => id.parse().map(SchemaId::Id).ok(),
        _ => id.parse::<Guid>().map(|guid| SchemaId::Guid(guid.0)).ok(),
    };
    let name = name.ok_or_else(|| not_found(id))?;
    // This parameter only selects the context.
    let subject = context.query.get("subject").unwrap_or_default();
    model::in_default_context(subject).ok_or_else(|| Error::unsupported("contexts"))?;
    if !matches!(part, None | Some("schema")) {
        context.registry.store.sync().await?;
    }
    let (id, content) = find(context, name).await?;
    let uses = |state: &State| {
        let is_listed = |(subject, _, is_deleted): &(&str, i32, bool)| {
            (!is_deleted || context.flag("deleted")) && context.may_read(subject)
        };
        let uses = state.uses_of(id).filter(is_listed);
        uses.map(|(subject, version, _)| (subject.to_owned(), version)).collect::<BTreeSet<_>>()
    };
    match (kind, part) {
        (_, None) => {
            let mut object = render::schema(&content, render::text(context, &content).await?);
            if context.flag("fetchMaxId") {
                object["maxId"] = context.with(|state| state.max_id).into();
            }
            Ok(object.into())
        }
        ("ids", Some("schema")) => Ok(Body(render::text(context, &content).await?)),
        ("ids", Some("subjects")) => {
            let subjects: BTreeSet<_> = context.with(uses).into_iter().map(|it| it.0).collect();
            context.page(subjects.into_iter())
        }
        ("ids", Some("versions")) => {
            let row = |(subject, version)| json!({ "subject": subject, "version": version });
            context.page(context.with(uses).into_iter().map(row))
        }
        ("guids", Some("ids")) => {
            let ids = context.with(|state| state.ids(name)).into_iter();
            context.page(ids.map(|id| json!({ "context": ".", "id": id })))
        }
        _ => Err(super::no_route()),
    }
}

/// `GET /schemas`
pub(super) async fn list(context: &Context<'_>) -> Result<Body> {
    context.refuse(&["aliases", "ruleType"])?;
    let ((mut offset, limit), mut rows) = (context.window()?, Vec::new());
    let (limit, with_deleted) = (limit.min(LIST_LENGTH_MAX), context.flag("deleted"));
    let count = if context.flag("latestOnly") { 1 } else { usize::MAX };
    let scan = context.scan(|subject, versions| {
        let listed = versions.iter().filter(|(_, it)| with_deleted || !it.is_deleted);
        for (number, version) in listed.rev().take(count).collect::<Vec<_>>().into_iter().rev() {
            if rows.len() == limit {
                return ControlFlow::Break(());
            }
            match offset.checked_sub(1) {
                Some(rest) => offset = rest,
                None => rows.push((subject.clone(), *number, version.clone())),
            }
        }
        ControlFlow::Continue(())
    });
    scan.await?;
    let render = move || {
        let mut body = String::from("[");
        for (index, (subject, number, version)) in rows.iter().enumerate() {
            let text = version.content.definition.text.clone();
            let row: Value = render::version(subject, *number, version, text);
            body += if index == 0 { "" } else { "," };
            body += &row.to_string();
            if body.len() > LIST_BYTES_MAX {
                let message = format!("The response would exceed 32 MiB. Set limit={index}.");
                return Err(Error::new(error::UNPROCESSABLE, message));
            }
        }
        Ok(Body(body + "]"))
    };
    context.registry.compiler.run(render).await
}
