//! The calls that describe a SCRAM user, and that change a password with a period of grace.

use ringlane_acl::{Principal, Resource};
use ringlane_client::users::{
    Dependents, DescribeUser, ListRotatingUsers, RotatePassword, Salt, UserInfo,
};
use ringlane_controller::{ClusterImage, MetadataLevel, RecordChange};
use ringlane_sasl::scram::{Credential, Hash};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::{Failure, catch_up};
use crate::apis::{Request, metadata_records};
use crate::security::endpoints;
use crate::security::sasl::tokens;
use crate::security::sasl::users::{self, OLD_PASSWORDS_MAX};

pub(super) async fn describe(request: &Request, call: DescribeUser) -> Result<UserInfo, Failure> {
    catch_up(request).await?;
    let (image, is_selected) = (request.shard.image.current(), |user: &str| user == call.user);
    let salt = |hash: Hash| {
        let Credential { salt, iterations, .. } = users::credential(&image, &call.user, hash)?;
        Some(Salt { mechanism: hash.code(), bytes: salt, iterations })
    };
    let dependents = Dependents {
        tokens: tokens::revocations(&image, &is_selected).len(),
        endpoints: endpoints::of_users(&image, &is_selected),
    };
    Ok(UserInfo { salts: Hash::ALL.into_iter().filter_map(salt).collect(), dependents })
}

pub(super) async fn rotating(
    request: &Request,
    _: ListRotatingUsers,
) -> Result<Vec<String>, Failure> {
    let (image, now_ms) = (request.shard.image.current(), request.shard.reactor.wall_clock_ms());
    let has_old_password = |user: &&str| {
        let mut all = Hash::ALL.into_iter().filter_map(|hash| users::passwords(&image, user, hash));
        all.any(|passwords| passwords.valid(now_ms).count() > 1)
    };
    Ok(users::names(&image).into_iter().filter(has_old_password).map(str::to_owned).collect())
}

pub(super) async fn rotate(request: &Request, call: RotatePassword) -> Result<(), Failure> {
    let (shard, principal) = (&request.shard, Principal::user(&call.user));
    let result = async {
        catch_up(request).await?;
        let changes = plan(&shard.image.current(), &call, shard.reactor.wall_clock_ms())?;
        metadata_records::alter(request, changes).await
    };
    let result = request.peer.change_credentials(result).await;
    let code = result.as_ref().map_or_else(|failure| failure.0, |()| ErrorCode::NONE);
    request.audit(Resource::user(principal.as_str()), code, || {
        let hashes = call.passwords.iter().filter_map(|(salt, _)| Hash::from_code(salt.mechanism));
        let set = Vec::from_iter(hashes.take(Hash::ALL.len()).map(Hash::mechanism_name));
        json!({ "set": set, "keep_old_ms": call.keep_old_ms })
    });
    result
}

/// The changes fail if the user is no longer as in `image`, so they cannot undo a deletion.
fn plan(
    image: &ClusterImage,
    call: &RotatePassword,
    now_ms: i64,
) -> Result<Vec<RecordChange>, Failure> {
    let invalid = |text: String| (ErrorCode::INVALID_REQUEST, text);
    let absent = || (ErrorCode::RESOURCE_NOT_FOUND, "The credential does not exist.".to_owned());
    if image.metadata_level() < MetadataLevel::V11 {
        let level = MetadataLevel::V11;
        return Err(invalid(format!("Keeping an old password needs {level}; finish the upgrade.")));
    }
    if !(1..=Hash::ALL.len()).contains(&call.passwords.len()) {
        return Err(absent());
    }
    let mut changes = users::guards(image, &call.user);
    for (salt, salted) in &call.passwords {
        let hash = Hash::from_code(salt.mechanism).ok_or_else(absent)?;
        let present = users::passwords(image, &call.user, hash).ok_or_else(absent)?;
        if (&present.current.salt, present.current.iterations) != (&salt.bytes, salt.iterations) {
            return Err(invalid("The password has changed meanwhile; try again.".to_owned()));
        }
        let new = Credential::new(hash, salted, &salt.bytes, salt.iterations);
        let rotated = present.rotate(new, call.keep_old_ms, now_ms).ok_or_else(|| {
            invalid(format!(
                "The user already has {OLD_PASSWORDS_MAX} old passwords that are still valid; let \
                 them expire, or keep none."
            ))
        })?;
        changes.push(users::put(&call.user, hash, rotated));
    }
    Ok(changes)
}
