//! The Cargo command that brings the broker beside this program up to date.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;

/// The beginnings of the variables in which `cargo run` describes the package that it runs.
const OF_PACKAGE: [&str; 6] = [
    "CARGO_MANIFEST_",
    "CARGO_PKG_",
    "CARGO_BIN_",
    "CARGO_CRATE_NAME",
    "CARGO_PRIMARY_PACKAGE",
    "OUT_DIR",
];

/// Returns the command that builds the broker into `folder`, such as `target/release`. `inherited`
/// are the names of this process's variables.
///
/// Build scripts watch the variables of `cargo run`, as that of `ring` does. If the command had
/// them, it would compile all that depends on such a crate again, and so would the next build from
/// a shell.
pub(super) fn build_broker(
    cargo: &OsStr,
    manifest: &str,
    folder: &Path,
    inherited: impl Iterator<Item = OsString>,
) -> Command {
    let mut command = Command::new(cargo);
    command.args(["build", "--package", "ringlane", "--bin", "ringlane"]);
    command.args(["--manifest-path", manifest]);
    if folder.ends_with("release") {
        command.arg("--release");
    }
    if let Some(target) = folder.parent() {
        command.arg("--target-dir").arg(target);
    }
    for name in inherited {
        if OF_PACKAGE.iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    command
}

#[test]
fn the_build_shows_its_progress_and_has_the_variables_of_a_shell() {
    let of_run = ["CARGO_MANIFEST_DIR", "CARGO_MANIFEST_PATH", "CARGO_PKG_NAME", "OUT_DIR"];
    let of_user = ["CARGO_HOME", "CARGO_PROFILE_RELEASE_LTO", "CARGO_BUILD_JOBS", "RUSTFLAGS"];
    let inherited = of_run.into_iter().chain(of_user).map(OsString::from);
    let command = build_broker("cargo".as_ref(), "Cargo.toml", "t/release".as_ref(), inherited);
    assert_eq!(Vec::from_iter(command.get_envs()), of_run.map(|name| (OsStr::new(name), None)));
    assert_eq!(
        Vec::from_iter(command.get_args()).join(" ".as_ref()),
        "build --package ringlane --bin ringlane --manifest-path Cargo.toml --release \
         --target-dir t"
    );
}
