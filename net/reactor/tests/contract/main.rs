//! The contract of the reactor: every test runs on both real drivers and, with several seeds, in the simulation.
//! Code that keeps to what is tested here cannot tell them apart.

mod cancellation;
mod deletion;
mod direct;
mod directories;
mod files;
mod listeners;
mod mailboxes;
mod ranges;
mod setting;
mod streams;
mod tasks;
mod timers;
mod waiting;
