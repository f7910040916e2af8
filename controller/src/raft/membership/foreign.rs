//! Decides which node exits when the listed controllers belong to different clusters. Safety does
//! not depend on the decision: such nodes reject each other's messages in any case.

use std::path::Path;

use crate::raft::rpc::report::Report;

/// The responses of the controllers that the settings list.
pub(in crate::raft) struct Evidence<'a> {
    pub(in crate::raft) own: &'a Report,
    /// How many controllers the settings list.
    pub(in crate::raft) listed: usize,
    /// Those of them that belong to other clusters.
    pub(in crate::raft) foreign: &'a [Report],
    /// This node has waited long, and no node of its own cluster responds.
    pub(in crate::raft) is_stranded: bool,
}

/// Orders clusters by how likely the operator means them.
pub(in crate::raft) fn rank(report: &Report) -> (bool, bool, bool) {
    (report.voter_count() > 1, report.status.has_topics, report.status.is_serving)
}

/// Returns a node of the cluster that this node has to give way to.
pub(in crate::raft) fn prevailing<'a>(evidence: &Evidence<'a>) -> Option<&'a Report> {
    let &Evidence { own, listed, foreign, is_stranded } = evidence;
    let mut working = foreign.iter().filter(|other| other.has_quorum());
    if own.status.is_growing {
        let wins_tie = |other: &Report| !own.status.is_serving && other.node() < own.node();
        return working.find(|other| (rank(other), wins_tie(other)) > (rank(own), false));
    }
    let size = |of: &Report| foreign.iter().filter(|other| !other.is_foreign_to(of)).count();
    working.find(|other| size(other) * 2 > listed || (is_stranded && !other.status.is_growing))
}

/// Tells the operator why the node with the controller directory `dir` exits.
pub(in crate::raft) fn explain(dir: &Path, own: &Report, other: &Report) -> String {
    let (data, id) = (dir.parent().unwrap_or(dir).display(), &own.cluster_id);
    let theirs = match other.cluster_id.as_str() {
        "" => "another cluster".to_owned(),
        same if same == id => "a cluster that was created or recovered separately with the same \
            id"
        .into(),
        different => format!("the cluster {different}"),
    };
    format!(
        "the data directory {data} belongs to the cluster {id}, but {} belongs to {theirs}; check \
         log.dirs and controller.quorum.*; if the controllers have lost their data, see `ringlane \
         cluster recover --help`; to discard this node's data and join their cluster, start it \
         with empty data directories",
        other.greeting.member
    )
}

#[cfg(test)]
mod tests;
