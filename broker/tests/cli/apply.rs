//! `ringlane apply` and `ringlane export`, against a broker with logins and ACLs.

use std::fs;

use crate::support::broker::{Broker, Directory};
use crate::support::command::{Ended, command, end};

const FILES: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata: {name: shop-orders, labels: {strimzi.io/cluster: east}}
spec:
  partitions: 2
  config: {retention.ms: 7200000, cleanup.policy: [compact, delete]}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: shop-app}
spec:
  authentication: {type: scram-sha-512}
  authorization:
    type: simple
    acls:
      - resource: {type: topic, name: shop-, patternType: prefix}
        operations: [Describe, Write]
  quotas: {producerByteRate: 1048576}
";

fn login(user: &str, password: &str) -> String {
    format!(
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{user}\" password=\"{password}\";"
    )
}

struct Secured {
    broker: Broker,
    directory: Directory,
}

impl Secured {
    fn start() -> Self {
        let broker = Broker::start(&[
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
            &login("node", "one"),
            "ringlane.sasl.scram.initial.users=SCRAM-SHA-512=[name=shop-admin,password=two]",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:shop-admin",
        ]);
        Self { broker, directory: Directory::new() }
    }

    fn run_as(&self, login: &str, line: &str, input: &[u8], password: Option<&str>) -> Ended {
        let file = self.directory.path("client.properties");
        let protocol = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512";
        fs::write(&file, format!("{protocol}\n{login}\n")).expect("a file");
        let mut command = command(&self.broker, &Vec::from_iter(line.split(' ')));
        command.arg("--command-config").arg(file);
        command.envs(password.map(|password| ("RINGLANE_PASSWORD_SHOP_APP", password)));
        end(command, input)
    }

    /// Returns the output, after checking the exit code.
    #[track_caller]
    fn admin(&self, code: i32, line: &str, input: &str, password: Option<&str>) -> String {
        let ended = self.run_as(&login("shop-admin", "two"), line, input.as_bytes(), password);
        let text = String::from_utf8_lossy(&ended.stdout).into_owned() + &ended.stderr;
        assert_eq!(ended.code, Some(code), "{line}: {text}");
        text
    }

    /// Returns the files and the notes.
    fn export(&self, line: &str) -> (String, String) {
        let ended = self.run_as(&login("shop-admin", "two"), line, b"", None);
        assert_eq!(ended.code, Some(0), "{line}: {}", ended.stderr);
        (String::from_utf8(ended.stdout).expect("text"), ended.stderr)
    }

    fn may_list(&self, password: &str) -> bool {
        let listed = self.run_as(&login("shop-app", password), "topic list", b"", None);
        String::from_utf8_lossy(&listed.stdout).contains("shop-orders")
    }
}

#[test]
fn files_become_the_cluster_and_its_export_matches_it() {
    let it = Secured::start();
    assert!(it.admin(1, "apply -f -", FILES, None).contains("RINGLANE_PASSWORD_SHOP_APP"));
    assert!(it.admin(3, "apply -f - --dry-run", FILES, Some("first")).contains("5 changes"));
    let invalid = FILES.replace("7200000", "-2");
    assert!(it.admin(1, "apply -f -", &invalid, Some("first")).contains("nothing was changed"));
    assert!(!it.admin(0, "export", "", None).contains("shop-app"));

    it.admin(0, "apply -f -", FILES, Some("first"));
    assert!(it.may_list("first"));
    for password in [None, Some("first")] {
        assert_eq!(
            it.admin(0, "apply -f - --dry-run", FILES, password),
            "the cluster matches the files\n"
        );
    }
    for export in ["export", "export --json"] {
        it.admin(0, "apply -f - --dry-run --prune s", &it.export(export).0, None);
    }

    fs::create_dir_all(it.directory.path("secrets/shop-app")).expect("a folder");
    fs::write(it.directory.path("secrets/shop-app/password"), "second\n").expect("a file");
    let changed =
        FILES.replace("partitions: 2", "partitions: 3").replace("retention.ms: 7200000,", "");
    let line = format!("apply -f - --secrets {}", it.directory.path("secrets").display());
    let plan = it.admin(0, &line, &changed, None);
    assert!(plan.contains("retention.ms: 7200000 -> unset") && plan.contains("password"), "{plan}");
    assert!(it.may_list("second") && !it.may_list("first"));
    it.admin(0, &format!("{line} --dry-run"), &changed, None);
    assert!(it.admin(1, "apply -f -", FILES, None).contains("cannot have fewer"));
}

