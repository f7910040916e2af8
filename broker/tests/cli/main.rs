//! The command line against the real broker: what goes in comes out, ends have their exit codes, and errors say what to do.

#![expect(clippy::disallowed_methods, reason = "a test of the binary stands outside the reactor")]

#[expect(dead_code, reason = "the librdkafka tests use the rest of it")]
#[path = "../librdkafka/broker.rs"]
mod broker;
mod cluster;
mod command;
mod dump;
mod encoded;
mod endings;
mod escapes;
mod groups;
mod input;
mod logs;
mod owner;
mod records;
mod remote;
mod topics;
mod transactions;
mod tune;
mod unreadable;
mod unwritten;
mod verify;
