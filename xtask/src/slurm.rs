//! A campaign on Slurm in which a task is killed, another one is requeued, and a node daemon is killed: every planned run has
//! exactly one result, and what the killed task did not run counts as not run.

mod cluster;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::Value;

use crate::bounded::printed;
use crate::{campaigns, spawn};
use cluster::Slurm;

/// Three runs for each of three shards, so that each can fail after its first one.
const RUNS: u64 = 9;
const SHARDS: u64 = 3;
/// The exit code of a campaign with runs that were not run.
const NOT_RUN: i32 = 5;
/// More than a task needs to start, or to end.
const LIMIT: Duration = Duration::from_secs(300);
const PERIOD: Duration = Duration::from_millis(200);
/// What the submissions print.
const LOG: &str = "submit.log";

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The shakedown to test [default: build it]
    #[arg(long)]
    pub(crate) binary: Option<PathBuf>,
}

/// Runs the campaign with the given binary, or builds one.
pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let work = root.join("target/slurm");
    fs::create_dir_all(&work)?;
    let shakedown = match &options.binary {
        Some(binary) => binary.canonicalize().with_context(|| format!("no {}", binary.display()))?,
        None => crate::build(&work)?,
    };
    let slurm = Slurm::start(&work)?;
    let folder = slurm.folder.join("campaign");
    fs::write(slurm.folder.join("campaign.toml"), CONFIGURATION)?;
    let plan = ["campaign", "plan", "--config", "campaign.toml", "--seeds", &RUNS.to_string()];
    printed(slurm.command(&shakedown).args(plan).current_dir(&slurm.folder))?;
    let submit = || {
        let line =
            format!("campaign submit plan.jsonl --engine slurm --jobs 1 --wait --shards {SHARDS} --out");
        let mut submit = slurm.command(&shakedown);
        submit.args(line.split(' ')).arg(&folder).current_dir(&slurm.folder);
        spawn(&mut submit, &slurm.folder.join(LOG))
    };

    let submitted = submit()?;
    inject_failures(&slurm, &folder)?;
    let (code, missing) = end(submitted, &folder)?;
    println!("   after the faults: exit {code}, not run: {missing:?}");
    ensure!(code == NOT_RUN, "exit code {code} instead of {NOT_RUN}");
    let is_lost = |run: &u64| (run - 1).is_multiple_of(SHARDS);
    ensure!(!missing.is_empty() && missing.iter().all(is_lost), "only the first shard was lost");

    let (code, missing) = end(submit()?, &folder)?;
    println!("   submitted again: exit {code}, not run: {missing:?}");
    ensure!([0, 3].contains(&code) && missing.is_empty(), "the second submission did not run the rest");
    Ok(())
}

/// Short runs without faults of their own.
const CONFIGURATION: &str = r#"
time-limit = "3s"
[[cells]]
workload = "register"
nemesis = "none"
nodes = 3
options = { rate = 50 }
"#;

/// Kills the first task, requeues the second, and kills the daemon of the node that runs the third, whose process goes on.
fn inject_failures(slurm: &Slurm, folder: &Path) -> anyhow::Result<()> {
    let wait_for_result =
        |shard| wait(&format!("a result of shard {shard}"), || Ok(results(folder, shard)?.pop()));
    wait_for_result(1)?;
    slurm.kill_task(1)?;
    wait_for_result(2)?;
    slurm.requeue(2)?;
    slurm.start_again(2)?;
    wait_for_result(3)?;
    slurm.kill_daemon_of(3)?;
    slurm.start_again(3)
}

/// The runs of a shard that have ended.
fn results(folder: &Path, shard: u64) -> anyhow::Result<Vec<u64>> {
    let path = folder.join(format!("shard-{shard}/results.jsonl"));
    let text = if path.exists() { fs::read_to_string(path)? } else { String::new() };
    let number = |line: &str| serde_json::from_str::<Value>(line)?["run"].as_u64().context("no run");
    // The last line may be incomplete at present.
    text.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(number).collect()
}

/// Waits for the end of a submission. Returns its exit code, and the runs that count as not run. Fails unless each of the others has
/// exactly one result.
fn end(mut submitted: Child, folder: &Path) -> anyhow::Result<(i32, Vec<u64>)> {
    let Some(code) = wait("the end of the campaign", || Ok(submitted.try_wait()?))?.code() else {
        bail!("the submission ended by a signal; see {}", folder.with_file_name(LOG).display());
    };
    let rows = campaigns::summary(folder)?;
    let missing: Vec<u64> = rows.iter().filter(|row| row.status == "not-run").map(|row| row.run).collect();
    let (rows, mut all) = (rows.len(), missing.clone());
    for shard in 1..=SHARDS {
        all.extend(results(folder, shard)?);
    }
    all.sort_unstable();
    let is_complete = rows == all.len() && all == Vec::from_iter(1..=RUNS);
    ensure!(is_complete, "{RUNS} planned runs have {rows} rows in the report, and these results: {all:?}");
    Ok((code, missing))
}

fn wait<T>(what: &str, mut value: impl FnMut() -> anyhow::Result<Option<T>>) -> anyhow::Result<T> {
    let end = Instant::now() + LIMIT;
    loop {
        match value()? {
            Some(value) => return Ok(value),
            None if Instant::now() >= end => bail!("waited {} s for {what}", LIMIT.as_secs()),
            None => thread::sleep(PERIOD),
        }
    }
}
