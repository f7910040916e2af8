//! Archives an `Arc<T>` as a plain `T`, so that a snapshot need not copy the topics first.

use std::sync::Arc;

use rkyv::rancor::Fallible;
use rkyv::with::{ArchiveWith, DeserializeWith, SerializeWith};
use rkyv::{Archive, Deserialize, Place, Serialize};

pub(in crate::raft) struct InPlace;

impl<T: Archive> ArchiveWith<Arc<T>> for InPlace {
    type Archived = T::Archived;
    type Resolver = T::Resolver;

    fn resolve_with(value: &Arc<T>, resolver: T::Resolver, out: Place<T::Archived>) {
        T::resolve(value, resolver, out);
    }
}

impl<T: Serialize<S>, S: Fallible + ?Sized> SerializeWith<Arc<T>, S> for InPlace {
    fn serialize_with(value: &Arc<T>, serializer: &mut S) -> Result<T::Resolver, S::Error> {
        T::serialize(value, serializer)
    }
}

impl<T: Archive, D: Fallible + ?Sized> DeserializeWith<T::Archived, Arc<T>, D> for InPlace
where
    T::Archived: Deserialize<T, D>,
{
    fn deserialize_with(archived: &T::Archived, deserializer: &mut D) -> Result<Arc<T>, D::Error> {
        archived.deserialize(deserializer).map(Arc::new)
    }
}
