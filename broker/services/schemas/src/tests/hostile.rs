//! Inputs that are too large, too deep, circular or exponential end in an error.
//!
//! Each test also runs the deepest input that is allowed. A test's thread has a stack of 2 MiB,
//! and an overflow aborts all tests.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::encoding::encode_varint;

use super::{assert_invalid, references, verdict};
use crate::SchemaType::{Avro, Json, Protobuf};
use crate::limits::{MAX_DECLARATION_DEPTH, MAX_DEPTH, MAX_SCHEMA_BYTES};
use crate::{Reference, Schema, SchemaError, SchemaType};

fn parse(schema_type: SchemaType, text: &str) -> Schema {
    Schema::parse(schema_type, &text.replace('\'', "\""), &[]).unwrap()
}

fn nested(open: &str, core: &str, close: &str, depth: usize) -> String {
    format!("{}{core}{}", open.repeat(depth), close.repeat(depth)).replace('\'', "\"")
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

/// Wraps `bytes` in the length-delimited field that starts with `key`.
fn delimited(key: &[u8], bytes: &[u8]) -> Vec<u8> {
    let mut field = key.to_vec();
    encode_varint(bytes.len() as u64, &mut field);
    [&field, bytes].concat()
}

#[track_caller]
fn assert_fails<T>(result: Result<T, SchemaError>, part: &str) {
    let error = result.map(drop).expect_err(part).to_string();
    assert!(error.contains(part) && error.len() < 1000, "{error:?} lacks {part:?}");
}

#[test]
fn sizes_are_limited() {
    for schema_type in [Avro, Protobuf, Json] {
        assert_invalid(schema_type, &" ".repeat(MAX_SCHEMA_BYTES + 1), "larger than 1 MiB");
        let many = references(&[("a", ""); 1001]);
        assert_fails(Schema::parse(schema_type, "", &many), "more than 1000 references");
    }
    let long = "a".repeat(600);
    assert_invalid(Avro, &format!(r#"{{"type":"fixed","name":"{long}","size":1}}"#), "longer");
    assert_invalid(Protobuf, &format!("package {long};"), "longer");
    assert_invalid(Protobuf, &";".repeat(400_000), "tokens");
    let (name, aliases) = (format!("{}.F", &long[..500]), joined(40_000, |_| "\"a\"".into()));
    let aliased = format!(r#"{{"type":"fixed","name":"{name}","size":1,"aliases":[{aliases}]}}"#);
    assert_invalid(Avro, &aliased, "names are larger");
}

#[test]
fn the_depth_of_a_schema_is_limited() {
    let array = |depth| nested("{'type':'array','items':", "'int'", "}", depth);
    let deepest = parse(Avro, &array(MAX_DEPTH));
    assert_eq!(verdict(&deepest, &deepest), "");
    assert_invalid(Avro, &array(20_000), "nested deeper");

    // Each type is used by the one before it, so the stored text would nest them all.
    let link = |at: usize| {
        format!(
            "{{'type':'record','name':'T{at}','fields':[{{'name':'a','type':'T{}'}}]}}",
            (at + 1) % 5000
        )
    };
    assert_invalid(Avro, &format!("[{}]", joined(5000, link)).replace('\'', "\""), "nested deeper");

    let not = |depth| nested("{'not':", "{}", "}", depth);
    let deepest = parse(Json, &not(MAX_DECLARATION_DEPTH));
    assert_eq!(verdict(&deepest, &deepest), "");
    deepest.encode("1", None).unwrap();
    assert_invalid(Json, &not(MAX_DECLARATION_DEPTH + 1), "nested over");

    let message = |depth| nested("message A {", "", "}", depth);
    // `protox` allows one level less.
    let deepest =
        parse(Protobuf, &parse(Protobuf, &message(MAX_DECLARATION_DEPTH - 1)).serialized());
    assert_eq!(verdict(&deepest, &deepest), "");
    assert_invalid(Protobuf, &message(20_000), "nested deeper");
    for depth in [90, 2000] {
        let inner = (0..depth).fold(Vec::new(), |inner, _| delimited(&[0x1a], &inner));
        assert_invalid(Protobuf, &STANDARD.encode(delimited(&[0x22], &inner)), "the schema is ne");
    }
}

#[test]
fn protobuf_options_and_comments_cannot_exhaust_the_stack() {
    let with = |option: &str| {
        format!(
            "import 'google/protobuf/descriptor.proto'; message A {{ optional A a = 1; }}
             extend google.protobuf.FileOptions {{ optional A a = 1000; }} option {option};"
        )
    };
    let option =
        |dots, depth| format!("(a){} = {{{}}}", ".a".repeat(dots), nested("a<", "", ">", depth));
    let text = with(&option(MAX_DECLARATION_DEPTH / 2 - 1, MAX_DECLARATION_DEPTH / 2));
    parse(Protobuf, &parse(Protobuf, &text).serialized());
    drop(Schema::parse(Protobuf, &with(&option(MAX_DECLARATION_DEPTH, 31)), &[]));
    assert_invalid(Protobuf, &with(&option(20_000, 0)), "nested deeper");
    assert_invalid(Protobuf, &with(&option(0, 20_000)), "nested deeper");
    let long = "é".repeat(20_000);
    parse(Protobuf, &format!("//{long}\n/*{long}*/ option go_package = '{long}';"));
}

#[test]
fn a_long_chain_of_types_is_too_complex_to_compare() {
    let link = |at: usize| match at {
        0 => "{'type':'record','name':'T0','fields':[]}".into(),
        _ => format!(
            "{{'type':'record','name':'T{at}','fields':[{{'name':'a','type':'T{}'}}]}}",
            at - 1
        ),
    };
    let types = format!("[{}]", joined(400, link)).replace('\'', "\"");
    let chain = Schema::parse(Avro, r#""T399""#, &references(&[("types", &types)])).unwrap();
    assert_eq!(verdict(&chain, &chain), "SCHEMA_TOO_COMPLEX");

    for step in ["'properties':{'a':@}", "'anyOf':[@,false]"] {
        let link = |at| {
            format!("'{at}':{{{}}}", step.replace('@', &format!("{{'$ref':'#/$defs/{}'}}", at + 1)))
        };
        let links = joined(400, link);
        let chain = parse(Json, &format!("{{'$ref':'#/$defs/0','$defs':{{{links},'400':true}}}}"));
        assert_eq!(verdict(&chain, &chain), "SCHEMA_TOO_COMPLEX");
    }
}

#[test]
fn types_that_double_at_each_level_are_compared_once_and_never_expanded() {
    let avro = |leaf: &str| {
        let record = |at, fields| format!("{{'type':'record','name':'T{at}','fields':[{fields}]}}");
        let field = |name, ty| format!("{{'name':'{name}','type':{ty},'default':{{}}}}");
        let text = (0..24).fold(record(0, leaf.to_owned()), |inner, at| {
            record(at + 1, format!("{},{}", field("a", inner), field("b", format!("'T{at}'"))))
        });
        parse(Avro, &text)
    };
    let empty = avro("");
    assert_eq!(verdict(&empty, &empty), "");
    assert_eq!(
        verdict(&avro("{'name':'v','type':'int'}"), &empty),
        "READER_FIELD_MISSING_DEFAULT_VALUE"
    );
    assert_fails(empty.encode("{}", None), "too many steps");
    assert_fails(empty.decode_within(&[], 10_000), "larger than 10000 bytes");

    let level = |at| {
        format!("'{at}':{{'allOf':[{{'$ref':'#/$defs/{0}'}},{{'$ref':'#/$defs/{0}'}}]}}", at + 1)
    };
    let json =
        parse(Json, &format!("{{'$ref':'#/$defs/0','$defs':{{{},'40':true}}}}", joined(40, level)));
    assert_eq!(verdict(&json, &json), "");
    assert_fails(json.encode("1", None), "too many steps");
}

#[test]
fn public_imports_reach_through_chains_and_diamonds() {
    let file = |at: usize| {
        let imports = (at.saturating_sub(3)..at).map(|to| format!("import public 'f{to}';"));
        let text = format!("{} message M{at} {{}}", imports.collect::<String>());
        Reference { name: format!("f{at}"), text }
    };
    let text = "import 'f59'; import 'f58'; message A { optional M0 a = 1; optional M59 b = 2; }";
    let schema = Schema::parse(Protobuf, text, &Vec::from_iter((0..60).map(file))).unwrap();
    assert_eq!(verdict(&schema, &schema), "");
    let hidden = references(&[("a", "message B {}"), ("b", "import 'a'; import public 'a';")]);
    let private = [hidden, references(&[("c", ""), ("d", "import 'b'; import public 'c';")])];
    let text = "import 'd'; message A { optional B b = 1; }";
    assert_fails(Schema::parse(Protobuf, text, &private.concat()), "'B' is not defined");
}

#[test]
fn a_number_is_reserved_only_once() {
    parse(Protobuf, "message A { reserved 1 to 4, 5, 6 to max; } enum E { reserved 1, 2; B = 0; }");
    assert_invalid(Protobuf, "message A { reserved 5, 1 to 5; }", "reserves the number 5 twice");
    assert_invalid(Protobuf, "enum E { reserved 1 to 9, 9; A = 0; }", "the number 9 twice");
}

#[test]
fn circles_end() {
    assert_invalid(Json, r##"{"$ref":"#"}"##, "leads back to itself");
    let circle = parse(Json, "{'allOf':[{'$ref':'#'}]}");
    assert_eq!(verdict(&circle, &circle), "");
    assert_fails(circle.encode("1", None), "nested deeper");

    let endless =
        parse(Avro, "{'type':'record','name':'R','fields':[{'name':'r','type':'R','default':{}}]}");
    assert_fails(endless.decode(&[]), "nested deeper");
    assert_fails(endless.encode("{}", None), "nested deeper");

    let entry = "message E { option map_entry = true; E key = 1; E value = 2; }";
    let entry = parse(Protobuf, &format!("syntax = 'proto3'; {entry} message A {{ E e = 1; }}"));
    assert_eq!(verdict(&entry, &entry), "");

    let circle = references(&[
        ("a", "import 'b'; message A { optional B b = 1; }"),
        ("b", "import 'a'; message B {}"),
    ]);
    assert_fails(Schema::parse(Protobuf, "import 'a';", &circle), "the import \"b\"");
}

#[test]
fn normalizing_rounds_no_number() {
    let with = |number: &str| parse(Json, &format!("{{'title':'1e999','const':{number}}}"));
    for number in ["123456789012345678901234567891", "0.10000000000000000001", "1e-400"] {
        assert!(with(number).normalized().contains(number), "{number}");
    }
    assert_eq!(with("-1.50e2").normalized(), r#"{"const":-150.0,"title":"1e999"}"#);
}

#[test]
fn patterns_are_bounded() {
    assert_fails(
        parse(Json, "{'pattern':'((a{100}){100}){100}'}").check_encodable(None),
        "too large",
    );
    let backtracking = parse(Json, "{'pattern':'^(a+)+$'}");
    assert_fails(
        backtracking.encode(&format!("\"{}!\"", "a".repeat(5000)), None),
        "does not match",
    );
}

#[test]
fn counts_and_lengths_in_a_payload_allocate_nothing() {
    let huge = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    let nulls = parse(Avro, "{'type':'array','items':'null'}");
    assert_fails(nulls.decode(&huge), "larger than");
    assert_fails(nulls.decode_within(&[126; 1000], 10_000), "larger than");
    assert_fails(parse(Avro, "'string'").decode(&huge), "ends inside");
    assert_fails(parse(Protobuf, "message A {}").decode(&huge), "name no message");
}

#[test]
fn the_depth_of_a_payload_is_limited() {
    let arrays = parse(Json, "{'items':{'$ref':'#'}}");
    arrays.encode(&nested("[", "", "]", MAX_DEPTH / 2), None).unwrap();
    assert_fails(arrays.encode(&nested("[", "", "]", MAX_DEPTH), None), "nested deeper");
    assert_fails(arrays.decode(&[b'['; 100_000]), "nested deeper");

    let list =
        parse(Avro, "{'type':'record','name':'R','fields':[{'name':'r','type':['null','R']}]}");
    list.encode(&nested("{'r':", "null", "}", MAX_DEPTH), None).unwrap();
    assert_fails(list.decode(&[2; 100_000]), "nested deeper");

    let schema = parse(
        Protobuf,
        "syntax = 'proto3'; import 'google/protobuf/any.proto';
         import 'google/protobuf/struct.proto';
         message A { A a = 1; google.protobuf.Any any = 2; google.protobuf.Value value = 3; }",
    );
    let deepest = nested("{'a':", "{}", "}", MAX_DEPTH - 1);
    assert_eq!(schema.decode(&schema.encode(&deepest, None).unwrap()).unwrap(), deepest);
    drop(schema.encode(&format!("{{\"value\":{}}}", nested("[", "", "]", MAX_DEPTH - 1)), None));
    let packed = nested("{'@type':'type.googleapis.com/A','any':", "null", "}", MAX_DEPTH - 1);
    drop(schema.encode(&format!("{{\"any\":{packed}}}"), None));

    let messages = |depth| (0..depth).fold(Vec::new(), |inner, _| delimited(&[0x0a], &inner));
    assert_fails(schema.decode(&[&[0], &messages(2000)[..]].concat()), "recursion limit");
    assert_fails(schema.decode(&[&[0], &[0x23; 100_000][..]].concat()), "recursion limit");
    let url = delimited(&[0x0a], b"type.googleapis.com/A");
    let pack =
        |inner: Vec<u8>, _| delimited(&[0x12], &[url.clone(), delimited(&[0x12], &inner)].concat());
    for depth in [MAX_DEPTH - 1, 2000] {
        let payload = [vec![0], (0..depth).fold(messages(99), pack)].concat();
        assert_fails(schema.decode(&payload), "nested deeper");
    }
}
