//! `crashes.json`: which crash states were tried, and what failed.

mod damage;

use std::path::PathBuf;
use std::time::Duration;

use crate::incident::{Doubt, Excuse, Incident, Standing};
use checker::symptom::Symptom;
use checker::{Anomaly, Counts};
use history::{Nanos, NodeId, RunPaths};
use internal::crash::{Crash, FileOperation};
use internal::text::count;
use serde::{Deserialize, Serialize};

pub use self::damage::FileDamage;
use crate::ReadError;
use crate::requirement::Requirement;
use crate::run::stored::read_sweep;

/// The time for stopping the clusters is not worth a remark.
const ENDING_MS: u64 = 2000;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sweep {
    pub schema: u32,
    /// False while the sweep runs, and if its process was killed.
    pub is_finished: bool,
    /// Whether the user has ended it before the end of its budget.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_interrupted: bool,
    /// The most assertions that a recording or a state has hit; `None` if none were read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertions_hit: Option<u64>,
    #[serde(default)]
    pub budget_ms: u64,
    /// The time of the first recording and its controls.
    #[serde(default)]
    pub recording_ms: u64,
    /// The time from the end of the first recording.
    pub elapsed_ms: u64,
    /// The longest time that a job has waited for failing states without charge to the budget.
    #[serde(default)]
    pub waiting_ms: u64,
    /// The mean time of a state that has passed; 0 if there is none.
    #[serde(default)]
    pub state_ms: u64,
    /// Whether states were tried after the budget, because a verdict needed them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lacked_states: bool,
    /// The clusters that ran side by side.
    pub jobs: usize,
    pub recordings: usize,
    /// What the first recording consists of. The run directory has its history and logs.
    pub steps: Vec<Step>,
    /// The operations of the clients in that recording.
    pub operations: Counts,
    /// How often a node of that recording was killed because it had ignored its stop signal. `None` without a recording.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced_stops: Option<u64>,
    /// One row for each kind of crash that the recordings have states for, the weakest first.
    pub crashes: Vec<CrashTally>,
    /// How many of the tried states are from before the first acknowledged write.
    pub first_start_states: u64,
    /// How many others began to fail like a finding, and did not get all their time. They have neither passed nor failed.
    #[serde(default)]
    pub given_up_states: u64,
    /// The violations come first.
    pub findings: Vec<CrashFinding>,
    /// The failures that have no finding: those beyond the limit, and those whose data would show nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<Incident>,
    /// Sentences with the reasons why the outcome is at best `unknown`.
    pub untested: Vec<String>,
    /// Sentences that do not change the outcome.
    pub remarks: Vec<String>,
    /// Why the sweep could not be carried out.
    pub error: Option<String>,
}

/// What a crash sweep has tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepFigures {
    pub states: u64,
    pub classes: u64,
    pub classes_tried: u64,
    /// The findings that are not violations.
    pub other_findings: usize,
    /// Those of them that need a strict disk.
    #[serde(default)]
    pub strict_findings: usize,
    /// What its recording and ten states take.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict_ms: Option<u64>,
}

impl Sweep {
    pub const SCHEMA: u32 = 3;

    pub fn path(run: &RunPaths) -> PathBuf {
        run.dir.join("crashes.json")
    }

    pub fn total(&self, of: fn(&CrashTally) -> u64) -> u64 {
        self.crashes.iter().map(of).sum()
    }

    /// The states that count towards a verdict.
    pub fn counted_states(&self) -> u64 {
        self.total(|row| row.states)
            .saturating_sub(self.first_start_states)
            .saturating_sub(self.given_up_states)
    }

    /// Sentences for the verdict: which waits were cut, and why the budget was exceeded.
    pub fn remarks_on_time(&self) -> Vec<String> {
        let given_up = (self.given_up_states > 0).then(|| {
            format!(
                "{} began to fail like a finding, and got no full wait. Such a state has neither passed nor failed, and can \
                 hide another failure.",
                count(self.given_up_states as usize, "state")
            )
        });
        given_up.into_iter().chain(self.overrun()).collect()
    }

