//! A connected TCP socket: reading through [`Receiving`], writing with as few vectored sends as the kernel allows, and from files
//! by way of `send_file.rs`.

use std::cell::{Cell, OnceCell};
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use io_uring::opcode;
use io_uring::types::Fd;
use rustix::net::SocketAddrAny;

use super::Shard;
pub(crate) use super::receive::Chunk;
use super::receive::Receiving;
use super::write_behind::{self, WriteBehind};
use super::zero_copy::ZeroCopy;
use crate::Part;
use crate::linux::message::{Message, SEND_BYTES_MAX, advance};
use crate::linux::socket;

/// See [`crate::Stream`].
#[derive(Clone)]
pub(crate) struct Stream(Rc<Connected>);

struct Connected {
    shard: Rc<Shard>,
    fd: Rc<OwnedFd>,
    receiving: Rc<Receiving>,
    peer: SocketAddr,
    local: SocketAddr,
    never_blocks_inline: Cell<bool>,
    zero_copy: ZeroCopy,
    behind: OnceCell<Rc<WriteBehind>>,
}

impl Stream {
    /// Wraps a socket that is connected to `peer`.
    pub(super) fn new(shard: &Rc<Shard>, fd: OwnedFd, peer: SocketAddr) -> io::Result<Self> {
        let local = socket::local(&fd)?;
        let fd = Rc::new(fd);
        let receiving = Receiving::new(fd.clone());
        let (shard, never_blocks_inline) = (shard.clone(), Cell::new(false));
        let (zero_copy, behind) = Default::default();
        let connected =
            Connected { shard, fd, receiving, peer, local, never_blocks_inline, zero_copy, behind };
        Ok(Self(Rc::new(connected)))
    }

    pub(crate) fn attach(
        shard: &Rc<Shard>,
        fd: OwnedFd,
        peer: SocketAddr,
        unread: Vec<u8>,
    ) -> io::Result<Self> {
        let stream = Self::new(shard, fd, peer)?;
        stream.0.receiving.put_back(unread);
        Ok(stream)
    }

    pub(crate) async fn detach(&self) -> io::Result<(OwnedFd, Vec<u8>)> {
        self.flush().await?;
        let fd = self.0.fd.try_clone()?;
        Ok((fd, self.0.receiving.detach(&self.0.shard).await?))
    }

    pub(crate) async fn connect(shard: &Rc<Shard>, address: SocketAddr) -> io::Result<Self> {
        let fd = Rc::new(socket::outgoing_socket(address)?);
        let target = Box::new(SocketAddrAny::from(address));
        let (start, len) = (target.as_ptr().cast(), target.addr_len());
        let connect = opcode::Connect::new(Fd(fd.as_raw_fd()), start, len);
        let resources = (target, fd);
        // SAFETY: the boxed address and the descriptor belong to the operation.
        let (connected, (_, fd)) = unsafe { shard.start(connect.build(), resources) }.await;
        connected?;
        socket::reject_self_connection(&fd)?;
        let fd = Rc::into_inner(fd).expect("the operation gave back the only owner");
        Self::new(shard, fd, address)
    }

    pub(crate) fn set_keepalive(&self, timeout: Duration) -> io::Result<()> {
        socket::set_keepalive(&self.0.fd, timeout)
    }

    pub(crate) fn limit_unsent(&self, bytes: usize) -> io::Result<()> {
        socket::limit_unsent(&self.0.fd, bytes)
    }

    pub(crate) fn set_buffer_sizes(
        &self,
        send: Option<usize>,
        receive: Option<usize>,
    ) -> io::Result<()> {
        socket::set_buffer_sizes(&self.0.fd, send, receive)
    }

    pub(crate) fn unacknowledged_bytes(&self) -> io::Result<usize> {
        socket::unacknowledged_bytes(&self.0.fd)
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.0.peer
    }

    pub(crate) fn local(&self) -> SocketAddr {
        self.0.local
    }

    pub(crate) async fn read(&self) -> io::Result<Chunk> {
        self.0.receiving.read(&self.0.shard).await
    }

    pub(crate) fn set_copying(&self, is_on: bool) {
        self.0.zero_copy.is_paused.set(is_on);
    }

    pub(crate) fn write_behind(&self) {
        self.0.behind.get_or_init(|| WriteBehind::new(self.0.fd.clone()));
    }

    /// Waits until the socket has taken the bytes whose write has returned.
    pub(super) async fn flush(&self) -> io::Result<()> {
        match self.0.behind.get() {
            Some(behind) => behind.flush().await,
            None => Ok(()),
        }
    }

    pub(crate) fn set_read_ahead(&self, is_on: bool) {
        self.0.receiving.set_read_ahead(&self.0.shard, is_on);
    }

