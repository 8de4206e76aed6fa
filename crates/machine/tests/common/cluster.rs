//! Real processes with a real guardian, which is this test binary in another role.

#![allow(unsafe_code, reason = "a guardian begins before the test harness starts threads")]

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use history::{Clock, NodeId, RunEntry, RunEvent};
use internal::skip;
use machine::disk::{Disk, Promises};
use machine::guardian::{GuardianError, SpawnCommand, serve};
use machine::process::Processes;
use machine::procfs::{Identity, TaskCount, identity};
use machine::{EventSink, doctor};
use tempfile::TempDir;
use tokio::sync::mpsc;

/// The variable with the role of the test binary, if it does not run tests.
pub(crate) const ROLE: &str = "SHAKEDOWN_TEST_ROLE";
const GUARDIAN: &str = "guardian";
/// The variable that identifies the processes of one test.
pub(crate) const MARK: &str = "SHAKEDOWN_TEST_MARK";
const RECONNECT_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) fn own_program() -> String {
    std::env::current_exe().unwrap().display().to_string()
}

/// The arguments by which this binary runs the test of a role; the first is the name of the program.
pub(crate) fn role_arguments(role: &str) -> Vec<String> {
    [role, &format!("{role}_process"), "--exact", "--nocapture"].map(str::to_owned).to_vec()
}

/// Runs this binary in another role.
pub(crate) fn role_command(role: &str) -> Command {
    let mut command = Command::new(own_program());
    command.args(&role_arguments(role)[1..]).env(ROLE, role);
    command
}

/// Whether the calling test has this process to itself. If not, runs it in one of its own, where it must pass.
///
/// Tests share the limits of their process. A child that one of them is starting holds the sockets of all open until it
/// executes its program. And the end of any guardian kills all orphans, also those that a test wants to find.
pub(crate) fn is_alone(test: &str) -> bool {
    if has_role(test) {
        // Otherwise its orphans would go to the process of the other tests.
        rustix::process::set_child_subreaper(Some(rustix::process::getpid())).unwrap();
        return true;
    }

    let output = Command::new(own_program()).args([test, "--exact"]).env(ROLE, test).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}{}", String::from_utf8_lossy(&output.stderr));
    false
}

pub(crate) fn guardian_command() -> Command {
    role_command(GUARDIAN)
}

/// A guardian that is started by another program.
pub(crate) fn guardian_behind(mut launcher: Command) -> Command {
    launcher.arg(own_program()).env(ROLE, GUARDIAN);
    launcher
}

/// Whether this machine supports simulated disks; prints a message if not.
pub(crate) async fn has_disks() -> bool {
    let tried = doctor::disks(guardian_command()).await;
    tried.inspect_err(|reason| skip::report(&format!("no simulated disks here: {reason}"))).is_ok()
}

