//! `cargo xtask bench cpu`: the CPU time that shakedown itself needs in a run, beside another build.
//!
//! The builds take turns. The time of the main process is exact. Its helpers, such as the guardian, are sampled, and lose what they do
//! in their last [`SAMPLE_PERIOD`].

mod clients;

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use procfs::ProcResult;
use procfs::process::Process;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde::Deserialize;

use super::report::{Bound, Report};
use super::work_folder;

const RUNS: [&str; 3] = ["run raft", "run etcd", "run raft --rate 1"];
const SEEDS: [u64; 2] = [4002, 4003];
const BUILDS: [&str; 2] = ["this build", "peer"];

const MOST_SHARE_PERCENT: f64 = 35.0;
/// The goals in multiples of the peer's figures, for the peer `32d13dd5`.
const MOST_WITHOUT_LOAD: f64 = 1.0 / 3.0;
const LEAST_OPERATIONS: f64 = 2.5;

const SAMPLE_PERIOD: Duration = Duration::from_millis(200);
/// All processes of nodes have it in their environment.
const NODE_VARIABLE: &str = "SHAKEDOWN_NODE";

const WHOLE: &str = "Whole runs";
const CLIENTS: &str = "Operations per CPU second";
const SHARE: &str = "share";
const MAIN: &str = "main process";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The build of shakedown to compare with
    #[arg(long, value_name = "BINARY")]
    peer: PathBuf,
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

/// What is read of `verdict.json`.
#[derive(Deserialize)]
struct Verdict {
    operations: Operations,
}

#[derive(Deserialize)]
struct Operations {
    ok: f64,
    fail: f64,
    info: f64,
}

pub(super) struct Cost {
    pub(super) operations: f64,
    time: CpuTime,
}

/// In seconds.
pub(super) struct CpuTime {
    main: f64,
    helpers: f64,
    /// With the nodes.
    all: f64,
    elapsed: f64,
}

impl CpuTime {
    pub(super) fn own(&self) -> f64 {
        self.main + self.helpers
    }
}

impl Cost {
    pub(super) fn per_operation(&self) -> f64 {
        self.time.own() / self.operations
    }
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let peer = super::given_or_built(Some(&arguments.peer), &work)?;
    let shakedown = super::given_or_built(arguments.binary.as_deref(), &work)?;

    let method = format!(
        "The peer is the build `{}`. The share is that of all processes but the nodes, with checks and report. The last table is of the main \
         process during `run {}`, with one node: Redis without a disk, or the Raft server of this build behind a table of HTTP requests.",
        peer.file_name().unwrap_or_default().display(),
        clients::OPTIONS
    );
    let mut report = Report::new("cpu", "CPU time of a run", &method);
    let store = work.join("cpu");
    let builds = [(BUILDS[0], &shakedown), (BUILDS[1], &peer)];

    for line in RUNS {
        for (seed, (build, binary)) in SEEDS.into_iter().flat_map(|seed| builds.map(|build| (seed, build))) {
            let Cost { operations, time } = measure(binary, &format!("{line} --seed {seed}"), &store)?;
            let figures = [
                ("operations", operations, ""),
                ("length", time.elapsed, "s"),
                (MAIN, time.main, "s"),
                ("guardians", time.helpers, "s"),
                ("nodes", time.all - time.own(), "s"),
                (SHARE, 100.0 * time.own() / time.all, "%"),
            ];
            report.add(WHOLE, &format!("`{line}`, {build}"), &figures);
        }
    }

    for (name, description) in clients::SERVERS {
        for net in ["links", "switch"] {
            let row = format!("{name}, {net}");
            for (build, binary) in SEEDS.iter().flat_map(|_| builds) {
                report.add(
                    CLIENTS,
                    &row,
                    &[(build, clients::per_cpu_second(binary, (description, &shakedown), net, &store)?, "")],
                );
            }
            let ratio = report.median(CLIENTS, &row, BUILDS[0]) / report.median(CLIENTS, &row, BUILDS[1]);
            report.goal(
                &row,
                "operations per CPU second, over the peer's",
                ratio,
                "×",
                Bound::AtLeast(LEAST_OPERATIONS),
            );
        }
    }

