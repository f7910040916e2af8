//! Frames: a four-byte big-endian length and that many bytes. Cuts them out of a received stream, and builds them.

use std::fmt;

use bytes::Bytes;

use crate::error::{DecodeError, EncodeError};
use crate::error_code::ErrorCode;
use crate::header::{RequestHeader, ResponseHeader};
use crate::message::{Decode, Message, Request};
use crate::preallocation::Preallocation;
use crate::reader::Reader;
use crate::writer::Writer;

/// Unless it is preallocated, a frame's buffer starts with at most this and grows as bytes arrive.
const FIRST_ALLOCATION_BYTES_MAX: usize = 64 * 1024;

/// The same while memory is short.
const FRUGAL_ALLOCATION_BYTES_MAX: usize = 4096;

/// Room that a frame of ours starts with.
const FRAME_BYTES_INITIAL: usize = 512;

/// Cuts a stream of bytes into frames. Contract: after an error the stream has no frame boundaries any more; the
/// connection must be closed and the assembler dropped.
#[derive(Debug)]
pub struct FrameAssembler {
    max_bytes: usize,
    /// The bytes of the length that arrived, while it is incomplete.
    length_bytes: [u8; 4],
    length_filled: usize,
    /// The frame being received, once its length is known.
    frame: Option<PartialFrame>,
    /// The length of the longest complete frame so far.
    longest_bytes: usize,
    is_frugal: bool,
}

#[derive(Debug)]
struct PartialFrame {
    length: usize,
    bytes: Vec<u8>,
    _preallocation: Option<Preallocation>,
}

/// Why a stream is not a sequence of frames; the peer is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameError {
    /// A length below zero.
    Negative(i32),
    /// A length over the limit.
    TooLong {
        /// Length claimed in bytes.
        claimed: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// The first bytes of a TLS handshake.
    LooksLikeTls,
    /// The first bytes of an HTTP request.
    LooksLikeHttp,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Negative(length) => {
                write!(f, "the peer sent a frame of negative length {length}")
            }
            Self::TooLong { claimed, max } => {
                write!(f, "the peer sent a frame of {claimed} bytes, over the limit of {max}")
            }
            Self::LooksLikeTls => {
                write!(
                    f,
                    "the peer started a TLS handshake, but this port speaks Kafka in plaintext"
                )
            }
            Self::LooksLikeHttp => {
                write!(f, "the peer sent an HTTP request, but this port speaks the Kafka protocol")
            }
        }
    }
}

impl std::error::Error for FrameError {}

impl FrameAssembler {
    /// An assembler for a new stream, which refuses frames of more than `max_bytes` (without the length).
    #[must_use]
    pub fn new(max_bytes: usize) -> FrameAssembler {
        FrameAssembler {
            max_bytes,
            length_bytes: [0; 4],
            length_filled: 0,
            frame: None,
            longest_bytes: 0,
            is_frugal: false,
        }
    }

    /// Allows later frames to have up to `max_bytes`.
    pub fn set_max_bytes(&mut self, max_bytes: usize) {
        self.max_bytes = max_bytes;
    }

    /// Sets whether the buffers of later frames only grow as their bytes arrive, which costs copies.
    pub fn set_frugal(&mut self, is_frugal: bool) {
        self.is_frugal = is_frugal;
    }

    /// Returns the part of an incomplete frame's buffer that is not filled yet.
    #[must_use]
    pub fn spare_bytes(&self) -> usize {
        self.frame.as_ref().map_or(0, |frame| frame.bytes.capacity() - frame.bytes.len())
    }

    /// Takes the next bytes of the stream and hands every frame that they complete, without its length, to `out`.
    ///
    /// Each frame is one contiguous buffer of its own, so that slices of it can outlive the others.
    ///
    /// # Errors
    /// When a length is negative or over the limit. Frames completed before it were handed out.
    pub fn push(
        &mut self,
        mut chunk: &[u8],
        out: &mut impl FnMut(Bytes),
    ) -> Result<(), FrameError> {
        loop {
            if self.frame.is_none() && !self.read_length(&mut chunk)? {
                return Ok(());
            }
            let frame = self.frame.as_mut().expect("its length was read above");
            frame.append(&mut chunk);
            if frame.bytes.len() < frame.length {
                return Ok(());
            }
            assert_eq!(
                frame.bytes.len(),
                frame.length,
                "a frame never takes its successor's bytes"
            );
            self.longest_bytes = self.longest_bytes.max(frame.length);
            out(Bytes::from(self.frame.take().expect("it is there").bytes));
        }
    }

