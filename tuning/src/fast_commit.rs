//! Finds out whether the data is on an ext4 with the feature `fast_commit`. With it, Linux has lost
//! writes in a power cut after their sync had succeeded: direct ones, and plain appends through the
//! page cache, too. No mount option shows it.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::mounts::{self, Mount};
use crate::root::Root;

/// `EXT4_FEATURE_COMPAT_FAST_COMMIT`, and where the device has `s_feature_compat`.
const FEATURE: u32 = 0x400;
const FEATURES_POSITION: u64 = 1024 + 0x5c;

/// Returns why `directory` must hold no data, if it is, or would be created, on an ext4 with
/// `fast_commit`. Before Linux 6.18, only root can tell before something was synced there. With
/// `may_write`, others sync a temporary file to find out.
pub fn fast_commit_refusal(directory: &Path, may_write: bool) -> Option<String> {
    let (root, absolute) = (Root::default(), std::path::absolute(directory).ok()?);
    let real = absolute.ancestors().find_map(|ancestor| ancestor.canonicalize().ok())?;
    let mount = mounts::of(&root.text("/proc/self/mounts").ok()?, real.to_str()?)?;
    if may_write && mount.file_system == "ext4" && features(&mount).is_none() {
        // The first sync after a mount is never a fast commit.
        sync_a_file(&real);
        sync_a_file(&real);
    }
    is_enabled(&root, &mount).then(|| {
        let remedy = remedy(&mount);
        format!("{} is on an ext4 file system with fast_commit; {remedy}", directory.display())
    })
}

/// A directory that cannot be written fails the startup with a better message.
fn sync_a_file(directory: &Path) {
    let path = directory.join(format!(".ringlane-sync-{}", std::process::id()));
    if let Ok(file) = File::create_new(&path) {
        let _ = file.sync_all();
        let _ = std::fs::remove_file(&path);
    }
}

pub(crate) fn remedy(mount: &Mount) -> String {
    format!(
        "a power cut can lose acknowledged records there: unmount {}, run \
         `tune2fs -O ^fast_commit {}`, and mount it again, or use another file system",
        mount.point, mount.device
    )
}

pub(crate) fn is_enabled(root: &Root, mount: &Mount) -> bool {
    if mount.file_system != "ext4" {
        return false;
    }
    let features = root.is_machine().then(|| features(mount)).flatten();
    // A feature that was removed while the file system was mounted stays in use.
    features.is_some_and(|features| features & FEATURE != 0) || has_counted_commits(root, mount)
}

fn features(mount: &Mount) -> Option<u32> {
    ringlane_reactor::ext4_compatible_features(mount.point.as_ref()).ok().or_else(|| {
        let mut bytes = [0; 4];
        File::open(&mount.device).ok()?.read_exact_at(&mut bytes, FEATURES_POSITION).ok()?;
        Some(u32::from_le_bytes(bytes))
    })
}

/// The kernel counts fast commits, and the reasons that prevented one, only if the feature is on.
/// The count of `ineligible` commits proves nothing: on older kernels such as Linux 5.10, it has
/// every sync of a file system without the feature.
fn has_counted_commits(root: &Root, mount: &Mount) -> bool {
    let real_name = root.real_names(&mount.device).pop();
    let name = real_name.as_deref().or(mount.device.rsplit('/').next()).unwrap_or_default();
    let counters = root.text(&format!("/proc/fs/ext4/{name}/fc_info")).unwrap_or_default();
    counters.lines().any(|line| {
        let reason = line.split_once("\":\t").map(|(_, count)| count);
        line.strip_suffix(" commits").or(reason).is_some_and(|count| count != "0")
    })
}
