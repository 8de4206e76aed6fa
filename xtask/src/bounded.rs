//! Commands with a time limit. Without one, a command that hangs would use up the time of continuous integration and not be named.

use std::fs::File;
use std::io::{Read, Seek};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

/// How often is looked whether it ended.
const PERIOD: Duration = Duration::from_millis(20);
/// More than any tool needs: Cargo, a package manager, Slurm.
const TOOL_LIMIT: Duration = Duration::from_secs(300);

/// How a command ended, and what it printed.
#[derive(Debug)]
pub struct Output {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
    /// Whether [`watched`] killed it.
    pub is_stopped: bool,
}

/// Runs a tool, and returns what it prints. Its failure is an error.
pub fn printed(command: &mut Command) -> anyhow::Result<String> {
    let Output { status, stdout, stderr, .. } = output(command, TOOL_LIMIT)?;
    ensure!(status.success(), "{command:?} failed:\n{stdout}{stderr}");
    Ok(stdout)
}

/// Runs a command to its end. One that still runs after the limit is killed, and is an error with what it had printed.
pub fn output(command: &mut Command, limit: Duration) -> anyhow::Result<Output> {
    let (end, seconds) = (Instant::now() + limit, limit.as_secs());
    let output = watched(command, PERIOD, &mut |_| Instant::now() >= end)?;
    let Output { stdout, stderr, is_stopped, .. } = &output;
    ensure!(!is_stopped, "still running after {seconds} s, and killed: {command:?}\n{stdout}{stderr}");
    Ok(output)
}

/// Runs a command to its end, or kills it when it `must_stop`, which gets the process id in every period.
pub fn watched(
    command: &mut Command,
    period: Duration,
    must_stop: &mut dyn FnMut(u32) -> bool,
) -> anyhow::Result<Output> {
    // Not pipes: a relative that outlives the command would keep them open.
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    command.stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    let mut child =
        command.spawn().with_context(|| format!("cannot start {}", command.get_program().display()))?;
    let mut is_stopped = false;
    while !is_stopped && child.try_wait()?.is_none() {
        is_stopped = must_stop(child.id());
        if is_stopped { child.kill()? } else { thread::sleep(period) }
    }
    Ok(Output { status: child.wait()?, stdout: written(stdout)?, stderr: written(stderr)?, is_stopped })
}

fn written(mut file: File) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, limit: Duration) -> anyhow::Result<Output> {
        output(Command::new("sh").args(["-c", script]), limit)
    }

    #[test]
    fn ends_with_the_command_and_not_with_its_relatives() {
        let output = shell("sleep 30 & echo out; echo $! >&2; exit 3", Duration::from_secs(20)).unwrap();
        assert_eq!((output.status.code(), output.stdout.as_str()), (Some(3), "out\n"));
        let sleeper = output.stderr.trim().parse().unwrap();
        let sleeper = rustix::process::Pid::from_raw(sleeper).unwrap();
        rustix::process::kill_process(sleeper, rustix::process::Signal::KILL).expect("it still sleeps");
    }

    #[test]
    fn what_hangs_is_killed_and_quoted() {
        let error = shell("echo before; exec sleep 30", Duration::from_millis(300)).unwrap_err().to_string();
        assert!(error.starts_with("still running after 0 s") && error.ends_with("\nbefore\n"), "{error}");
    }
}
