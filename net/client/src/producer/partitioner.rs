//! Which partition a record goes to, as in Java's producer: by its key, or else to one partition
//! until that has had a batch's worth of bytes, so that few partitions fill batches instead of many
//! starting them (KIP-480, KIP-794).

use super::murmur2::murmur2;

/// Java's producer sends so much to one partition before it moves on.
const TURN_BYTES: usize = 16 << 10;

/// What a record takes in its batch beside its key, value and headers, roughly.
const RECORD_OVERHEAD_BYTES: usize = 16;

/// The partition of a key.
pub(super) fn of_key(key: &[u8], partition_count: usize) -> usize {
    assert!(partition_count > 0, "a topic has a partition");
    (murmur2(key) & 0x7fff_ffff) as usize % partition_count
}

/// The partition for records without a key.
#[derive(Default)]
pub(super) struct Sticky {
    current: Option<usize>,
    bytes: usize,
}

impl Sticky {
    /// The partition that records without a key have gone to last.
    pub(super) fn current(&self) -> Option<usize> {
        self.current
    }

    /// Whether the next record goes to another partition. A batch that has room is filled first,
    /// because it would otherwise leave as a fragment, but only up to twice `batch_bytes`.
    pub(super) fn is_over(&self, batch_bytes: usize, opens_batch: bool) -> bool {
        self.bytes >= batch_bytes && opens_batch || self.bytes >= batch_bytes.saturating_mul(2)
    }

    /// Draws the next partition from `candidates`, each with the number of its waiting batches. A
    /// shorter queue has a better chance, so that a slow broker gets fewer records (KIP-794).
    pub(super) fn draw(&mut self, candidates: &[(usize, usize)], random: u64) -> usize {
        let longest = candidates.iter().map(|(_, waiting)| *waiting).max();
        let longest = longest.expect("a topic has a partition");
        let sums = candidates.iter().scan(0, |sum, &(partition, waiting)| {
            *sum += longest + 1 - waiting;
            Some((partition, *sum))
        });
        let drawn = random as usize % sums.clone().last().map_or(1, |(_, sum)| sum);
        *self = Self::default();
        self.current = sums.into_iter().find(|(_, sum)| drawn < *sum).map(|(found, _)| found);
        self.current.expect("the last sum is above every draw")
    }

    /// Counts the bytes that a record adds to the current partition's batch.
    pub(super) fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// The partition for a record of `bytes`. The following partition of `count` that `is_led`
    /// takes over after [`TURN_BYTES`]. Only the first one is drawn.
    pub(super) fn next_in_turn(
        &mut self,
        count: usize,
        is_led: impl Fn(usize) -> bool,
        bytes: usize,
        random: impl FnOnce() -> u64,
    ) -> usize {
        let current = self.current.unwrap_or_else(|| random() as usize % count);
        let due = (current + usize::from(self.bytes >= TURN_BYTES)) % count;
        let partition = (due..count).chain(0..due).find(|index| is_led(*index)).unwrap_or(due);
        self.current = Some(partition);
        self.bytes = self.bytes % TURN_BYTES + bytes + RECORD_OVERHEAD_BYTES;
        partition
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_go_round_the_partitions_that_have_a_leader() {
        let mut sticky = Sticky::default();
        let turns = [(); 8].map(|()| sticky.next_in_turn(4, |index| index != 3, 8 << 10, || 5));
        assert_eq!(turns, [1, 1, 2, 2, 0, 0, 1, 1]);
    }

    /// What `Utils.toPositive(Utils.murmur2(key)) % 12` of Kafka 4.4.0 gives.
    #[test]
    fn keys_go_where_java_sends_them() {
        let java = [
            ("21", 0),
            ("foobar", 6),
            ("abc", 3),
            ("", 9),
            ("a-little-bit-long-string", 8),
            ("a-little-bit-longer-string", 11),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", 5),
        ];
        for (key, partition) in java {
            assert_eq!(of_key(key.as_bytes(), 12), partition, "{key}");
        }
        assert_eq!(of_key(b"anything", 1), 0);
    }

    #[test]
    fn a_partition_is_kept_until_it_had_a_batch_and_its_last_one_is_closed() {
        let is_over =
            |bytes, opens_batch| Sticky { current: None, bytes }.is_over(100, opens_batch);
        assert_eq!([99, 100].map(|bytes| is_over(bytes, true)), [false, true]);
        assert_eq!([199, 200].map(|bytes| is_over(bytes, false)), [false, true]);
    }

    #[test]
    fn a_partition_with_a_shorter_queue_is_drawn_more_often() {
        let draw = |random| Sticky::default().draw(&[(0, 2), (3, 0), (5, 1)], random);
        assert_eq!([0, 1, 2, 3, 4, 5, 6].map(draw), [0, 3, 3, 3, 5, 5, 0]);
    }
}
