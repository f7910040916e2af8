//! Builds the bytes of a message, taking large shared slices (record batches) without copying them.

use bytes::{Bytes, BytesMut};

/// Shared slices below this are copied: a copy costs less than one more entry in the vectored send.
pub const SHARED_BYTES_MIN: usize = 1024;

/// Appends big-endian values; `finish` gives the bytes as the parts of one vectored send.
#[derive(Debug, Default)]
pub struct Writer {
    /// Parts complete so far; ours stay mutable so that a length at the front can be patched.
    done: Vec<Part>,
    current: BytesMut,
    /// Bytes in `done`.
    done_bytes: usize,
    /// The error codes written so far.
    errors: Vec<i16>,
    /// How long the client has to pause, whatever the message says.
    throttle_time_ms: i32,
}

#[derive(Debug)]
enum Part {
    Owned(BytesMut),
    Shared(Bytes),
    Elsewhere(usize),
}

impl Writer {
    /// An empty writer.
    #[must_use]
    pub fn new() -> Writer {
        Writer::default()
    }

    /// An empty writer with room for `capacity` bytes.
    #[must_use]
    pub fn with_capacity(capacity: usize) -> Writer {
        Writer { current: BytesMut::with_capacity(capacity), ..Writer::default() }
    }

    /// A writer that appends to `buffer`.
    pub(crate) fn after(buffer: BytesMut) -> Writer {
        Writer { current: buffer, ..Writer::default() }
    }

    /// Returns the bytes in one buffer. That copies them only if some were taken by reference.
    pub(crate) fn into_buffer(self) -> BytesMut {
        if self.done.is_empty() { self.current } else { self.finish().concat()[..].into() }
    }

    /// Bytes written so far, shared ones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.done_bytes + self.current.len()
    }

    /// Whether nothing was written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends a copy of `bytes`.
    #[inline]
    pub fn put_slice(&mut self, bytes: &[u8]) {
        // Unlike `BufMut::put_slice` it is inlined, so an integer is one store.
        self.current.extend_from_slice(bytes);
    }

    /// Appends `bytes`: by reference from [`SHARED_BYTES_MIN`] up, else as a copy.
    pub(crate) fn put_shared(&mut self, bytes: Bytes) {
        if bytes.len() < SHARED_BYTES_MIN {
            return self.put_slice(&bytes);
        }
        self.end_current();
        self.done_bytes += bytes.len();
        self.done.push(Part::Shared(bytes));
    }

    /// Leaves the place of `len` bytes that `Writer::finish_around` asks for.
    pub(crate) fn put_elsewhere(&mut self, len: usize) {
        self.end_current();
        self.done_bytes += len;
        self.done.push(Part::Elsewhere(len));
    }

    /// Appends an error code, and remembers it unless it is 0.
    #[inline]
    pub(crate) fn put_error_code(&mut self, code: i16) {
        self.put_slice(&code.to_be_bytes());
        if code != 0 {
            self.errors.push(code);
        }
    }

    /// Has every `throttle_time_ms` that follows say at least this.
    pub(crate) fn set_throttle_time_ms(&mut self, throttle_time_ms: i32) {
        self.throttle_time_ms = throttle_time_ms;
    }

    /// Returns the least that a `throttle_time_ms` says.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        self.throttle_time_ms
    }

    /// Takes the error codes written so far, in order.
    pub(crate) fn take_errors(&mut self) -> Vec<i16> {
        std::mem::take(&mut self.errors)
    }

    fn end_current(&mut self) {
        if !self.current.is_empty() {
            let owned = self.current.split();
            self.done_bytes += owned.len();
            self.done.push(Part::Owned(owned));
        }
    }

    /// Appends an unsigned LEB128 integer (KIP-482).
    #[inline]
    pub fn put_unsigned_varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.put_slice(&[value as u8 | 0x80]);
            value >>= 7;
        }
        self.put_slice(&[value as u8]);
    }

    /// The bytes written, in order, each part non-empty.
    ///
    /// # Panics
    /// When some of them are elsewhere.
    #[must_use]
    pub fn finish(self) -> Vec<Bytes> {
        self.finish_around(|len| {
            panic!(
                "the message has a placeholder for {len} bytes that were \
            not supplied"
            )
        })
    }

    /// The same, where `elsewhere` gives those that `Writer::put_elsewhere` left a place for, in
    /// order.
    #[must_use]
    pub(crate) fn finish_around<T: From<Bytes>>(
        mut self,
        mut elsewhere: impl FnMut(usize) -> T,
    ) -> Vec<T> {
        if self.done.is_empty() && !self.current.is_empty() {
            return vec![self.current.freeze().into()];
        }
        self.end_current();
        let part = |part| match part {
            Part::Owned(bytes) => bytes.freeze().into(),
            Part::Shared(bytes) => bytes.into(),
            Part::Elsewhere(len) => elsewhere(len),
        };
        self.done.into_iter().map(part).collect()
    }

    /// Overwrites the four bytes from `at` on, which must be a placeholder in the first part.
    pub(crate) fn patch(&mut self, at: usize, value: i32) {
        let front = match self.done.first_mut() {
            Some(Part::Owned(bytes)) => &mut bytes[at..at + 4],
            Some(_) => panic!("a placeholder precedes every other part"),
            None => &mut self.current[at..at + 4],
        };
        front.copy_from_slice(&value.to_be_bytes());
    }
}
