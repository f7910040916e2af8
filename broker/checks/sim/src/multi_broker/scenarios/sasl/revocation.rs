//! A login ends with its credential, on every broker and in every HTTP service.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use ringlane_client::users::Dependents;
use ringlane_client::webhooks::{CreateEndpoint, ListEndpoints, Secret};
use ringlane_client::{Admin, Client, ClientConfig, NewTopic, ScramUsers, manage};
use ringlane_reactor::Reactor;
use ringlane_sasl::scram::Hash;
use ringlane_transport::Dialer;
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::credentials::{PROBE_HANDSHAKE, Token};
use super::secured;
use super::session::Session;
use crate::member::{CLIENT_PORT, CONTROLLER_PORT, address};
use crate::multi_broker::Brokers;
use crate::multi_broker::browser::{self, Browser};

const SECOND: Duration = Duration::from_secs(1);
const BOTH: [(Hash, u16); 2] = [(Hash::Sha256, 4096), (Hash::Sha512, 4096)];

pub(super) async fn client_of(reactor: &Reactor, user: &str, password: &str) -> Client {
    let config = ClientConfig::new([address(1, CLIENT_PORT).to_string()]);
    let dialer = Dialer::default().with_password(Some(Hash::Sha256), user, password);
    Client::connect_with(reactor, config, dialer).await.expect("a valid password")
}

/// Runs `steps` as the administrator on broker 1, after creating `app` with the password `first`.
pub(super) fn with_app(brokers: &mut Brokers, steps: impl AsyncFnOnce(&Client) + 'static) {
    brokers.simulation.block_on(brokers.story, move |reactor| async move {
        let admin = client_of(&reactor, "admin", "first").await;
        ScramUsers::new(&admin).set("app", &BOTH, "first", drop).await.unwrap();
        steps(&admin).await;
    });
}

fn started(count: i32) -> Brokers {
    let mut brokers = secured(5, count);
    brokers.start();
    brokers
}

async fn connect(admin: &Client, node: i32) -> Session {
    // Another broker applies the last change a moment later.
    admin.reactor().sleep(SECOND).await;
    Session::open(admin.reactor(), address(node, CLIENT_PORT)).await
}

async fn log_in(admin: &Client, node: i32, password: &str) -> Result<Session, ErrorCode> {
    let mut session = connect(admin, node).await;
    session.log_in("app", password, false).await.map(|_| session)
}

#[test]
fn a_new_password_closes_connections_and_the_same_one_does_not() {
    with_app(&mut started(3), async |admin| {
        let (users, mut sessions) = (ScramUsers::new(admin), Vec::new());
        for node in 1..=3 {
            sessions.push(log_in(admin, node, "first").await.unwrap());
        }
        for (password, closes) in [("first", false), ("second", true)] {
            users.set("app", &BOTH, password, drop).await.unwrap();
            for session in &mut sessions {
                assert_eq!(session.closes_within(SECOND).await, closes, "{password}");
            }
        }
    });
}

#[test]
fn an_old_password_lasts_for_its_grace_also_after_a_restart() {
    let mut brokers = started(1);
    with_app(&mut brokers, async |admin| {
        let (users, mut old) = (ScramUsers::new(admin), log_in(admin, 1, "first").await.unwrap());
        users.rotate("app", None, "second", 50_000).await.unwrap();
        // As an operator does at each reconcile.
        users.set("app", &BOTH, "second", drop).await.unwrap();
        assert!(!old.closes_within(SECOND).await);
    });
    brokers.stop([1]);
    brokers.start();
    brokers.simulation.block_on(brokers.story, |reactor| async move {
        let admin = &client_of(&reactor, "admin", "first").await;
        let mut old = log_in(admin, 1, "first").await.unwrap();
        let mut new = log_in(admin, 1, "second").await.unwrap();
        assert!(!old.closes_within(SECOND * 10).await && old.closes_within(SECOND * 40).await);
        assert!(log_in(admin, 1, "first").await.is_err());
        ScramUsers::new(admin).rotate("app", None, "third", 3_600_000).await.unwrap();
        assert!(!new.closes_within(SECOND).await);
        ScramUsers::new(admin).rotate("app", None, "third", 0).await.unwrap();
        assert!(new.closes_within(SECOND).await);
    });
}

#[test]
fn tokens_and_endpoints_go_with_the_last_credential() {
    with_app(&mut started(3), async |admin| {
        Admin::new(admin).create_topic(&NewTopic::new("t", 1)).await.unwrap();
        for user in ["app", "other"] {
            let mut create = CreateEndpoint::default();
            (create.name, create.topic) = (user.into(), "t".into());
            (create.principal, create.secret) = (format!("User:{user}"), Secret("s".repeat(16)));
            manage::call(admin, &create).await.unwrap();
        }
        let (mut app, mut jobs) = (log_in(admin, 2, "first").await.unwrap(), Vec::new());
        for owner in [None, None, Some("admin")] {
            let token = Token::create(&mut app, owner).await.unwrap();
            let mut job = connect(admin, 3).await;
            token.log_in(&mut job).await.unwrap();
            jobs.push((token, job));
        }
        let (token, mut job) = jobs.remove(0);
        assert_eq!(token.revoke(log_in(admin, 1, "first").await.unwrap()).await, ErrorCode::NONE);
        assert!(job.closes_within(SECOND).await);

        let users = ScramUsers::new(admin);
        assert_eq!(users.delete("app", Some(Hash::Sha512)).await.unwrap(), Dependents::default());
        assert!(!app.closes_within(SECOND).await && !jobs[0].1.closes_within(SECOND).await);
        let revoked = users.delete("app", None).await.unwrap();
        assert_eq!(revoked, Dependents { tokens: 2, endpoints: vec!["app".into()] });
        assert!(app.closes_within(SECOND).await);
        for (token, mut job) in jobs {
            assert!(job.closes_within(SECOND).await);
            assert!(token.log_in(&mut connect(admin, 3).await).await.is_err());
        }
        let left = manage::call(admin, &ListEndpoints::default()).await.unwrap();
        assert_eq!(Vec::from_iter(left.into_iter().map(|it| it.name)), ["other"]);
    });
}

