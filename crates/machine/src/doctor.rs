//! Tests which mechanisms work on this machine.
//!
//! Each is tried in a temporary process or socket.

use std::error::Error;
use std::fs;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use rustix::process::Signal;
use tokio::sync::mpsc;

use crate::clock::{Area, Movement, NodeClock, probe};
use crate::disk::{Disk, Promises, cut_files};
use crate::guardian::{
    Account, Container, Guardian, GuardianError, GuardianEvent, Mounter, NodeSignal, OpenExecutable,
    SpawnCommand,
};
use crate::links::SockDiag;
use crate::links::{FaultId, Link, Links, Rule};
use crate::process::Processes;
use crate::procfs::{self, Identity, TaskCount};
use crate::tracer::{Arming, ProgramFile};
use crate::wait::until;
use crate::{Answer, EventSink};

/// The time limit of each test.
const LIMIT: Duration = Duration::from_secs(5);
/// How long to wait for a message that must not arrive.
const CUT_WAIT: Duration = Duration::from_millis(100);
const DAY_NS: i64 = 86_400_000_000_000;
const IDLER: &str = "sleep";

type Failure = Box<dyn Error + Send + Sync>;
/// What a test observed, or why the mechanism does not work.
type ProbeResult = Result<String, Failure>;

/// The result for one mechanism.
#[derive(Debug, Clone)]
pub struct Probe {
    pub mechanism: &'static str,
    /// What depends on it, in words that a list of the faults that need it can follow.
    pub used_for: &'static str,
    pub available: bool,
    /// What the test observed.
    pub detail: String,
    /// What to do when it does not work; empty when it does.
    pub remedy: &'static str,
    pub purpose: Purpose,
}

/// What needs a mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    EveryRun,
    Pauses,
    Clocks,
    /// Breakpoints at places in the code.
    Sites,
    Disks,
    Switch,
    /// Programs that refuse root. The other tests use user namespaces where they need them.
    HidingRoot,
    Images,
}

impl Probe {
    /// Whether a program that refuses root can be started when shakedown runs as root.
    pub fn hides_root(&self) -> bool {
        self.purpose == Purpose::HidingRoot && self.available
    }
}

struct Mechanism {
    name: &'static str,
    used_for: &'static str,
    purpose: Purpose,
    remedy: &'static str,
}

impl Mechanism {
    fn found(&self, result: ProbeResult) -> Probe {
        let available = result.is_ok();
        let remedy = if available { "" } else { self.remedy };
        let detail = result.unwrap_or_else(|reason| reason.to_string());
        Probe {
            mechanism: self.name,
            used_for: self.used_for,
            available,
            detail,
            remedy,
            purpose: self.purpose,
        }
    }
}

