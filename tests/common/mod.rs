//! Common functions of the tests of the binary: running it, and reading its files.

#![allow(dead_code, reason = "every test program uses its own part")]

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use checker::{RunOutcome, Verdict};
use history::{History, RunEvent, RunInfo, RunPaths, ScheduledFault};
use internal::executables;
pub(crate) use internal::skip::is_available;
use machine::guardian::spawn_in_own_session;
use rustix::process::{Pid, Signal, kill_process};

pub(crate) const SHAKEDOWN: &str = env!("CARGO_BIN_EXE_shakedown");
/// The repository.
pub(crate) const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// More than anything takes that a test waits for, also on an overloaded machine.
const PATIENCE: Duration = Duration::from_secs(600);

/// Runs a command to its end in a session of its own. Linux may share the CPUs among sessions, and each node has one. So a run
/// starves in a session that it shares with other tests and the compiler.
pub(crate) fn output_of(command: &mut Command) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    spawn_in_own_session(command).and_then(Child::wait_with_output).unwrap()
}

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

/// Whether a mechanism of `shakedown doctor` is available. Without it the test is skipped; where it is required, it fails.
pub(crate) fn has(mechanism: &str) -> bool {
    static FINDINGS: LazyLock<String> = LazyLock::new(|| {
        let output = Command::new(SHAKEDOWN).arg("doctor").output().expect("the doctor starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
    let found = doctor_confirms(&FINDINGS, mechanism);
    is_available(found, &format!("`shakedown doctor` finds no {mechanism}"))
}

/// Whether the output of `shakedown doctor` lists a mechanism as working.
pub(crate) fn doctor_confirms(findings: &str, mechanism: &str) -> bool {
    let working = findings.lines().filter_map(|line| line.strip_prefix("  yes  "));
    working.flat_map(|names| names.split(", ")).any(|name| name == mechanism)
}

/// Whether a condition becomes true within a time.
#[must_use]
pub(crate) fn within(limit: Duration, mut is_true: impl FnMut() -> bool) -> bool {
    poll(limit, || is_true().then_some(())).is_some()
}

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

/// The search path of commands. Runs start Python hundreds of times, and the script that a version manager such as pyenv puts
/// before it takes longer than Python itself, so the folder of the real program comes first.
pub(crate) fn search_path() -> &'static OsString {
    static PATH: LazyLock<OsString> = LazyLock::new(|| {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut folders = Vec::from_iter(std::env::split_paths(&path));

        let asked =
            Command::new("python3").args(["-c", "import sys; print(sys.executable, end='')"]).output();
        let python = asked.map(|output| PathBuf::from(String::from_utf8_lossy(&output.stdout).into_owned()));
        let found = folders.iter().position(|folder| folder.join("python3").is_file());
        if let (Some(real), Some(at)) = (python.as_deref().ok().and_then(Path::parent), found) {
            folders.insert(at, real.to_owned());
        }
        std::env::join_paths(folders).unwrap()
    });
    &PATH
}

/// More than the runs of a test write.
const RUN_BYTES: u64 = 2 << 30;

/// A temporary folder in which a test types commands.
pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        // `/proc` shows paths without symbolic links.
        Self(tempfile::tempdir_in(std::env::temp_dir().canonicalize().unwrap()).unwrap())
    }

    /// A folder for runs, in memory if there is room. A disk that others use as well can need longer to sync than an election
    /// takes, and then the cluster has no leader.
    pub(crate) fn in_memory() -> Self {
        let has_room = |memory: rustix::fs::StatVfs| memory.f_bavail * memory.f_frsize > RUN_BYTES;
        let is_in_memory = rustix::fs::statvfs("/dev/shm").is_ok_and(has_room);
        if is_in_memory { Self(tempfile::tempdir_in("/dev/shm").unwrap()) } else { Self::new() }
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    /// Writes a file, or a program if it begins with `#!`.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if text.starts_with("#!") {
            executables::write(&path, text).unwrap();
        } else {
            fs::write(&path, text).unwrap();
        }
    }

    /// Copies a file into this folder, with its name and its mode.
    pub(crate) fn copy(&self, file: impl AsRef<Path>) {
        let file = file.as_ref();
        executables::copy(file, &self.path().join(file.file_name().unwrap())).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.join(name)).expect(name)
    }

    /// Runs a command line whose words have no blanks, and in which `$ROOT` is the repository. On a busy machine a load may last
    /// much longer until it has covered enough.
    pub(crate) fn output(&self, line: &str) -> Output {
        let words: Vec<String> = line.split(' ').map(|word| word.replace("$ROOT", ROOT)).collect();
        let is_patient = words[0] == "run" && !words.iter().any(|word| word == "--extend");
        output_of(self.command("").args(words).args(is_patient.then_some("--extend=60s")))
    }

    /// The same for a command that must end with this code; see [`ended`].
    #[track_caller]
    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        println!("$ {line}");
        ended(code, &self.output(line))
    }

    /// The same for a line of bash, in which `$0` is shakedown.
    #[track_caller]
    pub(crate) fn bash(&self, code: i32, line: &str) -> String {
        let mut bash = Command::new("bash");
        bash.args(["-c", line, SHAKEDOWN]).current_dir(&self.0).env("PATH", search_path());
        ended(code, &output_of(&mut bash))
    }

    /// A command that is not started yet, with pipes for its output.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(SHAKEDOWN);
        command.args(line.split_whitespace()).current_dir(&self.0).env("PATH", search_path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The verdict of a run that must have this outcome, and the exit code that belongs to it.
    #[track_caller]
    pub(crate) fn judged(&self, outcome: RunOutcome, line: &str) -> Verdict {
        let code = match outcome {
            RunOutcome::Valid => 0,
            RunOutcome::Violation => 1,
            RunOutcome::Unknown => 3,
            RunOutcome::Infrastructure => 5,
        };
        let text = self.run(code, line);
        let verdict = self.verdict();
        assert_eq!(verdict.outcome, outcome, "{text}");
        verdict
    }

    /// Changes `run.json` of the newest run.
    pub(crate) fn edit_run(&self, change: impl FnOnce(&mut serde_json::Value)) {
        let mut run = serde_json::from_str(&self.read("store/latest/run.json")).unwrap();
        change(&mut run);
        self.write("store/latest/run.json", &run.to_string());
    }

    /// Repeats the newest run with another time limit and these faults. It must end with this code.
    #[track_caller]
    pub(crate) fn rerun_with(&self, code: i32, time_limit_ms: u64, schedule: &[ScheduledFault]) {
        let first = self.latest();
        self.edit_run(|run| {
            run["time_limit_ms"] = time_limit_ms.into();
            run["schedule"] = serde_json::json!(schedule);
        });

        let text = self.run(code, "rerun store/latest");
        assert_ne!(first.dir, self.latest().dir, "{text}");
    }

    /// The newest run, whose files the following functions read.
    pub(crate) fn latest(&self) -> RunPaths {
        RunPaths::new(self.join("store/latest").canonicalize().expect("a run was stored"))
    }

    /// A run that has not ended, or was killed.
    pub(crate) fn partial_run(&self) -> Option<RunPaths> {
        let mut runs = fs::read_dir(self.join("store")).ok()?.flatten().map(|entry| entry.path());
        runs.find(|run| run.extension().is_some_and(|end| end == "partial")).map(RunPaths::new)
    }

    pub(crate) fn verdict(&self) -> Verdict {
        serde_json::from_str(&self.read("store/latest/verdict.json")).unwrap()
    }

    pub(crate) fn info(&self) -> RunInfo {
        serde_json::from_str(&self.read("store/latest/run.json")).unwrap()
    }

    pub(crate) fn events(&self) -> Vec<RunEvent> {
        history::read_run_events(&self.latest().nemesis()).unwrap().0
    }

    pub(crate) fn history(&self) -> History {
        history::read_history(&self.latest().history()).unwrap().0
    }
}
