//! The table of the API under `/api/`. It serves the console's own pages, and may change.

mod acls;
mod cluster;
mod connections;
mod delete_records;
mod groups;
mod load;
mod quorum;
mod quotas;
mod records;
mod replicas;
mod resend;
mod rules;
mod schemas;
mod settings;
mod topics;
mod users;

use std::pin::Pin;

use crate::context::{Context, Reply};

/// What a route does to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    Read,
    /// Reads records, which takes memory.
    Scan,
    Write,
    /// Reads records, and writes them.
    Copy,
}

impl Access {
    pub(crate) fn writes(self) -> bool {
        matches!(self, Self::Write | Self::Copy)
    }

    pub(crate) fn scans(self) -> bool {
        matches!(self, Self::Scan | Self::Copy)
    }
}

pub(crate) struct Route {
    method: &'static str,
    path: &'static str,
    pub(crate) access: Access,
    pub(crate) handler: fn(Context) -> Pin<Box<dyn Future<Output = Reply>>>,
}

macro_rules! routes {
    ($($method:ident $path:literal, $access:ident, $handler:path;)+) => {
        const ROUTES: &[Route] = &[$(Route {
            method: stringify!($method),
            path: $path,
            access: Access::$access,
            handler: |context| Box::pin($handler(context)),
        }),+];
    };
}

routes! {
    GET "overview", Read, cluster::overview;
    GET "load", Read, load::busiest;
    GET "rates", Read, load::of_topics;
    GET "quorum", Read, quorum::describe;
    GET "moves", Read, cluster::moves;
    POST "moves/plan", Read, cluster::plan;
    POST "moves", Write, cluster::change;
    GET "mirrors", Read, cluster::mirrors;
    GET "tiering", Read, cluster::tiering;
    GET "transactions", Read, cluster::transactions;
    GET "transaction", Read, cluster::transaction;
    GET "connections", Read, connections::list;
    DELETE "connection", Write, connections::close;
    GET "rules", Read, rules::list;
    GET "topics", Read, topics::list;
    GET "topic", Read, topics::describe;
    POST "topic", Write, topics::create;
    DELETE "topic", Write, topics::delete;
    POST "partitions", Write, topics::add_partitions;
    GET "replicas", Read, replicas::describe;
    GET "settings", Read, settings::describe;
    POST "settings", Write, settings::alter;
    POST "search", Scan, records::search;
    GET "record", Scan, records::read;
    POST "record", Write, records::produce;
    POST "record/resend/check", Scan, resend::check;
    POST "record/resend", Copy, resend::resend;
    GET "records/loss", Read, delete_records::estimate;
    DELETE "records", Write, delete_records::empty;
    GET "subjects", Read, schemas::list;
    GET "subject", Read, schemas::subject;
    GET "topic/subject", Read, schemas::of_topic;
    GET "schema", Read, schemas::version;
    POST "schema/check", Read, schemas::check;
    POST "schema", Write, schemas::register;
    POST "compatibility", Write, schemas::set_compatibility;
    GET "groups", Read, groups::list;
    POST "groups/summaries", Read, groups::summaries;
    GET "group", Read, groups::describe;
    DELETE "group", Write, groups::delete;
    POST "offsets", Write, groups::reset;
    GET "quotas", Read, quotas::list;
    POST "quota", Write, quotas::set;
    DELETE "quota", Write, quotas::delete;
    GET "users", Read, users::list;
    POST "user", Write, users::set;
    DELETE "user", Write, users::delete;
    GET "acls", Read, acls::list;
    POST "acl", Write, acls::create;
    DELETE "acl", Write, acls::delete;
}

pub(crate) fn find(method: &str, path: &str) -> Option<&'static Route> {
    ROUTES.iter().find(|route| route.method == method && route.path == path)
}

#[test]
fn a_read_only_console_allows_only_queries() {
    for route in ROUTES {
        let is_query =
            ["moves/plan", "search", "groups/summaries", "schema/check", "record/resend/check"]
                .contains(&route.path);
        let is_read = route.method == "GET" || is_query;
        assert_eq!(!route.access.writes(), is_read, "{} {}", route.method, route.path);
    }
}
