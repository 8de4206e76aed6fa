//! `kill -9` of the orchestrator, or of the guardian, at any moment leaves no process, no socket and no mount behind.
//!
//! SHAKEDOWN_KILLS sets the number of kills, each for orchestrator and guardian; the acceptance runs use 50.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::process::{Child, Stdio};
use std::time::Duration;

use procfs::net::TcpState;
use procfs::process::{FDTarget, Process};

use crate::common::{Folder, SHAKEDOWN, has, wait_for, within};

/// Longer than the cleanup takes on an overloaded machine.
const LIMIT: Duration = Duration::from_secs(30);
/// The default number of kills.
const KILLS: u32 = 6;

fn kills() -> u32 {
    std::env::var("SHAKEDOWN_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(KILLS)
}

/// A server with processes that are hard to find: a background child, and a grandchild in a session of its own after a double
/// fork. Both inherit the environment that identifies them.
fn write_messy_server(dir: &Folder) {
    let text = format!("#!/bin/sh\nsleep 600 &\n(setsid sleep 601 &)\nexec {SHAKEDOWN} \"$@\"\n");
    dir.write("messy", &text);
}

/// Every second run uses a switch. Only the first one is not awaited: on a busy machine the digest of the program takes longer
/// than most moments, and the run has no process until then.
fn start(dir: &Folder, i: u32, waits_for_plan: bool) -> Child {
    write_messy_server(dir);
    let disks = if has("disks (FUSE)") { ",power,slow-disk" } else { "" };
    let (packets, net) = match i % 2 == 1 && has("network namespaces (switch)") {
        true => (",packet", "switch"),
        false => ("", "links"),
    };
    let nemesis = format!("pause,kill,partition{disks}{packets}");
    let mut run = dir.command(&format!(
        "run --nodes 3 --time-limit 30s --rate 100 --seed {i} --net {net} --faults {nemesis}"
    ));
    run.arg("--binary").arg(dir.join("messy")).stdout(Stdio::null()).stderr(Stdio::null());

    let stored = || fs::read_dir(dir.join("store")).map_or(0, Iterator::count);
    let before = stored();
    let run = run.spawn().unwrap();
    wait_for("the directory of the run", || (!waits_for_plan || stored() > before).then_some(()));
    run
}

/// Processes whose environment or arguments name the directory of the test.
fn survivors(dir: &Folder) -> Vec<(i32, String)> {
    let mark = dir.path().to_str().unwrap().as_bytes();
    let names = |bytes: &[u8]| bytes.windows(mark.len()).any(|window| window == mark);
    let processes = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        let read = |file: &str| fs::read(entry.path().join(file)).unwrap_or_default();
        let (environment, arguments) = (read("environ"), read("cmdline"));
        let is_here = fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(dir.path()));
        let is_ours = is_here || names(&environment) || names(&arguments);
        is_ours.then(|| (pid, String::from_utf8_lossy(&arguments).replace('\0', " ")))
    });
    processes.collect()
}

/// The inodes of the open sockets of a run and its descendants.
fn sockets(dir: &Folder) -> BTreeSet<u64> {
    let open = survivors(dir).into_iter().flat_map(|(pid, _)| Process::new(pid)?.fd()).flatten().flatten();
    open.filter_map(|fd| if let FDTarget::Socket(inode) = fd.target { Some(inode) } else { None }).collect()
}

/// The inodes of all listening TCP sockets of the machine.
fn listening() -> BTreeSet<u64> {
    let sockets = procfs::net::tcp().unwrap().into_iter();
    sockets.filter(|socket| socket.state == TcpState::Listen).map(|socket| socket.inode).collect()
}

/// The mounts below the directory of the test. Other tests have their own at the same time.
fn mounts(dir: &Folder) -> Vec<String> {
    let all = fs::read_to_string("/proc/self/mounts").unwrap();
    all.lines().filter(|line| line.contains(dir.path().to_str().unwrap())).map(str::to_owned).collect()
}

