//! The system calls of the guardian without a safe wrapper: fork, exec, the steps between them, and namespaces.
//!
//! The guardian has one thread, so the child of its fork may allocate and open files like any other process. [`spawn`]
//! returns when the child runs the program or has reported an error.
//!
//! An ordinary user needs a user namespace to create others. A namespace disappears with its last process, descriptor
//! and socket, so no cleanup is needed.

#![allow(unsafe_code, reason = "fork, exec, signal dispositions and namespaces have no safe wrapper")]

use std::ffi::{CStr, CString};
use std::fs::{self, File};
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::ptr;
use std::thread;
use std::time::{Duration, Instant};

use history::NodeId;
use rustix::fs::{Access, access};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitOptions, getegid, geteuid, getpid, getppid, getrlimit, kill_process,
    set_parent_process_death_signal, setrlimit, waitpid,
};
use rustix::thread::{
    CapabilitySet, LinkNameSpaceType, UnshareFlags, capabilities, move_into_link_name_space, unshare_unsafe,
};

use super::wire::{Account, SpawnCommand, receive_descriptors, send_descriptors};
use super::{Container, Context, inits, nobody};
use crate::disk::sync_calls;
use crate::procfs::{Image, NODE_VARIABLE, mark};
use crate::tracer::trace;

/// The highest signal number of Linux.
const LAST_SIGNAL: i32 = 64;
/// Handler, flags, restorer and mask; some architectures have no restorer and read less.
const KERNEL_SIGACTION_WORDS: usize = 4;
/// The exit code of a child that reports an error.
const CHILD_FAILED: i32 = 127;
/// How long an executable may stay open for writing. A process that was forked while the file was written has a copy of
/// the descriptor until it executes another program.
const BUSY_LIMIT: Duration = Duration::from_secs(2);
const BUSY_PAUSE: Duration = Duration::from_millis(5);
/// Descriptors 0, 1 and 2 belong to the node; all others are closed by the exec.
const FIRST_PRIVATE_FD: u32 = 3;

/// What a child needs to become a node.
pub(super) struct Launch<'a> {
    pub(super) node: &'a NodeId,
    pub(super) command: &'a SpawnCommand,
    pub(super) place: Place<'a>,
    /// Its standard input and output, if they are pipes.
    pub(super) pipes: Option<(OwnedFd, OwnedFd)>,
    /// The network namespace, if it is not the guardian's.
    pub(super) network: Option<&'a OwnedFd>,
    /// Where it sends the listener for its calls of `sync` and `syncfs`, if it is to report them.
    pub(super) to_guardian: Option<UnixStream>,
}

/// Where a child finds its program.
#[derive(Clone, Copy)]
pub(super) enum Place<'a> {
    Machine(&'a Program),
    Container {
        container: &'a Container,
        init: &'a OwnedFd,
        /// The main process of the container, unless the child becomes that.
        main: Option<&'a OwnedFd>,
    },
}

/// An executable that stays open.
pub(super) struct Program {
    pub(super) image: Image,
    pub(super) file: File,
    /// The interpreter opens a script again through `/dev/fd`, so its descriptor must survive the exec.
    pub(super) is_script: bool,
}

/// Ignores the signals by which a user ends a foreground program: the guardian exits when its socket closes.
pub(super) fn ignore_terminal_signals() {
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT, libc::SIGPIPE] {
        // SAFETY: SIG_IGN is a valid disposition for these signals and runs no code.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
}

/// A descriptor that is readable after a child or a traced task has stopped or exited.
pub(super) fn child_signals() -> io::Result<File> {
    // SAFETY: the set is initialized before it is used, and nothing else owns the new descriptor.
    unsafe {
        let mut signals = std::mem::zeroed();
        libc::sigemptyset(&raw mut signals);
        libc::sigaddset(&raw mut signals, libc::SIGCHLD);
        libc::sigprocmask(libc::SIG_BLOCK, &raw const signals, ptr::null_mut());
        match libc::signalfd(-1, &raw const signals, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) {
            -1 => Err(io::Error::last_os_error()),
            descriptor => Ok(File::from_raw_fd(descriptor)),
        }
    }
}

