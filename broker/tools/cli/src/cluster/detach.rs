//! `ringlane cluster detach`: makes restored directories those of a new cluster.

use std::path::PathBuf;

use clap::Args;
use ringlane_batch::TopicId;
use ringlane_command::connect::run_on_shard;
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};
use ringlane_command::owner;
use ringlane_controller::{
    DIRECTORY_NAME, Extension, Quorum, RecordChange, RecordKind, RecordValue, RecoveryPlan,
    apply_extension, set_controller_data_aside,
};
use ringlane_reactor::Reactor;
use ringlane_remote::owner::{COPY_KEY, Claim, DETACHED};
use ringlane_storage::{ClaimedDirectory, LogDirectory, StorageError};
use serde_json::json;

use crate::linked::{BrokerLibrary, NodeSettings};

/// Turn a restored backup into a separate cluster, with a new cluster id and new controllers.
///
/// Run this on each restored node before its first start, with that node's new settings. The new
/// cluster and the original then reject each other's requests. The new cluster treats the
/// original's bucket as read-only until `ringlane remote restore --take-over`. The command contacts
/// no other node.
///
/// One controller keeps its metadata and becomes the first voter. The other nodes move their
/// metadata to a subdirectory, and fetch that controller's when they join. Without --execute
/// nothing is changed.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane cluster detach server.properties                     a dry run, which suggests an id
  ringlane cluster detach server.properties --cluster-id drill --execute
  ringlane cluster detach --set log.dirs=restored --execute     a single node")]
pub(super) struct Detach {
    /// The settings with which this node will start.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Set one setting, overriding the file. May be given more than once.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// The new id, the same on all nodes [default: ringlane.cluster.id, or random for one node].
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
    /// The controller whose metadata is kept, the same on all nodes [default: the lowest node.id in
    /// controller.quorum.voters].
    #[arg(long, value_name = "NODE_ID")]
    keep_metadata_of: Option<i32>,
    /// Apply the change. The old controller data is kept in a subdirectory.
    #[arg(long)]
    execute: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

/// What the command does on this node.
struct Plan {
    node: NodeSettings,
    /// Locked. The one with the controller's data is the last, so that a repeated command can tell
    /// from it whether all are done.
    directories: Vec<ClaimedDirectory>,
    old_id: String,
    new_id: String,
    first_voter: i32,
    /// `None` if the node has no controller data of a cluster.
    metadata: Option<RecoveryPlan>,
}

impl Detach {
    pub(super) fn run(self, broker: &'static dyn BrokerLibrary) -> Result<(), Failure> {
        let node = broker.node_settings(self.file.as_deref(), &self.settings)?;
        if self.execute {
            owner::keep(&node.metadata_directory)?;
        }
        run_on_shard(move |reactor| self.clone().detach(reactor, node.clone()))
    }

    async fn detach(self, reactor: Reactor, node: NodeSettings) -> Result<(), Failure> {
        let mut plan = self.plan(&reactor, node).await?;
        let is_due = plan.old_id != plan.new_id;
        let backup =
            if self.execute && is_due { Some(plan.execute(&reactor).await?) } else { None };
        if !self.json {
            return print(plan.text(backup));
        }
        print_json(&json!({
            "node_id": plan.node.node_id,
            "old_cluster_id": plan.old_id,
            "cluster_id": plan.new_id,
            "first_voter": plan.first_voter,
            "last_term": plan.metadata.as_ref().map(|it| it.last_term),
            "last_index": plan.metadata.as_ref().map(|it| it.last_index),
            "executed": backup.is_some(),
            "backup": backup.map(|path| path.display().to_string()),
        }))
    }

    async fn plan(&self, reactor: &Reactor, node: NodeSettings) -> Result<Plan, Failure> {
        let directories = lock(reactor, &node).await?;
        let old_id = directories.last().and_then(|it| it.cluster_id()).unwrap_or("").to_owned();
        let first_voter = self.first_voter(&node)?;
        let new_id = self.new_id(reactor, &node, &old_id)?;
        let mut ids = directories.iter().filter_map(ClaimedDirectory::cluster_id);
        if let Some(other) = ids.find(|id| *id != old_id && *id != new_id) {
            return Err(format!(
                "the directories belong to two clusters, {old_id} and {other}; restore all of them \
                 from the same backup"
            )
            .into());
        }
        let path = node.metadata_directory.join(DIRECTORY_NAME);
        let metadata = match RecoveryPlan::read(&reactor.disk(), &path, node.node_id).await {
            Err(error) if first_voter == node.node_id => return Err(error.to_string().into()),
            read => read.ok(),
        };
        Ok(Plan { node, directories, old_id, new_id, first_voter, metadata })
    }

    fn first_voter(&self, node: &NodeSettings) -> Result<i32, Failure> {
        let listed = match &node.quorum {
            Quorum::Alone => vec![node.node_id],
            Quorum::Voters(voters) => voters.iter().map(|(id, _)| id.0).collect(),
            Quorum::Servers(_) => Vec::from_iter(self.keep_metadata_of),
        };
        let chosen = match self.keep_metadata_of.or(listed.iter().copied().min()) {
            Some(id) if id == node.node_id && !node.is_controller => Err(format!(
                "node {id} was chosen to keep the metadata, so it needs `controller` in \
                 process.roles"
            )),
            Some(id) if listed.contains(&id) => Ok(id),
            Some(id) => Err(format!("--keep-metadata-of {id} is not in controller.quorum.voters")),
            None => {
                Err("controller.quorum.bootstrap.servers has no node ids; pass the node.id of one \
                 of those controllers with --keep-metadata-of"
                    .to_owned())
            }
        };
        chosen.map_err(Failure::Usage)
    }

