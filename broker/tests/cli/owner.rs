//! Commands that write to a data directory keep its owner.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use super::logs::stopped;
use crate::support::broker::{Launch, set, wait_until};

const OWNER: &str = "54321";
const BINARY: &str = env!("CARGO_BIN_EXE_ringlane");

fn assert_owned(data: &Path) {
    let foreign = ["!", "-uid", OWNER, "-o", "!", "-gid", OWNER];
    let found = Command::new("find").arg(data).args(foreign).output().expect("find runs");
    assert!(found.status.success());
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
}

#[test]
fn root_writes_as_the_owner_and_another_user_is_refused() {
    if fs::metadata("/proc/self").expect("procfs").uid() != 0 {
        return ringlane_reactor::skip_test("needs root, to give files to another user");
    }
    let (directory, data) = stopped();
    let chown = Command::new("chown").args(["-R", "54321:54321"]).arg(&data).status();
    assert!(chown.expect("chown runs").success());
    // Root can still reach what the owner cannot.
    let set_mode = |mode| fs::set_permissions(directory.path(""), fs::Permissions::from_mode(mode));
    set_mode(0o700).expect("changed");
    let rebuild = ["log", "index", "--rebuild", "--all"];
    let measure = ["tune", "disk", "--seconds=1", "--mib=16", "--shards=1"];
    for (arguments, dir) in [(&rebuild[..], data.join("t-0")), (&measure, data.clone())] {
        let output = Command::new(BINARY).args(arguments).arg(dir).output().expect("it runs");
        assert!(output.status.success(), "{output:?}");
        assert_owned(&data);
    }

    let dirs = format!("log.dirs={}", data.display());
    let settings = [&dirs, "listeners=PLAINTEXT://127.0.0.1:0", "ringlane.shards=1"];
    let quiet = ["ringlane.metrics.listener=", "ringlane.console.listener="];
    let small = ["ringlane.journal.file.bytes=4194304"];
    let mut broker = Launch::new(&directory, &set(&[&settings[..], &quiet, &small].concat()));
    let address = wait_until("the broker is ready", || broker.address());
    let create = ["topic", "create", "new", "--bootstrap", &address];
    assert!(Command::new(BINARY).args(create).output().expect("it runs").status.success());
    wait_until("the log exists", || data.join("new-0").exists().then_some(()));
    drop(broker);
    assert_owned(&data);

    set_mode(0o755).expect("changed");
    // The other user may be unable to reach the build directory, but can run an open file.
    let mut other = Command::new("/proc/self/fd/0");
    other.stdin(fs::File::open(BINARY).expect("the binary")).uid(54322).gid(54322);
    let output =
        other.args(["cluster", "recover", "--execute"]).arg(&data).output().expect("it runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && error.contains("belongs to user 54321"), "{error}");
}
