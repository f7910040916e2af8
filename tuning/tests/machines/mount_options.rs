//! What `check` says of `lazytime`, `discard` and `fast_commit`.

use ringlane_tuning::{Report, check};

use crate::tree::Tree;

fn mounted(file_system: &str, options: &str) -> Report {
    let tree = Tree::empty();
    let mounts = format!("/dev/a /var/lib/ringlane {file_system} {options} 0 0\n");
    tree.write("/proc/mounts", mounts.as_bytes());
    tree.write("/proc/self/mounts", mounts.as_bytes());
    check(&tree.machine(), |knob| knob.name == "mount_options")
}

#[test]
fn lazytime_is_advised_on_xfs_and_fails_no_check() {
    let report = mounted("xfs", "rw,noatime");
    assert!(report.to_string().contains("mount -o remount,lazytime /var/lib/ringlane"), "{report}");
    let json = report.json();
    assert_eq!((&json["well"], &json["left_to_people"]), (&true.into(), &0.into()));
    let readings = &json["knobs"][0]["readings"];
    assert_eq!(readings[0]["is"], "noatime");
    assert!(readings[1]["advice"].is_string() && readings[1]["left_to_you"].is_null(), "{json}");
    assert!(mounted("xfs", "rw,wsync").to_string().contains("remount,lazytime"));
    for (file_system, options) in [("xfs", "rw,lazytime,noatime"), ("ext4", "rw,noatime")] {
        assert_eq!(mounted(file_system, options).rows().count(), 1, "{file_system} {options}");
    }
}

#[test]
fn discard_gives_way_to_fstrim_and_xfs_needs_a_new_mount_for_that() {
    for (file_system, step) in [("ext4", "remount,nodiscard"), ("xfs", "unmount")] {
        let report = mounted(file_system, "rw,lazytime,discard");
        let remedies: Vec<&str> = report.left_to_people().map(|(_, _, text)| text).collect();
        assert_eq!(remedies.len(), 1, "{report}");
        assert!(remedies[0].contains(step) && remedies[0].contains("fstrim.timer"), "{report}");
    }
}

#[test]
fn fast_commit_is_found_by_its_counters() {
    // Linux 5.10 prints the second row after three syncs without the feature.
    for (commits, ineligible, renames, is_enabled) in
        [(0, 0, 0, false), (0, 3, 0, false), (0, 3, 3, true), (2, 1, 0, true)]
    {
        let counters = format!(
            "fc stats:\n{commits} commits\n{ineligible} ineligible\nIneligible reasons:\n\
             \"Cross rename\":\t0\n\"Dir renamed\":\t{renames}\n"
        );
        let tree = Tree::empty();
        tree.write("/proc/self/mounts", b"/dev/sda1 /var/lib/ringlane ext4 rw 0 0\n");
        tree.write("/proc/fs/ext4/sda1/fc_info", counters.as_bytes());
        let report = check(&tree.machine(), |knob| knob.name == "file_system").to_string();
        assert_eq!(report.contains("^fast_commit /dev/sda1"), is_enabled, "{report}");
    }
}
