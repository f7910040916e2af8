//! A simulated REST catalog, and a schema registry with a few schemas.
//!
//! It may fail before or after carrying a request out, lose the response, or carry a request out
//! long after its client gave up. Now and then another engine commits first.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_http::http::StatusCode;
use ringlane_http::{Request, Response, ServerConfig, path_segments};
use ringlane_reactor::{Queue, Reactor};
use serde_json::{Value, json};

use crate::multi_broker::Brokers;
use crate::multi_broker::object_store::lost;

/// Longer than a file may wait for its commit, so that a late commit meets a sweep.
const DELAY_MS_MAX: u64 = 12_000;

/// The schema whose first field is a boolean, which the column of the others cannot take.
pub(super) const MISFIT_ID: u8 = 9;

#[derive(Default)]
pub(super) struct Catalog {
    /// The metadata of each table.
    tables: RefCell<BTreeMap<String, Value>>,
    /// One in so many requests meets a fault. 0 means none.
    pub(super) fault_one_in: Cell<u64>,
}

impl Catalog {
    pub(super) fn start(self: &Rc<Self>, brokers: &mut Brokers, address: SocketAddr) {
        let (host, catalog) = (brokers.simulation.host("catalog", address.ip(), 1), self.clone());
        brokers.simulation.start(host, move |reactor| catalog.clone().serve(reactor, address));
    }

    /// Does what the manual asks of an operator: renames the first field's column, and adds one
    /// with its name that takes all its types. Returns false if the table does not exist yet.
    pub(super) fn replace_first_field(&self, name: &str) -> bool {
        let mut tables = self.tables.borrow_mut();
        let Some(table) = tables.get_mut(name) else { return false };
        let mut schema = items(table, "schemas").last().expect("one").clone();
        let id = table["last-column-id"].as_i64().expect("an id") + 1;
        schema["schema-id"] = (schema["schema-id"].as_i64().expect("an id") + 1).into();
        let fields = items(&mut schema, "fields");
        fields.iter_mut().filter(|it| it["name"] == "f0").for_each(|it| it["name"] = "old".into());
        fields.push(json!({ "id": id, "name": "f0", "required": false, "type": "string" }));
        update(table, &json!({ "action": "add-schema", "schema": schema, "last-column-id": id }));
        update(table, &json!({ "action": "set-current-schema" }));
        true
    }

    async fn serve(self: Rc<Self>, reactor: Reactor, address: SocketAddr) -> std::io::Result<()> {
        let ((listener, _), own) =
            (ringlane_http::listen(&reactor, address).await?, reactor.clone());
        let handle = move |request| self.clone().handle(own.clone(), request);
        ringlane_http::serve(&reactor, listener, ServerConfig::default(), handle).await;
        Ok(())
    }

    async fn handle(self: Rc<Self>, reactor: Reactor, request: Request) -> Response {
        if reactor.random_u64().checked_rem(self.fault_one_in.get()) != Some(0) {
            return self.apply(&request);
        }
        match reactor.random_u64() % 6 {
            0 => respond(503, &Value::Null),
            1 => {
                self.tables.borrow_mut().values_mut().for_each(commit_as_another_engine);
                self.apply(&request)
            }
            fault @ (2 | 3) => {
                self.apply(&request);
                if fault == 2 { lost() } else { respond(500, &Value::Null) }
            }
            fault => {
                let delay =
                    reactor.sleep(Duration::from_millis(reactor.random_u64() % DELAY_MS_MAX));
                let late = reactor.spawn(Queue::Client, async move {
                    delay.await;
                    self.apply(&request)
                });
                if fault == 4 {
                    return late.await;
                }
                late.detach();
                lost()
            }
        }
    }

    fn apply(&self, request: &Request) -> Response {
        let (segments, mut tables) = (path_segments(request.uri()), self.tables.borrow_mut());
        let body: Value = serde_json::from_slice(request.body()).unwrap_or_default();
        let table = match Vec::from_iter(segments.iter().map(String::as_str))[..] {
            ["schemas", "ids", id] => return respond(200, &schema(id)),
            ["v1", "config"] => return respond(200, &json!({})),
            ["v1", "namespaces", _, "tables"] => {
                let name = body["name"].as_str().expect("a name");
                if tables.contains_key(name) {
                    return respond(409, &Value::Null);
                }
                tables.entry(name.to_owned()).or_insert(new_table(name, &body))
            }
            ["v1", "namespaces", _, "tables", name] if tables.contains_key(name) => {
                tables.get_mut(name).expect("it exists")
            }
            _ => return respond(404, &Value::Null),
        };
        if !list(&body["requirements"]).all(|requirement| holds(table, requirement)) {
            return respond(409, &Value::Null);
        }
        list(&body["updates"]).for_each(|change| update(table, change));
        respond(200, &json!({ "metadata": table }))
    }
}

