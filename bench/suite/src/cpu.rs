//! `cargo xtask bench cpu`: the CPU time that shakedown itself needs per operation of a run, beside another build.
//!
//! Both builds run at the same time, so that whatever else the machine does meets both. The time of the main process is
//! exact. Its helpers, such as the guardian, are sampled, and lose what they do in their last [`SAMPLE_PERIOD`].

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use procfs::ProcResult;
use procfs::process::Process;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde::Deserialize;

use super::report::Report;
use super::work_folder;

const TARGETS: [&str; 2] = ["raft", "etcd"];
/// Each option is given, because defaults differ between builds.
const OPTIONS: &str = "--workload mixed --faults kill,pause,partition,idle,black-hole,power@acked \
                       --nodes 5 --concurrency 15 --rate 800 --time-limit 30s --extend 0";
const SEEDS: [u64; 3] = [4002, 4003, 4004];

const SAMPLE_PERIOD: Duration = Duration::from_millis(200);
/// All processes of nodes have it in their environment.
const NODE_VARIABLE: &str = "SHAKEDOWN_NODE";

const RUNS: &str = "Runs";
const RATIOS: &str = "This build over the peer";
const PER_OPERATION: &str = "CPU time per operation";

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
    seconds: f64,
}

impl Cost {
    pub(super) fn per_operation(&self) -> f64 {
        self.seconds / self.operations
    }
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let find =
        |binary: &Path| binary.canonicalize().with_context(|| format!("cannot find {}", binary.display()));
    let work = work_folder(root)?;
    let peer = find(&arguments.peer)?;
    let shakedown = match &arguments.binary {
        Some(binary) => find(binary)?,
        None => xtask::cargo::build(&work)?,
    };

    let method = format!(
        "Both builds run `shakedown run TARGET {OPTIONS}` at the same time, with {} seeds. CPU time is that of all \
         processes but the nodes, checks and report included. Operations count with any outcome.",
        SEEDS.len()
    );
    let mut report = Report::new("cpu", "CPU time of a run", &method);

    for target in TARGETS {
        for seed in SEEDS {
            let line = format!("run {target} {OPTIONS} --seed {seed}");
            let [ours, theirs] = thread::scope(|scope| {
                let theirs = scope.spawn(|| measure(&peer, &line, &work.join("cpu-peer")));
                let ours = measure(&shakedown, &line, &work.join("cpu"));
                anyhow::Ok([ours?, theirs.join().expect("invariant: measuring does not panic")?])
            })?;

            for (build, cost) in [("this build", &ours), ("peer", &theirs)] {
                let figures = [
                    ("operations", cost.operations, ""),
                    ("CPU time", cost.seconds, "s"),
                    (PER_OPERATION, cost.per_operation(), "s"),
                ];
                report.add(RUNS, &format!("{target}, {build}"), &figures);
            }
            report.add(
                RATIOS,
                target,
                &[(PER_OPERATION, ours.per_operation() / theirs.per_operation(), "×")],
            );
        }
    }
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
    let (status, seconds) = cpu_seconds_without_nodes(&mut command)?;

    // A run that is `unknown` for its coverage has done the same work.
    ensure!(matches!(status.code(), Some(0 | 3)), "{command:?}: {status}; see {}", log.display());

    let Verdict { operations } = xtask::files::read_json(&store.join("latest/verdict.json"))?;
    std::fs::remove_dir_all(store)?;
    Ok(Cost { operations: operations.ok + operations.fail + operations.info, seconds })
}

pub(super) fn cpu_seconds_without_nodes(command: &mut Command) -> anyhow::Result<(ExitStatus, f64)> {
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

    let total = ticks(&main)? + helper_ticks.values().sum::<u64>();
    Ok((child.wait()?, total as f64 / procfs::ticks_per_second() as f64))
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
