//! Broker processes with secured listeners, and `ringlane` commands as their clients.

mod clusters;
mod listeners;
mod oauth;
mod renewal;
mod site;
