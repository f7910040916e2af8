//! Lists, sets and deletes SCRAM credentials (KIP-554).

use ringlane_sasl::scram::Hash;
use ringlane_wire::messages::DescribeUserScramCredentialsRequest;
use ringlane_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};

use crate::client::Client;
use crate::error::Error;

/// What a cluster reveals of a credential.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct ScramCredential {
    /// The user's name.
    pub user: String,
    /// The mechanism.
    pub hash: Hash,
    /// The number of PBKDF2 iterations.
    pub iterations: i32,
}

/// The SCRAM users of a cluster.
#[derive(Clone)]
pub struct ScramUsers {
    client: Client,
}

impl ScramUsers {
    /// Administers the cluster of `client`.
    pub fn new(client: &Client) -> Self {
        Self { client: client.clone() }
    }

    /// Returns all credentials, ordered by user.
    ///
    /// # Errors
    /// `Refused`: CLUSTER_AUTHORIZATION_FAILED without Describe on the cluster.
    pub async fn list(&self) -> Result<Vec<ScramCredential>, Error> {
        let request = DescribeUserScramCredentialsRequest { users: None };
        let listed = self.client.call_any(&request, |answer| {
            let response = answer.decode::<DescribeUserScramCredentialsRequest<'_>>()?;
            answer.check(response.error_code, "users", response.error_message)?;
            let mut all = Vec::new();
            for result in &response.results {
                all.extend(result.credential_infos.iter().filter_map(|info| {
                    let (user, hash) = (result.user.to_owned(), Hash::from_code(info.mechanism)?);
                    Some(ScramCredential { user, hash, iterations: info.iterations })
                }));
            }
            all.sort();
            Ok(all)
        });
        listed.await
    }

    /// Creates or replaces a credential. The password is salted here, on a compute thread.
    ///
    /// # Errors
    /// `Refused`: UNACCEPTABLE_CREDENTIAL, CLUSTER_AUTHORIZATION_FAILED.
    pub async fn set(
        &self,
        user: &str,
        hash: Hash,
        password: &str,
        iterations: u16,
    ) -> Result<(), Error> {
        let mut salt = [0; 24];
        self.client.reactor().fill_secure(&mut salt);
        let password = password.to_owned();
        let derive = move || hash.salt_password(&password, &salt, iterations.into());
        let salted_password = self.client.reactor().compute(derive).await;
        let salted_password = salted_password
            .map_err(|error| Error::Invalid(format!("cannot hash the password: {error}")))?;
        let upsertions = vec![ScramCredentialUpsertion {
            name: user,
            mechanism: hash.code(),
            iterations: iterations.into(),
            salt: &salt,
            salted_password: &salted_password,
        }];
        self.alter(user, &AlterUserScramCredentialsRequest { upsertions, deletions: vec![] }).await
    }

    /// Deletes a credential. Sessions that logged in with it continue.
    ///
    /// # Errors
    /// `Refused`: RESOURCE_NOT_FOUND, CLUSTER_AUTHORIZATION_FAILED.
    pub async fn delete(&self, user: &str, hash: Hash) -> Result<(), Error> {
        let deletions = vec![ScramCredentialDeletion { name: user, mechanism: hash.code() }];
        self.alter(user, &AlterUserScramCredentialsRequest { upsertions: vec![], deletions }).await
    }

    async fn alter(
        &self,
        user: &str,
        request: &AlterUserScramCredentialsRequest<'_>,
    ) -> Result<(), Error> {
        let altered = self.client.call_any(request, |answer| {
            let response = answer.decode::<AlterUserScramCredentialsRequest<'_>>()?;
            let result = response.results.iter().find(|result| result.user == user);
            let result = result.ok_or_else(|| answer.lacks(user))?;
            answer.check(result.error_code, user, result.error_message)
        });
        altered.await
    }
}
