//! Finds the commit that `--version` prints.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let version = env!("CARGO_PKG_VERSION");
    match commit() {
        Some(commit) => println!("cargo:rustc-env=SHAKEDOWN_VERSION={version} ({commit})"),
        None => println!("cargo:rustc-env=SHAKEDOWN_VERSION={version}"),
    }
}

/// `None` without Git, and for a copy of the sources that is not a checkout.
fn commit() -> Option<String> {
    // An unpacked copy can be inside the repository of another project.
    if git(&["rev-parse", "--show-prefix"])? != "crates/cli/" {
        return None;
    }
    git(&["ls-files", "--error-unmatch", "build.rs"])?;

    // The log of `HEAD` grows with each commit and checkout. Cargo would always run this again for a file that is missing.
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }

    git(&["rev-parse", "--short=8", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
