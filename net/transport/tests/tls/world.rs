//! A simulated host with the files of a [`Pki`] and today's date.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ringlane_properties::Properties;
use ringlane_reactor::sim::{Options, Simulation};
use ringlane_reactor::{AddressReservation, Queue, Reactor};
use ringlane_transport::{
    Accepted, Acceptor, Dialer, Error, Stream, TlsContext, TlsRole, TlsSource,
};

use crate::pki::Pki;

pub(crate) const ALLOW_RSA_CRATE: &str = "ringlane.ssl.allow.rsa.crate=true";

const DAY_MS: i64 = 86_400_000;

/// Runs `main` two days from now, when a certificate issued for one day has expired.
pub(crate) fn run<T: 'static>(pki: &Pki, main: impl AsyncFnOnce(Reactor) -> T + 'static) -> T {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("host", [10, 0, 0, 1].into(), 1);
    for entry in fs::read_dir(&pki.0).unwrap().map(Result::unwrap) {
        let name = format!("/{}", entry.file_name().display());
        simulation.write_file(host, name, &fs::read(entry.path()).unwrap()).unwrap();
    }
    let simulated_ms = simulation.block_on(host, |reactor| async move { reactor.wall_clock_ms() });
    let real_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    simulation.jump_wall_clock(host, real_ms + 2 * DAY_MS - simulated_ms);
    simulation.block_on(host, |reactor| main(reactor))
}

/// `settings` are separated by `;`, and Kafka's lack the prefix `ssl.`. The default trust store is
/// the CA.
pub(crate) async fn load(reactor: &Reactor, settings: &str) -> Result<TlsContext, Error> {
    let settings = format!("truststore.location=/ca.crt;{settings}");
    let pairs = settings.split(';').filter_map(|pair| pair.split_once('='));
    let is_whole = |key: &str| key.starts_with("ringlane.") || key.starts_with("jdk.");
    let whole = |key: &str| if is_whole(key) { key.to_owned() } else { format!("ssl.{key}") };
    let properties: Properties = pairs.map(|(key, value)| (whole(key), value)).collect();
    let role = if settings.contains("keystore") { TlsRole::Server } else { TlsRole::Client };
    TlsContext::build(reactor, TlsSource::read(reactor, &properties).await?, role).await
}

/// Connects to `localhost`. A failure has the errors of both sides.
pub(crate) async fn pair(
    reactor: &Reactor,
    server: &str,
    client: &str,
) -> Result<(Accepted, Stream), String> {
    pair_at(reactor, "localhost", server, client).await
}

/// Like [`pair`], for a client that takes the server for `host`.
pub(crate) async fn pair_at(
    reactor: &Reactor,
    host: &str,
    server: &str,
    client: &str,
) -> Result<(Accepted, Stream), String> {
    let acceptor = Acceptor::new(load(reactor, server).await.map_err(|error| error.to_string())?);
    let dialer = Dialer::default().with_tls(load(reactor, client).await.unwrap());
    let address = SocketAddr::from(([10, 0, 0, 1], 9093));
    let listener = reactor.listen(&AddressReservation::simulated(address), 1).unwrap();
    let mut deadline = reactor.now() + Duration::from_secs(5);
    let accepting = reactor.spawn(Queue::Client, async move {
        acceptor.accept(&Reactor::current(), listener.accept().await?, &mut deadline).await
    });
    let socket = reactor.connect(address).await.unwrap();
    let dialed = dialer.secure(reactor, socket, host, Duration::from_secs(5)).await;
    match (accepting.await, dialed) {
        (Ok(accepted), Ok(stream)) => Ok((accepted, stream)),
        (Err(server), Ok(stream)) => Err(format!("{server}; {:?}", stream.read().await.err())),
        (server, Err(client)) => Err(format!("{:?}; {client}", server.err())),
    }
}

/// Returns the client's subject.
pub(crate) fn handshake(pki: &Pki, server: &str, client: &str) -> Result<Option<String>, String> {
    let (server, client) = (server.to_owned(), client.to_owned());
    run(pki, async move |reactor| Ok(pair(&reactor, &server, &client).await?.0.subject))
}

#[track_caller]
pub(crate) fn assert_fails(pki: &Pki, server: &str, client: &str, cause: &str) {
    let error = handshake(pki, server, client).expect_err(cause);
    assert!(error.contains(cause), "{server} | {client}: {error}");
}
