//! Creates, changes and removes the records of mirrors.

use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_client::mirror::{Alter, Change, Create, MirrorState, Spec};
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, validate_topic_name};
use ringlane_sasl::jaas;

use crate::copied_groups;
use crate::error::{Error, Result};
use crate::host::{Host, store};
use crate::selection::Selection;
use crate::source::Source;
use crate::stored::{self, Cause, Link, Mirror, Phase, Stop, bare};
use crate::supervisor::round::survey;
use crate::supervisor::tiering;

const NAME_BYTES_MAX: usize = 64;
/// Each mirror has its own connections and buffers on every shard.
const MIRRORS_MAX: usize = 64;
const CONTACT_TIMEOUT: Duration = Duration::from_secs(20);
/// These records are needed only while their partitions are copied.
const FOR_COPYING: [RecordKind; 3] =
    [RecordKind::MIRROR_STOPS, RecordKind::MIRROR_FIRST_COPIES, RecordKind::MIRROR_EPOCHS];

fn invalid<T>(text: impl Into<String>) -> Result<T> {
    Err(Error::Invalid(text.into()))
}

fn validate(spec: &Spec) -> Result<()> {
    Selection::new(spec)?;
    if validate_topic_name(&format!("{}x", spec.prefix)).is_err() || spec.prefix.starts_with('_') {
        return invalid(
            "a prefix may contain only letters, digits, '.', '_' and '-', and must not start with \
             '_'",
        );
    }
    if spec.replication_factor.is_some_and(|factor| factor < 1) {
        return invalid("the replication factor must be at least 1");
    }
    if spec.source.iter().any(|address| address.contains(['@', '/'])) {
        return invalid(
            "a source address must be HOST:PORT; put the security protocol and the credentials in \
             --source-config",
        );
    }
    match spec.credentials.0.iter().find(|(key, value)| names_a_file(key, value)) {
        Some((key, _)) => invalid(format!(
            "{key:.64} names a file, but brokers do not read files for a mirror; give the file's \
             content inline"
        )),
        None => Ok(()),
    }
}

/// A token file would be sent to the source, and a key store would lend the broker's identity.
fn names_a_file(key: &str, value: &str) -> bool {
    // Parsed, because a quoted option may spell its name with escapes.
    let has_location = |module: &jaas::Module| {
        module.options("").any(|(key, value)| key.ends_with(".location") && !value.is_empty())
    };
    let modules = || jaas::parse_config(value).unwrap_or_default();
    key.ends_with(".location") && !value.is_empty()
        || key.ends_with(".url") && value.starts_with("file:")
        || key.ends_with("jaas.config") && modules().iter().any(has_location)
}

/// Checks a spec, logs in to its source, and returns the mirror that it describes.
pub(crate) async fn contact(host: &dyn Host, spec: Spec, id: Option<&str>) -> Result<Mirror> {
    validate(&spec)?;
    tiering::validate(host, &spec)?;
    let source = Source::new(host.reactor(), &spec, id);
    let reached = host.reactor().timeout(CONTACT_TIMEOUT, source.any()).await;
    reached.unwrap_or_else(|_| Err(Error::Source("no broker responds".to_owned()))).or_else(
        |error| {
            invalid(format!(
                "{error}; check --source and --source-config, which this cluster's brokers use to \
                 connect to the source"
            ))
        },
    )?;
    if source.cluster_id() == host.image().cluster_id() {
        return invalid("the source has this cluster's id, and a cluster cannot mirror itself");
    }
    let source_cluster_id = source.cluster_id().to_owned();
    Ok(Mirror { spec, source_cluster_id, state: MirrorState::Active })
}

pub(crate) async fn create(host: &dyn Host, Create { name, spec }: Create) -> Result<()> {
    if name.len() > NAME_BYTES_MAX || validate_topic_name(&name).is_err() {
        return invalid(
            "a mirror's name must consist of 1 to 64 letters, digits, '.', '_' and '-'",
        );
    }
    let mirror = contact(host, spec, None).await?;
    let image = host.image();
    let mut changes = match stored::mirror(&image, &name) {
        Ok(before) if before == mirror => return Ok(()),
        Ok(before) if before.state != MirrorState::Deleted => {
            return invalid(format!("the mirror {name} exists already; alter or delete it"));
        }
        Ok(before) if before.source_cluster_id != mirror.source_cluster_id => {
            return invalid(format!(
                "topics of the deleted mirror {name} remain; use another name"
            ));
        }
        Ok(_) => disown(&image, &name),
        Err(_) if stored::mirror_names(&image).count() >= MIRRORS_MAX => {
            return invalid(format!("a cluster can have at most {MIRRORS_MAX} mirrors"));
        }
        Err(_) => Vec::new(),
    };
    changes.push(stored::set_mirror(&image, &name, Some(&mirror)));
    store(host, changes).await
}

