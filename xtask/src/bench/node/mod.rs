//! `cargo xtask bench node`: our Raft server and etcd under the same load.
//!
//! Both clusters of three stand on the same disk and are measured in turns, load by load and round by round, each round on
//! fresh data. The load comes from `bench/node`, a program of its own that validates every answer; a single wrong one
//! ends the benchmark. With `--memory` our server alone writes for ten minutes, and its memory is watched.
//!
//! Start reading at [`session`]; the clusters are in `cluster`, what is measured is in `rounds`.

mod cluster;
mod rounds;

use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use rustix::process::{Signal, set_parent_process_death_signal, setsid};

use super::report::Report;
use super::work_folder;
use crate::command_line::minutes;
pub(super) use cluster::{Cluster, Program, SHAKEDOWN, build_generator};
use cluster::{ETCD, KEYS, VALUE_BYTES};
pub(crate) use cluster::{lint_generator, test_generator};
use rounds::Bench;

/// The word after which this program measures, in a session of its own.
pub(crate) const SESSION: &str = "bench-node-session";

/// The argument with which this program becomes a server that ends with its parent process.
pub(crate) const SERVER: &str = "bench-node-server";

/// The nodes of each cluster.
const NODES: u8 = 3;

/// The magic number of a file system in memory, from `statfs(2)`.
const TMPFS_MAGIC: i64 = 0x0102_1994;

/// What to measure.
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
    // The same arguments, after `bench node`.
    crate::execute(Command::new(env::current_exe()?).arg(SESSION).args(env::args_os().skip(3)))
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
    let ours = Program { system: &SHAKEDOWN, path: crate::build(&bench)? };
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
         [What etcd does in addition](../docs/raft-server.md#compared-with-etcd).",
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
