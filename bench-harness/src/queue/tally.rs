//! Verifies that a pass delivers each record once, and has each acknowledgement confirmed.

/// A value is its sequence number and then this byte.
const PADDING: u8 = b'q';

pub(super) fn write_value(sequence: u32, value: &mut [u8]) {
    value.fill(PADDING);
    value[..4].copy_from_slice(&sequence.to_be_bytes());
}

pub(super) struct Tally {
    is_seen: Vec<bool>,
    padding: Vec<u8>,
    unexpected: u64,
    /// First deliveries whose acknowledgement succeeded.
    pub(super) confirmed: u64,
}

impl Tally {
    pub(super) fn new(records: u32, record_bytes: u32) -> Self {
        let padding = vec![PADDING; record_bytes as usize - 4];
        Self { is_seen: vec![false; records as usize], padding, unexpected: 0, confirmed: 0 }
    }

    /// Returns the sequence number if this is the first delivery of a record that was produced.
    pub(super) fn see(&mut self, value: &[u8]) -> Option<u32> {
        let whole = value.split_first_chunk().filter(|(_, padding)| *padding == self.padding);
        let first = whole.map(|(sequence, _)| u32::from_be_bytes(*sequence)).filter(|sequence| {
            let is_seen = self.is_seen.get_mut(*sequence as usize);
            is_seen.is_some_and(|is_seen| !std::mem::replace(is_seen, true))
        });
        self.unexpected += u64::from(first.is_none());
        first
    }

    pub(super) fn missing(&self) -> u64 {
        self.is_seen.len() as u64 - self.confirmed
    }

    pub(super) fn faulty(&self) -> u64 {
        self.missing() + self.unexpected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_changed_and_unknown_records_are_faults() {
        let (mut tally, mut value) = (Tally::new(2, 8), [0; 8]);
        write_value(1, &mut value);
        assert_eq!((tally.see(&value), tally.see(&value)), (Some(1), None));
        write_value(2, &mut value);
        assert_eq!((tally.see(&value), tally.see(&[0; 8])), (None, None));
        tally.confirmed = 1;
        assert_eq!((tally.missing(), tally.faulty()), (1, 4));
    }
}
