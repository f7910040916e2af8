//! The registry in memory: what the records of `_schemas` add up to, whether compacted or not.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use ringlane_schemas::MAX_REFERENCES;
use ringlane_schemas::framing::SchemaId;
use tracing::warn;

use crate::error::{Error, Result};
use crate::guid::Guid;
use crate::model::{Config, Content, Digest, Mode, Reference, Version};
use crate::records::{Change, Key};

/// Further skipped records are only counted.
const SKIPS_LOGGED_MAX: u64 = 20;

/// The references of a schema and of all that it refers to, repeated ones too. A shard walks them.
const REFERENCE_STEPS_MAX: usize = 20_000;

/// The versions of a subject, soft-deleted ones included. Never empty.
pub(crate) type Versions = BTreeMap<i32, Version>;

/// What a schema refers to, directly or not, by name. Each follows those that it needs.
pub(crate) type Dependencies = Vec<(String, Arc<Content>)>;

#[derive(Default)]
pub(crate) struct State {
    subjects: BTreeMap<Arc<str>, Versions>,
    schemas: BTreeMap<i32, Arc<Content>>,
    /// Id, subject and version.
    uses: BTreeSet<(i32, Arc<str>, i32)>,
    by_digest: BTreeSet<(Digest, i32)>,
    by_guid: BTreeSet<(Guid, i32)>,
    /// Subject and version, and the id of a schema that refers to them.
    referrers: BTreeSet<(String, i32, i32)>,
    /// The schemas of ids that were deleted for good.
    retired: BTreeMap<i32, Digest>,
    configs: BTreeMap<Option<String>, Config>,
    modes: BTreeMap<Option<String>, Mode>,
    /// The keys that other registries wrote with other bytes.
    spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    /// The highest id that was ever given out.
    pub(crate) max_id: i32,
    pub(crate) skipped_count: u64,
}

