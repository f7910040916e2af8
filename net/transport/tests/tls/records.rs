//! A peer that fragments its records, updates its keys, or sends damaged records.

use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::{AddressReservation, Queue, Reactor, Rng, Stream as Socket};
use ringlane_transport::{Acceptor, Stream};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{AlertDescription, ClientConfig, ClientConnection, RootCertStore};

use crate::pki::Pki;
use crate::world::{load, run};

/// A client on rustls's buffered API.
struct Peer {
    tls: ClientConnection,
    socket: Socket,
    rng: Rng,
}

impl Peer {
    fn records(&mut self) -> Vec<u8> {
        let mut records = Vec::new();
        while self.tls.wants_write() {
            self.tls.write_tls(&mut records).unwrap();
        }
        records
    }

    /// Sends what is queued, in pieces that end anywhere.
    async fn flush(&mut self) {
        let mut records = bytes::Bytes::from(self.records());
        while !records.is_empty() {
            let most = 1 << self.rng.below(14);
            let len = (1 + self.rng.below(most) as usize).min(records.len());
            self.socket.write_all(vec![records.split_to(len)]).await.unwrap();
            Reactor::current().sleep(Duration::from_millis(1)).await;
        }
    }

    async fn receive(&mut self) -> Result<Vec<u8>, rustls::Error> {
        let (chunk, mut plaintext) = (self.socket.read().await.unwrap(), Vec::new());
        let mut rest = &chunk[..];
        assert!(!rest.is_empty(), "the server has closed the connection");
        while !rest.is_empty() {
            self.tls.read_tls(&mut rest).unwrap();
            self.tls.process_new_packets()?;
            _ = self.tls.reader().read_to_end(&mut plaintext);
        }
        Ok(plaintext)
    }
}

/// Runs `steps` after a handshake with whose end the peer has sent `early`.
fn connected(steps: impl AsyncFn(Peer, Stream) + Copy + 'static) {
    let Some(pki) = Pki::new() else { return };
    for seed in 0..8 {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(pki.0.join("ca.crt")).unwrap()).unwrap();
        let version = rustls::ALL_VERSIONS[seed % 2];
        let config = ClientConfig::builder_with_protocol_versions(&[version]);
        let mut config = config.with_root_certificates(roots).with_no_client_auth();
        config.max_fragment_size = (seed < 4).then_some(32);
        let tls = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
        run(&pki, async move |reactor| {
            let context = load(&reactor, "keystore.location=/node.pem").await.unwrap();
            let address = SocketAddr::from(([10, 0, 0, 1], 9093));
            let listener = reactor.listen(&AddressReservation::simulated(address), 1).unwrap();
            let mut deadline = reactor.now() + Duration::from_secs(5);
            let accepting = reactor.spawn(Queue::Client, async move {
                let socket = listener.accept().await?;
                Acceptor::new(context).accept(&Reactor::current(), socket, &mut deadline).await
            });
            let socket = reactor.connect(address).await.unwrap();
            let mut peer = Peer { tls, socket, rng: Rng::new(seed as u64) };
            peer.tls.writer().write_all(b"early").unwrap();
            while peer.tls.is_handshaking() {
                peer.flush().await;
                peer.receive().await.unwrap();
            }
            peer.flush().await;
            let server = accepting.await.unwrap().stream;
            assert_eq!(&*server.read().await.unwrap(), b"early");
            steps(peer, server).await;
        });
    }
}

#[test]
fn bytes_return_whole_across_fragments_and_key_updates() {
    connected(async |mut peer, server| {
        let echo = Reactor::current().spawn(Queue::Client, async move {
            while let bytes @ [_, ..] = &*server.read().await.unwrap() {
                let parts = bytes.chunks(700).map(bytes::Bytes::copy_from_slice);
                server.write_all(parts.collect()).await.unwrap();
            }
            server.write_all(vec!["after the peer's close".into()]).await.unwrap();
        });
        for len in [1, 20_000, 5, 16_384] {
            let sent = Vec::from_iter((0..len).map(|_| peer.rng.next_u64() as u8));
            if peer.tls.protocol_version() == Some(rustls::ProtocolVersion::TLSv1_3) {
                peer.tls.refresh_traffic_keys().unwrap();
            }
            peer.tls.writer().write_all(&sent).unwrap();
            peer.flush().await;
            let mut received = Vec::new();
            while received.len() < len {
                received.extend(peer.receive().await.unwrap());
            }
            assert!(received == sent);
        }
        peer.tls.send_close_notify();
        peer.flush().await;
        echo.await;
    });
}

#[test]
fn nothing_is_read_after_a_damaged_record_and_the_peer_gets_the_alert() {
    connected(async |mut peer, server| {
        peer.tls.writer().write_all(b"record").unwrap();
        let whole = peer.records();
        let mut damaged = whole.clone();
        *damaged.last_mut().unwrap() ^= 1;
        for record in [damaged, whole] {
            peer.socket.write_all(vec![record.into()]).await.unwrap();
            assert_eq!(server.read().await.err().unwrap().kind(), ErrorKind::InvalidData);
        }
        server.close(&Reactor::current()).await;
        let alert = loop {
            if let Err(error) = peer.receive().await {
                break error;
            }
        };
        assert_eq!(alert, rustls::Error::AlertReceived(AlertDescription::BadRecordMac));
    });
}
