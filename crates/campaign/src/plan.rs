//! The lines of `plan.jsonl`: a header, then one line per run in the order in which the runs start.
//! And those of `results.jsonl`: what each run found, without its operations.

use std::collections::BTreeMap;
use std::time::Duration;

use checker::RunOutcome;
use checker::assertions::covers;
use history::MissingFault;
use internal::is_zero;
use internal::lists::Order;
use jiff::civil::Date;
use judge::Ledger;
use judge::crash_test::SweepFigures;
use judge::origin::Needs;
use serde::{Deserialize, Serialize};

use super::baseline::Purpose;
use super::exploration::{Exploration, RunCoverage, Step};
use super::old_build::Baseline;
use super::past::Past;
use super::share::Share;
use super::speed::Measure;
use super::symptom::{IncidentSummary, Symptom};
use judge::text::{commit, fault_name, plural, prefixed};

/// The format of plans, results and summaries.
pub const SCHEMA: u32 = 4;

/// The `kind` of a known failure begins with this if the entry also accepts it as a regression.
const REGRESSION: &str = "regression:";

/// The first line of a plan: everything that its runs have in common.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct PlanHeader {
    /// The number of its format.
    pub schema: u32,
    /// A digest of what was asked for, without earlier campaigns: the same command on the same day has the same one.
    pub id: String,
    /// The name of the campaign. Campaigns of one name are compared with each other.
    pub campaign: String,
    /// The date (UTC) for which it was planned.
    pub date: Date,
    /// The seed from which those of the runs are derived.
    pub seed: u64,
    /// The SHA-256 digest of the plan. Results of different plans are never merged.
    pub digest: String,
    /// Whether secrets were hidden in it. The digest is then that of the original.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    pub suite_version: String,
    pub runs: u32,
    /// The time that all runs take one after the other, in seconds.
    pub estimated_s: u64,
    /// What `--about` and the variables of the CI system say: `commit`, `branch`, `job` and more.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub about: BTreeMap<String, String>,
    /// The SHA-256 digests of the tested builds, by the name of the target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<String, String>,
    /// Combinations that cannot run, with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The faults of `all` that have no cell, because the machine cannot apply them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_faults: Vec<MissingFault>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Known>,
    /// For each cell with generated scenarios, the position in their walk at which its first new run begins.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub positions: BTreeMap<String, u64>,
    /// Earlier campaigns of this name, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nights: Vec<Night>,
    /// What they found.
    #[serde(default, skip_serializing_if = "Past::is_empty")]
    pub past: Past,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
    /// The budget of each machine, if the plan is an exploration with a budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget_ms: Option<u64>,
    /// For how many shards such a plan has enough runs; 0 if it is not for shards.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub shards: u32,
    /// Whether the campaign ends at its first failed run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// The last good builds, by the name of the target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub baselines: BTreeMap<String, Baseline>,
    /// How much slower than its baseline a build may be, in percent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<Measure, f64>,
}

impl PlanHeader {
    pub fn explores(&self) -> bool {
        self.exploration.is_some()
    }

    /// Whether its budget decides how many runs it has.
    pub fn is_open_ended(&self) -> bool {
        self.exploration.as_ref().is_some_and(|exploration| exploration.is_open_ended)
    }

    pub fn budget(&self) -> Option<Duration> {
        self.budget_ms.map(Duration::from_millis)
    }

    /// The tested commit; empty if it is not known.
    pub fn commit(&self) -> &str {
        self.about.get("commit").map_or("", String::as_str)
    }

    /// Whether a symptom is a known failure of a cell on the date of the plan.
    pub fn tolerates(&self, cell: &Cell, symptom: &Symptom) -> bool {
        self.entry_for(cell, symptom).is_some()
    }

    /// The entry that tolerates it for the longest time.
    pub fn entry_for(&self, cell: &Cell, symptom: &Symptom) -> Option<&Known> {
        self.known_in(cell).filter(|known| known.covers(symptom)).max_by_key(|known| known.until)
    }

    /// The entries of the known failures that apply to a cell on the date of the plan.
    pub fn known_in<'a>(&'a self, cell: &Cell) -> impl Iterator<Item = &'a Known> {
        // A release check adds the upgrade to the faults of a night, and compares the failure there too.
        let name = cell.name.replace("+upgrade", "");
        let of_night = self.baselines.contains_key(&cell.target).then(|| Cell { name, ..cell.clone() });

        self.known.iter().filter(move |known| {
            let is_of_night = |night: &Cell| !known.accepts_regression() && night.is_meant_by(&known.cell);
            self.date <= known.until
                && (cell.is_meant_by(&known.cell) || of_night.as_ref().is_some_and(is_of_night))
        })
    }
}

