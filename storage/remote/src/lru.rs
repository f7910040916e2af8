//! A map with a budget of bytes that evicts the least recently used entries.

use std::collections::BTreeMap;
use std::rc::Rc;

struct Slot<V> {
    value: V,
    bytes: u64,
    used: u64,
}

pub(crate) struct Lru<V> {
    slots: BTreeMap<Rc<str>, Slot<V>>,
    by_use: BTreeMap<u64, Rc<str>>,
    clock: u64,
    bytes: u64,
    bytes_max: u64,
}

impl<V: Clone> Lru<V> {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { slots: BTreeMap::new(), by_use: BTreeMap::new(), clock: 0, bytes: 0, bytes_max }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Takes effect with the next insertion, or [`Lru::make_room`].
    pub(crate) fn set_bytes_max(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
    }

    pub(crate) fn contains(&self, key: &str) -> bool {
        self.slots.contains_key(key)
    }

    /// Returns an entry, and makes it the most recently used.
    pub(crate) fn touch(&mut self, key: &str) -> Option<V> {
        let slot = self.slots.get_mut(key)?;
        let key = self.by_use.remove(&slot.used).expect("every slot has a last use");
        self.clock += 1;
        slot.used = self.clock;
        self.by_use.insert(self.clock, key);
        Some(slot.value.clone())
    }

    /// Returns the evicted values. An entry larger than the budget stays until the next insertion.
    pub(crate) fn insert(&mut self, key: &str, value: V, bytes: u64) -> Vec<V> {
        self.insert_sparing(key, value, bytes, &|_| false)
    }

    /// Like [`Lru::insert`], but evicts the entries that are `spared` only if there are no others.
    pub(crate) fn insert_sparing(
        &mut self,
        key: &str,
        value: V,
        bytes: u64,
        spared: &dyn Fn(&str) -> bool,
    ) -> Vec<V> {
        let mut evicted: Vec<V> = self.remove(key).into_iter().collect();
        evicted.extend(self.make_room(bytes, spared));
        let key: Rc<str> = key.into();
        self.clock += 1;
        self.bytes += bytes;
        self.by_use.insert(self.clock, key.clone());
        self.slots.insert(key, Slot { value, bytes, used: self.clock });
        evicted
    }

    /// Evicts entries until `bytes` more fit the budget, and returns their values.
    pub(crate) fn make_room(&mut self, bytes: u64, spared: &dyn Fn(&str) -> bool) -> Vec<V> {
        let mut evicted = Vec::new();
        while self.bytes + bytes > self.bytes_max && !self.slots.is_empty() {
            let victim = self.by_use.values().find(|key| !spared(key)).cloned();
            evicted.extend(victim.and_then(|key| self.remove(&key)).or_else(|| self.pop()));
        }
        evicted
    }

    /// Removes the entries whose values are `unwanted`, and returns those.
    pub(crate) fn remove_if(&mut self, unwanted: impl Fn(&V) -> bool) -> Vec<V> {
        let slots = self.slots.iter().filter(|(_, slot)| unwanted(&slot.value));
        let keys: Vec<_> = slots.map(|(key, _)| key.clone()).collect();
        keys.iter().filter_map(|key| self.remove(key)).collect()
    }

    /// Removes the least recently used entry.
    pub(crate) fn pop(&mut self) -> Option<V> {
        let key = self.by_use.first_key_value()?.1.clone();
        self.remove(&key)
    }

    fn remove(&mut self, key: &str) -> Option<V> {
        let slot = self.slots.remove(key)?;
        self.by_use.remove(&slot.used);
        self.bytes -= slot.bytes;
        Some(slot.value)
    }
}

#[test]
fn the_least_recently_used_entries_make_room() {
    let mut lru = Lru::new(10);
    assert!(lru.insert("a", 1, 4).is_empty() && lru.insert("b", 2, 4).is_empty());
    assert_eq!(lru.touch("a"), Some(1));
    assert_eq!(lru.insert("c", 3, 4), [2]);
    assert_eq!(lru.insert("d", 4, 11), [1, 3]);
    assert_eq!((lru.insert("d", 5, 1), lru.bytes()), (vec![4], 1));
}
