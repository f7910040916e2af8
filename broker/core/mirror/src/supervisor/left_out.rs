//! Names what the source has and a mirror does not copy, for its check, its status and its
//! promotion alike.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlane_reactor::Instant;

use super::acls::patterns::{TOPIC, is_administrative, is_denial};
use super::plan::Planned;
use super::round::Round;
use crate::host::Acl;
use crate::names::list;
use crate::source::{admin, uncopied};

/// These lists rarely change, and the source logs each request for them that it denies.
const INTERVAL: Duration = Duration::from_secs(600);
/// Nothing depends on the lists, so they must not hold up the copying or a promotion.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) const UNPROTECTED: &str = "no ACL is copied, and every client may read the topics, \
    because this cluster has no authorizer; set authorizer.class.name";

/// What the supervisor has last seen of it.
#[derive(Default)]
pub(super) struct LeftOut {
    /// For each setting that is dropped, the topics that have it, by their names here.
    settings: RefCell<BTreeMap<String, Vec<String>>>,
    acls: RefCell<Vec<String>>,
    /// What belongs to no topic, such as users and quotas.
    others: RefCell<Vec<uncopied::Kind>>,
    others_read_at: Cell<Option<Instant>>,
}

impl LeftOut {
    pub(super) fn note_settings(&self, plan: &[Planned]) {
        let mut settings = BTreeMap::<_, Vec<_>>::new();
        for planned in plan {
            for text in &planned.settings.dropped {
                settings.entry(text.clone()).or_default().push(planned.name.clone());
            }
        }
        self.settings.replace(settings);
    }

    pub(super) fn note_acls(&self, round: &Round, theirs: &[Acl]) {
        self.acls.replace(acls(round, theirs));
    }

    /// Reads the source's users, quotas and the like, unless that was done lately.
    pub(super) async fn read_if_due(&self, round: &Round) {
        let now = round.host.reactor().now();
        if self.others_read_at.get().is_none_or(|at| now >= at + INTERVAL) {
            self.read(round).await;
        }
    }

    /// Like [`Self::read_if_due`], unless it was done since `moment`.
    pub(super) async fn read_once_since(&self, round: &Round, moment: Instant) {
        if self.others_read_at.get().is_none_or(|at| at < moment) {
            self.read(round).await;
        }
    }

    async fn read(&self, round: &Round) {
        let (reactor, reading) = (round.host.reactor(), Box::pin(others(round)));
        match reactor.timeout(TIMEOUT, reading).await {
            Ok(others) => _ = self.others.replace(others),
            Err(_) if self.others.borrow().is_empty() => {
                self.others.replace(vec![uncopied::unknown("the source did not respond in time")]);
            }
            Err(_) => {}
        }
        self.others_read_at.set(Some(reactor.now()));
    }

    /// Returns a line for each omission. Of the topics, it names only the selected ones.
    pub(super) fn lines(&self, is_selected: &dyn Fn(&str) -> bool) -> Vec<String> {
        let (settings, acls, others) =
            (self.settings.borrow(), self.acls.borrow(), self.others.borrow());
        let settings = settings.iter().filter_map(|(text, topics)| {
            Some(format!("topic {}: {text}", list(topics.iter().filter(|it| is_selected(it)))?))
        });
        let acls = acls.iter().map(|text| format!("ACLs: {text}"));
        let others = others.iter().map(|(subject, text)| format!("{subject}: {text}"));
        settings.chain(acls).chain(others).collect()
    }
}

/// Without an authorizer here, no round reads the source's ACLs, so this looks for them too.
async fn others(round: &Round) -> Vec<uncopied::Kind> {
    let mut others = uncopied::read(&round.source).await;
    if !round.mirror.spec.skips_acls
        && !round.host.enforces_acls()
        && !admin::acls(&round.source).await.is_ok_and(|acls| acls.is_none_or(|it| it.is_empty()))
    {
        others.push(("ACLs", UNPROTECTED.to_owned()));
    }
    others
}

/// Describes those of the source's ACLs that no mirror with this spec copies.
pub(crate) fn acls(round: &Round, theirs: &[Acl]) -> Vec<String> {
    let (spec, mut all) = (&round.mirror.spec, Vec::new());
    let is_whole = spec.prefix.is_empty() && spec.topics.is_empty() && spec.exclude.is_empty();
    let mut add = |text: &str, is_left: &dyn Fn(&Acl) -> bool| {
        let left = theirs.iter().filter(|acl| is_left(acl));
        let names = list(BTreeSet::from_iter(left.map(|acl| &acl.principal)));
        all.extend(names.map(|names| format!("the ACLs of {names} {text}")));
    };
    add(
        "on the cluster itself are not copied, nor those on users and tokens; copy them with \
         `ringlane export --only users` and `ringlane apply`, or use `ringlane acl`",
        &is_administrative,
    );
    add(
        "are not copied, because the mirror logs in as that user; if an application does too, \
         grant its rights here with `ringlane acl`",
        &|acl| super::acls::is_own_grant(round, acl),
    );
    add("are not all valid on this cluster, and the invalid ones are not copied", &|acl| {
        round.host.acl_key(acl).is_none()
    });
    add("on groups and transactional ids are not copied with --prefix", &|acl| {
        !spec.prefix.is_empty() && acl.resource_type != TOPIC && !is_administrative(acl)
    });
    add("on all topics (*) are copied only for the mirrored topics", &|acl| {
        !is_whole && acl.resource_type == TOPIC && acl.name == "*"
    });
    add(
        "on schema registry subjects are not copied with --topics, --exclude or --prefix",
        &|acl| {
            !is_whole && acl.resource_type == TOPIC && acl.name.starts_with('@') && !is_denial(acl)
        },
    );
    all
}
