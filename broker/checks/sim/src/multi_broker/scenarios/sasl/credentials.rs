//! Users and delegation tokens across failovers, restarts and lost disks.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

use super::session::{CLOSED, Session, checked};
use super::{connected, logged_in, secured, set_node_login};
use crate::client::decode;
use crate::member::{CLIENT_PORT, CONTROLLER_PORT, address};
use crate::multi_broker::Brokers;

/// The frames with which a node opens a connection that only stays open.
pub(super) const PROBE_HANDSHAKE: &[u8] = b"\0\0\0\x06\x7fR\x01\x05\xff\xff\
    \0\0\0\x11\xff\xff\xff\xff\0\x07\0\x08\x04\0\0\xff\xff\xff\xff\0\0";

const FAILOVER: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Token {
    id: String,
    hmac: Vec<u8>,
}

impl Token {
    pub(super) async fn create(
        session: &mut Session,
        owner: Option<&str>,
    ) -> Result<Self, ErrorCode> {
        let request = CreateDelegationTokenRequest {
            owner_principal_type: Some("User"),
            owner_principal_name: owner,
            ..Default::default()
        };
        let frame = session.call(&request).await?;
        let token = decode::<CreateDelegationTokenRequest>(&frame);
        checked(token.error_code, Self { id: token.token_id.into(), hmac: token.hmac.into() })
    }

    async fn renew(&self, session: &mut Session) -> ErrorCode {
        let request = RenewDelegationTokenRequest { hmac: &self.hmac, renew_period_ms: i64::MAX };
        decode::<RenewDelegationTokenRequest>(&session.call(&request).await.unwrap()).error_code
    }

    pub(super) async fn revoke(self, mut session: Session) -> ErrorCode {
        let request = ExpireDelegationTokenRequest { hmac: &self.hmac, expiry_time_period_ms: -1 };
        decode::<ExpireDelegationTokenRequest>(&session.call(&request).await.unwrap()).error_code
    }

    pub(super) async fn log_in(&self, session: &mut Session) -> Result<i64, ErrorCode> {
        session.log_in(&self.id, &STANDARD.encode(&self.hmac), true).await
    }
}

async fn visible_tokens(session: &mut Session) -> usize {
    let frame = session.call(&DescribeDelegationTokenRequest { owners: None }).await.unwrap();
    decode::<DescribeDelegationTokenRequest>(&frame).tokens.len()
}

fn accepts(brokers: &mut Brokers, node: i32, user: &'static str, password: &'static str) -> bool {
    connected(brokers, node, async move |mut s| s.log_in(user, password, false).await.is_ok())
}

fn accepts_token(brokers: &mut Brokers, node: i32, token: &Token) -> bool {
    let token = token.clone();
    connected(brokers, node, async move |mut session| token.log_in(&mut session).await.is_ok())
}

/// Each node is the victim once, so one of them is the active controller.
#[test]
fn changes_survive_a_failover_a_power_cut_and_a_lost_disk() {
    for victim in 1..=3 {
        let (mut brokers, survivor) = (secured(1, 3), victim % 3 + 1);
        brokers.start();
        let [kept, revoked] = logged_in(&mut brokers, victim, "node", async |mut session| {
            session.alter("app", Some("first")).await;
            [Token::create(&mut session, None).await, Token::create(&mut session, None).await]
                .map(Result::unwrap)
        });
        brokers.crash(victim, CrashKind::Process);
        brokers.simulation.run_for(FAILOVER);
        assert!(accepts(&mut brokers, survivor, "app", "first"));
        let token = revoked.clone();
        logged_in(&mut brokers, survivor, "node", async |mut session| {
            session.alter("app", Some("second")).await;
            session.alter("admin", None).await;
            assert_eq!(token.revoke(session).await, ErrorCode::NONE);
        });
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
        brokers.lose_disk(victim);
        brokers.start();
        for node in brokers.nodes() {
            assert!(accepts(&mut brokers, node, "app", "second"));
            assert!(!accepts(&mut brokers, node, "app", "first"));
            assert!(!accepts(&mut brokers, node, "admin", "first"), "an initial user came back");
            assert!(accepts_token(&mut brokers, node, &kept));
            assert!(!accepts_token(&mut brokers, node, &revoked));
        }
    }
}

