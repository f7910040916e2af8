//! Decodes the path and the query of a request.

use http::Uri;
use percent_encoding::percent_decode_str;

/// Returns the path's non-empty segments, decoded. `%2F` stays inside its segment.
pub fn path_segments(uri: &Uri) -> Vec<String> {
    let segments = uri.path().split('/').filter(|segment| !segment.is_empty());
    segments.map(|segment| percent_decode_str(segment).decode_utf8_lossy().into_owned()).collect()
}

/// The decoded parameters of a query string.
#[derive(Clone, Debug, Default)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Parses the query of `uri`.
    pub fn of(uri: &Uri) -> Self {
        let query = uri.query().unwrap_or_default();
        Self(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// Returns the first value of `name`. A parameter without `=` has an empty value.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Returns all parameters in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

#[test]
fn escapes_are_decoded_after_splitting() {
    let uri = Uri::from_static("/a%2Fb/c+d/?x=1%262+3&flag");
    assert_eq!(path_segments(&uri), ["a/b", "c+d"]);
    assert_eq!(Query::of(&uri).iter().collect::<Vec<_>>(), [("x", "1&2 3"), ("flag", "")]);
}
