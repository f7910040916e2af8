//! One broker of each release since tiered storage, killed with `kill -9`, opens whole with its
//! bucket: large batches that bypassed the journal, a tiered topic, groups, schemas and rules.

use std::fs;

use super::extract;
use crate::support::broker::{Broker, set, wait_until};
use crate::support::command::{json, run};

fn open(release: &str) {
    let directory = extract(&format!("features-{release}.tar.xz"));
    fs::rename(directory.path("features/data"), directory.path("data")).expect("it was unpacked");
    let settings = set(&[
        "ringlane.shards=2",
        "ringlane.journal.file.bytes=4194304",
        "log.retention.ms=-1",
        "offsets.retention.minutes=2147483647",
        "remote.log.storage.system.enable=true",
        &format!("ringlane.remote.url=file://{}", directory.path("features/bucket").display()),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ]);
    let has_webhook = directory.path("features/hook").exists();
    let broker = Broker::start_in(directory, settings);
    let values = |topic| run(&broker, &["consume", topic, "--until-end", "--quiet"]);
    let lines = |count, value: fn(usize) -> String| String::from_iter((0..count).map(value));
    assert!(values("history") == lines(3000, |n| format!("{n}-{}\n", "h".repeat(n % 200))));
    assert_eq!(values("jobs"), lines(20, |n| format!("job {n}\n")));
    let large = |n: usize| n.to_string().repeat([50, 400_001, 400_001][n % 3]) + "\n";
    assert!(values("large") == lines(6, large));
    assert_eq!(values("_schemas").matches(r#""subject":"jobs-value""#).count(), 2);
    let partition = |group| json(&broker, &["group", "describe", group])["partitions"][0].clone();
    assert_eq!(partition("members")["committed"], 7);
    wait_until("ten jobs are left", || (partition("workers")["lag"] == 10).then_some(()));
    let stored = [("user", "reader"), ("acl", "User:reader"), ("quota", "123456")];
    for (command, part) in stored.into_iter().chain(has_webhook.then_some(("webhook", "events"))) {
        assert!(json(&broker, &[command, "list"]).to_string().contains(part), "{command}");
    }
}

#[test]
fn a_broker_of_each_release_is_opened_whole() {
    for release in &super::RELEASES[1..] {
        eprintln!("release {release}");
        open(release);
    }
}
