//! A temporary folder in which a test types commands.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use checker::{RunOutcome, Verdict};
use history::{History, RunEvent, RunInfo, RunPaths, ScheduledFault};

use super::{ROOT, SHAKEDOWN, ended};

/// More than the runs of a test write.
const RUN_BYTES: u64 = 2 << 30;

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
        fs::write(&path, text).unwrap();
        if text.starts_with("#!") {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.join(name)).expect(name)
    }

    /// Runs a command line whose words have no blanks, and in which `$ROOT` is the repository. On a busy machine a load may last
    /// much longer until it has covered enough.
    pub(crate) fn output(&self, line: &str) -> Output {
        let words: Vec<String> = line.split(' ').map(|word| word.replace("$ROOT", ROOT)).collect();
        let is_patient = words[0] == "run" && !words.iter().any(|word| word == "--extend");
        self.command("").args(words).args(is_patient.then_some("--extend=60s")).output().unwrap()
    }

    /// The same for a command that must end with this code; see [`ended`].
    #[track_caller]
    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        self.run_any(&[code], line)
    }

    /// The same for a command that may end with any of these codes.
    #[track_caller]
    pub(crate) fn run_any(&self, codes: &[i32], line: &str) -> String {
        println!("$ {line}");
        let output = self.output(line);
        ended(output.status.code().filter(|code| codes.contains(code)).unwrap_or(codes[0]), &output)
    }

    /// The same for a line of bash, in which `$0` is shakedown.
    #[track_caller]
    pub(crate) fn bash(&self, code: i32, line: &str) -> String {
        let output = Command::new("bash").args(["-c", line, SHAKEDOWN]).current_dir(&self.0).output();
        ended(code, &output.unwrap())
    }

    /// A command that is not started yet, with pipes for its output.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(SHAKEDOWN);
        command.args(line.split_whitespace()).current_dir(&self.0);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The verdict of a run that must be valid, or must find a violation.
    #[track_caller]
    pub(crate) fn judged(&self, outcome: RunOutcome, line: &str) -> Verdict {
        // A setting may expect its violation.
        let text = self.run_any(if outcome == RunOutcome::Violation { &[1, 0] } else { &[0] }, line);
        let verdict = self.verdict();
        assert_eq!(verdict.outcome, outcome, "{text}");
        verdict
    }

    /// Repeats the newest run with another time limit and these faults. It must end with one of the codes.
    pub(crate) fn rerun_with(&self, codes: &[i32], time_limit_ms: u64, schedule: &[ScheduledFault]) {
        let first = self.latest();
        let mut run: serde_json::Value = serde_json::from_str(&self.read("store/latest/run.json")).unwrap();
        (run["time_limit_ms"], run["schedule"]) = (time_limit_ms.into(), serde_json::json!(schedule));
        fs::write(first.run(), run.to_string()).unwrap();
        let text = self.run_any(codes, "rerun store/latest");
        assert_ne!(first.dir, self.latest().dir, "{text}");
    }

    /// The newest run, whose files the following functions read.
    pub(crate) fn latest(&self) -> RunPaths {
        RunPaths::new(self.join("store/latest").canonicalize().expect("a run was stored"))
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
