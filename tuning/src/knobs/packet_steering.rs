//! RPS and XPS: which CPUs process what a network card's queues receive and send.

use crate::change::Change;
use crate::cpu_set::CpuSet;
use crate::host::{Nic, Placement, SendMap};
use crate::knob::{HostSetting, Row};
use crate::machine::Machine;
use crate::root::Unread;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "packet_steering",
    title: "RPS and XPS",
    wanted: "`rps_cpus`: the CPUs for the card's interrupts if it has fewer receive queues, else \
        none; `xps_cpus`: whole cores of one socket and node for each send queue, or the driver's \
        map if that is as good",
    why: "with few queues, one core would process every packet, but steering to a shard's CPU \
        interrupts the shard. Shards that send on one queue contend for its lock, and more so \
        across sockets",
    source: "kernel: networking/scaling, RPS Configuration and XPS Configuration",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    let (mut rows, placement) = (Vec::new(), machine.host.placement());
    for nic in machine.host.nics.iter().filter(|nic| nic.is_up) {
        rows.push(receiving(machine, &placement, nic));
        if nic.tx_queues > 1 {
            rows.push(sending(machine, &placement, nic));
        }
    }
    if rows.is_empty() {
        rows.push(Row::not_here("network card"));
    }
    rows
}

/// The mask of one queue.
struct Mask {
    path: String,
    text: String,
    cpus: CpuSet,
}

fn receiving(machine: &Machine, placement: &Placement, nic: &Nic) -> Row {
    let of = format!("{} receiving", nic.name);
    let masks = match masks(machine, nic, ("rx", nic.rx_queues, "rps_cpus")) {
        Ok(masks) => masks,
        Err(unread) => return Row::unread(of, &unread),
    };
    let cpus = placement.interrupt_cpus_of(&machine.host, nic);
    let wanted = if nic.rx_queues < cpus.len() { cpus } else { CpuSet::default() };
    // Somebody may have divided these CPUs among the queues.
    let is_good = |mask: &Mask| !mask.cpus.is_empty() && mask.cpus.and(&wanted) == mask.cpus;
    let kept = masks.iter().map(|mask| if is_good(mask) { &mask.cpus } else { &wanted });
    row(of, &masks, &Vec::from_iter(kept.cloned()))
}

fn sending(machine: &Machine, placement: &Placement, nic: &Nic) -> Row {
    let of = format!("{} sending", nic.name);
    let masks = match masks(machine, nic, ("tx", nic.tx_queues, "xps_cpus")) {
        Ok(masks) => masks,
        Err(unread) => return Row::unread(of, &unread),
    };
    let present = SendMap(masks.iter().map(|mask| mask.cpus.clone()).collect());
    let own = SendMap::of(&machine.host, nic);
    row(of, &masks, if present.is_as_good_as(&own, placement) { &present.0 } else { &own.0 })
}

/// Reads the mask of each queue (kind, count, file).
fn masks(
    machine: &Machine,
    nic: &Nic,
    (kind, count, file): (&str, usize, &str),
) -> Result<Vec<Mask>, Unread> {
    let read = |queue| {
        let path = format!("/sys/class/net/{}/queues/{kind}-{queue}/{file}", nic.name);
        let text = machine.root.setting(&path)?;
        let unclear = || Unread::Unreadable(format!("not a mask: {text}"));
        Ok(Mask { cpus: CpuSet::parse_mask(&text).ok_or_else(unclear)?, path, text })
    };
    (0..count).map(read).collect()
}

/// Shows the first queue that does not have its `wanted` CPUs.
fn row(of: String, masks: &[Mask], wanted: &[CpuSet]) -> Row {
    let shown = |set: &CpuSet| match set.is_empty() {
        true => "not steered".to_owned(),
        false => format!("CPU {set}"),
    };
    let wrong = || masks.iter().zip(wanted).filter(|(mask, wanted)| mask.cpus != **wanted);
    let Some((first, first_wanted)) = wrong().next() else {
        let is_steered = masks.iter().any(|mask| !mask.cpus.is_empty());
        return Row::well(of, if is_steered { "as recommended" } else { "not steered" });
    };
    let changes = wrong().map(|(mask, cpus)| Change::write(&mask.path, cpus.mask(&mask.text)));
    Row::to_change(of, shown(&first.cpus), shown(first_wanted), changes.collect())
}
