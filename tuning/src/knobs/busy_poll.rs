//! Whether blocking reads and polls spin on the network card.

use crate::knob::{HostSetting, Row};
use crate::machine::Machine;
use crate::sysctl;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "busy_poll",
    title: "busy polling of sockets",
    wanted: "`net.core.busy_poll` and `net.core.busy_read` 0",
    why: "these settings make poll(2) and blocking reads spin in all processes, and the broker's io_uring receives use neither. To trade CPU for latency in the broker, set `ringlane.spin.us`",
    source: "kernel: admin-guide/sysctl/net, busy_poll and busy_read; io_uring_register_napi(3)",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    let names = ["net.core.busy_poll", "net.core.busy_read"];
    names.map(|name| sysctl::bounded(machine, name, 0, |value| value == 0, "")).to_vec()
}