    let of = |line: &str, build: &str, column| report.median(WHOLE, &format!("`{line}`, {build}"), column);
    let share = of(RUNS[0], BUILDS[0], SHARE);
    let without_load = of(RUNS[2], BUILDS[0], MAIN) / of(RUNS[2], BUILDS[1], MAIN);
    report.goal(SHARE, "of `run raft`", share, "%", Bound::AtMost(MOST_SHARE_PERCENT));
    report.goal(
        "rate 1",
        "the main process, over the peer's",
        without_load,
        "×",
        Bound::AtMost(MOST_WITHOUT_LOAD),
    );
    report.publish(root)
}

pub(super) fn measure(shakedown: &Path, line: &str, store: &Path) -> anyhow::Result<Cost> {
    xtask::files::empty_folder(store)?;
    let log = store.join("output.log");
    let output = File::create(&log)?;

    // With autogroups, sessions get equal shares of a busy machine. In one session, the build with more threads would get more.
    let mut command = Command::new("setsid");
    command
        .arg(shakedown)
        .args(line.split(' '))
        .arg("--out")
        .arg(store)
        .stdout(output.try_clone()?)
        .stderr(output);
    let (status, time) = cpu_time(&mut command)?;

    // A run that is `unknown` for its coverage has done the same work.
    ensure!(matches!(status.code(), Some(0 | 3)), "{command:?}: {status}; see {}", log.display());

    let Verdict { operations } = xtask::files::read_json(&store.join("latest/verdict.json"))?;
    std::fs::remove_dir_all(store)?;
    Ok(Cost { operations: operations.ok + operations.fail + operations.info, time })
}

pub(super) fn cpu_time(command: &mut Command) -> anyhow::Result<(ExitStatus, CpuTime)> {
    let began = Instant::now();
    let mut child =
        command.stdin(Stdio::null()).spawn().with_context(|| format!("cannot start {command:?}"))?;
    let main = Process::new(child.id().cast_signed())?;

    // A process that is not reaped still shows its time.
    let unreaped = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let mut helper_ticks = HashMap::new();
    while waitid(WaitId::Pid(Pid::from_child(&child)), unreaped)?.is_none() {
        for helper in helpers(&main) {
            helper_ticks.extend(ticks(&helper).map(|ticks| (helper.pid, ticks)));
        }
        thread::sleep(SAMPLE_PERIOD);
    }

    let stat = main.stat()?;
    let own = stat.utime + stat.stime;
    let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
    let time = CpuTime {
        main: seconds(own),
        helpers: seconds(helper_ticks.values().sum()),
        all: seconds(own + (stat.cutime + stat.cstime).cast_unsigned()),
        elapsed: began.elapsed().as_secs_f64(),
    };
    Ok((child.wait()?, time))
}

fn ticks(process: &Process) -> ProcResult<u64> {
    process.stat().map(|stat| stat.utime + stat.stime)
}

/// The descendants that belong to no node.
fn helpers(parent: &Process) -> Vec<Process> {
    // A node that is exiting has an empty environment.
    let is_helper = |process: &Process| {
        process.environ().is_ok_and(|all| !all.is_empty() && !all.contains_key(OsStr::new(NODE_VARIABLE)))
    };
    let tasks = parent.tasks().into_iter().flatten().flatten();
    let pids = tasks.flat_map(|task| task.children().unwrap_or_default());
    let children = pids.filter_map(|pid| Process::new(pid.cast_signed()).ok());

    children.filter(is_helper).flat_map(|child| helpers(&child).into_iter().chain([child])).collect()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn helpers_are_the_descendants_above_the_nodes() {
        let node = format!("{NODE_VARIABLE}=n1 sh -c 'echo $PPID; read line'; true");
        let mut command = Command::new("sh");
        command.args(["-c", "sh -c \"$0\"; true", &node]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut main = command.spawn().unwrap();
        let guardian = BufReader::new(main.stdout.take().unwrap()).lines().next().unwrap().unwrap();

        let found = helpers(&Process::new(main.id().cast_signed()).unwrap());
        assert_eq!(Vec::from_iter(found.iter().map(|helper| helper.pid.to_string())), [guardian]);
        main.wait().unwrap();
    }
}
