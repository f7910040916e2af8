//! Finds the passwords of the declared SCRAM users.

use std::io;
use std::path::{Component, Path};

use ringlane_command::failure::Failure;
use ringlane_properties::Secret;

use super::model::{Declared, Password};
use super::secrets::SecretResource;
use crate::user::read_password;

/// Returns the environment variable that may hold the password of `user`.
pub(super) fn variable(user: &str) -> String {
    let name = user.to_ascii_uppercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("RINGLANE_PASSWORD_{name}")
}

/// Takes each password from its variable, from `secrets`, or from a file below `directory`.
pub(super) fn resolve(
    declared: &mut Declared,
    secrets: &[SecretResource],
    directory: Option<&Path>,
) -> Result<(), Failure> {
    if let Some(directory) = directory.filter(|directory| !directory.is_dir()) {
        return Err(format!("--secrets: {} is not a directory", directory.display()).into());
    }
    let users: Vec<String> = declared.passwords.keys().cloned().collect();
    for (user, password) in &mut declared.passwords {
        let name = variable(user);
        let given = ringlane_command::profiles::variable(&name).map(Secret::new);
        let mut others = users.iter().filter(|other| given.is_some() && *other != user);
        if let Some(other) = others.find(|other| variable(other) == name) {
            let problem =
                format!("the variable {name} would set the password of both {user} and {other}");
            return Err(format!("{problem}; use --secrets instead").into());
        }
        let found = choose(user, password, given, secrets, directory, &mut declared.notes)?;
        if found.as_ref().is_some_and(|value| value.expose().is_empty()) {
            return Err(format!("the password of {user} is empty").into());
        }
        password.value = found;
    }
    for secret in secrets {
        let is_used = declared.passwords.values().any(|password| is_source(secret, password));
        let unused = (!is_used).then_some("is not used for any user's password");
        if let Some(why) = secret.obstacle.or(unused) {
            let SecretResource { place, name, .. } = secret;
            declared.notes.push(format!("{place}: the Secret {name} {why}, and is skipped"));
        }
    }
    Ok(())
}

/// Returns the first password of the three sources. A note says if a rotation may have no effect.
fn choose(
    user: &str,
    password: &Password,
    given: Option<Secret>,
    secrets: &[SecretResource],
    directory: Option<&Path>,
    notes: &mut Vec<String>,
) -> Result<Option<Secret>, Failure> {
    let (secret, key) = &password.source;
    let in_files = from_secrets(secrets, password);
    let mounted = directory.map_or(Ok(None), |directory| from_file(directory, &password.source));
    let mut sources = [
        (variable(user), Ok(given)),
        (format!("the Secret {secret}"), in_files),
        (format!("--secrets {secret}/{key}"), mounted),
    ]
    .into_iter();
    while let Some((name, value)) = sources.next() {
        let Some(value) = value? else { continue };
        let differs = |other: &Secret| other.expose() != value.expose();
        for (other, _) in sources.filter(|(_, it)| it.iter().flatten().any(differs)) {
            notes.push(format!(
                "{user} gets the password from {name}, which overrides the different one from \
                 {other}"
            ));
        }
        return Ok(Some(value));
    }
    let lack = if secrets.iter().any(|it| is_source(it, password) && it.obstacle.is_none()) {
        format!("the Secret {secret} has no key {key}")
    } else if directory.is_some() {
        format!("the --secrets directory has no file {secret}/{key}")
    } else if password.is_referenced {
        format!("the files have no Secret {secret}")
    } else {
        return Ok(None);
    };
    notes.push(format!("{lack}, so {user} gets no new password"));
    Ok(None)
}

fn is_source(secret: &SecretResource, password: &Password) -> bool {
    let namespaces = secret.namespace.as_ref().zip(password.namespace.as_ref());
    secret.name == password.source.0 && namespaces.is_none_or(|(own, wanted)| own == wanted)
}

fn from_secrets(
    secrets: &[SecretResource],
    password: &Password,
) -> Result<Option<Secret>, Failure> {
    let (name, key) = &password.source;
    let mut first: Option<&Secret> = None;
    for secret in secrets.iter().filter(|secret| is_source(secret, password)) {
        let Some(value) = secret.values.get(key) else { continue };
        let value = value.as_ref().ok_or_else(|| {
            let problem = format!("data.{key} of the Secret {name} is not text in base64");
            format!("{}: {problem}; encode it, or move it to stringData", secret.place)
        })?;
        if first.get_or_insert(value).expose() != value.expose() {
            let remedy = "remove one, or give them and their users a metadata.namespace";
            return Err(format!("two Secrets named {name} differ in {key}: {remedy}").into());
        }
    }
    Ok(first.cloned())
}

fn from_file(directory: &Path, (name, key): &(String, String)) -> Result<Option<Secret>, Failure> {
    // The files may come from anybody with a merge request, and must not name other files.
    let is_name = |part: &str| Path::new(part).components().eq([Component::Normal(part.as_ref())]);
    if !is_name(name) || !is_name(key) {
        return Err(format!("{name} and {key} are not a valid Secret name and key").into());
    }
    let path = directory.join(name).join(key);
    match read_password(&path) {
        Ok(password) => Ok(Some(Secret::new(password))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{}: {error}", path.display()).into()),
    }
}
