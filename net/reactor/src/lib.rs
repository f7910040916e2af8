//! A shard's only way to the outside: spawn, clock, timers, files, sockets, mailboxes, randomness.
//! Each handle is an enum over two real things (`uring/`: glommio and a ring of our own; `epoll/`:
//! tokio, where the host refuses rings) and the simulation (`sim/`: virtual time, a seeded
//! scheduler, a disk and a network with faults). Nothing outside this crate can tell which one it
//! runs on.
//!
//! Modules import each other in one direction: `reactor` the handles (`file`, `stream`, `timer` and
//! others), these `side`, that the three drivers, and those the plain types (`shard`, `metadata`,
//! `part` and others).

mod account;
mod address_book;
mod aligned;
mod allocator;
mod backoff;
mod buffer;
mod cgroup;
mod children;
mod claimed_directory;
mod clock;
mod clock_steps;
mod combine;
mod config;
mod device;
mod direct;
mod durations;
mod epoll;
mod executor;
mod file;
mod file_owner;
pub mod gssapi;
mod host;
pub mod host_files;
mod linux;
mod listener;
mod log_limit;
mod log_output;
mod mailbox;
mod metadata;
mod meter;
mod part;
mod preflight;
mod private_files;
mod process_memory;
mod queue;
mod reactor;
mod ready_list;
pub mod requirements;
mod reserve;
mod resolver;
mod rng;
mod run;
mod scheduler;
mod semaphore;
mod service_manager;
mod shard;
mod shared_bucket;
mod shared_cell;
mod shared_notify;
mod shared_pool;
mod side;
pub mod sim;
mod skip;
mod stalls;
mod stream;
mod sync;
mod threads;
mod timer;
mod token_bucket;
mod uring;
mod workers;

pub use account::Account;
pub use address_book::AddressBook;
pub use allocator::{Allocator, Heaps};
pub use backoff::Backoff;
pub use buffer::DirectBuffer;
pub(crate) use cgroup::container_limits;
pub use cgroup::{ContainerLimits, cpu_quota};
pub use children::{ChildEvent, Children};
pub use claimed_directory::{AbandonedDirectory, ClaimedDirectory};
pub use clock::Instant;
pub use clock_steps::{ClockStep, ClockSteps, StepKind};
pub use combine::{Either, LocalFuture, first_of, join_all, join_bounded, race};
pub use config::{Driver, ShardConfig, allowed_cpus};
pub use device::{
    Device, DeviceEstimate, DeviceStats, FlightRecord, Lane, Operation, PendingDeletion, Progress,
    ReadBudget, SlowCause, SlowCommits, Syncs,
};
pub use direct::DirectFile;
pub use durations::{BUCKETS_US, Durations};
pub use executor::Task;
pub use file::{Disk, File, FileLock};
pub use file_owner::FileOwner;
pub use host::{
    Space, hostname, is_out_of_descriptors, is_out_of_threads, open_files_max, read_small,
    read_to_string, resolve, resolve_all, resolve_to_listen, space,
};
pub use linux::{Keyboard, ext4_compatible_features, process_cpus, termination_requested};
pub use listener::{AddressReservation, Listener, reserve_address, reserve_port};
pub use log_output::{LogEnd, LogOutput};
pub use mailbox::{Mailbox, Mesh, Sender};
pub use metadata::{DirEntry, FileId, Metadata, OpenOptions, Unread};
pub use meter::{Measurement, Meter};
pub use part::{FileRange, Part};
pub use preflight::{Finding, Severity, choose_driver, preflight, shards_fitting};
pub use private_files::write_private_files;
pub use process_memory::{ProcessMemory, memory_limit};
pub use queue::Queue;
pub use reactor::Reactor;
pub use ready_list::ReadyList;
pub use reserve::RESERVE_FILE;
pub use rng::Rng;
pub use run::{run_shards, run_shards_with_workers};
pub use scheduler::BackgroundWork;
pub use semaphore::{Permit, Semaphore};
pub use service_manager::notify_service_manager;
pub use shard::ShardId;
pub use shared_bucket::SharedBucket;
pub use shared_cell::SharedCell;
pub use shared_notify::SharedNotify;
pub use shared_pool::{Claim, Loan, SharedPool};
pub use skip::skip_test;
pub use stalls::{STALL_MIN, Stalls};
pub use stream::{Chunk, DetachedStream, Stream};
pub use sync::{Notified, Notify, OneshotReceiver, OneshotSender, oneshot};
pub use timer::{Elapsed, Sleep};
pub use token_bucket::TokenBucket;
