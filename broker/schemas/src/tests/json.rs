//! JSON Schema: identity, drafts, references, compatibility and payloads.

use super::{assert_invalid, assert_verdicts, parse_with, verdict};
use crate::{Schema, SchemaType};

/// Single quotes stand for double ones.
fn json(text: &str) -> Schema {
    parse_with(SchemaType::Json, &text.replace('\'', "\""), &[])
}

#[test]
fn the_text_keeps_order_and_digits_and_the_normalized_text_is_sorted() {
    let schema = json("{ 'type': 'number', 'title': 'a \\' b', 'maximum': 1.50 }");
    assert_eq!(schema.text(), r#"{"type":"number","title":"a \" b","maximum":1.50}"#);
    assert_eq!(schema.normalized(), r#"{"maximum":1.5,"title":"a \" b","type":"number"}"#);
}

#[test]
fn each_draft_has_its_own_keywords() {
    let tuple = |draft: &str, keywords: &str| {
        json(&format!("{{'$schema':'http://json-schema.org/{draft}/schema#',{keywords}}}"))
    };
    let newest = tuple("draft/2020-12", "'prefixItems':[{'type':'null'}],'items':false");
    for draft in ["draft-04", "draft-06", "draft-07", "draft/2019-09"] {
        let older = tuple(draft, "'items':[{'type':'null'}],'additionalItems':false,'minItems':0");
        assert_eq!(verdict(&newest, &older), "");
        assert!(older.encode("[null]", None).is_ok() && older.encode("[null,1]", None).is_err());
    }
    assert!(newest.encode("[null]", None).is_ok() && newest.encode("[1]", None).is_err());
    assert!(json("{'minimum':1,'exclusiveMinimum':true}").encode("1", None).is_err());
}

#[test]
fn invalid_schemas_say_why() {
    for (text, part) in [
        ("[]", "must be an object or a boolean"),
        ("{'properties':{'a':{'type':'text'}}}", "properties: a: type: "),
        ("{'minLength':-1}", "minLength"),
        ("{'required':true}", "required: must be an array"),
        ("{'$ref':'#/definitions/a'}", "points to nothing"),
        ("{'$ref':'other.json'}", "not among the references"),
        ("{'$ref':'file:///no/such/schema.json'}", "never fetched"),
    ] {
        assert_invalid(SchemaType::Json, &text.replace('\'', "\""), part);
    }
}

#[test]
fn a_reference_is_found_by_its_name_or_its_id() {
    for (root_id, name, target) in [
        ("", "item.json", "item.json#/definitions/n"),
        ("urn:order", "urn:item", "urn:item#number"),
        ("https://example.com/a/order", "item.json", "item.json#number"),
        ("", "https://example.com/item", "https://example.com/item#number"),
    ] {
        let with = |ty: &str| {
            let item = format!(r##"{{"definitions":{{"n":{{"$id":"#number","type":"{ty}"}}}}}}"##);
            let text = format!(r#"{{"$id":"{root_id}","items":{{"$ref":"{target}"}}}}"#);
            parse_with(SchemaType::Json, &text, &[(name, &item)])
        };
        assert_eq!(verdict(&with("integer"), &with("number")), "TYPE_NARROWED");
        assert_eq!(with("integer").encode("[ 1 ]", None).unwrap(), b"[1]");
        assert!(with("integer").encode("[1.5]", None).is_err());
    }
}

#[test]
fn a_reader_may_only_relax_a_scalar() {
    assert_verdicts(
        json,
        &[
            ("{}", "{'type':'null'}", "", "TYPE_CHANGED"),
            ("{'type':'null'}", "false", "", "TYPE_CHANGED"),
            ("{'type':'number'}", "{'type':'integer'}", "", "TYPE_NARROWED"),
            ("{'type':'string'}", "{'type':'string','maxLength':1}", "", "MAX_LENGTH_ADDED"),
            ("{'type':'string'}", "{'type':'string','pattern':'(?!a)'}", "", "PATTERN_ADDED"),
            (
                "{'maximum':9007199254740993}",
                "{'maximum':9007199254740992}",
                "",
                "MAXIMUM_DECREASED",
            ),
            ("{'type':'string'}", "{'type':'string','minLength':0}", "", ""),
            ("{'multipleOf':1.1}", "{'multipleOf':3.3}", "", "MULTIPLE_OF_EXPANDED"),
            ("{'enum':[1,2]}", "{'const':1.0}", "", "ENUM_ARRAY_NARROWED"),
            ("{'not':{'type':'integer'}}", "{'not':{'type':'number'}}", "", "NOT_TYPE_EXTENDED"),
        ],
    );
}

#[test]
fn the_content_model_decides_whether_members_may_come_and_go() {
    let object =
        |listed: &str, rest: &str| format!("{{'type':'object','properties':{{{listed}}}{rest}}}");
    let (a, closed) = ("'a':{'type':'integer'}", ",'additionalProperties':false");
    let partly = ",'patternProperties':{'^a':{'type':'number'}}";
    let required = format!("{closed},'required':['a']");
    let removed = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL";
    let uncovered = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
    assert_verdicts(
        json,
        &[
            (&object("", ""), &object(a, ""), "", "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
            (&object("", ""), &object("'a':true", ""), "", ""),
            (&object(a, closed), &object("", closed), "", removed),
            (&object(a, ""), &object(a, closed), "", "ADDITIONAL_PROPERTIES_REMOVED"),
            (&object(a, closed), &object(a, &required), "", "REQUIRED_ATTRIBUTE_ADDED"),
            (&object("'a':{'default':1}", &required), &object("", closed), "", removed),
            (
                &object(a, &required),
                &object("", closed),
                "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
                removed,
            ),
            (
                &object("", ""),
                &object("", ",'dependencies':{'a':['b']}"),
                "",
                "DEPENDENCY_ARRAY_ADDED",
            ),
            (
                "{'items':[true]}",
                "{'items':[true,{'type':'null'}]}",
                "",
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
            ),
            (
                "{'items':[{'type':'null'}]}",
                "{'items':{'type':'null'}}",
                "TYPE_CHANGED",
                "TYPE_CHANGED",
            ),
            ("{'uniqueItems':false}", "{'uniqueItems':true}", "", "UNIQUE_ITEMS_ADDED"),
        ],
    );
    let (without, with) = (json(&object("", partly)), json(&object(a, partly)));
    assert_eq!(verdict(&without, &with), "");
    assert_eq!(crate::check_compatibility(&with, &without)[1].kind, uncovered);
}

#[test]
fn the_parts_of_combinations_are_paired_off() {
    let tree =
        |ty: &str| format!("{{'properties':{{'next':{{'$ref':'#'}},'v':{{'type':'{ty}'}}}}}}");
    let changed = "COMBINED_TYPE_SUBSCHEMAS_CHANGED";
    assert_verdicts(
        json,
        &[
            ("{'type':['null','string']}", "{'type':'string'}", "", "TYPE_CHANGED"),
            (
                "{'type':['null','string','array']}",
                "{'type':['string','null']}",
                "",
                "SUM_TYPE_NARROWED",
            ),
            ("{'type':'string'}", "{'type':'string','enum':['a']}", "", "TYPE_CHANGED"),
            ("{'type':'string','enum':['a','b']}", "{'type':'string','enum':['a']}", "", changed),
            ("{'anyOf':[true,false]}", "{'oneOf':[true,false]}", "", "COMBINED_TYPE_CHANGED"),
            ("{'allOf':[true,true]}", "{'allOf':[true,true,true]}", "", "PRODUCT_TYPE_EXTENDED"),
            // The first pairing that comes to mind leaves the string without a partner.
            ("{'anyOf':[true,{'type':'null'}]}", "{'type':['null','string']}", "", changed),
            (&tree("number"), &tree("integer"), "", "TYPE_NARROWED"),
        ],
    );
}

#[test]
fn a_value_is_validated_and_keeps_its_digits() {
    let schema = json("{'properties':{'id':{'type':'integer'},'s':{'pattern':'^\\\\w{1,99}$'}}}");
    let payload = schema.encode(r#"{"s": "a", "id": 123456789012345678901234567890}"#, None);
    let decoded = schema.decode(&payload.unwrap()).unwrap();
    assert_eq!(decoded, r#"{"s":"a","id":123456789012345678901234567890}"#);
    assert!(schema.encode(r#"{"s":"-"}"#, None).unwrap_err().to_string().starts_with("s: "));
    assert!(schema.decode(b"{").is_err());
    let error = json("{'pattern':'(?!a)'}").check_encodable(None).unwrap_err();
    assert!(error.to_string().contains("looks around"));
}