    fn overrun(&self) -> Option<String> {
        let taken_ms = self.recording_ms.saturating_add(self.elapsed_ms);
        let over_ms = taken_ms.saturating_sub(self.budget_ms);
        if over_ms <= ENDING_MS {
            return None;
        }

        let mut reasons = Vec::new();
        if self.waiting_ms > 0 {
            reasons.push(format!("it waited {} s for failing states", self.waiting_ms.div_ceil(1000)));
        }

        let has_other_cause = over_ms.saturating_sub(self.waiting_ms) > ENDING_MS;
        if self.has_lacked_states || has_other_cause && self.crashes.is_empty() {
            let recording_s = self.recording_ms / 1000;
            reasons
                .push(format!("a verdict needs ten states after the recording, which took {recording_s} s"));
        } else if has_other_cause {
            reasons.push("it had to finish its last state".to_owned());
        }

        let budget_s = Duration::from_millis(self.budget_ms).as_secs_f64();
        Some(format!(
            "The test took {} s with a budget of {budget_s} s: {}.",
            taken_ms / 1000,
            reasons.join(", and ")
        ))
    }

    /// See [`SweepFigures::verdict_ms`].
    fn verdict_ms(&self) -> Option<u64> {
        // If no state has passed, ten of them are taken to need twice as long as the recording.
        let of_states = match self.state_ms {
            0 => self.recording_ms.saturating_mul(2),
            state_ms => state_ms.saturating_mul(Requirement::LEAST_STATES),
        };

        // The time of a failure says nothing about the next build.
        let has_only_failed = self.state_ms == 0 && !self.findings.is_empty();
        (self.recording_ms > 0 && !has_only_failed).then(|| self.recording_ms.saturating_add(of_states))
    }

    /// In the order of the verdict's anomalies.
    pub fn violations(&self) -> impl Iterator<Item = &CrashFinding> {
        self.findings.iter().filter(|finding| finding.standing == Standing::Violation)
    }

    /// `None` for the directory of an ordinary run.
    ///
    /// # Errors
    /// When `crashes.json` exists and cannot be read.
    pub fn read(run: &RunPaths) -> Result<Option<Self>, ReadError> {
        Self::path(run).exists().then(|| read_sweep(run)).transpose()
    }

    pub fn figures(&self) -> SweepFigures {
        SweepFigures {
            states: self.total(|tally| tally.states),
            classes: self.total(|tally| tally.classes),
            classes_tried: self.total(|tally| tally.classes_tried),
            other_findings: self.findings.len() - self.violations().count(),
            strict_findings: self
                .findings
                .iter()
                .filter(|finding| finding.standing == Standing::Excused(Excuse::StrictDisk))
                .count(),
            verdict_ms: self.verdict_ms(),
        }
    }

    /// The tallies, and empty ones for crashes that only findings have.
    pub fn rows(&self) -> Vec<CrashTally> {
        let mut rows = self.crashes.clone();
        for crash in self.findings.iter().filter_map(CrashFinding::deciding_crash) {
            if rows.iter().all(|row| row.crash != crash) {
                rows.push(CrashTally { crash, classes: 0, classes_tried: 0, states: 0, failed: 0 });
            }
        }
        rows
    }

    /// Some errors are normal, because a recording includes a restart.
    pub fn has_mostly_errors(&self) -> bool {
        self.operations.ok < self.operations.all().div_ceil(2)
    }

    pub fn elapsed(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms)
    }
}

/// A part of a recording, which lasts until the next one begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// `first start`, `load`, ``operation `compact` ``, …
    pub name: String,
    pub began: Nanos,
    pub file_operations: usize,
    /// Some of the files that got a name, with `#` for numbers. In a cluster each follows its node: `n2:wal/#.log`.
    pub new_files: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashTally {
    pub crash: Crash,
    pub classes: u64,
    pub classes_tried: u64,
    /// The tried states with distinct contents.
    pub states: u64,
    pub failed: u64,
}

/// How nodes have ended after their stop signal, the most orderly first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stop {
    #[default]
    Orderly,
    /// The signal itself has ended one. Some servers raise it again after an orderly stop.
    DiedOfSignal,
    /// One has outlasted the time limit, and was killed.
    Forced,
}

impl Stop {
    /// What follows "after".
    pub fn description(self) -> &'static str {
        match self {
            Self::Orderly => "an orderly stop",
            Self::DiedOfSignal => "the server died of its stop signal",
            Self::Forced => "the server ignored its stop signal and was killed",
        }
    }
}

