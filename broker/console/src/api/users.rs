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

pub(super) async fn set(context: Context) -> Reply {
    let NewPassword { password } = context.body()?;
    if password.is_empty() {
        return Err(ApiError::invalid("The password is empty."));
    }
    let users = ScramUsers::new(&context.client);
    users.set(context.text("user")?, hash(&context)?, &password, ITERATIONS).await?;
    Ok(Json::done())
}

pub(super) async fn delete(context: Context) -> Reply {
    ScramUsers::new(&context.client).delete(context.text("user")?, hash(&context)?).await?;
    Ok(Json::done())
}

fn hash(context: &Context) -> Result<Hash, ApiError> {
    Hash::from_mechanism_name(context.text("mechanism")?)
        .ok_or_else(|| ApiError::invalid("The mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512."))
}
