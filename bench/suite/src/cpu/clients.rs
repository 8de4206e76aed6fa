//! How many operations the clients make in a CPU second of the main process, during a load without a limit.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use procfs::process::Process;

use super::ticks;

/// A description has proxies even without faults.
pub(super) const SERVERS: [(&str, &str); 2] = [
    (
        "Redis",
        r#"command = ["redis-server", "--bind", "{ip}", "--port", "{port}", "--protected-mode", "no", "--dir", "{data}", "--save", ""]
        [client.redis]
        read = "GET {key}"
        write = "SET {key} {value}""#,
    ),
    (
        "HTTP",
        r#"command = ["SHAKEDOWN", "node", "--id", "n1", "--data", "{data}", "--client", "{ip}:{port}", "--peer", "{ip}:8002", "--cluster", "n1={ip}:8002"]
        [client.http]
        read = { send = "GET /kv/{key}", absent = 404 }
        write = { send = "PUT /kv/{key}", body = "{value}" }"#,
    ),
];

pub(super) const OPTIONS: &str =
    "--workload register --concurrency 16 --rate 0 --faults none --time-limit 12s --extend 0";
/// Both lie within the load.
const SKIPPED: Duration = Duration::from_secs(4);
const MEASURED: Duration = Duration::from_secs(6);

/// `server` is the build whose Raft server answers HTTP.
pub(super) fn per_cpu_second(
    shakedown: &Path,
    (description, server): (&str, &Path),
    net: &str,
    store: &Path,
) -> anyhow::Result<f64> {
    xtask::files::empty_folder(store)?;
    let file = store.join("server.toml");
    let description = description.replace("SHAKEDOWN", &server.display().to_string());
    fs::write(&file, format!("name = \"server\"\nnodes = 1\nport = 8001\n{description}\n"))?;

    let mut command = Command::new(shakedown);
    command
        .arg("run")
        .arg(&file)
        .args(OPTIONS.split(' '))
        .args(["--net", net, "--out"])
        .arg(store.join("runs"));
    let mut run = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let measured = during_load(&Process::new(run.id().cast_signed())?, &store.join("runs"));

    let status = run.wait()?;
    ensure!(status.success(), "{command:?}: {status}");
    fs::remove_dir_all(store)?;
    measured
}

fn during_load(main: &Process, runs: &Path) -> anyhow::Result<f64> {
    thread::sleep(SKIPPED);
    let open = |run: fs::DirEntry| File::open(run.path().join("history.jsonl")).ok();
    let mut history =
        BufReader::new(fs::read_dir(runs)?.flatten().find_map(open).context("the load has not begun")?);

    let length = |history: &BufReader<File>| history.get_ref().metadata().map(|file| file.len());
    let first = length(&history)?;
    let before = ticks(main)?;
    thread::sleep(MEASURED);
    let last = length(&history)?;
    let after = ticks(main)?;

    history.seek_relative(first.cast_signed())?;
    let events = std::io::Read::take(history, last - first).split(b'\n').count();
    Ok(events as f64 / 2.0 / ((after - before) as f64 / procfs::ticks_per_second() as f64))
}
