//! Protobuf, proto2 and proto3. `protox` parses, and `prost-reflect` links and converts.
//!
//! A descriptor is printed as text first, so the libraries only link what they parsed themselves.

mod builtin;
mod compatibility;
mod link;
mod options;
mod payload;
mod print;
mod source;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{FileDescriptor, MessageDescriptor};

use crate::comparison::Incompatibility;
use crate::error::{Result, invalid};
use crate::limits::Output;
use crate::reference::Reference;

pub(crate) struct Protobuf(FileDescriptor);

pub(crate) struct Texts {
    pub(crate) stored: String,
    pub(crate) normalized: String,
}

impl Protobuf {
    pub(crate) fn parse(text: &str, references: &[Reference]) -> Result<(Self, Texts)> {
        let link::Linked { file, written, unlinked } = link::link(text, references)?;
        let stored = print::print(&written, &options::written(&written), false)?;
        let mut linked = options::linked(file.parent_pool(), &file.encode_to_vec())?;
        for (path, options) in unlinked {
            linked.entry(path).or_default().extend(options);
        }
        // Linking dropped the imports that it could not find.
        let mut resolved = file.file_descriptor_proto().clone();
        resolved.dependency = written.dependency;
        resolved.public_dependency = written.public_dependency;
        let normalized = print::print(&resolved, &linked, true)?;
        Ok((Self(file), Texts { stored, normalized }))
    }

    pub(crate) fn serialized(&self) -> String {
        STANDARD.encode(self.0.encode_to_vec())
    }

    pub(crate) fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check(&self.0, &writer.0)
    }

    /// The message of this name, with or without the package, or else the first.
    pub(crate) fn message(&self, name: Option<&str>) -> Result<MessageDescriptor> {
        let Some(name) = name else {
            return self.0.messages().next().ok_or_else(|| invalid!("the schema has no message"));
        };
        [format!("{}.{name}", self.0.package_name()), name.to_owned()]
            .iter()
            .filter_map(|name| self.0.parent_pool().get_message_by_name(name))
            .find(|message| message.parent_file() == self.0)
            .ok_or_else(|| {
                let known: Vec<_> = self.0.messages().map(|m| m.name().to_owned()).collect();
                invalid!("the schema has no message {name}, only [{}]", known.join(", "))
            })
    }

    pub(crate) fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>> {
        payload::encode(self.message(message)?, json)
    }

    pub(crate) fn decode(&self, payload: &[u8], out: &mut Output) -> Result<()> {
        payload::decode(&self.0, payload, out)
    }
}
