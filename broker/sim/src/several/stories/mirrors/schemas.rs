//! A mirror of `_schemas` brings the ids along.

use serde_json::Value;

use super::*;
use crate::several::schemas::{enable, schema};
use crate::several::stories::schema_registry::{call, register};

#[test]
fn a_mirrored_registry_is_read_only_until_it_is_promoted() {
    let mut pair = Pair::with(1, 1, enable);
    enable(&mut pair.copy);
    pair.copy.stop([1]);
    pair.copy.start();
    assert_eq!(call(&mut pair.copy, 1, "GET /schemas/ids/1", Value::Null).0, 404);
    pair.source(|source| ["a", "b"].map(|name| register(source, 1, name, name)));
    pair.mirror();
    assert_eq!(register(&mut pair.copy, 1, "b", "b"), 2);
    let (status, error) = call(&mut pair.copy, 1, "POST /subjects/c/versions", schema("c"));
    assert!(status == 422 && error.to_string().contains("read-only mirror"), "{error}");
    pair.promote(false);
    // The source goes on, as it may have before a forced promotion.
    pair.source(|source| assert_eq!(register(source, 1, "late", "late"), 3));
    assert_eq!(["c", "d"].map(|name| register(&mut pair.copy, 1, name, name)), [10_003, 10_004]);
}
