//! The results of the runs: a table, JSON, and an exit code.

use std::path::{Path, PathBuf};

use checker::RunOutcome;
use history::RunPaths;
use reports::campaign::Row;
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

/// One run.
#[derive(Debug, Serialize)]
struct Run {
    seed: u64,
    workload: String,
    nemesis: Vec<String>,
    outcome: RunOutcome,
    reason: String,
    detected_by: Option<String>,
    /// The time from the start of the load to the anomaly.
    seconds: Option<f64>,
    /// Missing if the run left no directory.
    report: Option<PathBuf>,
}

/// All runs of all variants.
#[derive(Debug)]
pub(super) struct Table {
    variants: Vec<Variant>,
    runs: Vec<Vec<Run>>,
    /// The runs that were left out at the time limit.
    left_out: Vec<usize>,
}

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

impl Table {
    fn new(variants: Vec<Variant>) -> Self {
        let runs = variants.iter().map(|_| Vec::new()).collect();
        let left_out = vec![0; variants.len()];
        Self { variants, runs, left_out }
    }

    /// The table of the campaign in a folder, whose runs take the variants in turn.
    pub(super) fn of(variants: Vec<Variant>, rows: &[Row], folder: &Path) -> Self {
        let mut table = Self::new(variants);
        for Row { planned, result, .. } in rows {
            let variant = (planned.run as usize - 1) % table.variants.len();
            let Some(result) = result else {
                table.left_out[variant] += 1;
                continue;
            };
            let violates = result.outcome == RunOutcome::Violation;
            table.runs[variant].push(Run {
                seed: planned.seed,
                workload: planned.cell.workload.clone(),
                nemesis: planned.cell.nemesis.clone(),
                outcome: result.outcome,
                reason: result.reason.clone(),
                detected_by: violates.then(|| result.kind.as_deref().unwrap_or("violation").to_owned()),
                seconds: result.detected_s.filter(|_| violates),
                report: result.directory.as_ref().map(|dir| RunPaths::new(folder.join(dir)).report()),
            });
        }
        table
    }

    fn finding(&self, variant: usize) -> Finding {
        let runs = &self.runs[variant];
        if runs.iter().any(|run| run.detected_by.is_some()) {
            return Finding::Detected;
        }
        let decided = |run: &Run| matches!(run.outcome, RunOutcome::Valid | RunOutcome::Violation);
        if runs.iter().any(decided) { Finding::NotDetected } else { Finding::NotRun }
    }

    /// The number of safe variants, or of mutants, with such a result.
    fn count(&self, is_safe: bool, wanted: Finding) -> usize {
        let is = |&v: &usize| self.variants[v].is_safe == is_safe && self.finding(v) == wanted;
        (0..self.variants.len()).filter(is).count()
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
        let width = self.variants.iter().map(|variant| variant.title.len()).max().unwrap_or_default();
        println!("{:<7} {:<width$} {:<9} {:<9} by", "mutant", "defect", "detected", "median");
        for (position, variant) in self.variants.iter().enumerate() {
            let id = variant.mutant.unwrap_or("-");
            println!("{id:<7} {:<width$} {}", variant.title, self.row(position));
        }
        let (found, missed) = (self.count(false, Finding::Detected), self.count(false, Finding::NotDetected));
        let open = self.count(false, Finding::NotRun) + self.count(true, Finding::NotRun);
        let wrongly = self.count(true, Finding::Detected);
        println!(
            "{:>12} {found} mutants detected, {missed} not; {wrongly} safe variants failed; {open} without a decided run; {} runs left out",
            "selftest:",
            self.left_out.iter().sum::<usize>()
        );
    }

    fn row(&self, variant: usize) -> String {
        let runs = &self.runs[variant];
        let detected = runs.iter().filter(|run| run.detected_by.is_some()).count();
        let share = format!("{detected} of {}", runs.len());
        let median = self.median(variant).map_or("-".to_owned(), |seconds| format!("{seconds:.1} s"));
        let remark = match self.finding(variant) {
            Finding::Detected => self.checks(variant).join(", "),
            Finding::NotDetected => "not detected".to_owned(),
            Finding::NotRun => match runs.last() {
                Some(run) => format!("not decided: {}", run.reason),
                None => "not run".to_owned(),
            },
        };
        format!("{share:<9} {median:<9} {remark}")
    }