/// What a run tests. It stays the same from night to night.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cell {
    /// `TARGET/WORKLOAD/FAULTS/NODES`, such as `etcd/register/kill+pause/3`, and `/VARIANT` if it has one.
    #[serde(rename = "cell")]
    pub name: String,
    /// The name of the target, or the label of a build.
    pub target: String,
    pub workload: String,
    /// The kinds of faults.
    pub nemesis: Vec<String>,
    pub nodes: usize,
    /// Whether its runs are crash sweeps.
    #[serde(default, rename = "crashes", skip_serializing_if = "std::ops::Not::not")]
    pub is_sweep: bool,
    /// How its data and clients vary, and whether its runs are mostly scenarios.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variant: Vec<String>,
}

impl Cell {
    pub fn new(target: &str, workload: &str, nemesis: Vec<String>, nodes: usize) -> Self {
        let name = format!("{target}/{workload}/{}/{nodes}", faults(&nemesis));
        Self {
            name,
            target: target.to_owned(),
            workload: workload.to_owned(),
            nemesis,
            nodes,
            is_sweep: false,
            variant: Vec::new(),
        }
    }

    /// The cell that sweeps the crash states of the same faults: `redis/set/crashes:kill+power/1`.
    #[must_use]
    pub fn swept(mut self) -> Self {
        self.is_sweep = true;
        self.renamed()
    }

    /// The cell with more in its variant: `raft/set/kill/3/values+bursts`. Its runs are not compared with the others.
    #[must_use]
    pub fn varied(mut self, words: impl IntoIterator<Item = String>) -> Self {
        self.variant.extend(words);
        self.renamed()
    }

    fn renamed(mut self) -> Self {
        let variant = prefixed("/", &self.variant.join("+"));
        self.name = format!("{}/{}/{}/{}{variant}", self.target, self.workload, self.faults(), self.nodes);
        self
    }

    /// Its faults as one word.
    pub fn faults(&self) -> String {
        let sweep = if self.is_sweep { "crashes:" } else { "" };
        format!("{sweep}{}", faults(&self.nemesis))
    }

    /// Its name in words: `etcd: set, no faults, 3 nodes`.
    pub fn title(&self) -> String {
        format!("{}: {}", self.target, self.words())
    }

    /// What it tests, in words: `set, no faults, 3 nodes`.
    pub fn words(&self) -> String {
        let name = |fault: &String| match fault_name(fault) {
            name if name == fault => name.to_owned(),
            script => format!("scenario {script}"),
        };
        let faults = self.nemesis.iter().map(name).collect::<Vec<_>>().join("+");
        let faults = if faults.is_empty() { "no faults" } else { &faults };
        let sweep = if self.is_sweep { "crash states of " } else { "" };
        let variant = prefixed(", with ", &self.variant.join("+"));
        format!("{}, {sweep}{faults}, {}{variant}", self.workload, plural(self.nodes, "node"))
    }

    /// Whether a name, or the beginning of one such as `etcd/register`, means this cell.
    pub fn is_meant_by(&self, name: &str) -> bool {
        self.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

fn faults(nemesis: &[String]) -> String {
    if nemesis.is_empty() { "none".to_owned() } else { nemesis.join("+") }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedRun {
    /// Its position in the plan, from 1.
    pub run: u32,
    #[serde(flatten)]
    pub cell: Cell,
    pub seed: u64,
    /// The arguments of `shakedown run`.
    pub arguments: Vec<String>,
    /// The planned time of the load, in milliseconds.
    pub time_limit_ms: u64,
    /// By how much the load may be extended, in milliseconds. Only estimates use it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub extend_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sweep: Option<PlannedSweep>,
    /// The expected outcome, as `--expect` takes it.
    pub expect: String,
    /// The failure that it repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
    /// Its place in an exploration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
    /// Why a campaign with a baseline has added it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
    /// Whether the baseline takes the place of the tested build.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_baseline: bool,
    /// What the failed run has hit, if this one is to repeat it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub site_aims: judge::scenarios::SiteHits,
}

/// What a crash sweep needs besides the time of its load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedSweep {
    pub budget_ms: u64,
    /// How long it waits for a server that does not answer after a start.
    pub start_timeout_ms: u64,
    /// `None` if it chooses their number itself.
    pub jobs: Option<u32>,
}

/// A failure with the same seed in an earlier campaign.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earlier {
    /// The date of the last failure.
    pub date: Date,
    /// The kinds of anomalies.
    pub kinds: Vec<String>,
    /// The SHA-256 digest of the executable that failed.
    pub target_digest: String,
    /// Whether the seed gives other faults than it did then. Each retest of the run has a new seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_other_seeds: bool,
}

/// A known failure. It does not change the exit code until its date has passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Known {
    /// Where it is described.
    pub issue: String,
    /// The name of a cell, or its beginning: `etcd/register/kill`.
    pub cell: String,
    /// The kind of the anomaly; see [`Self::accepts_regression`].
    pub kind: String,
    /// Without it, every title of the kind is meant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The same for the name of a test or a panic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The last date on which it is tolerated.
    pub until: Date,
    /// For how many campaigns in a row its cells ran without it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub absent: u32,
}

