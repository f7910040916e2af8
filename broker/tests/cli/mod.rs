//! The command line against the real broker: what goes in comes out, ends have their exit codes, and errors say what to do.

mod apply;
mod cluster;
mod debug;
mod disks;
mod dump;
mod encoded;
mod endings;
mod escapes;
mod exact;
mod groups;
mod habits;
mod input;
mod logs;
mod owner;
mod pipes;
mod positions;
mod records;
mod remote;
mod top;
mod topics;
mod transactions;
mod tune;
mod typed;
mod unreadable;
mod unwritten;
mod verify;