const KERNEL: Mechanism = Mechanism {
    name: "kernel",
    used_for: "every run needs Linux 5.11 or later",
    purpose: Purpose::EveryRun,
    remedy: "use a newer kernel; a container has that of its host\n\
             if the kernel is new enough, allow close_range in the seccomp profile, or update the container runtime",
};
const GUARDIAN: Mechanism = Mechanism {
    name: "guardian",
    used_for: "every run: it starts nodes and ends them",
    purpose: Purpose::EveryRun,
    remedy: "needs a suitable kernel, a readable /proc, and permission to fork; a sandbox may forbid prctl or pidfd_open",
};
const PAUSE: Mechanism = Mechanism {
    name: "pause",
    used_for: "",
    purpose: Purpose::Pauses,
    remedy: "/proc must show the processes of this user (mount option hidepid)",
};
const PARENT_DEATH: Mechanism = Mechanism {
    name: "parent-death signal",
    used_for: "every run: nodes do not survive a killed guardian",
    purpose: Purpose::EveryRun,
    remedy: "a sandbox may forbid prctl; the next command ends the nodes that a killed run has left",
};
const LOOPBACK: Mechanism = Mechanism {
    name: "loopback",
    used_for: "every fault of links",
    purpose: Purpose::EveryRun,
    remedy: "bring the interface lo up",
};
const SOCK_DIAG: Mechanism = Mechanism {
    name: "sock_diag",
    used_for: "every fault of links: finds the node behind a connection; the audit of connections; descriptor-limit",
    purpose: Purpose::EveryRun,
    remedy: "needs NETLINK_SOCK_DIAG (module tcp_diag) and a readable /proc/PID/fd",
};
const CLOCK: Mechanism = Mechanism {
    name: "clock",
    used_for: "",
    purpose: Purpose::Clocks,
    remedy: "needs x86-64 and ptrace of own children: set kernel.yama.ptrace_scope to 0 or 1; give a container \
             SYS_PTRACE, or a seccomp profile that allows ptrace",
};
const SITES: Mechanism = Mechanism {
    name: "sites",
    used_for: "faults at places in the code: the walk, the sweep, `@code`, and ",
    purpose: Purpose::Sites,
    remedy: "needs x86-64 and ptrace of own children: set kernel.yama.ptrace_scope to 0 or 1; give a container \
             SYS_PTRACE, or a seccomp profile that allows ptrace\n\
             if the kernel forbids changes of code, boot it with proc_mem.force_override=ptrace",
};
const FUSE: Mechanism = Mechanism {
    name: "disks (FUSE)",
    used_for: "",
    purpose: Purpose::Disks,
    remedy: "make /dev/fuse readable and writable, and install fusermount3 (Debian: fuse3) or allow user namespaces\n\
             Docker: --device /dev/fuse --cap-add SYS_ADMIN --security-opt apparmor=unconfined",
};
const SWITCH: Mechanism = Mechanism {
    name: "network namespaces (switch)",
    used_for: "--net switch, and with it ",
    purpose: Purpose::Switch,
    remedy: "needs the kernel module veth, and root or unprivileged user namespaces \
             (kernel.unprivileged_userns_clone, user.max_user_namespaces, user.max_net_namespaces)\n\
             Ubuntu 24.04: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\n\
             Docker: --cap-add NET_ADMIN --cap-add SYS_ADMIN, or a seccomp profile that allows unshare",
};
const USER_NAMESPACES: Mechanism = Mechanism {
    name: "user namespaces",
    used_for: "with root: servers that refuse root (postgres), which otherwise run as `nobody`; without root: the switch, and disks unless fusermount3 mounts them",
    purpose: Purpose::HidingRoot,
    remedy: "allow user namespaces (kernel.apparmor_restrict_unprivileged_userns, kernel.unprivileged_userns_clone, \
             user.max_user_namespaces), in a container with a seccomp profile that allows unshare; for servers that refuse root, \
             run shakedown as an ordinary user instead",
};
const CONTAINERS: Mechanism = Mechanism {
    name: "containers",
    used_for: "`image`, `compose` and --image",
    purpose: Purpose::Images,
    remedy: "needs root or unprivileged user namespaces, and a /proc without hidden parts\n\
             Ubuntu 24.04: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\n\
             Docker: --privileged, or --security-opt with seccomp=unconfined, apparmor=unconfined and systempaths=unconfined\n\
             or use your image as that of the CI job, and start the server with a plain `command`",
};

/// Tests all mechanisms. The commands of `guardian` must run [`crate::guardian::serve`], as for a run.
pub fn examine(guardian: &(dyn Fn() -> Command + Sync)) -> Answer<'_, Vec<Probe>> {
    Box::pin(async move {
        let not_tried = || Err("not tried, because the guardian does not work".into());
        let examined = examine_processes(guardian()).await;
        let [started, pause, parent_death] =
            examined.unwrap_or_else(|reason| [Err(reason), not_tried(), not_tried()]);
        let mut probes = vec![KERNEL.found(kernel())];
        probes.extend([GUARDIAN.found(started), PAUSE.found(pause), PARENT_DEATH.found(parent_death)]);
        probes.push(LOOPBACK.found(loopback()));
        probes.push(SOCK_DIAG.found(sock_diag()));
        probes.push(CLOCK.found(clock(guardian()).await));
        probes.push(SITES.found(sites(guardian()).await));
        probes.push(FUSE.found(try_disk(guardian()).await));
        probes.push(SWITCH.found(switch(guardian()).await.map_err(Failure::from)));
        probes.push(USER_NAMESPACES.found(user_namespaces(guardian()).await));

        let entered = containers(guardian(), &std::env::temp_dir()).await.map(|root| match root {
            Root::Overlay => "entered an image on an overlay".to_owned(),
            Root::Copy => "entered a copy of an image; overlays are not possible here".to_owned(),
        });
        probes.push(CONTAINERS.found(entered.map_err(Failure::from)));
        probes
    })
}

