//! Finds out when the credential behind a connection's login has been revoked. Requests check
//! nothing: a task waits beside each such connection, and wakes when credentials change.

use std::time::Duration;

use ringlane_reactor::race;
use ringlane_sasl::scram::Credential;

use crate::security::{PasswordProof, Proof};
use crate::shard::Shard;

/// The wall clock may step while a connection waits for an expiry.
const CLOCK_CHECK_MS: i64 = 60_000;

/// What the cluster's metadata says about a credential.
#[derive(PartialEq, Eq)]
pub(super) enum Standing {
    Valid,
    /// Valid until that time of the wall clock.
    Until(i64),
    /// The user has another password now.
    Replaced,
    Deleted,
}

/// Returns the reason to close a connection to `listener`, once its `proof` is no longer valid.
pub(super) async fn revoked(
    shard: &Shard,
    listener: &str,
    proof: Proof,
    is_between_nodes: bool,
) -> &'static str {
    match proof {
        Proof::Password(proof) => {
            // Nodes that were cut off from each other could never change their password back.
            let is_spared = is_between_nodes
                && shard.sasl.initial_users().of_node(&proof.user, proof.hash).is_some();
            let standing = async || match standing_of_password(shard, &proof).await {
                Standing::Replaced | Standing::Until(_) if is_spared => Standing::Valid,
                standing => standing,
            };
            ended(shard, standing).await;
            "its user was deleted, or has another password"
        }
        Proof::Token { id, expiry_ms } => {
            ended(shard, async || standing_of_token(shard, &id, expiry_ms)).await;
            "its delegation token was revoked"
        }
        Proof::Certificate(chain) => {
            let acceptor = shard.transport.acceptor(listener).expect("it has accepted the chain");
            acceptor.distrusted(&shard.reactor, chain).await;
            "the new trust store rejects its certificate"
        }
    }
}

async fn ended(shard: &Shard, standing: impl AsyncFn() -> Standing) {
    // A node that catches up passes through outdated credentials.
    shard.lifecycle.serving_gate.pass().await;
    loop {
        let changed = shard.sasl.credentials_changed.notified();
        match standing().await {
            Standing::Valid => changed.await,
            Standing::Until(end_ms) => {
                let left_ms = end_ms.saturating_sub(shard.reactor.wall_clock_ms());
                let wait_ms = left_ms.clamp(1, CLOCK_CHECK_MS).unsigned_abs();
                race(changed, shard.reactor.sleep(Duration::from_millis(wait_ms))).await;
            }
            Standing::Replaced | Standing::Deleted => return,
        }
    }
}

pub(super) async fn standing_of_password(shard: &Shard, proof: &PasswordProof) -> Standing {
    let (users, hash) = (shard.sasl.initial_users(), proof.hash);
    let stored = users.stored_or_initial(&shard.image.current(), &proof.user, hash);
    let Some(stored) = stored else { return Standing::Deleted };
    let valid = Vec::from_iter(stored.valid(shard.reactor.wall_clock_ms()));
    let find = |wanted: &Credential| {
        let (_, expiry_ms) = valid.iter().find(|(credential, _)| *credential == wanted)?;
        Some(expiry_ms.map_or(Standing::Valid, Standing::Until))
    };
    if let Some(standing) = find(&proof.credential) {
        return standing;
    }
    // A password of the settings may be stored with another salt.
    let Some(password) = proof.password.clone() else { return Standing::Replaced };
    let (salt, iterations) = (stored.current.salt.clone(), stored.current.iterations);
    let derive = move || Credential::from_password(hash, password.expose(), &salt, iterations);
    find(&shard.reactor.compute_anyway(derive).await).unwrap_or(Standing::Replaced)
}

/// The session's own lifetime covers `expiry_at_login_ms`, so only an earlier expiry counts.
fn standing_of_token(shard: &Shard, id: &str, expiry_at_login_ms: i64) -> Standing {
    let (tokens, image) = (shard.sasl.tokens(), shard.image.current());
    match tokens.and_then(|tokens| tokens.find(&image, &tokens.hmac(id))) {
        Some(token) if token.expiry_ms >= expiry_at_login_ms => Standing::Valid,
        Some(token) if !token.is_expired(shard.reactor.wall_clock_ms()) => {
            Standing::Until(token.expiry_ms)
        }
        _ => Standing::Deleted,
    }
}
