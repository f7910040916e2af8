//! `ringlane produce` stores what its input says: every digit, and no artefact of a file format.

use crate::support::broker::Broker;
use crate::support::command::{command, end, run, run_with};

#[test]
fn json_keeps_its_digits_its_order_and_its_escapes() {
    let broker = Broker::start(&[]);
    let parts = [
        r#"{"tenant":"eu","id":7,"id":8}"#,
        "[1000000000000000000001,0.12345678901234567891,19.90,-0,1E5,1e999]",
        r#"{"text":"\u00e4\/ \" \ud800"}"#,
        "18446744073709551616",
    ];
    for (topic, json) in ["a", "b", "c", "d"].into_iter().zip(parts) {
        let spaced = json.replace(',', " ,\t");
        let headers = format!(r#"[{{"key":"h","value":{spaced}}}]"#);
        let line = format!(r#"{{"key": {spaced} ,"value":{spaced},"headers":{headers}}}"#);
        run_with(&broker, &["produce", topic, "--json"], line.as_bytes());
        let stored = run(&broker, &["consume", topic, "-e", "-f", "%k %v %h"]);
        assert_eq!(stored, format!("{json} {json} h={json}"));
    }
}

#[test]
fn a_copy_keeps_the_name_of_a_header_that_is_not_utf_8() {
    let broker = Broker::start(&[]);
    let line = br#"{"value":"v","headers":[{"key":"?","key_base64":"/w==","value":"1"}]}"#;
    run_with(&broker, &["produce", "a", "--json"], line);
    let printed = run(&broker, &["consume", "a", "-e", "--json"]);
    run_with(&broker, &["produce", "b", "--json"], printed.as_bytes());
    assert_eq!(run_with(&broker, &["consume", "b", "-e", "-f", "%h"], b""), b"\xff=1");
}

#[test]
fn lines_from_windows_have_the_same_keys_and_values() {
    let broker = Broker::start(&[]);
    let text = "\u{feff}a:1\r\n\r\nb:ä\r\n\r\n";
    let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (topic, input) in [("utf-8", text.as_bytes()), ("utf-16", &utf_16)] {
        run(&broker, &["topic", "create", topic, "--partitions", "1"]);
        run_with(&broker, &["produce", topic, "-K", ":"], input);
        assert_eq!(run(&broker, &["consume", topic, "-e", "-f", "%k=%v;"]), "a=1;b=ä;");
    }
}

#[test]
fn lines_without_keys_change_only_on_request() {
    let broker = Broker::start(&[]);
    let cases: [(&[&str], &str, bool); 4] = [
        (&["default"], "a:1\r;b:2\r;", true),
        (&["text", "--text"], "a:1;b:2;", false),
        (&["binary", "--binary"], "a:1\r;b:2\r;", false),
        (&["keyed", "--binary", "-K", ":"], "1\r;2\r;", false),
    ];
    for (arguments, values, warns) in cases {
        run(&broker, &["topic", "create", arguments[0], "--partitions", "1"]);
        let produce = command(&broker, &[&["produce", "--quiet"], arguments].concat());
        let stderr = end(produce, b"a:1\r\nb:2\r\n").stderr;
        assert_eq!(stderr.matches("pass --text").count(), usize::from(warns), "{stderr}");
        assert_eq!(run(&broker, &["consume", arguments[0], "-e", "-f", "%v;"]), values);
    }
}
