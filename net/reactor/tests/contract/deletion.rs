//! Gradual deletion: files are freed in steps beside commits, and never under a reader.

use std::io::ErrorKind;
use std::time::Duration;

use ringlane_reactor::{Device, OpenOptions, race};

use crate::setting::{Setting, contract};

contract!(on 1: beside_commits_a_deletion_waits_between_its_steps, a_reader_keeps_its_bytes);

/// Creates a file of two steps and a byte, and returns that byte's position.
async fn large_file(setting: &Setting) -> (Device, u64) {
    let file = setting.disk().open(&setting.path("large"), OpenOptions::CREATE).await;
    let file = file.expect("is created");
    let step = if file.page_bytes() == 4096 { 4 << 20 } else { file.page_bytes() << 11 };
    file.write_at(b"x", 2 * step).expect("is written");
    (Device::new(&setting.reactor, &setting.directory), 2 * step)
}

async fn beside_commits_a_deletion_waits_between_its_steps(setting: Setting) {
    let (device, _) = large_file(&setting).await;
    let commits = async {
        loop {
            drop(device.begin_commit(4096));
            setting.reactor.sleep(Duration::from_millis(100)).await;
        }
    };
    let path = setting.path("large");
    race(commits, async { device.remove_file(&path).await.expect("is removed") }).await;
    let missing = setting.disk().metadata(&path).await.expect_err("it is gone");
    assert_eq!(missing.kind(), ErrorKind::NotFound);
    let space = setting.disk().space(&setting.directory).expect("it exists");
    let is_filling = space.free_bytes < space.total_bytes / 20;
    assert!(is_filling || device.stats().background_wait > Duration::ZERO);
}

async fn a_reader_keeps_its_bytes(setting: Setting) {
    let ((device, last), path) = (large_file(&setting).await, setting.path("large"));
    let reader = setting.disk().open(&path, OpenOptions::READ).await.expect("is opened");
    device.remove_file(&path).await.expect("is removed");
    assert_eq!(reader.read_at(vec![0; 2], last).await.expect("is read"), b"x");
}
