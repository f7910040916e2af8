//! A connection between two brokers: length-prefixed messages, pings and a timeout.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Notify, Part, Queue, Reactor, Task, race};
use ringlane_transport::{DetachedStream, Stream};
use ringlane_wire::FrameAssembler;

/// The largest message: a snapshot of the cluster's state.
const MESSAGE_BYTES_MAX: usize = 1 << 30;

/// The length that precedes a message.
const LENGTH_BYTES: usize = 4;

/// A copy of so little costs less than a vectored send.
const COPIED_BYTES_MAX: usize = 2 << 10;

/// Each side sends a ping, an empty frame, this often.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// A link fails when its reader has received nothing for this many ping intervals. Counting
/// intervals instead of time keeps a pause of this process from being blamed on the peer.
const SILENT_INTERVALS_MAX: u32 = 5;

/// The kernel's timeout, for links whose reader is busy.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// A connection to another broker. One task at a time may call [`Link::next`]. Dropping the link
/// closes it.
pub(crate) struct Link {
    shared: Rc<Shared>,
    /// 0 until the handshake is complete.
    version: u16,
    assembler: RefCell<FrameAssembler>,
    /// Complete messages of the last chunk read.
    received: RefCell<VecDeque<Bytes>>,
    pings: Option<Task<()>>,
    /// The bytes of the complete messages that were read on this shard, and what was read beyond.
    read_bytes: Cell<(u64, usize)>,
}

/// A link on its way to another shard.
pub(crate) struct DetachedLink {
    stream: DetachedStream,
    version: u16,
    assembler: FrameAssembler,
    received: VecDeque<Bytes>,
}

impl DetachedLink {
    /// Continues the link on the shard of `reactor`.
    ///
    /// # Errors
    /// As [`Reactor::attach`].
    pub(crate) fn attach(self, reactor: &Reactor) -> io::Result<Link> {
        let mut link = Link::resume(self.stream.attach(reactor)?, self.assembler, self.received);
        if self.version > link.version {
            link.upgrade(reactor, self.version);
        }
        Ok(link)
    }
}

/// What a link shares with its ping task.
struct Shared {
    stream: Stream,
    is_writing: Cell<bool>,
    written: Notify,
    /// For how many ping intervals the reader has waited. `None` while it does other work.
    silent_intervals: Cell<Option<u32>>,
    has_timed_out: Cell<bool>,
}

impl Link {
    /// Wraps a new connection, before its handshake.
    pub(super) fn new(stream: impl Into<Stream>) -> Self {
        Self::resume(stream.into(), FrameAssembler::new(MESSAGE_BYTES_MAX), VecDeque::new())
    }

    /// Wraps a connection from which `received` and a part of the next frame were already read.
    pub(crate) fn resume(
        stream: Stream,
        mut assembler: FrameAssembler,
        received: VecDeque<Bytes>,
    ) -> Self {
        assembler.set_max_bytes(MESSAGE_BYTES_MAX);
        // Where a sandbox lacks the socket options, pings still detect a dead peer.
        let _ = stream.set_keepalive(KEEPALIVE_TIMEOUT);
        let shared = Rc::new(Shared {
            stream,
            is_writing: Cell::new(false),
            written: Notify::new(),
            silent_intervals: Cell::new(None),
            has_timed_out: Cell::new(false),
        });
        let (assembler, received) = (RefCell::new(assembler), RefCell::new(received));
        Self { shared, version: 0, assembler, received, pings: None, read_bytes: Cell::default() }
    }

    /// Switches to the negotiated `version`, and starts the pings.
    pub(super) fn upgrade(&mut self, reactor: &Reactor, version: u16) {
        self.version = version;
        let (shared, timers) = (self.shared.clone(), reactor.clone());
        let pings = async move {
            race(shared.ping(&timers), shared.time_out(&timers)).await;
            shared.stream.shutdown();
        };
        self.pings = Some(reactor.spawn(Queue::Controller, pings));
    }

