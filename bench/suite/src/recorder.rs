//! `cargo xtask bench recorder`: how many operations a run can generate and record, with how much memory, and what that adds to
//! their latency. `cargo xtask bench clients`: how many operations go through client programs that answer at once.
//!
//! `shakedown overhead` is the load of a run on a system that answers at once, or on such programs. For the recorder it is watched
//! from outside, and what it recorded is read again: a history that lacks an operation ends the benchmark.

use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, ensure};
use history::{Nanos, read_history};
use serde::Deserialize;
use serde_json::{Value, json};

use super::report::{Bound::AtLeast, Bound::AtMost, Report};
use super::system::{growth, memory, processor_time_of_children};
use super::{output, work_folder};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// How often everything is measured
    #[arg(long, default_value = "3")]
    rounds: NonZeroUsize,
}

/// What clients do: its name, and the options of `shakedown overhead`. Many clients that never wait, a single one, and as many
/// operations as a large cluster answers.
const LOADS: [(&str, &str); 3] = [
    ("10 clients without a pause", "--clients 10 --seconds 15"),
    ("1 client without a pause", "--clients 1 --seconds 3"),
    ("10 clients, 10,000 per second", "--clients 10 --rate 10000 --seconds 5"),
];
const TABLE: &str = "Loads";
/// A loop that sends the same requests, without a harness.
const BARE: &str = "a bare loop";

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = xtask::cargo::build(&work)?;
    let method = "Generator, clients and recorder of a run, on a system that answers at once.";
    let mut report = Report::new("recorder", "What a run can record", method);
    for _ in 0..arguments.rounds.get() {
        for (name, options) in LOADS {
            measure(&mut report, &shakedown, &work, name, options).context(name)?;
        }
        let (operations, seconds) =
            overhead(Command::new(&shakedown).args(["overhead", "--seconds", "1"]), |_| {})?;
        report.add(TABLE, BARE, &[("latency", seconds / operations, "s")]);
    }
    let [many, one, paced] = LOADS.map(|(name, _)| name);
    let per_second = report.median(TABLE, many, "per second");
    report.goal("operations_per_second", many, per_second, "", AtLeast(200_000.0));
    let mebibytes = report.median(TABLE, many, "memory") / f64::from(1 << 20);
    report.goal("peak_mebibytes", "of the same", mebibytes, "MiB", AtMost(100.0));
    for (name, load) in [("added_latency_us", one), ("paced_latency_us", paced)] {
        let added = report.median(TABLE, load, "latency") - report.median(TABLE, BARE, "latency");
        report.goal(name, &format!("median, {load}"), added * 1e6, "µs", AtMost(20.0));
    }
    report.publish(root)
}

/// Runs `shakedown overhead`, and says how many operations it did in how many seconds. `observe` gets its process id at intervals.
fn overhead(command: &mut Command, observe: impl FnMut(u32)) -> anyhow::Result<(f64, f64)> {
    let done: Value = serde_json::from_str(&output(command, observe)?)?;
    let figures = done["operations"].as_f64().zip(done["seconds"].as_f64());
    figures.with_context(|| format!("not what `shakedown overhead` prints: {done}"))
}

/// Lets clients work, and adds what they did and what the history says of it.
fn measure(
    report: &mut Report,
    shakedown: &Path,
    work: &Path,
    name: &str,
    options: &str,
) -> anyhow::Result<()> {
    let out = tempfile::tempdir_in(work)?;
    let (before, mut samples) = (processor_time_of_children()?, Vec::new());
    let mut command = Command::new(shakedown);
    command.arg("overhead").args(options.split(' ')).arg("--out").arg(out.path());
    // A process that has just ended has no memory.
    let observe =
        |process| samples.extend(memory(process, |status| status.rssanon).map(|bytes| bytes as f64));
    let (operations, seconds) = overhead(&mut command, observe)?;
    let processor_time = processor_time_of_children()? - before;
    let path = history::RunPaths::new(out.path()).history_plain();
    let (history, _) = read_history(&path)?;
    let recorded = &history.operations;
    let count = recorded.len() as f64;
    ensure!(count == operations, "{operations} operations, but {count} in the history");
    let latencies = (0..recorded.len()).filter_map(|at| Some(recorded.ret(at)? - recorded.call(at)));
    let (latency, slow) = quantiles(latencies);
    let (late, later) = quantiles(recorded.iter().map(|operation| operation.call - operation.intended));
    let each = |total: f64| total / operations;
    let figures = [
        ("operations", operations, ""),
        ("per second", operations / seconds, ""),
        ("CPU", each(processor_time.as_secs_f64()), "s"),
        ("latency", latency, "s"),
        ("latency, p99", slow, "s"),
        ("late by", late, "s"),
        ("late by, p99", later, "s"),
        ("memory", samples.iter().copied().fold(f64::NAN, f64::max), "B"),
        ("growth", 100.0 * growth(&samples), "%"),
        ("on disk", each(fs::metadata(&path)?.len() as f64), "B"),
    ];
    report.add(TABLE, name, &figures);
    Ok(())
}

