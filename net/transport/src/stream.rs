//! A connected byte stream, plain or TLS.
//!
//! At most one task reads and one writes at a time. A read may be cancelled without losing data.
//! After a cancelled write the stream is unusable.

use std::cell::{Cell, RefCell};
use std::io::{self, BufRead, IoSlice, Write};
use std::net::SocketAddr;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Instant, Part, Reactor, Stream as Socket};
use ringlane_wire::frame::{FrameAssembler, FrameError};
use rustls::Connection;

use crate::diagnosis::explain;
use crate::error::Error;

/// Plaintext encrypted for one send. It bounds what a slow reader pins, and stays in the L2 cache.
const SEND_BYTES: usize = 256 << 10;

/// The largest plaintext of a TLS record, and an upper bound of what encryption adds to it.
const RECORD_BYTES: usize = 16 << 10;
const RECORD_OVERHEAD_BYTES: usize = 32;

/// The rest of a frame is received straight into its buffer if this much is missing.
const DIRECT_BYTES_MIN: usize = 32 << 10;
const DIRECT_BYTES_MAX: usize = 1 << 20;
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// A connection. Clones share it. It closes with the last of them, or with [`Stream::shutdown`].
#[derive(Clone)]
pub struct Stream {
    socket: Socket,
    tls: Option<Rc<Session>>,
    pub(crate) reauthenticate_at: Option<Instant>,
}

struct Session {
    /// `None` once the stream is detached.
    connection: RefCell<Option<Box<Connection>>>,
    /// Received together with the end of the handshake, and not yet decrypted.
    early: Cell<Vec<u8>>,
    is_writing: Cell<bool>,
}

/// A connection on its way to another shard; see [`Stream::detach`].
#[must_use = "no shard serves the connection until it is attached"]
pub struct DetachedStream {
    socket: ringlane_reactor::DetachedStream,
    tls: Option<(Box<Connection>, Vec<u8>)>,
    reauthenticate_at: Option<Instant>,
}

impl DetachedStream {
    /// Continues the connection on the shard of `reactor`.
    ///
    /// # Errors
    /// As [`Reactor::attach`].
    pub fn attach(self, reactor: &Reactor) -> io::Result<Stream> {
        let socket = reactor.attach(self.socket)?;
        let stream = match self.tls {
            Some((connection, early)) => Stream::encrypted(socket, connection, early),
            None => socket.into(),
        };
        Ok(Stream { reauthenticate_at: self.reauthenticate_at, ..stream })
    }
}

impl From<Socket> for Stream {
    fn from(socket: Socket) -> Self {
        Self { socket, tls: None, reauthenticate_at: None }
    }
}

impl Stream {
    pub(crate) fn encrypted(socket: Socket, connection: Box<Connection>, early: Vec<u8>) -> Self {
        let (connection, early) = (RefCell::new(Some(connection)), Cell::new(early));
        let session = Session { connection, early, is_writing: Cell::new(false) };
        Self { tls: Some(Rc::new(session)), ..socket.into() }
    }

    /// Like [`Socket::detach`]. The TLS session goes with the connection.
    ///
    /// # Errors
    /// As [`Socket::detach`].
    pub async fn detach(&self) -> io::Result<DetachedStream> {
        let socket = self.socket.detach().await?;
        let take = |tls: &Rc<Session>| {
            tls.connection.take().map(|it| (it, tls.early.take())).ok_or_else(detached)
        };
        let tls = self.tls.as_ref().map(take).transpose()?;
        Ok(DetachedStream { socket, tls, reauthenticate_at: self.reauthenticate_at })
    }

    /// The other end's address.
    pub fn peer(&self) -> SocketAddr {
        self.socket.peer()
    }

    /// This end's address.
    pub fn local(&self) -> SocketAddr {
        self.socket.local()
    }

    /// Whether this is a TLS stream, which cannot send ranges of files.
    pub fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// When [`crate::Dialer::log_in`] has to precede the next request, if the session expires.
    pub fn reauthenticate_at(&self) -> Option<Instant> {
        self.reauthenticate_at
    }