#[test]
fn a_starting_broker_does_not_serve_a_user_deleted_in_its_absence() {
    let mut brokers = secured(2, 3);
    brokers.set(
        "ringlane.sasl.scram.initial.users=SCRAM-SHA-256=[name=admin,password=first],\
         SCRAM-SHA-256=[name=retired,password=first,node=true]",
    );
    brokers.start();
    brokers.stop([1]);
    brokers.simulation.run_for(FAILOVER);
    logged_in(&mut brokers, 2, "admin", async |mut session| {
        session.alter("retired", None).await;
        session.alter("admin", None).await;
    });
    brokers.stop([2, 3]);
    // A client port is open during a startup only where the settings list it for Raft.
    let (own, other) = (address(1, CLIENT_PORT), |node| address(node, CONTROLLER_PORT));
    brokers.set(&format!("controller.quorum.voters=1@{own},2@{},3@{}", other(2), other(3)));
    brokers.boot(1);
    brokers.settings.pop();
    brokers.simulation.run_for(FAILOVER);
    assert!(!accepts(&mut brokers, 1, "admin", "first"), "outdated metadata let a user in");
    // The settings still list this node's user, so it gets in until the metadata is current.
    let [mut deleted, mut valid] =
        ["retired", "node"].map(|user| logged_in(&mut brokers, 1, user, async |session| session));
    let [mut deleted_link, mut valid_link] = ["retired", "node"].map(|user| {
        logged_in(&mut brokers, 1, user, async |session| {
            session.write(PROBE_HANDSHAKE.to_vec()).await;
            session
        })
    });
    brokers.start();
    connected(&mut brokers, 1, async move |_| {
        assert_eq!((deleted.metadata().await, valid.metadata().await), (Err(CLOSED), Ok(())));
        assert!(deleted_link.closes_within(FAILOVER).await);
        assert!(!valid_link.closes_within(FAILOVER).await);
    });
}

#[test]
fn nodes_change_to_another_user_by_rolling_restarts() {
    let mut brokers = secured(3, 3);
    brokers.start();
    logged_in(&mut brokers, 1, "admin", async |mut s| s.alter("next", Some("second")).await);
    set_node_login(&mut brokers, "next", "second");
    brokers.set(
        "ringlane.sasl.scram.initial.users=SCRAM-SHA-256=[name=node,password=first,node=true]",
    );
    for node in brokers.nodes() {
        brokers.stop([node]);
        brokers.start();
    }
    logged_in(&mut brokers, 1, "admin", async |mut session| session.alter("node", None).await);
    assert!(!accepts(&mut brokers, 1, "node", "first"));
}

#[test]
fn an_administrator_revokes_the_token_of_another_user() {
    let mut brokers = secured(4, 1);
    brokers.set("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    brokers.set("super.users=User:node");
    brokers.start();
    logged_in(&mut brokers, 1, "admin", async |mut owner| {
        let token = Token::create(&mut owner, None).await.unwrap();
        let (mut administrator, mut stranger) = (owner.another().await, owner.another().await);
        administrator.log_in("node", "first", false).await.unwrap();
        administrator.alter("app", Some("first")).await;
        stranger.log_in("app", "first", false).await.unwrap();
        let mismatch = ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH;
        assert_eq!(token.clone().revoke(stranger).await, mismatch);
        assert_eq!(token.renew(&mut administrator).await, mismatch);
        assert_eq!(token.revoke(administrator).await, ErrorCode::NONE);
        assert_eq!(visible_tokens(&mut owner).await, 0);
    });
}

#[test]
fn a_token_is_bound_to_its_owner_and_its_lifetime() {
    let mut brokers = secured(4, 1);
    for setting in
        ["expiry.time.ms=20000", "max.lifetime.ms=30000", "expiry.check.interval.ms=50000"]
    {
        brokers.set(&format!("delegation.token.{setting}"));
    }
    brokers.set("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    brokers.set("super.users=User:node");
    brokers.start();
    logged_in(&mut brokers, 1, "node", async |mut owner| {
        let token = Token::create(&mut owner, None).await.unwrap();
        let (mut stranger, mut worker) = (owner.another().await, owner.another().await);
        stranger.log_in("admin", "first", false).await.unwrap();
        assert_eq!((visible_tokens(&mut owner).await, visible_tokens(&mut stranger).await), (1, 0));
        assert_eq!(token.renew(&mut stranger).await, ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        let forged = Token::create(&mut stranger, Some("node")).await.err();
        assert_eq!(forged, Some(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED));
        assert!(matches!(token.log_in(&mut worker).await, Ok(19_000..=20_000)));
        assert_eq!(token.renew(&mut worker).await, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);

        owner.reactor.sleep(Duration::from_secs(15)).await;
        assert_eq!(token.renew(&mut owner).await, ErrorCode::NONE);
        assert!(matches!(token.log_in(&mut worker).await, Ok(14_000..=15_000)));
        owner.reactor.sleep(Duration::from_secs(16)).await;
        assert_eq!(token.log_in(&mut worker).await, Err(ErrorCode::SASL_AUTHENTICATION_FAILED));
        assert_eq!(token.renew(&mut owner).await, ErrorCode::DELEGATION_TOKEN_EXPIRED);
        owner.reactor.sleep(Duration::from_secs(25)).await;
        assert_eq!(token.renew(&mut owner).await, ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
    });
}
