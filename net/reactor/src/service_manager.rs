//! Sends state changes to systemd, in the protocol of sd_notify(3).

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends `state`, such as `READY=1`, to `$NOTIFY_SOCKET`. Does nothing without that variable.
///
/// # Errors
/// As sendto(2).
pub fn notify_service_manager(state: &str) -> io::Result<()> {
    let socket = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
    socket.map_or(Ok(()), |socket| send(&socket, state))
}

fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIMEOUT))?;
    sender.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[test]
fn an_at_sign_names_an_abstract_socket() {
    let name = format!("ringlane-notify-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let manager = UnixDatagram::bind_addr(&address).unwrap();
    send(OsStr::new(&format!("@{name}")), "READY=1").unwrap();
    let mut received = [0; 16];
    let len = manager.recv(&mut received).unwrap();
    assert_eq!(&received[..len], b"READY=1");
}
