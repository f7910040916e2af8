//! PLAIN (RFC 4616): the client sends its name and password in one message.

use std::collections::BTreeMap;

use ring::digest::{Digest, SHA256, digest};
use subtle::ConstantTimeEq;

use crate::error::Rejection;
use crate::gs2;

/// Returns the client's only message.
pub fn client_message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

/// A client's message.
pub struct Message<'a> {
    /// Who the client claims to be.
    pub user: &'a str,
    authorization_id: &'a str,
    password: &'a str,
}

impl<'a> Message<'a> {
    /// Parses a message.
    ///
    /// # Errors
    /// Unless it has three fields, with a user name and a password.
    pub fn parse(message: &'a [u8]) -> Result<Self, Rejection> {
        let fields: Vec<&str> = gs2::text(message)?.splitn(4, '\0').collect();
        match fields[..] {
            [_, "", _] => Err(Rejection::Malformed("the user name is empty")),
            [_, _, ""] => Err(Rejection::Malformed("the password is empty")),
            [authorization_id, user, password] => Ok(Self { user, authorization_id, password }),
            _ => Err(Rejection::Malformed("expected three fields separated by NUL")),
        }
    }

    /// Returns the password, for a server that checks it elsewhere.
    ///
    /// # Errors
    /// If the client asks to act as another user.
    pub fn password(&self) -> Result<&'a str, Rejection> {
        gs2::check_authorization_id(self.authorization_id, self.user).map(|()| self.password)
    }
}

/// The users that a server accepts. It compares digests, so that the time taken reveals neither
/// a prefix nor the length of a password.
#[derive(Default)]
pub struct Users(BTreeMap<String, Digest>);

impl Users {
    /// Adds a user. The first password of a name counts, as in Kafka.
    pub fn add(&mut self, user: &str, password: &str) {
        self.0.entry(user.to_owned()).or_insert_with(|| digest(&SHA256, password.as_bytes()));
    }

    /// Returns whether nobody can log in.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks a login.
    ///
    /// # Errors
    /// If the user is unknown, the password is wrong, or the client asks to act as another user.
    pub fn verify(&self, message: &Message<'_>) -> Result<(), Rejection> {
        let given = digest(&SHA256, message.password.as_bytes());
        let expected = self.0.get(message.user).ok_or(Rejection::UnknownUser)?;
        if !bool::from(given.as_ref().ct_eq(expected.as_ref())) {
            return Err(Rejection::WrongPassword);
        }
        gs2::check_authorization_id(message.authorization_id, message.user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_users_own_password_is_accepted() {
        let mut users = Users::default();
        users.add("app", "pässword");
        let verify = |text: &str| users.verify(&Message::parse(text.as_bytes())?);
        assert_eq!(verify("\0app\0pässword"), Ok(()));
        assert_eq!(verify("app\0app\0pässword"), Ok(()));
        assert_eq!(verify("admin\0app\0pässword"), Err(Rejection::Impersonation));
        assert_eq!(verify("\0app\0päss"), Err(Rejection::WrongPassword));
        assert_eq!(verify("\0App\0pässword"), Err(Rejection::UnknownUser));
        for text in ["", "\0app\0", "\0\0x", "app\0pässword", "\0app\0pässword\0"] {
            assert!(matches!(verify(text), Err(Rejection::Malformed(_))), "{text:?}");
        }
    }
}