/// The version does not decide it: distributions backport system calls, and sandboxes forbid them.
fn kernel() -> ProbeResult {
    let system = rustix::system::uname();
    let name = format!("Linux {} on {}", system.release().to_string_lossy(), std::env::consts::ARCH);

    match crate::guardian::try_newest_call() {
        Ok(()) => Ok(name),
        Err(error) => Err(format!("{name} refuses close_range with CLOSE_RANGE_CLOEXEC: {error}").into()),
    }
}

/// The results for the guardian, for pauses and for the parent-death signal.
async fn examine_processes(guardian: Command) -> Result<[ProbeResult; 3], Failure> {
    let (guardian, mut events) = Guardian::start(guardian)?;
    let node = start_idler(&guardian, None).await?;
    if !procfs::descendants(guardian.pid()).contains(&node) {
        let reason = format!("{node} is not listed below the guardian; is CONFIG_PROC_CHILDREN missing?");
        return Err(reason.into());
    }
    let pause = pause(&guardian, node).await;
    let parent_death = parent_death(&guardian, node).await;
    // The event stream ends when the guardian and everything below it have exited.
    while !matches!(events.recv().await, Some(GuardianEvent::Died(..)) | None) {}
    Ok([Ok(format!("started and listed {node}")), pause, parent_death])
}

async fn start_idler(guardian: &Guardian, account: Option<Account>) -> Result<Identity, Failure> {
    let executable = guardian.open(&find_program(IDLER)?).await?;
    let command = SpawnCommand::new(executable, vec![IDLER.into(), "60".into()]);
    Ok(guardian.spawn(&idler(), SpawnCommand { account, ..command }).await?.0)
}

fn idler() -> NodeId {
    NodeId("doctor".into())
}

fn find_program(name: &str) -> Result<PathBuf, Failure> {
    which::which(name).map_err(|_| format!("there is no {name} in PATH to try with").into())
}

async fn pause(guardian: &Guardian, node: Identity) -> ProbeResult {
    guardian.signal(&idler(), NodeSignal::Stop).await?;
    let count = || TaskCount::of(&[node].into());
    match until(LIMIT, || count().all_stopped()).await {
        true => Ok("a stopped process shows state T in /proc".into()),
        false => Err(format!("a stopped process shows {:?}", procfs::task_states(node.pid)).into()),
    }
}

/// Kills the guardian above a stopped node, which must exit too.
async fn parent_death(guardian: &Guardian, node: Identity) -> ProbeResult {
    let above = procfs::identity(guardian.pid()).ok_or("the guardian exited unexpectedly")?;
    above.signal(Signal::KILL);
    match until(LIMIT, || !node.exists()).await {
        true => Ok("a node ended with its killed guardian".into()),
        false => Err(format!("{node} survived its killed guardian").into()),
    }
}

fn loopback() -> ProbeResult {
    let bound = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let address = bound.map_err(|error| format!("cannot bind 127.0.0.1: {error}"))?;
    Ok(format!("bound {address}"))
}

/// Without the module `tcp_diag`, the kernel answers each lookup as if the socket did not exist. No node would seem to listen then.
///
/// # Errors
/// When a socket that listens is not found.
pub fn require_tcp_diag() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    if SockDiag::open()?.listens(listener.local_addr()?)? {
        return Ok(());
    }
    Err(io::Error::other(
        "this kernel does not show TCP sockets through NETLINK_SOCK_DIAG, so no run can see whether a node listens; \
         load its module with `sudo modprobe tcp_diag`, for a container on the host",
    ))
}

fn sock_diag() -> ProbeResult {
    require_tcp_diag()?;
    match finds_own_connection().map_err(|error| format!("cannot ask the kernel for a socket: {error}"))? {
        true => Ok("found the process behind a connection".into()),
        false => Err("the process behind an open connection is not found".into()),
    }
}

