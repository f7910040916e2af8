//! The form of a line, and the bounds of the queue.

use super::*;

fn parsed(queue: &mut EventQueue) -> Vec<Value> {
    queue.take(0).iter().map(|event| serde_json::from_str(&event.line(7)).unwrap()).collect()
}

#[test]
fn a_clients_text_cannot_forge_or_flood_a_line() {
    let name = "a\"}\n{\u{1b}[2J\u{9b}\u{2028}\u{202e}";
    let line = Event::new("denied", 1500, json!({ "a": name, "b": "€".repeat(9000) })).line(7);
    let start = r#"{"time":"1970-01-01T00:00:01.500Z","event":"denied","node":7,"count":1,"a":"#;
    assert!(line.starts_with(start) && line.len() < 1200, "{line}");
    assert!(line.trim_end().chars().all(|c| c.is_ascii_graphic() || c == '€'));
    assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["a"], name);
}

#[test]
fn a_flood_of_denials_is_counted_and_hides_no_change() {
    let mut queue = EventQueue::default();
    for identity in [0, 0].into_iter().chain(0..1000) {
        queue.push(Kind::Denied, Some(identity), 0, || json!({ "name": "x".repeat(1000) }));
    }
    queue.push(Kind::Change, None, 0, || json!({ "name": "kept" }));
    let lines = parsed(&mut queue);
    let [first, .., change, dropped] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!((&first["count"], &change["name"]), (&json!(3), &json!("kept")));
    assert_eq!((&dropped["event"], &dropped["kind"]), (&json!("dropped"), &json!("denied")));
    assert_eq!(dropped["count"], queue.dropped_count());
    assert_eq!(lines.len() as u64 - 2 + queue.dropped_count(), 1000);
    queue.push(Kind::Denied, Some(0), 0, || json!({ "name": "again" }));
    assert_eq!(parsed(&mut queue).len(), 1);
}
