//! The log's scenarios and models, one topic a file, in one binary: a test binary of its own takes
//! as long to link as its tests to run.

mod background_budget;
mod closed_loop;
#[path = "../common/mod.rs"]
mod common;
mod compaction;
mod damaged_headers;
mod deferred_space;
mod disk_failures;
mod erasure;
mod fast_drive;
mod foretold;
mod index_tails;
mod log_directory;
mod log_scenarios;
mod many_logs;
mod model;
mod narrow_drive;
mod open_files;
mod producer_ages;
mod real_disk;
mod rebuilt_transaction_indexes;
mod relocation;
mod remedies;
mod restart;
mod retention;
mod returning;
mod rounds;
mod scheduling;
mod scrub;
mod span_readers;
mod spans;
mod stop;
mod stored;
mod transaction_scenarios;
mod transactions;
mod unwritable;
mod volumes;
mod write_buffer;
mod write_once;
mod wrong_indexes;
