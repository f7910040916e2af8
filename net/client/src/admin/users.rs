//! Lists, sets and deletes SCRAM credentials (KIP-554).

use ringlane_sasl::scram::Hash;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::DescribeUserScramCredentialsRequest;
use ringlane_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};

use crate::client::Client;
use crate::error::Error;
use crate::manage;
use crate::users::{Dependents, DescribeUser, RotatePassword, Salt, UserInfo};

/// What a cluster reveals of a credential.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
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

    /// Gives `user` the password for each of `targets`, a mechanism with its iterations, and passes
    /// those that are set to `done`. Setting the present password again closes no connection.
    ///
    /// # Errors
    /// `Refused`: UNACCEPTABLE_CREDENTIAL, CLUSTER_AUTHORIZATION_FAILED.
    pub async fn set(
        &self,
        user: &str,
        targets: &[(Hash, u16)],
        password: &str,
        mut done: impl FnMut(Hash),
    ) -> Result<(), Error> {
        let (info, mut salted) = (self.describe_if_supported(user).await?, Vec::new());
        for &(hash, iterations) in targets {
            let (mechanism, iterations) = (hash.code(), iterations.into());
            // Only with the same salt can the broker tell that the password is the same.
            let mut present = info.iter().flat_map(|info| &info.salts);
            let present =
                present.find(|it| (it.mechanism, it.iterations) == (mechanism, iterations));
            let salt = present.cloned().unwrap_or_else(|| {
                let mut bytes = vec![0; 24];
                self.client.reactor().fill_secure(&mut bytes);
                Salt { mechanism, bytes, iterations }
            });
            salted.push((hash, self.salt_password(hash, password, salt).await?));
        }
        // A user who changes their own password has only one request for it. Kafka refuses two
        // changes of a user in one.
        for chunk in salted.chunks(if info.is_some() { Hash::ALL.len() } else { 1 }) {
            let upsertions = chunk.iter().map(|(_, (salt, salted))| ScramCredentialUpsertion {
                name: user,
                mechanism: salt.mechanism,
                iterations: salt.iterations.cast_signed(),
                salt: &salt.bytes,
                salted_password: salted,
            });
            let (upsertions, deletions) = (upsertions.collect(), Vec::new());
            self.alter(user, &AlterUserScramCredentialsRequest { upsertions, deletions }).await?;
            chunk.iter().for_each(|(hash, _)| done(*hash));
        }
        Ok(())
    }

    /// Changes the password for all of the user's mechanisms, or `only` for one, and returns them.
    /// The old password and its connections stay valid for `keep_old_ms`.
    ///
    /// # Errors
    /// As [`manage::call`]. `Refused`: RESOURCE_NOT_FOUND, CLUSTER_AUTHORIZATION_FAILED.
    pub async fn rotate(
        &self,
        user: &str,
        only: Option<Hash>,
        password: &str,
        keep_old_ms: i64,
    ) -> Result<Vec<Hash>, Error> {
        let (mut hashes, mut passwords) = (Vec::new(), Vec::new());
        for salt in self.describe(user).await?.salts {
            let hash = Hash::from_code(salt.mechanism);
            let Some(hash) = hash.filter(|it| only.is_none_or(|only| only == *it)) else {
                continue;
            };
            passwords.push(self.salt_password(hash, password, salt).await?);
            hashes.push(hash);
        }
        let call = RotatePassword { user: user.to_owned(), passwords, keep_old_ms };
        manage::call(&self.client, &call).await.map(|()| hashes)
    }

    /// Deletes all credentials of `user`, or `only` one, which closes their connections. Returns
    /// what was revoked with the last one.
    ///
    /// # Errors
    /// `Refused`: RESOURCE_NOT_FOUND, CLUSTER_AUTHORIZATION_FAILED.
    pub async fn delete(&self, user: &str, only: Option<Hash>) -> Result<Dependents, Error> {
        let delete = async |mechanisms: &[i8]| {
            let deletion = |&mechanism| ScramCredentialDeletion { name: user, mechanism };
            let (upsertions, deletions) = (Vec::new(), mechanisms.iter().map(deletion).collect());
            self.alter(user, &AlterUserScramCredentialsRequest { upsertions, deletions }).await
        };
        let UserInfo { salts, dependents } =
            self.describe_if_supported(user).await?.unwrap_or_default();
        let present = Vec::from_iter(salts.iter().map(|salt| salt.mechanism));
        if let Some(only) = only.map(|hash| [hash.code()]) {
            delete(&only).await?;
            return Ok(if present == only { dependents } else { Dependents::default() });
        }
        if !present.is_empty() {
            return delete(&present).await.map(|()| dependents);
        }
        // Kafka takes one at a time.
        let is_absent = |error: &Error| error.code() == Some(ErrorCode::RESOURCE_NOT_FOUND);
        let deleted = match delete(&[Hash::Sha256.code()]).await {
            Err(error) if !is_absent(&error) => Err(error),
            first => match delete(&[Hash::Sha512.code()]).await {
                Err(error) if is_absent(&error) => first,
                second => second,
            },
        };
        deleted.map(|()| Dependents::default())
    }

    async fn describe(&self, user: &str) -> Result<UserInfo, Error> {
        manage::call(&self.client, &DescribeUser { user: user.to_owned() }).await
    }

    async fn describe_if_supported(&self, user: &str) -> Result<Option<UserInfo>, Error> {
        match self.describe(user).await {
            Err(error) if error.is_unsupported() => Ok(None),
            described => described.map(Some),
        }
    }

    /// Computes the salted password on a compute thread.
    async fn salt_password(
        &self,
        hash: Hash,
        password: &str,
        salt: Salt,
    ) -> Result<(Salt, Vec<u8>), Error> {
        let password = password.to_owned();
        let derive = move || {
            let salted = hash.salt_password(&password, &salt.bytes, salt.iterations);
            (salt, salted)
        };
        let derived = self.client.reactor().compute(derive).await;
        derived.map_err(|error| Error::Invalid(format!("cannot hash the password: {error}")))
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