pub(crate) async fn alter(host: &dyn Host, Alter { name, changes }: Alter) -> Result<()> {
    let image = host.image();
    let before = stored::mirror(&image, &name)?;
    let (mut mirror, mut records) = (before.clone(), Vec::new());
    let has_login = changes.iter().any(|change| matches!(change, Change::Credentials(_)));
    for change in changes {
        if matches!(change, Change::SkipTrimmed) {
            records = skip_trimmed(&image, &name);
        }
        apply(&mut mirror, change)?;
    }
    validate(&mirror.spec)?;
    let (old, new) = (&before.spec, &mirror.spec);
    let is_deleted = mirror.state == MirrorState::Deleted;
    if old.tiering != new.tiering {
        tiering::validate(host, new)?;
    }
    if !has_login && reveals_login(old, new) {
        return invalid(
            "the stored credentials are never sent to a new source address; pass --source-config \
             again",
        );
    }
    if !is_deleted && (old.source != new.source || old.credentials != new.credentials) {
        contact(host, new.clone(), Some(&mirror.source_cluster_id)).await?;
    }
    records.push(stored::set_mirror(&image, &name, Some(&mirror)));
    store(host, records).await?;
    if is_deleted {
        // The supervisor does the same, so a conflict is no error.
        _ = store(host, leftovers(&host.image(), &|_| false)).await;
    }
    // A leader responds after it has applied the change: a paused mirror then copies nothing.
    survey(host, &name, &bare(&stored::unpromoted(&image, &name)), None).await;
    Ok(())
}

/// A broker logs in before it learns the cluster id, so any listener would get the password.
fn reveals_login(old: &Spec, new: &Spec) -> bool {
    new.credentials.0.keys().any(|key| key.starts_with("sasl."))
        && new.source.iter().any(|address| !old.source.contains(address))
}

fn apply(mirror: &mut Mirror, change: Change) -> Result<()> {
    let spec = &mut mirror.spec;
    match change {
        Change::Delete => {
            mirror.state = MirrorState::Deleted;
            spec.credentials.0.clear();
        }
        _ if matches!(mirror.state, MirrorState::Promoted | MirrorState::Deleted) => {
            return invalid(
                "the mirror is promoted or deleted, so it no longer copies anything and cannot be \
                 changed",
            );
        }
        Change::Pause => mirror.state = MirrorState::Paused,
        Change::Resume => mirror.state = MirrorState::Active,
        Change::SkipTrimmed => {}
        Change::Throttle(rate) => spec.throttle = rate,
        Change::Source(addresses) => spec.source = addresses,
        Change::Credentials(credentials) => spec.credentials = credentials,
        Change::Topics(patterns) => spec.topics = patterns,
        Change::Exclude(patterns) => spec.exclude = patterns,
        Change::SkipAcls => spec.skips_acls = true,
        Change::Truncate => spec.truncates = true,
        Change::Groups(patterns) => (spec.groups, spec.skips_groups) = (patterns, false),
        Change::ExcludeGroups(patterns) => spec.exclude_groups = patterns,
        Change::SkipGroups => spec.skips_groups = true,
        Change::AlwaysSkipTrimmed(skips) => spec.skips_trimmed = skips,
        Change::Tiering(tiering) => spec.tiering = tiering,
        Change::DeleteHistory => spec.deletes_history = true,
    }
    Ok(())
}

fn skip_trimmed(image: &ClusterImage, name: &str) -> Vec<RecordChange> {
    let keys = stored::unpromoted(image, name).into_iter().flat_map(|it| stored::keys(&it.topic));
    let changes = keys.filter_map(|key| {
        let stop = stored::stop(image, key).filter(|stop| stop.cause == Cause::Trimmed)?;
        Some(stored::set_stop(image, key, Some(&Stop { cause: Cause::Skipping, ..stop })))
    });
    let is_overdue = |key| stored::stop(image, key).is_some_and(|it| it.cause == Cause::Purged);
    let overdue = stored::unpromoted(image, name).into_iter();
    let accepted = overdue.filter(|it| stored::keys(&it.topic).any(is_overdue)).map(|it| {
        let link = Link { caught_up_ms: Link::ACCEPTED, ..it.link };
        stored::set_link(image, it.topic.id, Some(&link))
    });
    changes.chain(accepted).collect()
}

