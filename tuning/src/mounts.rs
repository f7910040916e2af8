//! What is mounted where, and how (proc_pid_mounts(5), fstab(5)).

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::root::{Root, Unread};

/// One mounted file system.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Mount {
    pub(crate) device: String,
    pub(crate) point: String,
    pub(crate) file_system: String,
    pub(crate) options: Vec<String>,
}

impl Mount {
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split_whitespace().map(unescape);
        let (device, point) = (fields.next()?, fields.next()?);
        let (file_system, options) = (fields.next()?, fields.next()?);
        let options = options.split(',').map(str::to_owned).collect();
        Some(Self { device, point, file_system, options })
    }

    pub(crate) fn has(&self, option: &str) -> bool {
        self.options.iter().any(|has| has == option)
    }

    /// Returns the name of its block device in sysfs. `device` may be any alias, as `/dev/root` or
    /// `/dev/md/data`, so this goes by the device number in proc_pid_mountinfo(5).
    pub(crate) fn kernel_name(&self, root: &Root) -> Option<String> {
        let text = root.text("/proc/self/mountinfo").ok()?;
        let number = text.lines().rev().find_map(|line| {
            let mut fields = line.split(' ');
            let (number, point) = (fields.nth(2)?, fields.nth(1)?);
            (unescape(point) == self.point).then_some(number)
        })?;
        root.link_name(&format!("/sys/dev/block/{number}"))
    }
}

/// Reads the mount that holds `path`, which has no symbolic links.
pub(crate) fn read(root: &Root, path: &str) -> Result<Mount, Unread> {
    let text = root.text("/proc/self/mounts").or_else(|_| root.text("/proc/mounts"))?;
    of(&text, path).ok_or(Unread::Missing)
}

/// The mount that holds `path`: the deepest, and of those on one point the last.
pub(crate) fn of(text: &str, path: &str) -> Option<Mount> {
    let holds = |mount: &Mount| Path::new(path).starts_with(&mount.point);
    let mounts = text.lines().filter_map(Mount::parse).filter(holds);
    // Of several that are equal, `max_by_key` gives the last.
    mounts.max_by_key(|mount| Path::new(&mount.point).components().count())
}

/// Returns the mount point above `directory` that `/etc/fstab` lists, if nothing is mounted there.
pub fn missing_mount(directory: &Path) -> Option<String> {
    let directory = std::path::absolute(directory).ok()?;
    // A symbolic link may lead to the mount point.
    let existing = directory.ancestors().find(|ancestor| ancestor.exists())?;
    let real: PathBuf = existing.canonicalize().ok()?.join(directory.strip_prefix(existing).ok()?);
    listed_but_missing(&fs::read_to_string("/etc/fstab").ok()?, &real, lacks_file_system)
}

/// `/proc/self/mounts` would not tell: systemd's sandbox binds an empty mount point onto itself.
fn lacks_file_system(point: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev());
    match (device(point), point.parent().map(device)) {
        (Ok(own), Some(Ok(parent))) => own == parent,
        (Err(error), _) => error.kind() == io::ErrorKind::NotFound,
        _ => false,
    }
}

fn listed_but_missing(
    fstab: &str,
    path: &Path,
    is_missing: impl Fn(&Path) -> bool,
) -> Option<String> {
    let lines = fstab.lines().filter(|line| !line.trim_start().starts_with('#'));
    // A bind mount may have the device of its parent.
    let is_expected = |it: &Mount| !["noauto", "bind", "rbind"].iter().any(|option| it.has(option));
    let mut above = lines.filter_map(Mount::parse).filter(|mount| path.starts_with(&mount.point));
    above.find(|mount| is_expected(mount) && is_missing(mount.point.as_ref())).map(|it| it.point)
}

/// Blanks, tabs, newlines and backslashes are written in octal.
fn unescape(field: &str) -> String {
    let mut text = String::new();
    let mut rest = field;
    while let Some((before, after)) = rest.split_once('\\') {
        text.push_str(before);
        match after.get(..3).and_then(|octal| u8::from_str_radix(octal, 8).ok()) {
            Some(byte) if byte.is_ascii() => {
                text.push(char::from(byte));
                rest = &after[3..];
            }
            _ => {
                text.push('\\');
                rest = after;
            }
        }
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_and_last_mount_counts() {
        let text = "/dev/a / ext4 rw 0 0\n/dev/b /var/lib xfs rw,noatime 0 0\n\
            /dev/c /var/lib/ring ext4 rw 0 0\n/dev/d /var/lib btrfs rw 0 0\nbroken\n";
        let device = |path| of(text, path).map(|mount| mount.device);
        assert_eq!(device("/var/lib/ringlane").as_deref(), Some("/dev/d"));
        assert_eq!(device("/var/lib/ring/x").as_deref(), Some("/dev/c"));
        assert_eq!(device("/home").as_deref(), Some("/dev/a"));
        assert_eq!(of("", "/x"), None);
    }

    #[test]
    fn only_a_listed_mount_above_the_path_can_be_missing() {
        let fstab = "# /dev/z /old xfs defaults 0 0\n/dev/a / ext4 defaults 0 1\n\
            UUID=1 /disk\\0401/ xfs nofail 0 0\n/dev/c /spare xfs noauto 0 0\n\
            /srv /bound none bind 0 0\n/dev/d none swap sw 0 0\n";
        let missing =
            |path: &str| listed_but_missing(fstab, path.as_ref(), |it| it.as_os_str() != "/");
        assert_eq!(missing("/disk 1/ringlane").as_deref(), Some("/disk 1/"));
        for path in ["/old/x", "/disk 10/x", "/spare/x", "/bound/x"] {
            assert_eq!(missing(path), None, "{path}");
        }
        assert!(!lacks_file_system("/".as_ref()) && !lacks_file_system("/proc".as_ref()));
        assert!(lacks_file_system("/proc/sys/vm".as_ref()) || !Path::new("/proc/sys/vm").exists());
        assert!(lacks_file_system("/no/such/place".as_ref()));
    }

    #[test]
    fn blanks_in_names_are_octal() {
        assert_eq!(unescape(r"/a\040b\134"), r"/a b\");
        assert_eq!(unescape(r"/a\9\400é\04"), r"/a\9\400é\04");
    }
}
