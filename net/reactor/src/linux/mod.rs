//! What both real drivers ask of the kernel themselves: system calls that do not wait, on files and sockets, and the state
//! that belongs to the process.

mod affinity;
mod block_device;
mod each_file;
mod ext4;
mod file;
mod file_system_type;
mod file_systems;
mod give_way;
mod huge_pages;
mod in_place;
mod keyboard;
pub(crate) mod message;
mod modes;
mod process;
mod residency;
mod signal;
pub(crate) mod socket;
mod unlinked;
mod waiting;

pub use affinity::process_cpus;
pub(crate) use affinity::{cpu_set, move_threads, run_on};
pub(crate) use block_device::{BlockCounters, BlockDevice};
pub(crate) use each_file::sync_files_in;
pub use ext4::ext4_compatible_features;
pub(crate) use file::{
    OpenFile, broken_link, c_path, is_any, is_ready, open_flags, position, read_names, remove_tree,
    send_cached,
};
pub(crate) use file_system_type::{has_nominal_lengths, needs_file_syncs};
pub(crate) use file_systems::{FileSystems, directory};
pub(crate) use give_way::give_way;
pub(crate) use huge_pages::{allow_huge_pages_outside_heap, forbid_huge_pages};
pub use keyboard::Keyboard;
pub(crate) use modes::{DIRECTORY_MODE, FILE_MODE, close_to_others};
pub(crate) use process::{
    ThreadUsage, keep_freed_memory, monotonic, process_cpu_time, seed, thread_cpu_time, thread_id,
    thread_usage, wall_clock_ms,
};
pub(crate) use residency::{ask_cachestat, has_pages, is_resident};
pub use signal::termination_requested;
pub(crate) use signal::watch_termination;
pub(crate) use socket::ReservedSocket;
pub(crate) use unlinked::{has_other_descriptors, shrink, truncation_step};
