//! The system calls of the guardian without a safe wrapper: fork, exec, and the steps between them.
//!
//! The guardian has one thread, so the child of its fork may allocate and open files like any other process. [`spawn`]
//! returns when the child runs the program or has reported an error.

#![allow(unsafe_code, reason = "fork, exec, signal dispositions and credentials have no safe wrapper")]

use std::ffi::{CStr, CString};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::ptr;
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, getpid, getppid, getrlimit, kill_process,
    set_parent_process_death_signal, setrlimit, waitpid,
};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::wire::Account;
use super::{descriptors, namespaces};
use crate::clock::trace;

/// The highest signal number of Linux.
const LAST_SIGNAL: i32 = 64;
/// Handler, flags, restorer and mask; some architectures have no restorer and read less.
const KERNEL_SIGACTION_WORDS: usize = 4;
/// The exit code of a child that could not execute the program.
const EXEC_FAILED: i32 = 127;
/// How long an executable may stay open for writing. A process that was forked while the file was written has a copy of
/// the descriptor until it executes another program.
const BUSY_LIMIT: Duration = Duration::from_secs(2);
const BUSY_PAUSE: Duration = Duration::from_millis(5);
/// Descriptors 0, 1 and 2 belong to the node; all others are closed by the exec.
const FIRST_PRIVATE_FD: u32 = 3;

/// The input of a child, opened and converted before the fork.
pub(super) struct Launch<'a> {
    /// The executable.
    pub(super) program: &'a OwnedFd,
    /// The interpreter opens a script again through `/dev/fd`, so its descriptor must survive the exec.
    pub(super) is_script: bool,
    pub(super) arguments: Vec<CString>,
    pub(super) environment: Vec<CString>,
    /// See [`crate::process::procfs::mark`].
    pub(super) mark: u64,
    pub(super) directory: PathBuf,
    pub(super) stdin: File,
    pub(super) stdout: File,
    pub(super) stderr: File,
    pub(super) account: Option<Account>,
    /// The network namespace, if it is not the guardian's.
    pub(super) network: Option<&'a OwnedFd>,
    /// Whether the child is followed, and stops before it runs the program.
    pub(super) followed: bool,
}

/// Ignores the signals by which a user ends a foreground program: the guardian exits when its socket closes.
pub(super) fn ignore_terminal_signals() {
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT, libc::SIGPIPE] {
        // SAFETY: SIG_IGN is a valid disposition for these signals and runs no code.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
}

/// Starts a child in a new session that executes the program.
///
/// # Errors
/// The failed step, and its error.
pub(super) fn spawn(launch: &Launch<'_>) -> Result<Pid, String> {
    let say = |step: &str, error: io::Error| format!("{step}: {error}");
    let (mut report, complaint) = io::pipe().map_err(|e| say("cannot open a pipe", e))?;
    let (mut go, may_go) = io::pipe().map_err(|e| say("cannot open a pipe", e))?;
    let guardian = getpid();
    // SAFETY: the guardian has one thread, so the child starts with consistent memory; it leaves through exec or
    // `_exit` only.
    let forked = unsafe { libc::fork() };
    if forked < 0 {
        return Err(say("cannot fork", io::Error::last_os_error()));
    }
    let Some(child) = Pid::from_raw(forked) else {
        drop((report, may_go));
        // The read ends when the guardian is ready, or has exited.
        let _ = go.read(&mut [0]);
        become_node(launch, guardian, complaint);
    };
    drop(complaint);
    if launch.followed
        && let Err(error) = trace::seize(child)
    {
        give_up(child);
        return Err(say("cannot trace the child; is kernel.yama.ptrace_scope above 1?", error));
    }
    drop(may_go);
    let mut reason = String::new();
    report.read_to_string(&mut reason).map_err(|e| say("cannot read from the child", e))?;
    if reason.is_empty() { Ok(child) } else { Err(reason) }
}

/// Opens descriptors in a child process, in namespaces from which the guardian could not return.
///
/// # Errors
/// The error of the child.
pub(super) fn open_in_child(
    count: usize,
    open: impl FnOnce() -> Result<Vec<OwnedFd>, String>,
) -> Result<Vec<OwnedFd>, String> {
    let say = |step: &str, error: io::Error| format!("{step}: {error}");
    let (mut report, mut complaint) = io::pipe().map_err(|e| say("cannot open a pipe", e))?;
    let (ours, theirs) = UnixStream::pair().map_err(|e| say("cannot open a socket", e))?;
    // SAFETY: the guardian has one thread, so the child starts with consistent memory; it leaves through `_exit` only.
    let forked = unsafe { libc::fork() };
    if forked < 0 {
        return Err(say("cannot fork", io::Error::last_os_error()));
    }
    let Some(child) = Pid::from_raw(forked) else {
        let send = |opened: &OwnedFd| descriptors::send(&theirs, opened.as_fd());
        let sent = open().and_then(|opened| {
            opened.iter().try_for_each(send).map_err(|e| say("cannot send a descriptor", e))
        });
        if let Err(reason) = sent {
            // An error of the pipe itself cannot be reported.
            let _ = complaint.write_all(reason.as_bytes());
        }
        // SAFETY: `_exit` ends the child without running the guardian's exit handlers.
        unsafe { libc::_exit(0) }
    };
    drop((complaint, theirs));
    let mut reason = String::new();
    let received = report.read_to_string(&mut reason);
    // This fails only when the child does not exist any more.
    let _ = waitpid(Some(child), WaitOptions::empty());
    received.map_err(|e| say("cannot read from the child", e))?;
    if !reason.is_empty() {
        return Err(reason);
    }
    descriptors::receive(&ours, count).map_err(|e| say("the child opened too few descriptors", e))
}

