//! The principal of a client certificate.

use ringlane_acl::Principal;
use ringlane_config::BrokerConfig;
use ringlane_transport::TlsContext;

/// Why a verified certificate has no principal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoPrincipal {
    #[error("no rule of ssl.principal.mapping.rules maps the subject {0:?} to a user")]
    Unmapped(String),
    #[error(
        "the certificate's subject {0:?} gives an empty user name, which all such certificates \
         would share; issue it with a common name"
    )]
    Empty(String),
}

/// Applies the mapping rules of `context` to `subject`. An empty name is refused where it would
/// decide an access, unless `super.users` shows that it is meant.
pub(crate) fn principal_of(
    config: &BrokerConfig,
    context: &TlsContext,
    subject: &str,
) -> Result<Principal, NoPrincipal> {
    let user = context.user_of(subject).ok_or_else(|| NoPrincipal::Unmapped(subject.into()))?;
    let principal = Principal::user(&user);
    if user.is_empty() && config.has_authorizer() && !config.super_users().contains(&"User:") {
        return Err(NoPrincipal::Empty(subject.into()));
    }
    Ok(principal)
}
