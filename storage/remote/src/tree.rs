//! Walks the segments of a manifest in order, and loads only the pages on its way.

use std::rc::Rc;

use crate::cache::{Cache, OnMiss};
use crate::error::Error;
use crate::format::{Directory, Entry};

pub(crate) struct Walk<'a> {
    cache: &'a Rc<Cache>,
    directory: &'a Directory,
    on_miss: OnMiss,
    /// The entries still to visit, the next one last.
    stack: Vec<Entry>,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(
        cache: &'a Rc<Cache>,
        directory: &'a Directory,
        entries: &[Entry],
        on_miss: OnMiss,
    ) -> Self {
        Self { cache, directory, on_miss, stack: entries.iter().rev().copied().collect() }
    }

    /// Returns the next wanted page or segment. A page that is not wanted is skipped whole, and so
    /// is one that cannot be loaded.
    pub(crate) async fn next_entry(
        &mut self,
        is_wanted: &dyn Fn(&Entry) -> bool,
    ) -> Result<Option<Entry>, Error> {
        let entry = std::iter::from_fn(|| self.stack.pop()).find(is_wanted);
        if let Some(page) = entry.filter(Entry::is_page) {
            let entries = self.cache.page(self.directory, page, self.on_miss).await?;
            self.stack.extend(entries.iter().rev());
        }
        Ok(entry)
    }

    /// Like [`Walk::next_entry`], but returns only segments.
    pub(crate) async fn next_segment(
        &mut self,
        is_wanted: &dyn Fn(&Entry) -> bool,
    ) -> Result<Option<Entry>, Error> {
        loop {
            match self.next_entry(is_wanted).await? {
                Some(entry) if entry.is_page() => {}
                segment => return Ok(segment),
            }
        }
    }
}
