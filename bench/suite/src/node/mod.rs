//! `cargo xtask bench node`: our Raft server and etcd under the same load.
//!
//! Both clusters of three stand on the same disk and are measured in turns, load by load and round by round, each round on
//! fresh data. The load comes from `bench/node`, a program of its own that validates every answer; a single wrong one
//! ends the benchmark. With `--memory` our server alone writes for ten minutes, and its memory is watched.
//!
//! Both clusters stand all the time, and only one of them has something to do. What else the machine does so meets both
//! alike, and so does what the other one costs when it is idle. Who begins changes from round to round.

mod cluster;

use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use rustix::process::{Signal, set_parent_process_death_signal, setsid};
use serde_json::{Value, json};

use super::report::Report;
use super::work_folder;
use crate::report::Bound::{AtLeast, AtMost};
use crate::system::{growth, memory};
use cluster::{ETCD, KEYS, VALUE_BYTES};
use xtask::time::minutes;

pub(super) use cluster::{Cluster, Program, SHAKEDOWN, build_generator};

/// The word after which this program measures, in a session of its own.
pub(crate) const SESSION: &str = "bench-node-session";

/// The argument with which this program becomes a server that ends with its parent process.
pub(crate) const SERVER: &str = "bench-node-server";

/// The nodes of each cluster.
const NODES: u8 = 3;

/// The magic number of a file system in memory, from `statfs(2)`.
const TMPFS_MAGIC: i64 = 0x0102_1994;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// One round of short cells: whether it works, in less than a minute; the figures mean little
    #[arg(long)]
    quick: bool,
    /// How often everything is measured, on fresh data each time [default: 3]
    #[arg(long)]
    rounds: Option<NonZeroUsize>,
    /// The etcd to compare with
    #[arg(long, default_value = "/usr/bin/etcd")]
    etcd: PathBuf,
    /// Instead, write to our nodes alone for so many minutes, and watch their memory
    #[arg(long, value_name = "MINUTES", num_args = 0..=1, default_missing_value = "10", value_parser = minutes)]
    pub(crate) memory: Option<Duration>,
}

/// Measures in a session of its own: the scheduler shares processor time between sessions before it does between processes, so
/// that the load of whoever called would otherwise count as ours.
pub(crate) fn run() -> anyhow::Result<()> {
    // The same arguments, after `node`.
    xtask::process::execute(Command::new(env::current_exe()?).arg(SESSION).args(env::args_os().skip(2)))
}

/// Becomes the leader of a session, then measures. It ends with the process that called it.
pub(crate) fn session(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    set_parent_process_death_signal(Some(Signal::TERM))?;
    setsid().context("cannot begin a session")?;
    // How much memory is used does not depend on the time that others take. Only root may favour a session; where that is
    // refused, others get as much time as this one.
    let favoured = arguments.memory.is_none() && fs::write("/proc/self/autogroup", "-17").is_ok();
    println!("scheduling: {}", if favoured { "this session is favoured" } else { "as all others" });
    let bench = work_folder(root)?;
    let work = bench.join("node");
    fs::create_dir_all(&work).with_context(|| work.display().to_string())?;
    // Durability costs nothing in memory, so figures from there would be about nothing.
    let is_in_memory = rustix::fs::statfs(&work)?.f_type == TMPFS_MAGIC;
    ensure!(!is_in_memory, "{} is in memory: the nodes have to be on a disk", work.display());
    let ours = Program { system: &SHAKEDOWN, path: xtask::cargo::build(&bench)? };
    build_generator()?;
    let (rounds, measure_ms) = if arguments.quick { (1, 500) } else { (3, 3000) };
    let rounds = arguments.rounds.map_or(rounds, NonZeroUsize::get);
    if let Some(duration) = arguments.memory {
        let method = "Three nodes write the same keys again and again. Memory is `RssAnon`, read every few seconds; growth is that of its \
                      median from the second fifth of the time to the last.";
        let report = Report::new("node-memory", "Memory of our Raft server under writes", method);
        let bench = Bench { programs: vec![ours], work, rounds, measure_ms, report, repeated: 0 };
        return bench.watch_memory(root, duration);
    }
    let etcd = Program { system: &ETCD, path: arguments.etcd.clone() };
    let etcd_version =
        etcd.version().context("install etcd (Debian: etcd-server), or name one with --etcd")?;
    let method = format!(
        "{} over HTTP/1.1, {etcd_version} over gRPC: {NODES} nodes each on the same disk, every write durable (`fdatasync`), {KEYS} keys \
         with values of {VALUE_BYTES} bytes, all requests to the leader. Medians of {rounds} rounds, {measure_ms} ms for each load in each round. \
         [What etcd does in addition](../node/README.md#compared-with-etcd).",
        ours.version()?
    );
    let report = Report::new("node", "Our Raft server beside etcd", &method);
    let programs = vec![ours, etcd];
    Bench { programs, work, rounds, measure_ms, report, repeated: 0 }.measure(root)
}

