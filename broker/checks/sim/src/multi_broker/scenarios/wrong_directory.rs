//! A node starts on the directory of another cluster, or on logs without controller data. It exits
//! with the cause, and nothing is harmed.

use ringlane_reactor::sim::{CrashKind, Options};

use super::{SEEDS, all, create, put, wait_for_error};
use crate::multi_broker::Brokers;

fn copy_directory(from: &Brokers, to: &mut Brokers, node: i32) {
    to.lose_disk(node);
    let (source, host, data) =
        (from.member(node), to.member(node).host, to.member(node).data.clone());
    for file in from.simulation.files(source.host) {
        let bytes = from.simulation.read_file(source.host, &file).expect("it is listed");
        let path = file.replacen(&source.data, &data, 1);
        let parent = path.rsplit_once('/').expect("it is absolute").0;
        to.simulation.create_dir(host, parent).expect("a good disk");
        to.simulation.write_file(host, &path, &bytes).expect("a good disk");
    }
}

#[test]
fn a_directory_of_another_cluster_is_refused() {
    for (count, node) in [(1, 1), (3, 1), (3, 3)] {
        // Restarts give it a higher term and a longer log.
        let mut other = Brokers::new(Options::seed(100), count);
        for _ in 0..4 {
            other.start();
            other.stop(other.nodes());
        }
        let mut brokers = Brokers::serving(node as u64);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        brokers.stop([node]);
        copy_directory(&other, &mut brokers, node);
        brokers.boot(node);
        wait_for_error(&mut brokers, node, "belongs to the cluster");
        put(&mut brokers, "two");
        brokers.lose_disk(node);
        brokers.start();
        assert_eq!(all(&mut brokers), ["one", "two"]);
    }
}

#[test]
fn logs_without_controller_data_found_no_cluster() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        for node in brokers.nodes() {
            brokers.crash(node, CrashKind::Process);
            let host = brokers.member(node).host;
            let files = brokers.simulation.files(host);
            for file in files.iter().filter(|file| file.contains("__cluster_metadata")) {
                brokers.simulation.remove_file(host, file).expect("it is listed");
            }
        }
        // The would-be founder has no logs of its own.
        brokers.lose_disk(1);
        brokers.nodes().for_each(|node| brokers.boot(node));
        for node in [2, 3] {
            wait_for_error(&mut brokers, node, "has partition logs");
            let files = brokers.simulation.files(brokers.member(node).host);
            assert!(files.iter().any(|file| file.contains("/orders-0/")), "seed {seed}");
        }
        assert!(!brokers.member(1).is_ready(), "seed {seed}");
    }
}
