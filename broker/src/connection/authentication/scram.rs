//! SCRAM logins of users and delegation tokens.
//!
//! A starting node gets current metadata only after other nodes have logged in to it. Until then
//! it accepts only the logins of nodes that its settings list. The metadata on its disk does not
//! count, because it may hold revoked users. Such a login is provisional: it is checked again once
//! the metadata is current, and before any Kafka request.

use std::rc::Rc;
use std::time::Duration;

use ringlane_sasl::Rejection;
use ringlane_sasl::scram::{ClientFirst, Credential, Hash, Nonce, Server};

use super::outcome::{Failure, Login};
use crate::connection::revocation::{Standing, standing_of_password};
use crate::security::sasl::users::Passwords;
use crate::security::{PasswordProof, Proof};
use crate::shard::Shard;

/// How long other users wait for a starting node before they have to connect again.
const STARTUP_WAIT: Duration = Duration::from_secs(3);

/// A login that waits for the client's proof.
pub(super) struct Challenged {
    hash: Hash,
    server: Server,
    /// The credential in this node's settings, for a provisional login.
    provisional: Option<Credential>,
}

impl Challenged {
    /// Also returns the challenge.
    pub(super) async fn start(
        shard: &Rc<Shard>,
        hash: Hash,
        first: ClientFirst,
    ) -> Result<(Self, Vec<u8>), Failure> {
        let (credential, provisional) = if shard.lifecycle.serving_gate.is_open() || first.is_token
        {
            (current(shard, hash, &first).await?.0.current, None)
        } else if let Some(credential) = shard.sasl.initial_users().of_node(&first.user, hash) {
            (credential.clone(), Some(credential))
        } else {
            let found = shard.reactor.timeout(STARTUP_WAIT, current(shard, hash, &first)).await;
            (found.map_err(|_| undecided(&Rejection::UnknownUser))??.0.current, None)
        };
        let mut nonce = Nonce::default();
        shard.reactor.fill_secure(&mut nonce);
        let (server, challenge) = Server::start(hash, first, &credential, &nonce);
        Ok((Self { hash, server, provisional }, challenge))
    }

    pub(super) async fn finish(self, shard: &Shard, proof: &[u8]) -> Result<Login, Failure> {
        let Self { hash, server, provisional } = self;
        let user = &server.client_first().user;
        let proof_of = |credential: &Credential| {
            let (user, credential) = (user.clone(), credential.clone());
            let password = shard.sasl.initial_users().password(&credential);
            Some(Box::new(Proof::Password(PasswordProof { user, hash, credential, password })))
        };
        if let Some(credential) = &provisional {
            let last_token = server.finish(proof, credential).map_err(|it| undecided(&it))?;
            let (user, proof) = (user.clone(), proof_of(credential));
            return Ok(Login { user, last_token, proof, is_provisional: true, ..Login::default() });
        }
        // A second lookup, because the credential may have been revoked since the challenge.
        let (passwords, login) = current(shard, hash, server.client_first()).await?;
        for (credential, _) in passwords.valid(shard.reactor.wall_clock_ms()) {
            let last_token = match server.finish(proof, credential) {
                Err(Rejection::WrongPassword) => continue,
                finished => finished?,
            };
            let proof = login.proof.or_else(|| proof_of(credential));
            return Ok(Login { last_token, proof, ..login });
        }
        Err(Rejection::WrongPassword.into())
    }
}

/// Waits for current metadata, and returns whether it has the password of a provisional login.
pub(super) async fn confirm(shard: &Shard, proof: &PasswordProof) -> bool {
    shard.lifecycle.serving_gate.pass().await;
    matches!(standing_of_password(shard, proof).await, Standing::Valid | Standing::Until(_))
}

/// Returns the credentials, and the login that proving one of them gives.
async fn current(
    shard: &Shard,
    hash: Hash,
    first: &ClientFirst,
) -> Result<(Passwords, Login), Failure> {
    shard.lifecycle.serving_gate.pass().await;
    let image = shard.image.current();
    if !first.is_token {
        let credential = shard.sasl.initial_users().stored_or_initial(&image, &first.user, hash);
        let login = Login { user: first.user.clone(), ..Login::default() };
        return Ok((credential.ok_or(Rejection::UnknownUser)?, login));
    }
    let tokens =
        shard.sasl.tokens().ok_or(Rejection::Token("needs delegation.token.secret.key"))?;
    let token = tokens.find(&image, &tokens.hmac(&first.user));
    let token = token.ok_or(Rejection::Token("is unknown, or was made with another secret key"))?;
    if token.is_expired(shard.reactor.wall_clock_ms()) {
        return Err(Rejection::Token("has expired").into());
    }
    let credential = tokens.credential(&shard.reactor, &token.id, hash).await?;
    let proof = Some(Box::new(Proof::Token { id: token.id, expiry_ms: token.expiry_ms }));
    let (user, expiry_ms) = (token.owner, Some(token.expiry_ms));
    Ok((credential.into(), Login { user, is_token: true, expiry_ms, proof, ..Login::default() }))
}

fn undecided(rejection: &Rejection) -> Failure {
    Failure::Undecided(format!(
        "{rejection}, but this node is still starting and may not have the current credentials; if \
         another node logs in as this user, add the user to ringlane.sasl.scram.initial.users with \
         node=true"
    ))
}