#[test]
fn no_token_survives_a_concurrent_deletion_of_its_user() {
    with_app(&mut started(3), async |admin| {
        let (users, reactor) = (ScramUsers::new(admin), admin.reactor());
        let mut creators = Vec::new();
        for node in [1, 2, 3].repeat(3) {
            creators.push(log_in(admin, node, "first").await.unwrap());
        }
        let creators = Vec::from_iter(creators.into_iter().map(|mut session| {
            let create = async move { while Token::create(&mut session, None).await.is_ok() {} };
            reactor.spawn(ringlane_reactor::Queue::Client, create)
        }));
        users.delete("app", None).await.unwrap();
        for creator in creators {
            creator.await;
        }
        let call = ringlane_client::users::DescribeUser { user: "app".into() };
        assert_eq!(manage::call(admin, &call).await.unwrap().dependents.tokens, 0);
    });
}

#[test]
fn users_get_the_response_to_their_own_change_and_deletion() {
    with_app(&mut started(1), async |admin| {
        let own = ScramUsers::new(&client_of(admin.reactor(), "app", "first").await);
        own.set("app", &BOTH, "second", drop).await.unwrap();
        admin.reactor().sleep(SECOND).await;
        assert_eq!(
            own.list().await.unwrap_err().code(),
            Some(ErrorCode::SASL_AUTHENTICATION_FAILED)
        );
        let own = ScramUsers::new(&client_of(admin.reactor(), "app", "second").await);
        own.delete("app", None).await.unwrap();
    });
}

#[test]
fn a_new_password_spares_only_the_links_of_the_user_that_the_settings_give_to_nodes() {
    with_app(&mut started(3), async |admin| {
        for (user, closes) in [("app", true), ("node", false)] {
            let mut link = Session::open(admin.reactor(), address(1, CONTROLLER_PORT)).await;
            admin.reactor().sleep(SECOND).await;
            link.log_in(user, "first", false).await.unwrap();
            link.write(PROBE_HANDSHAKE.to_vec()).await;
            assert!(!link.closes_within(SECOND).await);
            ScramUsers::new(admin).set(user, &BOTH, "second", drop).await.unwrap();
            assert_eq!(link.closes_within(SECOND).await, closes, "{user}");
        }
    });
}

pub(super) fn browser_of(reactor: &Reactor, port: u16, login: &str) -> Browser {
    let mut browser = Browser::new(reactor, format!("http://10.0.0.1:{port}"));
    browser.headers.insert("authorization", format!("Basic {}", BASE64_STANDARD.encode(login)));
    browser
}

#[test]
fn the_http_services_forget_a_password_at_once() {
    let mut brokers = secured(5, 1);
    browser::enable(&mut brokers);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.set("ringlane.registry.listener=0.0.0.0:8081");
    brokers.start();
    with_app(&mut brokers, async |admin| {
        let (users, reactor) = (ScramUsers::new(admin), admin.reactor());
        let pages = [(8081, "/subjects"), (8082, "/topics"), (9480, "/api/topics")];
        // Each keeps its connection, and so its shard.
        let open = |login| pages.map(|(port, path)| (browser_of(reactor, port, login), path));
        let expect = async |browsers: &[(Browser, &str)], status| {
            for (browser, path) in browsers {
                assert_eq!(browser.get(path).await.0, status, "{path}");
            }
        };
        let (old, new) = (open("app:first"), open("app:second"));
        expect(&old, 200).await;
        users.rotate("app", None, "second", 10_000).await.unwrap();
        expect(&old, 200).await;
        reactor.sleep(SECOND * 10).await;
        expect(&old, 401).await;
        expect(&new, 200).await;
        users.delete("app", None).await.unwrap();
        expect(&new, 401).await;
    });
}

#[test]
fn a_rest_consumer_instance_leaves_its_group_with_its_user() {
    let mut brokers = secured(5, 1);
    brokers.set("ringlane.rest.listener=0.0.0.0:8082");
    brokers.set("group.initial.rebalance.delay.ms=0");
    brokers.start();
    with_app(&mut brokers, async |admin| {
        Admin::new(admin).create_topic(&NewTopic::new("t", 1)).await.unwrap();
        let (users, reactor) = (ScramUsers::new(admin), admin.reactor());
        let app = browser_of(reactor, 8082, "app:first");
        let instance = "/consumers/g/instances/i";
        assert_eq!(app.call("POST", "/consumers/g", &json!({ "name": "i" })).await.0, 200);
        let subscription = format!("{instance}/subscription");
        assert_eq!(app.call("POST", &subscription, &json!({ "topics": ["t"] })).await.0, 204);
        assert_eq!(app.get(&format!("{instance}/records")).await.0, 200);
        users.delete("app", None).await.unwrap();
        reactor.sleep(SECOND * 10).await;
        users.set("app", &BOTH, "first", drop).await.unwrap();
        assert_eq!(app.get(&subscription).await.0, 404);
    });
}
