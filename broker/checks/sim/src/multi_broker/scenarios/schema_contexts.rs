//! The schema registry's contexts: their routes, permissions, validation, and the console.

use std::time::Duration;

use ringlane_acl::{Operation, Permission};
use ringlane_wire::ErrorCode;
use serde_json::{Value, json};

use super::schema_registry::{call, cluster, produce, purge, register, secured, status};
use super::{TOPIC, create};
use crate::client::admin::configure;
use crate::multi_broker::browser::{self, Browser};
use crate::multi_broker::schemas::schema;
use crate::multi_broker::{Brokers, guarded};

const CONTEXT: &str = "confluent.schema.validation.context.name";

fn get(brokers: &mut Brokers, path: &str) -> Value {
    call(brokers, 1, &format!("GET {path}"), Value::Null).1
}

fn set(brokers: &mut Brokers, key: &'static str, value: &'static str) {
    brokers.client(async move |mut it| configure(&mut it, TOPIC, &[(key, value)]).await).unwrap();
    brokers.simulation.run_for(Duration::from_millis(500));
}

#[test]
fn a_context_is_named_by_a_prefix_of_the_url_or_of_the_subject() {
    let mut brokers = cluster(1);
    let b = &mut brokers;
    assert_eq!([register(b, 1, "a", "a"), register(b, 1, ":.eu:part", "part")], [1, 1]);
    let reference = |subject| json!([{ "name": "part", "subject": subject, "version": 1 }]);
    let whole = |subject| json!({ "schema": "\"part\"", "references": reference(subject) });
    let add = "POST /contexts/eu/subjects/whole/versions";
    assert_eq!(call(b, 1, add, whole(":.:a")).0, 422);
    let added = call(b, 1, add, whole("part")).1;
    assert_eq!((&added["subject"], &added["id"]), (&json!(":.eu:whole"), &json!(2)));
    for (path, expected) in [
        ("/contexts", json!([".", ".eu"])),
        ("/contexts?contextPrefix=.e", json!([".eu"])),
        ("/subjects", json!([":.eu:part", ":.eu:whole", "a"])),
        ("/subjects?subjectPrefix=", json!(["a"])),
        ("/subjects?subjectPrefix=:*:w", json!([":.eu:whole"])),
        ("/contexts/:.:/subjects", json!(["a"])),
        ("/contexts/.eu/subjects?subjectPrefix=p", json!([":.eu:part"])),
        ("/contexts/.eu/schemas/ids/1/subjects", json!([":.eu:part"])),
        ("/schemas/ids/1/subjects", json!(["a"])),
        ("/schemas/ids/1/subjects?subject=part", json!([":.eu:part"])),
        ("/subjects/part/versions/1/referencedby", json!([2])),
    ] {
        assert_eq!(get(b, path), expected, "{path}");
    }
    assert_eq!(get(b, "/schemas/ids/1?includeSubjects=True")["subjects"], json!(["a"]));
    assert_eq!(get(b, "/schemas/ids/1").get("subjects"), None);
    assert_eq!(status(b, 1, "GET /schemas/ids/2"), 404);
    assert_eq!(get(b, "/contexts/.eu/schemas/ids/2")["references"], reference("part"));
    let by_guid = format!("/schemas/guids/{}", added["guid"].as_str().unwrap());
    assert_eq!(get(b, &by_guid)["references"], reference(":.eu:part"));
    assert_eq!(call(b, 1, "POST /subjects/whole", whole("part")).1, added);

    assert_eq!(call(b, 1, "PUT /contexts/.eu/mode", json!({ "mode": "READONLY" })).0, 200);
    assert_eq!(status(b, 1, "DELETE /subjects/:.eu:whole"), 422);
    purge(b, 1, "a");
    assert_eq!(
        [status(b, 1, "DELETE /mode/:.eu:"), status(b, 1, "DELETE /contexts/.eu")],
        [200, 422]
    );
    [":.eu:whole", ":.eu:part"].into_iter().for_each(|subject| purge(b, 1, subject));
    assert_eq!((status(b, 1, "DELETE /contexts/.eu"), get(b, "/contexts")), (204, json!(["."])));
}

