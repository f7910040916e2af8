//! Keeps a command from taking the registry of one cluster for the records of another, in which the
//! same ids mean other schemas.

use std::cell::Cell;
use std::rc::Rc;

use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_registry::client::{Client, Error};

use crate::connect::{Connect, DEFAULT_BOOTSTRAP};
use crate::output::eprint_line;
use crate::profiles::{self, BOOTSTRAP_KEY};

const REMEDY: &str = "pass --registry, or set schema.registry.url in the client properties";

/// Returns a client that refuses to work if `registry` belongs to another cluster. It asks when it
/// is first used, because a command may never meet a record with a schema.
pub(super) fn only_of_cluster(
    registry: Client,
    url: &'static str,
    reactor: &Reactor,
    connect: &Connect,
) -> Client {
    let shared = Rc::new((registry.clone(), reactor.clone(), connect.clone(), Cell::new(false)));
    registry.with_precondition(Rc::new(move || {
        let shared = shared.clone();
        Box::pin(async move {
            let (registry, reactor, connect, is_accepted) = &*shared;
            if !is_accepted.get() {
                check(registry, url, reactor, connect).await?;
                is_accepted.set(true);
            }
            Ok(())
        })
    }))
}

async fn check(
    registry: &Client,
    url: &str,
    reactor: &Reactor,
    connect: &Connect,
) -> Result<(), Error> {
    let Some(theirs) = cluster_of(registry).await? else {
        // The two default addresses belong together.
        if !connect.has_any_of(DEFAULT_BOOTSTRAP) {
            eprint_line(format!(
                "ringlane: warning: using the default schema registry at {url}, which does not say \
                 which cluster it belongs to; to choose one, {REMEDY}"
            ));
        }
        return Ok(());
    };
    let cluster = connect.config().bootstrap.join(",");
    let problem = match connect.cluster_id(reactor).await {
        Ok(own) if own.as_ref() == Some(&theirs) => return Ok(()),
        Ok(_) => format!("belongs to another cluster than {cluster}"),
        Err(failure) => {
            format!("cannot be confirmed to belong to the cluster {cluster} ({failure})")
        }
    };
    Err(Error::Invalid(format!("the default schema registry at {url} {problem}; {REMEDY}")))
}

/// Returns the id of the registry's cluster, or `None` if the registry has no call for that.
async fn cluster_of(registry: &Client) -> Result<Option<String>, Error> {
    match registry.get("/v1/metadata/id").await {
        Ok(it) => Ok(it["scope"]["clusters"]["kafka-cluster"].as_str().map(str::to_owned)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(Error::Api { code: 403 | 405 | 501 | 40300..=40399, .. } | Error::Invalid(_)) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Warns if the registry was configured together with another cluster than the command's. That is
/// no error, because clusters may share a registry. `is_from_variable` says that $RINGLANE_REGISTRY
/// names another registry than `properties` do.
pub(super) fn warn_of_mixture(connect: &Connect, properties: &Properties, is_from_variable: bool) {
    let is_other = |addresses: &str| !connect.has_any_of(addresses);
    let has_own = properties.non_empty("schema.registry.url").is_some();
    let of_variable = profiles::variable("RINGLANE_BOOTSTRAP");
    let of_properties = properties.non_empty(BOOTSTRAP_KEY);
    let mixture = match is_from_variable {
        true if of_variable.as_deref().is_some_and(is_other) => {
            "$RINGLANE_REGISTRY, although the command connects to a cluster other than \
             $RINGLANE_BOOTSTRAP"
        }
        true if has_own && of_variable.is_none() => {
            "$RINGLANE_REGISTRY, although schema.registry.url names another registry"
        }
        false if has_own && of_properties.is_some_and(is_other) => {
            "schema.registry.url, although the command connects to a cluster other than \
             bootstrap.servers"
        }
        _ => return,
    };
    eprint_line(format!(
        "ringlane: warning: using the schema registry of {mixture}; pass --registry to choose one"
    ));
}
