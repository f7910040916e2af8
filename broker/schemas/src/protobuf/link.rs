//! Links a file with its imports, which are references or built in, and never files on disk.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, FileDescriptor};
use protox::file::{FileResolver, GoogleFileResolver};

use super::options::{self, Options};
use super::{builtin, print, source};
use crate::error::{Result, SchemaError, invalid};
use crate::reference::Reference;

/// The name that Confluent's registry gives the schema's own file.
const ROOT: &str = "default";

pub(super) struct Linked {
    pub(super) file: FileDescriptor,
    /// The file before linking, with types and options as its text spells them.
    pub(super) written: FileDescriptorProto,
    /// The custom options that `file` lacks because one of them is not defined.
    pub(super) unlinked: Options,
}

pub(super) fn link(text: &str, references: &[Reference]) -> Result<Linked> {
    let mut linker = Linker { pool: DescriptorPool::new(), tokens: 0 };
    for Reference { name, text } in references {
        // `prost-reflect` relies on the well-known types being the real ones.
        if linker.pool.get_file_by_name(name).is_none() && well_known(name).is_none() {
            linker.add(name, text).map_err(|e| e.within(format_args!("reference {name}")))?;
        }
    }
    let mut name = ROOT.to_owned();
    while linker.pool.get_file_by_name(&name).is_some() {
        name.push('_');
    }
    linker.add(&name, text)
}

fn well_known(name: &str) -> Option<FileDescriptorProto> {
    let file = GoogleFileResolver::new().open_file(name).ok()?;
    Some(FileDescriptorProto { source_code_info: None, ..file.into() })
}

#[derive(Clone)]
struct Linker {
    pool: DescriptorPool,
    tokens: usize,
}

impl Linker {
    fn add(&mut self, name: &str, text: &str) -> Result<Linked> {
        match STANDARD.decode(text.trim()) {
            Ok(bytes) if !bytes.is_empty() => {
                let text = self.descriptor_text(name, &bytes)?;
                self.add_text(name, &text)
            }
            _ => self.add_text(name, text),
        }
    }

    fn descriptor_text(&mut self, name: &str, bytes: &[u8]) -> Result<String> {
        let file = FileDescriptorProto::decode(bytes)
            .map_err(|_| invalid!("the schema is neither .proto text nor a base64 descriptor"))?;
        print::check_printable(&file)?;
        self.import(&file)?;
        let text = print::print(&file, &options::linked(&self.pool, bytes)?, false)?;
        if file.extension.is_empty() && !file.message_type.iter().any(declares_extensions) {
            return Ok(text);
        }
        // The file may use options that it defines itself.
        let draft = self.clone().add_text(name, &text)?.file;
        print::print(&file, &options::linked(draft.parent_pool(), bytes)?, false)
    }

    /// Confluent's registry looks up neither custom options nor imports that no type needs, so
    /// schemas come without the references for them.
    fn add_text(&mut self, name: &str, text: &str) -> Result<Linked> {
        let written = source::parse(name, text, &mut self.tokens)?;
        self.import(&written)?;
        let mut linkable = written.clone();
        let missing = self.take_missing_imports(&mut linkable);
        let mut unlinked = Options::new();
        let mut added = self.pool.add_file_descriptor_proto(linkable.clone());
        if added.is_err() {
            unlinked = options::take_custom(&mut linkable);
        }
        if !unlinked.is_empty() {
            added = self.pool.add_file_descriptor_proto(linkable);
        }
        added.map_err(|error| match missing.first() {
            Some(path) => invalid!("{error}; the import {path:?} is not among the references"),
            None => SchemaError::new(error),
        })?;
        let file = self.pool.get_file_by_name(name).ok_or_else(|| invalid!("{name} is missing"))?;
        Ok(Linked { file, written, unlinked })
    }

    fn take_missing_imports(&self, file: &mut FileDescriptorProto) -> Vec<String> {
        let public: BTreeSet<_> = file.public_dependency.drain(..).collect();
        file.weak_dependency.clear();
        let mut missing = Vec::new();
        for (index, path) in (0..).zip(std::mem::take(&mut file.dependency)) {
            if self.pool.get_file_by_name(&path).is_none() {
                missing.push(path);
                continue;
            }
            if public.contains(&index) {
                file.public_dependency.push(file.dependency.len() as i32);
            }
            file.dependency.push(path);
        }
        missing
    }

    /// Adds the built-in files that `file` imports.
    fn import(&mut self, file: &FileDescriptorProto) -> Result<()> {
        for path in &file.dependency {
            if self.pool.get_file_by_name(path).is_some() {
                continue;
            }
            let own = builtin::source(path).map(|text| source::parse(path, &text, &mut 0));
            if let Some(imported) = own.transpose()?.or_else(|| well_known(path)) {
                self.import(&imported)?;
                self.pool.add_file_descriptor_proto(imported).map_err(SchemaError::new)?;
            }
        }
        Ok(())
    }
}

fn declares_extensions(message: &DescriptorProto) -> bool {
    !message.extension.is_empty() || message.nested_type.iter().any(declares_extensions)
}
