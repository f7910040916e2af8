//! Refuses a Kustomization whose result differs from the files themselves. A patch looks like a
//! whole resource, and would remove every setting that it does not repeat.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use serde_json::Value;

use super::files::File;
use super::model::CLUSTER_LABEL;

/// The fields that list files and directories.
const SOURCES: [&str; 2] = ["resources", "bases"];

/// The fields that add labels and annotations.
const METADATA: [&str; 3] = ["labels", "commonLabels", "commonAnnotations"];

/// The fields that change no topic, user or password.
const HARMLESS: [&str; 10] = [
    "apiVersion",
    "kind",
    "metadata",
    "namespace",
    "images",
    "replicas",
    "configMapGenerator",
    "generatorOptions",
    "sortOptions",
    "buildMetadata",
];

/// Returns whether Kustomize takes the file for a Kustomization, also without a kind.
pub(super) fn has_its_name(path: &Path) -> bool {
    let names = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
    path.file_name().is_some_and(|name| names.iter().any(|known| name == *known))
}

fn is_kustomization(path: &Path, document: &Value) -> bool {
    let version = document["apiVersion"].as_str();
    has_its_name(path)
        || version.map_or(document["kind"] == "Kustomization", |version| {
            version.starts_with("kustomize.config.k8s.io/")
        })
}

/// Removes the Kustomizations that only list `files`, and refuses any other. `selects` says whether
/// the cluster label matters.
pub(super) fn remove_plain(files: &mut [File], selects: bool) -> Result<(), Failure> {
    let read: BTreeSet<PathBuf> = files.iter().filter_map(|file| real(&file.path)).collect();
    let mut listed = BTreeSet::new();
    let mut directories = Vec::new();
    for File { path, documents } in files.iter_mut() {
        let directory = path.parent().filter(|parent| *parent != Path::new(""));
        let directory = directory.unwrap_or(Path::new("."));
        for document in documents.extract_if(.., |document| is_kustomization(path, &document.value))
        {
            let refuse = |problem: String| refusal(&document.place, &problem, directory);
            if let Some(field) = changing_field(&document.value, selects) {
                return Err(refuse(format!("has {field}, which only Kustomize can apply")));
            }
            let sources = SOURCES.iter().filter_map(|key| document.value[key].as_array());
            for source in sources.flatten().filter_map(Value::as_str) {
                let found = real(&directory.join(source));
                let found = found.filter(|found| read.iter().any(|file| file.starts_with(found)));
                let lacking = || refuse(format!("lists {source}, which is not among the files"));
                listed.insert(found.ok_or_else(lacking)?);
            }
            directories.push((directory.to_owned(), document.place));
        }
    }
    for File { path, documents } in files.iter() {
        let is_listed = real(path).is_none_or(|path| listed.contains(&path));
        let has_resource = documents.iter().any(|document| {
            document.value["kind"].as_str().is_some_and(|kind| kind.starts_with("Kafka"))
        });
        let covers = |directory: &Path| {
            real(path).zip(real(directory)).is_some_and(|(path, above)| path.starts_with(above))
        };
        let above = directories.iter().find(|(directory, _)| covers(directory));
        if let Some((directory, place)) = above.filter(|_| has_resource && !is_listed) {
            return Err(refusal(place, &format!("leaves out {}", path.display()), directory));
        }
    }
    Ok(())
}

fn real(path: &Path) -> Option<PathBuf> {
    path.canonicalize().ok()
}

fn changing_field(kustomization: &Value, selects: bool) -> Option<&String> {
    let changes = |(key, value): &(&String, &Value)| {
        if METADATA.contains(&key.as_str()) {
            let text = value.to_string();
            let text = if selects { text } else { text.replace(CLUSTER_LABEL, "") };
            return text.contains("strimzi.io/");
        }
        let is_empty = value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        !is_empty && !SOURCES.contains(&key.as_str()) && !HARMLESS.contains(&key.as_str())
    };
    kustomization.as_object()?.iter().find(changes).map(|(key, _)| key)
}

fn refusal(place: &str, problem: &str, directory: &Path) -> Failure {
    let remedy = format!("kubectl kustomize {} | ringlane apply -f -", directory.display());
    format!("{place}: this Kustomization {problem}; run `{remedy}`").into()
}
