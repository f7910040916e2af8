//! Maps each key to its last offset, in memory of a fixed size. It uses open addressing with 24
//! bytes a key, however long the key is.
//!
//! Only a digest of 128 bits is kept of a key. Two keys with one digest count as one, and the older
//! one's record is lost. Clients choose the keys, and anyone can compute MD5, as in Kafka's
//! `SkimpyOffsetMap`: a client could make such a pair. SipHash is keyed, and each round draws a
//! secret key. A pair is then a matter of chance alone, below 2⁻⁷⁰ for a billion keys.
//!
//! A lookup costs a digest and a cache miss. So the map also keeps a bit for each offset that a
//! later one has replaced, and the records of the dirty part need no second lookup.

use std::hash::Hasher;
use std::hint::black_box;

use ringlane_batch::Offset;
use siphasher::sip128::{Hasher128, SipHasher24};

/// Bytes of one entry.
pub(crate) const ENTRY_BYTES: u64 = 24;

/// A digest in two words, and the offset plus one: 0 marks a free entry.
type Entry = [u64; 3];

/// How many lookups [`OffsetMap::prefetch`] is worth, about.
pub(crate) const PREFETCHED_KEYS: usize = 64;

/// What stands for a key.
pub(crate) type Digest = (u64, u64);

/// See the module.
pub(crate) struct OffsetMap {
    entries: Vec<Entry>,
    /// How many keys fit. It is below the number of entries, so that a search finds a free one.
    keys_max: usize,
    len: usize,
    hash_key: (u64, u64),
    latest: Option<Offset>,
    /// The first offset that has a bit, and the bits.
    replaced: (Offset, Vec<u8>),
}

fn bounded(load_factor: f64) -> f64 {
    load_factor.clamp(0.01, 0.99)
}

impl OffsetMap {
    /// Returns a map within `memory_bytes`, filled to at most `load_factor`. It need not hold more
    /// than `keys_wanted` keys.
    pub(crate) fn new(
        memory_bytes: u64,
        load_factor: f64,
        keys_wanted: u64,
        hash_key: (u64, u64),
    ) -> Self {
        let wanted = Self::bytes_for(keys_wanted, load_factor) / ENTRY_BYTES;
        let load_factor = bounded(load_factor);
        // With two entries, one holds a key, and the free one ends a search. With fewer the cleaner
        // would make no progress.
        let count = (memory_bytes / ENTRY_BYTES).min(wanted).max(2) as usize;
        let keys_max = ((count as f64 * load_factor) as usize).clamp(1, count - 1);
        let (entries, replaced) = (vec![[0; 3]; count], (Offset::ZERO, Vec::new()));
        Self { entries, keys_max, len: 0, hash_key, latest: None, replaced }
    }

    /// Notes which of the `count` offsets from `first` on are replaced, as far as a byte for each
    /// entry goes. Keys must then be put in the order of their offsets.
    pub(crate) fn tracking(self, first: Offset, count: u64) -> Self {
        let bytes = count.div_ceil(8).min(self.entries.len() as u64);
        Self { replaced: (first, vec![0; bytes as usize]), ..self }
    }

    /// Returns the memory in which `keys` fit.
    pub(crate) fn bytes_for(keys: u64, load_factor: f64) -> u64 {
        ((keys as f64 / bounded(load_factor)) as u64).saturating_add(2).saturating_mul(ENTRY_BYTES)
    }

    /// Notes that the last record of a key so far is at `offset`. Returns whether there was space.
    pub(crate) fn put(&mut self, digest: Digest, offset: Offset) -> bool {
        assert!(offset >= Offset::ZERO, "a log starts at 0");
        let at = self.find(digest);
        match self.offset_at(at) {
            None if self.len == self.keys_max => return false,
            None => self.len += 1,
            Some(earlier) => {
                if let Some((byte, bit)) = self.bit_of(earlier).filter(|_| earlier < offset) {
                    self.replaced.1[byte] |= bit;
                }
            }
        }
        self.entries[at] = [digest.0, digest.1, offset.0 as u64 + 1];
        true
    }

    /// Returns the last offset of a key; `None` for a key that is not in the mapped part of the
    /// log.
    pub(crate) fn get(&self, digest: Digest) -> Option<Offset> {
        self.offset_at(self.find(digest))
    }

    fn offset_at(&self, at: usize) -> Option<Offset> {
        self.entries[at][2].checked_sub(1).map(|offset| Offset(offset as i64))
    }

    /// Returns whether the map has a later record with the key of that at `offset`, if a bit tells.
    pub(crate) fn is_replaced(&self, offset: Offset) -> Option<bool> {
        self.bit_of(offset).map(|(byte, bit)| self.replaced.1[byte] & bit != 0)
    }

