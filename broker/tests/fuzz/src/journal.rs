//! A group of the journal, behind its checksums. The positions are those of
//! `docs/internals/formats.md`.

use ringlane_storage::journal::{
    BLOCK_BYTES, ENTRY_HEADER_BYTES, GROUP_HEADER_BYTES, LISTED_LOG_BYTES, entry_bytes, parse_group,
};

use crate::recovery::crashed_log;

const HEADER_CRC_AT: usize = 12;
const LIST_COUNT_AT: usize = 40;
const LIST_CRC_AT: usize = 44;
const PAYLOAD_BYTES_AT: usize = 4;

/// Entries lie within their group, and a group without a fault has all that its header counts.
pub(crate) fn check(input: &[u8]) -> bool {
    let mut bytes = input.to_vec();
    seal_header(&mut bytes).and_then(|entries_at| seal_entries(&mut bytes, entries_at));
    let Ok(group) = parse_group(&bytes) else { return false };
    let (header, readable) = (group.header(), group.entries());
    let taken = readable.entries.iter().map(|entry| entry_bytes(entry.payload.len()));
    assert!(GROUP_HEADER_BYTES + taken.sum::<usize>() <= header.bytes as usize);
    assert!(readable.fault.is_some() || readable.entries.len() == header.entries as usize);
    group.logs_before().is_ok() && readable.fault.is_none()
}

fn number(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

/// Writes the checksums of the list and the header. Returns where the entries begin.
fn seal_header(group: &mut [u8]) -> Option<usize> {
    let (header, rest) = group.split_first_chunk_mut::<GROUP_HEADER_BYTES>()?;
    let list_bytes = number(header, LIST_COUNT_AT)? * LISTED_LOG_BYTES;
    let crc = crc32c::crc32c(&rest[..list_bytes.min(rest.len())]);
    header[LIST_CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
    let crc = crc32c::crc32c(&[&header[..HEADER_CRC_AT], &header[HEADER_CRC_AT + 4..]].concat());
    header[HEADER_CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
    Some(GROUP_HEADER_BYTES + list_bytes)
}

/// Writes the checksum of each entry, up to the first that leads out of the group.
fn seal_entries(group: &mut [u8], mut at: usize) -> Option<()> {
    while at + ENTRY_HEADER_BYTES <= group.len() {
        let end = at + entry_bytes(number(group, at + PAYLOAD_BYTES_AT)?);
        let (crc, covered) = group.get_mut(at..end)?.split_first_chunk_mut()?;
        *crc = crc32c::crc32c(covered).to_be_bytes();
        at = end;
    }
    Some(())
}

/// The groups of a real journal.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let starts = crashed_log()
        .iter()
        .flat_map(|(_, file)| (0..file.len()).step_by(BLOCK_BYTES).map(|at| &file[at..]));
    let group =
        |start: &[u8]| Some(start[..parse_group(start).ok()?.header().bytes as usize].to_vec());
    starts.filter_map(group).collect()
}
