//! Permissions for subjects, from the ACLs of topics, which every tool can manage.
//!
//! The subject `S` is the topic resource `@S`. No topic can have that name, and no prefix of a
//! topic's name covers it. `T-key` and `T-value` also follow the ACLs of the topic `T`. In a
//! context that the topic does not name, they only restrict: anyone could otherwise create
//! contexts, or read those of other teams.

use std::rc::Rc;

use ringlane_acl::{Decision, Operation, Principal, Resource};
use ringlane_config::schemas;
use ringlane_registry::subject::{self, DEFAULT_CONTEXT};
use ringlane_registry::{Access, Action, Caller};
use ringlane_wire::ErrorCode;
use serde_json::Value;

use crate::security::Session;
use crate::security::audit::Origin;
use crate::shard::Shard;

const API: &str = "SchemaRegistry";

/// The authorizer and the audit log of a shard.
pub(crate) struct ShardAccess(pub(crate) Rc<Shard>);

/// What the rules of one resource say, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Unprotected,
    NotAllowed,
    Allowed,
    Denied,
}

fn verdict(decision: Decision<'_>) -> Verdict {
    match decision {
        Decision::Unprotected => Verdict::Unprotected,
        Decision::NotAllowed => Verdict::NotAllowed,
        _ if decision.is_allowed() => Verdict::Allowed,
        _ => Verdict::Denied,
    }
}

fn operation(action: Action) -> Operation {
    match action {
        Action::Read => Operation::Describe,
        Action::Register => Operation::Write,
        Action::Delete => Operation::Delete,
        Action::Configure => Operation::AlterConfigs,
    }
}

impl ShardAccess {
    /// Returns the topic of a subject, and whether that topic's ACLs can grant access to it.
    fn topic_of<'a>(&self, subject: &'a str) -> Option<(&'a str, bool)> {
        let (context, name) = subject::split(subject);
        let topic = name.strip_suffix("-value").or(name.strip_suffix("-key"));
        let topic = topic.filter(|it| !it.starts_with('@'))?;
        let is_own = || self.context_of(topic).is_some_and(|own| own == context);
        Some((topic, context == DEFAULT_CONTEXT || is_own()))
    }
}

fn session(caller: &Caller) -> Session {
    let principal = Principal::parse(&caller.principal).unwrap_or_else(Principal::anonymous);
    Session { principal, ..Session::anonymous(caller.address, "REGISTRY".into()) }
}

fn with_resource<T>(subject: Option<&str>, act: impl FnOnce(Resource<'_>) -> T) -> T {
    let name = subject.map(|subject| format!("@{subject}"));
    act(name.as_deref().map_or(Resource::CLUSTER, Resource::topic))
}

impl Access for ShardAccess {
    fn cluster_id(&self) -> Option<String> {
        Some(self.0.image.current().cluster_id().to_owned())
    }

    fn is_allowed(&self, caller: &Caller, action: Action, subject: Option<&str>) -> bool {
        let authorizer = &self.0.authorizer;
        if !authorizer.is_enabled() {
            return true;
        }
        let session = session(caller);
        let judge = |it: Resource<'_>| authorizer.explain(&session, operation(action), it, verdict);
        let of_topic = subject.and_then(|it| self.topic_of(it)).and_then(|(topic, grants)| {
            Some(judge(Resource::topic(topic))).filter(|it| grants || *it != Verdict::Allowed)
        });
        let strongest = with_resource(subject, judge).max(of_topic.unwrap_or(Verdict::Unprotected));
        matches!(strongest, Verdict::Unprotected | Verdict::Allowed)
    }

    fn deny(&self, caller: &Caller, action: Action, subject: Option<&str>) -> String {
        let (session, operation) = (session(caller), operation(action));
        let topic = subject.and_then(|it| self.topic_of(it)).filter(|(_, grants)| *grants);
        let topic = topic.map(|(topic, _)| format!(" or {topic:?}"));
        self.0.metrics.authorization_denials.increment();
        with_resource(subject, |resource| {
            let missing = format!("{operation} on {resource}{}", topic.unwrap_or_default());
            let origin = Origin { session: &session, api: API, client_id: "" };
            self.0.audit.denied(origin, operation, resource, || format!("it needs {missing}"));
            missing
        })
    }

    fn audit(&self, caller: &Caller, subject: Option<&str>, has_succeeded: bool, details: Value) {
        let origin = Origin { session: &session(caller), api: API, client_id: "" };
        let result = if has_succeeded { ErrorCode::NONE } else { ErrorCode::INVALID_REQUEST };
        with_resource(subject, |it| self.0.audit.administration(origin, it, result, || details));
    }

    fn context_of(&self, topic: &str) -> Option<String> {
        schemas::context_of(self.0.image.current().topic(topic)?)
    }
}