    pub(crate) async fn read_into(
        &self,
        buffer: &mut Vec<u8>,
        max: usize,
    ) -> io::Result<Option<usize>> {
        self.0.receiving.read_into(&self.0.shard, buffer, max).await
    }

    pub(crate) async fn write_all(&self, parts: Vec<Bytes>) -> io::Result<()> {
        self.write_bytes(parts, false).await
    }

    pub(crate) async fn write_parts(&self, parts: Vec<Part>) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(parts.len());
        for part in parts {
            match part {
                Part::Bytes(part) => bytes.push(part),
                Part::File(range) => {
                    self.write_bytes(mem::take(&mut bytes), true).await?;
                    self.send_range(range).await?;
                }
            }
        }
        self.write_bytes(bytes, false).await
    }

    pub(super) fn shard(&self) -> &Rc<Shard> {
        &self.0.shard
    }

    pub(super) fn fd(&self) -> &OwnedFd {
        &self.0.fd
    }

    /// From now on system calls on the socket itself do not wait: sendfile(2) has no flag for that. The ring's operations go on
    /// waiting for the peer.
    pub(super) fn never_block_inline(&self) -> io::Result<()> {
        if self.0.receiving.is_detached() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        if !self.0.never_blocks_inline.replace(true) {
            socket::never_block(&self.0.fd)?;
        }
        Ok(())
    }

    /// Ready when the socket has room.
    pub(super) async fn writable(&self) -> io::Result<()> {
        self.0.shard.ready(self.0.fd.clone(), libc::POLLOUT).await
    }

    /// `more` says whether something follows at once: the kernel may wait for it.
    pub(crate) async fn write_bytes(&self, parts: Vec<Bytes>, more: bool) -> io::Result<()> {
        if self.0.receiving.is_detached() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let mut parts = parts;
        parts.retain(|part| !part.is_empty());
        parts.reverse();
        if let Some(behind) = self.0.behind.get() {
            behind.flush().await?;
            if !more && matches!(&parts[..], [part] if part.len() <= write_behind::BYTES_MAX) {
                behind.clone().start(&self.0.shard, parts.remove(0));
            }
        }
        while !parts.is_empty() {
            let (sent, unsent) = self.send(parts, more).await;
            parts = unsent;
            match sent {
                // With O_NONBLOCK, the ring does not wait for a peer that has ended its side.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    Box::pin(self.writable()).await?
                }
                sent => advance(&mut parts, sent?),
            }
        }
        Ok(())
    }

    /// Sends a beginning of `parts`, which are in reverse order.
    async fn send(&self, parts: Vec<Bytes>, more: bool) -> (io::Result<usize>, Vec<Bytes>) {
        let (shard, fd) = (&self.0.shard, Fd(self.0.fd.as_raw_fd()));
        let flags = libc::MSG_NOSIGNAL | libc::MSG_WAITALL | if more { libc::MSG_MORE } else { 0 };
        if self.0.zero_copy.suits(shard, &parts)
            && let Some(sent) =
                Box::pin(self.0.zero_copy.send(shard, &self.0.fd, &parts, flags)).await
        {
            return (sent, parts);
        }
        let (sent, parts) = if let [part] = &parts[..] {
            let len = part.len().min(SEND_BYTES_MAX) as u32;
            let send = opcode::Send::new(fd, part.as_ptr(), len).flags(flags).build();
            let resources = (parts, self.0.fd.clone());
            // SAFETY: the bytes are on the heap, and the operation owns them and the descriptor.
            let (sent, (parts, _)) = unsafe { shard.start(send, resources) }.await;
            (sent, parts)
        } else {
            let message = Message::new(&parts);
            let send = opcode::SendMsg::new(fd, &raw const message.header).flags(flags as u32);
            let resources = (parts, message, self.0.fd.clone());
            // SAFETY: as above; the header is boxed and points to a vector beside it.
            let (sent, (parts, ..)) = unsafe { shard.start(send.build(), resources) }.await;
            (sent, parts)
        };
        (sent.map(|sent| sent as usize), parts)
    }

    pub(crate) fn shutdown_write(&self) {
        if !self.0.receiving.is_detached() {
            socket::shut_down_write(&self.0.fd);
        }
    }

    pub(crate) fn shutdown(&self) {
        if !self.0.receiving.is_detached() {
            socket::shut_down(&self.0.fd);
            self.0.receiving.abort(&self.0.shard);
        }
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        // The receive holds the socket: it closes with the cancelled receive's last completion.
        self.receiving.stop(&self.shard);
        if let Some(behind) = self.behind.get() {
            behind.cancel(&self.shard);
        }
    }
}
