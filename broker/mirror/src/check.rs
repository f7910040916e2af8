//! Reports what a mirror could not copy. It only reads, on both clusters.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::mirror::{Checked, Finding, Severity, Spec};
use ringlane_wire::messages::{DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest};

use crate::error::{Error, Result};
use crate::host::Host;
use crate::join::join_all;
use crate::message::GroupOffset;
use crate::source::records::{self, Bound, Target};
use crate::source::{Purpose, Source, admin, call, groups};
use crate::supervisor::acls::{Scope, is_administrative};
use crate::supervisor::plan::{self, Action, Planned};
use crate::supervisor::round::Round;
use crate::{batch, manage, supervisor};

/// How long the first records of topics are sampled. The whole check must fit into one request.
const SAMPLING_TIME: Duration = Duration::from_secs(12);

struct Report(Checked);

pub(crate) async fn check(host: &Rc<dyn Host>, spec: Spec) -> Result<Checked> {
    let round = Round::new(host, "(check)", manage::contact(&**host, spec, None).await?)?;
    let (plan, _) = plan::plan(&round).await?;
    let mut report = Report(Checked::default());
    report.0.source_cluster_id.clone_from(&round.mirror.source_cluster_id);
    for node in round.source.nodes() {
        if let Err(error) = round.source.node(Purpose::Control, node).await {
            let text = format!("{error}; its advertised address must be reachable from here");
            report.add(Severity::Error, format!("broker {node}"), text);
        }
    }
    if plan.is_empty() {
        let text = "none is selected; check --topics, and that the mirror's user may describe them";
        report.add(Severity::Warning, "topics", text);
    }
    plan.iter().for_each(|planned| report.topic(&round, planned));
    report.records(&round.source, &plan).await;
    report.groups(&round).await;
    report.acls(&round, &plan).await;
    report.users(&round.source).await;
    report.0.findings.sort();
    Ok(report.0)
}

impl Report {
    fn add(&mut self, severity: Severity, subject: impl ToString, message: impl ToString) {
        let (subject, message) = (subject.to_string(), message.to_string());
        self.0.findings.push(Finding { severity, subject, message });
    }

    fn topic(&mut self, round: &Round, planned: &Planned) {
        let subject = format!("topic {}", planned.source_name);
        self.0.topics.push(planned.source_name.clone());
        self.0.partitions += planned.source.leaders.len();
        for dropped in &planned.settings.dropped {
            self.add(Severity::Warning, &subject, dropped);
        }
        let own = match &planned.action {
            Action::Skip(skip) => return self.add(Severity::Error, subject, &skip.reason),
            Action::Create => planned.new_topic(round).replication_factor as usize,
            Action::Follow(topic) => topic.replication_factor(),
            Action::Adopt(topic, _) => {
                self.add(Severity::Warning, &subject, "it exists here, and would become read-only");
                topic.replication_factor()
            }
        };
        let theirs = planned.source.replication_factor;
        if own < theirs {
            let text =
                format!("its replication factor would be {own}, and is {theirs} at the source");
            self.add(Severity::Warning, subject, text);
        }
    }

    async fn records(&mut self, source: &Source, plan: &[Planned]) {
        let mut left = plan.len();
        let sample_all = async {
            for planned in plan {
                let subject = format!("topic {}", planned.source_name);
                match sample(source, planned).await {
                    Ok(None) => {}
                    Ok(Some(warning)) => self.add(Severity::Warning, subject, warning),
                    Err(error) => self.add(Severity::Error, subject, error),
                }
                left -= 1;
            }
        };
        if source.reactor.timeout(SAMPLING_TIME, sample_all).await.is_err() {
            let text = format!("the last {left} were not read in time; check them with --topics");
            self.add(Severity::Warning, "topics", text);
        }
    }

