//! The filter of a search. It is data, never a script, and matches in linear time.

use regex::bytes::{Regex, RegexBuilder};

use crate::error::ApiError;

const TEXT_BYTES_MAX: usize = 1000;

/// Bounds the time for each byte of a record.
const COMPILED_BYTES_MAX: usize = 16 << 10;

#[derive(Clone)]
pub(super) enum Filter {
    /// In lower case.
    Text(String),
    Pattern(Regex),
}

impl Filter {
    /// Returns `None` for an empty `text`.
    pub(super) fn new(text: &str, is_regex: bool) -> Result<Option<Self>, ApiError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(ApiError::invalid(format!("The filter exceeds {TEXT_BYTES_MAX} bytes.")));
        }
        if text.is_empty() {
            return Ok(None);
        }
        if !is_regex {
            return Ok(Some(Self::Text(text.to_lowercase())));
        }
        // Without Unicode, `\xff` matches that byte of a binary value, and `\w` stays small.
        let pattern = RegexBuilder::new(text).unicode(false).size_limit(COMPILED_BYTES_MAX).build();
        Ok(Some(Self::Pattern(pattern.map_err(ApiError::invalid)?)))
    }

    pub(super) fn matches(&self, content: &[u8]) -> bool {
        match self {
            Self::Text(text) => {
                let content = String::from_utf8_lossy(content);
                let has = |content: &str| content.to_lowercase().contains(text);
                has(&content) || unescaped(&content).is_some_and(|plain| has(&plain))
            }
            Self::Pattern(pattern) => pattern.is_match(content),
        }
    }
}

/// Many libraries write JSON's letters outside ASCII as `\u00f6`.
fn unescaped(json: &str) -> Option<String> {
    let json = Some(json).filter(|json| json.contains("\\u"))?;
    Some(serde_json::from_str::<serde_json::Value>(json).ok()?.to_string())
}

#[test]
fn text_ignores_case_and_a_pattern_sees_bytes() {
    let filter = |text, is_regex| Filter::new(text, is_regex).unwrap().unwrap();
    assert!(filter("kÖLN.", false).matches("in Köln.".as_bytes()));
    assert!(filter("Köln", false).matches(br#"{"city": "K\u00f6ln"}"#));
    assert!(!filter("a.", false).matches(b"ab"));
    assert!(filter(r"^\xff\d+ö$", true).matches(b"\xff12\xc3\xb6"));
    assert!(["(", "(a{100}){100}"].iter().all(|text| Filter::new(text, true).is_err()));
}
