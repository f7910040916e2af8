//! openraft's own suite for log stores and state machines, on the simulated disk.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::storage::RaftStateMachine;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftSnapshotBuilder, StorageError};
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{Options, Simulation};

use super::*;
use crate::raft::store::state_machine::{Published, StateMachine};
use crate::raft::types::{LeaderId, SnapshotMeta};

/// Opens each store in a directory of its own.
#[derive(Default)]
struct Builder(AtomicU64);

impl StoreBuilder<TypeConfig, LogStore, StateMachine> for Builder {
    async fn build(&self) -> Result<((), LogStore, StateMachine), StorageError<TypeConfig>> {
        let reactor = Reactor::current();
        let dir = PathBuf::from(format!("/data-{}", self.0.fetch_add(1, Ordering::Relaxed)));
        reactor.disk().create_dir_all(&dir).await.expect("is made");
        let space = Space::new(&reactor);
        let log = LogStore::open(&space, &dir).await.expect("opens");
        let state = StateMachine::open(&space, &dir, Published::default()).await.expect("opens");
        Ok(((), log, state))
    }
}

#[test]
fn openrafts_own_suite_passes() {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("controller", IpAddr::from([10, 0, 0, 1]), 1);
    let result = simulation.block_on(host, |_| Suite::test_all(Builder::default()));
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_late_build_does_not_replace_an_installed_snapshot() {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("controller", IpAddr::from([10, 0, 0, 1]), 1);
    simulation.block_on(host, |_| async {
        let ((), _, mut state) = Builder::default().build().await.expect("opens");
        let mut builder = state.get_snapshot_builder().await;
        let last_log_id = Some(LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index: 9 });
        let meta = SnapshotMeta { last_log_id, ..SnapshotMeta::default() };
        let bytes = crate::raft::store::snapshot::encode(&meta, &crate::ClusterImage::default());
        let install = state.install_snapshot(&meta, bytes);
        futures_util::future::try_join(install, builder.build_snapshot()).await.expect("writes");
        builder.build_snapshot().await.expect("writes");
        let current = state.get_current_snapshot().await.expect("reads").expect("exists");
        assert_eq!(current.meta.last_log_id, last_log_id);
    });
}