fn finds_own_connection() -> io::Result<bool> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let _client = TcpStream::connect(listener.local_addr()?)?;
    let (accepted, peer) = listener.accept()?;
    let inode = SockDiag::open()?.inode(peer, accepted.local_addr()?)?;
    Ok(inode.is_some_and(|inode| procfs::sockets(procfs::own_pid()).contains(&inode)))
}

/// Tests the clock that clock faults give to nodes.
///
/// # Errors
/// The reason why this machine does not support it.
pub fn clocks(guardian: Command) -> Answer<'static, Result<String, String>> {
    Box::pin(async { clock(guardian).await.map_err(|reason| reason.to_string()) })
}

/// Sets the clock of a process back by a day and reads the time in it.
async fn clock(guardian: Command) -> ProbeResult {
    if !cfg!(target_arch = "x86_64") {
        return Err("clock faults work only on x86-64".into());
    }

    let directory = tempfile::tempdir()?;
    let processes = processes(guardian)?;
    let clock = NodeClock::create(&directory.path().join("clock"))?;
    let skew = clock.change(Area::Wall, Movement::Jump(-DAY_NS));
    let seen = probe::send(&processes, &idler(), &clock, Area::Wall, &skew).await;
    processes.shutdown().await?;
    Ok(format!("a process read a clock that is off by {}", seen?))
}

/// Traces a running process as a run does before its load, which includes a write to its code.
async fn sites(guardian: Command) -> ProbeResult {
    let (guardian, _events) = Guardian::start(guardian)?;
    let tried = try_sites(&guardian).await;
    guardian.shutdown().await?;
    tried
}

async fn try_sites(guardian: &Guardian) -> ProbeResult {
    let pid = start_idler(guardian, None).await?.pid;

    // The kernel maps the program only after the point at which the start has succeeded.
    until(LIMIT, || procfs::code_of_program(pid).is_ok()).await;
    let code = procfs::code_of_program(pid)?;
    let list = guardian.list_sites(code.iter().map(|mapping| (mapping.offset, 0)).collect()).await?;

    let file = ProgramFile::of_process(pid)?;
    let arming =
        Arming { file, list, round: 0, watched: Vec::new(), holding: Vec::new(), hold_limit: Duration::ZERO };
    match guardian.arm(&idler(), arming).await? {
        None => Ok("traced a running process, and wrote to its code".into()),
        Some(reason) => Err(format!("a node would get none, because {reason}").into()),
    }
}

/// Processes whose events are not read.
fn processes(guardian: Command) -> Result<Arc<Processes>, GuardianError> {
    Processes::start(guardian, EventSink::new(history::Clock::start(), mpsc::channel(1).0))
}

/// Tests a switch between two network namespaces: a message passes, none passes a cut, and one passes after it.
///
/// # Errors
/// The reason why this machine does not support it.
pub fn switch(guardian: Command) -> Answer<'static, Result<String, String>> {
    let tried = async {
        let processes = processes(guardian)?;
        let tried = try_switch(&processes).await;
        processes.shutdown().await?;
        tried
    };
    Box::pin(async { tried.await.map_err(|reason: Failure| reason.to_string()) })
}

async fn try_switch(processes: &Arc<Processes>) -> ProbeResult {
    let nodes = [1, 2].map(NodeId::numbered);
    let links = Links::switched(processes, &nodes, 0).await?;
    let link = Link::new(&nodes[0], &nodes[1]);
    let took = links.probe(&link, LIMIT).await?;
    let took = took.ok_or("no message passed from one namespace to the other")?;
    links.impose(FaultId(0), &link, Rule::HOLD);
    if links.probe(&link, CUT_WAIT).await?.is_some() {
        return Err("a message passed a link that was cut".into());
    }
    links.lift(FaultId(0));
    links.probe(&link, LIMIT).await?.ok_or("no message passed after the cut was healed")?;
    Ok(format!("a message passed between two namespaces in {took:.0?}, none while they were cut off"))
}

/// Tests a simulated disk: mounts it, writes to it from a process, fails its power, and checks what is left.
///
/// # Errors
/// The reason why this machine does not support it.
pub fn disks(guardian: Command) -> Answer<'static, Result<String, String>> {
    Box::pin(async { try_disk(guardian).await.map_err(|reason| reason.to_string()) })
}

