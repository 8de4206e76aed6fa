//! A campaign on Slurm in which a task is killed, another one is requeued, and a node daemon is killed: every planned run has
//! exactly one result, and what the killed task did not run counts as not run.
//!
//! Slurm runs on the loopback address, with a controller and two nodes with two processors each. All its processes end with
//! [`Slurm`], also those of its jobs. They are recognized by the path of the configuration in their environment.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, getuid, kill_process};
use serde_json::Value;

use crate::bounded::printed;
use crate::campaigns;
use crate::process::spawn;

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
        None => crate::cargo::build(&work)?,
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
faults = "none"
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

const PACKAGES: [&str; 4] = ["munge", "slurm-client", "slurmctld", "slurmd"];
const NODES: [&str; 2] = ["n1", "n2"];
const LIBRARIES: &str = "usr/lib/x86_64-linux-gnu";
const PLUGINS: &str = "usr/lib/x86_64-linux-gnu/slurm-wlm";
const KEY_BYTES: u64 = 128;

struct Slurm {
    /// The unpacked packages.
    root: PathBuf,
    /// Configuration, state and logs.
    folder: PathBuf,
    daemons: Vec<(&'static str, Child)>,
}

/// A task of an array that has not ended.
struct Task {
    /// Such as `6_2`.
    id: String,
    /// The number of its own job.
    job: String,
    state: String,
    node: Option<String>,
}

impl Slurm {
    /// Starts it, and waits until both nodes are ready.
    fn start(work: &Path) -> anyhow::Result<Self> {
        let work = work.canonicalize()?;
        let mut slurm = Self { root: unpack(&work)?, folder: work.join("cluster"), daemons: Vec::new() };
        // An interrupt may have left tasks behind.
        slurm.end()?;
        crate::files::empty_folder(&slurm.folder)?;
        fs::create_dir_all(slurm.folder.join("state"))?;
        slurm.configure()?;
        slurm.start_daemons()?;
        Ok(slurm)
    }

    /// A command that finds the programs, libraries and configuration of this cluster.
    fn command(&self, program: &Path) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let libraries = [LIBRARIES, PLUGINS].map(|folder| self.root.join(folder).display().to_string());
        let mut command = Command::new(program);
        command.env("PATH", format!("{}:{path}", self.root.join("usr/bin").display()));
        command.env("LD_LIBRARY_PATH", libraries.join(":"));
        command.env("SLURM_CONF", self.configuration_path());
        command
    }

    fn configuration_path(&self) -> PathBuf {
        self.folder.join("slurm.conf")
    }

    /// The processes that were started for this cluster and have not ended.
    fn processes(&self) -> Vec<Pid> {
        let variable = ("SLURM_CONF".into(), self.configuration_path().into());
        let all = procfs::process::all_processes().into_iter().flatten().flatten();
        let own =
            all.filter(|process| process.environ().into_iter().flatten().any(|entry| entry == variable));
        own.filter_map(|process| Pid::from_raw(process.pid)).collect()
    }

    /// Kills all of them.
    fn end(&self) -> anyhow::Result<()> {
        wait("the end of all processes of Slurm", || {
            let processes = self.processes();
            for process in &processes {
                // It may have ended by itself.
                let _ended = kill_process(*process, Signal::KILL);
            }
            Ok(processes.is_empty().then_some(()))
        })
    }

    fn configure(&self) -> anyhow::Result<()> {
        let mut key = Vec::new();
        File::open("/dev/urandom")?.take(KEY_BYTES).read_to_end(&mut key)?;
        let path = self.folder.join("key");
        fs::write(&path, key)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;

        let host = fs::read_to_string("/proc/sys/kernel/hostname")?;
        let host = host.trim().split('.').next().unwrap_or_default();
        // All are open at the same time, so their ports differ.
        let open = |_| TcpListener::bind(("127.0.0.1", 0));
        let listeners = (0..=NODES.len()).map(open).collect::<io::Result<Vec<TcpListener>>>()?;
        let port = |listener: &TcpListener| listener.local_addr().map(|address| address.port().to_string());
        let ports = listeners.iter().map(port).collect::<io::Result<Vec<String>>>()?;
        let text = include_str!("slurm/slurm.conf")
            .replace("{host}", host)
            .replace("{port}", &ports[0])
            .replace("{user}", &getuid().as_raw().to_string())
            .replace("{folder}", &self.folder.to_string_lossy())
            .replace("{plugins}", &self.root.join(PLUGINS).to_string_lossy());
        let nodes = NODES.iter().zip(&ports[1..]).map(|(node, port)| {
            format!("NodeName={node} NodeHostname={host} NodeAddr=127.0.0.1 Port={port} CPUs=2\n")
        });
        Ok(fs::write(self.configuration_path(), text + &nodes.collect::<String>())?)
    }

