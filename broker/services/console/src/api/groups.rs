//! Groups of all four types, with their lag.

use std::collections::BTreeSet;

use futures_util::stream::{self, StreamExt};
use ringlane_client::groups::{self, Group, Progress, TotalLag, causes, reset};
use ringlane_client::{Client, Error};
use ringlane_http::http::StatusCode;
use serde::Serialize;

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records::Start;

/// A summary takes several requests, so the page asks only for the rows that it shows.
const SUMMARIES_MAX: usize = 50;
const CONCURRENT_SUMMARIES: usize = 8;

#[derive(Serialize)]
struct Description {
    group: Group,
    progress: Vec<Progress>,
    total: TotalLag,
    /// Why it is behind, as `ringlane group describe` says it.
    causes: Vec<String>,
}

#[derive(Serialize)]
struct Summary {
    members: usize,
    topics: Vec<String>,
    #[serde(flatten)]
    total: TotalLag,
}

pub(super) async fn list(context: Context) -> Reply {
    Ok(Json::of(&groups::list(&context.client).await?))
}

async fn look_up(client: &Client, id: &str) -> Result<Option<(Vec<Progress>, Group)>, Error> {
    let Some(group) = groups::describe(client, id).await? else { return Ok(None) };
    Ok(Some((groups::progress(client, &group).await?, group)))
}

pub(super) async fn describe(context: Context) -> Reply {
    let (client, id) = (&context.client, context.text("id")?);
    let (progress, group) = look_up(client, id).await?.ok_or_else(missing)?;
    let causes = causes::lines(id, &progress, &causes::blockers(client, &progress).await);
    Ok(Json::of(&Description { group, total: TotalLag::of(&progress), progress, causes }))
}

/// Responds with a summary or `null` for each id in the body. With a topic in the query, a summary
/// covers only that topic.
pub(super) async fn summaries(context: Context) -> Reply {
    let ids: Vec<String> = context.body()?;
    if ids.len() > SUMMARIES_MAX {
        return Err(ApiError::invalid(format!(
            "A request can list at most {SUMMARIES_MAX} groups."
        )));
    }
    let all = stream::iter(&ids).map(|id| summary(&context, id)).buffered(CONCURRENT_SUMMARIES);
    Ok(Json::of(&all.collect::<Vec<_>>().await))
}

async fn summary(context: &Context, id: &str) -> Option<Summary> {
    let (mut progress, group) = context.part(look_up(&context.client, id)).await.ok()??;
    let mut members = group.members.len();
    if let Some(topic) = context.query.get("topic") {
        progress.retain(|it| it.topic == topic);
        members = progress.iter().flat_map(|it| &it.members).collect::<BTreeSet<_>>().len();
    }
    let total = TotalLag::of(&progress);
    let mut topics: Vec<String> = progress.into_iter().map(|it| it.topic).collect();
    topics.dedup();
    Some(Summary { members, topics, total })
}

pub(super) async fn delete(context: Context) -> Reply {
    context.admin().delete_group(context.text("id")?).await?;
    Ok(Json::done())
}

pub(super) async fn reset(context: Context) -> Reply {
    let (client, id, topic) = (&context.client, context.text("id")?, context.topic().await?);
    let position = context.body::<Start>()?.position()?;
    let partitions = context.partitions(&topic)?;
    let group = groups::describe(client, id).await?.ok_or_else(missing)?;
    if !group.members.is_empty() {
        return Err(ApiError::new(StatusCode::CONFLICT, "The group has members. Stop them first."));
    }
    let offsets = groups::plan_reset(client, &topic.name, &partitions, position).await?;
    let committed = reset::committed(client, id, group.kind).await?;
    let moves = reset::measure(client, &committed, &offsets).await?;
    context.confirm(&reset::consequences(id, &moves))?;
    groups::set_offsets(client, id, group.kind, &offsets).await?;
    Ok(Json::done())
}

fn missing() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "There is no such group.")
}
