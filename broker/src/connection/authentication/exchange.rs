//! Runs the server's side of one mechanism. Signatures and Kerberos run off the shard.

use std::rc::Rc;
use std::sync::Arc;

use ringlane_sasl::kerberos::{self, ServerStep};
use ringlane_sasl::oauth::{self, KeySet, Validator};
use ringlane_sasl::scram::ClientFirst;
use ringlane_sasl::{Rejection, plain};

use super::outcome::{Failure, Login, Progress};
use super::scram::Challenged;
use crate::security::sasl::{Enabled, Kerberos, Verifier};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// A login between its handshake and its last token.
pub(super) struct Exchange {
    pub(super) enabled: Rc<Enabled>,
    /// Who the client says it is, for the logs.
    pub(super) claimed_user: Option<String>,
    scram: Option<Challenged>,
    kerberos: Option<kerberos::Server>,
}

impl Exchange {
    pub(super) fn new(enabled: Rc<Enabled>) -> Self {
        Self { enabled, claimed_user: None, scram: None, kerberos: None }
    }

    /// Processes the client's next token.
    pub(super) async fn step(
        &mut self,
        shard: &Rc<Shard>,
        listener: &str,
        token: &[u8],
    ) -> Result<Progress, Failure> {
        let enabled = self.enabled.clone();
        let login = match (&enabled.verifier, self.scram.take()) {
            (Verifier::Plain(users), _) => {
                let message = plain::Message::parse(token)?;
                self.claimed_user = Some(message.user.to_owned());
                users.verify(&message)?;
                Login { user: message.user.to_owned(), ..Login::default() }
            }
            (Verifier::Scram(hash), None) => {
                let first = ClientFirst::parse(token)?;
                self.claimed_user = Some(first.user.clone());
                let (challenged, challenge) = Challenged::start(shard, *hash, first).await?;
                self.scram = Some(challenged);
                return Ok(Progress::Challenge(challenge));
            }
            (Verifier::Scram(_), Some(challenged)) => challenged.finish(shard, token).await?,
            (Verifier::OAuth(validator), _) => bearer(shard, listener, validator, token).await?,
            (Verifier::Kerberos(settings), _) => return self.gssapi(shard, settings, token).await,
        };
        Ok(Progress::Complete(login))
    }

    async fn gssapi(
        &mut self,
        shard: &Shard,
        settings: &Kerberos,
        token: &[u8],
    ) -> Result<Progress, Failure> {
        let (server, identity, token) =
            (self.kerberos.take(), settings.identity.clone(), token.to_vec());
        // Each login opens the keytab, so new keys need no restart.
        let step = move || -> Result<ServerStep, Failure> {
            let server = server.map_or_else(|| kerberos::Server::new(&identity), Ok);
            Ok(server.map_err(|error| Failure::Undecided(error.to_string()))?.step(&token)?)
        };
        match shard.reactor.blocking(step).await?? {
            ServerStep::Challenge(server, token) => {
                self.kerberos = Some(server);
                Ok(Progress::Challenge(token))
            }
            ServerStep::Complete(principal) => {
                let principal = self.claimed_user.insert(principal);
                let user = settings.rules.user_name(principal, &settings.default_realm)?;
                Ok(Progress::Complete(Login { user, ..Login::default() }))
            }
        }
    }
}

/// An invalid token fails at once. RFC 7628 would first send the error as a challenge, which not
/// every Kafka client tells from success.
async fn bearer(
    shard: &Rc<Shard>,
    listener: &str,
    validator: &Arc<Validator>,
    token: &[u8],
) -> Result<Login, Failure> {
    let message = Arc::new(oauth::Message::parse(token)?);
    let validate = |keys: Arc<KeySet>| {
        let (validator, message) = (validator.clone(), message.clone());
        let now_ms = shard.reactor.wall_clock_ms();
        shard.reactor.compute(move || validator.validate(&message, &keys, now_ms))
    };
    let known = keys(shard, listener, false).await?;
    let claims = match validate(known.clone()).await? {
        Err(rejection @ (Rejection::UnknownKey | Rejection::InvalidSignature)) => {
            let fetched = keys(shard, listener, true).await?;
            if Arc::ptr_eq(&known, &fetched) {
                return Err(Failure::Undecided(format!("{rejection}, and the refresh failed")));
            }
            validate(fetched).await??
        }
        result => result?,
    };
    Ok(Login { user: claims.subject, expiry_ms: Some(claims.expiry_ms), ..Login::default() })
}

async fn keys(
    shard: &Rc<Shard>,
    listener: &str,
    wants_newer: bool,
) -> Result<Arc<KeySet>, Failure> {
    let listener = listener.to_owned();
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { shard.sasl.key_source(&listener)?.keys(wants_newer).await }
    };
    let keys = shard.router.call(shard, CONTROLLER_SHARD, job).await;
    keys.ok_or_else(|| Failure::Undecided("the JWKS could not be fetched yet".to_owned()))
}
