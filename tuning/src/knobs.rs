//! The knobs, one a file; this is the one list of them. Checks, the documentation's table and `--only` derive from it.

mod busy_poll;
mod clock_source;
mod cpu_governor;
mod cpu_idle;
mod dirty_pages;
mod file_system;
mod interrupt_affinity;
mod io_completion;
mod io_scheduler;
mod io_uring_disabled;
mod kernel;
mod listen_backlog;
mod locked_memory;
mod mount_options;
mod open_files;
mod packet_steering;
mod pipe_pages;
mod queue_depth;
mod readahead;
mod socket_buffers;
mod swappiness;
mod systemd_unit;
mod transparent_huge_pages;
mod write_cache;

use crate::knob::HostSetting;

/// Every knob, in the order in which they are shown: what a broker cannot run without, then CPU, network, disk, memory.
pub const HOST_SETTINGS: &[HostSetting] = &[
    kernel::SETTING,
    io_uring_disabled::SETTING,
    locked_memory::SETTING,
    open_files::SETTING,
    systemd_unit::SETTING,
    cpu_governor::SETTING,
    cpu_idle::SETTING,
    clock_source::SETTING,
    interrupt_affinity::SETTING,
    packet_steering::SETTING,
    listen_backlog::SETTING,
    socket_buffers::SETTING,
    busy_poll::SETTING,
    pipe_pages::SETTING,
    io_scheduler::SETTING,
    queue_depth::SETTING,
    readahead::SETTING,
    io_completion::SETTING,
    write_cache::SETTING,
    file_system::SETTING,
    mount_options::SETTING,
    transparent_huge_pages::SETTING,
    dirty_pages::SETTING,
    swappiness::SETTING,
];
