//! Whether a reader's Protobuf schema can read a writer's messages, by Confluent's rules.
//!
//! Messages are matched by name and fields by number. Enums may change freely.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax,
};

use crate::comparison::{Compare, Comparison, Incompatibility};

pub(super) fn check(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    let mut check = Check {
        writer,
        comparison: Comparison::new("#"),
        imported: Vec::new(),
        seen: BTreeSet::new(),
    };
    let (r, w) = (reader.package_name(), writer.package_name());
    if r != w {
        let cause = format_args!("the reader's package is {r:?} and the writer's is {w:?}");
        check.report("PACKAGE_CHANGED", cause);
    }
    check.scopes(&mut reader.messages(), &mut writer.messages());
    while let Some((reader, writer)) = check.imported.pop() {
        check.at(writer.full_name(), |check| check.messages(&reader, &writer));
    }
    check.comparison.finish()
}

struct Check<'a> {
    writer: &'a FileDescriptor,
    comparison: Comparison,
    /// The imported messages that fields use and that are yet to be compared.
    imported: Vec<(MessageDescriptor, MessageDescriptor)>,
    seen: BTreeSet<String>,
}

impl Compare for Check<'_> {
    fn comparison(&mut self) -> &mut Comparison {
        &mut self.comparison
    }
}

type Messages<'a> = &'a mut dyn Iterator<Item = MessageDescriptor>;

impl Check<'_> {
    fn scopes(&mut self, readers: Messages<'_>, writers: Messages<'_>) {
        let readers: BTreeMap<_, _> = readers.map(|r| (r.name().to_owned(), r)).collect();
        for writer in writers.filter(|writer| !writer.is_map_entry()) {
            self.at(writer.name(), |check| match readers.get(writer.name()) {
                Some(reader) => {
                    check.messages(reader, &writer);
                    check.scopes(&mut reader.child_messages(), &mut writer.child_messages());
                }
                None => {
                    let cause = format_args!("the reader lacks the message {}", writer.name());
                    check.report("MESSAGE_REMOVED", cause);
                }
            });
        }
    }

    fn messages(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for w in writer.fields() {
            let r = reader.get_field(w.number());
            let place = match r.as_ref().and_then(oneof_of) {
                Some(oneof) => format!("{}/{}", oneof.name(), w.number()),
                None => w.number().to_string(),
            };
            self.at(place, |check| match &r {
                Some(r) => check.fields(r, &w),
                None if is_required(&w) => {
                    let cause = format_args!("the reader lacks the required field {}", w.name());
                    check.report("REQUIRED_FIELD_REMOVED", cause);
                }
                None => {}
            });
        }
        for r in
            reader.fields().filter(|r| is_required(r) && writer.get_field(r.number()).is_none())
        {
            let cause = format_args!("the writer lacks the required field {}", r.name());
            self.at(r.number(), |check| check.report("REQUIRED_FIELD_ADDED", cause));
        }
        let written: BTreeMap<_, _> = writer.oneofs().map(|o| (o.name().to_owned(), o)).collect();
        for oneof in reader.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            let namesake = written.get(oneof.name());
            self.at(oneof.name(), |check| check.oneofs(&oneof, namesake, writer));
        }
    }

    fn oneofs(
        &mut self,
        reader: &OneofDescriptor,
        namesake: Option<&OneofDescriptor>,
        writer: &MessageDescriptor,
    ) {
        let numbers: BTreeSet<_> = reader.fields().map(|field| field.number()).collect();
        for w in namesake.iter().flat_map(|o| o.fields()).filter(|w| !numbers.contains(&w.number()))
        {
            let cause = format_args!("the reader's oneof lacks the field {}", w.name());
            self.at(w.number(), |check| check.report("ONEOF_FIELD_REMOVED", cause));
        }
        let written: Vec<_> = numbers.iter().filter_map(|n| writer.get_field(*n)).collect();
        let moved = written.iter().filter(|field| oneof_of(field).is_none()).count();
        let cause = format_args!("the writer may set several fields of the reader's oneof at once");
        if moved > 1 {
            self.report("MULTIPLE_FIELDS_MOVED_TO_ONEOF", cause);
        } else if moved == 1 && written.len() > 1 {
            self.report("FIELD_MOVED_TO_EXISTING_ONEOF", cause);
        }
    }

    fn fields(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        let (r, w) = (reader.kind(), writer.kind());
        let kind = match (&r, &w) {
            (Kind::Message(r), Kind::Message(w)) if r.is_map_entry() && w.is_map_entry() => {
                // An entry that a schema declares itself could contain itself.
                let pairs =
                    r.fields().zip(w.fields()).filter(|(r, w)| !holds_entry(r) && !holds_entry(w));
                return pairs.for_each(|(r, w)| self.fields(&r, &w));
            }
            (Kind::Message(r), Kind::Message(w)) if r.full_name() == w.full_name() => {
                if w.parent_file() != *self.writer || r.parent_file().name() != self.writer.name() {
                    let is_new = self.seen.insert(w.full_name().to_owned());
                    self.imported.extend(is_new.then(|| (r.clone(), w.clone())));
                }
                return;
            }
            (Kind::Message(_), Kind::Message(_)) => "FIELD_NAMED_TYPE_CHANGED",
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            _ if encoding(&r) != encoding(&w) => "FIELD_SCALAR_KIND_CHANGED",
            _ => return self.labels(reader, writer),
        };
        let name = reader.name();
        self.report(
            kind,
            format_args!("the reader's field {name} is {r:?} and the writer's {w:?}"),
        );
    }

    /// Repeated numbers may be packed, which a reader of one number cannot read.
    fn labels(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        if let (Some(r), Some(w)) = (written_label(reader), written_label(writer))
            && r != w
            && encoding(&reader.kind()) != Kind::Bytes
        {
            let name = reader.name();
            let cause = format_args!("the reader's field {name} is {r} and the writer's {w}");
            self.report("FIELD_NUMERIC_LABEL_CHANGED", cause);
        }
    }
}

fn holds_entry(field: &FieldDescriptor) -> bool {
    field.kind().as_message().is_some_and(MessageDescriptor::is_map_entry)
}

fn is_required(field: &FieldDescriptor) -> bool {
    field.cardinality() == Cardinality::Required
}

fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
}

fn written_label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional if field.field_descriptor_proto().proto3_optional() => {
            Some("optional")
        }
        Cardinality::Optional => (is_proto2 && oneof_of(field).is_none()).then_some("optional"),
    }
}

/// One type for all those with the same encoding.
fn encoding(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}