async fn try_disk(guardian: Command) -> ProbeResult {
    let directory = tempfile::tempdir()?;
    let (data, backing) = (directory.path().join("data"), directory.path().join("disk"));
    fs::create_dir(&data)?;
    fs::create_dir(&backing)?;
    let (guardian, mut events) = Guardian::start(guardian)?;
    let disk = Disk::new(data, backing.clone(), Promises::default());
    disk.mount(&guardian).await?;
    let executable = guardian.open(&find_program("sh")?).await?;
    let arguments = ["sh", "-c", "echo seen > data/file"].map(String::from).to_vec();
    let directory = directory.path().to_owned();
    guardian.spawn(&idler(), SpawnCommand { directory, ..SpawnCommand::new(executable, arguments) }).await?;
    while !matches!(events.recv().await, Some(GuardianEvent::Exited(..)) | None) {}
    let seen = fs::read_to_string(backing.join("file")).unwrap_or_default() == "seen\n";
    let by = disk.mounter().await;
    let loss = disk.offline(&guardian, |inodes| cut_files(inodes, None)).await?;
    guardian.shutdown().await?;
    if seen && !loss.is_none() {
        let how = if by == Some(Mounter::Helper) { "by fusermount3" } else { "in a namespace of its own" };
        Ok(format!("mounted a disk {how}, and found the unsaved data of a process on it"))
    } else {
        Err(format!("the data of a process was not found on the disk ({loss})").into())
    }
}

/// How a container gets a root directory that it can change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Root {
    Overlay,
    /// An overlay cannot write to another overlay, which is what a CI container has.
    Copy,
}

/// Tests containers whose files are below a folder: enters an empty image, and leaves it again.
///
/// # Errors
/// The reason why this machine does not support them.
pub fn containers(guardian: Command, folder: &Path) -> Answer<'_, Result<Root, String>> {
    Box::pin(async {
        try_containers(guardian, folder).await.map_err(|reason| format!("{reason}{}", forbidden_by_setting()))
    })
}

async fn try_containers(guardian: Command, folder: &Path) -> Result<Root, Failure> {
    let directory = tempfile::tempdir_in(folder)?;
    let image = directory.path().join("empty");
    let container =
        Container { folder: directory.path().to_owned(), directory: "/".into(), ..Container::default() };
    fs::create_dir(&image)?;
    fs::create_dir(container.layer())?;
    fs::write(container.label(), "")?;

    let (guardian, _events) = Guardian::start(guardian)?;
    let enter = async |name: &str, image| {
        let container = Some(Container { image, ..container.clone() });
        let command = SpawnCommand { container, ..SpawnCommand::new(OpenExecutable::default(), Vec::new()) };
        guardian.spawn(&NodeId(name.to_owned()), command).await
    };
    let root = match enter("overlay", Some(image)).await {
        Ok(_) => Ok(Root::Overlay),
        Err(_) => enter("copy", None).await.map(|_| Root::Copy),
    };

    guardian.shutdown().await?;
    crate::disk::tree::remove(directory.path())?;
    Ok(root?)
}

/// Starts a process in a user namespace as a run does, because a container can forbid that without any visible setting.
async fn user_namespaces(guardian: Command) -> ProbeResult {
    let (guardian, _events) = Guardian::start(guardian)?;
    let started = start_idler(&guardian, Some(Account::Namespaced)).await;
    guardian.shutdown().await?;
    started.map_err(|reason| format!("{reason}{}", forbidden_by_setting()))?;
    Ok("started a process in a user namespace".into())
}

/// The settings that forbid user namespaces, if one of them is the reason.
fn forbidden_by_setting() -> String {
    let settings = [
        ("/proc/sys/user/max_user_namespaces", "0"),
        ("/proc/sys/kernel/unprivileged_userns_clone", "0"),
        ("/proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1"),
    ];
    let forbids =
        |(file, value): &(&str, &str)| fs::read_to_string(file).is_ok_and(|set| set.trim() == *value);
    settings.iter().filter(|it| forbids(it)).map(|(file, value)| format!("; {file} is {value}")).collect()
}