#[test]
fn only_a_prune_deletes_and_never_a_super_user_or_the_login_of_the_nodes() {
    let it = Secured::start();
    it.admin(0, "topic create shop-old other", "", None);
    it.admin(0, "user create shop-old", "", None);
    let windows = format!("\u{feff}{}", FILES.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::create_dir_all(it.directory.path("git/team")).expect("a folder");
    fs::write(it.directory.path("git/team/shop.yaml"), utf16).expect("a file");
    let apply = format!("apply -f {}", it.directory.path("git").display());
    assert!(!it.admin(0, &apply, "", Some("first")).contains("shop-old"));
    let spared = it.admin(0, &format!("{apply} --prune shop-"), "", None);
    for name in ["the topic shop-old stays", "the user shop-old stays", "shop-admin stays"] {
        assert!(spared.contains(name) && !spared.contains("matches"), "{spared}");
    }
    it.admin(0, &format!("{apply} --prune shop- --prune-unmanaged"), "", None);
    let left = it.admin(0, "topic list", "", None) + &it.admin(0, "user list", "", None);
    assert!(!left.contains("shop-old") && left.contains("other") && left.contains("shop-admin"));
    for line in [&format!("{apply} --prune node --prune-unmanaged"), "user delete node"] {
        assert!(it.admin(1, line, "", None).contains("log in to each other as this user"));
    }
}

fn topics(names: &[&str]) -> String {
    let head = "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic";
    names
        .iter()
        .map(|name| format!("{head}\nmetadata: {{name: {name}}}\n"))
        .collect::<Vec<_>>()
        .concat()
}

#[test]
fn a_prune_deletes_only_the_topics_that_were_applied() {
    let it = Secured::start();
    it.admin(0, "topic create s-adopted s-app", "", None);
    let all = ["s-kept", "s-adopted", "s-created", "s-recreated", "s-newer"];
    it.admin(0, "apply -f -", &topics(&all), None);
    it.admin(0, "topic delete s-recreated", "", None);
    it.admin(0, "topic create s-recreated", "", None);
    it.admin(0, "apply -f - --prune s- --rollback", &topics(&all[..3]), None);
    let plan = it.admin(0, "apply -f - --prune s-", &topics(&all[..1]), None);
    let left = it.admin(0, "topic list", "", None);
    for (name, stays) in [
        ("s-adopted", false),
        ("s-created", false),
        ("s-app", true),
        ("s-recreated", true),
        ("s-newer", true),
    ] {
        assert!(left.contains(name) == stays && plan.contains(name), "{name}: {plan}");
    }
}

#[test]
fn a_user_who_may_not_delete_a_topic_cannot_hand_it_to_a_prune() {
    let it = Secured::start();
    let files = FILES.replace("Write]", "DescribeConfigs]");
    it.admin(0, "apply -f -", &files, Some("first"));
    it.admin(0, "topic create shop-other", "", None);
    let claim = topics(&["shop-other"]);
    let ended =
        it.run_as(&login("shop-app", "first"), "apply -f - --prune x", claim.as_bytes(), None);
    assert!(ended.code == Some(0) && ended.stderr.contains("cannot record"), "{}", ended.stderr);
    assert!(it.admin(0, "apply -f - --prune shop-o", &files, None).contains("shop-other stays"));
}

#[test]
fn a_kustomization_is_refused_unless_it_only_lists_the_files() {
    let it = Secured::start();
    let write = |name: &str, text: &str| {
        let path = it.directory.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, text).expect("a file");
    };
    let apply = |code, name| {
        it.admin(code, &format!("apply -f {}", it.directory.path(name).display()), "", None)
    };
    write("base/topics.yaml", &topics(&["a"]));
    write("base/kustomization.yaml", "resources: [topics.yaml]\nnamespace: kafka");
    write("prod/more.yaml", &topics(&["b"]));
    apply(0, "base");
    assert_eq!(apply(0, "base"), "the cluster matches the files\n");
    write("base/more.tpl", &topics(&["b"]));
    assert!(apply(0, "base").contains("no changes; see the note"));
    let prune = format!("apply --prune b -f {}", it.directory.path("base").display());
    assert!(it.admin(1, &prune, "", None).contains("more.tpl"));
    for (kustomization, problem) in [
        ("patches: [{path: more.yaml}]", "has patches"),
        ("resources: [more.yaml]\nnamePrefix: prod-", "has namePrefix"),
        ("resources: [../base, more.yaml]", "lists ../base"),
        ("resources: []", "leaves out"),
    ] {
        write("prod/kustomization.yaml", kustomization);
        let error = apply(1, "prod");
        assert!(error.contains(problem) && error.contains("kubectl kustomize"), "{error}");
    }
}

