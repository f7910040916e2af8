//! Secrets in settings, and the clusters that `ringlane security init` sets up.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};

use base64::prelude::{BASE64_STANDARD, Engine};
use ringlane_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

use super::{arguments, metrics};
use crate::support::broker::{Directory, Launch, set, wait_until};
use crate::support::ports::free_ports;
use crate::support::raw::{Raw, ask};

fn ringlane(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_ringlane")).args(arguments).output().expect("the binary")
}

fn assert_fails(output: &Output, problem: &str) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(problem), "{said}");
}

#[test]
fn secrets_reach_neither_clients_nor_the_log() {
    let directory = Directory::new();
    fs::write(directory.path("secrets"), "key=tulip\r\nrack=north\r\n").expect("written");
    let from_file = |key: &str| format!("${{file:{}:{key}}}", directory.path("secrets").display());
    let prefixed = "listener.name.plaintext.ssl.key.password";
    let own = set(&[
        "ssl.key.password=tulip",
        &format!("{prefixed}={}", from_file("key")),
        &format!("broker.rack={}", from_file("rack")),
    ]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    let address = wait_until("it is ready", || launch.address());

    let broker =
        DescribeConfigsResource { resource_type: 4, resource_name: "1", configuration_keys: None };
    let request = DescribeConfigsRequest {
        resources: vec![broker],
        include_synonyms: true,
        include_documentation: false,
    };
    ask(&mut Raw::connect(&address), 4, &request, |response| {
        let rows = &response.results[0].configs;
        let row = |name| rows.iter().find(|row| row.name == name).expect(name);
        assert!(row(prefixed).is_sensitive && row(prefixed).synonyms.len() == 2);
        assert_eq!(row("broker.rack").value, Some("north"));
        assert_eq!(row("ssl.client.auth").value, Some("none"));
        assert!(!format!("{rows:?}").contains("tulip"));
    });

    // A reference from the network is plain text, so the error quotes it unresolved.
    let setting = format!("retention.ms={}", from_file("key"));
    let created =
        ringlane(&["topic", "create", "t", "--bootstrap", &address, "--config", &setting]);
    assert_fails(&created, "${file:");
    assert!(!launch.log().contains("tulip"));
}

#[test]
fn an_initialised_cluster_admits_only_its_admin() {
    let (directory, port) = (Directory::new(), free_ports(12));
    let out = directory.path("my cluster").display().to_string();
    // Three controllers, and one node that is only a broker.
    let nodes = [0, 3, 6, 9].map(|offset| format!("localhost:{}", port + offset)).join(",");
    assert!(ringlane(&["security", "init", "--out", &out, "--nodes", &nodes]).status.success());
    let logs = [1, 2, 3, 4].map(|id| (id, Directory::new()));
    let mut launches = logs.each_ref().map(|(id, logs)| {
        let file = vec!["--config".into(), format!("{out}/node-{id}/server.properties")];
        Launch::new(
            logs,
            &[file, set(&["ringlane.shards=1", "ringlane.metrics.listener=127.0.0.1:0"])].concat(),
        )
    });
    for launch in &mut launches {
        wait_until("it is ready", || launch.address());
        assert!(!launch.log().contains("server.properties:"), "{}", launch.log());
    }

    let admin = format!("{out}/admin.properties");
    let create =
        || ringlane(&["topic", "create", "t", "--bootstrap", &nodes, "--command-config", &admin]);
    let created = create();
    assert!(created.status.success(), "{created:?}");

    // Three of the four have a replica.
    let scrape = |headers: &str| {
        let page = |launch| metrics::get_with(&metrics::address(launch), "/metrics", headers);
        launches.iter().map(page).collect::<String>().contains("topic=\"t\"")
    };
    let password = fs::read_to_string(format!("{out}/metrics.password")).expect("written by init");
    let login = BASE64_STANDARD.encode(format!("metrics:{password}"));
    let login = format!("Authorization: Basic {login}\r\n");
    wait_until("a scraper sees the topic", || scrape(&login).then_some(()));
    assert!(!scrape(""));
    let listeners = launches.each_ref().map(metrics::address).join(",");
    let options = ["--out", "-", "--metrics", &listeners, "--command-config", &admin];
    let bundle = ringlane(&[&["debug", "bundle"], &options[..]].concat());
    assert!(String::from_utf8_lossy(&bundle.stdout).contains(r#"topic=\"t\""#), "{bundle:?}");
    assert!(String::from_utf8_lossy(&bundle.stdout).contains(r#""acls": ["#), "{bundle:?}");

    let text = fs::read_to_string(&admin).expect("written by init");
    fs::write(&admin, text.replace("password=\"", "password=\"x")).expect("written");
    assert_fails(&create(), "uthentication");
}

#[test]
fn init_writes_private_files_and_overwrites_nothing() {
    let directory = Directory::new();
    let out = directory.path("out");
    let init = |nodes: &str| {
        ringlane(&["security", "init", "--out", &out.to_string_lossy(), "--nodes", nodes])
    };
    for (nodes, problem) in [
        ("0.0.0.0", "that clients connect to"),
        ("localhost:65535", "from 1 to 65533"),
        ("localhost:1,localhost:2", "at least 3 apart"),
        ("localhost,other.invalid", "loopback"),
    ] {
        assert_fails(&init(nodes), problem);
    }
    assert!(init("::1,[::1]:1").status.success());
    for name in ["", "ca.key", "admin.properties", "node-2", "node-2/node.pem"] {
        let mode = fs::metadata(out.join(name)).expect(name).permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
    let key = fs::read(out.join("ca.key")).expect("the key");
    assert_fails(&init("localhost"), "never overwritten");
    assert_eq!(fs::read(out.join("ca.key")).expect("the key"), key);
}

#[test]
fn a_check_refuses_what_would_stop_a_start_and_touches_no_data() {
    let directory = Directory::new();
    let data = format!("--set=log.dirs={}", directory.path("data").display());
    let any_port = "--set=listeners=PLAINTEXT://127.0.0.1:0";
    let check = |more: &[&str]| ringlane(&[&["start", "--check", &data, any_port], more].concat());
    let valid = check(&["--set=num.io.threads=8"]);
    assert!(valid.status.success(), "{}", String::from_utf8_lossy(&valid.stderr));
    assert_fails(&check(&["--set=log.retention.hours=72x"]), "72x");
    assert_fails(&check(&["--set=log.retention.hour=72"]), "unknown settings");
    let key_store = format!("--set=ssl.keystore.location={}", directory.path("absent").display());
    assert_fails(&check(&["--set=listeners=SSL://127.0.0.1:0", &key_store]), "absent");
    assert!(!directory.path("data").exists());
}