/// Whether this machine supports a switch; prints a message if not.
pub(crate) async fn has_switch() -> bool {
    let tried = doctor::switch(guardian_command()).await;
    tried.inspect_err(|reason| skip::report(&format!("no network namespaces here: {reason}"))).is_ok()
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

/// The process of a node from [`TestHost::add_peer`]: each peer and each accepted connection has a thread. It connects to a peer
/// again after an error.
pub(crate) fn serve_peers(talk: fn(TcpStream) -> io::Result<()>, hear: fn(TcpStream)) {
    for peer in std::env::var("PEERS").unwrap().split_terminator(',') {
        let peer: SocketAddr = peer.parse().unwrap();
        std::thread::spawn(move || {
            while TcpStream::connect(peer).and_then(talk).is_err() {
                std::thread::sleep(RECONNECT_INTERVAL);
            }
        });
    }
    for stream in TcpListener::bind(std::env::var("LISTEN").unwrap()).unwrap().incoming().flatten() {
        std::thread::spawn(move || hear(stream));
    }
}

/// A guardian, a directory for logs, and the recorded events.
pub(crate) struct TestHost {
    pub(crate) processes: Arc<Processes>,
    pub(crate) events: mpsc::Receiver<RunEntry>,
    /// The received events with their scopes.
    pub(crate) entries: Vec<RunEntry>,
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
        let directory = tempfile::tempdir().unwrap();
        Self { processes, events, entries: Vec::new(), received: Vec::new(), read: 0, sink, directory }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn log(&self, node: &NodeId) -> PathBuf {
        self.path(&format!("{node}.log"))
    }

    /// What a node has printed so far.
    pub(crate) fn output(&self, node: &NodeId) -> String {
        std::fs::read_to_string(self.log(node)).unwrap_or_default()
    }

    /// Writes an executable shell script; returns its path.
    pub(crate) fn script(&self, name: &str, text: &str) -> String {
        let file = self.path(name);
        internal::executables::write(&file, format!("#!/bin/sh\n{text}\n")).unwrap();
        file.display().to_string()
    }

    /// Kills a node, and waits until it has ended.
    pub(crate) async fn kill(&self, node: &NodeId) {
        self.processes.ended(node, self.processes.kill(node).await.unwrap()).await.unwrap();
    }

    /// Kills the guardian, and waits until its loss is recorded.
    pub(crate) async fn kill_guardian(&mut self) {
        assert!(identity(self.processes.guardian().pid()).unwrap().signal(rustix::process::Signal::KILL));
        self.next_event(|event| matches!(event, RunEvent::Infrastructure { .. })).await;
    }

    pub(crate) fn tasks(&self, node: &NodeId) -> TaskCount {
        TaskCount::of(&self.processes.tree(node))
    }

    /// The command of a node, in the directory and with its log; the first argument is the name of the program.
    pub(crate) async fn command(
        &self,
        node: &NodeId,
        program: &str,
        arguments: &[&str],
    ) -> Result<SpawnCommand, GuardianError> {
        let executable = self.processes.open(program.as_ref()).await?;
        Ok(SpawnCommand {
            environment: inherited_environment(),
            directory: self.directory.path().to_owned(),
            ..SpawnCommand::new(executable, arguments.iter().map(ToString::to_string).collect())
                .logged_to(&self.log(node))
        })
    }

    /// The command of a node that is this binary, or a copy of it, in another role.
    pub(crate) async fn role(&self, node: &NodeId, program: &str, role: &str) -> SpawnCommand {
        let mut command = self.command(node, program, &[]).await.unwrap();
        command.environment.push((ROLE.to_owned(), role.to_owned()));
        SpawnCommand { arguments: role_arguments(role), ..command }
    }

    /// Adds a node in a role that listens at an address and connects to its peers.
    pub(crate) async fn add_peer(&self, node: &NodeId, role: &str, listen: SocketAddr, peers: &[SocketAddr]) {
        let peers = peers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let mut command = self.role(node, &own_program(), role).await;
        command.environment.extend([("LISTEN".to_owned(), listen.to_string()), ("PEERS".to_owned(), peers)]);
        self.processes.add(node.clone(), command);
    }

    /// Puts the directory `NODE.data` on a simulated disk; returns the directory with its files.
    pub(crate) fn add_disk(&self, node: &NodeId, promises: Promises) -> PathBuf {
        let [data, backing] = ["data", "disk"].map(|name| self.path(&format!("{node}.{name}")));
        [&data, &backing].into_iter().try_for_each(std::fs::create_dir_all).unwrap();
        self.processes.set_disk(node, Disk::new(data, backing.clone(), promises));
        backing
    }

    pub(crate) async fn add_shell(&self, node: &NodeId, script: &str) -> Result<(), GuardianError> {
        self.processes.add(node.clone(), self.command(node, "/bin/sh", &["sh", "-c", script]).await?);
        Ok(())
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

    pub(crate) async fn next_event(&mut self, wanted: impl Fn(&RunEvent) -> bool) -> RunEvent {
        self.until_unread(|events| events.iter().any(&wanted)).await;
        self.read += self.received[self.read..].iter().position(wanted).unwrap() + 1;
        self.received[self.read - 1].clone()
    }

    /// Waits until the events that the test has not read satisfy a condition. They stay unread.
    pub(crate) async fn until_unread(&mut self, condition: impl Fn(&[RunEvent]) -> bool) {
        let receive = async {
            while !condition(&self.received[self.read..]) {
                let entry = self.events.recv().await.expect("the sink is open");
                self.keep(entry);
            }
        };
        let waited = tokio::time::timeout(super::LIMIT, receive).await;
        assert!(waited.is_ok(), "the awaited event is not among {:#?}", &self.received[self.read..]);
    }

    /// The events so far that the test has not read.
    pub(crate) fn unread(&mut self) -> Vec<RunEvent> {
        let end = self.all_events().len();
        self.received[std::mem::replace(&mut self.read, end)..].to_vec()
    }

    pub(crate) fn all_events(&mut self) -> &[RunEvent] {
        while let Ok(entry) = self.events.try_recv() {
            self.keep(entry);
        }
        &self.received
    }

    fn keep(&mut self, entry: RunEntry) {
        self.received.push(entry.event.clone());
        self.entries.push(entry);
    }
}

fn inherited_environment() -> Vec<(String, String)> {
    [MARK, "PATH"].iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?))).collect()
}
