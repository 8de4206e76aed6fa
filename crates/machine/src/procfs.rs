//! Processes as shown by the kernel: trees, task states, identities.
//!
//! Everything is read from `/proc` and serves as evidence from outside the mechanism of a fault. A process is
//! identified by pid *and* start time, because pids are reused. Trees are read without pausing them, so the tree of a
//! forking process is complete only when two readings agree; callers that need completeness repeat. Nothing here sends
//! a signal or waits for a child, except [`Identity::signal`].

use std::collections::BTreeSet;
use std::ffi::{CStr, OsString};
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use history::NodeId;
use procfs_core::net::{TcpNetEntries, TcpNetEntry};
use procfs_core::process::{Limit, LimitValue, Limits, MMapPath, MemoryMaps, Stat, StatFlags, Status};
use procfs_core::{ExplicitSystemInfo, FromRead, FromReadSI};
use rustix::fs::{Dir, DirEntry, readlinkat};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Pid, PidfdFlags, Rlimit, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

use crate::guardian::nobody;

/// The environment variable that identifies a process of a node after its parents have exited.
pub const NODE_VARIABLE: &str = "SHAKEDOWN_NODE";

/// The name of the process that adopts the orphans in a container.
pub(crate) const INIT_NAME: &CStr = c"shakedown-init";

/// The number that all processes of a node inherit as their soft `RLIMIT_LOCKS`, which Linux has not enforced since 2.4.25. Unlike the
/// environment, servers do not overwrite it with their title, and it can be read until the process is reaped.
pub(crate) fn mark(node: &NodeId) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(node) >> 1
}

/// A process, safe against the reuse of its pid.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display,
)]
#[display("pid {pid} started at tick {start_time}")]
pub struct Identity {
    pub pid: i32,
    /// Its start time, in clock ticks since boot.
    pub start_time: u64,
}

impl Identity {
    /// Whether the process still exists, as a zombie or alive.
    pub fn exists(&self) -> bool {
        identity(self.pid) == Some(*self)
    }

    /// Whether a task of the process has not exited.
    pub fn is_alive(&self) -> bool {
        let stat = stat(self.pid).filter(|stat| stat.starttime == self.start_time);
        stat.is_some_and(|stat| !matches!(stat.state, 'Z' | 'X') || stat.num_threads > 1)
    }

    /// Sends a signal to exactly this process; `false` when it has exited.
    pub fn signal(&self, signal: Signal) -> bool {
        self.pinned().is_some_and(|pinned| pidfd_send_signal(pinned, signal).is_ok())
    }

    /// A descriptor of exactly this process. It is opened before the start time is compared, so it cannot be that of another
    /// process that got the same pid in between.
    pub(crate) fn pinned(&self) -> Option<OwnedFd> {
        pidfd_open(Pid::from_raw(self.pid)?, PidfdFlags::empty()).ok().filter(|_| self.exists())
    }
}

/// An executable file, by device and inode: the same through every name and descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Image {
    device: u64,
    inode: u64,
}

impl Image {
    pub fn of_file(path: &Path) -> io::Result<Self> {
        Ok(Self::of(&fs::metadata(path)?))
    }

    pub(crate) fn of(metadata: &fs::Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }

    /// The executable of a process; for a script that is its interpreter.
    pub fn of_process(pid: i32) -> io::Result<Self> {
        Self::of_file(Path::new(&format!("/proc/{pid}/exe")))
    }
}

/// A file of a process. It need not be UTF-8: the kernel cuts the name of a task after 15 bytes, also within a character.
fn text(pid: i32, file: &str) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{file}")).ok()?).into_owned())
}

pub(crate) fn parsed<T: FromRead>(pid: i32, file: &str) -> Option<T> {
    T::from_read(text(pid, file)?.as_bytes()).ok()
}

pub fn own_pid() -> i32 {
    std::process::id().cast_signed()
}

/// The state of a process; `None` when there is none.
pub(crate) fn stat(pid: i32) -> Option<Stat> {
    parsed(pid, "stat")
}

/// The CPU time of a process, and of the descendants that were waited for. A zombie still has it.
pub fn cpu_time(pid: i32) -> Option<Duration> {
    let stat = stat(pid)?;
    let ticks = stat.utime + stat.stime + (stat.cutime + stat.cstime).cast_unsigned();
    Some(Duration::from_millis(1000 * ticks / clock_ticks_per_second()))
}

pub fn status(pid: i32) -> Option<Status> {
    parsed(pid, "status")
}

