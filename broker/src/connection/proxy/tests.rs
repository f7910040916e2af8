//! The parser of PROXY headers, on known headers and on seeded random ones, cut at every byte.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ringlane_reactor::Rng;
use ringlane_wire::FrameAssembler;

use super::explain_frame_error;
use super::header::InvalidHeader::{Checksum, Malformed, Missing, TooLong};
use super::header::{Header, InvalidHeader, V1_SIGNATURE, V2_BYTES_MAX, V2_SIGNATURE, parse};

/// From 192.0.2.7:4000 to 10.0.0.1:9092.
const IPV4_BLOCK: [u8; 12] = [192, 0, 2, 7, 10, 0, 0, 1, 0x0f, 0xa0, 0x23, 0x84];

fn v2(command: u8, protocol: u8, parts: &[&[u8]]) -> Vec<u8> {
    let block = parts.concat();
    let len = u16::try_from(block.len()).unwrap().to_be_bytes();
    [V2_SIGNATURE, &[command, protocol], &len, &block].concat()
}

fn tlv(kind: u8, value: &[u8]) -> Vec<u8> {
    [&[kind][..], &u16::try_from(value.len()).unwrap().to_be_bytes(), value].concat()
}

/// Checks that every beginning of `header` is incomplete, and that `after` is left alone.
fn client_of(header: &[u8], after: &[u8]) -> Option<SocketAddr> {
    let all = [header, after].concat();
    let whole = parse(header).unwrap().expect("complete");
    assert_eq!(whole.len, header.len());
    for cut in 0..=all.len() {
        assert_eq!(parse(&all[..cut]), Ok((cut >= header.len()).then_some(whole)), "{cut}");
    }
    whole.client
}

fn shown(header: &[u8]) -> String {
    client_of(header, b"\r\n\0\0PROXY ").map(|it| it.to_string()).unwrap_or_default()
}

fn error(bytes: &[u8]) -> InvalidHeader {
    parse(bytes).expect_err(&bytes.escape_ascii().to_string())
}

#[test]
fn version_1_names_a_client_or_nobody() {
    let longest = "ffff:".repeat(7) + "ffff";
    for (line, client) in [
        ("TCP4 192.0.2.7 10.0.0.1 4000 9092", "192.0.2.7:4000"),
        ("TCP4 0.0.0.0 255.255.255.255 0 65535", "0.0.0.0:0"),
        ("TCP6 2001:DB8::7 ::1 4000 9092", "[2001:db8::7]:4000"),
        ("TCP6 ::ffff:192.0.2.7 ::ffff:10.0.0.1 4000 9092", "192.0.2.7:4000"),
        ("UNKNOWN", ""),
        (format!("UNKNOWN {longest} {longest} 65535 65535").as_str(), ""),
    ] {
        assert_eq!(shown(format!("PROXY {line}\r\n").as_bytes()), client, "{line}");
    }
}

#[test]
fn version_1_is_read_strictly() {
    for line in [
        "",
        "UNKNOWNS",
        "UDP4 192.0.2.7 10.0.0.1 1 2",
        "TCP4 192.0.2.7 10.0.0.1 1",
        "TCP4 192.0.2.7 10.0.0.1 1 2 ",
        "TCP4  192.0.2.7 10.0.0.1 1 2",
        "TCP4 192.0.2.07 10.0.0.1 1 2",
        "TCP4 192.0.2.7 broker 1 2",
        "TCP4 ::1 ::1 1 2",
        "TCP6 192.0.2.7 10.0.0.1 1 2",
        "TCP4 192.0.2.7 10.0.0.1 01 2",
        "TCP4 192.0.2.7 10.0.0.1 +1 2",
        "TCP4 192.0.2.7 10.0.0.1 1 65536",
        "TCP4 192.0.2.7 10.0.0.1 1 2\n",
        &format!("UNKNOWN {}", "x".repeat(92)),
    ] {
        assert_eq!(error(format!("PROXY {line}\r\n").as_bytes()), Malformed, "{line}");
    }
}

#[test]
fn version_2_names_only_tcp_clients() {
    assert_eq!(shown(&v2(0x21, 0x11, &[&IPV4_BLOCK])), "192.0.2.7:4000");
    let mapped = Ipv4Addr::new(192, 0, 2, 7).to_ipv6_mapped().octets();
    assert_eq!(shown(&v2(0x21, 0x21, &[&mapped, &[0; 16], &IPV4_BLOCK[8..]])), "192.0.2.7:4000");
    for nobody in [
        v2(0x20, 0x00, &[]),
        v2(0x20, 0x11, &[&IPV4_BLOCK]),
        v2(0x20, 0xff, &[b"ignored"]),
        v2(0x21, 0x00, &[]),
        v2(0x21, 0x12, &[&IPV4_BLOCK]),
        v2(0x21, 0x31, &[&[0; 216]]),
    ] {
        assert_eq!(shown(&nobody), "");
    }
}

