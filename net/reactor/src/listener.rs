//! Accepting connections, on every shard at once.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use crate::combine::first_of;
use crate::linux::ReservedSocket;
use crate::side::Side;
use crate::stream::{Stream, StreamSide};
use crate::{epoll, sim, uring};

/// An address that is ours to listen on, before any shard does. With port 0 it names the port that was found.
pub struct AddressReservation {
    pub(crate) address: SocketAddr,
    /// Keeps the port: bound with SO_REUSEPORT but not listening, so no connection reaches it. None in the simulation,
    /// where nobody else takes an address.
    pub(crate) socket: Option<ReservedSocket>,
    /// The same port on further addresses of the host.
    others: Vec<(SocketAddr, ReservedSocket)>,
}

/// How long [`reserve_address`] waits for a port that is taken. The ring of a process that was killed is taken down by a
/// kernel worker after the process is gone, and until then its accept holds the port: 6 to 9 ms, more on a busy machine.
const RELEASE_WAIT: Duration = Duration::from_secs(1);

const RELEASE_PAUSE: Duration = Duration::from_millis(5);

/// Reserves `address` on the real network. It fails when anyone listens there, another Ringlane included: SO_REUSEPORT
/// alone would let two brokers share a port. May block its thread for a second: to be called before there are shards.
///
/// # Errors
/// As bind(2): `AddrInUse`, `AddrNotAvailable`, `PermissionDenied`.
pub fn reserve_address(address: SocketAddr) -> io::Result<AddressReservation> {
    let mut waited = Duration::ZERO;
    loop {
        match ReservedSocket::bind(address) {
            Ok((address, socket)) => {
                return Ok(AddressReservation::bound(address, socket));
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && waited < RELEASE_WAIT => {
                std::thread::sleep(RELEASE_PAUSE);
                waited += RELEASE_PAUSE;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Reserves `port` on every address of the host, of IPv4 and IPv6; of IPv4 alone where the host has no IPv6.
///
/// # Errors
/// As [`reserve_address`].
pub fn reserve_port(port: u16) -> io::Result<AddressReservation> {
    match reserve_address((Ipv6Addr::UNSPECIFIED, port).into()) {
        Err(error) if is_without_ipv6(&error) => {
            reserve_address((Ipv4Addr::UNSPECIFIED, port).into())
        }
        reserved => reserved,
    }
}

fn is_without_ipv6(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EAFNOSUPPORT | libc::EADDRNOTAVAIL))
}

impl AddressReservation {
    /// Reserves `address` at once, or says why not.
    pub(crate) fn take(side: &Side, address: SocketAddr) -> io::Result<Self> {
        if let Side::Sim(shard) = side {
            return Ok(Self::simulated(sim::Listener::with_port(shard, address)));
        }
        let reserved = match ReservedSocket::bind(address) {
            Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && is_without_ipv6(&error) => {
                ReservedSocket::bind((Ipv4Addr::UNSPECIFIED, address.port()).into())
            }
            reserved => reserved,
        };
        reserved.map(|(address, socket)| Self::bound(address, socket))
    }

    fn bound(address: SocketAddr, socket: ReservedSocket) -> Self {
        Self { address, socket: Some(socket), others: Vec::new() }
    }

    /// Reserves the same port on `ip` too, so that one [`Listener`] accepts on both. Does nothing
    /// if the host lacks that address or its family, as every simulated host does. Never waits.
    ///
    /// # Errors
    /// As bind(2), such as `AddrInUse`. The other addresses stay reserved.
    pub fn extend_to(&mut self, ip: IpAddr) -> io::Result<()> {
        if self.socket.is_none() || self.addresses().any(|address| address.ip() == ip) {
            return Ok(());
        }
        match ReservedSocket::bind(SocketAddr::new(ip, self.address.port())) {
            Ok(other) => self.others.push(other),
            Err(error) if is_without_ipv6(&error) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Lets another process of this user, such as a child, reserve these addresses too. While this
    /// reservation lasts, nobody gets its port by asking for a free one.
    ///
    /// # Errors
    /// As setsockopt(2).
    pub fn share(&self) -> io::Result<()> {
        let others = self.others.iter().map(|(_, socket)| socket);
        self.socket.iter().chain(others).try_for_each(ReservedSocket::share)
    }

    /// Returns [`Self::address`], and then those of [`Self::extend_to`].
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        std::iter::once(self.address).chain(self.others.iter().map(|(address, _)| *address))
    }

    /// A simulated host's address.
    pub fn simulated(address: SocketAddr) -> Self {
        Self { address, socket: None, others: Vec::new() }
    }

    /// The address, with its real port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The listening sockets of one shard, one for each address of a reservation.
pub struct Listener {
    sockets: Vec<Socket>,
    /// Which socket the next accept tries first, so that a busy one starves no other.
    first: Cell<usize>,
}

enum Socket {
    Uring(uring::Listener),
    Epoll(epoll::Listener),
    Sim(sim::Listener),
}

impl Listener {
    pub(crate) fn open(
        side: &Side,
        reservation: &AddressReservation,
        backlog: u32,
    ) -> io::Result<Self> {
        let sockets = reservation.addresses().map(|address| Socket::open(side, address, backlog));
        Ok(Self { sockets: sockets.collect::<io::Result<_>>()?, first: Cell::new(0) })
    }

    /// The next connection.
    ///
    /// # Errors
    /// As accept(2). Running out of descriptors is such an error: wait, then accept again.
    pub async fn accept(&self) -> io::Result<Stream> {
        let first = self.first.replace((self.first.get() + 1) % self.sockets.len());
        let (later, sooner) = self.sockets.split_at(first);
        first_of(sooner.iter().chain(later).map(|socket| Box::pin(socket.accept())).collect()).await
    }
}

impl Socket {
    fn open(side: &Side, address: SocketAddr, backlog: u32) -> io::Result<Self> {
        Ok(match side {
            Side::Uring(shard) => Self::Uring(uring::Listener::open(shard, address, backlog)?),
            Side::Epoll(shard) => Self::Epoll(epoll::Listener::open(shard, address, backlog)?),
            Side::Sim(shard) => Self::Sim(sim::Listener::open(shard, address, backlog)?),
        })
    }

    /// May be cancelled without losing a connection.
    async fn accept(&self) -> io::Result<Stream> {
        Ok(Stream(match self {
            Self::Uring(listener) => StreamSide::Uring(listener.accept().await?),
            Self::Epoll(listener) => StreamSide::Epoll(listener.accept().await?),
            Self::Sim(listener) => StreamSide::Sim(listener.accept().await?),
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn a_port_that_is_let_go_soon_after_is_waited_for() {
        let loopback = "127.0.0.1:0".parse().unwrap();
        let (address, taken) = ReservedSocket::bind(loopback).unwrap();
        let began = Arc::new(Barrier::new(2));
        let waiting = {
            let began = began.clone();
            std::thread::spawn(move || {
                began.wait();
                reserve_address(address).map(|reservation| reservation.address)
            })
        };
        began.wait();
        // As long as it takes the other thread to find the port taken.
        for _ in 0..200 {
            assert!(ReservedSocket::bind(address).is_err(), "held until it is dropped");
        }
        drop(taken);
        assert_eq!(waiting.join().unwrap().unwrap(), address);
    }
}