    /// Returns the buffer of an incomplete frame, and how many of the missing bytes fit into it.
    /// The caller may append up to that many, and then calls [`FrameAssembler::push`] with none.
    pub fn unfilled(&mut self) -> Option<(&mut Vec<u8>, usize)> {
        let PartialFrame { length, bytes, .. } = self.frame.as_mut()?;
        let room = bytes.capacity().min(*length) - bytes.len();
        Some((bytes, room))
    }

    /// Bytes held for a frame that is not complete yet, allocated or not filled.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.length_filled + self.frame.as_ref().map_or(0, |frame| frame.bytes.capacity())
    }

    /// Returns how many bytes an incomplete frame still lacks, or 0 if its length is not known yet.
    #[must_use]
    pub fn missing_bytes(&self) -> usize {
        self.frame.as_ref().map_or(0, |frame| frame.length - frame.bytes.len())
    }

    /// Whether the stream stands between two frames: where a peer may end it without losing anything.
    #[must_use]
    pub fn is_at_boundary(&self) -> bool {
        self.length_filled == 0 && self.frame.is_none()
    }

    /// Takes bytes of the length; whether it is complete, and `frame` thus there.
    fn read_length(&mut self, chunk: &mut &[u8]) -> Result<bool, FrameError> {
        let missing = self.length_bytes.len() - self.length_filled;
        let (taken, rest) = chunk.split_at(missing.min(chunk.len()));
        self.length_bytes[self.length_filled..][..taken.len()].copy_from_slice(taken);
        self.length_filled += taken.len();
        *chunk = rest;
        if self.length_filled < self.length_bytes.len() {
            return Ok(false);
        }
        let length = self.check_length()?;
        self.frame = Some(match self.is_frugal {
            true => PartialFrame::frugal(length),
            false => PartialFrame::new(length, self.longest_bytes),
        });
        self.length_filled = 0;
        Ok(true)
    }

    fn check_length(&self) -> Result<usize, FrameError> {
        let length = i32::from_be_bytes(self.length_bytes);
        match usize::try_from(length) {
            Ok(length) if length <= self.max_bytes => Ok(length),
            // A TLS record starts with its type (22, handshake) and version (3.x); as a length it is 352 MiB and up.
            Ok(_) if self.length_bytes[..2] == [0x16, 0x03] => Err(FrameError::LooksLikeTls),
            Ok(_) if HTTP_METHODS.contains(&&self.length_bytes) => Err(FrameError::LooksLikeHttp),
            Ok(claimed) => Err(FrameError::TooLong { claimed, max: self.max_bytes }),
            Err(_) => Err(FrameError::Negative(length)),
        }
    }
}

/// The first four bytes of an HTTP request; as a length each is over 1 GiB.
const HTTP_METHODS: [&[u8; 4]; 9] =
    [b"GET ", b"HEAD", b"POST", b"PUT ", b"PATC", b"DELE", b"OPTI", b"CONN", b"PRI "];

impl PartialFrame {
    /// Growing a buffer copies it. So a peer that has completed a frame of at least half this
    /// length gets the whole buffer at once, while the budget for that lasts.
    fn new(length: usize, longest_bytes: usize) -> Self {
        let is_plausible = length > FIRST_ALLOCATION_BYTES_MAX && length / 2 <= longest_bytes;
        let preallocation = is_plausible.then(|| Preallocation::take(length)).flatten();
        let capacity =
            if preallocation.is_some() { length } else { length.min(FIRST_ALLOCATION_BYTES_MAX) };
        Self { length, bytes: Vec::with_capacity(capacity), _preallocation: preallocation }
    }

    fn frugal(length: usize) -> Self {
        let bytes = Vec::with_capacity(length.min(FRUGAL_ALLOCATION_BYTES_MAX));
        Self { length, bytes, _preallocation: None }
    }

