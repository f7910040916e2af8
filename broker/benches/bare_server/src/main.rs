//! The baseline of `broker/benches/instructions`: the least that a server can do for its requests.
//!
//! It takes one fetch (version 12) and one produce (version 9) in turn, from two connections. It
//! parses both, verifies the checksum, copies the batch, writes it durably and responds to both.
//! It has no timers, limits or error responses, and knows one topic.

#![expect(clippy::disallowed_methods, reason = "a baseline must not use the reactor")]

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;

/// The bytes of a batch before those that its checksum covers.
const CHECKED_FROM: usize = 21;

struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, len: usize) -> &'a [u8] {
        self.0.split_off(..len).expect("the request is complete")
    }

    fn array<const N: usize>(&mut self) -> [u8; N] {
        self.take(N).try_into().expect("it has that length")
    }

    fn compact_length(&mut self) -> usize {
        let (mut value, mut shift) = (0, 0);
        loop {
            let [byte] = self.array();
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return value - 1;
            }
            shift += 7;
        }
    }

    /// Reads a request's header, and returns its correlation id.
    fn header(&mut self) -> [u8; 4] {
        self.take(4);
        let (id, client_id) = (self.array(), u16::from_be_bytes(self.array()));
        self.take(usize::from(client_id) + 1);
        id
    }

    /// Reads the start of an array with one topic, and returns its name and its partition count.
    fn topic(&mut self) -> (&'a [u8], usize) {
        let (_, len) = (self.compact_length(), self.compact_length());
        (self.take(len), self.compact_length())
    }
}

fn put_compact_length(out: &mut Vec<u8>, length: usize) {
    let mut value = length + 1;
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Begins a response: `head` precedes its one topic.
fn begin(out: &mut Vec<u8>, id: [u8; 4], head: &[u8], topic: &[u8], partitions: usize) {
    out.clear();
    [&[0; 4], &id, &[0][..], head, &[2]].iter().for_each(|part| out.extend_from_slice(part));
    put_compact_length(out, topic.len());
    out.extend_from_slice(topic);
    put_compact_length(out, partitions);
}

fn send(stream: &mut TcpStream, out: &mut Vec<u8>, tail: &[u8]) -> io::Result<()> {
    out.extend_from_slice(tail);
    let length = out.len() as u32 - 4;
    out[..4].copy_from_slice(&length.to_be_bytes());
    stream.write_all(out)
}

fn receive<'a>(stream: &mut TcpStream, buffer: &'a mut [u8]) -> io::Result<Cursor<'a>> {
    stream.read_exact(&mut buffer[..4])?;
    let length = u32::from_be_bytes(Cursor(buffer).array()) as usize;
    stream.read_exact(&mut buffer[..length])?;
    Ok(Cursor(&buffer[..length]))
}

fn main() -> io::Result<()> {
    let path = std::env::args().nth(1).expect("usage: ringlane-bare-server LOG-FILE");
    let (log, listener) = (File::create(path)?, TcpListener::bind("127.0.0.1:0")?);
    writeln!(io::stdout(), "{}", listener.local_addr()?)?;
    loop {
        let (mut consumer, mut producer) = (listener.accept()?.0, listener.accept()?.0);
        consumer.set_nodelay(true)?;
        producer.set_nodelay(true)?;
        // It ends when the client closes its connections.
        _ = serve(&mut consumer, &mut producer, &log);
    }
}

fn serve(consumer: &mut TcpStream, producer: &mut TcpStream, log: &File) -> io::Result<()> {
    let (mut fetch_buffer, mut produce_buffer) = (vec![0; 1 << 20], vec![0; 1 << 20]);
    let (mut ends, mut out, mut batch, mut named) = (vec![0_i64; 1 << 16], vec![], vec![], vec![]);
    loop {
        let mut fetch = receive(consumer, &mut fetch_buffer)?;
        let (fetch_id, _limits) = (fetch.header(), fetch.take(21));
        let is_incremental = i32::from_be_bytes(fetch.array()) > 0;
        named.clear();
        for _ in 0..fetch.topic().1 {
            let (index, _epoch) = (u32::from_be_bytes(fetch.array()) as usize, fetch.take(4));
            let (offset, _rest) = (i64::from_be_bytes(fetch.array()), fetch.take(17));
            ends[index] = ends[index].max(offset);
            named.push(index);
        }

        let mut produce = receive(producer, &mut produce_buffer)?;
        let (produce_id, _options, (topic, _)) =
            (produce.header(), produce.take(7), produce.topic());
        let (index, len) = (u32::from_be_bytes(produce.array()), produce.compact_length());
        let (records, base_offset) = (produce.take(len), ends[index as usize].to_be_bytes());
        let checksum = crc32c::crc32c(&records[CHECKED_FROM..]).to_be_bytes();
        assert_eq!(checksum, records[CHECKED_FROM - 4..CHECKED_FROM]);
        batch.clear();
        batch.extend_from_slice(records);
        batch[..8].copy_from_slice(&base_offset);
        log.write_all_at(&batch, 0)?;
        log.sync_data()?;
        ends[index as usize] += 1;

        begin(&mut out, produce_id, &[], topic, 1);
        let result = [&index.to_be_bytes()[..], &[0; 2], &base_offset, &[0xff; 8], &[0; 8]];
        result.iter().for_each(|part| out.extend_from_slice(part));
        send(producer, &mut out, &[1, 0, 0, 0, 0, 0, 0, 0, 0])?;

        if is_incremental {
            named.clear();
            named.push(index as usize);
        }
        begin(&mut out, fetch_id, &[0, 0, 0, 0, 0, 0, 0, 0, 0, 1], topic, named.len());
        for &partition in &named {
            let mut fields = [0; 35];
            fields[..4].copy_from_slice(&(partition as u32).to_be_bytes());
            fields[6..14].copy_from_slice(&ends[partition].to_be_bytes());
            fields[14..22].copy_from_slice(&ends[partition].to_be_bytes());
            fields[31..].fill(0xff);
            out.extend_from_slice(&fields);
            let records = if partition == index as usize { &batch[..] } else { &[] };
            put_compact_length(&mut out, records.len());
            out.extend_from_slice(records);
            out.push(0);
        }
        send(consumer, &mut out, &[0, 0])?;
    }
}