#[test]
fn version_2_is_read_strictly() {
    let checksum = tlv(3, &[0; 4]);
    for header in [
        v2(0x11, 0x11, &[&IPV4_BLOCK]),
        v2(0x22, 0x11, &[&IPV4_BLOCK]),
        v2(0x21, 0x41, &[&IPV4_BLOCK]),
        v2(0x21, 0x13, &[&IPV4_BLOCK]),
        v2(0x21, 0x11, &[&IPV4_BLOCK[..11]]),
        v2(0x21, 0x21, &[&[0; 35]]),
        v2(0x21, 0x11, &[&IPV4_BLOCK, &[4, 0]]),
        v2(0x21, 0x11, &[&IPV4_BLOCK, &[4, 0, 2, 0]]),
        v2(0x21, 0x11, &[&IPV4_BLOCK, &tlv(3, &[0; 3])]),
        v2(0x21, 0x11, &[&IPV4_BLOCK, &checksum, &checksum]),
    ] {
        assert_eq!(error(&[&header[..], &[0; 64]].concat()), Malformed);
    }
    let padded = |len: usize| v2(0x21, 0x11, &[&IPV4_BLOCK, &tlv(4, &vec![0; len - 31])]);
    assert_eq!(shown(&padded(V2_BYTES_MAX)), "192.0.2.7:4000");
    assert_eq!(error(&padded(V2_BYTES_MAX + 1)[..16]), TooLong);
}

/// The values of a header that AWS has published from a Network Load Balancer.
#[test]
fn a_checksum_an_endpoint_id_and_padding_are_accepted() {
    let header = |source_port: u16| {
        let (addresses, port) = ([172, 31, 7, 113, 172, 31, 10, 31], source_port.to_be_bytes());
        let checksum = tlv(3, &0xe8d6_892d_u32.to_be_bytes());
        let (endpoint, padding) = (tlv(0xea, b"\x01vpce-08d2bf15fac5001c9"), tlv(4, &[0; 36]));
        v2(0x21, 0x11, &[&addresses, &port, &[0, 80], &checksum, &endpoint, &padding])
    };
    assert_eq!(shown(&header(51442)), "172.31.7.113:51442");
    assert_eq!(error(&header(51443)), Checksum);
}

#[test]
fn another_protocol_is_recognized_by_its_first_wrong_byte() {
    let others: [&[u8]; 5] = [b"\0", b"\x16", b"POST", b"proxy ", b"\r\n\r\n\0\r\nQUIT\r"];
    others.into_iter().for_each(|bytes| assert_eq!(error(bytes), Missing));
}

#[test]
fn a_header_in_place_of_a_frame_is_explained() {
    let explain = |bytes: &[u8]| {
        explain_frame_error(FrameAssembler::new(100 << 20).push(bytes, &mut |_| {}).unwrap_err())
    };
    assert!(explain(V1_SIGNATURE).starts_with("unexpected PROXY header"));
    assert!(explain(V2_SIGNATURE).starts_with("unexpected PROXY header"));
    assert!(explain(b"\x7f\0\0\0").contains("over the limit"));
}

fn random_bytes(rng: &mut Rng, len_max: u64) -> Vec<u8> {
    (0..rng.below(len_max + 1)).map(|_| rng.next_u64() as u8).collect()
}

fn random_header(rng: &mut Rng) -> (Vec<u8>, SocketAddr) {
    let (bits, port) = (rng.next_u64(), rng.next_u64() as u16);
    let (ip, octets, family, protocol) = if rng.one_in(2) {
        let ip = Ipv4Addr::from_bits(bits as u32);
        (IpAddr::V4(ip), ip.octets().to_vec(), "TCP4", 0x11)
    } else {
        let ip = Ipv6Addr::from_bits((0x2001 << 112) | (u128::from(bits) << rng.below(48)));
        (IpAddr::V6(ip), ip.octets().to_vec(), "TCP6", 0x21)
    };
    if rng.one_in(3) {
        let line = format!("PROXY {family} {ip} {ip} {port} 9092\r\n");
        return (line.into_bytes(), SocketAddr::new(ip, port));
    }
    let mut tlvs = Vec::new();
    for _ in 0..rng.below(4) {
        tlvs.extend(tlv(4 + rng.below(252) as u8, &random_bytes(rng, 40)));
    }
    let checksum = if rng.one_in(2) { tlv(3, &[0; 4]) } else { Vec::new() };
    let (destination, ports) = (vec![1; octets.len()], [port.to_be_bytes(), [0, 1]].concat());
    let mut header = v2(0x21, protocol, &[&octets, &destination, &ports, &tlvs, &checksum]);
    if !checksum.is_empty() {
        let (sum, at) = (crc32c::crc32c(&header), header.len() - 4);
        header[at..].copy_from_slice(&sum.to_be_bytes());
    }
    (header, SocketAddr::new(ip, port))
}

#[test]
fn a_random_header_names_its_client_wherever_it_is_cut() {
    for seed in 0..500 {
        let mut rng = Rng::new(seed);
        let (header, client) = random_header(&mut rng);
        assert_eq!(client_of(&header, &random_bytes(&mut rng, 20)), Some(client), "seed {seed}");
    }
}

#[test]
fn the_result_for_a_damaged_header_is_final_and_comes_within_the_bound() {
    for seed in 0..2000 {
        let mut rng = Rng::new(seed);
        let (mut bytes, _) = random_header(&mut rng);
        for _ in 0..=rng.below(3) {
            let at = rng.below(bytes.len() as u64) as usize;
            match rng.below(3) {
                0 => bytes[at] ^= 1 << rng.below(8),
                1 => bytes.insert(at, rng.next_u64() as u8),
                _ => _ = bytes.remove(at),
            }
        }
        let cuts = 0..bytes.len() + 8;
        bytes.resize(V2_BYTES_MAX, rng.next_u64() as u8);
        let last = parse(&bytes);
        assert_ne!(last, Ok(None), "seed {seed}");
        for cut in cuts {
            let result = parse(&bytes[..cut]);
            assert!(result == Ok(None) || result == last, "seed {seed}, cut at {cut}");
            if let Ok(Some(Header { len, .. })) = result {
                assert!(len <= cut, "seed {seed}, cut at {cut}");
            }
        }
    }
}
