//! Avro: identity, validity, compatibility and payloads.

use super::{assert_invalid, assert_verdicts, parse_with, verdict};
use crate::{Schema, SchemaType, check_compatibility};

fn avro(text: &str) -> Schema {
    parse_with(SchemaType::Avro, text, &[])
}

fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#)
}

#[test]
fn spelling_does_not_change_the_text() {
    let text = concat!(
        r#"{"type":"record","name":"Order","namespace":"shop","doc":"d","fields":["#,
        r#"{"name":"id","type":"long"},"#,
        r#"{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW"]}},"#,
        r#"{"name":"next","type":["null","Order"],"default":null}]}"#
    );
    let respelled = r#"{"fields": [
        {"type": {"type": "long"}, "name": "id", "order": "ascending"},
        {"name": "state",
         "type": {"symbols": ["NEW"], "namespace": "shop", "name": "State", "type": "enum"}},
        {"default": null, "name": "next", "type": [{"type": "null"}, "shop.Order"]}
    ], "doc": "d", "name": "shop.Order", "type": "record"}"#;
    assert_eq!(avro(respelled).text(), text);
}

#[test]
fn properties_and_defaults_are_kept_and_only_normalizing_sorts_them() {
    let text = record(concat!(
        r#"{"name":"at","type":{"type":"long","z":1,"connect.name":"Time"},"#,
        r#""default":9223372036854775807,"aliases":["b","a"]}"#
    ));
    let sorted = text.replace(r#""z":1,"connect.name":"Time""#, r#""connect.name":"Time","z":1"#);
    assert_eq!(avro(&text).text(), text);
    assert_eq!(avro(&text).normalized(), sorted.replace(r#""b","a""#, r#""a","b""#));
}

#[test]
fn what_java_accepts_is_valid() {
    avro(r#"{"type":"record","name":"Größe","namespace":"db-1.2024.x","fields":[]}"#);
    avro(&record(r#"{"name":"a","type":"int","default":"not a number"}"#));
    let outside = r#"{"name":"a","type":{"type":"fixed","name":"F","namespace":"","size":1}}"#;
    let text =
        record(&format!(r#"{outside},{{"name":"b","type":"F"}}"#)).replace("\"R\"", "\"n.R\"");
    assert!(avro(&text).text().contains(r#""namespace":"""#));
}

#[test]
fn invalid_schemas_say_why() {
    let field = r#"{"name":"a","type":"int"}"#;
    let fixed = r#"{"type":"fixed","name":"F","size":1}"#;
    for (text, part) in [
        ("{", "invalid JSON"),
        ("7", "not a schema"),
        (&record(r#"{"name":"a","type":"Other"}"#), "the type \"Other\" is neither"),
        (&record(&format!("{field},{field}")), "uplicate field"),
        (&record(r#"{"name":"a-b","type":"int"}"#), "a-b"),
        (r#"["int",{"type":"int"}]"#, "duplicate"),
        (&format!(r#"[{fixed},"F"]"#), "F"),
        (r#"["int",["null"]]"#, "union"),
        (&format!("[{fixed},{}]", fixed.replace('1', "2")), "defined twice"),
        (r#"{"type":"enum","name":"E","symbols":["A","A"]}"#, "uplicate"),
        (r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#, "not among"),
        (r#"{"type":"fixed","name":"F","size":-1}"#, "size"),
    ] {
        assert_invalid(SchemaType::Avro, text, part);
    }
}

#[test]
fn referenced_types_stay_names_and_count_in_comparisons() {
    let with = |ty: &str| {
        let item =
            record(&format!(r#"{{"name":"a","type":"{ty}"}}"#)).replace("\"R\"", "\"n.Item\"");
        parse_with(SchemaType::Avro, r#"["null", "n.Item"]"#, &[("n.Item", &item)])
    };
    assert_eq!(with("int").text(), r#"["null","n.Item"]"#);
    assert_eq!(check_compatibility(&with("long"), &with("int"), crate::Policy::Strict), []);
    let reasons = check_compatibility(&with("int"), &with("long"), crate::Policy::Strict);
    assert_eq!(
        reasons[1].to_string(),
        "{errorType:'TYPE_MISMATCH', description:'At path '/1/fields/0/type', the reader's int \
         cannot read the writer's long'}"
    );
}

#[test]
fn compatibility_follows_schema_resolution() {
    let a = record(r#"{"name":"a","type":"int"}"#);
    let enumeration = |rest: &str| format!(r#"{{"type":"enum","name":"E","symbols":{rest}}}"#);
    let fixed = |size: u8| format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#);
    let list = |ty: &str| {
        record(&format!(r#"{{"name":"next","type":["null","R"]}},{{"name":"v","type":"{ty}"}}"#))
    };
    let missing = "READER_FIELD_MISSING_DEFAULT_VALUE";
    assert_verdicts(
        avro,
        &[
            (r#""double""#, r#""long""#, "", "TYPE_MISMATCH"),
            (r#""bytes""#, r#""string""#, "", ""),
            (r#"{"type":"int","logicalType":"date"}"#, r#""int""#, "", ""),
            (r#"["null","long"]"#, r#""int""#, "", "TYPE_MISMATCH"),
            (r#"["null","int","string"]"#, r#"["int","null"]"#, "", "MISSING_UNION_BRANCH"),
            (
                r#"{"type":"map","values":"long"}"#,
                r#"{"type":"map","values":"int"}"#,
                "",
                "TYPE_MISMATCH",
            ),
            (&record(""), &a, "", missing),
            (&record(""), &record(r#"{"name":"a","type":"int","default":0}"#), "", ""),
            (&record(r#"{"name":"b","type":"int","aliases":["a"]}"#), &a, "", missing),
            (&a.replace(r#""R""#, r#""S","aliases":["R"]"#), &a, "", "NAME_MISMATCH"),
            (&a.replace(r#""R""#, r#""other.R""#), &a, "", ""),
            (&enumeration(r#"["A","B"]"#), &enumeration(r#"["A"]"#), "", "MISSING_ENUM_SYMBOLS"),
            (&enumeration(r#"["A","B"]"#), &enumeration(r#"["A"],"default":"A""#), "", ""),
            (&fixed(1), &fixed(2), "FIXED_SIZE_MISMATCH", "FIXED_SIZE_MISMATCH"),
            (&list("long"), &list("int"), "", "TYPE_MISMATCH"),
        ],
    );
}

#[test]
fn a_union_value_may_name_its_branch_and_a_default_fills_a_gap() {
    let schema = avro(&record(
        r#"{"name":"a","type":["null","string","long"]},{"name":"b","type":"int","default":-2}"#,
    ));
    let payload = schema.encode(r#"{"a":{"long":1},"b":-2}"#, None).unwrap();
    assert_eq!(payload, [4, 2, 3]);
    assert_eq!(schema.encode(r#"{"a":1}"#, None).unwrap(), payload);
    assert_eq!(schema.decode(&payload).unwrap(), r#"{"a":{"long":1},"b":-2}"#);
    for (json, message) in [
        ("{}", "a: the field is missing and has no default"),
        (r#"{"a":null,"c":1}"#, "the schema has no field c"),
        (r#"{"a":true}"#, "a: expected one of [null, string, long], found true"),
        (r#"{"a":null,"b":2147483648}"#, "b: expected int, found 2147483648"),
    ] {
        assert_eq!(schema.encode(json, None).unwrap_err().to_string(), message);
    }
}

#[test]
fn a_number_takes_a_branch_that_rounds_it_only_if_no_other_fits() {
    let schema = avro(r#"["float","double","long"]"#);
    for (number, written) in [
        ("1", r#"{"float":1.0}"#),
        ("0.123456789012", r#"{"double":0.123456789012}"#),
        ("9007199254740993", r#"{"long":9007199254740993}"#),
        ("0.33333333333333333333", r#"{"double":0.3333333333333333}"#),
    ] {
        assert_eq!(schema.decode(&schema.encode(number, None).unwrap()).unwrap(), written);
    }
    let field = r#"{"name":"a","type":["float","double"],"default":0.123456789012}"#;
    assert_eq!(avro(&record(field)).encode("{}", None).unwrap()[0], 0);
}

#[test]
fn plain_bytes_have_no_length_and_blocks_may_state_their_size() {
    assert_eq!(avro(r#""bytes""#).encode(r#""a\u00ff""#, None).unwrap(), [b'a', 0xff]);
    let array = avro(r#"{"type":"array","items":"int"}"#);
    assert_eq!(array.decode(&[3, 4, 2, 4, 2, 6, 0]).unwrap(), "[1,2,3]");
    assert!(array.decode(&[0, 0]).unwrap_err().to_string().contains("after its value"));
}

#[test]
fn a_new_field_needs_a_default_of_its_type() {
    let point = r#"{"type":"record","name":"P","fields":[{"name":"x","type":"int"}]}"#;
    for (ty, usable, unusable) in [
        (r#""string""#, r#""""#, "null"),
        (r#""int""#, "1", "2147483648"),
        (r#""boolean""#, "true", r#""true""#),
        (r#""double""#, r#""NaN""#, r#""none""#),
        (r#"["null","long"]"#, "1", r#""null""#),
        (r#"{"type":"array","items":"int"}"#, "[]", "[null]"),
        (r#"{"type":"map","values":"int"}"#, "{}", "[]"),
        (r#"{"type":"enum","name":"E","symbols":["A"]}"#, r#""A""#, r#""B""#),
        (point, r#"{"x":1}"#, "{}"),
    ] {
        let with = |it| avro(&record(&format!(r#"{{"name":"a","type":{ty},"default":{it}}}"#)));
        let without = avro(&record(""));
        assert_eq!(verdict(&with(usable), &without), "", "{ty}");
        assert_eq!(verdict(&with(unusable), &without), "READER_FIELD_MISSING_DEFAULT_VALUE");
    }
}

#[test]
fn a_field_and_its_aliases_name_only_one_field_of_the_writer() {
    let both = avro(&record(r#"{"name":"a","type":"int"},{"name":"b","type":"int"}"#));
    let merged = avro(&record(r#"{"name":"a","type":"int","aliases":["b"]}"#));
    assert_eq!(verdict(&merged, &both), "AMBIGUOUS_ALIAS");
}

#[test]
fn comments_early_uses_and_repeated_definitions_are_spelling() {
    let link =
        r#"{"type":"record","name":"L","fields":[{"name":"a","type":["null","L"],"doc":"/*//"}]}"#;
    let with = |a: &str, b: &str| {
        record(&format!(r#"{{"name":"a","type":{a}}},{{"name":"b","type":{b}}}"#))
    };
    let plain = with(link, r#""L""#);
    for text in [
        format!("\u{feff}/* it's \"é\" */\r\n{}// end", plain.replacen(',', ",// \"\r\n", 1)),
        with(r#""L""#, link),
        with(link, &link.replace("/*//", "another doc")),
    ] {
        assert_eq!(avro(&text).text(), plain);
    }
    assert_invalid(SchemaType::Avro, &with(link, &link.replace("null", "int")), "defined twice");
}

#[test]
fn the_text_that_java_prints_has_the_same_normal_form() {
    let written = record(r#"{"name":"a","type":{"type":"double","doc":"d"},"default":"1.5"}"#);
    let printed = record(r#"{"name":"a","type":"double","default":1.5}"#);
    assert_eq!(avro(&written).text(), written);
    assert_eq!(avro(&written).normalized(), printed);
    assert_eq!(avro(&written).encode("{}", None).unwrap(), 1.5_f64.to_le_bytes());
}

#[test]
fn a_value_keeps_its_meaning() {
    let of = |ty: &str, name: &str| format!("{{'type':'{ty}','logicalType':'{name}'}}");
    let decimal = |precision: u8, scale: u8| {
        of("bytes", "decimal").replace('}', &format!(",'precision':{precision},'scale':{scale}}}"))
    };
    let debezium = |name| format!("{{'type':'long','connect.name':'io.debezium.time.{name}'}}");
    let connect = |scale: i8| {
        format!(
            "{{'type':'bytes','connect.name':'org.apache.kafka.connect.data.Decimal',\
             'connect.parameters':{{'scale':'{scale}'}}}}"
        )
    };
    let (millis, micros) = (of("long", "timestamp-millis"), of("long", "timestamp-micros"));
    let changed = "LOGICAL_TYPE_CHANGED";
    assert_verdicts(
        |text| parse_with(SchemaType::Avro, &text.replace('\'', "\""), &[]),
        &[
            (&decimal(12, 4), &decimal(12, 2), changed, changed),
            (&decimal(14, 2), &decimal(12, 2), "", ""),
            (&decimal(12, 2), "'string'", changed, changed),
            (&decimal(12, 2), &of("bytes", "big-decimal"), changed, changed),
            (&connect(-2), &connect(2), changed, changed),
            (&connect(2), &decimal(12, 2), "", ""),
            (&micros, &millis, changed, changed),
            (&millis, &of("long", "local-timestamp-millis"), changed, changed),
            (&millis, &of("int", "date"), changed, "TYPE_MISMATCH"),
            (&of("long", "time-micros"), &of("int", "time-millis"), changed, "TYPE_MISMATCH"),
            (&debezium("MicroTimestamp"), &debezium("Timestamp"), changed, changed),
            (&debezium("MicroTimestamp"), &micros, "", ""),
            (&format!("['double',{micros}]"), &millis, changed, "TYPE_MISMATCH"),
        ],
    );
}
