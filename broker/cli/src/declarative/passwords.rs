//! Finds the passwords of the declared SCRAM users.

use std::io;
use std::path::{Component, Path};

use ringlane_properties::Secret;

use super::model::{Declared, Password};
use super::resources::Secrets;
use crate::failure::Failure;
use crate::user::read_password;

/// Returns the environment variable that may hold the password of `user`.
pub(super) fn variable(user: &str) -> String {
    let name = user.to_ascii_uppercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("RINGLANE_PASSWORD_{name}")
}

/// Takes each password from its variable, from `secrets`, or from a file below `directory`.
pub(super) fn resolve(
    declared: &mut Declared,
    secrets: &Secrets,
    directory: Option<&Path>,
) -> Result<(), Failure> {
    if let Some(directory) = directory.filter(|directory| !directory.is_dir()) {
        return Err(format!("--secrets: {} is no directory", directory.display()).into());
    }
    let users: Vec<String> = declared.passwords.keys().cloned().collect();
    for (user, password) in &mut declared.passwords {
        let name = variable(user);
        let given = ringlane_command::profiles::variable(&name).map(Secret::new);
        let mut others = users.iter().filter(|other| given.is_some() && *other != user);
        if let Some(other) = others.find(|other| variable(other) == name) {
            let problem = format!("{name} would be the password of both {user} and {other}");
            return Err(format!("{problem}; use --secrets instead").into());
        }
        password.value = if given.is_some() { given } else { from_secrets(secrets, password)? };
        if let Some(directory) = directory.filter(|_| password.value.is_none()) {
            password.value = from_file(directory, &password.source)?;
            let (secret, key) = &password.source;
            let note = format!("--secrets has no {secret}/{key}, so {user} gets no new password");
            declared.notes.extend(password.value.is_none().then_some(note));
        }
        if password.value.as_ref().is_some_and(|value| value.expose().is_empty()) {
            return Err(format!("the password of {user} is empty").into());
        }
    }
    Ok(())
}

fn from_secrets(secrets: &Secrets, password: &Password) -> Result<Option<Secret>, Failure> {
    let is_elsewhere = |namespace: &Option<String>| {
        namespace.as_ref().zip(password.namespace.as_ref()).is_some_and(|(a, b)| a != b)
    };
    let all = secrets.get(&password.source).into_iter().flatten();
    let mut values = all.filter(|(namespace, _)| !is_elsewhere(namespace)).map(|(_, value)| value);
    let Some(first) = values.next() else { return Ok(None) };
    if values.any(|other| other.expose() != first.expose()) {
        let (name, key) = &password.source;
        let remedy = "remove one, or give them and their users a metadata.namespace";
        return Err(format!("two Secrets named {name} differ in {key}: {remedy}").into());
    }
    Ok(Some(first.clone()))
}

fn from_file(directory: &Path, (name, key): &(String, String)) -> Result<Option<Secret>, Failure> {
    // The files may come from anybody with a merge request, and must not name other files.
    let is_name = |part: &str| Path::new(part).components().eq([Component::Normal(part.as_ref())]);
    if !is_name(name) || !is_name(key) {
        return Err(format!("{name} and {key} are not the name and the key of a Secret").into());
    }
    let path = directory.join(name).join(key);
    match read_password(&path) {
        Ok(password) => Ok(Some(Secret::new(password))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{}: {error}", path.display()).into()),
    }
}
