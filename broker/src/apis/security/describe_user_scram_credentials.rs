//! DescribeUserScramCredentials (KIP-554): users' mechanisms and iterations, never salts or keys.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::ClusterImage;
use ringlane_sasl::scram::Hash;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult as UserResult,
};

use crate::apis::{Handled, Request};
use crate::security::sasl::users;

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    let message: DescribeUserScramCredentialsRequest = request.decode()?;
    let image = request.shard.image.current();
    let mut mentions = SortedMap::<&str, usize>::new();
    for user in message.users.iter().flatten() {
        *mentions.entry(user.name).or_default() += 1;
    }
    let mut response =
        DescribeUserScramCredentialsResponse { error_message: None, ..Default::default() };
    if !request.authorize(Operation::Describe, Resource::CLUSTER) {
        let denied = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        response.error_code = denied;
        response.results.extend(mentions.into_keys().map(|user| failed(user, denied, None)));
        return request.answer(&response);
    }
    if mentions.is_empty() {
        mentions.extend(users::names(&image).into_iter().map(|user| (user, 1)));
    }
    let found = mentions.into_iter().map(|(user, count)| (user, look_up(&image, user, count)));
    let found = Vec::from_iter(found);
    response.results.extend(found.iter().map(|(user, found)| match found {
        Ok(infos) => UserResult {
            user,
            error_code: ErrorCode::NONE,
            error_message: None,
            credential_infos: infos.clone(),
        },
        Err((error_code, text)) => failed(user, *error_code, Some(text)),
    }));
    request.answer(&response)
}

/// `mentions` is how often the request names the user.
fn look_up(
    image: &ClusterImage,
    user: &str,
    mentions: usize,
) -> Result<Vec<CredentialInfo>, (ErrorCode, String)> {
    // The message must fit a string of the protocol, as the name alone does.
    let refusal = |code, text| Err((code, format!("{text}: {user:.1024}")));
    if mentions > 1 {
        let text = "Cannot describe SCRAM credentials for the same user twice in a single request";
        return refusal(ErrorCode::DUPLICATE_RESOURCE, text);
    }
    let info = |hash: Hash| {
        let iterations = users::credential(image, user, hash)?.iterations.cast_signed();
        Some(CredentialInfo { mechanism: hash.code(), iterations })
    };
    let infos: Vec<_> = Hash::ALL.into_iter().filter_map(info).collect();
    if infos.is_empty() {
        let text = "Attempt to describe a user credential that does not exist";
        return refusal(ErrorCode::RESOURCE_NOT_FOUND, text);
    }
    Ok(infos)
}

fn failed<'a>(user: &'a str, error_code: ErrorCode, message: Option<&'a str>) -> UserResult<'a> {
    UserResult { user, error_code, error_message: message, credential_infos: Vec::new() }
}
