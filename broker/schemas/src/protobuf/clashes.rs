//! Field names that `protoc` accepts and `prost-reflect` does not: `userid` beside `user_id` in
//! proto3, and two fields with the same JSON name in proto2.
//!
//! For linking, the later name gets a suffix with its field's number, which only JSON shows.

use std::collections::BTreeSet;

use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{DynamicMessage, FileDescriptor, ReflectMessage, Value};

pub(super) fn rename(file: &mut FileDescriptorProto) {
    let is_proto3 = file.syntax() == "proto3";
    file.message_type.iter_mut().for_each(|message| rename_fields(message, is_proto3));
}

fn rename_fields(message: &mut DescriptorProto, is_proto3: bool) {
    rename_synthetic_oneofs(message);
    let mut seen = BTreeSet::new();
    for field in &mut message.field {
        let json_name = field.json_name.clone().unwrap_or_else(|| camel_case(field.name()));
        if !is_proto3 && !seen.insert(json_name.clone()) {
            field.json_name = Some(format!("{json_name}#{}", field.number()));
        } else if is_proto3 && !seen.insert(field.name().replace('_', "").to_lowercase()) {
            field.name = Some(format!("{}#{}", field.name(), field.number()));
            field.json_name = Some(json_name);
        }
    }
    message.nested_type.iter_mut().for_each(|nested| rename_fields(nested, is_proto3));
}

/// The oneof behind `optional int32 a` is `_a`, unless that name is taken.
fn rename_synthetic_oneofs(message: &mut DescriptorProto) {
    let names: BTreeSet<_> = message.field.iter().map(|field| field.name()).collect();
    let optional = message.field.iter().filter(|field| field.proto3_optional());
    for index in optional.filter_map(|field| field.oneof_index) {
        let oneof = message.oneof_decl.get_mut(index as usize);
        if let Some(oneof) = oneof.filter(|oneof| names.contains(oneof.name())) {
            oneof.name = Some(format!("X{}_{index}", oneof.name()));
        }
    }
}

/// The encoded descriptor of `file`, with the names that its text has.
pub(super) fn restored(file: &FileDescriptor) -> Vec<u8> {
    let bytes = file.encode_to_vec();
    let descriptor = file.file_descriptor_proto().descriptor();
    let Ok(mut decoded) = DynamicMessage::decode(descriptor, &bytes[..]) else {
        return bytes;
    };
    if restore(&mut decoded) { decoded.encode_to_vec() } else { bytes }
}

/// Returns whether a name had a suffix.
fn restore(declaration: &mut DynamicMessage) -> bool {
    let number = declaration.get_field_by_name("number").and_then(|number| number.as_i32());
    let suffix = number.map(|number| format!("#{number}"));
    let mut is_changed = false;
    for (field, value) in declaration.fields_mut() {
        match (field.name(), value, &suffix) {
            ("name" | "json_name", Value::String(name), Some(suffix)) if name.ends_with(suffix) => {
                name.truncate(name.len() - suffix.len());
                is_changed = true;
            }
            ("message_type" | "nested_type" | "field", Value::List(items), _) => {
                for item in items.iter_mut().filter_map(Value::as_message_mut) {
                    is_changed |= restore(item);
                }
            }
            _ => {}
        }
    }
    is_changed
}

/// The JSON name of a field without `json_name`.
pub(super) fn camel_case(name: &str) -> String {
    let mut is_word_start = false;
    let letter = |c: char| match std::mem::replace(&mut is_word_start, c == '_') {
        _ if c == '_' => None,
        true => Some(c.to_ascii_uppercase()),
        false => Some(c),
    };
    name.chars().filter_map(letter).collect()
}