/// The median and the 99th percentile in seconds. Not numbers without any time.
fn quantiles(times: impl Iterator<Item = Nanos>) -> (f64, f64) {
    let mut times: Vec<Nanos> = times.collect();
    times.sort_unstable();
    let at =
        |percent: usize| times.get(times.len() * percent / 100).map_or(f64::NAN, |time| time.0 as f64 / 1e9);
    (at(50), at(99))
}

/// The hidden task that is the compiled client program.
pub(crate) const READY: &str = "ready-client";
const CLIENT_ROUNDS: usize = 3;
const CLIENTS_TABLE: &str = "Operations per second";
/// How many clients send operations at the same time, and the goal that compares the first two programs.
const CLIENTS: [(&str, &str); 2] = [("10", "compiled_share"), ("50", "compiled_share_50")];

pub(crate) fn run_clients(root: &Path) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = xtask::cargo::build(&work)?;
    let own = env::current_exe()?.display().to_string();
    let python = root.join("tests/clients/ready.py").display().to_string();
    let programs: [(&str, &[&str]); 4] = [
        ("none", &[]),
        ("compiled (Rust), one for all clients", &["--", &own, READY, "--concurrent"]),
        ("compiled (Rust), one for each client", &["--", &own, READY]),
        ("Python, one for each client", &["--", "python3", &python]),
    ];
    let method = "Clients without a pause, and a system that answers at once.";
    let mut report = Report::new("clients", "Client programs", method);
    for _ in 0..CLIENT_ROUNDS {
        for (name, program) in programs {
            for (clients, _) in CLIENTS {
                let out = tempfile::tempdir_in(&work)?;
                let mut command = Command::new(&shakedown);
                command.args(["overhead", "--clients", clients, "--out"]).arg(out.path()).args(program);
                let (operations, seconds) = overhead(&mut command, |_| {}).context(name)?;
                report.add(CLIENTS_TABLE, name, &[(&format!("{clients} clients"), operations / seconds, "")]);
            }
        }
    }
    for (clients, goal) in CLIENTS {
        let rate = |at: usize| report.median(CLIENTS_TABLE, programs[at].0, &format!("{clients} clients"));
        let what = format!("of the rate with none, {clients} clients");
        report.goal(goal, &what, rate(1) / rate(0), "", AtLeast(0.5));
    }
    report.publish(root)
}

/// An operation, or the greeting, which has neither id nor function.
#[derive(Deserialize)]
struct Call<'a> {
    id: Option<u64>,
    f: Option<&'a str>,
}

/// The compiled client program: answers at once until its input ends.
pub(crate) fn ready(input: impl Read, output: impl Write, is_concurrent: bool) -> anyhow::Result<()> {
    let (mut input, mut output) = (BufReader::new(input), BufWriter::new(output));
    let mut line = String::new();
    while input.read_line(&mut line)? > 0 {
        let call: Call<'_> = serde_json::from_str(&line)?;
        let value = match call.f {
            Some("read") => json!(1),
            Some("cas") => json!(true),
            _ => Value::Null,
        };
        let greeting =
            || json!({"shakedown": 1, "functions": ["read", "write", "cas"], "concurrent": is_concurrent});
        match call.id {
            Some(id) => writeln!(output, r#"{{"id":{id},"type":"ok","value":{value}}}"#)?,
            None => writeln!(output, "{}", greeting())?,
        }
        line.clear();
        // The answers to everything that has arrived are written at once.
        if input.buffer().is_empty() {
            output.flush()?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_sorted_times() {
        assert_eq!(quantiles((0..1000).rev().map(|millis| Nanos(1_000_000 * millis))), (0.5, 0.99));
        assert!(quantiles(std::iter::empty()).0.is_nan());
    }

    #[test]
    fn client_program_answers_what_it_is_asked() {
        let calls = [
            json!({ "shakedown": 1 }),
            json!({ "id": 1, "f": "read" }),
            json!({ "id": 2, "f": "cas" }),
            json!({ "id": 3, "f": "write" }),
        ];
        let mut answers = Vec::new();
        ready(calls.map(|call| format!("{call}\n")).concat().as_bytes(), &mut answers, true).unwrap();
        let answers: Vec<Value> = answers.lines().map(|line| line.unwrap().parse().unwrap()).collect();
        assert_eq!(answers[0]["concurrent"], true);
        assert_eq!(answers[1], json!({ "id": 1, "type": "ok", "value": 1 }));
        assert_eq!((&answers[2]["value"], &answers[3]["value"]), (&json!(true), &Value::Null));
    }

    #[test]
    fn program_that_prints_something_else_is_an_error() {
        let overhead = |script: &str| overhead(Command::new("sh").args(["-c", script]), |_| {});
        assert_eq!(overhead(r#"echo '{"operations":10,"seconds":0.5}'"#).unwrap(), (10.0, 0.5));
        assert!(overhead("echo '{}'").unwrap_err().to_string().contains("not what"));
    }
}
