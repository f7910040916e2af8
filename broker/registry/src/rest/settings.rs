//! `/config` and `/mode`, of a subject or of the registry.

use serde_json::{Map, Value, json};

use super::context::{Body, Context};
use crate::access::Action;
use crate::decide::settings;
use crate::error::{self, Error, Result};
use crate::model::{Config, Level, Mode};

const GROUP_BYTES_MAX: usize = 1024;

/// Every user may read the registry's own settings.
async fn begin_read(context: &Context<'_>, subject: Option<&str>) -> Result<()> {
    if subject.is_some() {
        context.require(Action::Read, subject)?;
    }
    context.registry.store.sync().await
}

fn not_configured(code: u32, subject: Option<&str>, what: &str) -> Error {
    let subject = subject.unwrap_or_default();
    Error::new(code, format!("Subject '{subject}' does not have subject-level {what} configured"))
}

pub(super) async fn config(context: &Context<'_>, subject: Option<&str>) -> Result<Body> {
    begin_read(context, subject).await?;
    context.with(|state| {
        if subject.is_none() || context.flag("defaultToGlobal") {
            return Ok(json!(state.config(subject, &context.registry.defaults)).into());
        }
        let own = state.own_config(subject).map(|config| json!(config).into());
        own.ok_or_else(|| not_configured(error::NO_CONFIG, subject, "compatibility"))
    })
}

/// Requests call the level `compatibility`, and responses `compatibilityLevel`.
fn parse_config(mut fields: Map<String, Value>) -> Result<Config> {
    let names = ["compatibility", "compatibilityLevel"];
    let level =
        names.map(|name| fields.remove(name)).into_iter().flatten().find(|it| !it.is_null());
    let level = level.map(|it| it.as_str().unwrap_or_default().parse::<Level>()).transpose();
    let invalid = |reason: String| {
        Error::new(error::INVALID_LEVEL, format!("Invalid compatibility level: it {reason}."))
    };
    let compatibility_level = level.map_err(invalid)?;
    let config = serde_json::from_value::<Config>(fields.into());
    let config = config
        .map_err(|it| Error::new(error::UNPROCESSABLE, format!("{:.200}", it.to_string())))?;
    let config = Config { compatibility_level, ..config.trimmed() };
    if let Some(name) = config.unsupported.keys().next() {
        return Err(Error::unsupported(format!("the config {name:.100}")));
    }
    if config.compatibility_group.as_ref().is_some_and(|name| name.len() > GROUP_BYTES_MAX) {
        return Err(Error::new(error::UNPROCESSABLE, "compatibilityGroup exceeds 1,024 bytes."));
    }
    if config == Config::default() {
        return Err(invalid("is missing".to_owned()));
    }
    Ok(config)
}

pub(super) async fn set_config(context: &Context<'_>, subject: Option<&str>) -> Result<Body> {
    context.begin(Action::Configure, subject).await?;
    let update = context.body(parse_config).await?;
    let result =
        context.registry.store.write(|state| settings::set_config(state, subject, &update));
    let result = result.await;
    let mut echo = json!(Config { compatibility_level: None, ..update.clone() });
    if let Some(level) = update.compatibility_level {
        echo["compatibility"] = json!(level);
    }
    context.audited(subject, result.map(|()| echo))
}

pub(super) async fn delete_config(context: &Context<'_>, subject: Option<&str>) -> Result<Body> {
    context.begin(Action::Configure, subject).await?;
    let (store, defaults) = (&context.registry.store, &context.registry.defaults);
    let result = store.write(|state| settings::delete_config(state, subject, defaults)).await;
    context.audited(subject, result.map(|config| json!(config)))
}

pub(super) async fn mode(context: &Context<'_>, subject: Option<&str>) -> Result<Body> {
    begin_read(context, subject).await?;
    let mode = context.with(|state| {
        let is_inherited = subject.is_none() || context.flag("defaultToGlobal");
        if is_inherited { Some(state.mode(subject)) } else { state.own_mode(subject) }
    });
    let mode = mode.ok_or_else(|| not_configured(error::NO_MODE, subject, "mode"))?;
    Ok(json!({ "mode": mode }).into())
}

pub(super) async fn set_mode(context: &Context<'_>, subject: Option<&str>) -> Result<Body> {
    #[derive(serde::Deserialize)]
    struct Update {
        mode: Option<String>,
    }
    context.begin(Action::Configure, subject).await?;
    let mode =
        context.body(|update: Update| Ok(update.mode)).await?.unwrap_or_default().parse::<Mode>();
    let mode =
        mode.map_err(|it| Error::new(error::INVALID_MODE, format!("Invalid mode: it {it}.")))?;
    // An import chooses ids, which all subjects share.
    if mode == Mode::Import {
        context.require(Action::Configure, None)?;
    }
    let (store, is_forced) = (&context.registry.store, context.flag("force"));
    let result = store.write(|state| settings::set_mode(state, subject, mode, is_forced)).await;
    context.audited(subject, result.map(|()| json!({ "mode": mode })))
}

pub(super) async fn delete_mode(context: &Context<'_>, subject: &str) -> Result<Body> {
    context.begin(Action::Configure, Some(subject)).await?;
    let result = context.registry.store.write(|state| settings::delete_mode(state, subject)).await;
    context.audited(Some(subject), result.map(|mode| json!({ "mode": mode })))
}
