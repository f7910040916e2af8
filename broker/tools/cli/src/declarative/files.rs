//! Finds and reads the files that `ringlane apply` is given.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use ringlane_properties::decode_text;
use ringlane_reactor::host_files;

use super::yaml::{self, Document};
use super::{kustomize, rules};

const FILE_BYTES_MAX: u64 = 64 << 20;

/// Symbolic links can make a loop of directories.
const DEPTH_MAX: usize = 16;

/// A file that was read, or standard input.
pub(super) struct File {
    pub(super) path: PathBuf,
    pub(super) documents: Vec<Document>,
}

/// What the paths hold.
#[derive(Default)]
pub(super) struct Input {
    pub(super) files: Vec<File>,
    /// The files in directories that look like resources, but are hidden or have another suffix.
    pub(super) skipped: Vec<PathBuf>,
}

/// Reads files, the YAML and JSON files below directories, and `-`.
pub(super) fn read(paths: &[PathBuf]) -> Result<Input, Failure> {
    let mut input = Input::default();
    paths.iter().try_for_each(|path| add(path, 0, &mut input))?;
    Ok(input)
}

fn add(path: &Path, depth: usize, input: &mut Input) -> Result<(), Failure> {
    let name = path.display().to_string();
    let failed = |error: io::Error| Failure::from(format!("cannot read {name}: {error}"));
    if !path.is_dir() {
        let bytes = bytes_of(path).map_err(failed)?;
        let text = decode_text(&bytes).map_err(|error| format!("{name}: {error}"))?;
        // Files that were joined with `cat` have a mark each.
        let text = text.replace('\u{feff}', "");
        input.files.push(File { path: path.to_owned(), documents: yaml::read(&name, &text)? });
        return Ok(());
    }
    if depth == DEPTH_MAX {
        return Err(format!("{name} is nested too deeply; is there a loop of links?").into());
    }
    for name in host_files::list(path).map_err(failed)? {
        let (inner, name) = (path.join(&name), name.to_ascii_lowercase());
        let is_data = [".yaml", ".yml", ".json"].iter().any(|end| name.ends_with(end));
        // Hidden names include .git, and the second copy in a mounted ConfigMap.
        if !name.starts_with('.') && (inner.is_dir() || is_data || kustomize::has_its_name(&inner))
        {
            add(&inner, depth + 1, input)?;
        } else if !name.ends_with(".md") && looks_like_resources(&inner) {
            input.skipped.push(inner);
        }
    }
    Ok(())
}

fn looks_like_resources(path: &Path) -> bool {
    let bytes = path.is_file().then(|| bytes_of(path).ok()).flatten().unwrap_or_default();
    let text = decode_text(&bytes).unwrap_or_default();
    let has = |word| text.contains(word);
    has("kafka.strimzi.io/") && (has("KafkaTopic") || has("KafkaUser"))
        || has(rules::API_VERSION) && has(rules::KIND)
}

fn bytes_of(path: &Path) -> io::Result<Vec<u8>> {
    ringlane_command::input::read_file_or_stdin(path, FILE_BYTES_MAX)
}