/// Becomes the server that is named by the words, and ends with the benchmark.
pub(crate) fn server(words: &[String]) -> anyhow::Result<()> {
    let [program, arguments @ ..] = words else { bail!("usage: {SERVER} PROGRAM ARGUMENTS…") };
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let error = Command::new(program).args(arguments).exec();
    Err(error).with_context(|| format!("cannot start {program}"))
}

/// Writes and linearizable reads, by so many clients in turn.
const OPERATIONS: [&str; 2] = ["put", "get"];
const CLIENTS: [usize; 4] = [1, 16, 64, 256];

const LOADS: &str = "Loads";
const RATIOS: &str = "Loads, shakedown over etcd";
const TIMES: &str = "Time without a leader";
const MEMORY: &str = "Memory";

/// How many loads may be measured again. A busy machine can cost a cluster its leader; one that loses it all the time is
/// not fit to be measured.
const MAX_REPEATED: usize = 3;

/// How long a load goes on before it is measured.
const WARM_UP_MS: u64 = 700;
/// Leaders that are killed in a round, and starts beside the one that the round begins with.
const OUTAGES: usize = 3;
const MORE_STARTS: usize = 2;

/// How often the system is asked for the memory of nodes, and how many clients write meanwhile.
const SAMPLE_PAUSE: Duration = Duration::from_secs(5);
const MEMORY_CLIENTS: usize = 64;
/// What is left of the time when it is not worth beginning again.
const LEAST_LOAD_MS: u64 = 1000;
/// By what share memory may grow from the second fifth of the time to the last.
const GROWTH_LIMIT: f64 = 0.2;

/// The programs, and what is done with them.
#[derive(Debug)]
struct Bench {
    /// Ours comes first.
    programs: Vec<Program>,
    /// Where the nodes keep their data.
    work: PathBuf,
    rounds: usize,
    /// How long a load is measured.
    measure_ms: u64,
    report: Report,
    /// Loads that were measured again.
    repeated: usize,
}

impl Bench {
    /// Measures everything, and compares it with the goals.
    fn measure(mut self, root: &Path) -> anyhow::Result<()> {
        for round in 1..=self.rounds {
            println!("round {round} of {}", self.rounds);
            self.round()?;
            self.programs.reverse();
        }
        judge(&mut self.report);
        self.report.publish(root)
    }