    async fn groups(&mut self, round: &Round) {
        let (listed, mut result) = supervisor::groups::list(round).await;
        let (shares, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(|it| it.is_share);
        for group in shares {
            let text = "share groups are not copied; let it drain, and set its start offsets here";
            self.add(Severity::Warning, format!("group {}", group.id), text);
        }
        let read = others.iter().map(|group| groups::offsets(&round.source, group, false));
        for read in join_all(read).await {
            let is_selected = |it: &GroupOffset| self.0.topics.binary_search(&it.topic).is_ok();
            match read {
                Ok((offsets, _)) => self.0.groups += usize::from(offsets.iter().any(is_selected)),
                Err(error) => result = Err(error),
            }
        }
        if let Err(error) = result {
            self.add(Severity::Error, "groups", error);
        }
    }

    async fn acls(&mut self, round: &Round, plan: &[Planned]) {
        if round.mirror.spec.skips_acls {
            return;
        }
        let theirs = match admin::acls(&round.source).await {
            Ok(theirs) => theirs.unwrap_or_default(),
            Err(error) => {
                let text = format!("{error}; without that, groups may also be hidden from it");
                let is_needed = round.host.enforces_acls();
                let severity = if is_needed { Severity::Error } else { Severity::Warning };
                return self.add(severity, "ACLs", text);
            }
        };
        if !theirs.is_empty() && !round.host.enforces_acls() {
            let text = "none is copied, and every client may read the topics, because this cluster \
                        has no authorizer; set authorizer.class.name";
            return self.add(Severity::Warning, "ACLs", text);
        }
        let (copied, left): (Vec<_>, Vec<_>) = theirs
            .iter()
            .partition(|acl| !is_administrative(acl) && round.host.acl_key(acl).is_some());
        let scope = Scope::new(round, plan);
        self.0.acls = copied.into_iter().map(|acl| scope.translate(acl).len()).sum();
        if !left.is_empty() {
            let names = BTreeSet::from_iter(left.iter().map(|acl| acl.principal.as_str()));
            let names = Vec::from_iter(names).join(", ");
            let text = format!("the rights of {names:.400} on the cluster itself are not copied");
            self.add(Severity::Warning, "ACLs", text);
        }
    }

    /// The source may lack these APIs or deny them, which says nothing about the mirror.
    async fn users(&mut self, source: &Source) {
        let Ok(connection) = source.any().await else { return };
        let request = DescribeUserScramCredentialsRequest { users: None };
        if let Ok(answer) = call(&connection, 0, &request).await
            && let Ok(response) = answer.decode::<DescribeUserScramCredentialsRequest<'_>>()
            && !response.results.is_empty()
        {
            let names = Vec::from_iter(response.results.iter().map(|it| it.user)).join(", ");
            let text = format!("passwords cannot be copied; add {names:.400} with `ringlane user`");
            self.add(Severity::Warning, "SCRAM users", text);
        }
        if let Ok(answer) = call(&connection, 1, &DescribeClientQuotasRequest::default()).await
            && let Ok(response) = answer.decode::<DescribeClientQuotasRequest<'_>>()
            && response.entries.is_some_and(|entries| !entries.is_empty())
        {
            self.add(Severity::Warning, "quotas", "they are not copied; see `ringlane quota`");
        }
    }
}

/// Reads the oldest batch of one partition, which needs the permission and shows the format.
async fn sample(source: &Source, planned: &Planned) -> Result<Option<String>> {
    let indexes = 0..planned.source.leaders.len() as i32;
    let target = |index| Target::new(&planned.source_name, Some(&planned.source), index);
    let targets = indexes.map(target).collect::<Result<Vec<_>>>()?;
    let ranges = records::ranges(source, &targets).await.into_iter().collect::<Result<Vec<_>>>()?;
    let index = ranges.iter().position(|(start, end)| start < end).unwrap_or(0);
    let Some(target) = targets.get(index) else { return Ok(None) };
    let fetched = records::read(source, *target, ranges[index].0, Bound::LastStable, 1).await?;
    batch::parse(&fetched.batches).map_err(Error::Source)?;
    let stable = records::list(source, &targets, Bound::LastStable).await;
    let open = stable.into_iter().zip(&ranges).position(|(at, it)| at.is_ok_and(|at| at < it.1));
    Ok(open.map(|index| {
        format!("partition {index} has an open transaction; a promotion aborts any that remain")
    }))
}