/// One symptom, with the weakest crash that has shown it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CrashFinding {
    /// Its folder in the run directory, such as `findings/F1`. That has `start.sh`, `history.jsonl`, and for each
    /// node `nodes/NODE/data` and its logs.
    pub directory: String,
    #[serde(flatten)]
    pub standing: Standing,
    /// Its operations are those of the history in the folder. Beside the kinds of the checkers there are `crash`,
    /// `torn-write-refusal`, `not-recovered`, `forbidden-log` and `replicas-diverged`.
    pub anomaly: Anomaly,
    /// See [`Symptom::name`].
    #[serde(default, rename = "panic")]
    pub name: String,
    /// The node that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// A sentence that says after which crash, where, and at which start it happened.
    pub circumstances: String,
    /// `None` for a failure of the recording itself, or of the start after its orderly end.
    pub cut: Option<Cut>,
    /// The crash after the first start, if only the second start failed.
    pub second_crash: Option<Crash>,
    /// The number of states with this symptom.
    pub states: u64,
    /// Whether it happened again when the state was tried again.
    pub was_repeated: bool,
    /// Whether the crash test has not tried the state again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_untried: bool,
    /// Whether the data in the folder is from before the failing start. If not, it is what the first crash left.
    pub has_failing_data: bool,
    /// The program of the node whose data was cut, if it is not the tested one of `run.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Program>,
    /// A file outside `{data}` and `{state}` that a repeated set-up had changed, if the failure is a doubt because of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_by_set_up: Option<String>,
    /// Set if the failure needs no crash state, because it follows a stop in the recording.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<Stop>,
}

impl CrashFinding {
    /// Its time is that of the cut, on the clock of its recording.
    pub fn incident(&self) -> Incident {
        let Self { anomaly, directory, standing, .. } = self;
        let end = match standing {
            Standing::Doubt(Doubt::Unconfirmed) if self.is_untried => {
                format!(" That was not tried again; see {directory}.")
            }
            Standing::Doubt(Doubt::NotRepeated) => format!(" That did not happen again; see {directory}."),
            Standing::Doubt(_) => format!(" See {directory}."),
            Standing::Violation | Standing::Excused(_) => String::new(),
        };

        let name = self.name.clone();
        let explanation = format!("{} {}{end}", anomaly.explanation, self.circumstances_and_damage());
        let symptom = Symptom { name, ..Symptom::of(anomaly) };
        let incident = Incident::new(symptom, *standing, explanation);
        let incident =
            Incident { count: self.states.max(1), extent: anomaly.extent, ..incident.on(self.node.as_ref()) };
        self.cut.iter().fold(incident, |incident, cut| incident.at(cut.time))
    }

    /// The crash after which the system failed.
    pub fn deciding_crash(&self) -> Option<Crash> {
        self.second_crash.or(self.cut.as_ref().map(|cut| cut.crash))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    pub role: String,
    pub path: String,
    pub sha256: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cut {
    pub crash: Crash,
    pub time: Nanos,
    /// The name of the step of the recording.
    pub step: String,
    /// The node for whose disk the moment was chosen. All nodes crash.
    pub node: NodeId,
    /// The nodes that were started before the others; empty if all start together.
    pub majority: Vec<NodeId>,
    /// The operations of that node around the cut, and earlier ones that were not synced. Their numbers may have gaps.
    pub operations: Vec<FileOperation>,
    /// The files with data that the crash has damaged, the likeliest causes first. If one node has failed, only its files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<FileDamage>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceeded_budget_is_explained() {
        let remarks =
            |sweep: Sweep| Sweep { budget_ms: 30_000, recording_ms: 10_000, ..sweep }.remarks_on_time();
        let long = Sweep { elapsed_ms: 80_000, waiting_ms: 60_000, ..Sweep::default() };

        assert!(remarks(Sweep { elapsed_ms: 21_000, ..Sweep::default() }).is_empty());
        assert_eq!(
            remarks(long),
            ["The test took 90 s with a budget of 30 s: it waited 60 s for failing states."]
        );
        assert_eq!(
            remarks(Sweep { elapsed_ms: 40_000, has_lacked_states: true, ..Sweep::default() }),
            [
                "The test took 50 s with a budget of 30 s: a verdict needs ten states after the recording, which took 10 s."
            ]
        );
    }
}
