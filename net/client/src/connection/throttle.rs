//! Finds the throttle time in a response (KIP-219), for which the broker mutes the connection.

use std::time::Duration;

use ringlane_wire::field::{Kind, WriteField};
use ringlane_wire::frame::decode_response;
use ringlane_wire::header::ResponseHeader;
use ringlane_wire::messages::ProduceRequest;
use ringlane_wire::{ApiKey, Reader, Request};

/// Where a response has its `throttle_time_ms`.
#[derive(Clone, Copy)]
pub(super) enum ThrottleField {
    /// It has none, or its API has no quota that mutes for longer than a moment.
    Absent,
    First {
        header_version: i16,
    },
    Produce {
        version: i16,
    },
}

impl ThrottleField {
    pub(super) fn of<R: Request>(version: i16) -> Self {
        match <R::Response<'static> as WriteField>::KIND {
            _ if R::API_KEY == ApiKey::Produce => Self::Produce { version },
            Kind::Struct { fields: [first, ..], .. }
                if first.name == "throttle_time_ms" && first.spec.versions.contains(version) =>
            {
                Self::First { header_version: R::API_KEY.response_header_version(version) }
            }
            _ => Self::Absent,
        }
    }

    /// Returns zero for a malformed response: its caller reports that.
    pub(super) fn read(self, frame: &[u8]) -> Duration {
        let millis = match self {
            Self::Absent => None,
            Self::First { header_version } => {
                let mut reader = Reader::new(frame);
                let header = ResponseHeader::decode(&mut reader, header_version);
                header.and_then(|_| reader.take_array()).map(i32::from_be_bytes).ok()
            }
            // Only the count of tagged fields follows it, so most responses need no decoding.
            Self::Produce { .. } if frame.ends_with(&[0; 5]) => None,
            Self::Produce { version } => decode_response::<ProduceRequest<'_>>(frame, version)
                .map(|(_, response)| response.throttle_time_ms)
                .ok(),
        };
        Duration::from_millis(millis.and_then(|millis| u64::try_from(millis).ok()).unwrap_or(0))
    }
}
