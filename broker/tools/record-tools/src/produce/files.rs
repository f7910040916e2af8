//! Whole files as records, one each; of a directory every file below it, in the order of their paths.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use ringlane_command::input;
use ringlane_command::output::eprint_line;
use ringlane_properties::decode_text;
use ringlane_reactor::Reactor;

use super::Sink;

/// No record can be longer than the length of a batch says.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// Puts each file into `sink`, with its path as key if `key_is_path`.
pub(super) async fn produce(
    reactor: &Reactor,
    sink: &Sink<'_>,
    paths: &[PathBuf],
    key_is_path: bool,
) -> Result<(), Failure> {
    let disk = reactor.disk();
    // Still to be looked at, the next one last.
    let mut open: Vec<PathBuf> = paths.iter().rev().cloned().collect();
    while let Some(path) = open.pop() {
        let failed = |error| unreadable(&path, &error);
        if path.metadata().map_err(failed)?.is_dir() {
            open.extend(files_in(&path).map_err(failed)?.into_iter().rev());
            continue;
        }
        let mut content = disk.read(&path, FILE_BYTES_MAX).await.map_err(failed)?;
        input::check_file(&path, &content).map_err(failed)?;
        if sink.encoders.value.is_some() {
            let text = decode_text(&content)
                .map_err(|error| failed(io::Error::other(error)))?
                .into_owned();
            content = text.into_bytes();
        }
        let key = key(&path);
        let key = match (key_is_path, &key) {
            (false, _) => None,
            (true, Some(key)) => Some(key.as_bytes()),
            (true, None) => {
                let sentence = format!(
                    "the path {} is not UTF-8 and cannot be a key: rename it, or leave out --key-is-path",
                    path.display()
                );
                return Err(Failure::Failed(sentence));
            }
        };
        sink.names.borrow_mut().push(path.display().to_string());
        sink.put(key, Some(&content)).await?;
    }
    Ok(())
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    let path = path.display();
    Failure::Failed(match error.kind() {
        io::ErrorKind::FileTooLarge => {
            format!(
                "{path} has more than {FILE_BYTES_MAX} bytes, which is too large for one record; \
                 split the file"
            )
        }
        _ => format!("cannot read {path}: {error}"),
    })
}

/// The files and directories in `directory`, in order. Says which entries it leaves out, and why.
///
/// The reactor's listing lacks names that are not UTF-8. These files are a user's: none may get lost.
fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in directory.read_dir()? {
        let entry = entry?;
        let path = entry.path();
        let is_link = entry.file_type()?.is_symlink();
        let why = match path.metadata() {
            Err(_) if is_link => "a broken symbolic link",
            // It may lead back here.
            Ok(target) if target.is_dir() && is_link => {
                "a link to a directory; pass it to --file directly to read its files"
            }
            Ok(target) if target.is_dir() || target.is_file() => {
                found.push(path);
                continue;
            }
            Ok(_) => "a pipe, a socket or a device; pass it to --file directly to read it",
            Err(error) => return Err(error),
        };
        eprint_line(format!("ringlane: left out {}: {why}", path.display()));
    }
    found.sort();
    Ok(found)
}

/// The path as it was given, without `.` in it, and without leading `..`: below another directory
/// it leads to a file again.
fn key(path: &Path) -> Option<String> {
    use std::path::Component;
    path.components()
        .skip_while(|component| matches!(component, Component::CurDir | Component::ParentDir))
        .collect::<PathBuf>()
        .to_str()
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_the_path_without_dots() {
        assert_eq!(key(Path::new("./a/./b.txt")).as_deref(), Some("a/b.txt"));
        assert_eq!(key(Path::new("../../a/b.txt")).as_deref(), Some("a/b.txt"));
        assert_eq!(key(Path::new("/tmp/b.txt")).as_deref(), Some("/tmp/b.txt"));
    }
}
