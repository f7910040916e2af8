//! A slow client logs in, and connections that never do keep nobody out.

use std::time::Duration;

use super::session::{CLOSED, HANDSHAKE, Session};
use super::{connected, secured};
use crate::member::DESCRIPTORS;

fn with_setting(setting: Option<&str>, steps: impl AsyncFnOnce(Session) + 'static) {
    let mut brokers = secured(0, 1);
    setting.into_iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    connected(&mut brokers, 1, steps);
}

async fn open_silent(session: &Session, count: u64) -> Vec<Session> {
    let mut silent = Vec::new();
    for _ in 0..count {
        silent.push(session.another().await);
    }
    silent
}

#[test]
fn a_client_that_takes_a_minute_for_each_step_logs_in() {
    with_setting(None, async |mut session| {
        let (reactor, minute) = (session.reactor.clone(), Duration::from_secs(60));
        reactor.sleep(minute).await;
        session.call(&HANDSHAKE).await.unwrap();
        reactor.sleep(minute).await;
        let proof = session.begin("admin", "first", false).await.unwrap();
        reactor.sleep(minute).await;
        session.authenticate(&proof).await.unwrap();
        assert_eq!(session.metadata().await, Ok(()));
    });
}

#[test]
fn the_oldest_silent_connections_give_their_descriptors_to_a_client() {
    with_setting(None, async |mut session| {
        session.log_in("admin", "first", false).await.unwrap();
        let mut silent = open_silent(&session, DESCRIPTORS.connections_max * 3 / 2).await;
        session.another().await.log_in("admin", "first", false).await.unwrap();
        assert_eq!(silent[0].call(&HANDSHAKE).await, Err(CLOSED));
        assert_eq!(session.metadata().await, Ok(()));
    });
}

#[test]
fn many_slow_logins_are_closed_from_the_oldest_on() {
    with_setting(None, async |session| {
        let mut silent = open_silent(&session, DESCRIPTORS.connections_max / 2).await;
        session.reactor.sleep(Duration::from_secs(11)).await;
        let _newer = open_silent(&session, 20).await;
        assert_eq!(silent[0].call(&HANDSHAKE).await, Err(CLOSED));
        silent.last_mut().unwrap().log_in("admin", "first", false).await.unwrap();
    });
}

#[test]
fn slow_logins_give_way_at_the_connection_limit() {
    with_setting(Some("max.connections=10"), async |session| {
        let _silent = open_silent(&session, 10).await;
        session.reactor.sleep(Duration::from_secs(11)).await;
        assert_eq!(session.another().await.call(&HANDSHAKE).await, Err(CLOSED));
        session.reactor.sleep(Duration::from_millis(100)).await;
        session.another().await.log_in("admin", "first", false).await.unwrap();
    });
}
