//! DescribeDelegationToken (KIP-48): the tokens that the caller may see, with their passwords.

use ringlane_acl::{Operation, Principal, Resource};
use ringlane_sorted::SortedSet;
use ringlane_wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};

use super::credentials::{USER, token_settings};
use crate::apis::{Handled, Request};
use crate::security::sasl::tokens::Token;

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    let message: DescribeDelegationTokenRequest = request.decode()?;
    let settings = match token_settings(&request) {
        Ok(settings) => settings,
        Err(error_code) => {
            return request
                .answer(&DescribeDelegationTokenResponse { error_code, ..Default::default() });
        }
    };
    let wanted: Option<SortedSet<&str>> = message.owners.map(|owners| {
        let users = owners.into_iter().filter(|owner| owner.principal_type == USER);
        users.map(|owner| owner.principal_name).collect()
    });
    let selected = settings.select(&request.shard.image.current(), |token| {
        wanted.as_ref().is_none_or(|wanted| token.users().any(|user| wanted.contains(user)))
            && is_visible(&request, token)
    });
    let tokens = selected.iter().map(|(token, hmac)| describe(token, hmac, request.version));
    request
        .answer(&DescribeDelegationTokenResponse { tokens: tokens.collect(), ..Default::default() })
}

fn is_visible(request: &Request, token: &Token) -> bool {
    let owner = Principal::user(&token.owner);
    token.users().any(|user| user == request.session.principal.name())
        || request.is_allowed(Operation::Describe, Resource::delegation_token(&token.id))
        || request.is_allowed(Operation::DescribeTokens, Resource::user(owner.as_str()))
}

fn describe<'a>(token: &'a Token, hmac: &'a [u8], version: i16) -> DescribedDelegationToken<'a> {
    let since_v3 = |text: &'a str| if version >= 3 { text } else { "" };
    let renewer = |name: &'a String| DescribedDelegationTokenRenewer {
        principal_type: USER,
        principal_name: name,
    };
    DescribedDelegationToken {
        principal_type: USER,
        principal_name: &token.owner,
        token_requester_principal_type: since_v3(USER),
        token_requester_principal_name: since_v3(&token.requester),
        issue_timestamp: token.issued_ms,
        expiry_timestamp: token.expiry_ms,
        max_timestamp: token.expiry_ms_max,
        token_id: &token.id,
        hmac,
        renewers: token.renewers.iter().map(renewer).collect(),
    }
}
