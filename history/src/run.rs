//! The description of a run (`run.json`), and the paths of its files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::{Nanos, NodeId};

/// A planned fault of the schedule. It depends only on the plan and its seed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ScheduledFault {
    /// The time since the start of the load.
    pub at: Nanos,
    /// How long the fault is active.
    pub duration: Nanos,
    /// The kind, as named on the command line.
    pub kind: String,
    /// The affected nodes and the variant of the fault (`leader`, `minority`, `one-way`, …). Selectors such as `leader` are
    /// resolved when the fault starts, and `nemesis.jsonl` has the result.
    pub selector: String,
    /// The seed of the random numbers that resolve the selector.
    pub seed: u64,
}

/// The executable to which nodes were upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeInfo {
    /// Its path.
    pub binary: String,
    /// Its SHA-256 digest.
    pub digest: String,
}

/// The content of `run.json`: the plan, versions and environment of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunInfo {
    /// The version of the file's format.
    pub schema: u32,
    /// `plan_id` and the number of the attempt.
    pub run_id: String,
    /// Hash of the plan, the target's digest and the suite's digest.
    pub plan_id: String,
    /// The target's name.
    pub target: String,
    /// The version that the target reports.
    pub target_version: String,
    /// The path of the target's executable.
    pub target_binary: String,
    /// SHA-256 of the target's executable.
    pub target_digest: String,
    /// The executable to which nodes were upgraded, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeInfo>,
    /// SHA-256 of the suite's executable.
    pub suite_digest: String,
    /// The version of the suite.
    pub suite_version: String,
    /// The mutant that the nodes ran, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<String>,
    /// The network between the nodes: `switch`, or `None` for `links`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub net: Option<String>,
    /// The workload's name.
    pub workload: String,
    /// The claim to check, such as `linearizable`.
    pub claim: String,
    /// The consistency of reads: `linearizable`, `local`, …
    pub read_consistency: String,
    /// The isolation level of transactions, if it was not the target's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
    /// The kinds of faults.
    pub nemesis: Vec<String>,
    /// The nodes of the cluster.
    pub nodes: Vec<NodeId>,
    /// The seed of all random numbers.
    pub seed: u64,
    /// The number of workers.
    pub concurrency: u32,
    /// The requested operations per second; 0 = as fast as possible.
    pub rate: f64,
    /// The planned duration of the load, in milliseconds.
    pub time_limit_ms: u64,
    /// The maximum extension of the load for missing coverage, in milliseconds; `None` when it could not be extended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extend_ms: Option<u64>,
    /// The actual duration of the load, in milliseconds, after its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_ms: Option<u64>,
    /// The keys to which operations were restricted; empty without a restriction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
    /// The requested interval between faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nemesis_interval: Option<String>,
    /// The requested fault-free time per period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quiet: Option<String>,
    /// The requested rule for faults that affect a majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<String>,
    /// The requested guarantees of the nodes' disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// The availability limits, if they are checked: the longest time without service, and the longest recovery after a heal; or the
    /// share of operations that must succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability: Option<String>,
    /// Additional arguments of every node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_args: Vec<String>,
    /// The outcome that the user expects.
    pub expect: String,
    /// The wall-clock time at the start, in milliseconds since 1970.
    pub started_wall_ms: u64,
    /// The command that repeats the run.
    pub repro: String,
    /// The planned faults.
    pub schedule: Vec<ScheduledFault>,
    /// Kernel, processors, memory and other properties of the machine, for the report.
    pub environment: BTreeMap<String, String>,
}

impl RunInfo {
    /// The [`Self::target_version`] of a system that did not report one.
    pub const UNKNOWN_VERSION: &str = "unknown";
}

/// The files of a run directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunPaths {
    /// The directory itself.
    pub dir: PathBuf,
}

impl RunPaths {
    /// The files below `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }

    /// `run.json`.
    pub fn run(&self) -> PathBuf {
        self.dir.join("run.json")
    }

    /// `verdict.json`.
    pub fn verdict(&self) -> PathBuf {
        self.dir.join("verdict.json")
    }

    /// `history.jsonl`, during the run.
    pub fn history_plain(&self) -> PathBuf {
        self.dir.join("history.jsonl")
    }

    /// `history.jsonl.gz`, after the run.
    pub fn history_compressed(&self) -> PathBuf {
        self.dir.join("history.jsonl.gz")
    }

    /// The existing history: compressed if the run has finished, otherwise plain.
    pub fn history(&self) -> PathBuf {
        let compressed = self.history_compressed();
        if compressed.exists() { compressed } else { self.history_plain() }
    }

    /// `nemesis.jsonl`.
    pub fn nemesis(&self) -> PathBuf {
        self.dir.join("nemesis.jsonl")
    }

    /// `messages.jsonl`: see [`Message`](crate::Message).
    pub fn messages(&self) -> PathBuf {
        self.dir.join("messages.jsonl")
    }

    /// `metrics.json`.
    pub fn metrics(&self) -> PathBuf {
        self.dir.join("metrics.json")
    }

    /// `report.html`.
    pub fn report(&self) -> PathBuf {
        self.dir.join("report.html")
    }

    /// `junit.xml`.
    pub fn junit(&self) -> PathBuf {
        self.dir.join("junit.xml")
    }

    /// `plots/`.
    pub fn plots(&self) -> PathBuf {
        self.dir.join("plots")
    }

    /// `nodes/`.
    pub fn nodes(&self) -> PathBuf {
        self.dir.join("nodes")
    }

    /// `nodes/<node>/`.
    pub fn node(&self, node: &NodeId) -> PathBuf {
        self.nodes().join(&node.0)
    }

    /// `nodes/<node>/trace.jsonl`, during the run.
    pub fn trace_plain(&self, node: &NodeId) -> PathBuf {
        self.node(node).join("trace.jsonl")
    }

    /// `nodes/<node>/trace.jsonl.gz`, after the run.
    pub fn trace_compressed(&self, node: &NodeId) -> PathBuf {
        self.node(node).join("trace.jsonl.gz")
    }

    /// The directory of a run, given that directory or a file in it.
    pub fn containing(path: &Path) -> Option<Self> {
        let dir = if path.is_dir() { path } else { path.parent()? };
        let paths = Self::new(dir);
        paths.run().exists().then_some(paths)
    }
}