/// The addresses of the vDSO of a process.
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "only clock faults need it"))]
pub(crate) fn vdso(pid: i32) -> Option<Range<u64>> {
    let map = parsed::<MemoryMaps>(pid, "maps")?.into_iter().find(|map| map.pathname == MMapPath::Vdso)?;
    Some(map.address.0..map.address.1)
}

/// A part of an executable that a process can run.
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "no process is traced"))]
#[derive(Debug, Clone)]
pub(crate) struct CodeMapping {
    pub(crate) addresses: Range<u64>,
    /// The position of its first byte in the file.
    pub(crate) offset: u64,
}

/// The code of the file that has the entry point of a process. On an overlay, the mapped inode need not be that of its executable.
pub(crate) fn code_of_program(pid: i32) -> io::Result<Vec<CodeMapping>> {
    let vector = fs::read(format!("/proc/{pid}/auxv"))?;
    let words = Vec::from_iter(vector.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word)));
    let entry =
        words.as_chunks().0.iter().find_map(|&[kind, value]| (kind == libc::AT_ENTRY).then_some(value));

    let maps = Vec::from_iter(parsed::<MemoryMaps>(pid, "maps").into_iter().flatten());
    let main =
        maps.iter().find(|map| entry.is_some_and(|entry| (map.address.0..map.address.1).contains(&entry)));
    let main = main.filter(|map| map.inode != 0).ok_or_else(|| io::Error::other("it has moved its code"))?;

    let code = maps.iter().filter(|map| {
        (map.dev, map.inode) == (main.dev, main.inode)
            && map.perms.contains(procfs_core::process::MMPermissions::EXECUTE)
    });
    Ok(code.map(|map| CodeMapping { addresses: map.address.0..map.address.1, offset: map.offset }).collect())
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn tasks(pid: i32) -> Vec<i32> {
    of_tasks(pid, "stat", parsed::<Stat>).iter().map(|stat| stat.pid).collect()
}

