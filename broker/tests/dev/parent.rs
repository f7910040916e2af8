//! `--exit-with-parent` follows the process that started the run, and not one of its threads.

use std::path::Path;
use std::thread;

use super::{Run, is_empty, ringlane, text, wait_for_the_end_of_the_brokers};
use crate::support::broker::{Directory, wait_until};

const ARGUMENTS: [&str; 2] = ["--json", "--exit-with-parent"];

#[test]
fn a_run_ends_and_deletes_its_data_when_its_parent_is_killed() {
    let temporary = Directory::new();
    let mut shell = Run::by_shell(r#""$0" "$@" & wait"#, &temporary, &ARGUMENTS);
    let ready = shell.ready();
    assert!(Path::new(text(&ready["data_dir"])).exists());
    shell.process.kill().expect("a child");
    wait_for_the_end_of_the_brokers(&ready);
    wait_until("the data is deleted", || is_empty(&temporary.path("")).then_some(()));
    assert!(shell.log().contains("the parent process has ended"), "{}", shell.log());
}

#[test]
fn a_run_outlives_the_thread_that_started_it() {
    let temporary = Directory::new();
    let start = || {
        let mut run = Run::start(&temporary, &ARGUMENTS);
        let ready = run.ready();
        (run, ready)
    };
    let (mut run, ready) = thread::scope(|scope| scope.spawn(start).join()).expect("it starts");
    ringlane(&ready, &["produce", "orders"], b"one\n");
    assert_eq!(ringlane(&ready, &["consume", "orders", "--until-end"], b""), "one\n");
    run.stop();
    assert!(!run.log().contains("parent"), "{}", run.log());
}
