//! Accounts for every byte of a shard's checkpoint, by the layout in `docs/internals/formats.md`.

use bytes::Buf;

/// Magic, checksum and version.
const PREFIX_LEN: usize = 10;
/// From the shard to the number of shards.
const HEADER_LEN: usize = 40;
/// From the topic id to the offset of the largest timestamp.
const RECORD_HEADER_LEN: usize = 92;
const EPOCH_LEN: usize = 12;

#[derive(Default, Debug)]
pub(super) struct Parts {
    pub(super) epoch_count: u64,
    pub(super) producer_bytes: u64,
    /// Entries that the index files do not have yet.
    pub(super) index_bytes: u64,
    pub(super) other_bytes: u64,
}

impl Parts {
    pub(super) fn add(&mut self, file: &[u8]) {
        assert!(matches!(file[PREFIX_LEN - 2..PREFIX_LEN], [0, 4 | 7]), "it has no base");
        let (mut rest, mut other_len) = (&file[PREFIX_LEN + HEADER_LEN..], file.len());
        for _ in 0..rest.get_u32() {
            rest.advance(RECORD_HEADER_LEN);
            let [epochs, producers, offsets, times, _] = [EPOCH_LEN, 1, 8, 12, 12].map(|each| {
                let len = rest.get_u32() as usize * each;
                rest.advance(len);
                len
            });
            self.epoch_count += (epochs / EPOCH_LEN) as u64;
            self.producer_bytes += producers as u64;
            self.index_bytes += (offsets + times) as u64;
            other_len -= epochs + producers + offsets + times;
        }
        assert!(rest.is_empty(), "every byte belongs to a record");
        self.other_bytes += other_len as u64;
    }
}
