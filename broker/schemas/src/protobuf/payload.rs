//! Converts between Protobuf's JSON mapping and a payload: message indexes, then the message.

use std::io;

use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, FileDescriptor, MessageDescriptor};
use serde::Serialize;
use serde_json::ser::Formatter;

use crate::error::{Result, SchemaError, invalid};
use crate::json_text;
use crate::limits::{MAX_DECLARATION_DEPTH, Output, deeper};
use crate::varint::{read_zigzag, write_zigzag};

pub(super) fn encode(descriptor: MessageDescriptor, json: &str) -> Result<Vec<u8>> {
    // A message's path alternates between the number of a list and an index into it.
    let indexes: Vec<_> = descriptor.path().iter().skip(1).step_by(2).copied().collect();
    let mut out = Vec::new();
    if indexes == [0] {
        out.push(0);
    } else {
        write_zigzag(indexes.len() as i64, &mut out);
        indexes.iter().for_each(|index| write_zigzag((*index).into(), &mut out));
    }
    json_text::check_depth(json)?;
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(descriptor, &mut deserializer);
    let message = message.and_then(|message| deserializer.end().map(|()| message));
    message.map_err(SchemaError::new)?.encode(&mut out).map_err(SchemaError::new)?;
    Ok(out)
}

pub(super) fn decode(file: &FileDescriptor, mut payload: &[u8], out: &mut Output) -> Result<()> {
    let descriptor = indexed_message(file, &mut payload)?;
    // The library holds all of a message in memory before it writes any of it.
    if payload.len() > out.max_bytes() {
        return Err(out.overflow());
    }
    let message = DynamicMessage::decode(descriptor, payload).map_err(SchemaError::new)?;
    let mut serializer = serde_json::Serializer::with_formatter(out, Shallow { depth: 0 });
    message.serialize(&mut serializer).map_err(SchemaError::new)
}

fn indexed_message(file: &FileDescriptor, payload: &mut &[u8]) -> Result<MessageDescriptor> {
    let missing = || invalid!("the payload's message indexes name no message of the schema");
    let count = usize::try_from(read_zigzag(payload)?).map_err(|_| missing())?;
    if count > MAX_DECLARATION_DEPTH {
        return Err(missing());
    }
    let mut index = || usize::try_from(read_zigzag(payload)?).map_err(|_| missing());
    let first = if count == 0 { 0 } else { index()? };
    let mut message = file.messages().nth(first).ok_or_else(missing)?;
    for _ in 1..count {
        // Java's serializer does not count map entries, and the others do.
        let at = index()?;
        let counted = message.child_messages().nth(at).filter(|child| !child.is_map_entry());
        let uncounted = message.child_messages().filter(|child| !child.is_map_entry()).nth(at);
        message = counted.or(uncounted).ok_or_else(missing)?;
    }
    Ok(message)
}

/// Compact JSON of bounded depth. The library's own limit starts again inside each `Any`, which
/// it decodes while it writes.
struct Shallow {
    depth: usize,
}

impl Formatter for Shallow {
    fn begin_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth = deeper(self.depth).map_err(io::Error::other)?;
        writer.write_all(b"{")
    }

    fn end_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth -= 1;
        writer.write_all(b"}")
    }
}
