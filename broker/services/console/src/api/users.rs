//! Lists, sets and deletes SCRAM credentials.

use ringlane_client::ScramUsers;
use ringlane_sasl::scram::Hash;
use serde::{Deserialize, Serialize};

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;

/// Kafka's default.
const ITERATIONS: u16 = 4096;

#[derive(Serialize)]
struct Row {
    user: String,
    mechanism: &'static str,
    iterations: i32,
}

#[derive(Deserialize)]
struct NewPassword {
    password: String,
}

pub(super) async fn list(context: Context) -> Reply {
    let rows = ScramUsers::new(&context.client).list().await?.into_iter().map(|it| Row {
        user: it.user,
        mechanism: it.hash.mechanism_name(),
        iterations: it.iterations,
    });
    Ok(Json::of(&rows.collect::<Vec<_>>()))
}

/// Also replaces the user's other credential, with which the old password would stay valid.
pub(super) async fn set(context: Context) -> Reply {
    let NewPassword { password } = context.body()?;
    if password.is_empty() {
        return Err(ApiError::invalid("The password is empty."));
    }
    let (users, user) = (ScramUsers::new(&context.client), context.text("user")?);
    let (chosen, existing) = (hash(&context)?, users.list().await?);
    let target = |hash: Hash| {
        let old = existing.iter().find(|it| it.user == user && it.hash == hash);
        let iterations = old.and_then(|old| old.iterations.try_into().ok());
        (old.is_some() || hash == chosen).then_some((hash, iterations.unwrap_or(ITERATIONS)))
    };
    let targets = Vec::from_iter(Hash::ALL.into_iter().filter_map(target));
    users.set(user, &targets, &password, drop).await?;
    Ok(Json::done())
}

pub(super) async fn delete(context: Context) -> Reply {
    let (user, hash) = (context.text("user")?, hash(&context)?);
    ScramUsers::new(&context.client).delete(user, Some(hash)).await?;
    Ok(Json::done())
}

fn hash(context: &Context) -> Result<Hash, ApiError> {
    Hash::from_mechanism_name(context.text("mechanism")?)
        .ok_or_else(|| ApiError::invalid("The mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512."))
}
