//! A broker that sends its clients away still responds to the first request of a connection.
//! franz-go takes a close before that for a wrong SASL setting, and fails its buffered records.

use std::io::ErrorKind;
use std::time::Duration;

use ringlane_wire::messages::{ApiVersionsRequest, MetadataRequest};

use super::{SEEDS, create};
use crate::client::Connection;
use crate::multi_broker::Brokers;

fn handshake() -> ApiVersionsRequest<'static> {
    let (client_software_name, client_software_version) = ("kgo", "1.19.5");
    ApiVersionsRequest { client_software_name, client_software_version, ..Default::default() }
}

#[test]
fn a_broker_that_is_cut_off_spares_a_connection_in_its_handshake() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        brokers.isolate(2);
        let address = brokers.member(2).address;
        brokers.client(async move |client| {
            let mut new = Connection::open(client.reactor(), address).await.unwrap();
            new.call(&handshake()).await.unwrap();
            let mut old = Connection::open(client.reactor(), address).await.unwrap();
            old.call(&MetadataRequest::default()).await.unwrap();
            assert!(old.ends().await);
            new.call(&MetadataRequest::default()).await.expect("the first lookup is answered");
            new.call(&MetadataRequest::default()).await.expect_err("the second one is not");
        });
    }
}

#[test]
fn a_shutdown_waits_for_a_connection_in_its_handshake() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let (host, address) = (brokers.member(2).host, brokers.member(2).address);
        brokers.simulation.stop(host);
        brokers.client(async move |client| {
            while let Ok(mut new) = Connection::open(client.reactor(), address).await {
                // The listener has closed before it accepted this one. Clients retry a reset.
                if let Err(error) = new.call(&handshake()).await {
                    return assert_eq!(error.kind(), ErrorKind::ConnectionReset);
                }
                let round_trip = Duration::from_millis(300);
                client.reactor().sleep(round_trip).await;
                new.call(&MetadataRequest::default()).await.expect("it is answered");
            }
        });
        assert!(brokers.simulation.run_until(|it| !it.is_running(host), Duration::from_secs(1)));
    }
}
