//! The inputs of `cargo xtask bench growth`. Each is made once, and line by line: a child inherits the peak memory of its parent.

use std::collections::HashMap;
use std::fs::{self, File};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use history::{Event, EventKind};
use serde_json::{Value, json};

use crate::system::usage;

const SESSIONS: u32 = 10;
const OPERATIONS_PER_SECOND: u64 = 1000;
/// That of the results that this release writes.
const RESULT_FORMAT: u32 = 4;
/// One run of a night in so many fails.
const FAILING_EVERY: u64 = 5;

#[derive(Clone, Copy, Hash)]
pub(super) enum Input {
    Nothing,
    /// The model and further options of `shakedown generate`.
    Generated(&'static str),
    /// Transactions in the format of dbcop, which has no times.
    BySession,
    /// CSV, with one row for each operation.
    Table,
    /// The directory of a real run.
    Run,
    /// A merged campaign with invented results.
    Night,
}

impl Input {
    /// Empty unless it is generated.
    pub(super) fn model(self) -> &'static str {
        let Self::Generated(options) = self else { return "" };
        options.split(' ').next().unwrap_or_default()
    }

    pub(super) fn made(self, shakedown: &Path, size: u64, folder: &Path) -> anyhow::Result<PathBuf> {
        let path =
            folder.join(format!("{:x}", BuildHasherDefault::<DefaultHasher>::new().hash_one((self, size))));
        let call = |words: String, last: &Path| {
            let code = usage(Command::new(shakedown).args(words.split(' ')).arg(last))?.code;
            ensure!(matches!(code, 0 | 1), "`shakedown {words}` has ended with {code}");
            Ok(())
        };

        match self {
            Self::Nothing => {}
            _ if path.exists() => {}
            Self::Generated(options) => {
                call(format!("generate --model {options} --operations {size} --seed 11 --out"), &path)?
            }
            Self::BySession => {
                by_session(&Self::Generated("rw-register").made(shakedown, size, folder)?, &path)?
            }
            Self::Table => {
                table(&Self::Generated("register --keys 20").made(shakedown, size, folder)?, &path)?
            }
            Self::Run => {
                let load = format!(
                    "--rate {OPERATIONS_PER_SECOND} --time-limit {}s --extend 0",
                    size / OPERATIONS_PER_SECOND
                );
                call(format!("run raft --nodes 1 --workload register --faults none {load} --out"), &path)?;
            }
            Self::Night => {
                fs::create_dir(&path)?;
                call(format!("campaign plan --target raft --seeds {size} --out"), &path.join("plan.jsonl"))?;
                results(size, &path.join("results.jsonl"))?;
                call("campaign merge".to_owned(), &path)?;
            }
        }
        Ok(if matches!(self, Self::Run) { path.join("latest") } else { path })
    }
}

fn events(history: &Path) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Event>>> {
    Ok(BufReader::new(File::open(history)?).lines().skip(1).map(|line| Ok(serde_json::from_str(&line?)?)))
}

fn by_session(history: &Path, path: &Path) -> anyhow::Result<()> {
    let step = |step: &Value| match (&step[0], &step[2]) {
        (function, value) if function == "w" => format!("x{}:={value}", step[1]),
        (_, Value::Null) => format!("x{}==?", step[1]),
        (_, value) => format!("x{}=={value}", step[1]),
    };

    let mut out = BufWriter::new(File::create(path)?);
    for session in 0..SESSIONS {
        out.write_all(if session == 0 { b"" } else { b"---\n" })?;
        for event in events(history)? {
            let event = event?;
            if event.process.0 == session && event.kind == EventKind::Ok {
                writeln!(
                    out,
                    "[{}]",
                    Vec::from_iter(event.value.as_array().into_iter().flatten().map(step)).join(" ")
                )?;
            }
        }
    }
    Ok(out.flush()?)
}

fn table(history: &Path, path: &Path) -> anyhow::Result<()> {
    let cell = |value: &Value| if value.is_null() { String::new() } else { value.to_string() };

    let mut out = BufWriter::new(File::create(path)?);
    writeln!(out, "client,op,key,input,output,start_ns,end_ns,status")?;
    let mut open = HashMap::new();
    for event in events(history)? {
        let end = event?;
        let Some(start) = open.remove(&end.process.0) else {
            open.insert(end.process.0, end);
            continue;
        };

        let output = if end.f == "read" { cell(&end.value) } else { String::new() };
        let client = end.process.0;
        let key = end.key.unwrap_or_default();
        writeln!(
            out,
            "{client},{},{key},{},{output},{},{},ok",
            end.f,
            cell(&start.value),
            start.time.0,
            end.time.0
        )?;
    }
    Ok(out.flush()?)
}

fn results(runs: u64, path: &Path) -> anyhow::Result<()> {
    let mut out = BufWriter::new(File::create(path)?);
    for run in 1..=runs {
        let mut result = json!({
            "schema": RESULT_FORMAT, "run": run, "outcome": "valid", "code": 0, "reason": "4,000 completed operations passed.", "started_ms": run, "seconds": 31,
            "target_version": "1", "target_digest": "a".repeat(64), "build_digest": "b".repeat(64), "seed_version": 1, "repro": "shakedown run raft",
            "figures": {"ok": 4000 + run % 89, "ok_per_s": 130 + run % 17, "p50_ms": 3, "p99_ms": 20 + run % 7},
        });

        if run.is_multiple_of(FAILING_EVERY) {
            // Digits do not tell symptoms apart.
            let word =
                String::from_iter(run.to_string().bytes().map(|digit| char::from(digit - b'0' + b'm')));
            let name = format!("FATAL in {word}");
            result["anomalies"] = json!([{"id": "A1", "kind": "forbidden-log", "title": "forbidden log line", "name": name, "explanation": name}]);
            result["kinds"] = json!(["forbidden-log"]);
            result["kind"] = "forbidden-log".into();
            result["outcome"] = "violation".into();
            result["code"] = 1.into();
        }
        writeln!(out, "{result}")?;
    }
    Ok(out.flush()?)
}
