//! A temporary folder in which a test types commands.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::common::{SHAKEDOWN, folder, said, typed};
use crate::transcripts::save;

pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// A folder for runs that need a fast disk.
    pub(crate) fn in_memory() -> Self {
        Self(folder())
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    /// Writes a file or a program in the notation of the transcripts.
    pub(crate) fn save(&self, name: &str, lines: &[&str]) {
        save(self.path(), name, lines);
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.join(name)).unwrap()
    }

    /// Runs a command line whose words have no blanks; see [`ended`].
    #[track_caller]
    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        self.run_any(&[code], line)
    }

    /// The same for a command that may end with any of these codes.
    #[track_caller]
    pub(crate) fn run_any(&self, codes: &[i32], line: &str) -> String {
        println!("$ {line}");
        let output = typed(self.path(), line);
        ended(output.status.code().filter(|code| codes.contains(code)).unwrap_or(codes[0]), &output)
    }

    /// The same for a line of bash, in which `$0` is shakedown.
    #[track_caller]
    pub(crate) fn bash(&self, code: i32, line: &str) -> String {
        ended(
            code,
            &Command::new("bash").args(["-c", line, SHAKEDOWN]).current_dir(&self.0).output().unwrap(),
        )
    }

    /// A command that is not started yet, with pipes for its output.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(SHAKEDOWN);
        command.args(line.split_whitespace()).current_dir(&self.0);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

/// Checks the exit code of a command, and returns what it printed. Lines of the standard error begin with `2>`.
#[track_caller]
pub(crate) fn ended(code: i32, output: &Output) -> String {
    assert_eq!(output.status.code(), Some(code), "{}", said(output));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    stderr.lines().fold(stdout.into_owned(), |text, line| format!("{text}2> {line}\n"))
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