    /// Takes the link from this shard.
    ///
    /// # Errors
    /// As [`Stream::detach`]. The link is closed then.
    pub(crate) async fn detach(mut self) -> io::Result<DetachedLink> {
        while self.shared.is_writing.replace(true) {
            self.shared.written.notified().await;
        }
        self.pings = None;
        let stream = self.shared.stream.detach().await?;
        let assembler = self.take_assembler();
        Ok(DetachedLink {
            stream,
            version: self.version,
            assembler,
            received: self.received.take(),
        })
    }

    /// Returns the highest protocol version that both brokers support.
    pub(crate) fn version(&self) -> u16 {
        self.version
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.shared.stream.is_encrypted()
    }

    /// Returns whether the link was closed because the peer was silent.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.shared.has_timed_out.get()
    }

    /// Sends `parts` as one message, which must not be empty. Waits while the peer does not read.
    /// Cancelling this in the middle of the write closes the link.
    ///
    /// # Errors
    /// As send(2), and `TimedOut`. The link is closed then.
    pub(crate) async fn send(&self, parts: &[Bytes]) -> io::Result<()> {
        self.shared.send(parts).await
    }

    /// Like [`Self::send`], in pieces. `admit` gets the number of bytes that are left, and returns
    /// how many of them may be written now, at least one. Ranges of files need a link without TLS.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub(crate) async fn send_in_pieces(
        &self,
        parts: Vec<Part>,
        admit: impl AsyncFnMut(usize) -> usize,
    ) -> io::Result<()> {
        self.shared.send_in_pieces(parts, admit).await
    }

    /// Lets a small send return at once. Closing the link may then lose the last message.
    pub(crate) fn write_behind(&self) {
        self.shared.stream.write_behind();
    }

    /// Makes a send wait while the socket holds `bytes` that it has not sent.
    pub(crate) fn limit_unsent(&self, bytes: usize) {
        // Where a sandbox lacks the option, the windows still bound those bytes.
        let _ = self.shared.stream.limit_unsent(bytes);
    }

    /// Returns how many bytes of messages have been read, with those of an incomplete one. Only for
    /// a link that this shard has opened.
    pub(crate) fn read_bytes(&self) -> u64 {
        let (complete, beyond) = self.read_bytes.get();
        complete + beyond.saturating_sub(LENGTH_BYTES) as u64
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// As recv(2); `UnexpectedEof` if the peer closed the connection; `TimedOut` if it is silent.
    pub(crate) async fn next(&self) -> io::Result<Bytes> {
        self.next_with(|| {}).await
    }

    /// Like [`Self::next`]. Calls `on_read` whenever bytes have been read.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub(crate) async fn next_with(&self, mut on_read: impl FnMut()) -> io::Result<Bytes> {
        loop {
            if let Some(message) = self.received.borrow_mut().pop_front() {
                return Ok(message);
            }
            let ((mut complete, beyond), mut framed) = (self.read_bytes.get(), 0);
            let keep = |frame: Bytes| {
                complete += frame.len() as u64;
                framed += LENGTH_BYTES + frame.len();
                if !frame.is_empty() {
                    self.received.borrow_mut().push_back(frame);
                }
            };
            let mut lent = LentAssembler { assembler: self.take_assembler(), link: self };
            self.shared.silent_intervals.set(Some(0));
            let read = self.shared.stream.read_frames(&mut lent.assembler, keep).await;
            self.shared.silent_intervals.set(None);
            let (len, pushed) = read.map_err(|error| self.shared.cause(error))?;
            if len == 0 {
                let closed = "the peer closed the connection";
                return Err(self
                    .shared
                    .cause(io::Error::new(io::ErrorKind::UnexpectedEof, closed)));
            }
            pushed.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.read_bytes.set((complete, (beyond + len).saturating_sub(framed)));
            on_read();
        }
    }

    fn take_assembler(&self) -> FrameAssembler {
        self.assembler.replace(FrameAssembler::new(MESSAGE_BYTES_MAX))
    }
}

/// A link's assembler during a read. It returns to the link also if the read is cancelled.
struct LentAssembler<'a> {
    assembler: FrameAssembler,
    link: &'a Link,
}

