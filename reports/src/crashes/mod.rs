//! The result of `shakedown crashes`, and its reports.
//!
//! `sweep` is the stored format. `entry` adds what the folder of a finding contains, and `file_operations`
//! draws its cut. `plain` and `readme` write text; the page is `crate::page::crashes`.

pub(crate) mod entry;
pub(crate) mod file_operations;
pub(crate) mod plain;
mod readme;
mod sweep;

use std::time::Duration;

use history::RunPaths;
use internal::crash::Crash;

pub use self::sweep::{CrashFinding, CrashTally, Cut, Program, Standing, Step, Sweep};
use crate::campaign::SweepFigures;
use crate::load::{Run, read_json};
use crate::text::{grouped, plural};
use crate::{ReportError, generated, junit, page, write};

impl Sweep {
    /// `None` for the directory of an ordinary run.
    ///
    /// # Errors
    /// When `crashes.json` exists and cannot be read.
    pub fn read(run: &RunPaths) -> Result<Option<Self>, ReportError> {
        let path = Self::path(run);
        path.exists().then(|| read_json(&path)).transpose()
    }

    pub fn figures(&self) -> SweepFigures {
        SweepFigures {
            states: self.total(|tally| tally.states),
            classes: self.total(|tally| tally.classes),
            classes_tried: self.total(|tally| tally.classes_tried),
            other_findings: self.findings.len() - self.violations().count(),
        }
    }

    /// `1,204 crash states, covering 91 of 93 kinds of crashes`.
    pub(crate) fn tried(&self) -> String {
        let SweepFigures { states, classes, classes_tried, .. } = self.figures();
        let states = plural(states as usize, "crash state");

        format!("{states}, covering {} of {} kinds of crashes", grouped(classes_tried), grouped(classes))
    }

    /// The findings that a kind of crash has caused, by the names of their folders: `F1, F3`. A state that fails is tried
    /// with weaker crashes, and may fail only after a second one, so the failed states of that kind can be others.
    pub(crate) fn findings_after(&self, crash: Crash) -> String {
        let caused = self.findings.iter().filter(|finding| finding.deciding_crash() == Some(crash));
        Vec::from_iter(caused.filter_map(|finding| finding.directory.rsplit('/').next())).join(", ")
    }

    /// The tallies, and empty ones for crashes that only findings have.
    pub(crate) fn rows(&self) -> Vec<CrashTally> {
        let mut rows = self.crashes.clone();
        for crash in self.findings.iter().filter_map(CrashFinding::deciding_crash) {
            if rows.iter().all(|row| row.crash != crash) {
                rows.push(CrashTally { crash, classes: 0, classes_tried: 0, states: 0, failed: 0 });
            }
        }
        rows
    }

    /// Some errors are normal, because a recording includes a restart.
    pub(crate) fn has_mostly_errors(&self) -> bool {
        self.operations.ok < self.operations.all().div_ceil(2)
    }

    pub(crate) fn elapsed(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms)
    }
}

impl CrashFinding {
    /// The crash after which the system failed.
    fn deciding_crash(&self) -> Option<Crash> {
        self.second_crash.or(self.cut.as_ref().map(|cut| cut.crash))
    }
}

/// Writes `report.html`, `junit.xml` and the `README.txt` of each finding. Returns the problems.
pub(crate) fn render(dir: &RunPaths, mut run: Run, sweep: &Sweep) -> Result<Vec<String>, ReportError> {
    let entries = entry::read_all(dir, sweep, &run.verdict, &run.sources, &mut run.problems);

    for entry in &entries {
        let Some(folder) = &entry.folder else { continue };
        if let Err(error) = std::fs::write(folder.dir.join(readme::NAME), readme::text(&run, entry)) {
            let name = format!("{}/{}", entry.finding.directory, readme::NAME);
            run.problems.push(format!("{name} could not be written: {error}"));
        }
    }

    write(dir.junit(), &generated("junit.xml", junit::of_sweep(&run, sweep, &entries))?)?;
    write(dir.report(), &generated("report.html", page::of_sweep(dir, &run, sweep, &entries))?)?;
    Ok(run.problems)
}
