//! The results of the runs: a table, JSON, and an exit code.

use std::cmp::Reverse;
use std::path::Path;

use checker::RunOutcome;
use history::RunPaths;
use reports::campaign::{PlannedRun, Row, RunResult};
use serde::Serialize;
use serde_json::{Value, json};

use crate::exit;

/// The server, or one of its mutants.
#[derive(Debug, Clone, Copy)]
pub(super) struct Variant {
    pub(super) mutant: Option<&'static str>,
    pub(super) title: &'static str,
    /// Whether it must pass.
    pub(super) is_safe: bool,
}

/// The runs of a variant.
struct Line<'a> {
    variant: Variant,
    runs: Vec<(&'a PlannedRun, &'a RunResult)>,
    /// The runs that were left out at the time limit.
    left_out: usize,
}

pub(super) struct Table<'a>(Vec<Line<'a>>);

/// The result for a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Finding {
    Detected,
    /// At least one run was decided, and none found a violation.
    NotDetected,
    /// No run was decided.
    NotRun,
}

impl<'a> Table<'a> {
    /// The table of a campaign whose runs take the variants in turn.
    pub(super) fn of(variants: &[Variant], rows: &'a [Row]) -> Self {
        let line = |(position, variant): (usize, &Variant)| {
            let own = rows.iter().filter(|row| (row.planned.run as usize - 1) % variants.len() == position);
            let runs: Vec<_> =
                own.clone().filter_map(|row| Some((&row.planned, row.result.as_ref()?))).collect();
            Line { variant: *variant, left_out: own.count() - runs.len(), runs }
        };
        Self(variants.iter().enumerate().map(line).collect())
    }

    /// The number of safe variants, or of mutants, with such a result.
    fn count(&self, is_safe: bool, wanted: Finding) -> usize {
        self.0.iter().filter(|line| line.variant.is_safe == is_safe && line.finding() == wanted).count()
    }

    /// 1 if a safe variant failed or a mutant was not detected; 3 if a variant has no decided run.
    pub(super) fn exit_code(&self) -> u8 {
        let is_wrong = self.count(true, Finding::Detected) + self.count(false, Finding::NotDetected) > 0;
        let is_open = self.count(true, Finding::NotRun) + self.count(false, Finding::NotRun) > 0;
        match (is_wrong, is_open) {
            (true, _) => exit::VIOLATION,
            (false, true) => exit::UNKNOWN,
            (false, false) => exit::VALID,
        }
    }

    pub(super) fn print(&self) {
        println!();
        let width = self.0.iter().map(|line| line.variant.title.len()).max().unwrap_or_default();
        println!("{:<7} {:<width$} {:<9} {:<9} by", "mutant", "defect", "detected", "median");
        for line in &self.0 {
            let Variant { mutant, title, .. } = line.variant;
            println!("{:<7} {title:<width$} {}", mutant.unwrap_or("-"), line.text());
        }
        let (found, missed) = (self.count(false, Finding::Detected), self.count(false, Finding::NotDetected));
        let open = self.count(false, Finding::NotRun) + self.count(true, Finding::NotRun);
        let wrongly = self.count(true, Finding::Detected);
        println!(
            "{:>12} {found} mutants detected, {missed} not; {wrongly} safe variants failed; {open} without a decided run; {} runs left out",
            "selftest:",
            self.0.iter().map(|line| line.left_out).sum::<usize>()
        );
    }

    /// With the paths of the reports in the folder of the campaign.
    pub(super) fn json(&self, folder: &Path) -> Value {
        let variants: Vec<Value> = self.0.iter().map(|line| line.json(folder)).collect();
        json!({ "schema": 1, "variants": variants, "exit_code": self.exit_code() })
    }
}

