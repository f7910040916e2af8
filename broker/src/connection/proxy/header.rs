//! Parses the header of the PROXY protocol, versions 1 and 2 (HAProxy's `doc/proxy-protocol.txt`).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub(super) const V1_SIGNATURE: &[u8] = b"PROXY ";
pub(super) const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// With the line's CRLF.
const V1_BYTES_MAX: usize = 107;

/// The signature, the version with the command, the family with the transport, and the length.
const V2_FIXED_BYTES: usize = 16;

/// The format allows 64 KiB, but senders must fit a header into one TCP segment.
pub(super) const V2_BYTES_MAX: usize = 4096;

const V2_LOCAL: u8 = 0x20;
const V2_PROXY: u8 = 0x21;
const TCP_OVER_IPV4: u8 = 0x11;
const TCP_OVER_IPV6: u8 = 0x21;
const TLV_CRC32C: u8 = 0x03;

/// A complete header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Header {
    /// `None` for the proxy's own connection, and for a client that did not use TCP.
    pub(super) client: Option<SocketAddr>,
    /// The client's own bytes begin here.
    pub(super) len: usize,
}

/// Why a connection does not begin with a header. No text quotes the peer's bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum InvalidHeader {
    #[error("no PROXY header")]
    Missing,
    #[error("a malformed PROXY header")]
    Malformed,
    #[error("a PROXY header of over {V2_BYTES_MAX} bytes")]
    TooLong,
    #[error("a PROXY header with a wrong checksum")]
    Checksum,
}

/// Parses the first bytes of a connection. Returns `None` if more have to arrive, which is never
/// so with [`V2_BYTES_MAX`] of them.
pub(super) fn parse(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    if bytes.starts_with(V1_SIGNATURE) {
        parse_v1(bytes)
    } else if bytes.starts_with(V2_SIGNATURE) {
        parse_v2(bytes)
    } else if V1_SIGNATURE.starts_with(bytes) || V2_SIGNATURE.starts_with(bytes) {
        Ok(None)
    } else {
        Err(InvalidHeader::Missing)
    }
}

fn parse_v1(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let bytes = &bytes[..bytes.len().min(V1_BYTES_MAX)];
    let Some(end) = bytes.windows(2).position(|pair| pair == b"\r\n") else {
        return if bytes.len() < V1_BYTES_MAX { Ok(None) } else { Err(InvalidHeader::Malformed) };
    };
    let line = &bytes[V1_SIGNATURE.len()..end];
    let client = if line == b"UNKNOWN" || line.starts_with(b"UNKNOWN ") {
        None
    } else {
        Some(v1_client(line).ok_or(InvalidHeader::Malformed)?)
    };
    Ok(Some(Header { client, len: end + 2 }))
}

fn v1_client(line: &[u8]) -> Option<SocketAddr> {
    let fields: Vec<&str> = str::from_utf8(line).ok()?.split(' ').collect();
    let [family, source, destination, source_port, destination_port] = fields[..] else {
        return None;
    };
    let address = |text: &str| match family {
        "TCP4" => text.parse().ok().map(IpAddr::V4),
        "TCP6" => text.parse().ok().map(IpAddr::V6),
        _ => None,
    };
    // `parse` alone accepts a sign and leading zeros.
    let port = |text: &str| text.parse::<u16>().ok().filter(|port| port.to_string() == text);
    address(destination).and(port(destination_port))?;
    Some(SocketAddr::new(address(source)?.to_canonical(), port(source_port)?))
}

fn parse_v2(bytes: &[u8]) -> Result<Option<Header>, InvalidHeader> {
    let Some(&[.., command, protocol, high, low]) = bytes.first_chunk::<V2_FIXED_BYTES>() else {
        return Ok(None);
    };
    let len = V2_FIXED_BYTES + usize::from(u16::from_be_bytes([high, low]));
    if !matches!(command, V2_LOCAL | V2_PROXY) {
        return Err(InvalidHeader::Malformed);
    }
    if len > V2_BYTES_MAX {
        return Err(InvalidHeader::TooLong);
    }
    let Some(header) = bytes.get(..len) else { return Ok(None) };
    let client = if command == V2_PROXY { v2_client(protocol, header)? } else { None };
    Ok(Some(Header { client, len }))
}

/// The source and destination addresses come first, then their ports, then the TLVs.
fn v2_client(protocol: u8, header: &[u8]) -> Result<Option<SocketAddr>, InvalidHeader> {
    let block = &header[V2_FIXED_BYTES..];
    let (source, ports_at) = match protocol {
        TCP_OVER_IPV4 => (block.first_chunk::<4>().map(|it| IpAddr::V4(Ipv4Addr::from(*it))), 8),
        TCP_OVER_IPV6 => (block.first_chunk::<16>().map(|it| IpAddr::V6(Ipv6Addr::from(*it))), 32),
        // UDP, UNIX sockets and "unspecified" are valid, but name no TCP client.
        _ if protocol >> 4 <= 3 && protocol & 0xf <= 2 => return Ok(None),
        _ => return Err(InvalidHeader::Malformed),
    };
    let (Some(source), Some(&[high, low, _, _, ..])) = (source, block.get(ports_at..)) else {
        return Err(InvalidHeader::Malformed);
    };
    check_tlvs(header, V2_FIXED_BYTES + ports_at + 4)?;
    Ok(Some(SocketAddr::new(source.to_canonical(), u16::from_be_bytes([high, low]))))
}

/// Skips the TLVs from `at` on, except for the checksum. A second checksum is malformed, so that
/// a header is summed at most once.
fn check_tlvs(header: &[u8], mut at: usize) -> Result<(), InvalidHeader> {
    let mut checksum_at = None;
    while at < header.len() {
        let &[kind, high, low, ..] = &header[at..] else { return Err(InvalidHeader::Malformed) };
        let (value_at, len) = (at + 3, usize::from(u16::from_be_bytes([high, low])));
        at = value_at + len;
        let is_checksum = kind == TLV_CRC32C;
        if at > header.len() || (is_checksum && (len != 4 || checksum_at.is_some())) {
            return Err(InvalidHeader::Malformed);
        }
        checksum_at = checksum_at.or(is_checksum.then_some(value_at));
    }
    let Some(at) = checksum_at else { return Ok(()) };
    let parts: [&[u8]; 3] = [&header[..at], &[0; 4], &header[at + 4..]];
    let checksum = parts.into_iter().fold(0, crc32c::crc32c_append);
    if header[at..at + 4] == checksum.to_be_bytes() { Ok(()) } else { Err(InvalidHeader::Checksum) }
}