/// The main thread of a process, or another one if that has exited: its files then show no program, memory or descriptors.
pub(crate) fn live_task(pid: i32) -> i32 {
    let has_exited = |stat: &Stat| stat.flags & StatFlags::PF_EXITING.bits() != 0;
    if !stat(pid).is_some_and(|stat| has_exited(&stat)) {
        return pid;
    }
    of_tasks(pid, "stat", parsed::<Stat>).iter().find(|task| !has_exited(task)).map_or(pid, |task| task.pid)
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn seccomp_filters(task: i32) -> Option<u32> {
    text(task, "status")?.lines().find_map(|line| line.strip_prefix("Seccomp_filters:")?.trim().parse().ok())
}

/// Whether a process has the library or the heap of LeakSanitizer, or the shadow memory of AddressSanitizer, which includes it.
#[cfg(target_arch = "x86_64")]
pub(crate) fn has_leak_sanitizer(pid: i32) -> bool {
    // `kLowShadowBeg` of `asan_mapping.h`. The mapping may begin a page earlier.
    const SHADOW: u64 = 0x7fff_8000;
    // `kAllocatorSpace` of `lsan_allocator.h`, which differs between releases.
    const HEAPS: [u64; 2] = [0x5000_0000_0000, 0x6000_0000_0000];

    parsed::<MemoryMaps>(pid, "maps").into_iter().flatten().any(|map| match &map.pathname {
        MMapPath::Path(path) => path.to_string_lossy().contains("/liblsan."),
        _ => (map.address.0..map.address.1).contains(&SHADOW) || HEAPS.contains(&map.address.0),
    })
}

/// Whether a task has exited, is exiting, or was killed.
#[cfg(target_arch = "x86_64")]
pub(crate) fn is_ending(task: i32) -> bool {
    let is_exiting = |stat: Stat| stat.flags().is_ok_and(|flags| flags.contains(StatFlags::PF_EXITING));
    let is_killed = |status: Status| (status.sigpnd | status.shdpnd) & (1 << (libc::SIGKILL - 1)) != 0;
    status(task).is_none_or(is_killed) || stat(task).is_none_or(is_exiting)
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn is_traced_here(task: i32) -> bool {
    status(task).is_some_and(|status| status.tracerpid == own_pid())
}

/// Whether the executable of a process is to give it another account or capabilities, and has not done so.
#[cfg(target_arch = "x86_64")]
pub(crate) fn lacks_privileges_of_program(pid: i32) -> bool {
    let path = format!("/proc/{pid}/exe");
    let (Ok(file), Some(status)) = (fs::metadata(&path), status(pid)) else { return false };
    let has_capabilities = rustix::fs::getxattr(&path, "security.capability", &mut [0_u8; 0]).is_ok();

    file.mode() & libc::S_ISUID != 0 && status.euid != file.uid()
        || file.mode() & libc::S_ISGID != 0 && status.egid != file.gid()
        || has_capabilities && status.capprm == 0
}

/// The name by which a process was started. Its executable may have another one, if that was a link.
pub(crate) fn program_name(pid: i32) -> String {
    let arguments = texts(pid, "cmdline");
    let name = arguments.first().and_then(|first| first.rsplit('/').next()).map(str::to_owned);
    name.or_else(|| Some(stat(pid)?.comm)).unwrap_or_default()
}

/// The id of the clock of a timerfd; `None` for other descriptors.
#[cfg(target_arch = "x86_64")]
pub(crate) fn clock_of_timerfd(pid: i32, descriptor: i32) -> Option<i32> {
    let lines = text(pid, &format!("fdinfo/{descriptor}"))?;
    lines.lines().find_map(|line| line.strip_prefix("clockid:")?.trim().parse().ok())
}

/// The id of the clock of a POSIX timer, if it exists. Only kernels with `CONFIG_CHECKPOINT_RESTORE` tell.
#[cfg(target_arch = "x86_64")]
pub(crate) fn clock_of_timer(pid: i32, timer: i32) -> io::Result<Option<i32>> {
    let lines = fs::read_to_string(format!("/proc/{pid}/timers"))?;
    let heading = format!("ID: {timer}");
    let mut own = lines.lines().skip_while(|line| *line != heading);
    Ok(own.find_map(|line| line.strip_prefix("ClockID:")?.trim().parse().ok()))
}

/// The offsets at which a process has mapped a file. In a container only its name and that of its folder are the same.
pub(crate) fn mapped_offsets(pid: i32, file: &Path) -> Vec<u64> {
    let Ok(file) = file.canonicalize() else { return Vec::new() };
    let is_file = |path: &Path| path.iter().rev().take(2).eq(file.iter().rev().take(2));

    let maps = parsed::<MemoryMaps>(pid, "maps").into_iter().flatten();
    maps.filter(|map| matches!(&map.pathname, MMapPath::Path(path) if is_file(path)))
        .map(|map| map.offset)
        .collect()
}

pub(crate) fn mapped_files(pid: i32) -> Vec<PathBuf> {
    let maps = parsed::<MemoryMaps>(pid, "maps").into_iter().flatten();
    maps.filter_map(|map| if let MMapPath::Path(path) = map.pathname { Some(path) } else { None }).collect()
}

/// The process that has this pid at this moment.
pub fn identity(pid: i32) -> Option<Identity> {
    stat(pid).map(|stat| Identity { pid, start_time: stat.starttime })
}

/// The children of all threads of a process, zombies included.
pub fn children(pid: i32) -> Vec<i32> {
    // Each pid is followed by a blank.
    of_tasks(pid, "children", text).concat().split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}

/// All descendants of a process, without itself, zombies included.
pub fn descendants(pid: i32) -> BTreeSet<Identity> {
    with_descendants(children(pid))
}

pub(super) fn with_descendants(mut open: Vec<i32>) -> BTreeSet<Identity> {
    let mut found = BTreeSet::new();
    while let Some(pid) = open.pop() {
        if let Some(identity) = identity(pid)
            && found.insert(identity)
        {
            open.extend(children(pid));
        }
    }
    found
}

/// The process tree of a node: its main process, all descendants, and the processes that the guardian adopted after
/// their parents had exited (daemons that fork twice).
pub(crate) fn tree(node: &NodeId, main: i32, guardian: i32, mains: &[i32]) -> BTreeSet<Identity> {
    let mut found = with_descendants(vec![main]);
    found.extend(strays(node, main, guardian, mains));
    found
}

/// The processes of a node outside the tree of its main process. `mains` are those of any nodes, which need no look.
pub(crate) fn strays(node: &NodeId, main: i32, guardian: i32, mains: &[i32]) -> BTreeSet<Identity> {
    let is_stray = |&pid: &i32| pid != main && belongs(pid, node, main);
    let is_init =
        |pid| pid != main && stat(pid).is_some_and(|stat| stat.comm.as_bytes() == INIT_NAME.to_bytes());

    let adopted = children(guardian)
        .into_iter()
        .filter(|pid| !mains.contains(pid))
        .flat_map(|pid| if is_init(pid) { children(pid) } else { vec![pid] });
    with_descendants(adopted.filter(is_stray).collect())
}

/// Whether an adopted process descends from a node. The main process of a node leads a session; a process that left the
/// session still has the node's [`mark`]. Where a hard limit forbids that, the node's name in the environment remains.
pub(crate) fn belongs(pid: i32, node: &NodeId, main: i32) -> bool {
    stat(pid).is_some_and(|stat| stat.session == main)
        || limit(pid, |limits| limits.max_file_locks).is_some_and(|limit| limit.current == Some(mark(node)))
        || texts(pid, "environ").contains(&format!("{NODE_VARIABLE}={node}"))
}

/// Selects one of the limits of a process.
pub type WhichLimit = fn(Limits) -> Limit;

pub fn limit(pid: i32, which: WhichLimit) -> Option<Rlimit> {
    let limit = which(parsed(pid, "limits")?);
    let number = |value| if let LimitValue::Value(number) = value { Some(number) } else { None };
    Some(Rlimit { current: number(limit.soft_limit), maximum: number(limit.hard_limit) })
}

/// A file of each task (thread) of a process.
fn of_tasks<T>(pid: i32, file: &str, read: fn(i32, &str) -> Option<T>) -> Vec<T> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    tasks.filter_map(|task| read(pid, &format!("task/{}/{file}", task.file_name().display()))).collect()
}

/// The arguments (`cmdline`) or the environment (`environ`) of a process; empty when they cannot be read.
pub(crate) fn texts(pid: i32, file: &str) -> Vec<String> {
    text(pid, file).unwrap_or_default().split_terminator('\0').map(str::to_owned).collect()
}

/// The state letters of all tasks (threads) of a process. One that waits for its tracer at a trap is about to run.
pub(crate) fn task_states(pid: i32) -> Vec<char> {
    let is_at_trap =
        |stat: &Stat| stat.state == 't' && stat.exit_code.is_some_and(|code| code & 0x7f == libc::SIGTRAP);
    let state = |stat: &Stat| if is_at_trap(stat) { 'R' } else { stat.state };
    of_tasks(pid, "stat", parsed::<Stat>).iter().map(state).collect()
}

/// The inodes of all sockets that a process has open; empty when its descriptors cannot be read. Proxies ask
/// for each connection, and `Process::fd` of the crate makes four system calls for a descriptor instead of one.
pub(crate) fn sockets(pid: i32) -> BTreeSet<u64> {
    open_files(pid).iter().filter_map(|(_, target)| socket_inode(target)).collect()
}

/// The descriptor by which a process holds a socket.
pub(crate) fn descriptor_of_socket(pid: i32, inode: u64) -> Option<i32> {
    let (descriptor, _) =
        open_files(pid).into_iter().find(|(_, target)| socket_inode(target) == Some(inode))?;
    Some(descriptor)
}

/// The inode of the socket behind one descriptor.
pub(crate) fn socket_at(pid: i32, descriptor: i32) -> Option<u64> {
    socket_inode(&fs::read_link(format!("/proc/{pid}/fd/{descriptor}")).ok()?)
}

fn socket_inode(target: &Path) -> Option<u64> {
    target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

/// The descriptors of a process, with what they refer to; empty when they cannot be read.
pub fn open_files(pid: i32) -> Vec<(i32, PathBuf)> {
    let mut files = read_descriptors(pid);
    if files.is_empty() {
        files = read_descriptors(live_task(pid));
    }

    // Root needs CAP_SYS_PTRACE to read those of another account, and containers do not grant it.
    if files.is_empty() && status(pid).is_some_and(|status| status.euid == nobody::ID) {
        return nobody::run(|| read_descriptors(pid)).unwrap_or_default();
    }
    files
}

fn read_descriptors(pid: i32) -> Vec<(i32, PathBuf)> {
    let Ok(folder) = fs::File::open(format!("/proc/{pid}/fd")) else { return Vec::new() };

    // Resolving the whole path for each descriptor would take longer than reading its link.
    let open_file = |descriptor: DirEntry| {
        let number = descriptor.file_name().to_str().ok()?.parse().ok()?;
        let target = readlinkat(&folder, descriptor.file_name(), Vec::new()).ok()?;
        Some((number, OsString::from_vec(target.into_bytes()).into()))
    };
    Dir::read_from(&folder).into_iter().flatten().map_while(Result::ok).filter_map(open_file).collect()
}

/// The TCP addresses on which some processes listen.
pub fn listening_addresses(processes: &BTreeSet<Identity>) -> BTreeSet<SocketAddr> {
    let mut addresses = BTreeSet::new();
    for process in processes {
        let inodes = sockets(process.pid);
        let own = listeners(process.pid).filter(|socket| inodes.contains(&socket.inode));
        addresses.extend(own.map(|socket| socket.local_address));
    }
    addresses
}

/// All listening TCP sockets in the network of a process.
fn listeners(pid: i32) -> impl Iterator<Item = TcpNetEntry> {
    let system = ExplicitSystemInfo {
        // A table of sockets has no times.
        boot_time_secs: 0,
        ticks_per_second: clock_ticks_per_second(),
        page_size: page_size() as u64,
        is_little_endian: cfg!(target_endian = "little"),
    };

    let table = move |name: &str| {
        let file = fs::File::open(format!("/proc/{pid}/net/{name}")).ok()?;

        // The heading and the listening sockets (state 0A) come first. Thousands of others may follow.
        let is_wanted = |line: &String| matches!(line.split_whitespace().nth(3), Some("st" | "0A"));
        let lines = Vec::from_iter(BufReader::new(file).lines().map_while(Result::ok).take_while(is_wanted));
        TcpNetEntries::from_read(lines.join("\n").as_bytes(), &system).ok()
    };
    ["tcp", "tcp6"].into_iter().filter_map(table).flat_map(|table| table.0)
}

/// Whether a child of a process was stopped before it executed a program. After `vfork` the parent waits for
/// that in state `D`, and can neither run nor stop.
fn has_stopped_fork(pid: i32) -> bool {
    let is_fork = |child: &Stat| child.flags & StatFlags::PF_FORKNOEXEC.bits() != 0;
    children(pid)
        .into_iter()
        .filter_map(stat)
        .any(|child| matches!(child.state, 'T' | 't') && is_fork(&child))
}

/// The number of stopped and of running tasks of a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskCount {
    pub processes: usize,
    /// Tasks in state `T` or `t`.
    pub stopped: usize,
    /// Tasks in any other state, except exited ones.
    pub running: usize,
}

impl TaskCount {
    pub fn of(tree: &BTreeSet<Identity>) -> Self {
        let mut count = Self { processes: tree.len(), ..Self::default() };
        for process in tree {
            for state in task_states(process.pid) {
                match state {
                    'T' | 't' => count.stopped += 1,
                    'D' if has_stopped_fork(process.pid) => count.stopped += 1,
                    'Z' | 'X' => {}
                    _ => count.running += 1,
                }
            }
        }
        count
    }

    /// Whether the tree has tasks and all of them are stopped.
    pub fn all_stopped(&self) -> bool {
        self.stopped > 0 && self.running == 0
    }

    pub fn none_stopped(&self) -> bool {
        self.stopped == 0
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitId, WaitIdOptions, waitid};

    use super::*;

    #[test]
    fn cpu_time_of_a_zombie_includes_that_of_its_children() {
        let script = "exec 2>/dev/null; (ulimit -t 1; while :; do :; done); exit 3";
        let mut child = std::process::Command::new("sh").args(["-c", script]).spawn().unwrap();
        waitid(WaitId::Pid(Pid::from_child(&child)), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();

        let time = cpu_time(child.id().cast_signed()).unwrap();
        assert!(time > Duration::from_millis(200), "{time:?}");
        assert_eq!(child.wait().unwrap().code(), Some(3));
    }

    #[test]
    fn task_is_found_whatever_its_name_is() {
        let task = rustix::thread::gettid().as_raw_pid();
        let found = identity(task).unwrap();
        for name in [c"a) Z (b", c"хранилище"] {
            rustix::thread::set_name(name).unwrap();
            assert!(found.exists() && status(task).is_some(), "{name:?}");
        }
    }

    #[test]
    fn identity_requires_pid_and_start_time() {
        let own = identity(own_pid()).unwrap();
        assert!(own.exists());
        assert!(!Identity { start_time: own.start_time + 1, ..own }.exists());
    }

    #[test]
    fn child_is_a_descendant_and_its_tasks_are_counted() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let pid = child.id().cast_signed();
        let found = identity(pid).unwrap();
        assert!(descendants(own_pid()).contains(&found));
        let count = TaskCount::of(&BTreeSet::from([found]));
        assert_eq!((count.processes, count.stopped, count.running), (1, 0, 1));
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(!found.exists());
    }
}
