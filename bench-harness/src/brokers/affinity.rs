//! Lends a JVM all CPUs while it warms up. On the CPUs of the measurement, its compiler would
//! compete with the load for many minutes.

use std::process::{Command, Stdio};

use ringlane_reactor::allowed_cpus;

use super::cpu_list;
use crate::proc::process;

/// Threads start and end while their CPUs are changed one by one.
const ATTEMPTS_MAX: usize = 10;

pub(crate) fn is_java(pid: u32) -> bool {
    process(pid).and_then(|it| it.stat().ok()).is_some_and(|stat| stat.comm == "java")
}

/// Runs `work` while `pids` may use all CPUs, and then pins them as before. All threads of each
/// process must have the same CPUs.
pub(crate) fn unpinned<T>(
    pids: &[u32],
    work: impl FnOnce() -> Result<T, String>,
) -> Result<T, String> {
    let pinned = |&pid: &u32| Some((pid, cpu_list(&cpus_of(pid)?)));
    let before: Vec<(u32, String)> = pids.iter().filter_map(pinned).collect();
    let all = cpu_list(&allowed_cpus());
    let outcome = before.iter().try_for_each(|(pid, _)| pin(*pid, &all)).and_then(|()| work());
    let restored = before.iter().try_for_each(|(pid, cpus)| pin(*pid, cpus));
    outcome.and_then(|value| restored.map(|()| value))
}

fn pin(pid: u32, cpus: &str) -> Result<(), String> {
    for _ in 0..ATTEMPTS_MAX {
        let mut taskset = Command::new("taskset");
        taskset.args(["-a", "-p", "-c", cpus, &pid.to_string()]).stdin(Stdio::null());
        if taskset.output().is_ok_and(|output| output.status.success()) && threads_agree(pid) {
            return Ok(());
        }
    }
    Err(format!("taskset cannot move the broker's process {pid} to CPU {cpus}"))
}

fn threads_agree(pid: u32) -> bool {
    let threads = process(pid).and_then(|it| it.tasks().ok()).into_iter().flatten().flatten();
    let (main, mut lists) = (cpus_of(pid), threads.filter_map(|it| cpus_of(it.tid as u32)));
    lists.all(|list| Some(list) == main)
}

/// Returns the CPUs on which a process or a thread may run.
pub(super) fn cpus_of(pid: u32) -> Option<Vec<usize>> {
    let ranges = process(pid)?.status().ok()?.cpus_allowed_list?;
    Some(ranges.into_iter().flat_map(|(first, last)| first as usize..=last as usize).collect())
}

#[test]
fn a_process_is_pinned_again_even_if_the_work_fails() {
    let mut child = Command::new("sleep").arg("60").spawn().expect("sleep");
    let (pid, cpu) = (child.id(), allowed_cpus()[0].to_string());
    let cpus = || cpu_list(&cpus_of(pid).unwrap_or_default());
    let during = pin(pid, &cpu).and_then(|()| unpinned::<()>(&[pid], || Err(cpus())));
    let after = cpus();
    child.kill().and_then(|()| child.wait()).expect("our child");
    assert_eq!((during.err(), after), (Some(cpu_list(&allowed_cpus())), cpu));
}
