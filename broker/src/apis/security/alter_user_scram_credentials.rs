//! AlterUserScramCredentials (KIP-554): sets and deletes credentials. The client salts passwords.
//! One user's changes succeed or fail together. Deleting a user's last credential also revokes the
//! user's delegation tokens and webhook endpoints.

use ringlane_acl::{Operation, Principal, Resource, matching};
use ringlane_controller::{ClusterImage, RecordChange};
use ringlane_sasl::scram::{Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN};
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult, ScramCredentialUpsertion,
};
use serde_json::{Value, json};
use tracing::info;

use super::credentials::{catch_up, commit};
use crate::apis::{Handled, Request};
use crate::security::endpoints;
use crate::security::sasl::{tokens, users};

/// For a user name and for a salt.
const FIELD_BYTES_MAX: usize = 1024;

/// Keeps one Raft entry small.
const USERS_PER_COMMAND: usize = 200;
const REVOCATIONS_PER_COMMAND: usize = 1000;

type AlterationError = (ErrorCode, Option<&'static str>);

/// A change of one credential.
struct Alteration<'a> {
    mechanism: i8,
    /// `None` deletes it.
    upsertion: Option<&'a ScramCredentialUpsertion<'a>>,
}

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    request.peer.clone().change_credentials(alter(request)).await
}

async fn alter(request: Request) -> Handled {
    let message: AlterUserScramCredentialsRequest = request.decode()?;
    let is_allowed = request.authorize(Operation::Alter, Resource::CLUSTER);
    let mut state = if is_allowed { Ok(()) } else { Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) };
    if is_allowed {
        state = catch_up(&request).await;
    }
    let mut results = Vec::new();
    for chunk in by_user(&message).chunks(USERS_PER_COMMAND) {
        let image = request.shard.image.current();
        let plans = chunk.iter().map(|(user, alterations)| {
            state.map_err(|code| (code, None))?;
            let changes = plan(&image, user, alterations)?;
            protect_own_login(&request, user, alterations).map(|()| changes)
        });
        let plans: Vec<_> = plans.collect();
        let changes: Vec<_> = plans.iter().flatten().flatten().cloned().collect();
        let accepted = chunk.iter().zip(&plans).filter(|(_, plan)| plan.is_ok());
        let deleted = accepted.filter(|((user, all), _)| deletes_user(&image, user, all));
        let deleted: SortedSet<&str> = deleted.map(|((user, _), _)| *user).collect();
        if !changes.is_empty() {
            state = store(&request, changes, &deleted).await;
        }
        for ((user, alterations), plan) in chunk.iter().zip(plans) {
            let committed = (state.err().unwrap_or(ErrorCode::NONE), None);
            let (error_code, error_message) = plan.err().unwrap_or(committed);
            if is_allowed {
                let principal = Principal::user(user);
                request
                    .audit(Resource::user(principal.as_str()), error_code, || details(alterations));
            }
            results.push(AlterUserScramCredentialsResult { user, error_code, error_message });
        }
    }
    request.answer(&AlterUserScramCredentialsResponse { throttle_time_ms: 0, results })
}

/// Commits `changes`, which delete the last credentials of the users in `deleted`.
async fn store(
    request: &Request,
    changes: Vec<RecordChange>,
    deleted: &SortedSet<&str>,
) -> Result<(), ErrorCode> {
    // First, because after a failure in between nobody could delete the user again.
    revoke_dependents(request, deleted).await?;
    commit(request, changes).await?;
    // The users may have created tokens meanwhile. From now on they cannot.
    revoke_dependents(request, deleted).await
}

/// Deletes the delegation tokens and the webhook endpoints of `users`.
async fn revoke_dependents(request: &Request, users: &SortedSet<&str>) -> Result<(), ErrorCode> {
    if users.is_empty() {
        return Ok(());
    }
    let (image, is_selected) = (request.shard.image.current(), |user: &str| users.contains(&user));
    let mut changes = tokens::revocations(&image, &is_selected);
    let (tokens, names) = (changes.len(), endpoints::of_users(&image, &is_selected));
    changes.extend(names.iter().filter_map(|name| endpoints::delete(&image, name)));
    if changes.is_empty() {
        return Ok(());
    }
    let mut result = Ok(());
    for chunk in changes.chunks(REVOCATIONS_PER_COMMAND) {
        if result.is_ok() {
            result = commit(request, chunk.to_vec()).await;
        }
    }
    let users = Vec::from_iter(users.iter());
    let details = || json!({"users": users, "revoke_tokens": tokens, "revoke_endpoints": names});
    request.audit(Resource::CLUSTER, result.err().unwrap_or(ErrorCode::NONE), details);
    result.inspect(|()| {
        info!("revoked {tokens} delegation tokens and the endpoints {names:?} of users {users:?}");
    })
}

