//! Common functions of the tests of the binary: running it, and reading its files.

#![allow(dead_code, reason = "every test program uses its own part")]

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use history::{RunEvent, RunInfo, RunPaths, ScheduledFault};

/// The binary under test.
pub(crate) const SHAKEDOWN: &str = env!("CARGO_BIN_EXE_shakedown");

/// More than anything takes that a test waits for, also on an overloaded machine.
const PATIENCE: Duration = Duration::from_secs(600);
/// More than the runs of a test write.
const RUN_BYTES: u64 = 2 << 30;

/// An empty folder for runs, in memory if there is room. A disk that others use as well can need longer to sync than an election
/// takes, and then the cluster has no leader.
pub(crate) fn folder() -> tempfile::TempDir {
    let has_room = |memory: rustix::fs::StatVfs| memory.f_bavail * memory.f_frsize > RUN_BYTES;
    let is_in_memory = rustix::fs::statvfs("/dev/shm").is_ok_and(has_room);
    let place = if is_in_memory { "/dev/shm".into() } else { std::env::temp_dir() };
    tempfile::tempdir_in(place).expect("a folder for temporary files")
}

/// Runs the binary in a directory and waits for it. On a busy machine a load may last much longer until it has covered enough.
pub(crate) fn shakedown(dir: &Path, arguments: &[&str]) -> Output {
    let is_run = arguments.first() == Some(&"run") && !arguments.contains(&"--extend");
    let patient = is_run.then_some("--extend=60s");
    Command::new(SHAKEDOWN)
        .args(arguments)
        .args(patient)
        .current_dir(dir)
        .output()
        .expect("the binary starts")
}

/// Runs a command line whose words have no blanks.
pub(crate) fn typed(dir: &Path, line: &str) -> Output {
    shakedown(dir, &line.split(' ').collect::<Vec<_>>())
}

/// Repeats the newest run with another time limit and these faults.
pub(crate) fn rerun_with(dir: &Path, time_limit_ms: u64, schedule: &[ScheduledFault]) -> Output {
    let first = latest(dir);
    let mut run: serde_json::Value = serde_json::from_slice(&std::fs::read(first.run()).unwrap()).unwrap();
    (run["time_limit_ms"], run["schedule"]) = (time_limit_ms.into(), serde_json::json!(schedule));
    std::fs::write(first.run(), run.to_string()).unwrap();
    let output = typed(dir, "rerun store/latest");
    assert_ne!(first.dir, latest(dir).dir, "{}", said(&output));
    output
}

/// The output of a command, for messages of failed assertions.
pub(crate) fn said(output: &Output) -> String {
    format!(
        "exit {:?}\n--- stdout\n{}\n--- stderr\n{}",
        output.status.code(),
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// The newest run of a store below `dir`.
pub(crate) fn latest(dir: &Path) -> RunPaths {
    RunPaths::new(dir.join("store/latest").canonicalize().expect("a run was stored"))
}

/// The verdict of a run.
pub(crate) fn verdict(paths: &RunPaths) -> checker::Verdict {
    serde_json::from_slice(&std::fs::read(paths.verdict()).expect("verdict.json")).expect("a verdict")
}

/// `run.json` of a run.
pub(crate) fn info(paths: &RunPaths) -> RunInfo {
    serde_json::from_slice(&std::fs::read(paths.run()).expect("run.json")).expect("a run")
}

/// The number of leader changes.
pub(crate) fn leader_changes(paths: &RunPaths) -> usize {
    let (events, _) = history::read_run_events(&paths.nemesis()).expect("nemesis.jsonl");
    let mut leaders: Vec<_> = events
        .into_iter()
        .filter_map(|event| match event {
            RunEvent::Leader { node: Some(node), term, .. } => Some((node, term)),
            _ => None,
        })
        .collect();
    leaders.dedup();
    leaders.len().saturating_sub(1)
}

/// Whether a third-party server is installed. Without it the test is skipped with a message, or fails if it is required.
pub(crate) fn has_server(name: &str, package: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Debian installs PostgreSQL outside of the search path.
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut folders = std::env::split_paths(&path).chain(versions.map(|version| version.path().join("bin")));
    let found = folders.any(|folder| folder.join(name).is_file());
    assert!(
        found || !are_required(),
        "{name} not found, and SHAKEDOWN_REQUIRE_TARGETS=1 (install {package})"
    );
    if !found {
        println!("skipped: {name} not found (install {package})");
        eprintln!("skipped: {name} not found (install {package})");
    }
    found
}

/// Whether a missing server or mechanism is a failure, as on continuous integration.
fn are_required() -> bool {
    std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_some_and(|value| value == "1")
}

/// Whether a mechanism of `shakedown doctor` is available. Without it the test is skipped; where it is required, it fails.
pub(crate) fn has(mechanism: &str) -> bool {
    static FINDINGS: LazyLock<String> = LazyLock::new(|| {
        let output = Command::new(SHAKEDOWN).arg("doctor").output().expect("the doctor starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
    let found = FINDINGS.contains(&format!("yes  {mechanism}"));
    assert!(
        found || !are_required(),
        "`shakedown doctor` finds no {mechanism}, and SHAKEDOWN_REQUIRE_TARGETS=1"
    );
    if !found {
        println!("skipped: faults of {mechanism}; see `shakedown doctor`");
    }
    found
}

/// Waits until there is a value.
pub(crate) fn wait_for<T>(what: &str, mut get: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = get() {
            return found;
        }
        assert!(start.elapsed() < PATIENCE, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Writes an executable script.
pub(crate) fn script(path: &Path, text: &str) -> PathBuf {
    use std::os::unix::fs::PermissionsExt;
    std::fs::write(path, text).expect("the script can be written");
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("and made executable");
    path.to_owned()
}
