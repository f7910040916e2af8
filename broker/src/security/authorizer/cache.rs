//! A shard's recent decisions. A hit costs one hash, however many ACLs there are.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

use ringlane_acl::{Operations, Resource, ResourceType, Subject};

/// A decision has one slot, and replaces whatever is in it.
const SLOTS: usize = 8192;

/// Decisions about longer names are not kept, which bounds the memory.
const NAME_BYTES_MAX: usize = 256;

#[derive(Default)]
struct Entry {
    /// `None` until the entry is filled.
    scope: Option<(u64, ResourceType, Option<IpAddr>)>,
    principal: String,
    name: String,
    allowed: Operations,
}

/// Allocates nothing before its first use.
#[derive(Default)]
pub(super) struct Cache {
    slots: Vec<Option<Box<Entry>>>,
}

impl Cache {
    /// Returns the decision that was made under this `generation` of the ACLs, or makes it.
    pub(super) fn get_or_insert(
        &mut self,
        generation: u64,
        subject: Subject<'_>,
        resource: Resource<'_>,
        decide: impl FnOnce() -> Operations,
    ) -> Operations {
        if subject.principal.len().max(resource.name.len()) > NAME_BYTES_MAX {
            return decide();
        }
        self.slots.resize_with(SLOTS, || None);
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((subject, resource));
        let entry = self.slots[hash as usize % SLOTS].get_or_insert_default();
        let scope = Some((generation, resource.kind, subject.address));
        if (entry.scope, &*entry.principal, &*entry.name)
            != (scope, subject.principal, resource.name)
        {
            subject.principal.clone_into(&mut entry.principal);
            resource.name.clone_into(&mut entry.name);
            (entry.scope, entry.allowed) = (scope, decide());
        }
        entry.allowed
    }
}
