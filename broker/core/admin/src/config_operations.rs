//! The operations of IncrementalAlterConfigs, and what they do to a list.

use std::collections::BTreeMap;

/// What to do with a key.
pub(crate) const SET: i8 = 0;
pub(crate) const DELETE: i8 = 1;
pub(crate) const APPEND: i8 = 2;
pub(crate) const SUBTRACT: i8 = 3;

/// Returns the message for an APPEND or SUBTRACT of a setting that is no list.
pub(crate) fn not_a_list(operation: i8, key: &str) -> String {
    let name = if operation == APPEND { "APPEND" } else { "SUBTRACT" };
    format!("Can't {name} to key {key} because its type is not LIST.")
}

/// The list with `words` added behind, where they are missing, or taken out: as
/// `ConfigurationControlManager` does, which leaves spaces where they are and adds an empty word
/// too, for the check of the whole value to refuse.
pub(crate) fn altered_list(current: &str, operation: i8, words: &str) -> String {
    let mut list: Vec<&str> = current.split(',').filter(|word| !word.is_empty()).collect();
    let mut counts = BTreeMap::<&str, usize>::new();
    if operation == APPEND {
        counts.extend(list.iter().map(|word| (*word, 1)));
        list.extend(java_split(words).into_iter().filter(|word| counts.insert(word, 1).is_none()));
    } else {
        // Each word removes its first occurrence.
        java_split(words).into_iter().for_each(|word| *counts.entry(word).or_default() += 1);
        list.retain(|word| {
            counts.get_mut(word).filter(|left| **left > 0).map(|left| *left -= 1).is_none()
        });
    }
    list.join(",")
}

/// The words between commas as Java's `String.split` gives them: without empty ones at the end, but
/// one for an empty text.
fn java_split(text: &str) -> Vec<&str> {
    match text.trim_end_matches(',') {
        "" if !text.is_empty() => Vec::new(),
        words => words.split(',').collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_added_and_taken_out_as_the_controller_of_kafka_does() {
        // What Apache Kafka 4.4.0 made of these.
        for (current, operation, words, altered) in [
            ("delete", APPEND, "compact", "delete,compact"),
            ("delete", APPEND, "delete", "delete"),
            ("delete", APPEND, "", "delete,"),
            ("", APPEND, "", ""),
            ("", APPEND, "delete", "delete"),
            ("delete", APPEND, ",", "delete"),
            ("delete", SUBTRACT, "delete", ""),
            ("delete,compact", SUBTRACT, "compact, delete", "delete"),
            ("delete,compact", SUBTRACT, "compact,delete", ""),
            ("delete", SUBTRACT, "nonsense", "delete"),
        ] {
            let what = format!("{current:?} {operation} {words:?}");
            assert_eq!(altered_list(current, operation, words), altered, "{what}");
        }
    }
}
