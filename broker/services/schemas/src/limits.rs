//! The limits that bound stack, memory and time. An error names the one that was exceeded.
//!
//! The depths fit a 2 MiB stack in a debug build, which `tests::hostile` checks.

use std::io;

use serde::Serialize;

use crate::error::{Result, SchemaError, invalid};

/// The longest text of one schema, in bytes.
pub(crate) const MAX_SCHEMA_BYTES: usize = 1 << 20;
/// The most schemas that one schema refers to, directly or not.
pub const MAX_REFERENCES: usize = 1000;
/// The longest payload, and the longest JSON that one is encoded from or decoded to, in bytes.
pub const MAX_PAYLOAD_BYTES: usize = 8 << 20;

/// The texts of a schema and all its references together, in bytes.
pub(crate) const MAX_TOTAL_BYTES: usize = 4 << 20;
/// The longest qualified name. Every member of a namespace repeats it in memory.
pub(crate) const MAX_NAME_BYTES: usize = 512;
/// Levels of arrays and objects in a schema or a payload.
pub(crate) const MAX_DEPTH: usize = 100;
/// Levels of Protobuf declarations, and of subschemas in a JSON Schema.
pub(crate) const MAX_DECLARATION_DEPTH: usize = 32;

/// The work that one call may still do, so that exponential inputs end in an error.
pub(crate) struct Budget(usize);

impl Budget {
    pub(crate) fn new(steps: usize) -> Self {
        Self(steps)
    }

    pub(crate) fn spend(&mut self, steps: usize) -> Result<()> {
        self.0 = self.0.saturating_sub(steps);
        if self.is_spent() {
            return Err(invalid!("processing the value with this schema takes too many steps"));
        }
        Ok(())
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }
}

/// The depth of a value's children.
pub(crate) fn deeper(depth: usize) -> Result<usize> {
    if depth >= MAX_DEPTH {
        return Err(invalid!("the value is nested deeper than {MAX_DEPTH} levels"));
    }
    Ok(depth + 1)
}

pub(crate) fn check_name(name: &str) -> Result<()> {
    if name.len() > MAX_NAME_BYTES {
        return Err(invalid!("the name {name:.40}... is longer than {MAX_NAME_BYTES} bytes"));
    }
    Ok(())
}

pub(crate) fn check_payload_size(bytes: usize) -> Result<()> {
    if bytes > MAX_PAYLOAD_BYTES {
        return Err(invalid!("the value is larger than {} MiB", MAX_PAYLOAD_BYTES >> 20));
    }
    Ok(())
}

/// The JSON that a payload decodes to, up to a limit.
pub(crate) struct Output {
    bytes: Vec<u8>,
    max_bytes: usize,
    /// Whether a Protobuf field is written even if it has its default value.
    pub(crate) has_defaults: bool,
    /// Whether a value that its logical type forbids is written as the underlying type.
    pub(crate) is_lenient: bool,
    /// Whether the name of a union's branch begins with [`crate::BRANCH_MARK`].
    pub(crate) marks_branches: bool,
}

impl Output {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            bytes: Vec::new(),
            max_bytes,
            has_defaults: false,
            is_lenient: false,
            marks_branches: false,
        }
    }

    pub(crate) fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    pub(crate) fn push(&mut self, json: impl AsRef<[u8]>) -> Result<()> {
        if self.bytes.len() + json.as_ref().len() > self.max_bytes {
            return Err(self.overflow());
        }
        self.bytes.extend_from_slice(json.as_ref());
        Ok(())
    }

    pub(crate) fn serialize(&mut self, value: &(impl Serialize + ?Sized)) -> Result<()> {
        serde_json::to_writer(self, value).map_err(SchemaError::new)
    }

    pub(crate) fn overflow(&self) -> SchemaError {
        invalid!("the value's JSON is larger than {} bytes", self.max_bytes)
    }

    pub(crate) fn finish(self) -> Result<String> {
        String::from_utf8(self.bytes).map_err(SchemaError::new)
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.push(bytes).map(|()| bytes.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
