//! Why an API request fails, as an HTTP status and a sentence for the page.

use ringlane_client::Error;
use ringlane_http::http::StatusCode;
use ringlane_registry::client::Error as RegistryError;
use ringlane_service::LoginError;
use ringlane_wire::ErrorCode;

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ApiError {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn new(status: StatusCode, message: impl ToString) -> Self {
        Self { status, message: message.to_string() }
    }

    /// The caller is at fault.
    pub(crate) fn invalid(message: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn unavailable(message: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub(crate) fn late() -> Self {
        Self::unavailable("A broker did not respond in time.")
    }

    /// Nothing was changed. The page shows these lines, and repeats the request with the parameter
    /// `confirmed` if the user accepts them.
    pub(crate) fn question(consequences: &[String]) -> Self {
        Self::new(StatusCode::PRECONDITION_REQUIRED, consequences.join("\n"))
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        let status = match error {
            LoginError::Required | LoginError::Rejected => StatusCode::UNAUTHORIZED,
            LoginError::Busy => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error)
    }
}

impl From<ringlane_registry::Error> for ApiError {
    fn from(error: ringlane_registry::Error) -> Self {
        let status = StatusCode::from_u16(error.status()).ok().filter(StatusCode::is_client_error);
        Self::new(status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE), error)
    }
}

impl From<RegistryError> for ApiError {
    fn from(error: RegistryError) -> Self {
        let RegistryError::Api { code, message } = error else { return Self::unavailable(error) };
        let status = StatusCode::from_u16((if code < 1000 { code } else { code / 100 }) as u16);
        let status = status.ok().filter(StatusCode::is_client_error);
        Self::new(status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE), message)
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(refusal) => {
                let text = refusal.reason();
                Self::new(status_of(refusal.code), format!("{text} ({})", refusal.code.name()))
            }
            Error::Invalid(message) => Self::invalid(message),
            error => Self::unavailable(error),
        }
    }
}

fn status_of(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::SASL_AUTHENTICATION_FAILED => StatusCode::UNAUTHORIZED,
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => StatusCode::FORBIDDEN,
        ErrorCode::GROUP_ID_NOT_FOUND
        | ErrorCode::TRANSACTIONAL_ID_NOT_FOUND
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => StatusCode::NOT_FOUND,
        code if code.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    }
}
