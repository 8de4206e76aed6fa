//! The task that owns the orchestrator's end of the control socket.
//!
//! Only this task reads and writes it, so answers and events arrive in the order in which the guardian sent them. It
//! ends when the guardian has exited and nothing below it is left.
//!
//! The orchestrator is a child subreaper, so it inherits the children of a dead guardian. They are recognized by their
//! session: every guardian starts one, and no process below it can return to the orchestrator's. Trees of living
//! guardians (several runs in one process) are left alone.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::process::Child;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::spawn_blocking;

use super::GuardianEvent;
use super::mounts::detach;
use super::wire::{Answer, Message, receive_descriptors};
use crate::procfs::{self, Identity, own_pid, stat};
use crate::shortage::Resource;

/// The pause between two searches, in which killed processes exit.
const PAUSE: Duration = Duration::from_millis(2);
/// How long orphans are killed repeatedly before this gives up: a process in an uninterruptible system call exits only
/// afterwards.
const KILL_LIMIT: Duration = Duration::from_secs(15);

pub(super) enum Order {
    Ask { line: String, reply: oneshot::Sender<Result<Answer, String>> },
    End,
}

pub(super) struct Session {
    child: Child,
    pub(super) registration: Registration,
    from_guardian: Lines<BufReader<OwnedReadHalf>>,
    /// `None` after a shutdown was requested, which closes the guardian's input.
    to_guardian: Option<OwnedWriteHalf>,
    descriptors: UnixStream,
    events: mpsc::Sender<GuardianEvent>,
    /// Visible mounts, which the guardian unmounts unless it is killed.
    visible: Vec<PathBuf>,
}

impl Session {
    /// Makes this process a child subreaper, and starts the guardian.
    pub(super) fn start(mut command: Command, events: mpsc::Sender<GuardianEvent>) -> io::Result<Self> {
        set_child_subreaper(Some(getpid()))?;
        let ((ours, theirs), (descriptors, their_descriptors)) = (UnixStream::pair()?, UnixStream::pair()?);
        command.stdin(OwnedFd::from(theirs)).stdout(OwnedFd::from(their_descriptors));
        let (child, registration) = start_registered(command)?;
        ours.set_nonblocking(true)?;
        let (reader, writer) = tokio::net::UnixStream::from_std(ours)?.into_split();
        let (from_guardian, to_guardian) = (BufReader::new(reader).lines(), Some(writer));
        Ok(Self { child, registration, from_guardian, to_guardian, descriptors, events, visible: Vec::new() })
    }

    /// Serves until the guardian has exited, then makes sure that nothing below it is left.
    pub(super) async fn run(mut self, orders: mpsc::Receiver<Order>, silence: Arc<Notify>) {
        let guardian = Pid::from_raw(self.registration.pid).expect("invariant: it is a process");
        let events = self.events.clone();
        let kill_if_silent = async move {
            silence.notified().await;
            // It has not been waited for, so the pid is still its own.
            let _ = kill_process(guardian, Signal::KILL);
            let _ = events.send(GuardianEvent::Silent).await;
            std::future::pending().await
        };
        let (why, asked_for, status) = tokio::select! {
            ended = self.until_exit(orders) => ended,
            never = kill_if_silent => never,
        };

        drop(self.registration);
        let killed = kill_orphans().await;
        // A blocking function is not cancelled with its task.
        let _ = spawn_blocking(move || detach(&self.visible)).await;
        if !asked_for {
            let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
            let detail =
                format!("the guardian exited unexpectedly ({how}{why}); {killed} processes were cleaned up");
            // The receiver may be closed.
            let _ = self.events.send(GuardianEvent::Died(detail)).await;
        }
    }

    /// Returns the error of the socket after a comma, whether the exit was requested, and its status.
    async fn until_exit(&mut self, orders: mpsc::Receiver<Order>) -> (String, bool, io::Result<ExitStatus>) {
        let why = self.talk(orders).await.err().map(|error| format!(", {error}")).unwrap_or_default();
        let asked_for = self.to_guardian.take().is_none();

        // The kernel closes the guardian's socket before it passes its children to this process, so the orphans are
        // complete only after the guardian was waited for.
        (why, asked_for, self.child.wait().await)
    }

