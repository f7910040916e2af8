//! Checks a bearer token: off the shard with the listener's JWKS, or by asking its provider.

use std::rc::Rc;
use std::sync::Arc;

use ringlane_sasl::oauth::{Claims, KeySet, Message, Validator};
use ringlane_sasl::{ClientError, Mechanism, Rejection, plain};
use ringlane_transport::strimzi::Introspection;

use super::outcome::{Failure, Login};
use crate::security::sasl::Strimzi;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// Marks a PLAIN password that is a token, where it could also be a client's secret.
const TOKEN_PREFIX: &str = "$accessToken:";

/// Where a login arrived. An invalid token fails at once. RFC 7628 would first send the error as a
/// challenge, which not every Kafka client tells from success.
pub(super) struct Bearer<'a> {
    pub(super) shard: &'a Rc<Shard>,
    pub(super) listener: &'a str,
    pub(super) mechanism: Mechanism,
}

impl Bearer<'_> {
    /// With Kafka's settings.
    pub(super) async fn kafka(
        &self,
        validator: &Arc<Validator>,
        message: Message,
    ) -> Result<Login, Failure> {
        let validator = validator.clone();
        self.with_keys(move |keys, now_ms| validator.validate(&message, keys, now_ms)).await
    }

    /// With Strimzi's options.
    pub(super) async fn strimzi(
        &self,
        strimzi: &Strimzi,
        message: Message,
    ) -> Result<Login, Failure> {
        if let Some(introspection) = &strimzi.introspection {
            return Box::pin(self.introspect(strimzi, introspection, &message)).await;
        }
        let validator = strimzi.validator.clone();
        self.with_keys(move |keys, now_ms| validator.validate(&message, keys, now_ms)).await
    }

    /// OAuth over PLAIN. The password is a client's secret, or a token of the named user.
    pub(super) async fn plain(
        &self,
        strimzi: &Strimzi,
        message: &plain::Message<'_>,
    ) -> Result<Login, Failure> {
        let (user, password) = (message.user, message.password()?);
        let message = match (password.strip_prefix(TOKEN_PREFIX), &strimzi.token_endpoint) {
            (None, Some(endpoint)) => {
                let token = Box::pin(endpoint.token(&self.shard.reactor, user, password)).await;
                Message::with_token("", token.map_err(provider_failure)?.expose())?
            }
            (token, _) => Message::with_token(user, token.unwrap_or(password))?,
        };
        self.strimzi(strimzi, message).await
    }

    async fn introspect(
        &self,
        strimzi: &Strimzi,
        introspection: &Introspection,
        message: &Message,
    ) -> Result<Login, Failure> {
        let (reactor, validator) = (&self.shard.reactor, &strimzi.validator);
        // A provider describes even an invalid token, so a failure is never the client's fault.
        let response = introspection.describe(reactor, message.token()).await;
        let response = response.map_err(|error| Failure::Undecided(error.to_string()))?;
        let user_info = if validator.needs_user_info(&response) {
            introspection.user_info(reactor, message.token()).await.map_err(provider_failure)?
        } else {
            None
        };
        let (user_info, now_ms) = (user_info.as_deref(), reactor.wall_clock_ms());
        Ok(login(validator.validate_introspected(message, &response, user_info, now_ms)?))
    }

    /// Validates again with newer keys if the known ones have not signed the token.
    async fn with_keys(
        &self,
        validate: impl Fn(&KeySet, i64) -> Result<Claims, Rejection> + Send + Sync + 'static,
    ) -> Result<Login, Failure> {
        let (reactor, validate) = (&self.shard.reactor, Arc::new(validate));
        let validate = |keys: Arc<KeySet>| {
            let (validate, now_ms) = (validate.clone(), reactor.wall_clock_ms());
            reactor.compute(move || validate(&keys, now_ms))
        };
        let known = self.keys(false).await?;
        Ok(login(match validate(known.clone()).await? {
            Err(rejection @ (Rejection::UnknownKey | Rejection::InvalidSignature)) => {
                let fetched = self.keys(true).await?;
                if Arc::ptr_eq(&known, &fetched) {
                    return Err(Failure::Undecided(format!("{rejection}, and the refresh failed")));
                }
                validate(fetched).await??
            }
            result => result?,
        }))
    }

    async fn keys(&self, wants_newer: bool) -> Result<Arc<KeySet>, Failure> {
        let (listener, mechanism) = (self.listener.to_owned(), self.mechanism);
        let job = move |shard: &Rc<Shard>| {
            let shard = shard.clone();
            async move { shard.sasl.key_source(&listener, mechanism)?.keys(wants_newer).await }
        };
        let keys = self.shard.router.call(self.shard, CONTROLLER_SHARD, job).await;
        keys.ok_or_else(|| Failure::Undecided("the JWKS could not be fetched".to_owned()))
    }
}

fn login(claims: Claims) -> Login {
    Login { user: claims.subject, expiry_ms: Some(claims.expiry_ms), ..Login::default() }
}

fn provider_failure(error: ClientError) -> Failure {
    if error.is_retriable() {
        Failure::Undecided(error.to_string())
    } else {
        Failure::Provider(error)
    }
}