    fn start_daemons(&mut self) -> anyhow::Result<()> {
        let socket = self.folder.join("munge");
        let files =
            [("socket", "munge"), ("key-file", "key"), ("pid-file", "munged.pid"), ("seed-file", "seed")];
        let files = files.map(|(option, name)| format!("--{option}={}", self.folder.join(name).display()));
        let arguments = ["--foreground", "--force"].into_iter().chain(files.iter().map(String::as_str));
        // Its warnings are about folders that others can write to, as those of a checkout may be.
        self.start_daemon("munged", "munged", &Vec::from_iter(arguments))?;
        wait("the socket of munged", || Ok(socket.exists().then_some(())))?;
        self.start_daemon("slurmctld", "slurmctld-wlm", &["-D"])?;
        let step_daemon = self.root.join("usr/sbin/slurmstepd-wlm").display().to_string();
        for node in NODES {
            self.start_daemon(node, "slurmd-wlm", &["-D", "-N", node, "-d", &step_daemon])?;
        }
        let idle = NODES.map(|_| "idle").join("\n");
        wait("idle nodes", || {
            // It fails until the controller listens.
            let nodes = self.slurm("sinfo", &["--noheader", "--Node", "--format=%T"]).unwrap_or_default();
            Ok((nodes.trim() == idle).then_some(()))
        })
        .with_context(|| format!("the logs are in {}", self.folder.display()))
    }

    fn start_daemon(&mut self, name: &'static str, program: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let mut command = self.command(&self.root.join("usr/sbin").join(program));
        let child = spawn(command.args(arguments), &self.folder.join(format!("{name}.out")))?;
        self.daemons.push((name, child));
        Ok(())
    }

    /// Runs a command of Slurm and returns its output.
    fn slurm(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        printed(self.command(&self.root.join("usr/bin").join(program)).args(arguments))
    }

    fn task(&self, shard: u64) -> anyhow::Result<Task> {
        let text = self.slurm("squeue", &["--noheader", "--array", "--format=%K %i %A %t %N"])?;
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            if let [number, id, job, state, node @ ..] = words.as_slice()
                && *number == shard.to_string()
            {
                let [id, job, state] = [id, job, state].map(|&word| word.to_owned());
                return Ok(Task { id, job, state, node: node.first().map(|&node| node.to_owned()) });
            }
        }
        bail!("shard {shard} has ended already:\n{text}")
    }

    /// Kills the process of a task, as the kernel does when memory runs out.
    fn kill_task(&self, shard: u64) -> anyhow::Result<()> {
        let task = self.task(shard)?;
        let node = task.node.context("the task has no node")?;
        let processes = self.slurm("scontrol", &["listpids", &task.job, &node])?;
        // `PID JOBID STEPID LOCALID GLOBALID`; the others are descendants of the first.
        let first = processes.lines().nth(1).and_then(|line| line.split_whitespace().next()?.parse().ok());
        let process = first.and_then(Pid::from_raw).with_context(|| format!("no process:\n{processes}"))?;
        Ok(kill_process(process, Signal::KILL)?)
    }

    fn requeue(&self, shard: u64) -> anyhow::Result<()> {
        self.slurm("scontrol", &["requeue", &self.task(shard)?.id]).map(drop)
    }

    /// Waits until a task is queued again, and starts it without the two minutes that Slurm lets pass.
    fn start_again(&self, shard: u64) -> anyhow::Result<()> {
        let id = wait("a task that is queued again", || {
            let task = self.task(shard)?;
            Ok((task.state == "PD").then_some(task.id))
        })?;
        self.slurm("scontrol", &["update", &format!("JobId={id}"), "StartTime=now"]).map(drop)
    }

    /// Kills the daemon of the node that runs a task, and reports the node as failed, which Slurm would notice later.
    fn kill_daemon_of(&self, shard: u64) -> anyhow::Result<()> {
        let node = self.task(shard)?.node.context("the task has no node")?;
        let daemon = self.daemons.iter().find(|(name, _)| *name == node);
        let (_, process) = daemon.with_context(|| format!("there is no node {node}"))?;
        kill_process(Pid::from_child(process), Signal::KILL)?;
        let node = format!("NodeName={node}");
        self.slurm("scontrol", &["update", &node, "State=DOWN", "Reason=killed"]).map(drop)
    }
}

impl Drop for Slurm {
    fn drop(&mut self) {
        if let Err(error) = self.end() {
            eprintln!("xtask: {error}");
            return;
        }
        for (_, daemon) in &mut self.daemons {
            let _status = daemon.wait();
        }
    }
}

/// Unpacks the Debian packages, with those of their dependencies that this machine does not have. Returns the folder with `usr`.
/// They are not installed: no service starts, and the configuration of the machine stays as it is.
fn unpack(work: &Path) -> anyhow::Result<PathBuf> {
    let (root, new, archives) = (work.join("root"), work.join("root.new"), work.join("packages"));
    if root.exists() {
        return Ok(root);
    }
    crate::files::empty_folder(&new)?;
    crate::files::empty_folder(&archives)?;
    download(&archives).context("cannot get the packages of Slurm; `apt-get update` may help")?;
    for archive in crate::files::entries(&archives)? {
        printed(Command::new("dpkg").arg("--extract").arg(archive).arg(&new))?;
    }
    fs::rename(&new, &root)?;
    Ok(root)
}

fn download(folder: &Path) -> anyhow::Result<()> {
    let simulate = ["install", "--simulate", "--no-install-recommends"];
    let planned = printed(Command::new("apt-get").args(simulate).args(PACKAGES))?;
    // `Inst slurmd (22.05.8-4 Debian:12/stable [amd64])`
    let installed = planned.lines().filter_map(|line| line.strip_prefix("Inst ")?.split_whitespace().next());
    let names: BTreeSet<&str> = installed.chain(PACKAGES).collect();
    printed(Command::new("apt-get").arg("download").args(names).current_dir(folder)).map(drop)
}
