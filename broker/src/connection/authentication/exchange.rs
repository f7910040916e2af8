//! Runs the server's side of one mechanism. Signatures and Kerberos run off the shard.

use std::rc::Rc;

use ringlane_sasl::kerberos::{self, ServerStep};
use ringlane_sasl::scram::ClientFirst;
use ringlane_sasl::{Mechanism, oauth, plain};

use super::bearer::Bearer;
use super::outcome::{Failure, Login, Progress};
use super::scram::Challenged;
use crate::security::sasl::{Enabled, Kerberos, Verifier};
use crate::shard::Shard;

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
        let bearer = Bearer { shard, listener, mechanism: enabled.mechanism };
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
            (Verifier::OAuth(validator), _) => {
                bearer.kafka(validator, oauth::Message::parse(token)?).await?
            }
            (Verifier::Strimzi(strimzi), _) if enabled.mechanism == Mechanism::Plain => {
                let message = plain::Message::parse(token)?;
                self.claimed_user = Some(message.user.to_owned());
                bearer.plain(strimzi, &message).await?
            }
            (Verifier::Strimzi(strimzi), _) => {
                bearer.strimzi(strimzi, oauth::Message::parse(token)?).await?
            }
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
