//! Real runs: the main job, every workload, faults, known violations, some mutants, kills. Most of them are campaigns.
//!
//! Everything is run with the binary, as a user runs it, and judged by its exit codes and the files it leaves.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::{bounded, campaigns, detection, systems};

/// More than any command needs; the longest waits 300 seconds for a rare mistake.
const LIMIT: Duration = Duration::from_secs(480);
/// The same for a browser.
const BROWSER_LIMIT: Duration = Duration::from_secs(60);
/// A file system in memory. The compiler writes so much at the same time that synchronizing a disk can take longer than an
/// election, and then the cluster has no leader.
const MEMORY: &str = "/dev/shm";
/// More than all runs write together.
const STORES_BYTES: u64 = 2 << 30;
/// A browser without a window sometimes hangs before it shows a page, or after it: <https://github.com/cypress-io/cypress/issues/27264>.
const BROWSER_STARTS: u32 = 3;
/// The arguments of every campaign.
const SERIAL: [&str; 4] = ["--seed", "1", "--jobs", "1"];
/// The example with roles under the default faults.
const CORRECT_STACK: &[&str] = &["run", "--seed=1", "--time-limit=15s", "--extend=1m"];
/// The same with a bug that lost replies show.
const RETRYING_STACK: &[&str] = &[
    "run",
    "--seed=1",
    "--time-limit=30s",
    "--setting=retry",
    "--settle=0",
    "--faults=lost-reply api -> db",
];

pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    Acceptance::build(root)?.carry_out(Acceptance::everything)?;
    // `kill -9` of orchestrator and guardian at 50 moments each.
    let test = ["test", "--release", "--package", "shakedown", "--test", "runs", "orphans::"];
    crate::process::execute(crate::cargo::command().args(test).env("SHAKEDOWN_KILLS", "50"))
}

/// A run, or some that follow each other.
pub(crate) type Job<'a> = Box<dyn FnOnce() -> anyhow::Result<()> + Send + 'a>;

/// The programs and the folder of the runs.
pub(crate) struct Acceptance {
    shakedown: PathBuf,
    mutants: PathBuf,
    work: PathBuf,
    stores: TempDir,
    /// How many stores there are.
    count: AtomicU32,
}

impl Acceptance {
    /// Builds the binaries, and empties the folder of the runs.
    pub(crate) fn build(root: &Path) -> anyhow::Result<Self> {
        let work = root.join("target/acceptance");
        crate::files::empty_folder(&work)?;
        let mutants = crate::cargo::build_with_mutants(&work)?;
        let shakedown = crate::cargo::build(&work)?;
        let has_room = |memory: rustix::fs::StatVfs| memory.f_bavail * memory.f_frsize > STORES_BYTES;
        let in_memory = rustix::fs::statvfs(MEMORY).is_ok_and(has_room);
        let stores = tempfile::tempdir_in(if in_memory { Path::new(MEMORY) } else { &work })?;
        Ok(Self { shakedown, mutants, work, stores, count: AtomicU32::new(0) })
    }

    /// Does the jobs. Their stores remain if one fails.
    pub(crate) fn carry_out(
        mut self,
        jobs: impl FnOnce(&Self) -> anyhow::Result<Vec<Job<'_>>>,
    ) -> anyhow::Result<()> {
        let result = jobs(&self).and_then(|jobs| crate::steps::in_parallel(jobs.into_iter(), |job| job()));
        self.stores.disable_cleanup(result.is_err());
        result
    }