/// Returns whether `alterations` leave the user without a credential.
fn deletes_user(image: &ClusterImage, user: &str, alterations: &[Alteration<'_>]) -> bool {
    let is_deleted = |hash: Hash| alterations.iter().any(|one| one.mechanism == hash.code());
    let stays = |hash: Hash| !is_deleted(hash) && users::credential(image, user, hash).is_some();
    alterations.iter().all(|one| one.upsertion.is_none()) && !Hash::ALL.into_iter().any(stays)
}

fn by_user<'a>(
    message: &'a AlterUserScramCredentialsRequest<'a>,
) -> Vec<(&'a str, Vec<Alteration<'a>>)> {
    let deletions = message.deletions.iter().map(|one| (one.name, one.mechanism, None));
    let upsertions = message.upsertions.iter().map(|one| (one.name, one.mechanism, Some(one)));
    let mut users = SortedMap::<_, Vec<_>>::new();
    for (user, mechanism, upsertion) in deletions.chain(upsertions) {
        users.entry(user).or_default().push(Alteration { mechanism, upsertion });
    }
    users.into_iter().collect()
}

/// Accepts one change per mechanism, as KIP-554 specifies and Kafka did with ZooKeeper. With KRaft
/// it accepts only one per user, which breaks scripts that set both mechanisms at once.
fn plan(
    image: &ClusterImage,
    user: &str,
    alterations: &[Alteration<'_>],
) -> Result<Vec<RecordChange>, AlterationError> {
    const UNKNOWN: AlterationError =
        (ErrorCode::UNSUPPORTED_SASL_MECHANISM, Some("Unknown SCRAM mechanism"));
    if user.is_empty() {
        return Err(unacceptable("Username must not be empty"));
    }
    if user.len() > FIELD_BYTES_MAX {
        return Err(unacceptable("Username must not be longer than 1024 bytes"));
    }
    // An existing user has shown that the name is meant, and must be able to change its password.
    if alterations.iter().any(|one| one.upsertion.is_some()) && !users::exists(image, user) {
        matching::check_user(user).map_err(|error| unacceptable(error.remedy()))?;
    }
    let mut changes = SortedMap::new();
    for Alteration { mechanism, upsertion } in alterations {
        let hash = Hash::from_code(*mechanism).ok_or(UNKNOWN)?;
        if changes.contains_key(&hash) || upsertion.is_some() != alterations[0].upsertion.is_some()
        {
            let message = "A request cannot alter the same credential twice, or both set and \
                 delete credentials of one user.";
            return Err((ErrorCode::DUPLICATE_RESOURCE, Some(message)));
        }
        let present = users::credential(image, user, hash);
        let change = match upsertion {
            Some(upsertion) => {
                let new = credential(hash, upsertion)?;
                // An operator that sets it at each reconcile must not end a period of grace.
                (present.as_ref() != Some(&new)).then(|| users::put(user, hash, new.into()))
            }
            None if present.is_some() => Some(users::delete(user, hash)),
            None => {
                return Err((
                    ErrorCode::RESOURCE_NOT_FOUND,
                    Some("The credential does not exist."),
                ));
            }
        };
        changes.insert(hash, change);
    }
    Ok(changes.into_values().flatten().collect())
}

/// Refuses to delete the credential with which this node logs in to the others. Open connections
/// would hide the damage until a node restarts, and tools that delete unknown users send this.
fn protect_own_login(
    request: &Request,
    user: &str,
    alterations: &[Alteration<'_>],
) -> Result<(), AlterationError> {
    const MESSAGE: &str = "The nodes log in to each other as this user. Give them another login \
                           in sasl.jaas.config first.";
    let deletions = alterations.iter().filter(|one| one.upsertion.is_none());
    let mut hashes = deletions.filter_map(|one| Hash::from_code(one.mechanism));
    match hashes.any(|hash| request.shard.sasl.initial_users().is_own_login(user, hash)) {
        true => Err((ErrorCode::POLICY_VIOLATION, Some(MESSAGE))),
        false => Ok(()),
    }
}

fn credential(
    hash: Hash,
    upsertion: &ScramCredentialUpsertion<'_>,
) -> Result<Credential, AlterationError> {
    let iterations = upsertion.iterations.cast_unsigned();
    if upsertion.iterations < ITERATIONS_MIN.cast_signed() {
        return Err(unacceptable("Too few iterations: the minimum is 4096"));
    }
    if iterations > ITERATIONS_MAX {
        return Err(unacceptable("Too many iterations: the maximum is 16384"));
    }
    let fields = [upsertion.salt, upsertion.salted_password];
    if !fields.iter().all(|field| (1..=FIELD_BYTES_MAX).contains(&field.len())) {
        return Err(unacceptable("A salt and a salted password must have 1 to 1024 bytes."));
    }
    Ok(Credential::new(hash, upsertion.salted_password, upsertion.salt, iterations))
}

fn unacceptable(message: &'static str) -> AlterationError {
    (ErrorCode::UNACCEPTABLE_CREDENTIAL, Some(message))
}

fn details(alterations: &[Alteration<'_>]) -> Value {
    let names = |is_set: bool| -> Vec<&str> {
        let selected = alterations.iter().filter(|one| one.upsertion.is_some() == is_set);
        let hashes = selected.filter_map(|one| Hash::from_code(one.mechanism));
        hashes.take(Hash::ALL.len()).map(Hash::mechanism_name).collect()
    };
    json!({"set": names(true), "deleted": names(false)})
}