    /// Passes the next bytes to `sink`, in one or more calls. Returns their number, which is 0
    /// once the peer has closed the connection.
    ///
    /// # Errors
    /// As recv(2); `PermissionDenied` with an [`Error::Tls`] if the peer rejected this side's
    /// certificate, which a TLS 1.3 client learns only here.
    pub async fn read_with(&self, mut sink: impl FnMut(&[u8])) -> io::Result<usize> {
        if let Some(tls) = &self.tls
            && let Some(len) = tls.decrypt(&tls.early.take(), &mut sink)?
        {
            return Ok(len);
        }
        loop {
            let chunk = self.socket.read().await?;
            let Some(tls) = self.tls.as_ref().filter(|_| !chunk.is_empty()) else {
                sink(&chunk);
                return Ok(chunk.len());
            };
            if let Some(len) = tls.decrypt(&chunk, &mut sink)? {
                return Ok(len);
            }
        }
    }

    /// Feeds the next bytes to `assembler`, and passes complete frames to `out`. Returns the
    /// number of bytes and the assembler's result.
    ///
    /// # Errors
    /// As [`Stream::read_with`].
    pub async fn read_frames(
        &self,
        assembler: &mut FrameAssembler,
        mut out: impl FnMut(Bytes),
    ) -> io::Result<(usize, Result<(), FrameError>)> {
        if self.tls.is_none()
            && let Some((buffer, room @ DIRECT_BYTES_MIN..)) = assembler.unfilled()
            && let Some(len) =
                Box::pin(self.socket.read_into(buffer, room.min(DIRECT_BYTES_MAX))).await?
        {
            return Ok((len, assembler.push(&[], &mut out)));
        }
        let mut framed = Ok(());
        let push = |bytes: &[u8]| framed = framed.and_then(|()| assembler.push(bytes, &mut out));
        let len = self.read_with(push).await?;
        Ok((len, framed))
    }

    /// Returns the next bytes, or none at the end. Over TLS, [`Stream::read_with`] saves a copy.
    ///
    /// # Errors
    /// As [`Stream::read_with`].
    pub async fn read(&self) -> io::Result<Chunk> {
        if self.tls.is_none() {
            return Ok(Chunk(Received::Plain(self.socket.read().await?)));
        }
        let mut bytes = Vec::new();
        self.read_with(|plaintext| bytes.extend_from_slice(plaintext)).await?;
        Ok(Chunk(Received::Decrypted(bytes)))
    }

    /// Sends all of `parts` in order. Waits while the peer does not read.
    ///
    /// # Errors
    /// As send(2). The stream is unusable then.
    pub async fn write_all(&self, parts: Vec<Bytes>) -> io::Result<()> {
        let Some(tls) = &self.tls else { return self.socket.write_all(parts).await };
        let mut remaining: usize = parts.iter().map(Bytes::len).sum();
        let mut slices: Vec<_> = parts.iter().map(|part| IoSlice::new(part)).collect();
        let mut slices = &mut slices[..];
        tls.is_writing.set(true);
        while remaining > 0 {
            let len = remaining.min(SEND_BYTES);
            let records = tls.encrypt(&mut slices, len)?;
            self.socket.write_all(vec![records.into()]).await?;
            remaining -= len;
        }
        tls.is_writing.set(false);
        Ok(())
    }

    /// Like [`Stream::write_all`]. A plain stream sends ranges of files without copying them.
    ///
    /// # Errors
    /// As [`Stream::write_all`]; `InvalidInput` for a range of a file on a TLS stream.
    pub async fn write_parts(&self, parts: Vec<Part>) -> io::Result<()> {
        if self.tls.is_none() {
            return self.socket.write_parts(parts).await;
        }
        let in_memory = parts.into_iter().map(|part| match part {
            Part::Bytes(bytes) => Ok(bytes),
            Part::File(_) => Err(io::ErrorKind::InvalidInput),
        });
        self.write_all(in_memory.collect::<Result<_, _>>()?).await
    }

    /// Makes the kernel fail the connection once the peer's host has been silent for `timeout`.
    ///
    /// # Errors
    /// As setsockopt(2).
    pub fn set_keepalive(&self, timeout: Duration) -> io::Result<()> {
        self.socket.set_keepalive(timeout)
    }