    /// Moves what the frame lacks, as far as it is there, from the front of `chunk`.
    fn append(&mut self, chunk: &mut &[u8]) {
        let missing = self.length - self.bytes.len();
        let (taken, rest) = chunk.split_at(missing.min(chunk.len()));
        let needed = self.bytes.len() + taken.len();
        if needed > self.bytes.capacity() {
            // Double what has arrived, but never beyond the frame: memory follows what the peer really sent.
            let capacity = (2 * needed).min(self.length);
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        self.bytes.extend_from_slice(taken);
        *chunk = rest;
    }
}

/// A request frame, its length included, as the parts of one vectored send.
///
/// # Errors
/// As [`Message::encode`].
pub fn encode_request<R: Request>(
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    request: &R,
) -> Result<Vec<Bytes>, EncodeError> {
    let api_key = R::API_KEY.code();
    let header = RequestHeader { api_key, api_version: version, correlation_id, client_id };
    let frame = encode_frame(|w| {
        header.encode(w, R::API_KEY.request_header_version(version))?;
        request.encode(w, version)
    })?;
    Ok(frame.finish())
}

/// A response frame, its length included, as the parts of one vectored send.
///
/// # Errors
/// As [`Message::encode`].
pub fn encode_response<M: Message>(
    version: i16,
    correlation_id: i32,
    response: &M,
) -> Result<Vec<Bytes>, EncodeError> {
    Ok(response_frame(version, correlation_id, 0, response)?.finish())
}

/// Like [`encode_response`], and also returns the error codes. It sets `throttle_time_ms` where the
/// version has that field. `elsewhere` gives the records that are [`crate::Records::Elsewhere`], in
/// order, each for its length.
///
/// # Errors
/// As [`Message::encode`].
pub fn encode_throttled_response<M: Message, T: From<Bytes>>(
    version: i16,
    correlation_id: i32,
    throttle_time_ms: i32,
    response: &M,
    elsewhere: impl FnMut(usize) -> T,
) -> Result<(Vec<T>, Vec<ErrorCode>), EncodeError> {
    let mut frame = response_frame(version, correlation_id, throttle_time_ms, response)?;
    let errors = frame.take_errors().into_iter().map(ErrorCode).collect();
    Ok((frame.finish_around(elsewhere), errors))
}

fn response_frame<M: Message>(
    version: i16,
    correlation_id: i32,
    throttle_time_ms: i32,
    response: &M,
) -> Result<Writer, EncodeError> {
    encode_frame(|w| {
        w.set_throttle_time_ms(throttle_time_ms);
        let header_version = M::API_KEY.response_header_version(version);
        ResponseHeader { correlation_id }.encode(w, header_version);
        response.encode(w, version)
    })
}

/// The response to a request of type `R` and `version`, and its correlation id, from a frame (without its length).
///
/// # Errors
/// When the frame is not that response, or has bytes left over.
pub fn decode_response<'a, R: Request>(
    frame: &'a [u8],
    version: i16,
) -> Result<(i32, R::Response<'a>), DecodeError> {
    let mut r = Reader::new(frame);
    let header_version = R::API_KEY.response_header_version(version);
    let header = ResponseHeader::decode(&mut r, header_version)?;
    Ok((header.correlation_id, R::Response::decode_to_end(&mut r, version)?))
}

/// The correlation id of a response frame (without its length): tells which request, hence which type and version, it
/// answers.
///
/// # Errors
/// When the frame has less than four bytes.
pub fn correlation_id(frame: &[u8]) -> Result<i32, DecodeError> {
    Reader::new(frame).take_array().map(i32::from_be_bytes)
}

fn encode_frame(
    write: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
) -> Result<Writer, EncodeError> {
    let mut w = Writer::with_capacity(FRAME_BYTES_INITIAL);
    w.put_slice(&[0; 4]);
    write(&mut w)?;
    let length = w.len() - 4;
    let max = i32::MAX as usize;
    w.patch(0, i32::try_from(length).map_err(|_| EncodeError::TooLong { length, max })?);
    Ok(w)
}
