//! RPS and XPS on a host with two sockets of 16 cores, whose card's queues do not divide the cores.

use ringlane_tuning::{CpuSet, Remedy, Report, check};

use crate::tree::Tree;

const QUEUES: &str = "/sys/devices/pci0000:3a/0000:3b:00.0/net/ens1f0/queues";

fn host_with(queues: usize) -> Tree {
    let tree = Tree::named("bare-metal");
    std::fs::remove_dir_all(tree.path.join(&QUEUES[1..])).expect("the recorded queues");
    for queue in 0..queues {
        set(&tree, &format!("rx-{queue}/rps_cpus"), &CpuSet::default());
        set(&tree, &format!("tx-{queue}/xps_cpus"), &CpuSet::default());
    }
    tree
}

fn set(tree: &Tree, file: &str, cpus: &CpuSet) {
    tree.write(&format!("{QUEUES}/{file}"), cpus.mask("00000000,00000000").as_bytes());
}

fn checked(tree: &Tree) -> Report {
    check(&tree.machine(), |knob| knob.name == "packet_steering")
}

/// Returns the CPUs that `apply` would write to the files with this name.
fn wanted(tree: &Tree, name: &str) -> Vec<Vec<usize>> {
    let report = checked(tree);
    let changes =
        report.knobs.iter().flat_map(|knob| &knob.rows).flat_map(|row| match &row.remedy {
            Remedy::Apply(changes) => changes.as_slice(),
            _ => &[],
        });
    let cpus = |mask: &str| {
        let bits = u64::from_str_radix(&mask.trim().replace(',', ""), 16).expect("a mask");
        (0..64).filter(|cpu| bits >> cpu & 1 == 1).collect()
    };
    changes.filter(|change| change.path.ends_with(name)).map(|it| cpus(&it.value)).collect()
}

#[test]
fn a_send_queue_has_whole_cores_of_one_socket_and_every_core_has_a_queue() {
    for count in [2, 3, 7, 21, 31, 32, 63, 64, 100] {
        let queues = wanted(&host_with(count), "xps_cpus");
        assert_eq!(queues.len(), count, "no queue stays unused");
        for cpus in &queues {
            assert!(cpus.iter().all(|cpu| cpus.contains(&(cpu ^ 32))), "{count}: {cpus:?}");
            assert!(cpus.iter().all(|cpu| cpu / 16 % 2 == cpus[0] / 16 % 2), "{count}: {cpus:?}");
            assert!(cpus.len() / 2 <= 16_usize.div_ceil(count / 2), "{count}: {cpus:?}");
        }
        assert_eq!(CpuSet::from_iter(queues.concat()).len(), 64, "{count}");
    }
}

#[test]
fn a_queue_of_the_cards_socket_has_its_interrupt_on_a_core_that_sends_on_it() {
    let tree = host_with(21);
    let (queues, placement) = (wanted(&tree, "xps_cpus"), tree.machine().host.placement());
    let near = queues.iter().zip(&placement.interrupts).filter(|(cpus, _)| cpus[0] < 16);
    assert_eq!(near.filter(|(cpus, interrupt)| cpus.contains(&interrupt.cpu)).count(), 11);
}

#[test]
fn a_drivers_map_stays_unless_it_shares_a_queue_between_sockets_or_leaves_a_shard_out() {
    let is_kept = |cpus_of: fn(usize) -> Vec<usize>| {
        let tree = host_with(16);
        for queue in 0..16 {
            set(&tree, &format!("tx-{queue}/xps_cpus"), &CpuSet::from_iter(cpus_of(queue)));
        }
        wanted(&tree, "xps_cpus").is_empty()
    };
    assert!(is_kept(|queue| vec![2 * queue, 2 * queue + 1]));
    assert!(!is_kept(|queue| vec![queue, queue + 16]));
    assert!(!is_kept(|queue| vec![queue]));
}

#[test]
fn received_packets_are_steered_only_to_the_cpus_of_the_interrupts() {
    assert_eq!(wanted(&host_with(7), "rps_cpus"), vec![Vec::from_iter(32..48); 7]);
    let tree = host_with(21);
    assert!(wanted(&tree, "rps_cpus").is_empty(), "each of these CPUs has a queue");
    set(&tree, "rx-3/rps_cpus", &CpuSet::from_iter(0..16));
    assert_eq!(wanted(&tree, "rps_cpus"), [[0_usize; 0]]);
}