    fn new_id(&self, reactor: &Reactor, node: &NodeSettings, old: &str) -> Result<String, Failure> {
        let is_valid = |id: &str| {
            let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
            (1..=255).contains(&id.len()) && id.chars().all(is_plain)
        };
        let chosen = match (self.cluster_id.as_deref(), node.cluster_id.as_deref()) {
            (given, Some(set)) if given.map_or(set == old, |given| given != set) => Err(format!(
                "ringlane.cluster.id (CLUSTER_ID) is {set}; remove that setting, or set it to the \
                 new id and pass the same id with --cluster-id"
            )),
            (Some(id), _) if !is_valid(id) => {
                Err("--cluster-id takes 1 to 255 letters, digits, '-', '_' and '.'".to_owned())
            }
            (Some(id), _) | (None, Some(id)) => Ok(id.to_owned()),
            (None, None) if self.execute && node.quorum != Quorum::Alone => Err(format!(
                "all nodes need the same new id; add, for example, --cluster-id={} on each",
                random_id(reactor)
            )),
            (None, None) => Ok(random_id(reactor)),
        };
        chosen.map_err(Failure::Usage)
    }
}

/// Locks the node's directories. One that is missing would later start empty in the new cluster.
async fn lock(reactor: &Reactor, node: &NodeSettings) -> Result<Vec<ClaimedDirectory>, Failure> {
    let others = node.log_directories.iter().filter(|path| **path != node.metadata_directory);
    let mut locked = Vec::new();
    for path in others.chain([&node.metadata_directory]) {
        let dir = path.display();
        if LogDirectory::check_identity(reactor, path, node.node_id, None).await?.is_none() {
            return Err(Failure::Usage(format!(
                "{dir} has no meta.properties; restore the backup there, or name this node's \
                 settings file"
            )));
        }
        locked.push(match LogDirectory::claim(reactor, path, node.node_id).await {
            Err(StorageError::InUse(_)) => {
                Err(format!("a node is running on {dir}: stop it first"))?
            }
            claimed => claimed?,
        });
    }
    Ok(locked)
}

/// Returns an id in the form that Kafka gives it.
fn random_id(reactor: &Reactor) -> String {
    loop {
        let mut bytes = [0; 16];
        reactor.fill_secure(&mut bytes);
        if let Some(id) = TopicId::from_random(bytes) {
            return id.to_string();
        }
    }
}

impl Plan {
    /// Returns where the old controller data is. After a failure, the command can be repeated.
    async fn execute(&mut self, reactor: &Reactor) -> Result<PathBuf, Failure> {
        let path = self.node.metadata_directory.join(DIRECTORY_NAME);
        let kept = self.metadata.as_mut().filter(|_| self.first_voter == self.node.node_id);
        let backup = match kept {
            Some(plan) => {
                plan.set_cluster_id(&self.new_id);
                give_up_store(reactor, plan);
                plan.execute(reactor).await.map(|()| plan.backup_directory())
            }
            None => set_controller_data_aside(&reactor.disk(), &path).await,
        };
        let backup = backup.map_err(|error| error.to_string())?;
        for directory in &mut self.directories {
            directory.change_cluster(&self.new_id).await?;
        }
        Ok(backup)
    }

    fn text(&self, backup: Option<PathBuf>) -> String {
        let Self {
            node: NodeSettings { node_id, quorum, .. }, old_id, new_id, first_voter, ..
        } = self;
        if old_id == new_id {
            return format!(
                "Node {node_id} belongs to the cluster {new_id} already, so nothing was changed.\n"
            );
        }
        let mut text = format!("node {node_id}: from the cluster {old_id} to {new_id}\n");
        if let Some(RecoveryPlan { last_term, last_index, .. }) = &self.metadata {
            text += &format!("its metadata ends at term {last_term}, index {last_index}\n");
        }
        text += &format!("the new cluster starts with the metadata of node {first_voter}\n\n");
        text += &match backup {
            None if *quorum == Quorum::Alone => {
                format!("Dry run: nothing was changed. Add --cluster-id={new_id} --execute.\n")
            }
            None => format!(
                "Dry run: nothing was changed. Add --execute, and one id for all nodes, such as \
                 --cluster-id={new_id}.\n"
            ),
            Some(backup) => format!("Done. The old controller data is in {}.\n", backup.display()),
        };
        if *quorum != Quorum::Alone {
            text += "Detach every restored node with the same id, then start them together.\n";
        }
        if matches!(quorum, Quorum::Servers(_)) {
            text += "The other controllers join as observers: see `ringlane cluster voters add`.\n";
        }
        text
    }
}

/// Replaces the claim to the remote store by one that the store does not know.
fn give_up_store(reactor: &Reactor, plan: &mut RecoveryPlan) {
    let Some(old) = plan.image.record(RecordKind::REMOTE_CLAIM, &[]) else { return };
    let claim = serde_json::from_slice::<Claim>(&old.bytes);
    let claim = claim.map_or_else(|_| Claim::new(reactor), |claim| claim.with_new_token(reactor));
    let bytes = serde_json::to_vec(&claim).expect("a claim has no maps");
    let put =
        RecordChange::put(RecordKind::REMOTE_CLAIM, Vec::new(), RecordValue { bytes, ..*old });
    // The old token was the sign of a copy, which a takeover needs.
    let detached = RecordValue { bytes: DETACHED.to_vec(), ..*old };
    let mark = RecordChange::put(RecordKind::REMOTE_CLAIM, COPY_KEY.to_vec(), detached);
    let change = Extension::AlterRecords(vec![put, mark]);
    plan.image = apply_extension(plan.image.clone(), plan.image.version() + 1, &change).0;
}