    /// Passes requests and messages until the socket closes, which ends all pending requests.
    async fn talk(&mut self, mut orders: mpsc::Receiver<Order>) -> Result<(), String> {
        let mut waiting = VecDeque::new();
        loop {
            let line = tokio::select! {
                order = orders.recv(), if self.to_guardian.is_some() => {
                    if let (Some(Order::Ask { line, reply }), Some(writer)) = (order, &mut self.to_guardian) {
                        waiting.push_back(reply);
                        // Requests are far smaller than the socket's buffer, so a write cannot block while the guardian
                        // waits for this task. The reading side notices an exited guardian.
                        let _ = writer.write_all(line.as_bytes()).await;
                    } else {
                        self.to_guardian = None;
                    }
                    continue;
                }
                line = self.from_guardian.next_line() => line.map_err(|error| error.to_string())?,
            };
            let Some(line) = line else { return Ok(()) };
            match serde_json::from_str(&line).map_err(|error| format!("invalid message {line:?}: {error}"))? {
                Message::Reply(result) => {
                    // The descriptors were sent before the answer, so this does not block.
                    let receive =
                        |count| receive_descriptors(&self.descriptors, count).map_err(|e| e.to_string());
                    let answer = result.and_then(|(value, count)| Ok((value, receive(count)?)));
                    if let Some(resource) = answer.as_ref().err().and_then(|error| Resource::named_in(error))
                    {
                        resource.note();
                    }

                    // The caller may have given up.
                    let _ = waiting.pop_front().map(|reply| reply.send(answer));
                }
                Message::Event(event) => _ = self.events.send(event).await,
                Message::VisibleMount { target } if self.visible.contains(&target) => {}
                Message::VisibleMount { target } => self.visible.push(target),
            }
        }
    }
}

/// The living guardians of this process.
static ALIVE: Mutex<Vec<i32>> = Mutex::new(Vec::new());

/// The children of [`spawn_in_own_session`], which look like orphans.
static SESSIONS: Mutex<Vec<Identity>> = Mutex::new(Vec::new());

/// Starts a program in a session of its own. With autogroups, the scheduler then gives it as much CPU time as a node.
pub fn spawn_in_own_session(command: &mut Command) -> io::Result<std::process::Child> {
    super::sys::begin_session_in(command);

    let mut sessions = SESSIONS.lock();
    let child = command.spawn()?;
    sessions.retain(Identity::exists);
    sessions.extend(procfs::identity(child.id().cast_signed()));
    Ok(child)
}

/// A living guardian, until dropped.
pub(super) struct Registration {
    pub(super) pid: i32,
}

impl Drop for Registration {
    fn drop(&mut self) {
        ALIVE.lock().retain(|pid| *pid != self.pid);
    }
}

/// Starts a guardian and registers it in one step, so that no search for orphans finds it unregistered.
fn start_registered(command: Command) -> io::Result<(Child, Registration)> {
    let mut alive = ALIVE.lock();
    let child = tokio::process::Command::from(command).spawn()?;
    let pid = child.id().ok_or(io::ErrorKind::NotFound)?.cast_signed();
    alive.push(pid);
    Ok((child, Registration { pid }))
}

/// Kills everything that dead guardians left behind, until nothing is left or the time limit is over. Returns the
/// number of killed processes.
async fn kill_orphans() -> usize {
    let mut killed = BTreeSet::new();
    let begin = tokio::time::Instant::now();
    while begin.elapsed() < KILL_LIMIT {
        let left = orphans();
        if left.is_empty() {
            break;
        }
        left.iter().for_each(|process| _ = process.signal(Signal::KILL));
        killed.extend(left);
        tokio::time::sleep(PAUSE).await;
    }
    killed.len()
}

/// The orphans and their descendants. Exited ones are reaped on the way: an exited parent passes on its children before
/// it can be reaped, so none is missed between two searches.
fn orphans() -> BTreeSet<Identity> {
    let alive = ALIVE.lock();
    let sessions = SESSIONS.lock();
    let own_session = stat(own_pid()).map(|stat| stat.session);
    let mut found = BTreeSet::new();
    for pid in procfs::children(own_pid()) {
        let Some(stat) = stat(pid) else { continue };
        let identity = Identity { pid, start_time: stat.starttime };
        if alive.contains(&pid) || sessions.contains(&identity) || Some(stat.session) == own_session {
            continue;
        }
        if stat.state != 'Z' && super::leftovers::is_spared(pid) {
            continue;
        }
        found.insert(identity);
        found.extend(procfs::descendants(pid));
        if let Some(pid) = Pid::from_raw(pid) {
            // Only known orphans are waited for, never other children.
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemon_of_a_spared_command_is_no_orphan() {
        let mut command = Command::new("sleep");
        super::super::sys::begin_session_in(command.arg("60"));
        super::super::spare_descendants(&mut command);
        let mut child = command.spawn().unwrap();
        let is_orphan = orphans().iter().any(|orphan| orphan.pid == child.id().cast_signed());

        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!is_orphan);
    }

    #[test]
    fn program_in_its_own_session_is_no_orphan() {
        let mut child = spawn_in_own_session(Command::new("sleep").arg("60")).unwrap();
        let pid = child.id().cast_signed();
        let session = stat(pid).map(|stat| stat.session);
        let is_orphan = orphans().iter().any(|orphan| orphan.pid == pid);

        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(session, Some(pid));
        assert!(!is_orphan);
    }
}