impl Line<'_> {
    fn count(&self, outcome: RunOutcome) -> usize {
        self.runs.iter().filter(|(_, result)| result.outcome == outcome).count()
    }

    fn finding(&self) -> Finding {
        match (self.count(RunOutcome::Violation), self.count(RunOutcome::Valid)) {
            (0, 0) => Finding::NotRun,
            (0, _) => Finding::NotDetected,
            _ => Finding::Detected,
        }
    }

    fn text(&self) -> String {
        let share = format!("{} of {}", self.count(RunOutcome::Violation), self.runs.len());
        let median = self.median().map_or("-".to_owned(), |seconds| format!("{seconds:.1} s"));
        let remark = match (self.finding(), self.runs.last()) {
            (Finding::Detected, _) => self.checks().join(", "),
            (Finding::NotDetected, _) => "not detected".to_owned(),
            (Finding::NotRun, Some((_, result))) => format!("not decided: {}", result.reason),
            (Finding::NotRun, None) => "not run".to_owned(),
        };
        format!("{share:<9} {median:<9} {remark}")
    }

    /// The kinds of anomalies that were found, the most frequent first.
    fn checks(&self) -> Vec<&str> {
        let all = || self.runs.iter().filter_map(|(_, result)| detected_by(result));
        let rank =
            |kind| (Reverse(all().filter(|one| *one == kind).count()), all().position(|one| one == kind));
        let mut kinds: Vec<&str> = all().collect();
        kinds.sort_by_cached_key(|kind| rank(*kind));
        kinds.dedup();
        kinds
    }

    /// The median time to the anomaly, over the runs that have one.
    fn median(&self) -> Option<f64> {
        super::median(self.runs.iter().filter_map(|(_, result)| detected_by(result).and(result.detected_s)))
    }

    fn json(&self, folder: &Path) -> Value {
        let runs = self.runs.iter().map(|(planned, result)| {
            json!({
                "seed": planned.seed,
                "workload": planned.cell.workload,
                "nemesis": planned.cell.nemesis,
                "outcome": result.outcome,
                "reason": result.reason,
                "detected_by": detected_by(result),
                "seconds": detected_by(result).and(result.detected_s),
                "report": result.directory.as_ref().map(|dir| RunPaths::new(folder.join(dir)).report()),
            })
        });
        json!({
            "mutant": self.variant.mutant,
            "title": self.variant.title,
            "is_safe": self.variant.is_safe,
            "finding": self.finding(),
            "checks": self.checks(),
            "median_seconds": self.median(),
            "runs": Value::from_iter(runs),
            "runs_left_out": self.left_out,
        })
    }
}

/// The kind of the violation that a run has found.
fn detected_by(result: &RunResult) -> Option<&str> {
    (result.outcome == RunOutcome::Violation).then(|| result.kind.as_deref().unwrap_or("violation"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::compare::tests::row;

    /// The table of the server and a mutant. A run is `valid`, `broken`, `left-out`, or an anomaly and its time: `lost@9`.
    fn table(of_server: &str, of_mutant: &str) -> Value {
        let mut rows = Vec::new();
        for (number, runs) in [(1, of_server), (2, of_mutant)] {
            for run in runs.split(' ') {
                let (kind, seconds) = run.split_once('@').unzip();
                let mut row = row("set", 1.0, kind);
                row.planned.run = number;
                row.result = row.result.filter(|_| run != "left-out").map(|result| RunResult {
                    outcome: if run == "broken" { RunOutcome::Infrastructure } else { result.outcome },
                    detected_s: seconds.map(|seconds| seconds.parse().unwrap()),
                    ..result
                });
                rows.push(row);
            }
        }
        let variants =
            [None, Some("C1")].map(|mutant| Variant { mutant, title: "", is_safe: mutant.is_none() });
        Table::of(&variants, &rows).json(Path::new(""))
    }

    #[test]
    fn mutant_is_detected_by_one_of_its_seeds_and_a_safe_variant_by_none() {
        assert_eq!(table("valid", "valid")["exit_code"], exit::VIOLATION);
        assert_eq!(table("valid", "valid stale@9")["exit_code"], exit::VALID);
        assert_eq!(table("valid lost@3", "stale@9")["exit_code"], exit::VIOLATION);
    }

    #[test]
    fn undecided_variant_is_neither_detected_nor_missed() {
        for table in ["left-out", "left-out broken"].map(|runs| table("valid", runs)) {
            assert_eq!(table["exit_code"], exit::UNKNOWN);
            assert_eq!(table["variants"][1]["finding"], "not-run");
            assert_eq!(table["variants"][1]["runs_left_out"], 1);
        }
    }

    #[test]
    fn median_covers_runs_with_anomalies_and_checks_are_sorted_by_frequency() {
        let mutant = &table("valid", "lost@9 stale@2 stale@5 valid")["variants"][1];
        assert_eq!((&mutant["median_seconds"], &mutant["checks"]), (&json!(5.0), &json!(["stale", "lost"])));
        assert_eq!(table("valid", "lost@9 stale@2")["variants"][1]["median_seconds"], 5.5);
    }
}