    /// Lets our nodes write without a pause for `duration`. It is an error when their memory grows on and on.
    ///
    /// Keys are written again and again, so the data does not grow, and whatever does is a queue, a log or a leak that has no
    /// bound. It follows the leader when that changes: this load has no priority, and other programs may cost the cluster its
    /// leader.
    fn watch_memory(mut self, root: &Path, duration: Duration) -> anyhow::Result<()> {
        let mut cluster = self.start_filled(&self.programs[0].clone())?;
        let (processes, begin, mut next) = (cluster.processes(), Instant::now(), Duration::ZERO);
        let (pause, mut changes) = (SAMPLE_PAUSE.min(duration / 50), 0.0);
        loop {
            let leader = cluster.settle()?;
            let measure_ms = duration.saturating_sub(begin.elapsed()).as_millis() as u64;
            if measure_ms < LEAST_LOAD_MS {
                break;
            }
            let load = load("put", MEMORY_CLIENTS, 0, measure_ms);
            let observe = |_| {
                if begin.elapsed() >= next {
                    next += pause;
                    for (node, process) in (1..).zip(&processes) {
                        let bytes =
                            memory(*process, |status| status.rssanon).map_or(f64::NAN, |bytes| bytes as f64);
                        self.report.add(MEMORY, &format!("n{node}"), &[("median", bytes, "B")]);
                    }
                }
            };
            match cluster.run(leader, &load, observe) {
                Ok(figures) => self.report.add(LOADS, "put, without a pause", &figures),
                Err(error) if cluster.settle()? == leader => return Err(error),
                Err(_) => changes += 1.0,
            }
        }
        self.report.add(LOADS, "put, without a pause", &[("changes of the leader", changes, "")]);
        let mut greatest = f64::NAN;
        for node in 1..=processes.len() {
            let node = format!("n{node}");
            let samples = self.report.values(MEMORY, &node, "median");
            let (most, growth) = (samples.iter().copied().fold(f64::NAN, f64::max), growth(samples));
            self.report.add(MEMORY, &node, &[("most", most, "B"), ("growth", growth, "")]);
            greatest = greatest.max(growth);
        }
        self.report.goal("growth", "of the node that grows most", greatest, "", AtMost(GROWTH_LIMIT));
        self.report.publish(root)?;
        ensure!(greatest <= GROWTH_LIMIT, "memory grows while nothing is added");
        Ok(())
    }

    fn round(&mut self) -> anyhow::Result<()> {
        let programs = self.programs.clone();
        for _ in 0..MORE_STARTS {
            for program in &programs {
                drop(self.start(program)?);
            }
        }
        let mut clusters = Vec::new();
        for program in &programs {
            clusters.push(self.start_filled(program)?);
        }
        for (operation, clients) in loads() {
            for cluster in &mut clusters {
                self.load(cluster, operation, clients)?;
            }
        }
        for _ in 0..OUTAGES {
            for cluster in &mut clusters {
                let leader = cluster.settle()?;
                let figures = cluster.run(leader, &json!("outage"), |_| {})?;
                self.report.add(TIMES, cluster.program.system.name, &figures);
                cluster.restart(leader)?;
                cluster.settle()?;
            }
        }
        Ok(())
    }

    fn start(&mut self, program: &Program) -> anyhow::Result<Cluster> {
        let (cluster, seconds) = Cluster::start(program, &self.work, NODES)?;
        self.report.add(TIMES, program.system.name, &[("first write", seconds, "s")]);
        Ok(cluster)
    }

    fn start_filled(&mut self, program: &Program) -> anyhow::Result<Cluster> {
        let mut cluster = self.start(program)?;
        let leader = cluster.settle()?;
        cluster.run(leader, &json!("fill"), |_| {})?;
        Ok(cluster)
    }

    /// Measures a load, again if it failed because another node leads.
    fn load(&mut self, cluster: &mut Cluster, operation: &str, clients: usize) -> anyhow::Result<()> {
        let load = load(operation, clients, WARM_UP_MS, self.measure_ms);
        let figures = loop {
            let leader = cluster.settle()?;
            match cluster.run(leader, &load, |_| {}) {
                Ok(figures) => break figures,
                Err(_) if self.repeated < MAX_REPEATED && cluster.settle()? != leader => {
                    self.repeated += 1;
                    self.report.method += " One load was measured again, because the leader had changed.";
                }
                Err(error) => return Err(error),
            }
        };
        let row = format!("{}, {}", name(operation, clients), cluster.program.system.name);
        self.report.add(LOADS, &row, &figures);
        Ok(())
    }
}