impl State {
    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Schema(subject, number, version) => self.insert(&subject, number, version),
            Change::Config(subject, config) => drop(self.configs.insert(subject, config)),
            Change::Mode(subject, mode) => drop(self.modes.insert(subject, mode)),
            Change::DeleteSubject(subject, last) => {
                let versions = self.subjects.get_mut(&*subject).into_iter();
                let covered = versions.flat_map(|all| all.range_mut(..=last));
                covered.for_each(|(_, version)| version.is_deleted = true);
            }
            Change::ClearSubject(subject) => self.clear(subject.as_deref()),
            Change::Retired(id, digest) => {
                self.max_id = self.max_id.max(id);
                self.retired.insert(id, digest);
            }
            Change::Tombstone(key, spelling) => self.delete(key, spelling),
            Change::Spelling(key, bytes) => {
                self.spellings.entry(key).or_default().insert(bytes);
            }
            Change::Skipped(offset, reason, id) => {
                if let Some(id) = id {
                    self.max_id = self.max_id.max(id);
                    // No schema has this digest, so no import can take the id.
                    self.retired.entry(id).or_default();
                }
                self.skipped_count += 1;
                if self.skipped_count <= SKIPS_LOGGED_MAX {
                    warn!(offset, "the schema registry skips a record of _schemas: {reason}");
                }
            }
        }
    }

    fn insert(&mut self, subject: &str, number: i32, mut version: Version) {
        self.remove(subject, number);
        let id = version.id;
        match self.schemas.get(&id) {
            Some(known) if known.digest == version.content.digest => {
                version.content = known.clone();
            }
            known => {
                if known.is_some() {
                    warn!(id, subject, "_schemas gives an id to two schemas; the later one holds");
                }
                self.unindex(id);
                self.index(id, &version.content);
            }
        }
        self.max_id = self.max_id.max(id);
        self.retired.remove(&id);
        let name = self.subjects.get_key_value(subject).map_or(subject.into(), |it| it.0.clone());
        self.uses.insert((id, name.clone(), number));
        self.subjects.entry(name).or_default().insert(number, version);
    }

    fn index(&mut self, id: i32, content: &Arc<Content>) {
        self.by_digest.insert((content.digest, id));
        self.by_guid.insert((content.guid, id));
        for reference in &content.definition.references {
            self.referrers.insert((reference.subject.clone(), reference.version, id));
        }
        self.schemas.insert(id, content.clone());
    }

    fn unindex(&mut self, id: i32) {
        let Some(content) = self.schemas.remove(&id) else { return };
        self.by_digest.remove(&(content.digest, id));
        self.by_guid.remove(&(content.guid, id));
        for reference in &content.definition.references {
            self.referrers.remove(&(reference.subject.clone(), reference.version, id));
        }
    }

    fn remove(&mut self, subject: &str, number: i32) {
        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Some(Version { id, content, .. }) = versions.remove(&number) else { return };
        if versions.is_empty() {
            self.subjects.remove(subject);
        }
        self.uses.remove(&(id, subject.into(), number));
        if self.uses_of(id).next().is_none() {
            self.unindex(id);
            self.retired.insert(id, content.digest);
        }
    }

    fn clear(&mut self, only: Option<&str>) {
        let mut deleted = Vec::new();
        for (name, versions) in self.subjects_from(only.unwrap_or_default()) {
            if only.is_some_and(|only| only != &**name) {
                break;
            }
            let numbers = versions.iter().filter(|(_, version)| version.is_deleted);
            deleted.extend(numbers.map(|(number, _)| (name.clone(), *number)));
        }
        deleted.iter().for_each(|(name, number)| self.remove(name, *number));
    }

    fn delete(&mut self, key: Key, spelling: Option<Vec<u8>>) {
        if let Some((bytes, all)) = spelling.zip(self.spellings.get_mut(&key)) {
            all.remove(&bytes);
            if all.is_empty() {
                self.spellings.remove(&key);
            }
        }
        match key {
            Key::Schema(subject, number) => self.remove(&subject, number),
            Key::Config(subject) => drop(self.configs.remove(&subject)),
            Key::Mode(subject) => drop(self.modes.remove(&subject)),
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Retired(_) => {}
        }
    }

    /// Returns the records that delete `key` in each of its spellings.
    pub(crate) fn tombstones(&self, key: Key) -> Vec<Change> {
        let others = self.spellings.get(&key).into_iter().flatten().cloned().map(Some);
        others.chain([None]).map(|bytes| Change::Tombstone(key.clone(), bytes)).collect()
    }

    pub(crate) fn subject_count(&self) -> usize {
        self.subjects.len()
    }

    pub(crate) fn schema_count(&self) -> usize {
        self.schemas.len()
    }

    /// Returns the subjects in order, from `first` on.
    pub(crate) fn subjects_from(
        &self,
        first: &str,
    ) -> impl Iterator<Item = (&Arc<str>, &Versions)> {
        self.subjects.range::<str, _>((Bound::Included(first), Bound::Unbounded))
    }

    /// Returns the versions of a subject, oldest first.
    pub(crate) fn versions(
        &self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, &Version)> + use<'_> {
        let all = self.subjects.get(subject).into_iter().flatten();
        all.filter(move |(_, it)| with_deleted || !it.is_deleted).map(|(number, it)| (*number, it))
    }

    pub(crate) fn has_subject(&self, subject: &str, with_deleted: bool) -> bool {
        self.versions(subject, with_deleted).next_back().is_some()
    }

    /// Returns a version, or the latest without a number.
    pub(crate) fn version(
        &self,
        subject: &str,
        number: Option<i32>,
        with_deleted: bool,
    ) -> Result<(i32, &Version)> {
        let latest = self.versions(subject, with_deleted).next_back();
        let latest = latest.ok_or_else(|| Error::no_subject(subject))?;
        let Some(number) = number else { return Ok(latest) };
        let found = self.subjects[subject].get(&number).filter(|it| with_deleted || !it.is_deleted);
        found.map(|version| (number, version)).ok_or_else(|| Error::no_version(number))
    }

    pub(crate) fn schema(&self, id: i32) -> Option<&Arc<Content>> {
        self.schemas.get(&id)
    }

    /// Returns the existing ids that `name` means. An import can give a schema a second id.
    pub(crate) fn ids(&self, name: SchemaId) -> Vec<i32> {
        match name {
            SchemaId::Id(id) => self.schemas.get(&id).map(|_| id).into_iter().collect(),
            SchemaId::Guid(guid) => {
                let range = (Guid(guid), i32::MIN)..=(Guid(guid), i32::MAX);
                self.by_guid.range(range).map(|(_, id)| *id).collect()
            }
        }
    }

    pub(crate) fn id_of(&self, digest: Digest) -> Option<i32> {
        self.by_digest.range((digest, i32::MIN)..=(digest, i32::MAX)).next().map(|(_, id)| *id)
    }

    /// Returns the schema that has or ever had this id.
    pub(crate) fn owner_of(&self, id: i32) -> Option<Digest> {
        self.schemas.get(&id).map(|content| content.digest).or(self.retired.get(&id).copied())
    }

    pub(crate) fn has_retired(&self, digest: Digest) -> bool {
        self.retired.values().any(|retired| *retired == digest)
    }

    /// Returns the subjects and versions that have this id, and whether each is soft-deleted.
    pub(crate) fn uses_of(&self, id: i32) -> impl Iterator<Item = (&str, i32, bool)> {
        let uses =
            self.uses.range((id, Arc::from(""), i32::MIN)..).take_while(move |it| it.0 == id);
        uses.map(|(_, name, number)| (&**name, *number, self.subjects[name][number].is_deleted))
    }

    /// Returns the ids of the schemas that refer to this version.
    pub(crate) fn referrers(&self, subject: &str, number: i32) -> impl Iterator<Item = i32> {
        let bound = |id| (subject.to_owned(), number, id);
        self.referrers.range(bound(i32::MIN)..=bound(i32::MAX)).map(|(.., id)| *id)
    }

    /// Collects what `references` lead to. A cycle, which only another registry can store, ends at
    /// the first repeated name.
    pub(crate) fn resolve(&self, references: &[Reference]) -> Result<Dependencies> {
        let (mut resolved, mut seen) = (Dependencies::new(), BTreeSet::new());
        let (mut stack, mut steps) = (vec![(None, references.iter())], 0);
        while let Some((owner, mut rest)) = stack.pop() {
            let Some(reference) = rest.next() else {
                resolved.extend(owner);
                continue;
            };
            stack.push((owner, rest));
            steps += 1;
            if steps > REFERENCE_STEPS_MAX {
                return Err(Error::invalid_schema(format!(
                    "its references refer to each other over {REFERENCE_STEPS_MAX} times"
                )));
            }
            if !seen.insert(&reference.name) {
                continue;
            }
            if seen.len() > MAX_REFERENCES {
                return Err(Error::invalid_schema(format!(
                    "more than {MAX_REFERENCES} references"
                )));
            }
            let content = &self.referenced(reference, true)?.1.content;
            let owner = Some((reference.name.clone(), content.clone()));
            stack.push((owner, content.definition.references.iter()));
        }
        Ok(resolved)
    }

    /// Returns the target of a reference. Version -1 is the latest.
    pub(crate) fn referenced(
        &self,
        Reference { subject, version, .. }: &Reference,
        with_deleted: bool,
    ) -> Result<(i32, &Version)> {
        self.version(subject, Some(*version).filter(|it| *it != -1), with_deleted).map_err(|_| {
            Error::invalid_schema(format!(
                "No schema reference found for subject \"{subject}\" and version {version}"
            ))
        })
    }

    /// Returns what is set for exactly this subject, or for the registry.
    pub(crate) fn own_config(&self, subject: Option<&str>) -> Option<&Config> {
        self.configs.get(&subject.map(str::to_owned))
    }

    /// Returns the settings in force.
    pub(crate) fn config(&self, subject: Option<&str>, defaults: &Config) -> Config {
        let [own, global] = [subject, None].map(|it| self.own_config(it).cloned());
        own.unwrap_or_default().or(&global.unwrap_or_default()).or(defaults)
    }

    pub(crate) fn own_mode(&self, subject: Option<&str>) -> Option<Mode> {
        self.modes.get(&subject.map(str::to_owned)).copied()
    }

    /// Returns the mode in force.
    pub(crate) fn mode(&self, subject: Option<&str>) -> Mode {
        match self.own_mode(None) {
            Some(Mode::ReadOnlyOverride) => Mode::ReadOnlyOverride,
            global => self.own_mode(subject).or(global).unwrap_or(Mode::ReadWrite),
        }
    }
}