/// Kills a child that did not become a node.
pub(super) fn give_up(child: Pid) {
    // Both fail only when the child does not exist any more.
    let _ = kill_process(child, Signal::KILL);
    while let Ok(Some((_, status))) = waitpid(Some(child), WaitOptions::empty())
        && status.stopped()
    {}
}

/// The part of the child. A successful exec closes the write end of the pipe, which tells the parent.
fn become_node(launch: &Launch<'_>, guardian: Pid, mut complaint: impl Write) -> ! {
    let (step, error) = prepare(launch, guardian).map_or_else(|failed| failed, |()| exec(launch));
    // An error of the pipe itself cannot be reported.
    let _ = write!(complaint, "{step}: {error}");
    // SAFETY: `_exit` ends the child without running the guardian's exit handlers.
    unsafe { libc::_exit(EXEC_FAILED) }
}

/// The remedy when root cannot be hidden from a program. Containers often forbid user namespaces.
const NO_DISGUISE: &str = "the program refuses root, which can only be hidden from it in a user namespace; run shakedown as an \
                           ordinary user, or allow user namespaces (see `shakedown doctor`)";

type Failure = (&'static str, io::Error);

fn prepare(launch: &Launch<'_>, guardian: Pid) -> Result<(), Failure> {
    let step = |what: &'static str| move |error: rustix::io::Errno| (what, io::Error::from(error));
    rustix::process::setsid().map_err(step("cannot create a session"))?;
    restore_signals();
    // This fails only below a hard limit; then the session and the environment identify the node's processes.
    let _ = setrlimit(Resource::Locks, Rlimit { current: Some(launch.mark), ..getrlimit(Resource::Locks) });
    rustix::process::chdir(&launch.directory).map_err(step("cannot enter the working directory"))?;
    rustix::stdio::dup2_stdin(&launch.stdin).map_err(step("cannot redirect standard input"))?;
    rustix::stdio::dup2_stdout(&launch.stdout).map_err(step("cannot redirect standard output"))?;
    rustix::stdio::dup2_stderr(&launch.stderr).map_err(step("cannot redirect standard error"))?;
    close_on_exec_from(FIRST_PRIVATE_FD)
        .map_err(|e| ("cannot close descriptors (Linux 5.11 is needed)", e))?;
    if launch.is_script {
        fcntl_setfd(launch.program.as_fd(), FdFlags::empty()).map_err(step("cannot pass the script on"))?;
    }
    if let Some(network) = launch.network {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
            .map_err(step("cannot enter the network namespace"))?;
    }
    if let Some(account) = launch.account {
        match account {
            Account::Disguised => namespaces::disguise_root().map_err(|e| (NO_DISGUISE, e))?,
            Account::Namespaced => {
                namespaces::enter_as_ordinary_user().map_err(|e| ("cannot enter a user namespace", e))?;
            }
            Account::Other { uid, gid } => {
                change_account(uid, gid).map_err(|e| ("cannot change the account", e))?;
            }
        }
    }
    // A change of account clears the parent-death signal, so it is set afterwards. A guardian that exited before this
    // line sends none, so the parent is checked again.
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(step("cannot set the parent-death signal"))?;
    if getppid() == Some(guardian) {
        Ok(())
    } else {
        Err(("the guardian has exited", io::ErrorKind::NotFound.into()))
    }
}

/// Ignored and blocked signals survive an exec, so they are reset. The C library refuses to change the signals that it
/// uses itself, so this calls the kernel directly.
fn restore_signals() {
    let default = [0_u64; KERNEL_SIGACTION_WORDS];
    for signal in 1..=LAST_SIGNAL {
        // SAFETY: an all-zero `sigaction` is SIG_DFL without flags; the kernel reads no more than the array holds, and
        // fails harmlessly for signals that cannot be changed.
        unsafe {
            libc::syscall(
                libc::SYS_rt_sigaction,
                signal,
                default.as_ptr(),
                ptr::null::<u64>(),
                size_of::<u64>(),
            );
        }
    }
    let none = 0_u64;
    // SAFETY: the mask has the size that is passed with it; a null pointer is allowed for the old mask.
    unsafe {
        libc::syscall(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const none,
            ptr::null::<u64>(),
            size_of::<u64>(),
        );
    }
}

fn close_on_exec_from(first: u32) -> io::Result<()> {
    // SAFETY: the call only sets a flag on descriptors of this process.
    let done = unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, libc::CLOSE_RANGE_CLOEXEC) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn change_account(uid: u32, gid: u32) -> io::Result<()> {
    // SAFETY: plain system calls; the list of groups is empty, so no pointer is read. Groups go first, because a
    // process that gave up root cannot change them.
    let failed =
        unsafe { libc::setgroups(0, ptr::null()) != 0 || libc::setgid(gid) != 0 || libc::setuid(uid) != 0 };
    if failed { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn exec(launch: &Launch<'_>) -> Failure {
    let arguments = pointers(&launch.arguments);
    let environment = pointers(&launch.environment);
    let program: RawFd = launch.program.as_raw_fd();
    let begin = Instant::now();
    loop {
        // SAFETY: both arrays end with a null pointer and, like the strings they point to, outlive the call, which
        // returns only if it failed.
        unsafe { libc::fexecve(program, arguments.as_ptr(), environment.as_ptr()) };
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::ExecutableFileBusy || begin.elapsed() > BUSY_LIMIT {
            return ("cannot execute the program", error);
        }
        thread::sleep(BUSY_PAUSE);
    }
}

fn pointers(strings: &[CString]) -> Vec<*const libc::c_char> {
    strings.iter().map(|string| CStr::as_ptr(string)).chain([ptr::null()]).collect()
}