/// What the generator is asked for.
fn load(operation: &str, clients: usize, warm_up_ms: u64, measure_ms: u64) -> Value {
    let load = json!({ "operation": operation, "clients": clients, "warm_up_ms": warm_up_ms, "measure_ms": measure_ms });
    json!({ "load": load })
}

fn loads() -> impl Iterator<Item = (&'static str, usize)> {
    OPERATIONS.into_iter().flat_map(|operation| CLIENTS.map(|clients| (operation, clients)))
}

fn name(operation: &str, clients: usize) -> String {
    format!("{operation}, {clients} at once")
}

/// Puts the medians of both beside each other, and compares them with the goals.
fn judge(report: &mut Report) {
    for (operation, clients) in loads() {
        let load = name(operation, clients);
        let ratio = |column| {
            let median = |system| report.median(LOADS, &format!("{load}, {system}"), column);
            (column, median("shakedown") / median("etcd"), "")
        };
        let columns = ["per second", "latency", "latency, p99", "CPU of the nodes", "CPU of the generator"];
        let ratios = columns.map(ratio);
        report.add(RATIOS, &load, &ratios);
    }
    for (name, load, column, bound) in [
        ("puts_256_ratio", "put, 256 at once", "per second", AtLeast(3.0)),
        ("put_256_p99_ratio", "put, 256 at once", "latency, p99", AtMost(0.5)),
        ("put_1_p50_ratio", "put, 1 at once", "latency", AtMost(0.65)),
        ("gets_64_ratio", "get, 64 at once", "per second", AtLeast(2.3)),
        ("cpu_per_put_ratio", "put, 256 at once", "CPU of the nodes", AtMost(1.0 / 3.0)),
    ] {
        report.goal(name, &format!("{load}: {column}"), report.median(RATIOS, load, column), "", bound);
    }
    for (name, column, limit) in [("outage_ms", "outage", 250.0), ("first_write_ms", "first write", 400.0)] {
        report.goal(name, column, 1e3 * report.median(TIMES, "shakedown", column), "ms", AtMost(limit));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians_of_both_are_compared_with_the_goals() {
        let mut report = Report::new("node", "N", "");
        // Something else disturbed us in the second round.
        for rate in [40_000.0, 1_000.0, 41_000.0] {
            for (operation, clients) in loads() {
                for (system, rate, cpu) in [("shakedown", rate, 2e-5), ("etcd", 1e4, 8e-5)] {
                    let figures = [
                        ("per second", rate, ""),
                        ("latency", 1e-4, "s"),
                        ("latency, p99", 1e3 / rate, "s"),
                        ("CPU of the nodes", cpu, "s"),
                    ];
                    report.add(LOADS, &format!("{}, {system}", name(operation, clients)), &figures);
                }
            }
            report.add(TIMES, "shakedown", &[("outage", rate / 2e5, "s"), ("first write", 0.41, "s")]);
        }
        judge(&mut report);
        expect_test::expect![[r#"
            | | | goal | |
            |---|--:|--:|---|
            | `puts_256_ratio` put, 256 at once: per second | 4 | at least 3 | met |
            | `put_256_p99_ratio` put, 256 at once: latency, p99 | 0.250 | at most 0.500 | met |
            | `put_1_p50_ratio` put, 1 at once: latency | 1 | at most 0.650 | **missed** |
            | `gets_64_ratio` get, 64 at once: per second | 4 | at least 2.30 | met |
            | `cpu_per_put_ratio` put, 256 at once: CPU of the nodes | 0.250 | at most 0.333 | met |
            | `outage_ms` outage | 200 ms | at most 250 ms | met |
            | `first_write_ms` first write | 410 ms | at most 400 ms | **missed** |
        "#]]
        .assert_eq(report.goals().trim_start());
    }
}
