//! Reads the Kubernetes Secrets among the files.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_command::failure::Failure;
use ringlane_properties::Secret;

use super::field::Field;
use super::model::CLUSTER_LABEL;

#[derive(Debug)]
pub(super) struct SecretResource {
    pub(super) place: String,
    pub(super) name: String,
    pub(super) namespace: Option<String>,
    /// `None` for a value that is not text in base64. Other keys may hold anything, such as a key
    /// store.
    pub(super) values: BTreeMap<String, Option<Secret>>,
    /// Why it cannot be used, after "it".
    pub(super) obstacle: Option<&'static str>,
}

/// Returns `None` for a Secret without a name, to which nothing can refer.
pub(super) fn read(
    resource: &Field<'_>,
    cluster: Option<&str>,
) -> Result<Option<SecretResource>, Failure> {
    let metadata = resource.get("metadata");
    let Some(name) = metadata.get("name").text()? else { return Ok(None) };
    let label = metadata.get("labels").get(CLUSTER_LABEL).text()?;
    let obstacle = if cluster.zip(label).is_some_and(|(wanted, label)| wanted != label) {
        Some("has the label of another cluster")
    } else {
        // Its ciphertext, which anybody can read in git, would become the password.
        (!resource.get("sops").value.is_null()).then_some("is encrypted")
    };
    Ok(Some(SecretResource {
        place: resource.place.to_owned(),
        name: name.to_owned(),
        namespace: metadata.get("namespace").text()?.map(str::to_owned),
        values: if obstacle.is_some() { BTreeMap::new() } else { values(resource)? },
        obstacle,
    }))
}

fn values(resource: &Field<'_>) -> Result<BTreeMap<String, Option<Secret>>, Failure> {
    let mut values = BTreeMap::new();
    for (key, field) in resource.get("data").entries()? {
        // `base64` wraps long lines, and Kubernetes accepts that.
        let encoded = field.text()?.unwrap_or_default().trim().replace(['\r', '\n'], "");
        let text = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        values.insert(key.to_owned(), text.map(Secret::new));
    }
    for (key, field) in resource.get("stringData").entries()? {
        let text = field.text()?.unwrap_or_default().to_owned();
        values.insert(key.to_owned(), Some(Secret::new(text)));
    }
    Ok(values)
}