/// Detaches the promoted topics from a mirror, whose name may be used again.
fn disown(image: &ClusterImage, name: &str) -> Vec<RecordChange> {
    let promoted =
        stored::links(image).filter(|(_, it)| it.mirror == name && it.phase == Phase::Promoted);
    let detach =
        |(id, link)| stored::set_link(image, id, Some(&Link { mirror: String::new(), ..link }));
    promoted.map(detach).collect()
}

/// Returns the next changes that remove what deleted mirrors and topics have left.
pub(crate) fn leftovers(image: &ClusterImage, is_busy: &dyn Fn(&str) -> bool) -> Vec<RecordChange> {
    let mut changes = Vec::new();
    for name in stored::mirror_names(image).filter(|name| !is_busy(name)) {
        let deleted =
            stored::mirror(image, name).ok().filter(|it| it.state == MirrorState::Deleted);
        if let Some(mirror) = deleted.filter(|_| stored::unpromoted(image, name).is_empty()) {
            changes.extend(disown(image, name));
            changes.push(stored::set_mirror(image, name, None));
            changes.extend(release_acls(image, name, &mirror));
        }
    }
    use RecordKind as Kind;
    changes.extend(image.records(Kind::MIRROR_ACLS).filter_map(|(marker, _)| {
        let (owner, key) = stored::acl_owner(marker);
        let is_stale =
            validate_topic_name(owner).is_err() && image.record(Kind::ACLS, key).is_none();
        is_stale.then(|| RecordChange::delete(Kind::MIRROR_ACLS, marker.into()))
    }));
    changes.extend(copied_groups::leftovers(image));
    let of_topics = [Kind::MIRROR_TOPICS, Kind::MIRROR_FORKS, Kind::MIRROR_REWINDS];
    for kind in of_topics.into_iter().chain(FOR_COPYING) {
        let keys = image.records(kind).map(|(key, _)| key);
        let unused = keys
            .filter(|key| key.first_chunk().is_some_and(|id| is_unused(image, kind, TopicId(*id))));
        changes.extend(unused.map(|key| stored::replace(image, kind, key, None)));
    }
    changes
}

/// Leaves the ACLs of a removed mirror to the next mirror of its source.
fn release_acls(image: &ClusterImage, name: &str, mirror: &Mirror) -> Vec<RecordChange> {
    let (kind, heir) = (RecordKind::MIRROR_ACLS, stored::former_owner(&mirror.source_cluster_id));
    let own = image.records(kind).filter(|(marker, _)| stored::acl_owner(marker).0 == name);
    let moves = own.flat_map(|(marker, value)| {
        let moved = stored::acl_marker(&heir, stored::acl_owner(marker).1);
        [RecordChange::delete(kind, marker.into()), RecordChange::put(kind, moved, value.clone())]
    });
    moves.collect()
}

fn is_unused(image: &ClusterImage, kind: RecordKind, id: TopicId) -> bool {
    if image.topic_by_id(id).is_some() {
        return FOR_COPYING.contains(&kind) && !stored::is_mirror(image, id);
    }
    // The link keeps its mirror from copying a topic again that was promoted and then deleted.
    let is_remembered = |link: Link| link.phase == Phase::Promoted && !link.mirror.is_empty();
    kind != RecordKind::MIRROR_TOPICS || !stored::link(image, id).is_some_and(is_remembered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_setting_makes_a_broker_read_a_file() {
        for (key, value) in [
            ("ssl.keystore.location", "hunter2"),
            ("sasl.oauthbearer.token.endpoint.url", "file:hunter2"),
            ("sasl.jaas.config", "M required ssl.keystore.location=\"hunter2\";"),
            ("sasl.jaas.config", r#"M required "ssl.keystore.\location"="hunter2";"#),
        ] {
            let mut spec = Spec::default();
            spec.credentials.0.insert(key.to_owned(), value.to_owned());
            let text = format!("{} {spec:?}", validate(&spec).unwrap_err());
            assert!(text.contains(key) && !text.contains("hunter2"), "{text}");
        }
    }
}
