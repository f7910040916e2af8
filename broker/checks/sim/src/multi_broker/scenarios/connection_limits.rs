//! Connection limits hold for clients, and never keep a node out.

mod proxies;

use std::time::Duration;

use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_transport::SecurityProtocol::{SaslPlaintext, SaslSsl};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::IncrementalAlterConfigsRequest;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};

use super::{create, put};
use crate::client::{Client, decode};
use crate::multi_broker::browser::{self, Browser};
use crate::multi_broker::secured::Security;
use crate::multi_broker::{Brokers, address, network};

const BROKER: i8 = 4;

/// Opens up to `count` connections to broker 1, and returns those that are served.
async fn crowd(reactor: &Reactor, count: usize) -> Vec<Client> {
    let mut served = Vec::new();
    for _ in 0..count {
        let mut client = Client::new(reactor, address(1, 9092));
        if client.brokers().await.is_some() {
            served.push(client);
        }
    }
    served
}

async fn set(client: &mut Client, name: &str, value: &str) {
    let configs = vec![AlterableConfig { name, config_operation: 0, value: Some(value) }];
    let resources =
        vec![AlterConfigsResource { resource_type: BROKER, resource_name: "", configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let frame = client.ask(&request).await.unwrap();
    let response = decode::<IncrementalAlterConfigsRequest<'_>>(&frame);
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
}

fn secure(brokers: &mut Brokers, protocol: ringlane_transport::SecurityProtocol) {
    let (mechanism, tls_version) = ("PLAIN", "TLSv1.3");
    let (has_authorizer, controllers) = (true, protocol);
    Security { brokers: protocol, controllers, mechanism, tls_version, has_authorizer }
        .apply(brokers);
}

#[test]
fn a_broker_returns_although_clients_may_open_no_connection_from_its_address() {
    for (protocol, uses_names) in [(None, false), (None, true), (Some(SaslSsl), false)] {
        let mut brokers = Brokers::new(Options::seed(0), 3);
        if uses_names {
            network::use_names(&mut brokers);
        }
        protocol.into_iter().for_each(|protocol| secure(&mut brokers, protocol));
        brokers.start();
        create(&mut brokers, 3);
        brokers.client(async |mut client| {
            set(&mut client, "max.connections.per.ip.overrides", "10.0.2.1:100").await;
            set(&mut client, "max.connections.per.ip", "0").await;
        });
        brokers.crash(3, CrashKind::Process);
        brokers.wait_without(3);
        brokers.start();
        brokers.wait_in_sync();
        assert_eq!(put(&mut brokers, "a"), 0);
    }
}

#[test]
fn a_broker_returns_although_clients_have_used_up_max_connections() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.set("max.connections=5");
    brokers.start();
    create(&mut brokers, 3);
    brokers.stop([2, 3]);
    let idle = brokers.client(async |client| crowd(client.reactor(), 8).await);
    assert_eq!(idle.len(), 5);
    brokers.start();
    brokers.client_of(2, async |mut client| {
        let deadline = client.reactor().now() + Duration::from_secs(60);
        while !client.partitions().await.is_ok_and(|all| all[0].is_whole()) {
            assert!(client.reactor().now() < deadline, "the replicas are not in sync");
            client.back_off().await;
        }
    });
}

#[test]
fn a_limit_that_is_set_later_counts_the_clients_that_are_connected() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.set_shards(1, 4);
    brokers.start();
    brokers.client(async |client| {
        let reactor = client.reactor();
        let mut first = crowd(reactor, 6).await;
        set(&mut first[0], "listener.name.plaintext.max.connections", "8").await;
        let second = crowd(reactor, 5).await;
        assert_eq!(second.len(), 2);
        first.truncate(3);
        reactor.sleep(Duration::from_millis(100)).await;
        assert_eq!(crowd(reactor, 5).await.len(), 3);
    });
}

#[test]
fn a_creation_rate_delays_connections_and_refuses_none() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.set("max.connection.creation.rate=2");
    brokers.start();
    brokers.client(async |client| {
        let (reactor, began) = (client.reactor(), client.reactor().now());
        assert_eq!(crowd(reactor, 30).await.len(), 30);
        assert_eq!((reactor.now() - began + Duration::from_millis(500)).as_secs(), 5);
    });
}

#[test]
fn http_callers_count_by_their_own_address() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    browser::enable(&mut brokers);
    secure(&mut brokers, SaslPlaintext);
    brokers.set("max.connections.per.ip=0");
    brokers.set("max.connections.per.ip.overrides=10.0.2.1:2");
    brokers.start();
    let statuses = brokers.client(async |client| {
        let (mut browsers, mut statuses) = (Vec::new(), Vec::new());
        let credentials = serde_json::json!({ "user": "client", "password": "tulip" });
        for _ in 0..3 {
            let browser = Browser::new(client.reactor(), "http://10.0.0.1:9480/api/".into());
            statuses.push(browser.call("POST", "session", &credentials).await.0);
            browsers.push(browser);
        }
        statuses
    });
    assert_eq!(statuses, [200, 200, 0]);
}