#[test]
fn an_export_names_what_it_leaves_out() {
    let it = Secured::start();
    for line in [
        "topic create _schemas",
        "topic create moved --config leader.replication.throttled.replicas=*",
        "consume moved -g readers -e",
        "user create old --mechanism SCRAM-SHA-256",
        "quota set producer_byte_rate=1000 --client-id batch",
        "quota set producer_byte_rate=1000 --default-user",
        "quota set producer_byte_rate=1000 --user old --client-id night",
        "quota set producer_byte_rate=1000 --user exported",
        "quota set connection_creation_rate=10 --ip 192.0.2.1",
        "broker config --set ringlane.commit=quorum",
        "group config readers --set consumer.session.timeout.ms=50000",
        "client-metrics set everything --metrics *",
    ] {
        it.admin(0, line, "", None);
    }
    let notes = it.export("export").1;
    for expected in [
        "the internal topics __consumer_offsets",
        "the schemas of _schemas",
        "leader.replication.throttled.replicas on moved",
        "the passwords of node, shop-admin",
        "the SCRAM-SHA-256 logins of old",
        "client-id batch",
        "user <default>",
        "client-id night",
        "ip 192.0.2.1",
        "all brokers (ringlane.commit)",
        "the group settings of readers",
        "the client metrics settings of everything",
    ] {
        assert!(notes.contains(expected), "{expected}: {notes}");
    }
    assert!(!notes.contains("exported") && !notes.contains("cannot be listed"), "{notes}");
    assert_eq!(it.export("export --only topics --prefix shop").1, "");
}

#[test]
fn a_rule_that_cannot_match_is_refused_by_every_command() {
    let cluster = Secured::start();
    cluster.admin(0, "topic create t --partitions 1", "", None);
    // A tab stands for a space, which would end the argument.
    for (code, line, cause) in [
        (1, "user create User:alice", "remove that prefix"),
        (1, "user create alice\t", "ends with a space"),
        (1, "quota set producer_byte_rate=1 --user User:alice", "remove that prefix"),
        (1, "quota set producer_byte_rate=1 --user *", "no wildcard"),
        (1, "quota set producer_byte_rate=1 --client-id app\t", "ends with a space"),
        (1, "webhook create hook --topic t --user alice\t", "ends with a space"),
        (2, "acl deny alice\t --operation read --topic t", "ends with a space"),
        (2, "acl deny User:User:alice --operation read --topic t", "remove that prefix"),
        (2, "token create --renewer alice\t", "ends with a space"),
    ] {
        let said = cluster.admin(code, line, "", None);
        assert!(said.contains(cause), "{line}: {said}");
    }
    cluster.admin(0, "quota unset producer_byte_rate --user User:alice", "", None);
    let user = "{apiVersion: kafka.strimzi.io/v1, kind: KafkaUser, metadata: {name: a}, spec: {
        authorization: {type: simple, acls: [
          {resource: {type: topic, name: t}, operations: [Read], host: localhost}]}}}";
    let said = cluster.admin(1, "apply --file -", user, None);
    assert!(said.contains("a host name would match nobody"), "{said}");
}

#[test]
fn a_password_in_its_period_of_grace_becomes_the_current_one_again() {
    let it = Secured::start();
    it.admin(0, "apply -f -", FILES, Some("first"));
    it.admin(0, "user set-password shop-app --password second --keep-old 1h", "", None);
    it.admin(0, "apply -f -", FILES, Some("first"));
    assert!(it.may_list("first") && !it.may_list("second"));
}

#[test]
fn a_team_can_neither_change_the_rules_nor_see_or_close_connections() {
    let secured = Secured::start();
    secured.admin(0, "apply -f -", FILES, Some("three"));
    secured.admin(0, "topic create hidden", "", None);
    let team = |line| secured.run_as(&login("shop-app", "three"), line, b"", None);
    for line in [
        "rule set shop- --max partitions=9",
        "rule list",
        "rule usage",
        "rule violations",
        "connection list",
        "connection close --user shop-admin",
    ] {
        let ended = team(line);
        assert!(ended.code == Some(1) && ended.stderr.contains("permission"), "{}", ended.stderr);
    }
    let topics = String::from_utf8(team("topic list").stdout).expect("text");
    assert!(topics.contains("0 B") && !topics.contains("hidden"), "{topics}");
}
