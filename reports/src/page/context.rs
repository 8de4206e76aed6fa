//! The configuration, environment and files of a run.

use std::fs;
use std::path::Path;

use checker::{Counts, RunOutcome};
use history::{RunInfo, RunPaths};

use super::about;
use crate::load::Run;
use crate::logs::names;
use crate::metrics::Metrics;
use crate::summary::nemesis_words;
use crate::text::{bytes, clip, grouped, span, versioned, wall};

/// How many files are listed.
const MAX_FILES: usize = 300;
/// A share of failed operations that needs an explanation: more than one in so many.
const STRIKING: u64 = 20;
/// How long a value may be, in characters.
const VALUE_CHARACTERS: usize = 400;

/// A name and a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fact {
    pub(super) name: String,
    pub(super) value: String,
    /// Where the value leads.
    pub(super) url: Option<String>,
}

impl Fact {
    /// Shortens the value if it is too long.
    pub(super) fn new(name: &str, value: impl AsRef<str>) -> Self {
        Self { name: name.to_owned(), value: clip(value.as_ref(), VALUE_CHARACTERS), url: None }
    }

    /// A value that leads to a page.
    pub(super) fn link(name: &str, value: impl AsRef<str>, url: &str) -> Self {
        Self { url: Some(url.to_owned()), ..Self::new(name, value) }
    }
}

/// One file of the run directory.
pub(super) struct FileRow {
    /// Relative to the directory of the report.
    pub(super) path: String,
    pub(super) size: String,
}

/// The facts at the top of the page.
pub(super) fn facts(run: &Run, metrics: &Metrics) -> Vec<Fact> {
    let info = &run.info;
    let counts = Counts::of(&run.history);
    let mut facts = vec![Fact::new("Target", versioned(&info.target, &info.target_version))];
    facts.extend(info.mutant.as_ref().map(|mutant| Fact::new("Mutant", mutant)));
    facts.extend(about::facts(&run.origin.about, run.origin.campaign.as_ref()));
    facts.extend([
        Fact::new("Workload", workload(info)),
        Fact::new("Claim", &info.claim),
        Fact::new("Nemesis", nemesis_words(&info.nemesis)),
        Fact::new("Seed", info.seed.to_string()),
        Fact::new("Nodes", info.nodes.iter().map(|node| node.0.as_str()).collect::<Vec<_>>().join(", ")),
        Fact::new("Operations", operations(run, counts)),
        Fact::new("Load", load(run, metrics)),
        Fact::new("Started", wall(info.started_wall_ms)),
    ]);
    facts.extend(info.net.as_ref().map(|net| Fact::new("Network", net)));
    facts
}

/// The workload, and how it reads unless it has a promise of its own.
fn workload(info: &RunInfo) -> String {
    match info.claim == info.workload {
        true => info.workload.clone(),
        false => format!("{}, {} reads", info.workload, info.read_consistency),
    }
}

/// The operations by outcome. Many that failed look like a failure of the run, so they are explained if it passed.
fn operations(run: &Run, counts: Counts) -> String {
    let all =
        format!("{} ok, {} fail, {} info", grouped(counts.ok), grouped(counts.fail), grouped(counts.info));
    let is_striking = run.verdict.outcome == RunOutcome::Valid && counts.fail > counts.all() / STRIKING;
    let meaning = "fail: refused, without effect; normal during faults and where followers refuse requests";
    if is_striking { format!("{all}. {meaning}") } else { all }
}

fn load(run: &Run, metrics: &Metrics) -> String {
    let info = &run.info;
    let rate = if info.rate > 0.0 { format!("{}/s requested", info.rate) } else { "unthrottled".to_owned() };
    let length = span(run.load.1.saturating_sub(run.load.0));
    format!("{length}, {} workers, {:.0} ok/s ({rate})", info.concurrency, metrics.ok_per_s())
}

/// Versions, digests, limits, and the recorded properties of the machine.
pub(super) fn environment(run: &Run) -> Vec<Fact> {
    let info = &run.info;
    let mut facts = vec![
        Fact::new("Run", &info.run_id),
        Fact::new("Plan", &info.plan_id),
        Fact::new("Target", versioned(&info.target, &info.target_version)),
        Fact::new("Target binary", &info.target_binary),
        Fact::new("Target SHA-256", run.origin.build_digest.as_ref().unwrap_or(&info.target_digest)),
        Fact::new("Suite", &info.suite_version),
        Fact::new("Suite SHA-256", &info.suite_digest),
        Fact::new("Duration of the load", span(history::Nanos::from_millis(info.time_limit_ms.min(1 << 40)))),
    ];
    if let Some(upgrade) = &info.upgrade {
        facts.push(Fact::new("Upgraded to", &upgrade.binary));
        facts.push(Fact::new("Upgrade SHA-256", &upgrade.digest));
    }
    if let Some(header) = &run.history.header {
        facts.push(Fact::new("Clock of the timestamps", &header.clock));
        facts.push(Fact::new("History format", header.shakedown_history.to_string()));
    }
    facts.extend(info.environment.iter().map(|(name, value)| Fact::new(&clip(name, 80), value)));
    facts
}

/// The files of the run directory by path. The generated files have no sizes, because they are written after the page is
/// rendered.
pub(super) fn files(dir: &RunPaths) -> Vec<FileRow> {
    let outputs = ["junit.xml", "metrics.json", "report.html"];
    let mut rows: Vec<FileRow> = outputs
        .iter()
        .map(|name| FileRow { path: (*name).to_owned(), size: "generated".to_owned() })
        .collect();
    rows.push(FileRow { path: "plots".to_owned(), size: "directory, generated".to_owned() });
    for name in
        ["run.json", "verdict.json", "nemesis.jsonl", "messages.jsonl", "history.jsonl", "history.jsonl.gz"]
    {
        rows.extend(row(&dir.dir, name));
    }
    for node in names(&dir.nodes()) {
        for name in names(&dir.nodes().join(&node)) {
            rows.extend(row(&dir.dir, &format!("nodes/{node}/{name}")));
        }
    }
    rows.truncate(MAX_FILES);
    rows.sort_by(|a, b| a.path.cmp(&b.path));
    rows
}

fn row(dir: &Path, path: &str) -> Option<FileRow> {
    let metadata = fs::metadata(dir.join(path)).ok()?;
    let size = if metadata.is_dir() { "directory".to_owned() } else { bytes(metadata.len()) };
    Some(FileRow { path: path.to_owned(), size })
}