/// The planner probes the machine with guardians of its own, and a run does not need those. They lack the directory of the run.
fn guardian_of(orchestrator: i32) -> Option<i32> {
    let tasks = Process::new(orchestrator).ok()?.tasks().ok()?;
    let mut children = tasks.flat_map(|task| task?.children()).flatten().map(u32::cast_signed);
    let is_guardian = |pid| -> procfs::ProcResult<bool> {
        let process = Process::new(pid)?;
        let has_run = process.environ()?.contains_key(OsStr::new("SHAKEDOWN_RUN_DIR"));
        Ok(has_run && process.cmdline()?.contains(&"guardian".to_owned()))
    };
    children.find(|pid| is_guardian(*pid).unwrap_or(false))
}

fn wait_until_gone(dir: &Folder, what: &str) {
    assert!(within(LIMIT, || survivors(dir).is_empty()), "{what}: still there: {:?}", survivors(dir));
}

fn kill(pid: i32) {
    let pid = rustix::process::Pid::from_raw(pid).unwrap();
    // It may have ended by itself.
    let _gone = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
}

/// The times are spread evenly over the start and the first faults, with a small offset each.
fn moment(i: u32, of: u32) -> Duration {
    const SPAN_MS: u32 = 3500;
    Duration::from_millis(u64::from(i * SPAN_MS / of + (i * 37) % 23))
}

#[test]
fn no_process_socket_or_mount_survives_the_orchestrator_or_the_guardian() {
    let of = kills();
    // Two at a time, one of them with a switch.
    let [even, odd] = std::thread::scope(|scope| {
        let halves = [0, 1].map(|first| scope.spawn(move || kill_runs((first..of).step_by(2), of)));
        halves.map(|half| half.join().unwrap())
    });
    let held = &even | &odd;
    assert!(held.len() > of as usize, "the runs held only {} sockets", held.len());
    assert!(held.is_disjoint(&listening()), "listening sockets are left");
}

/// A client program whose child keeps running when its input ends.
#[test]
fn no_client_program_survives_the_orchestrator() {
    const CLIENT: &str = r#"#!/bin/sh
read greeting
echo '{"shakedown":1,"functions":["read","write","cas"]}'
sleep 600
"#;
    let dir = Folder::new();
    dir.write("client", CLIENT);
    let mut command = dir.command("overhead --clients 2 --out run -- ./client");
    let mut run = command.stdout(Stdio::inherit()).stderr(Stdio::inherit()).spawn().unwrap();
    let clients = || survivors(&dir).iter().filter(|(_, arguments)| arguments.starts_with("sleep")).count();
    wait_for("the clients", || (clients() >= 2).then_some(()));
    kill(run.id().cast_signed());
    run.wait().unwrap();
    wait_until_gone(&dir, "orchestrator killed while its client programs ran");
}

/// Kills the orchestrator of a run, and the guardian of another one, at each of these times. Returns their sockets.
fn kill_runs(moments: impl Iterator<Item = u32>, of: u32) -> BTreeSet<u64> {
    let dir = Folder::new();
    let mut held = BTreeSet::new();
    for i in moments {
        let mut run = start(&dir, i, i > 0);
        std::thread::sleep(moment(i, of));
        held.extend(sockets(&dir));
        kill(run.id().cast_signed());
        run.wait().unwrap();
        wait_until_gone(&dir, &format!("orchestrator killed after {:?}", moment(i, of)));

        let mut run = start(&dir, i, true);
        std::thread::sleep(moment(i, of));
        let guardian = wait_for("the guardian", || guardian_of(run.id().cast_signed()));
        held.extend(sockets(&dir));
        kill(guardian);
        let is_alone = || survivors(&dir).iter().all(|(pid, _)| *pid == run.id().cast_signed());
        assert!(within(LIMIT, is_alone), "guardian killed: still there: {:?}", survivors(&dir));

        // Without its guardian a run checks the recorded history and ends.
        let status = wait_for("the end of a run without its guardian", || run.try_wait().unwrap());
        assert_eq!(status.code(), Some(5), "{status}");
        wait_until_gone(&dir, "guardian");
    }
    assert_eq!(mounts(&dir), [""; 0]);
    held
}