impl Drop for LentAssembler<'_> {
    fn drop(&mut self) {
        std::mem::swap(&mut self.assembler, &mut self.link.assembler.borrow_mut());
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.shared.stream.shutdown();
    }
}

impl Shared {
    async fn send(&self, parts: &[Bytes]) -> io::Result<()> {
        self.send_in_pieces(parts.iter().cloned().map(Part::from).collect(), async |left| left)
            .await
    }

    async fn send_in_pieces(
        &self,
        parts: Vec<Part>,
        mut admit: impl AsyncFnMut(usize) -> usize,
    ) -> io::Result<()> {
        let mut left: usize = parts.iter().map(Part::len).sum();
        let len = u32::try_from(left).map_err(|_| io::ErrorKind::InvalidInput)?;
        let mut frame = frame(len, parts);
        while self.is_writing.replace(true) {
            self.written.notified().await;
        }
        let mut write = Write { shared: self, is_complete: false };
        while !frame.is_empty() {
            left -= admit(left).await;
            let rest = split_off_last(&mut frame, left);
            let piece = std::mem::replace(&mut frame, rest);
            self.stream.write_parts(piece).await.map_err(|error| self.cause(error))?;
        }
        write.is_complete = true;
        Ok(())
    }

    /// Sends pings until that fails.
    async fn ping(&self, reactor: &Reactor) {
        loop {
            reactor.sleep(PING_INTERVAL).await;
            if !self.is_writing.get() && self.send(&[]).await.is_err() {
                return;
            }
        }
    }

    /// Returns once the peer has been silent for too long.
    async fn time_out(&self, reactor: &Reactor) {
        while self.silent_intervals.get().is_none_or(|count| count <= SILENT_INTERVALS_MAX) {
            reactor.sleep(PING_INTERVAL).await;
            self.silent_intervals.set(self.silent_intervals.get().map(|count| count + 1));
        }
        self.has_timed_out.set(true);
    }

    /// Returns the timeout in place of the `error` that closing the socket caused.
    fn cause(&self, error: io::Error) -> io::Error {
        if !self.has_timed_out.get() {
            return error;
        }
        let silence = PING_INTERVAL * SILENT_INTERVALS_MAX;
        io::Error::new(io::ErrorKind::TimedOut, format!("the peer sent nothing for {silence:?}"))
    }
}

/// Returns the `len` bytes of `parts`, after that length.
fn frame(len: u32, mut parts: Vec<Part>) -> Vec<Part> {
    let prefix = len.to_be_bytes();
    if len as usize > COPIED_BYTES_MAX || parts.iter().any(|it| matches!(it, Part::File(_))) {
        parts.insert(0, Bytes::copy_from_slice(&prefix).into());
        return parts;
    }
    let mut whole = Vec::with_capacity(LENGTH_BYTES + len as usize);
    whole.extend_from_slice(&prefix);
    for part in parts.drain(..) {
        if let Part::Bytes(bytes) = part {
            whole.extend_from_slice(&bytes);
        }
    }
    parts.push(Bytes::from(whole).into());
    parts
}

/// Takes the last `bytes` from `parts`.
fn split_off_last(parts: &mut Vec<Part>, mut bytes: usize) -> Vec<Part> {
    let mut rest = Vec::new();
    while bytes > 0 {
        let mut taken = parts.pop().expect("the parts have that many bytes");
        if taken.len() > bytes {
            parts.push(taken.split_to(taken.len() - bytes));
        }
        bytes -= taken.len();
        rest.push(taken);
    }
    rest.reverse();
    rest
}

/// A write in progress. After a partial frame the stream is unusable, so that closes it.
struct Write<'a> {
    shared: &'a Shared,
    is_complete: bool,
}

impl Drop for Write<'_> {
    fn drop(&mut self) {
        if !self.is_complete {
            self.shared.stream.shutdown();
        }
        self.shared.is_writing.set(false);
        self.shared.written.notify_all();
    }
}
