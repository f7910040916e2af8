//! JSON Schema: identity, drafts, references, compatibility and payloads.

use super::{assert_invalid, assert_verdicts, parse_with, verdict};
use crate::{LogicalTypes, Policy, Schema, SchemaType, check_compatibility};

/// Single quotes stand for double ones.
fn json(text: &str) -> Schema {
    parse_with(SchemaType::Json, &text.replace('\'', "\""), &[])
}

/// An object with these keywords, in draft 2020-12.
fn modern(keywords: &str) -> Schema {
    json(&format!("{{'$schema':'https://json-schema.org/draft/2020-12/schema',{keywords}}}"))
}

/// The error for `value`, or "" if it is valid.
fn fault(schema: &Schema, value: &str) -> String {
    let result = schema.encode(&value.replace('\'', "\""), None);
    result.err().map(|error| error.to_string()).unwrap_or_default()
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
            ("{'type':'string'}", "{'type':'string','minLength':0}", "", "MIN_LENGTH_ADDED"),
            ("{'multipleOf':1.1}", "{'multipleOf':3.3}", "", "MULTIPLE_OF_EXPANDED"),
            ("{'enum':[1,2]}", "{'enum':[1.0]}", "", "ENUM_ARRAY_NARROWED"),
            ("{'enum':[1,2]}", "{'const':1}", "TYPE_CHANGED", "TYPE_CHANGED"),
            ("{'type':'integer'}", "{'type':'integer','format':'int32'}", "", "TYPE_CHANGED"),
            (
                "{'type':'string','connect.type':'bytes'}",
                "{'type':'number','connect.type':'bytes'}",
                "",
                "",
            ),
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
            (&object("", ""), &object(a, ""), "", "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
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
                "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
                "SCHEMA_ADDED",
            ),
            ("{'uniqueItems':false}", "{'uniqueItems':true}", "", "UNIQUE_ITEMS_ADDED"),
        ],
    );
    let (without, with) = (json(&object("", partly)), json(&object(a, partly)));
    assert_eq!(verdict(&without, &with), "");
    assert_eq!(
        crate::check_compatibility(&with, &without, crate::Policy::Strict)[1].kind,
        uncovered
    );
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
            ("{'allOf':[true,{}]}", "{'allOf':[true,{},false]}", "", "PRODUCT_TYPE_EXTENDED"),
            ("{'allOf':[true,{}]}", "{'allOf':[true,{},{}]}", "", ""),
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
    assert!(error.to_string().contains("uses lookaround"));
}

