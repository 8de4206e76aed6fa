//! The tests in `tests/` that the command of the README leaves out. The reason in `#[ignore]` names the task that runs each.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};

use crate::cargo;
use crate::steps::step;

/// With the features of the README's command, so that nothing is compiled again.
const BUILD_TESTS: &str = "test --workspace --features mutants --no-run";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Ci,
    Nightly,
}

/// The command of each test program that has tests of a task, with the name of the program.
pub(crate) struct IgnoredTests(Vec<(String, Command)>);

impl IgnoredTests {
    pub(crate) fn build(root: &Path, task: Task) -> anyhow::Result<Self> {
        let mut commands = Vec::new();
        for program in cargo::programs("", BUILD_TESTS)? {
            let tests = of_task(&program, task)?;
            if tests.is_empty() {
                continue;
            }

            // As Cargo would start it.
            let mut command = Command::new(&program);
            command.env("CARGO_MANIFEST_DIR", root).current_dir(root);
            command.args(["--ignored", "--exact"]).args(tests);

            // Cargo appends a hash to the name.
            let file = program.file_name().unwrap_or_default().to_string_lossy();
            commands.push((file.split('-').next().unwrap_or_default().to_owned(), command));
        }

        ensure!(!commands.is_empty(), "no ignored test belongs to the task {task:?}");
        Ok(Self(commands))
    }

    /// Each program is a step.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        self.0
            .into_iter()
            .try_for_each(|(name, command)| step(&format!("ignored tests of {name}"), || run_tests(command)))
    }
}

fn of_task(program: &Path, task: Task) -> anyhow::Result<Vec<String>> {
    let listed = printed(Command::new(program).args(["--list", "--ignored"]))?;
    let ignored = Vec::from_iter(listed.lines().filter_map(|line| line.strip_suffix(": test")));
    if ignored.is_empty() {
        return Ok(Vec::new());
    }

    // A list has no reasons. A program prints them when it is asked for ignored tests without `--ignored`.
    let skipped = printed(Command::new(program).args(["--color=never", "--exact"]).args(&ignored))?;
    select(&ignored, &skipped, task)
}

/// A test that names no task is an error, because nothing would ever run it.
fn select(ignored: &[&str], skipped: &str, task: Task) -> anyhow::Result<Vec<String>> {
    let mut selected = Vec::new();
    for name in ignored {
        let start = format!("test {name} ... ignored, ");
        let own_task = match skipped.lines().find_map(|line| line.strip_prefix(&start)) {
            Some("part of `cargo xtask ci`") => Task::Ci,
            Some("part of `cargo xtask nightly`") => Task::Nightly,
            _ => bail!(
                "no task runs {name}; write #[ignore = \"part of `cargo xtask ci`\"], or the same with `nightly`"
            ),
        };
        selected.extend((own_task == task).then(|| (*name).to_owned()));
    }
    Ok(selected)
}

fn printed(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    ensure!(output.status.success(), "{command:?} ended with {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs a test program whose output is shown. The error repeats its failures, because the lints go on and print after them.
fn run_tests(mut command: Command) -> anyhow::Result<()> {
    let mut child =
        command.stdout(Stdio::piped()).spawn().with_context(|| format!("cannot start {command:?}"))?;
    let output = BufReader::new(child.stdout.take().expect("the output is piped"));

    let mut failures = Vec::new();
    for line in output.split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        println!("{line}");
        if line == "failures:" || !failures.is_empty() {
            failures.push(line);
        }
    }

    let status = child.wait()?;
    ensure!(status.success(), "{command:?} ended with {status}\n{}", failures.join("\n"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_selects_the_task_and_none_may_be_missing() {
        let skipped = "test a ... ignored, part of `cargo xtask ci`\n\
                       test long::a ... ignored, part of `cargo xtask nightly`\n\
                       test b ... ignored, slow\n\
                       test c ... ignored\n";

        assert_eq!(select(&["a", "long::a"], skipped, Task::Ci).unwrap(), ["a"]);
        assert_eq!(select(&["a", "long::a"], skipped, Task::Nightly).unwrap(), ["long::a"]);
        for name in ["b", "c"] {
            let error = select(&[name], skipped, Task::Ci).unwrap_err().to_string();
            assert!(error.starts_with(&format!("no task runs {name};")), "{error}");
        }
    }

    #[test]
    fn error_of_a_test_program_ends_with_its_failures() {
        let run = |status: u8| {
            let mut command = Command::new("sh");
            command.args(["-c", &format!("printf '%s\\n' passed failures: cause; exit {status}")]);
            run_tests(command)
        };

        run(0).unwrap();
        let error = run(101).unwrap_err().to_string();
        assert!(error.ends_with("exit status: 101\nfailures:\ncause"), "{error}");
    }
}
