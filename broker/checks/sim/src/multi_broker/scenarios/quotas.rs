//! Quotas by IP address and by the user who logged in.

use ringlane_reactor::sim::Options;
use ringlane_transport::SecurityProtocol::SaslPlaintext;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::AlterClientQuotasRequest;
use ringlane_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};

use crate::client::{TopicSpec, decode};
use crate::multi_broker::Brokers;
use crate::multi_broker::secured::Security;

/// An entity type, and a quota that it can have.
type Quota = (&'static str, &'static str);
const IP: Quota = ("ip", "connection_creation_rate");
const USER: Quota = ("user", "controller_mutation_rate");

pub(super) fn limit(
    brokers: &mut Brokers,
    (entity_type, key): Quota,
    entity_name: Option<&'static str>,
    value: Option<f64>,
) {
    let (value, remove) = (value.unwrap_or(0.0), value.is_none());
    let ops = vec![OpData { key, value, remove }];
    let entity = vec![EntityData { entity_type, entity_name }];
    let entries = vec![EntryData { entity, ops }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let frame = brokers.client(async move |mut client| client.ask(&request).await).unwrap();
    let response = decode::<AlterClientQuotasRequest<'_>>(&frame);
    assert_eq!(response.entries[0].error_code, ErrorCode::NONE);
}

/// Returns how many connections in a row are served, up to 40.
fn burst(brokers: &mut Brokers) -> usize {
    let is_served = |_: &i32| brokers.client(async |mut client| client.brokers().await.is_some());
    (0..40).take_while(is_served).count()
}

#[test]
fn the_rate_of_an_address_overrides_the_default() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    limit(&mut brokers, IP, Some("10.0.2.1"), Some(100.0));
    limit(&mut brokers, IP, None, Some(1.0));
    assert_eq!(burst(&mut brokers), 40);
    limit(&mut brokers, IP, Some("10.0.2.1"), None);
    brokers.stop([1]);
    brokers.start();
    // The rate is averaged over 10 s.
    assert_eq!(burst(&mut brokers), 10);
}

#[test]
fn a_user_quota_follows_the_login() {
    let security = Security {
        brokers: SaslPlaintext,
        controllers: SaslPlaintext,
        mechanism: "PLAIN",
        tls_version: "TLSv1.3",
        has_authorizer: false,
    };
    for (user, is_limited) in [("ANONYMOUS", false), ("client", true)] {
        let mut brokers = Brokers::new(Options::seed(0), 1);
        security.apply(&mut brokers);
        brokers.start();
        limit(&mut brokers, USER, Some(user), Some(1.0));
        let second = brokers.client(async |mut client| {
            client.create_topic(&TopicSpec::durable("many", 13)).await.unwrap();
            client.create_topic(&TopicSpec::durable("more", 1)).await
        });
        let expected = is_limited.then_some(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        assert_eq!(second.err().and_then(|failure| failure.code()), expected);
    }
}
