//! A connection that logs in step by step, so that scenarios can deviate from the protocol.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Reactor, Stream};
use ringlane_sasl::scram::{Client, Hash};
use ringlane_wire::frame::encode_request;
use ringlane_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ringlane_wire::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ringlane_wire::{ErrorCode, FrameAssembler, Request};

use crate::client::decode;

pub(super) const HANDSHAKE: SaslHandshakeRequest =
    SaslHandshakeRequest { mechanism: "SCRAM-SHA-256" };

/// Stands for a connection that closed without a response.
pub(super) const CLOSED: ErrorCode = ErrorCode::NETWORK_EXCEPTION;

pub(super) struct Session {
    pub(super) reactor: Reactor,
    stream: Stream,
    assembler: FrameAssembler,
    received: VecDeque<Bytes>,
}

impl Session {
    pub(super) async fn open(reactor: &Reactor, address: SocketAddr) -> Self {
        let stream = reactor.connect(address).await.expect("the broker listens");
        let assembler = FrameAssembler::new(1 << 20);
        Self { reactor: reactor.clone(), stream, assembler, received: VecDeque::new() }
    }

    pub(super) async fn another(&self) -> Self {
        Self::open(&self.reactor, self.stream.peer()).await
    }

    pub(super) async fn write(&self, bytes: Vec<u8>) {
        // The next read reports a closed connection.
        let _ = self.stream.write_all(vec![bytes.into()]).await;
    }

    pub(super) async fn send(&self, version: i16, request: &impl Request) {
        self.write(encode_request(version, 0, None, request).unwrap().concat()).await;
    }

    pub(super) async fn receive(&mut self) -> Result<Bytes, ErrorCode> {
        while self.received.is_empty() {
            let read = self.reactor.timeout(Duration::from_secs(60), self.stream.read()).await;
            let chunk = read.expect("the broker responds or closes").ok();
            let chunk = chunk.filter(|chunk| !chunk.is_empty()).ok_or(CLOSED)?;
            self.assembler.push(&chunk, &mut |frame| self.received.push_back(frame)).unwrap();
        }
        Ok(self.received.pop_front().unwrap())
    }

    pub(super) async fn call<R: Request>(&mut self, request: &R) -> Result<Bytes, ErrorCode> {
        self.send(*R::API_KEY.versions().end(), request).await;
        self.receive().await
    }

    /// Returns whether the broker closes the idle connection within `wait`.
    pub(super) async fn closes_within(&mut self, wait: Duration) -> bool {
        let reactor = self.reactor.clone();
        let closed = async { while self.receive().await != Err(CLOSED) {} };
        reactor.timeout(wait, closed).await.is_ok()
    }

    pub(super) async fn metadata(&mut self) -> Result<(), ErrorCode> {
        self.call(&MetadataRequest::default()).await.map(drop)
    }

    /// Returns the server's token and the session's lifetime.
    pub(super) async fn authenticate(
        &mut self,
        auth_bytes: &[u8],
    ) -> Result<(Vec<u8>, i64), ErrorCode> {
        let frame = self.call(&SaslAuthenticateRequest { auth_bytes }).await?;
        let response = decode::<SaslAuthenticateRequest>(&frame);
        checked(response.error_code, (response.auth_bytes.to_vec(), response.session_lifetime_ms))
    }

    /// Performs the first round after the handshake, and returns the client's final message.
    pub(super) async fn begin(
        &mut self,
        user: &str,
        password: &str,
        is_token: bool,
    ) -> Result<Vec<u8>, ErrorCode> {
        let (client, first) = Client::start(Hash::Sha256, user, is_token, &[0; 24]);
        Ok(prove(client, &self.authenticate(&first).await?.0, password))
    }

    /// Returns the session's lifetime.
    pub(super) async fn log_in(
        &mut self,
        user: &str,
        password: &str,
        is_token: bool,
    ) -> Result<i64, ErrorCode> {
        checked(decode::<SaslHandshakeRequest>(&self.call(&HANDSHAKE).await?).error_code, ())?;
        let proof = self.begin(user, password, is_token).await?;
        Ok(self.authenticate(&proof).await?.1)
    }

    /// Sets a user's password, or deletes the user.
    pub(super) async fn alter(&mut self, name: &str, password: Option<&str>) {
        let (mechanism, salt, iterations) = (Hash::Sha256.code(), b"salt", 4096);
        let salted = password.map(|password| Hash::Sha256.salt_password(password, salt, 4096));
        let mut request = AlterUserScramCredentialsRequest::default();
        match &salted {
            Some(salted_password) => request.upsertions.push(ScramCredentialUpsertion {
                name,
                mechanism,
                iterations,
                salt,
                salted_password,
            }),
            None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
        }
        let frame = self.call(&request).await.unwrap();
        let results = decode::<AlterUserScramCredentialsRequest>(&frame).results;
        assert_eq!(results[0].error_code, ErrorCode::NONE);
    }
}

pub(super) fn prove(client: Client, challenge: &[u8], password: &str) -> Vec<u8> {
    let challenge = client.receive(challenge).unwrap();
    let salted = Hash::Sha256.salt_password(password, &challenge.salt, challenge.iterations);
    challenge.prove(&salted).1
}

pub(super) fn checked<T>(code: ErrorCode, value: T) -> Result<T, ErrorCode> {
    if code.is_none() { Ok(value) } else { Err(code) }
}