/// Starts a child in a new session that executes the program.
///
/// # Errors
/// The failed step, and its error.
pub(super) fn spawn(launch: Launch<'_>) -> Result<Pid, String> {
    let (mut go, may_go) = io::pipe().context("cannot open a pipe")?;
    let (guardian, mut may_go, is_followed) = (getpid(), Some(may_go), launch.command.is_traced());
    let init = if let Place::Container { init, .. } = launch.place { Some(init) } else { None };
    let moved = init.map(|_| io::pipe()).transpose().context("cannot open a pipe")?;
    let (successor, announcement) = moved.unzip();

    let (mut child, report) = fork(|| {
        drop(may_go.take());
        if let Some((init, announcement)) = init.zip(announcement) {
            inits::move_beside(init.as_fd(), announcement)?;
        }
        // The read ends when the guardian is ready, or has exited.
        let _ = go.read(&mut [0]);
        become_node(launch, guardian)
    })?;

    if let Some(mut successor) = successor {
        let mut pid = [0; size_of::<i32>()];
        let announced = successor.read_exact(&mut pid);
        // This fails only when the child does not exist any more.
        let _ = waitpid(Some(child), WaitOptions::empty());

        match Pid::from_raw(i32::from_ne_bytes(pid)).filter(|_| announced.is_ok()) {
            Some(successor) => child = successor,
            None => return result(report).and(Err("the child has ended".to_owned())),
        }
    }

    // A followed child stops before it runs the program.
    if is_followed && let Err(error) = trace::seize(child) {
        give_up(child);
        return Err(format!("cannot trace the child; is kernel.yama.ptrace_scope above 1?: {error}"));
    }
    drop(may_go);
    result(report).map(|()| child)
}

/// Opens descriptors in a child process, in namespaces from which the guardian could not return.
pub(super) fn open_in_child(
    count: usize,
    open: &dyn Fn() -> Result<Vec<OwnedFd>, String>,
) -> Result<Vec<OwnedFd>, String> {
    let (ours, theirs) = UnixStream::pair().context("cannot open a socket")?;
    let (child, report) = fork(move || send_descriptors(&theirs, &open()?))?;
    let sent = result(report);
    // This fails only when the child does not exist any more.
    let _ = waitpid(Some(child), WaitOptions::empty());
    sent.and_then(|()| receive_descriptors(&ours, count).context("the child opened too few descriptors"))
}

/// Does some work in a child process. Returns the child, and the pipe to which it writes its error.
fn fork(work: impl FnOnce() -> Result<(), String>) -> Result<(Pid, PipeReader), String> {
    let (report, mut complaint) = io::pipe().context("cannot open a pipe")?;
    // SAFETY: the guardian has one thread, so the child starts with consistent memory; it leaves through exec or
    // `_exit` only.
    let forked = unsafe { libc::fork() };
    if forked < 0 {
        return Err(io::Error::last_os_error()).context("cannot fork");
    }
    if let Some(child) = Pid::from_raw(forked) {
        return Ok((child, report));
    }
    // An error of the pipe itself cannot be reported.
    let done = work().map_err(|reason| _ = complaint.write_all(reason.as_bytes()));
    // SAFETY: `_exit` ends the child without running the guardian's exit handlers.
    unsafe { libc::_exit(if done.is_ok() { 0 } else { CHILD_FAILED }) }
}

/// Waits until a child has exited or executed a program: both close its end of the pipe.
fn result(report: PipeReader) -> Result<(), String> {
    let reason = io::read_to_string(report).context("cannot read from the child")?;
    if reason.is_empty() { Ok(()) } else { Err(reason) }
}

/// Kills a child that did not become a node.
pub(super) fn give_up(child: Pid) {
    // Both fail only when the child does not exist any more.
    let _ = kill_process(child, Signal::KILL);
    while let Ok(Some((_, status))) = waitpid(Some(child), WaitOptions::empty())
        && status.stopped()
    {}
}

/// The remedy when root cannot be hidden from a program. Containers often forbid user namespaces.
const NO_DISGUISE: &str = "the program refuses root, and neither a user namespace nor another account is possible; \
                           run shakedown as an ordinary user, or allow user namespaces (see `shakedown doctor`)";

