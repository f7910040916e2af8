//! Which process listens on a port of this host: its socket is in /proc/net/tcp (proc_pid_net(5)), and the process that has
//! it open names it below /proc/PID/fd.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr};

/// The process that listens on `port` of `address`, or of any address if that is unspecified. None
/// where that is another host, or the process is not ours to look at.
pub(crate) fn listening_pid(address: IpAddr, port: u16) -> Option<u32> {
    if !is_local(address) {
        return None;
    }
    let is_wanted = |bound: SocketAddr| {
        address.is_unspecified() && bound.port() == port || accepts(bound, (address, port).into())
    };
    let wanted = listeners().filter(|(bound, _)| is_wanted(*bound));
    let inodes: Vec<u64> = wanted.map(|(_, inode)| inode).collect();
    let processes = fs::read_dir("/proc").ok()?;
    let mut pids = processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.find(|pid| sockets_of(*pid).any(|inode| inodes.contains(&inode)))
}

/// The addresses on which the process listens.
pub(crate) fn listening_addresses(pid: u32) -> Vec<SocketAddr> {
    let own: BTreeSet<u64> = sockets_of(pid).collect();
    listeners().filter(|(_, inode)| own.contains(inode)).map(|(bound, _)| bound).collect()
}

/// Whether a socket of this host that is bound to `bound` gets the connections to `address`.
pub(crate) fn accepts(bound: SocketAddr, address: SocketAddr) -> bool {
    bound.port() == address.port()
        && (bound.ip() == address.ip() || bound.ip().is_unspecified() && is_local(address.ip()))
}

/// Whether packets to `address` stay on this host: a socket can be bound to it.
pub(crate) fn is_local(address: IpAddr) -> bool {
    std::net::UdpSocket::bind((address, 0)).is_ok()
}

/// The address and the inode of each listening socket.
fn listeners() -> impl Iterator<Item = (SocketAddr, u64)> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter();
    let tables = tables.filter_map(|path| fs::read_to_string(path).ok());
    tables.flat_map(|table| table.lines().filter_map(listener).collect::<Vec<_>>())
}

/// Parses a row of /proc/net/tcp. The address is in words of 32 bits, in the host's byte order.
fn listener(row: &str) -> Option<(SocketAddr, u64)> {
    const LISTEN: &str = "0A";
    let fields: Vec<&str> = row.split_ascii_whitespace().collect();
    let (hex, port) = fields.get(1).filter(|_| fields.get(3) == Some(&LISTEN))?.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(hex.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let bytes = (0..hex.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(((ip, u16::from_str_radix(port, 16).ok()?).into(), fields.get(9)?.parse().ok()?))
}

/// The inodes of the sockets that the process has open.
fn sockets_of(pid: u32) -> impl Iterator<Item = u64> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
    descriptors.filter_map(|entry| {
        let target = fs::read_link(entry.ok()?.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
    use std::os::fd::OwnedFd;

    use super::*;

    #[test]
    fn a_table_names_the_listening_socket() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:2384 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1234 1 0 100 0 0 10 0
   1: 0100007F:2384 0100007F:9000 01 00000000:00000000 00:00000000 00000000     0        0 1235 1 0 20 4 30 10 -1
   2: 0100007F:2385 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1236 1 0 100 0 0 10 0
";
        let found: Vec<_> = table.lines().filter_map(listener).collect();
        let here = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        assert_eq!(found, [(here(9092), 1234), (here(9093), 1236)]);
    }

    #[test]
    fn this_process_is_found_by_its_port() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let here = IpAddr::V4(Ipv4Addr::LOCALHOST);
        assert_eq!(listening_pid(here, port), Some(std::process::id()));
        assert_eq!(listening_pid(Ipv4Addr::new(127, 0, 0, 2).into(), port), None);
        assert!(listening_addresses(std::process::id()).contains(&(here, port).into()));
        // A child that another test is spawning has a copy, which would still listen after a drop.
        TcpStream::from(OwnedFd::from(listener)).shutdown(Shutdown::Both).expect("it listens");
        assert_eq!(listening_pid(here, port), None);
        assert_eq!(listening_pid(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), port), None);
    }
}