    /// The kinds of anomalies that were found, the most frequent first.
    fn checks(&self, variant: usize) -> Vec<String> {
        let mut counts: Vec<(usize, &str)> = Vec::new();
        for kind in self.runs[variant].iter().filter_map(|run| run.detected_by.as_deref()) {
            match counts.iter_mut().find(|(_, known)| *known == kind) {
                Some((count, _)) => *count += 1,
                None => counts.push((1, kind)),
            }
        }
        counts.sort_by_key(|(count, _)| std::cmp::Reverse(*count));
        counts.into_iter().map(|(_, kind)| kind.to_owned()).collect()
    }

    /// The median time to the anomaly, over the runs that have one.
    fn median(&self, variant: usize) -> Option<f64> {
        let mut seconds: Vec<f64> = self.runs[variant].iter().filter_map(|run| run.seconds).collect();
        seconds.sort_by(f64::total_cmp);
        seconds.get(seconds.len() / 2).copied()
    }

    pub(super) fn json(&self) -> Value {
        let variants: Vec<Value> =
            (0..self.variants.len()).map(|variant| self.variant_json(variant)).collect();
        json!({ "schema": 1, "variants": variants, "exit_code": self.exit_code() })
    }

    fn variant_json(&self, variant: usize) -> Value {
        let Variant { mutant, title, is_safe } = self.variants[variant];
        json!({
            "mutant": mutant,
            "title": title,
            "is_safe": is_safe,
            "finding": self.finding(variant),
            "checks": self.checks(variant),
            "median_seconds": self.median(variant),
            "runs": self.runs[variant],
            "runs_left_out": self.left_out[variant],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variant(mutant: Option<&'static str>, is_safe: bool) -> Variant {
        Variant { mutant, title: "", is_safe }
    }

    fn run(outcome: RunOutcome, detected: Option<(&str, f64)>) -> Run {
        Run {
            seed: 1,
            workload: String::new(),
            nemesis: Vec::new(),
            outcome,
            reason: String::new(),
            detected_by: detected.map(|(kind, _)| kind.to_owned()),
            seconds: detected.map(|(_, seconds)| seconds),
            report: None,
        }
    }

    fn violation(kind: &str, seconds: f64) -> Run {
        run(RunOutcome::Violation, Some((kind, seconds)))
    }

    fn table() -> Table {
        let mut table = Table::new(vec![variant(None, true), variant(Some("C1"), false)]);
        table.runs[0].push(run(RunOutcome::Valid, None));
        table
    }

    #[test]
    fn mutant_is_detected_by_one_of_its_seeds() {
        let mut table = table();
        table.runs[1].push(run(RunOutcome::Valid, None));
        assert_eq!(table.exit_code(), exit::VIOLATION);
        table.runs[1].push(violation("stale", 9.0));
        assert_eq!(table.exit_code(), exit::VALID);
    }

    #[test]
    fn violation_by_a_safe_variant_is_a_failure() {
        let mut table = table();
        table.runs[1].push(violation("stale", 9.0));
        table.runs[0].push(violation("lost", 3.0));
        assert_eq!(table.exit_code(), exit::VIOLATION);
    }

    #[test]
    fn undecided_variant_is_neither_detected_nor_missed() {
        let mut table = table();
        table.left_out[1] = 1;
        assert_eq!(table.exit_code(), exit::UNKNOWN);
        table.runs[1].push(run(RunOutcome::Infrastructure, None));
        assert_eq!((table.exit_code(), table.finding(1)), (exit::UNKNOWN, Finding::NotRun));
        assert_eq!(table.json()["variants"][1]["runs_left_out"], 1);
    }

    #[test]
    fn median_covers_runs_with_anomalies_and_checks_are_sorted_by_frequency() {
        let mut table = table();
        for (kind, seconds) in [("lost", 9.0), ("stale", 2.0), ("stale", 5.0)] {
            table.runs[1].push(violation(kind, seconds));
        }
        table.runs[1].push(run(RunOutcome::Valid, None));
        assert_eq!((table.median(1), table.checks(1)), (Some(5.0), vec!["stale".into(), "lost".into()]));
    }
}
