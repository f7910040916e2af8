//! What a host must offer, and the sentences that mend what it does not: said once, for the check at a broker's start
//! (`preflight.rs`) and for whoever looks at a host without starting one.

/// What glommio insists on for its own rings: memory that may be locked, in bytes.
pub const MEMLOCK_BYTES_MIN: u64 = 512 << 10;

/// Locked memory that leaves each shard its registered buffers, of which there is half of the limit at most, in bytes.
pub const MEMLOCK_BYTES_PER_SHARD: u64 = 2 * crate::uring::FIXED_BYTES_PER_SHARD as u64;

/// Returns the locked memory that `shards` shards cannot start without, on the kernel `release`.
///
/// Linux 6.14 to 7.2 charge the rings themselves to the limit. A shard has four, and glommio
/// registers 64 KiB with each of its three, which may leave nothing for the next shard's rings.
pub(crate) fn ring_memlock_bytes(release: &str, shards: usize) -> u64 {
    let is_charged = !is_older_than(release, (6, 14)) && is_older_than(release, (7, 3));
    let each = (224 << 10) + 12 * rustix::param::page_size();
    if is_charged { (shards * each) as u64 } else { 0 }
}

/// Returns the running kernel's release, or an empty text without `/proc`.
pub fn kernel_release() -> String {
    std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default().trim().to_owned()
}

/// What raises the limit of locked memory.
pub const MEMLOCK_REMEDY: &str = "raise the limit with `ulimit -l unlimited`, LimitMEMLOCK=infinity in the systemd unit, or \
     `--ulimit memlock=-1` for a container";

/// Descriptors of a process: what a start looks at together, and a first few connections.
pub(crate) const FILES_PER_PROCESS: u64 = 128;

/// Descriptors of a shard itself: its rings, eventfds, listeners, and a first few files.
pub(crate) const FILES_PER_SHARD: u64 = 64;

/// Below this many descriptors a broker of ordinary size meets the limit.
pub const FILES_WANTED: u64 = 65_536;

/// What raises the limit of open files.
pub const FILES_REMEDY: &str = "raise the limit with `ulimit -n 1048576`, LimitNOFILE=1048576 in the systemd unit, or \
     `--ulimit nofile=1048576` for a container";

/// The value of the sysctl kernel.io_uring_disabled that lets every process make rings.
pub const IO_URING_DISABLED_WANTED: u32 = 0;

/// The first kernel with DEFER_TASKRUN; multishot receive and buffer rings are older.
pub(crate) const KERNEL_MIN: (u32, u32) = (6, 1);

/// What mends an older kernel.
pub const OLD_KERNEL_REMEDY: &str = "boot Linux 6.1 or newer";

/// Whether a kernel's release (uname(2)) is below `KERNEL_MIN`; one that cannot be read is not.
pub fn is_too_old(release: &str) -> bool {
    is_older_than(release, KERNEL_MIN)
}

/// The oldest kernel that the project's tests boot.
const KERNEL_TESTED_MIN: (u32, u32) = (5, 10);

/// Returns a warning if a kernel's release is older than any that Ringlane is tested on.
pub fn untested_kernel_warning(release: &str) -> Option<String> {
    let (major, minor) = KERNEL_TESTED_MIN;
    is_older_than(release, KERNEL_TESTED_MIN).then(|| {
        format!(
            "Linux {release} is older than {major}.{minor}, the oldest kernel that Ringlane is \
            tested on: {OLD_KERNEL_REMEDY}, or test this host before you trust it with records"
        )
    })
}

/// Whether a kernel's release is below `version`; one that cannot be read is not.
pub fn is_older_than(release: &str, version: (u32, u32)) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) < version,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_compared_by_number() {
        assert!(is_too_old("5.19.17") && is_too_old("6.0.0-rc1"));
        assert!(!is_too_old("6.1.0") && !is_too_old("6.10") && !is_too_old("?"));
    }

    #[test]
    fn only_a_kernel_below_the_oldest_tested_gets_a_warning() {
        let warning = untested_kernel_warning("4.18.0-553.el8_10.x86_64").unwrap();
        assert!(warning.contains("4.18.0-553") && warning.contains("5.10"), "{warning}");
        assert!(untested_kernel_warning("5.9.16").is_some());
        for release in ["5.10.0-32-amd64", "6.1.0", ""] {
            assert_eq!(untested_kernel_warning(release), None);
        }
    }

    #[test]
    fn the_remedy_names_the_kernel_that_is_needed() {
        let (major, minor) = KERNEL_MIN;
        assert!(OLD_KERNEL_REMEDY.contains(&format!("Linux {major}.{minor} ")));
    }
}