/// The part of the child. Returns only if a step fails.
fn become_node(launch: Launch<'_>, guardian: Pid) -> Result<(), String> {
    let Launch { node, command, place, pipes, network, to_guardian } = launch;
    let append = |path: &Path| {
        let file = File::options().append(true).create(true).open(path);
        file.map(OwnedFd::from).context(&format!("cannot open the log {}", path.display()))
    };
    let (stdin, stdout) = match pipes {
        Some(pipes) => pipes,
        None => (File::open("/dev/null").context("cannot open /dev/null")?.into(), append(&command.stdout)?),
    };
    rustix::stdio::dup2_stdin(stdin).context("cannot redirect standard input")?;
    rustix::stdio::dup2_stdout(stdout).context("cannot redirect standard output")?;
    rustix::stdio::dup2_stderr(append(&command.stderr)?).context("cannot redirect standard error")?;
    rustix::process::setsid().context("cannot create a session")?;
    restore_signals();
    // This fails only below a hard limit; then the session and the environment identify the node's processes.
    let mark = mark(command.host.as_ref().unwrap_or(node));
    let _ = setrlimit(Resource::Locks, Rlimit { current: Some(mark), ..getrlimit(Resource::Locks) });
    close_on_exec_from(FIRST_PRIVATE_FD).context("cannot close descriptors (Linux 5.11 is needed)")?;
    if let Some(network) = network {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
            .context("cannot enter the network namespace")?;
    }

    // A process can have only one filter with a listener, and some container runtimes have taken it. The node runs without one then.
    if let Some(socket) = to_guardian
        && let Ok(listener) = sync_calls::hold()
    {
        send_descriptors(&socket, &[listener])?;
    }

    match place {
        Place::Machine(program) => execute_on_machine(node, command, program, guardian),
        Place::Container { container, main, .. } => execute_in_container(node, command, container, main),
    }
}

fn execute_on_machine(
    node: &NodeId,
    command: &SpawnCommand,
    program: &Program,
    guardian: Pid,
) -> Result<(), String> {
    rustix::process::chdir(&command.directory).context("cannot enter the working directory")?;
    if program.is_script {
        fcntl_setfd(&program.file, FdFlags::empty()).context("cannot pass the script on")?;
    }
    match command.account {
        Some(Account::Disguised) if geteuid().is_root() => {
            enter_as_ordinary_user().or_else(|_| nobody::enter(&command.directory)).context(NO_DISGUISE)?;
        }
        Some(Account::Namespaced) => enter_as_ordinary_user().context("cannot enter a user namespace")?,
        Some(Account::Disguised) | None => {}
    }
    // A change of account clears the parent-death signal, so it is set afterwards. A guardian that exited before this
    // line sends none, so the parent is checked again.
    set_parent_process_death_signal(Some(Signal::KILL)).context("cannot set the parent-death signal")?;
    if getppid() != Some(guardian) {
        return Err("the guardian has exited".to_owned());
    }
    let error = exec(&program.file, &c_strings(&command.arguments)?, &variables(node, &command.environment)?);
    Err(error).context("cannot execute the program")
}

/// It needs no parent-death signal: it ends with the init of its container.
fn execute_in_container(
    node: &NodeId,
    command: &SpawnCommand,
    container: &Container,
    main: Option<&OwnedFd>,
) -> Result<(), String> {
    let arguments = match main {
        Some(main) => container.join(main.as_fd()).map(|()| command.arguments.clone())?,
        None => container.create().map(|()| [&container.entrypoint[..], &command.arguments].concat())?,
    };
    let Some(name) = arguments.first() else { return Ok(()) };

    let environment = container.environment_with(&command.environment);
    let search_path = environment.iter().find(|(name, _)| name == "PATH").map_or("", |(_, value)| value);
    let is_executable = |path: &String| Path::new(path).is_file() && access(path, Access::EXEC_OK).is_ok();
    let path = match name.contains('/') {
        true => Some(name.clone()).filter(|path| Path::new(path).exists()),
        false => search_path.split(':').map(|folder| format!("{folder}/{name}")).find(is_executable),
    };
    let path = path.ok_or_else(|| format!("the image has no program `{name}`"))?;

    let program = CString::new(path.as_str()).context("a path cannot hold a zero byte")?;
    let arguments = c_strings(&arguments)?;
    let environment = variables(node, &environment)?;
    // SAFETY: both arrays end with a null pointer and, like the strings they point to, outlive the call.
    unsafe { libc::execve(program.as_ptr(), pointers(&arguments).as_ptr(), pointers(&environment).as_ptr()) };

    match io::Error::last_os_error() {
        error if error.kind() == io::ErrorKind::NotFound => {
            Err(format!("cannot execute {path}: the image lacks its interpreter or dynamic loader"))
        }
        error => Err(format!("cannot execute {path}: {error}")),
    }
}