impl Known {
    pub fn covers(&self, symptom: &Symptom) -> bool {
        !symptom.is_unlisted()
            && covers(self.anomaly_kind(), &symptom.kind)
            && self.title.as_ref().is_none_or(|title| *title == symptom.title)
            && self.name.as_ref().is_none_or(|name| *name == symptom.name && !symptom.is_unnamed_test())
    }

    pub fn anomaly_kind(&self) -> &str {
        self.kind.strip_prefix(REGRESSION).unwrap_or(&self.kind)
    }

    /// Whether it holds even where the baseline does not have the failure. An entry that was written for an old bug must not.
    pub fn accepts_regression(&self) -> bool {
        self.kind.starts_with(REGRESSION)
    }

    /// The same entry for a regression.
    #[must_use]
    pub fn accepting_regression(self) -> Self {
        Self { kind: format!("{REGRESSION}{}", self.anomaly_kind()), ..self }
    }
}

/// The counts of a campaign, for the trend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Night {
    /// The date of its plan.
    pub date: Date,
    /// The digest of its plan.
    pub digest: String,
    /// The tested commit, if it is known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// The new and the ongoing bugs; `None` if they were not counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bugs: Option<usize>,
    /// The number of runs with each status; see [`super::Status`].
    #[serde(flatten)]
    pub counts: BTreeMap<super::Status, u32>,
}