#[test]
fn a_topic_validates_ids_in_its_own_context_only() {
    let mut brokers = cluster(1);
    create(&mut brokers, 1);
    set(&mut brokers, "confluent.value.schema.validation", "true");
    set(&mut brokers, "confluent.value.subject.name.strategy", "RecordNameStrategy");
    register(&mut brokers, 1, ":.eu:orders-value", "eu");
    let refused = Some(ErrorCode::INVALID_RECORD);
    assert_eq!(produce(&mut brokers, TOPIC, &[0, 0, 0, 0, 1, 42]), refused);
    set(&mut brokers, "confluent.value.subject.name.strategy", "TopicNameStrategy");
    set(&mut brokers, CONTEXT, "eu");
    assert_eq!(["a", "b"].map(|name| register(&mut brokers, 1, "orders-value", name)), [1, 2]);
    assert_eq!(produce(&mut brokers, TOPIC, &[0, 0, 0, 0, 1, 42]), None);
    assert_eq!(produce(&mut brokers, TOPIC, &[0, 0, 0, 0, 2, 42]), refused);
}

#[test]
fn the_console_decodes_a_record_in_the_context_of_its_topic() {
    let mut brokers = cluster(1);
    browser::enable(&mut brokers);
    brokers.stop([1]);
    brokers.start();
    create(&mut brokers, 1);
    for (subject, symbol) in [("other", "WRONG"), (":.eu:orders-value", "RIGHT")] {
        let text = json!({ "type": "enum", "name": "E", "symbols": [symbol] }).to_string();
        let add = format!("POST /subjects/{subject}/versions");
        assert_eq!(call(&mut brokers, 1, &add, json!({ "schema": text })).1["id"], 1);
    }
    assert_eq!(produce(&mut brokers, TOPIC, &[0, 0, 0, 0, 1, 0]), None);
    let (_, page) = brokers.client(async |client| {
        let console = Browser::new(client.reactor(), "http://10.0.0.1:9480/api/".into());
        console.call("POST", "search?topic=orders", &json!({})).await
    });
    assert!(page.to_string().contains("RIGHT"), "{page}");
}

#[test]
fn the_acls_of_a_topic_grant_only_in_the_context_that_it_names() {
    let mut brokers = secured();
    create(&mut brokers, 1);
    for subject in ["other", ":.eu:orders-value", ":.hidden:secret"] {
        assert_eq!(register(&mut brokers, 1, subject, "same"), 1);
    }
    brokers.client(async |mut client| {
        // An ACL for somebody else ends the access that everyone has to an unprotected name.
        let mut foreign = guarded::acl(Permission::Allow, Operation::All, "@:.");
        foreign.principal = "User:other";
        foreign.resource_pattern_type = ringlane_acl::PatternType::Prefixed.code();
        let acls = [foreign, guarded::acl(Permission::Allow, Operation::All, TOPIC)];
        guarded::create(&mut client, &acls).await.unwrap();
    });
    let post = |brokers: &mut Brokers, context: &str| {
        let request = format!("POST /contexts/{context}/subjects/orders-value/versions");
        call(brokers, 1, &request, schema("next")).0
    };
    // The default context has this id too, and must not stand in.
    let read = "GET /schemas/ids/1?subject=orders-value";
    assert_eq!([status(&mut brokers, 1, read), post(&mut brokers, ".eu")], [403, 403]);
    set(&mut brokers, CONTEXT, ".eu");
    assert_eq!([status(&mut brokers, 1, read), post(&mut brokers, ".eu")], [200, 200]);
    assert_eq!(post(&mut brokers, ".us"), 403);
    assert_eq!(get(&mut brokers, "/contexts"), json!([".", ".eu"]));
    assert_eq!(status(&mut brokers, 1, "GET /subjects/secret/versions/1"), 404);
}