#[test]
fn the_newer_drafts_have_more_keywords_to_compare() {
    let closed = |listed: &str| format!("'properties':{{{listed}}},'unevaluatedProperties':false");
    let (a, removed) = ("'a':{'type':'null'}", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL");
    let typed = "'type':'string','enum':['a']";
    assert_verdicts(
        modern,
        &[
            (&closed(a), &closed(""), "", removed),
            ("'type':'object'", &closed(""), "", "UNEVALUATED_PROPERTIES_REMOVED"),
            ("'type':'array'", "'unevaluatedItems':{'const':1}", "", "UNEVALUATED_ITEMS_NARROWED"),
            ("'contains':{}", "'contains':{},'minContains':2", "", "MIN_CONTAINS_INCREASED"),
            ("'type':'integer'", "'type':'integer','format':'int32'", "", ""),
            (
                &format!("'anyOf':[{{{typed}}},{{'type':'null'}}]"),
                typed,
                "",
                "COMBINED_TYPE_CHANGED",
            ),
        ],
    );
    let older = json(&format!("{{{}}}", closed("")));
    assert_eq!(verdict(&older, &json(&format!("{{{}}}", closed(a)))), "");
}

#[test]
fn the_lenient_policy_lets_optional_properties_come_and_go() {
    let a = "'properties':{'a':{'type':'integer'}}";
    for (reader, writer, is_compatible) in [
        (a, "'type':'object'", true),
        ("'additionalProperties':false", a, true),
        ("'unevaluatedProperties':{'type':'number'}", a, true),
        (
            "'properties':{'a':{'type':'null','default':null}},'required':['a']",
            "'required':[]",
            true,
        ),
        (&format!("{a},'required':['a']"), "'type':'object'", false),
        ("'additionalProperties':{'type':'string'}", a, false),
        ("'prefixItems':[{}],'items':false", "'prefixItems':[{}]", false),
    ] {
        let (r, w) = (modern(reader), modern(writer));
        let passes = |policy| check_compatibility(&r, &w, policy).is_empty();
        assert_eq!(
            [Policy::Strict, Policy::Lenient].map(passes),
            [false, is_compatible],
            "{reader}"
        );
    }
}

#[test]
fn what_the_registry_accepts_can_validate() {
    let part = "{'$id':'/part','title':1,'required':['n','n'],'properties':{'n':{'type':'null'}}}";
    let schema = json(&format!("{{'properties':{{'a':{part},'b':{part}}}}}"));
    assert_eq!(fault(&schema, "{'b':{'n':null}}"), "");
    assert_eq!(fault(&schema, "{'b':{'n':1}}"), "b/n: expected null, found 1");
    let older = json("{'items':{'$ref':'#/$defs/n'},'definitions':{'n':false}}");
    assert_eq!(fault(&older, "[1]"), "0: the schema allows no value here");
    // A keyword without effect does not make a stored schema invalid.
    json("{'items':{},'additionalItems':{'$ref':'#/nowhere'}}");
}

#[test]
fn each_keyword_allows_one_value_and_forbids_another() {
    let tree = "'$id':'urn:strict','$dynamicAnchor':'n','$ref':'urn:tree','maxItems':1,\
        '$defs':{'t':{'$id':'urn:tree','$dynamicAnchor':'n','items':{'$dynamicRef':'#n'}}}";
    let composed = "'anyOf':[{'properties':{'a':true}}],'unevaluatedProperties':false";
    for (keywords, allowed, forbidden, reason) in [
        ("'multipleOf':0.01", "19.99", "19.991", "not a multiple"),
        ("'maximum':9007199254740992", "9007199254740992", "9007199254740993", "maximum is"),
        ("'exclusiveMinimum':0.5", "0.6", "0.5", "exclusiveMinimum is 0.5"),
        ("'type':'integer'", "1e2", "12345678901234567890.5", "expected integer"),
        ("'enum':[1,{'a':[2]}]", "{'a':[2.0]}", "2", "one of [1, "),
        ("'maxLength':2", "'äö'", "'abc'", "has 3 characters"),
        ("'uniqueItems':true", "[1,'1']", "[1,1.0]", "item 1 repeats"),
        ("'contains':{'const':1},'maxContains':1", "[1,2]", "[1,1]", "maxContains is 1"),
        ("'prefixItems':[true],'unevaluatedItems':false", "[1]", "[1,2]", "1: the schema allows"),
        ("'dependentRequired':{'a':['b']}", "{'b':1}", "{'a':1}", "b is missing"),
        ("'propertyNames':{'maxLength':1}", "{'a':1}", "{'ab':1}", "ab: has 2"),
        ("'oneOf':[{'minimum':1},{'maximum':2}]", "3", "1", "matches 2 subschemas"),
        ("'anyOf':[{'type':'null'},{'minimum':1}]", "null", "0", "minimum is 1"),
        ("'if':{'const':1},'then':false,'else':{'not':{'const':2}}", "3", "2", "excludes"),
        ("'properties':{'a':{'const':1}}", "{'a':1}", "{'a':2,'a':1}", "appears twice"),
        (composed, "{'a':1}", "{'b':1}", "has no property b"),
        (tree, "[[1]]", "[[1,2]]", "0: has 2 items"),
    ] {
        let schema = modern(keywords);
        assert_eq!(fault(&schema, allowed), "", "{keywords}");
        assert!(fault(&schema, forbidden).contains(reason), "{}", fault(&schema, forbidden));
    }
    assert!(fault(&json("{'format':'date'}"), "'2026-02-30'").contains("date"));
    assert_eq!(fault(&modern("'format':'date'"), "'2026-02-30'"), "");
}

#[test]
fn a_pattern_takes_long_text_of_any_script() {
    let long = "Grüße Ωμέγα 東京 ".repeat(200);
    for (pattern, allowed, forbidden) in [
        (r"^[\p{L} ]+$", long.as_str(), "a1"),
        (r"^[\p{L}\p{M} ]{1,5000}$", &long, "€"),
        (r"^[^ä]+ö(ß+)?$", "üéö", "äö"),
        (r"^\d\w\b.$", "1aé", "١aé"),
        (r"^[\w-.[]+\s$", "a-.[\u{a0}", "é "),
    ] {
        let text = serde_json::json!({ "pattern": pattern }).to_string();
        let schema = parse_with(SchemaType::Json, &text, &[]);
        assert_eq!(fault(&schema, &format!("'{allowed}'")), "", "{pattern}");
        assert!(fault(&schema, &format!("'{forbidden}'")).contains("does not match"), "{pattern}");
    }
}

#[test]
fn a_checked_payload_must_be_valid_if_the_schema_can_tell() {
    let schema = json("\u{feff}{'type':'string'}");
    assert_eq!(schema.decode(b"1").unwrap(), "1");
    assert!(schema.decode_checked(b"1", LogicalTypes::All).is_err());
    assert_eq!(json("{'pattern':'(?!a)'}").decode_checked(b"1", LogicalTypes::All).unwrap(), "1");
}

#[test]
fn a_keyword_that_cannot_be_compared_may_only_stay_or_go() {
    let string = |keywords: &str| format!("{{'type':'string',{keywords}}}");
    let object = |keywords: &str| format!("{{'type':'object',{keywords}}}");
    let branch = |name: &str, more: &str| {
        format!("{{'if':{{'$ref':'#/$defs/c'}},'$defs':{{'c':{{'required':['{name}']}}}}{more}}}")
    };
    let decimal = |scale: u8| {
        format!(
            "{{'type':'number','title':'org.apache.kafka.connect.data.Decimal',\
             'connect.parameters':{{'scale':'{scale}'}}}}"
        )
    };
    let patterns = |pattern, ty| object(&format!("'patternProperties':{{'{pattern}':{ty}}}"));
    let (number, integer) = ("{'type':'number'}", "{'type':'integer'}");
    let (changed, then) = ("KEYWORD_CHANGED", ",'then':false");
    assert_verdicts(
        json,
        &[
            (&string("'format':'date'"), &string("'format':'date-time'"), changed, changed),
            ("{'type':'string'}", &string("'format':'date'"), "", changed),
            (
                &string("'contentEncoding':'base64'"),
                &string("'contentEncoding':'base16'"),
                changed,
                changed,
            ),
            (&branch("a", then), &branch("b", then), changed, changed),
            (&branch("a", ""), &branch("a", then), "", changed),
            ("{'if':{'required':['a'],'title':'new'},'then':false}", &branch("a", then), "", ""),
            ("{'contains':{'const':1}}", "{'contains':{'const':2}}", changed, changed),
            ("{'type':'object'}", &object("'propertyNames':{'maxLength':1}"), "", changed),
            (&patterns("^a", number), &patterns("^a", integer), "", "TYPE_NARROWED"),
            (&patterns("^a", number), &patterns("^b", number), changed, changed),
            ("{'type':'object'}", &object("'required':['a']"), "", "REQUIRED_ATTRIBUTE_ADDED"),
            (&decimal(2), &decimal(4), "LOGICAL_TYPE_CHANGED", "LOGICAL_TYPE_CHANGED"),
        ],
    );
    let closed = object("'additionalProperties':false");
    let extended =
        object("'additionalProperties':false,'patternProperties':{'^x':{'type':'null'}}");
    let removed = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL";
    assert_verdicts(json, &[(&extended, &closed, "", removed)]);
    assert_verdicts(
        modern,
        &[
            (
                "'type':'string','format':'date'",
                "'type':'string','format':'time'",
                changed,
                changed,
            ),
            ("'type':'integer','format':'int64'", "'type':'integer','format':'int32'", "", changed),
        ],
    );
}