fn respond(status: u16, body: &Value) -> Response {
    let status = StatusCode::from_u16(status).expect("a status");
    ringlane_http::response(status, "application/json", body.to_string())
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn items<'a>(table: &'a mut Value, key: &str) -> &'a mut Vec<Value> {
    table[key].as_array_mut().expect("a list")
}

/// Any other schema with the id N has N fields.
fn schema(id: &str) -> Value {
    let (count, ty) = match id.parse().expect("an id") {
        MISFIT_ID => (1, "boolean"),
        count => (count, "long"),
    };
    let field = |number| json!({ "name": format!("f{number}"), "type": ty });
    let fields = Vec::from_iter((0..count).map(field));
    json!({ "schema": json!({ "type": "record", "name": "Row", "fields": fields }).to_string() })
}

/// Its properties make workers merge and expire within a run.
fn new_table(name: &str, request: &Value) -> Value {
    json!({
        "format-version": 2,
        "table-uuid": name,
        "location": format!("s3://bucket/{name}"),
        "last-sequence-number": 0,
        "last-column-id": 100,
        "current-schema-id": request["schema"]["schema-id"],
        "schemas": [request["schema"]],
        "partition-specs": [request["partition-spec"]],
        "properties": {
            "history.expire.max-snapshot-age-ms": "1000",
            "commit.manifest.min-count-to-merge": "3",
        },
        "snapshots": [],
        "refs": {},
    })
}

fn holds(table: &Value, requirement: &Value) -> bool {
    let same = |own: &str, asked: &str| table[own] == requirement[asked];
    match requirement["type"].as_str().expect("a type") {
        "assert-table-uuid" => same("table-uuid", "uuid"),
        "assert-current-schema-id" => same("current-schema-id", "current-schema-id"),
        "assert-last-assigned-field-id" => same("last-column-id", "last-assigned-field-id"),
        "assert-ref-snapshot-id" => {
            table["refs"]["main"]["snapshot-id"] == requirement["snapshot-id"]
        }
        other => panic!("tables: the requirement {other} is unknown"),
    }
}

fn update(table: &mut Value, change: &Value) {
    match change["action"].as_str().expect("an action") {
        "add-snapshot" => {
            let snapshot = &change["snapshot"];
            let is_known =
                list(&table["snapshots"]).any(|it| it["snapshot-id"] == snapshot["snapshot-id"]);
            let is_next =
                snapshot["sequence-number"].as_i64() > table["last-sequence-number"].as_i64();
            assert!(is_next && !is_known, "tables: {snapshot} is not new");
            table["last-sequence-number"] = snapshot["sequence-number"].clone();
            items(table, "snapshots").push(snapshot.clone());
        }
        "set-snapshot-ref" => {
            table["refs"]["main"] =
                json!({ "type": "branch", "snapshot-id": change["snapshot-id"] });
        }
        "set-properties" => {
            let updates = change["updates"].as_object().expect("properties");
            updates.iter().for_each(|(key, value)| table["properties"][key] = value.clone());
        }
        "remove-snapshots" => items(table, "snapshots")
            .retain(|it| !list(&change["snapshot-ids"]).any(|id| *id == it["snapshot-id"])),
        "add-schema" => {
            table["last-column-id"] = change["last-column-id"].clone();
            items(table, "schemas").push(change["schema"].clone());
        }
        "set-current-schema" => {
            table["current-schema-id"] =
                items(table, "schemas").last().expect("one")["schema-id"].clone();
        }
        other => panic!("tables: the update {other} is unknown"),
    }
}

/// Adds a snapshot with the same files, whose summary has no offsets.
fn commit_as_another_engine(table: &mut Value) {
    let head = &table["refs"]["main"]["snapshot-id"];
    let Some(mut snapshot) =
        list(&table["snapshots"]).find(|it| it["snapshot-id"] == *head).cloned()
    else {
        return;
    };
    let number = table["last-sequence-number"].as_i64().expect("a number") + 1;
    (snapshot["parent-snapshot-id"], snapshot["summary"]) = (head.clone(), json!({}));
    (snapshot["snapshot-id"], snapshot["sequence-number"]) = (number.into(), number.into());
    // So old that the workers expire it.
    snapshot["timestamp-ms"] = 0.into();
    update(table, &json!({ "action": "add-snapshot", "snapshot": snapshot }));
    update(table, &json!({ "action": "set-snapshot-ref", "snapshot-id": number }));
}
