//! A mirror of `_schemas` brings the ids along.

use serde_json::Value;

use super::*;
use crate::multi_broker::scenarios::schema_registry::{call, produce, register};
use crate::multi_broker::schemas::{enable, schema};

#[test]
fn a_mirrored_registry_is_read_only_until_it_is_promoted() {
    let mut pair = Pair::with(1, 1, enable);
    enable(&mut pair.copy);
    pair.copy.stop([1]);
    pair.copy.start();
    assert_eq!(call(&mut pair.copy, 1, "GET /schemas/ids/1", Value::Null).0, 404);
    pair.source(|source| {
        ["a", "b", ":.eu:a"].map(|name| register(source, 1, name, &name.replace([':', '.'], "")))
    });
    pair.mirror();
    assert_eq!(register(&mut pair.copy, 1, "b", "b"), 2);
    let (status, error) = call(&mut pair.copy, 1, "POST /subjects/c/versions", schema("c"));
    assert!(status == 422 && error.to_string().contains("read-only mirror"), "{error}");
    assert_eq!(register(&mut pair.copy, 1, ":.eu:a", "eua"), 1);
    pair.promote(false);
    let refused = Some(ringlane_wire::ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert_eq!(produce(&mut pair.copy, "_schemas", b"x"), refused);
    pair.copy.simulation.run_for(std::time::Duration::from_secs(1));
    pair.copy.client(async |mut client| {
        let delete = [("cleanup.policy", "delete")];
        assert!(crate::client::admin::configure(&mut client, "_schemas", &delete).await.is_err());
    });
    // The source goes on, as it may have before a forced promotion.
    pair.source(|source| assert_eq!(register(source, 1, "late", "late"), 3));
    assert_eq!(["c", "d"].map(|name| register(&mut pair.copy, 1, name, name)), [10_003, 10_004]);
    let ids = [":.eu:c", ":.us:c"].map(|subject| register(&mut pair.copy, 1, subject, "c"));
    assert_eq!(ids, [10_002, 10_001]);
}