    /// Returns how many written bytes the peer's host has not acknowledged yet.
    ///
    /// # Errors
    /// As ioctl(2).
    pub fn unacknowledged_bytes(&self) -> io::Result<usize> {
        self.socket.unacknowledged_bytes()
    }

    /// Sends TLS's close_notify, unless the peer has stopped reading, and then shuts down.
    pub async fn close(&self, reactor: &Reactor) {
        if let Some(tls) = self.tls.as_ref().filter(|tls| !tls.is_writing.replace(true)) {
            let mut alert = Vec::new();
            if let Some(connection) = tls.connection.borrow_mut().as_mut() {
                connection.send_close_notify();
                take_records(connection, &mut alert);
            }
            // The peer may be gone already.
            let _ = reactor.timeout(CLOSE_TIMEOUT, self.socket.write_all(vec![alert.into()])).await;
        }
        self.shutdown();
    }

    /// Ends this side's direction, without TLS's close_notify. Reading continues.
    pub fn shutdown_write(&self) {
        self.socket.shutdown_write();
    }

    /// Ends both directions at once. A waiting read or write fails.
    pub fn shutdown(&self) {
        self.socket.shutdown();
    }
}

impl Session {
    /// Consumes `received`. Returns the length of the plaintext, or `None` if more has to arrive.
    fn decrypt(
        &self,
        mut received: &[u8],
        sink: &mut dyn FnMut(&[u8]),
    ) -> io::Result<Option<usize>> {
        let mut connection = self.connection.borrow_mut();
        let connection = connection.as_mut().ok_or_else(detached)?;
        let mut total = 0;
        loop {
            let mut reader = connection.reader();
            while let Ok(plaintext) = reader.fill_buf() {
                let len = plaintext.len();
                if len == 0 {
                    return Ok(Some(total));
                }
                sink(plaintext);
                reader.consume(len);
                total += len;
            }
            if received.is_empty() {
                return Ok((total > 0).then_some(total));
            }
            connection.read_tls(&mut received)?;
            connection.process_new_packets().map_err(|error| match error {
                rustls::Error::AlertReceived(_) => Error::Tls(explain(&error)).into(),
                _ => io::Error::new(io::ErrorKind::InvalidData, error),
            })?;
        }
    }

    /// Takes `len` bytes off `slices`, and returns their records. Small slices share a record.
    fn encrypt(&self, slices: &mut &mut [IoSlice<'_>], mut len: usize) -> io::Result<Vec<u8>> {
        let mut connection = self.connection.borrow_mut();
        let connection = connection.as_mut().ok_or_else(detached)?;
        let overhead = len.div_ceil(RECORD_BYTES) * RECORD_OVERHEAD_BYTES;
        let mut records = Vec::with_capacity(len + overhead);
        take_records(connection, &mut records);
        while len > 0 {
            // One record at a time, so that rustls reuses one buffer that is in the L1 cache.
            let limit = len.min(RECORD_BYTES);
            connection.set_buffer_limit(Some(limit));
            let mut covered = 0;
            let is_needed = |slice: &&IoSlice<'_>| {
                covered += slice.len();
                covered - slice.len() < limit
            };
            let count = slices.iter().take_while(is_needed).count();
            let taken = connection.writer().write_vectored(&slices[..count])?;
            // A pending key update counts against the limit, and may use it up.
            if taken == 0 && !connection.wants_write() {
                return Err(io::ErrorKind::WriteZero.into());
            }
            IoSlice::advance_slices(slices, taken);
            take_records(connection, &mut records);
            len -= taken;
        }
        Ok(records)
    }
}

fn detached() -> io::Error {
    io::ErrorKind::ConnectionAborted.into()
}

/// Moves what rustls wants to send to the end of `records`.
pub(crate) fn take_records(connection: &mut Connection, records: &mut Vec<u8>) {
    while connection.wants_write() {
        connection.write_tls(records).expect("writing to a vector cannot fail");
    }
}

/// Received bytes. May hold one of the shard's receive buffers until it is dropped.
pub struct Chunk(Received);

enum Received {
    Plain(ringlane_reactor::Chunk),
    Decrypted(Vec<u8>),
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Received::Plain(chunk) => chunk,
            Received::Decrypted(bytes) => bytes,
        }
    }
}
