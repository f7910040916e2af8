//! The data takes little space, is durable, and is removed after a kill only if nobody wants it.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::{Path, PathBuf};

use ringlane_reactor::{FileOwner, skip_test};

use super::{Run, ringlane, text};
use crate::support::broker::Directory;

fn used_bytes(path: &Path) -> u64 {
    let inside = fs::read_dir(path).into_iter().flatten().flatten();
    let own = fs::symlink_metadata(path).map_or(0, |it| it.blocks() * 512);
    own + inside.map(|entry| used_bytes(&entry.path())).sum::<u64>()
}

/// Creates what a killed run leaves in `parent`.
fn leftover(parent: &Directory, name: &str) -> PathBuf {
    let path = parent.path(name);
    fs::create_dir_all(path.join("broker-1")).expect("a directory");
    fs::write(path.join(format!("{name}.claim")), "").expect("a file");
    path
}

#[test]
fn the_next_run_removes_the_data_of_a_killed_one_and_nothing_else() {
    let (temporary, elsewhere) = (Directory::new(), Directory::new());
    let mut living = Run::start(&temporary, &["--json"]);
    let lives = PathBuf::from(text(&living.ready()["data_dir"]));
    let killed = Run::start(&temporary, &["--json"]).kill();
    assert!(killed.exists());

    let outside = leftover(&elsewhere, "ringlane-dev-00000001");
    symlink(&outside, temporary.path("ringlane-dev-00000001")).expect("a link");
    symlink(&outside, killed.join("link")).expect("a link");
    let renamed = temporary.path("ringlane-dev-00000003");
    fs::rename(leftover(&temporary, "ringlane-dev-00000002"), &renamed).expect("renamed");
    let named = temporary.path("ringlane-dev-00000004");
    Run::start(&Directory::new(), &["--json", "--data-dir", named.to_str().expect("text")]).kill();
    let like_a_killed_one = leftover(&temporary, "ringlane-dev-00000005");

    let mut next = Run::start(&temporary, &["--json"]);
    next.ready();
    for removed in [killed, like_a_killed_one] {
        assert!(!removed.exists(), "{}", next.log());
        assert!(next.log().contains(&format!("removed {}", removed.display())), "{}", next.log());
    }
    for kept in [lives, outside, renamed, named] {
        assert!(kept.join("broker-1").exists(), "{}: {}", kept.display(), next.log());
    }
}

#[test]
fn root_leaves_the_data_of_other_users() {
    if FileOwner::of_process().user != 0 {
        return skip_test("only root can create a directory for another user");
    }
    let temporary = Directory::new();
    let foreign = leftover(&temporary, "ringlane-dev-00000001");
    chown(&foreign, Some(65_534), None).expect("root may");
    Run::start(&temporary, &[]).ready_line();
    assert!(foreign.join("broker-1").exists());
}

#[test]
fn a_killed_run_has_its_records_and_is_kept_once_it_is_named() {
    let temporary = Directory::new();
    let mut run = Run::start(&temporary, &["--json", "--topic", "orders:3"]);
    ringlane(&run.ready(), &["produce", "orders"], b"acknowledged\n");
    let data = run.kill().display().to_string();

    let mut run = Run::start(&temporary, &["--json", "--topic", "orders:3", "--data-dir", &data]);
    assert_eq!(
        ringlane(&run.ready(), &["consume", "orders", "--until-end"], b""),
        "acknowledged\n"
    );
    assert!(run.log().contains("no longer temporary"), "{}", run.log());
    run.stop();
    Run::start(&temporary, &[]).ready_line();

    let mut run = Run::start(&temporary, &["--topic", "orders:4", "--data-dir", &data]);
    assert_eq!(run.ended().code(), Some(1));
    assert!(run.log().contains("give --topic orders:3"), "{}", run.log());
    assert!(used_bytes(Path::new(&data)) < 10_000_000, "a restart reserves nothing either");
}

#[test]
fn a_broker_takes_under_ten_megabytes_and_still_takes_a_large_record() {
    let temporary = Directory::new();
    let arguments = ["--json", "--topic", "orders", "--set=message.max.bytes=7000000"];
    let mut run = Run::start(&temporary, &arguments);
    let ready = run.ready();
    ringlane(&ready, &["produce", "orders"], b"one\n");
    ringlane(&ready, &["consume", "orders", "--until-end", "--group", "readers"], b"");
    let used = used_bytes(Path::new(text(&ready["data_dir"])));
    assert!((4096..10_000_000).contains(&used), "{used} bytes");

    let large = "x".repeat(6_000_000) + "\n";
    ringlane(&ready, &["produce", "orders"], large.as_bytes());
    let all = ringlane(&ready, &["consume", "orders", "--until-end"], b"");
    assert!(all == format!("one\n{large}"), "{} bytes", all.len());
}
