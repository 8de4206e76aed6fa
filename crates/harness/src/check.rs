//! `shakedown check`: histories without a run, which other programs may have written. It finds out how to read a file and what to
//! check it for, and says when the verdict depends on that. A run directory goes to the [`crate::judge`].
//!
//! Start reading at [`files`].

mod alternatives;
mod assumed_state;
mod clock_error;
mod detection;
mod follow;
mod input;
mod keys;
mod omissions;
mod questions;
mod reading;

use std::path::{Path, PathBuf};

use ::judge::Decision;
use checker::{Budget, Verdict};
use history::import::{Choices, EventReader};
use history::{MissingFault, RunPaths};
use reports::{HistoryInfo, Layout, Proof, Recording};
use serde::Serialize;

use self::assumed_state::AssumedValue;
use self::input::Input;
use crate::judge::{self, missing_faults};

pub use alternatives::AlternativeVerdict;
pub use detection::model_to_follow;
pub use input::skipped_remark;
pub use reading::Reading;

pub struct CheckReport<V = Verdict> {
    /// The run directory, unless only a history was checked.
    pub(crate) run: Option<RunPaths>,
    pub verdict: V,
    /// The parts of the reason, once that is finished.
    pub reason: Option<::judge::ReasonParts>,
    /// Whether another interpretation of the history would change the verdict.
    pub depends: Option<AlternativeVerdict>,
    /// The initial values that were guessed.
    pub assumed_initial: Vec<AssumedValue>,
    pub remarks: Vec<String>,
    /// How it was checked, for a single history without a run.
    pub how_checked: Option<HowChecked>,
}

impl AsRef<Verdict> for CheckReport {
    fn as_ref(&self) -> &Verdict {
        &self.verdict
    }
}

/// A report whose reason can still get parts.
type Draft = CheckReport<Decision>;

impl Draft {
    fn render(self) -> CheckReport {
        let Self { run, verdict, depends, assumed_initial, remarks, how_checked, .. } = self;
        let reason = Some(verdict.parts());
        CheckReport { run, verdict: verdict.render(), reason, depends, assumed_initial, remarks, how_checked }
    }
}

/// How a history without a run was checked: how the file was read, which consistency model was checked, and the operations that
/// prove the anomalies. The terminal, the report and the JSON output show it.
pub struct HowChecked {
    path: PathBuf,
    reading: Reading,
    choices: Choices,
    /// What the report says about the file and the claim, without the remarks.
    pub info: HistoryInfo,
    /// The operations, without their lines.
    proof: Proof,
}

impl HowChecked {
    /// The operations with their lines, for which the file is read again. A pipe has none.
    pub fn proof(&self) -> Proof {
        let mut proof = self.proof.clone();
        let is_readable_again = self.path.is_file() || self.path.is_dir();
        if is_readable_again
            && let Ok(reader) = EventReader::open_as(&self.path, self.reading.options(), None, self.choices)
        {
            // If the file has changed since, only the line numbers are missing.
            let _without_lines = proof.find_lines(&self.path, reader);
        }
        proof
    }

    /// All operations and the faults, for which the file is read again. A pipe has none.
    pub fn recording(&self) -> Recording {
        let is_readable_again = self.path.is_file() || self.path.is_dir();
        let read = || Input::read(std::slice::from_ref(&self.path), &self.reading, self.reading.order).ok();
        let Some(input) = is_readable_again.then(read).flatten() else { return Recording::default() };

        Recording { faults: input.readers[0].faults(), history: input.history }
    }
}

impl CheckReport {
    /// The verdict for a terminal.
    pub fn summary(&self, layout: &Layout) -> String {
        let proof = self.how_checked.as_ref().map(HowChecked::proof);
        reports::summary_with(&self.verdict, self.reason.as_ref(), self.run.as_ref(), proof, layout)
    }

    /// The verdict as JSON: that of a run, and for a history without a run also the operations of the proof.
    pub fn to_json(&self) -> serde_json::Result<String> {
        let how_checked = self.how_checked.as_ref().filter(|_| !self.verdict.anomalies.is_empty());
        let proof = how_checked.map(HowChecked::proof);
        let failures = reports::failures_of_check(
            &self.verdict,
            self.run.as_ref(),
            proof.as_ref().unwrap_or(&Proof::default()),
        );
        serde_json::to_string_pretty(&JsonReport {
            verdict: &self.verdict,
            missing_faults: self.run.as_ref().and_then(|run| missing_faults(run).ok()).unwrap_or_default(),
            depends: self.depends.as_ref(),
            assumed_initial: &self.assumed_initial,
            proof,
            failures,
        })
    }
}

#[derive(Serialize)]
struct JsonReport<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_faults: Vec<MissingFault>,
    #[serde(skip_serializing_if = "Option::is_none")]
    depends: Option<&'a AlternativeVerdict>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    assumed_initial: &'a [AssumedValue],
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<Proof>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failures: Vec<::judge::failure::Failure>,
}

/// Checks several histories as one, or a single one together with the other files of its run directory if there is one.
pub fn files(paths: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<CheckReport> {
    if let [path] = paths
        && let Some(run) = run_of(path).filter(|_| reading.says_nothing())
    {
        let (judged, _) =
            judge::run_as(&run, reading.consistency, budget, &crate::perform::search_killed_run(&run))?;
        return Ok(CheckReport {
            run: Some(run),
            verdict: judged.verdict,
            reason: Some(judged.reason),
            depends: None,
            assumed_initial: Vec::new(),
            remarks: judged.remarks,
            how_checked: None,
        });
    }
    let paths: Vec<PathBuf> = paths.iter().map(|path| history_of(path)).collect();
    alternatives::judge(&paths, reading, budget)
}

/// The history of a run directory, or the file itself.
pub fn history_of(path: &Path) -> PathBuf {
    let run = RunPaths::containing(path).filter(|_| path.is_dir());
    run.map_or_else(|| path.to_owned(), |run| run.history())
}

/// The run whose directory or history this is.
pub fn run_of(path: &Path) -> Option<RunPaths> {
    let (run, file) = (RunPaths::containing(path)?, path.canonicalize().ok()?);
    (path.is_dir() || run.history().canonicalize().is_ok_and(|history| history == file)).then_some(run)
}
