//! How a test reports that this host cannot run it.

use std::io::Write;

/// Reports that the calling test is skipped. `.ci/run` counts these lines, and its long mode fails
/// on them.
pub fn skip_test(reason: &str) {
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {reason}\n", thread.name().unwrap_or("a test"));
    // Not with a macro: the output of those is hidden when a test passes.
    let _ = std::io::stderr().write_all(line.as_bytes());
}