fn variables(node: &NodeId, environment: &[(String, String)]) -> Result<Vec<CString>, String> {
    let variables = environment.iter().map(|(name, value)| format!("{name}={value}"));
    c_strings(&Vec::from_iter(variables.chain([format!("{NODE_VARIABLE}={node}")])))
}

/// Ignored and blocked signals survive an exec, so they are reset. The C library refuses to change the signals that it
/// uses itself, so this calls the kernel directly.
fn restore_signals() {
    let (default, old, mask_bytes) = ([0_u64; KERNEL_SIGACTION_WORDS], ptr::null::<u64>(), size_of::<u64>());
    for signal in 1..=LAST_SIGNAL {
        // SAFETY: an all-zero `sigaction` is SIG_DFL without flags; the kernel reads no more than the array holds, and
        // fails harmlessly for signals that cannot be changed.
        unsafe { libc::syscall(libc::SYS_rt_sigaction, signal, default.as_ptr(), old, mask_bytes) };
    }
    let none = 0_u64;
    // SAFETY: the mask has the size that is passed with it; a null pointer is allowed for the old mask.
    unsafe { libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_SETMASK, &raw const none, old, mask_bytes) };
}

/// Tries the newest system call that every run needs, on no descriptor.
pub(crate) fn try_newest_call() -> io::Result<()> {
    close_on_exec_from(u32::MAX)
}

fn close_on_exec_from(first: u32) -> io::Result<()> {
    // SAFETY: the call only sets a flag on descriptors of this process.
    let done = unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, libc::CLOSE_RANGE_CLOEXEC) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn exec(program: &File, arguments: &[CString], environment: &[CString]) -> io::Error {
    let (arguments, environment) = (pointers(arguments), pointers(environment));
    let begin = Instant::now();
    loop {
        // SAFETY: both arrays end with a null pointer and, like the strings they point to, outlive the call, which
        // returns only if it failed.
        unsafe { libc::fexecve(program.as_raw_fd(), arguments.as_ptr(), environment.as_ptr()) };
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::ExecutableFileBusy || begin.elapsed() > BUSY_LIMIT {
            return error;
        }
        thread::sleep(BUSY_PAUSE);
    }
}

fn pointers(strings: &[CString]) -> Vec<*const libc::c_char> {
    strings.iter().map(|string| CStr::as_ptr(string)).chain([ptr::null()]).collect()
}

fn c_strings(texts: &[String]) -> Result<Vec<CString>, String> {
    let strings: Result<_, _> = texts.iter().map(|text| CString::new(text.as_str())).collect();
    strings.context("arguments and environment cannot hold a zero byte")
}

/// Creates the user namespace in which an ordinary user can create others; root needs none.
pub(super) fn gain_privilege() -> io::Result<()> {
    if capabilities(None)?.effective.contains(CapabilitySet::SYS_ADMIN) {
        return Ok(());
    }
    leave_as(UnshareFlags::NEWUSER, geteuid().as_raw(), getegid().as_raw())
}

/// Moves the calling process into a user namespace, in which it is an ordinary user. System V shared memory that it and
/// its children leave behind disappears with the last of them.
fn enter_as_ordinary_user() -> io::Result<()> {
    const ORDINARY_ID: u32 = 1000;
    leave_as(UnshareFlags::NEWUSER | UnshareFlags::NEWIPC, ORDINARY_ID, ORDINARY_ID)
}

/// Enters new namespaces, including a user namespace with these ids.
pub(super) fn leave_as(namespaces: UnshareFlags, uid: u32, gid: u32) -> io::Result<()> {
    let (outer_uid, outer_gid) = (geteuid().as_raw(), getegid().as_raw());
    leave(namespaces)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{uid} {outer_uid} 1"))?;
    fs::write("/proc/self/gid_map", format!("{gid} {outer_gid} 1"))
}

pub(super) fn leave(namespaces: UnshareFlags) -> io::Result<()> {
    // SAFETY: the guardian has one thread and holds no memory that depends on a namespace.
    Ok(unsafe { unshare_unsafe(namespaces) }?)
}

/// Makes the program of a command the leader of a new session.
pub(super) fn begin_session_in(command: &mut Command) {
    let begin = || rustix::process::setsid().map(drop).map_err(io::Error::from);

    // SAFETY: The closure makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(begin) };
}
