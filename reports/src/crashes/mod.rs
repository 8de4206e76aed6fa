//! The reports of `shakedown crashes`.
//!
//! [`judge::crash_test`] is the stored format. `entry` adds what the folder of a finding contains, and `file_operations`
//! draws its cut. `plain` and `readme` write text; the page is `crate::page::crashes`.

pub(crate) mod entry;
pub(crate) mod file_operations;
pub(crate) mod plain;
mod readme;
mod stops;

use history::RunPaths;
use internal::crash::Crash;
use judge::crash_test::Sweep;
use judge::crash_test::SweepFigures;

use crate::load::Run;
use crate::text::{grouped, plural};
use crate::{ReportError, generated, junit, page, write};

/// `1,204 crash states, covering 91 of 93 kinds of crashes`.
pub(crate) fn tried(sweep: &Sweep) -> String {
    let SweepFigures { states, classes, classes_tried, .. } = sweep.figures();
    let shared = if classes_tried > states { " (some leave the same state)" } else { "" };
    let states = plural(states as usize, "crash state");

    if classes_tried == 0 && classes > 0 {
        return format!("{states}; none of the {} kinds of crashes was tested to its end", grouped(classes));
    }
    format!("{states}, covering {} of {} kinds of crashes{shared}", grouped(classes_tried), grouped(classes))
}

/// The findings that a kind of crash has caused, by the names of their folders: `F1, F3`. A state that fails is tried
/// with weaker crashes, and may fail only after a second one, so the failed states of that kind can be others.
pub(crate) fn findings_after(sweep: &Sweep, crash: Crash) -> String {
    let caused = sweep.findings.iter().filter(|finding| finding.deciding_crash() == Some(crash));
    Vec::from_iter(caused.filter_map(|finding| finding.directory.rsplit('/').next())).join(", ")
}

/// Writes `report.html`, `junit.xml` and the `README.txt` of each finding.
pub(crate) fn render(dir: &RunPaths, run: &mut Run, sweep: &Sweep) -> Result<(), ReportError> {
    let entries = entry::read_all(dir, sweep, &run.verdict, &run.sources, &mut run.problems);

    for entry in &entries {
        let Some(folder) = &entry.folder else { continue };
        if let Err(error) = std::fs::write(folder.dir.join(readme::NAME), readme::text(run, entry)) {
            let name = format!("{}/{}", entry.finding.directory, readme::NAME);
            run.problems.push(format!("{name} could not be written: {error}"));
        }
    }

    write(dir.junit(), &generated("junit.xml", junit::of_sweep(run, sweep, &entries))?)?;
    write(dir.report(), &generated("report.html", page::of_sweep(dir, run, sweep, &entries))?)
}