impl Night {
    /// Its date, and after the separator its commit if that is known.
    pub fn name(&self, separator: &str) -> String {
        format!("{}{}", self.date, prefixed(separator, commit(&self.commit)))
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunResult {
    /// The position of the run in the plan.
    pub run: u32,
    pub outcome: RunOutcome,
    /// The exit code of the run, which depends on the expected outcome.
    pub code: u8,
    /// The reason for the outcome, in one sentence.
    pub reason: String,
    /// The same in a few words, if it has not passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<String>,
    /// The kind of the failure that `reason` describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The same in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The kinds of its violations, in alphabetical order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    /// Its violations, one for each symptom, the unknown ones first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<IncidentSummary>,
    /// What the judge could neither excuse nor prove, one for each symptom.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<IncidentSummary>,
    /// Each requirement and check. Only open entries have their explanation.
    #[serde(default)]
    pub ledger: Ledger,
    /// What a crash test has found only on a strict disk, which the user has not asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub on_strict_disk: Vec<Symptom>,
    /// The tests, assertions and checks that have reported its violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detectors: Vec<super::Detector>,
    /// The symptoms of the record whose test, assertion or check it has not executed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<super::Missed>,
    /// The number of incidents that the judge excused. The report of the run lists them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excused: u32,
    /// The parts of its texts that the job summary hides: typed values that look like secrets, and what is in `{state}`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub private_values: Vec<String>,
    /// The faults that the machine could not apply, or that did not reach the server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_faults: Vec<MissingFault>,
    /// The wall-clock time at the start, in milliseconds since 1970.
    pub started_ms: u64,
    /// How long the run took, in seconds.
    pub seconds: f64,
    /// The time from the start of the load to the first anomaly, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_s: Option<f64>,
    /// The run directory, relative to that of the campaign; `None` if the run could not start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The version that the target reported.
    pub target_version: String,
    /// See [`judge::build::Build::version_end`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_end: Option<String>,
    pub target_digest: String,
    /// The SHA-256 digest of all files that the command of a node names, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build_digest: Option<String>,
    /// The same with the files that its scripts mention and do not load, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wider_digest: Option<String>,
    /// How its seed became faults; see [`super::seed_version`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub seed_version: u32,
    /// The number and model of the processors; empty if they are not known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub machine: String,
    /// The share of its time that it lost to other processes which held the CPUs, from 0 to 1. `None` if that was not measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starved_share: Option<f64>,
    /// The command that repeats the run.
    pub repro: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<Needs>,
    pub figures: Figures,
    /// Its `sometimes` and `reachable` assertions. A summary has only their sums.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<super::Goal>,
    /// Only a run of an exploration has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<RunCoverage>,
    /// The number of its format. A campaign that is continued after an upgrade has results of two.
    #[serde(default)]
    pub schema: u32,
}

impl RunResult {
    /// The kinds of anomalies in the order of the run's report, as far as that is known.
    pub fn ordered_kinds(&self) -> Vec<&str> {
        let mut kinds: Vec<&str> = self.kinds.iter().map(String::as_str).collect();
        kinds.order_by_key(|kind| {
            (!self.begins_with(kind), self.anomalies.iter().position(|anomaly| anomaly.symptom.kind == *kind))
        });
        kinds
    }

    /// Whether `reason` and `title` describe this kind.
    fn begins_with(&self, kind: &str) -> bool {
        self.kind.as_ref().or(self.kinds.first()).is_none_or(|first| first == kind)
    }

    pub fn anomaly(&self, kind: &str) -> Option<&IncidentSummary> {
        self.anomalies.iter().find(|anomaly| anomaly.symptom.kind == kind)
    }

    /// `lost write`. A kind with a name of its own, as each assertion has, says more than the title that it shares.
    pub fn title_of(&self, kind: &str) -> Option<&str> {
        if kind.contains(':') {
            return None;
        }
        let own = self.title.as_deref().filter(|_| self.begins_with(kind));
        own.or_else(|| Some(&self.anomaly(kind)?.symptom.title)).filter(|title| !title.is_empty())
    }

    pub fn sentence_of(&self, kind: &str) -> String {
        match self.anomaly(kind) {
            _ if self.begins_with(kind) => self.reason.clone(),
            Some(anomaly) => anomaly.explanation.clone(),
            None => format!("The run has an anomaly of the kind `{kind}`."),
        }
    }

    /// When the run first had this kind. The time of the whole run may be that of another kind.
    pub fn detected_s_of(&self, kind: &str) -> Option<f64> {
        let of_run = self.detected_s.filter(|_| self.kinds.len() <= 1);
        self.anomaly(kind).map_or(of_run, |anomaly| anomaly.detected_s)
    }

    /// Makes the result describe a kind that is not known, if it has one.
    pub fn put_unknown_first(&mut self, is_tolerated: &dyn Fn(&Symptom) -> bool) {
        self.anomalies.order_by_key(|anomaly| is_tolerated(&anomaly.symptom));

        let symptoms = self.symptoms();
        let is_known = |kind: &str| symptoms.iter().find(|one| one.kind == kind).is_some_and(is_tolerated);
        let unknown = self.ordered_kinds().into_iter().find(|kind| !is_known(kind)).map(str::to_owned);
        if let Some(kind) = unknown
            && self.kind.as_ref().or(self.kinds.first()).is_some_and(|first| is_known(first))
        {
            self.title = self.title_of(&kind).map(str::to_owned);
            self.reason = self.sentence_of(&kind);
            self.kind = Some(kind);
        }
    }
}

/// Measurements of a run. Those that it could not make are missing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// Operations that ended `ok`.
    pub ok: u64,
    /// Acknowledged operations per second of load.
    pub ok_per_s: Option<f64>,
    /// Two quantiles of the response time of acknowledged operations outside of faults, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_p50_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_p99_ms: Option<f64>,
    /// The two quantiles of response time again, where an operation that was not served counts as a timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_p50_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_p99_ms: Option<f64>,
    /// The share of such operations outside of faults, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unserved_share: Option<f64>,
    /// The longest time in which reads or writes were requested and not served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unserved_ms: Option<f64>,
    /// The median time from the end of a fault until both were served, also of faults after which they never were.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served_after_heal_ms: Option<f64>,
    /// The requests outside of faults that failed or timed out, by function. Of an upgrade, those after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_requests: Option<BTreeMap<String, Share>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_requests_before_upgrade: Option<BTreeMap<String, Share>>,
    /// How often a node was killed because it had ignored its stop signal. Of a crash test, those of its first recording.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forced_stops: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sweep: Option<SweepFigures>,
    /// By the name of the function. Only a run for speed has them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, FunctionFigures>,
}

/// The response times of one function. Timeouts count, and refusals do not.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct FunctionFigures {
    pub p50_ms: f64,
    pub p99_ms: f64,
}
