//! The tests of every fault once more, as an account without any privilege: what works for root only would go unnoticed
//! where the tests run as root.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

/// An account that owns nothing (`nobody`).
pub(crate) const ACCOUNT: u32 = 65_534;

/// Runs the tests of `machine` and `nemesis` without privileges; as an ordinary user there is nothing to do.
pub(crate) fn run() -> anyhow::Result<()> {
    if !rustix::process::geteuid().is_root() {
        println!("this account has no privileges: the tests have run without already");
        return Ok(());
    }
    let directory = tempfile::TempDir::with_prefix("shakedown-unprivileged-")?;
    std::os::unix::fs::chown(&directory, Some(ACCOUNT), Some(ACCOUNT))?;
    for folder in ["machine", "nemesis"] {
        let tests = crate::cargo::programs(folder, &format!("test --package {folder} --no-run"))?;
        tests.iter().try_for_each(|test| run_test(test, directory.path()))?;
    }
    directory.close().context("cannot remove what the tests left")
}

/// Runs a copy where the account can reach it: the folders above a checkout are often closed to others.
fn run_test(program: &Path, directory: &Path) -> anyhow::Result<()> {
    let name = program.file_name().context("a program without a name")?;
    let copy = directory.join(name);
    internal::executables::copy(program, &copy)?;
    fs::set_permissions(&copy, fs::Permissions::from_mode(0o755))?;
    println!("as uid {ACCOUNT}: {}", name.display());
    let account = ACCOUNT.to_string();
    let status = Command::new("setpriv")
        .args(["--reuid", &account, "--regid", &account, "--clear-groups"])
        .arg(&copy)
        .current_dir(directory)
        .env("HOME", directory)
        .env("TMPDIR", directory)
        .status()
        .context("cannot execute setpriv (Debian: util-linux)")?;
    ensure!(status.success(), "{} failed without privileges", name.display());
    Ok(())
}
