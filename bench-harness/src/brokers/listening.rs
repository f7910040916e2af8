//! Which process listens on a port of this host: its socket is in /proc/net/tcp (proc_pid_net(5)), and the process that has
//! it open names it below /proc/PID/fd.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::FDTarget;

use crate::proc::descriptors;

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
    let mut pids = procfs::process::all_processes().ok()?.flatten().map(|it| it.pid as u32);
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
    let sockets = [tcp(), tcp6()].into_iter().flatten().flatten();
    sockets.filter(|it| it.state == TcpState::Listen).map(|it| {
        ((it.local_address.ip().to_canonical(), it.local_address.port()).into(), it.inode)
    })
}

/// The inodes of the sockets that the process has open.
fn sockets_of(pid: u32) -> impl Iterator<Item = u64> {
    descriptors(pid)
        .filter_map(|it| if let FDTarget::Socket(inode) = it { Some(inode) } else { None })
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
    use std::os::fd::OwnedFd;

    use super::*;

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
