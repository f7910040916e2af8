//! A flood of log lines is cut short and counted.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::arguments;
use crate::support::broker::{Directory, Launch, wait_until};

#[test]
fn repeated_lines_are_suppressed_and_counted() {
    let directory = Directory::new();
    let mut launch = Launch::new(&directory, &arguments(&directory));
    let address = wait_until("it is ready", || launch.address());
    for _ in 0..500 {
        let mut stream = TcpStream::connect(&address).expect("it listens");
        stream.write_all(b"GET ").expect("it reads");
        // Ends when the broker closes the connection, with or without a reset.
        let _ = stream.read_to_end(&mut Vec::new());
    }
    let log =
        wait_until("it counts", || Some(launch.log()).filter(|log| log.contains("lines like")));
    assert!(log.matches("connection closed").count() < 250, "{log}");
    assert!(!log.contains("ERROR"), "{log}");
}