    /// All jobs. The longest come first.
    fn everything(&self) -> anyhow::Result<Vec<Job<'_>>> {
        let mut selftests = vec![
            // Our server has the stale read of etcd in the campaign `violations` with the same mistake, and without it does not.
            "--only C4 --faults scenario:late-acknowledgements --seconds 30",
            // Other faults leave only a tenth of a second in which a client can read from a leader that is cut off.
            "--only C1 --faults scenario:isolated-leader-reads --workload register --seconds 20",
            "--only A9,B5,B6,B14",
            "--only D1,D4,D8 --workload exactly-once --seconds 8",
        ];
        let mut jobs = vec![self.campaign("violations")];
        if self.has_disks()? {
            selftests.push("--only B9 --faults power --seconds 20");
            jobs.push(Box::new(|| self.etcd_with_flipped_bits()));
        }
        let selftest = |arguments: &'static str| -> Job<'_> { Box::new(|| self.selftest(arguments)) };
        jobs.extend(selftests.into_iter().map(selftest));
        jobs.extend(["faults", "workloads"].map(|name| self.campaign(name)));
        jobs.push(Box::new(|| self.stack(&[CORRECT_STACK, RETRYING_STACK])));
        jobs.push(Box::new(|| detection::fixed(&self.mutants, &self.store())));
        jobs.push(self.campaign("main"));
        jobs.push(Box::new(|| self.report()));
        Ok(jobs)
    }

    /// The jobs of continuous integration. None of them needs a fault that happens to hit.
    pub(crate) fn sample(&self) -> anyhow::Result<Vec<Job<'_>>> {
        Ok(vec![
            self.campaign("functions"),
            Box::new(|| systems::sample(crate::files::root(), &self.shakedown, &self.store())),
            Box::new(|| self.report()),
            Box::new(|| self.stack(&[CORRECT_STACK])),
            // This workload repeats writes by itself, and the mutant applies each of them again.
            Box::new(|| self.selftest("--only D1 --workload exactly-once --seconds 5")),
        ])
    }

    fn store(&self) -> PathBuf {
        self.stores.path().join(self.count.fetch_add(1, Ordering::Relaxed).to_string())
    }

    /// A campaign all of whose runs must pass, one at a time.
    fn campaign(&self, name: &'static str) -> Job<'_> {
        Box::new(move || campaigns::run(&self.shakedown, (name, true), &SERIAL, &self.store()).map(drop))
    }

    /// The report of a short run with faults, in a browser.
    fn report(&self) -> anyhow::Result<()> {
        let store = self.store();
        let mut command = Command::new(&self.shakedown);
        command.args([
            "run",
            "--nodes=3",
            "--faults=kill,partition",
            "--time-limit=5s",
            "--extend=2m",
            "--seed=1",
        ]);

        let output = bounded::output(command.arg("--out").arg(&store), LIMIT)?;
        ensure!(output.status.success(), "{command:?}: {}{}", output.stdout, output.stderr);
        self.browser(&store.join("latest/report.html"))
    }

    /// Installs the example with roles, and runs it with each of these arguments.
    fn stack(&self, runs: &[&[&str]]) -> anyhow::Result<()> {
        let file = crate::files::root().join("examples/stack/stack.toml");
        let folder = self.store();
        fs::create_dir_all(&folder)?;

        let install: &[&str] = &["install", "--yes"];
        for arguments in [&[install], runs].concat() {
            let mut command = Command::new(&self.shakedown);
            let output = bounded::output(command.args(arguments).arg(&file).current_dir(&folder), LIMIT)?;
            ensure!(output.status.success(), "{command:?}: {}{}", output.stdout, output.stderr);
        }
        Ok(())
    }

    /// Flipped bits in the log of etcd, because its database has no checksums. In its log the lengths of records have none
    /// either: a wrong one looks like an unfinished write, at which etcd 3.4 cuts the log off. Then it may lose what it had
    /// acknowledged, and the violation is real. Without such a cut the run must be valid.
    fn etcd_with_flipped_bits(&self) -> anyhow::Result<()> {
        let (line, store) =
            ("run etcd --nodes 3 --seed 7 --time-limit 25s --faults bit-flip:wal$", self.store());
        let mut command = Command::new(&self.shakedown);
        let output = bounded::output(command.args(line.split(' ')).arg("--out").arg(&store), LIMIT)?;
        let (dir, printed) = (store.join("latest"), output.stdout + &output.stderr);
        let verdict: Value = crate::files::read_json(&dir.join("verdict.json")).context(printed.clone())?;
        let is_tolerated = verdict["outcome"] == "violation" && cut_its_log(&dir)?;
        ensure!(output.status.success() || is_tolerated, "{line}: {printed}");
        let faults = &verdict["faults"];
        ensure!(faults[0]["effective"].as_u64() > Some(0), "no bit was flipped: {faults}");
        Ok(())
    }

    fn has_disks(&self) -> anyhow::Result<bool> {
        let output = Command::new(&self.shakedown).args(["doctor", "power"]).output()?;
        let found = output.status.success();
        ensure!(found || std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_none(), "no disks (FUSE)");
        if !found {
            println!("   SKIPPED: faults of disks, see `shakedown doctor`");
        }
        Ok(found)
    }

    fn selftest(&self, arguments: &str) -> anyhow::Result<()> {
        let mut command = Command::new(&self.mutants);
        command.arg("selftest").args(arguments.split(' ')).arg("--out").arg(self.store());
        let output = bounded::output(&mut command, LIMIT)?;
        println!("   selftest {arguments}\n{}{}", output.stdout, output.stderr);
        ensure!(output.status.success(), "the selftest failed");
        Ok(())
    }

    /// Opens a report in a browser: it must render, and reads without a script.
    fn browser(&self, report: &Path) -> anyhow::Result<()> {
        if which::which("chromium").is_err() {
            ensure!(std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_none(), "chromium is not installed");
            println!("skipped: chromium not found (install chromium)");
            return Ok(());
        }
        let picture = self.work.join("report.png");
        let profile = self.work.join("chromium");
        let mut chromium = Command::new("chromium");
        chromium
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"])
            .args(["--window-size=1200,2400", "--hide-scrollbars"])
            .arg(format!("--user-data-dir={}", profile.display()))
            .arg(format!("--screenshot={}", picture.display()))
            .arg(format!("file://{}", report.display()));
        for _ in 0..BROWSER_STARTS {
            match bounded::output(&mut chromium, BROWSER_LIMIT) {
                Ok(output) => ensure!(output.status.success(), "chromium: {}", output.status),
                Err(hung) => println!("   {hung:#}"),
            }
            if picture.exists() {
                break;
            }
        }
        let bytes = fs::metadata(&picture).context("chromium took no picture")?.len();
        const BLANK_BYTES: u64 = 30_000;
        ensure!(bytes > BLANK_BYTES, "the picture of the report is blank ({bytes} bytes)");
        println!("   report rendered: {}", picture.display());
        Ok(())
    }
}

/// Whether a node of etcd said that it repaired its log.
fn cut_its_log(dir: &Path) -> anyhow::Result<bool> {
    let log = |node: &PathBuf| crate::files::read(&node.join("stderr.log"));
    let logs: String =
        crate::files::entries(&dir.join("nodes"))?.iter().map(log).collect::<Result<_, _>>()?;
    Ok(logs.contains("repaired WAL"))
}
