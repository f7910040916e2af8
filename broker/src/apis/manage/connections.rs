//! Lists and closes the connections of this broker's clients.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_client::open_connections::{
    CloseConnections, Filter, ListConnections, OpenConnection,
};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::Failure;
use crate::apis::{Peer, Request};
use crate::shard::clients::activity::Activity;
use crate::shard::{NODE_CLIENT_ID, Shard};

/// A filter, as every shard applies it.
struct Selection {
    filter: Filter,
    topic: Option<TopicId>,
    /// The caller's connection, which must live to get the response.
    own: SocketAddr,
    closes: bool,
}

pub(super) async fn list(
    request: &Request,
    call: ListConnections,
) -> Result<Vec<OpenConnection>, Failure> {
    select(request, call.0, false).await
}

pub(super) async fn close(
    request: &Request,
    call: CloseConnections,
) -> Result<Vec<OpenConnection>, Failure> {
    if call.0 == Filter::default() {
        return Err((ErrorCode::INVALID_REQUEST, "Name the connections to close.".to_owned()));
    }
    let closed = select(request, call.0.clone(), true).await?;
    let details = || json!({ "close_connections": call.0, "count": closed.len() });
    request.audit(Resource::CLUSTER, ErrorCode::NONE, details);
    Ok(closed)
}

async fn select(
    request: &Request,
    filter: Filter,
    closes: bool,
) -> Result<Vec<OpenConnection>, Failure> {
    let shard = &request.shard;
    let topics = filter.topic.iter().map(|name| Resource::topic(name));
    for resource in
        topics.chain(filter.transactional_id.iter().map(|id| Resource::transactional_id(id)))
    {
        let text = || format!("This request needs Describe on {:.249}.", resource.name);
        request.require(Operation::Describe, resource).map_err(|code| (code, text()))?;
    }
    let image = shard.image.current();
    let topic = filter.topic.as_ref().map(|name| {
        let unknown =
            (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, format!("{name:.249} does not exist."));
        image.topic(name).map(|topic| topic.id).ok_or(unknown)
    });
    let (topic, own) = (topic.transpose()?, request.peer.address);
    let selection = Arc::new(Selection { filter, topic, own, closes });
    let on_shard = move |shard: &Rc<Shard>| select_on(shard.clone(), selection.clone());
    let mut all = Vec::new();
    for mut row in shard.router.call_all(shard, on_shard).await.into_iter().flatten() {
        let may_describe =
            |resource: Resource<'_>| request.is_allowed(Operation::Describe, resource);
        row.writes.retain(|name| may_describe(Resource::topic(name)));
        row.reads.retain(|name| may_describe(Resource::topic(name)));
        row.transactional_id.take_if(|id| !may_describe(Resource::transactional_id(id)));
        all.push(row);
        shard.reactor.yield_if_due().await;
    }
    Ok(all)
}

async fn select_on(shard: Rc<Shard>, selection: Arc<Selection>) -> Vec<OpenConnection> {
    let mut rows = Vec::new();
    for activity in shard.clients.open.all() {
        let client =
            activity.client.get().and_then(|client| client.upgrade()?.downcast::<Peer>().ok());
        if let Some(peer) = client.filter(|peer| {
            !activity.is_closing() && selection.matches(peer) && !is_node(&shard, peer)
        }) {
            rows.push(describe(&shard, &activity, &peer));
            if selection.closes {
                activity.close("an administrator has closed it");
            }
        }
        shard.reactor.yield_if_due().await;
    }
    rows
}

/// Another broker is no client. One that only gives itself that name lacks the permission.
fn is_node(shard: &Shard, peer: &Peer) -> bool {
    let authorizer = &shard.authorizer;
    let allowed = || authorizer.allowed(&peer.session(), Resource::CLUSTER);
    **peer.client_id.borrow() == *NODE_CLIENT_ID
        && (!authorizer.is_enabled() || allowed().contains(Operation::ClusterAction))
}

impl Selection {
    fn matches(&self, peer: &Peer) -> bool {
        let Filter { user, topic: _, client_id, transactional_id, host, port } = &self.filter;
        let (session, usage) = (peer.session(), peer.usage.borrow());
        let (principal, address) = (session.principal.as_str(), session.address);
        let is_user =
            |name: &str| principal == name || principal.strip_prefix("User:") == Some(name);
        // One that has forgotten topics may use this one, but is not closed on suspicion.
        let has_topic = |topic| {
            usage.topics.iter().any(|(id, _)| *id == topic) || usage.has_more_topics && !self.closes
        };
        peer.address != self.own
            && user.as_deref().is_none_or(is_user)
            && self.topic.is_none_or(has_topic)
            && client_id.as_deref().is_none_or(|id| **peer.client_id.borrow() == *id)
            && transactional_id
                .as_deref()
                .is_none_or(|id| usage.transactional_id.as_deref() == Some(id))
            && host.is_none_or(|host| host.to_canonical() == address.ip().to_canonical())
            && port.is_none_or(|port| port == address.port())
    }
}

fn describe(shard: &Shard, activity: &Activity, peer: &Peer) -> OpenConnection {
    let (session, software, image) = (peer.session(), peer.software.borrow(), shard.image.borrow());
    let (mut usage, now) = (peer.usage.borrow_mut(), shard.reactor.now());
    let cpu_us = usage.cpu.total().as_micros() as u64;
    let names = |is_write: bool| {
        let ids = usage.topics.iter().filter(|it| it.1 == is_write);
        let mut all =
            Vec::from_iter(ids.filter_map(|it| Some(image.topic_by_id(it.0)?.name.clone())));
        all.sort();
        all
    };
    // A client chooses these texts, and each may have 32 KiB.
    let short = |text: &str| format!("{text:.255}");
    OpenConnection {
        user: session.principal.as_str().to_owned(),
        address: SocketAddr::new(session.address.ip().to_canonical(), session.address.port()),
        listener: session.listener.to_string(),
        client_id: short(&peer.client_id.borrow()),
        software: short(&software.name),
        version: short(&software.version),
        age_ms: now.saturating_since(usage.opened_at.unwrap_or(now)).as_millis() as u64,
        idle_ms: now.saturating_since(activity.progressed_at()).as_millis() as u64,
        cpu_us,
        writes: names(true),
        reads: names(false),
        has_more_topics: usage.has_more_topics,
        transactional_id: usage.transactional_id.as_deref().map(str::to_owned),
    }
}
