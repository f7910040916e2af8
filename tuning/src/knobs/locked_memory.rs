//! RLIMIT_MEMLOCK: memory that rings and registered buffers lock.

use ringlane_reactor::requirements;

use crate::knob::{HostSetting, Row};
use crate::limits::{self, Limit};
use crate::machine::Machine;

pub(super) const SETTING: HostSetting = HostSetting {
    name: "locked_memory",
    title: "RLIMIT_MEMLOCK",
    wanted: "512 KiB and 8 MiB per core, or unlimited (`LimitMEMLOCK=infinity`)",
    why: "io_uring needs 512 KiB. With less than 8 MiB per shard, the journal's buffers are not registered, so each write maps its pages again",
    source: "io_uring_register(2), IORING_REGISTER_BUFFERS; getrlimit(2)",
    read,
};

fn read(machine: &Machine) -> Vec<Row> {
    let shards = machine.host.allowed.len() as u64;
    let for_buffers = requirements::MEMLOCK_BYTES_PER_SHARD.saturating_mul(shards);
    let limit = Limit {
        name: "Max locked memory",
        directive: "LimitMEMLOCK",
        at_least: for_buffers.max(requirements::MEMLOCK_BYTES_MIN),
        unit_value: "infinity",
        remedy: requirements::MEMLOCK_REMEDY,
        show: limits::in_bytes,
    };
    vec![limit.read(machine)]
}
