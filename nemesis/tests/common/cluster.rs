//! Real processes with a real guardian, which is this test binary in another role.

#![allow(dead_code, reason = "every test binary uses its own part")]
#![allow(unsafe_code, reason = "a guardian begins before the test harness starts threads")]

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use history::{Clock, NodeId, RunEvent};
use nemesis::guardian::{GuardianError, SpawnCommand, serve};
use nemesis::procfs::Identity;
use nemesis::{EventSink, Processes};
use tempfile::TempDir;
use tokio::sync::mpsc;

/// The variable with the role of the test binary, if it does not run tests.
pub(crate) const ROLE: &str = "SHAKEDOWN_TEST_ROLE";
const GUARDIAN: &str = "guardian";
/// The variable that identifies the processes of one test.
pub(crate) const MARK: &str = "SHAKEDOWN_TEST_MARK";

/// The path of this test binary.
pub(crate) fn own_program() -> String {
    std::env::current_exe().unwrap().display().to_string()
}

/// Runs one test of this binary in another role.
pub(crate) fn role_command(test: &str, role: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--exact", "--nocapture"]).env(ROLE, role);
    command
}

pub(crate) fn guardian_command() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env(ROLE, GUARDIAN);
    command
}

/// A guardian must not have a second thread, and the test harness starts one before the first test.
#[used]
// SAFETY: the C library calls the functions of this section before `main`; this function uses nothing that the runtime
// sets up later.
#[unsafe(link_section = ".init_array")]
static AT_THE_BEGINNING: extern "C" fn() = {
    extern "C" fn begin() {
        if has_role(GUARDIAN) {
            serve();
        }
    }
    begin
};

pub(crate) fn has_role(role: &str) -> bool {
    std::env::var(ROLE).is_ok_and(|given| given == role)
}

/// A guardian, a directory for logs, and the recorded events.
pub(crate) struct TestHost {
    pub(crate) processes: Arc<Processes>,
    pub(crate) events: mpsc::Receiver<RunEvent>,
    /// The events that were received, and how many of them the test has read.
    received: Vec<RunEvent>,
    read: usize,
    pub(crate) sink: EventSink,
    pub(crate) directory: TempDir,
}

impl TestHost {
    pub(crate) fn new() -> Self {
        Self::with(guardian_command())
    }

    /// The same with another guardian.
    pub(crate) fn with(guardian: Command) -> Self {
        let (sender, events) = mpsc::channel(4096);
        let sink = EventSink::new(Clock::start(), sender);
        let processes = Processes::start(guardian, sink.clone()).unwrap();
        Self {
            processes,
            events,
            received: Vec::new(),
            read: 0,
            sink,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn log(&self, node: &NodeId) -> PathBuf {
        self.directory.path().join(format!("{node}.log"))
    }

    /// What a node has printed so far.
    pub(crate) fn output(&self, node: &NodeId) -> String {
        std::fs::read_to_string(self.log(node)).unwrap_or_default()
    }

    /// Writes an executable shell script; returns its path.
    pub(crate) fn script(&self, name: &str, text: &str) -> String {
        let file = self.directory.path().join(name);
        std::fs::write(&file, format!("#!/bin/sh\n{text}\n")).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        file.display().to_string()
    }

    /// Kills a node, and waits until it has ended.
    pub(crate) async fn kill(&self, node: &NodeId) {
        self.processes.ended(node, self.processes.kill(node).await.unwrap()).await.unwrap();
    }

    /// Adds a node with a program and its arguments; the first argument is the name of the program.
    pub(crate) async fn add(
        &self,
        node: &NodeId,
        program: &str,
        arguments: &[&str],
    ) -> Result<(), GuardianError> {
        self.add_with(node, program, arguments, &[]).await
    }

    /// The same with additional environment variables.
    pub(crate) async fn add_with(
        &self,
        node: &NodeId,
        program: &str,
        arguments: &[&str],
        variables: &[(&str, String)],
    ) -> Result<(), GuardianError> {
        let given = variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        let executable = self.processes.open(program.as_ref()).await?;
        let command = SpawnCommand {
            environment: inherited_environment().into_iter().chain(given).collect(),
            directory: self.directory.path().to_owned(),
            stdout: self.log(node),
            stderr: self.log(node),
            ..SpawnCommand::new(executable, arguments.iter().map(ToString::to_string).collect())
        };
        self.processes.add(node.clone(), command);
        Ok(())
    }

    /// Adds a node that is a shell script.
    pub(crate) async fn add_shell(&self, node: &NodeId, script: &str) -> Result<(), GuardianError> {
        self.add(node, "/bin/sh", &["sh", "-c", script]).await
    }

    /// Adds a node that is a shell script, and starts it.
    pub(crate) async fn start_shell(&self, node: &NodeId, script: &str) -> Identity {
        self.add_shell(node, script).await.unwrap();
        self.processes.launch(node).await.unwrap()
    }

    /// The next exit of a process: its status, and whether it was expected.
    pub(crate) async fn exit(&mut self) -> (String, bool) {
        match self.next_event(|event| matches!(event, RunEvent::Exited { .. })).await {
            RunEvent::Exited { status, licensed, .. } => (status, licensed),
            other => panic!("{other:?}"),
        }
    }

    /// The next relevant event.
    pub(crate) async fn next_event(&mut self, wanted: impl Fn(&RunEvent) -> bool) -> RunEvent {
        crate::common::within(async {
            while !self.received[self.read..].iter().any(&wanted) {
                self.received.push(self.events.recv().await.expect("the sink is open"));
            }
        })
        .await;
        self.read += self.received[self.read..].iter().position(wanted).unwrap() + 1;
        self.received[self.read - 1].clone()
    }

    /// The events so far that the test has not read.
    pub(crate) fn unread(&mut self) -> Vec<RunEvent> {
        let end = self.all_events().len();
        self.received[std::mem::replace(&mut self.read, end)..].to_vec()
    }

    pub(crate) fn all_events(&mut self) -> &[RunEvent] {
        self.received.extend(std::iter::from_fn(|| self.events.try_recv().ok()));
        &self.received
    }
}

fn inherited_environment() -> Vec<(String, String)> {
    [MARK, "PATH"].iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?))).collect()
}
