//! Common functions of the tests of the binary: running it, and reading its files.

#![allow(dead_code, reason = "every test program uses its own part")]

mod folder;

use std::process::{Child, Command, Output};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

pub(crate) use self::folder::Folder;

/// The binary under test.
pub(crate) const SHAKEDOWN: &str = env!("CARGO_BIN_EXE_shakedown");
/// The repository.
pub(crate) const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// More than anything takes that a test waits for, also on an overloaded machine.
const PATIENCE: Duration = Duration::from_secs(600);

/// The output of a command, for messages of failed assertions.
pub(crate) fn said(output: &Output) -> String {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    format!("exit {:?}\n--- stdout\n{stdout}\n--- stderr\n{stderr}", output.status.code())
}

/// Checks the exit code of a command, and returns what it printed. Lines of the standard error begin with `2>`.
#[track_caller]
pub(crate) fn ended(code: i32, output: &Output) -> String {
    assert_eq!(output.status.code(), Some(code), "{}", said(output));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    stderr.lines().fold(stdout.into_owned(), |text, line| format!("{text}2> {}\n", line.trim_start()))
}

/// The standard output in a text of [`ended`].
pub(crate) fn stdout(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.starts_with("2> ")).collect()
}

/// The standard error in a text of [`ended`].
pub(crate) fn stderr(text: &str) -> String {
    text.split_inclusive('\n').filter_map(|line| line.strip_prefix("2> ")).collect()
}

/// Looks for fragments in a text that has times or addresses.
#[track_caller]
pub(crate) fn assert_has(text: &str, fragments: &[&str]) {
    assert!(fragments.iter().all(|part| text.contains(part)), "not all of {fragments:?} are in {text}");
}

pub(crate) fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}

/// A process that is killed with the test.
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}

/// Whether a third-party server is installed. Without it the test is skipped with a message, or fails if it is required.
pub(crate) fn has_server(name: &str, package: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Debian installs PostgreSQL outside of the search path.
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders = std::env::split_paths(&path).chain(versions.map(|version| version.path().join("bin")));
    let found = folders.any(|folder| folder.join(name).is_file());
    is_available(found, &format!("{name} not found (install {package})"))
}

/// Reports a missing server or mechanism, which is a failure on continuous integration.
fn is_available(found: bool, missing: &str) -> bool {
    if !found {
        let is_required = std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_some_and(|value| value == "1");
        assert!(!is_required, "{missing}, and SHAKEDOWN_REQUIRE_TARGETS=1");
        println!("skipped: {missing}");
    }
    found
}

/// Whether a mechanism of `shakedown doctor` is available. Without it the test is skipped; where it is required, it fails.
pub(crate) fn has(mechanism: &str) -> bool {
    static FINDINGS: LazyLock<String> = LazyLock::new(|| {
        let output = Command::new(SHAKEDOWN).arg("doctor").output().expect("the doctor starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
    let found = FINDINGS.contains(&format!("yes  {mechanism}"));
    is_available(found, &format!("`shakedown doctor` finds no {mechanism}"))
}

/// Whether a condition becomes true within a time.
#[must_use]
pub(crate) fn within(limit: Duration, mut is_true: impl FnMut() -> bool) -> bool {
    poll(limit, || is_true().then_some(())).is_some()
}

/// Waits until there is a value.
pub(crate) fn wait_for<T>(what: &str, get: impl FnMut() -> Option<T>) -> T {
    poll(PATIENCE, get).unwrap_or_else(|| panic!("waited in vain for {what}"))
}

fn poll<T>(limit: Duration, mut get: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        match get() {
            None if start.elapsed() < limit => std::thread::sleep(Duration::from_millis(20)),
            found => return found,
        }
    }
}