    fn bit_of(&self, offset: Offset) -> Option<(usize, u8)> {
        let number = usize::try_from(offset.distance_from(self.replaced.0)).ok()?;
        (number / 8 < self.replaced.1.len()).then_some((number / 8, 1 << (number % 8)))
    }

    /// Brings entries into the CPU's cache. These loads do not wait for each other, as those of
    /// lookups would.
    pub(crate) fn prefetch(&self, digests: impl Iterator<Item = Digest>) {
        black_box(digests.fold(0, |sum, digest| sum ^ self.entries[self.home(digest)][2]));
    }

    /// Notes that all keys up to `offset` are in the map.
    pub(crate) fn cover(&mut self, offset: Offset) {
        self.latest = self.latest.max(Some(offset));
    }

    /// Returns the last offset up to which all keys are in the map; `None` while there is none.
    pub(crate) fn latest(&self) -> Option<Offset> {
        self.latest
    }

    /// Returns the entry of `digest`, or the free one where it would be.
    fn find(&self, digest: Digest) -> usize {
        assert!(self.len < self.entries.len(), "a free entry ends every search");
        let (count, mut at) = (self.entries.len(), self.home(digest));
        while self.entries[at][2] != 0 && (self.entries[at][0], self.entries[at][1]) != digest {
            at = if at + 1 == count { 0 } else { at + 1 };
        }
        at
    }

    /// The upper half of the product spreads evenly, without a division.
    fn home(&self, digest: Digest) -> usize {
        ((u128::from(digest.0) * self.entries.len() as u128) >> 64) as usize
    }

    pub(crate) fn digest(&self, key: &[u8]) -> Digest {
        let mut hasher = SipHasher24::new_with_keys(self.hash_key.0, self.hash_key.1);
        hasher.write(key);
        let digest = hasher.finish128();
        (digest.h1, digest.h2)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn the_last_offset_of_each_key_is_found() {
        let mut map = OffsetMap::new(1 << 20, 0.9, 500, (1, 2));
        let mut model = BTreeMap::new();
        for n in 0..2000_i64 {
            let key = (n * n % 499).to_string();
            assert!(map.put(map.digest(key.as_bytes()), Offset(n)), "499 keys fit");
            model.insert(key, Offset(n));
        }
        assert_eq!(map.len, model.len());
        for (key, offset) in &model {
            assert_eq!(map.get(map.digest(key.as_bytes())), Some(*offset));
        }
        assert_eq!(map.get(map.digest(b"none of them")), None);
    }

    #[test]
    fn a_bit_tells_what_a_lookup_would_as_far_as_the_memory_goes() {
        let mut map = OffsetMap::new(24 * 30, 0.9, 1000, (1, 2)).tracking(Offset(70), 1000);
        let digest = |map: &OffsetMap, n: i64| {
            map.digest(&(if n % 50 == 0 && n < 300 { 100 + n } else { n % 13 }).to_be_bytes())
        };
        (70..1070).for_each(|n| assert!(map.put(digest(&map, n), Offset(n))));
        for n in 0..1070 {
            let is_replaced = map.get(digest(&map, n)) > Some(Offset(n));
            let has_bit = (70..70 + 8 * 30).contains(&n);
            assert_eq!(map.is_replaced(Offset(n)), has_bit.then_some(is_replaced), "{n}");
        }
    }

    #[test]
    fn a_full_map_takes_no_new_key_and_still_moves_the_others() {
        for memory_bytes in [0, 47, 48, 240] {
            let mut map = OffsetMap::new(memory_bytes, 0.9, u64::MAX / 4, (3, 4));
            let fitted = (0..100_i64)
                .take_while(|n| map.put(map.digest(&n.to_be_bytes()), Offset(*n)))
                .count();
            let entries = (memory_bytes / ENTRY_BYTES).max(2) as usize;
            assert_eq!(fitted, ((entries as f64 * 0.9) as usize).clamp(1, entries - 1));
            assert!(map.put(map.digest(&0_i64.to_be_bytes()), Offset(1000)), "its key is there");
            assert_eq!(map.get(map.digest(&0_i64.to_be_bytes())), Some(Offset(1000)));
            assert_eq!(map.get(map.digest(&99_i64.to_be_bytes())), None);
        }
    }

    #[test]
    fn it_takes_no_more_memory_than_the_keys_need() {
        assert!(OffsetMap::new(1 << 40, 0.9, 9, (0, 0)).entries.len() <= 12);
    }

    #[test]
    fn another_key_gives_other_digests() {
        let of = |hash_key| OffsetMap::new(0, 0.9, 1, hash_key).digest(b"k");
        assert_ne!(of((1, 1)), of((1, 2)));
    }
}
