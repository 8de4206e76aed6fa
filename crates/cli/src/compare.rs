//! `shakedown compare`: what has changed between two campaigns, or between runs.
//!
//! It shows the differences that a release check would repeat, and the measurements. All its rules and statistics are those of the
//! crate `campaign`.

mod measures;
mod unlike;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use ::campaign::{
    Gone, Past, PlanHeader, PlannedRun, Row, Status, Summary, UNEXPECTED_PASS, Worsening, by_cell,
};
use harness::campaign;
use harness::exit::{self, usage};
use internal::text::count;
use serde::Serialize;

use self::measures::{Difference, MEASURES, Measure};

/// A busier machine slows all runs of one side, so no interval shows that.
const DRIFT: &str = "The two sides ran at different times. If the machine was busier in one, that looks like a change of the build. \
                     `campaign --baseline` lets the builds take turns.";
/// The limit for the number of new failures.
const NEW_FAILURES: &str = "new-failures";

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The earlier campaign or run: its directory, or `summary.json`; or a store of runs
    before: PathBuf,
    /// The later one
    after: PathBuf,
    /// Exit with 1 if something is worse by more than this: `throughput`, `latency`, `latency-p99`, `without-service`, `recovery`
    /// or `unserved` with a percentage, such as `latency=10%`; or `new-failures=0`. Can be repeated
    #[arg(long, value_name = "NAME=MOST")]
    limit: Vec<Limit>,
    /// Print a JSON document
    #[arg(long)]
    json: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let comparison = Comparison::of(&side(&args.before)?, &side(&args.after)?, &args.limit);
    if args.json {
        println!("{}", serde_json::to_string_pretty(&comparison)?);
    } else {
        print(&comparison);
    }
    Ok(comparison.exit_code)
}

/// The runs of a campaign, a run directory, or a store.
fn side(path: &Path) -> anyhow::Result<Side> {
    let of_campaign =
        |summary: Summary| Side { commit: summary.plan.commit().to_owned(), runs: summary.runs };
    if path.is_file() || path.join("summary.json").exists() {
        return campaign::read_summary(path).map(of_campaign);
    }
    let directories = campaign::with_shards(&[path.to_owned()]);
    if directories[0].join("plan.jsonl").exists() {
        return campaign::merged_summary(&directories).map(of_campaign);
    }
    let runs = campaign::stored_runs(path);
    if runs.is_empty() {
        return Err(usage(format!("{} is neither a campaign nor a run, and has no runs", path.display())));
    }
    Ok(Side { commit: String::new(), runs })
}

fn print(comparison: &Comparison) {
    for failure in &comparison.new_failures {
        println!("{:>12} {failure}", "new failure");
    }
    for Worsening { cell, symptom, before, after, is_new_failure } in &comparison.worse {
        let label = if *is_new_failure { "new failure" } else { "worse" };
        let text = format!("{cell}: {} ({after} after, {before} before)", symptom.words());
        println!("{label:>12} {}", reports::printable(&text));
    }
    for failure in &comparison.gone_failures {
        let known = comparison.gone.iter().find(|gone| gone.failure == *failure);
        let why = known.map_or_else(String::new, |gone| format!(" ({}; {})", gone.state, gone.reason));
        println!("{:>12} {failure}{why}", "gone");
    }
    for failure in &comparison.untested_failures {
        println!("{:>12} {failure} (the later one has not decided this combination)", "not tested");
    }

    let failures = [&comparison.new_failures, &comparison.gone_failures, &comparison.untested_failures];
    if !comparison.is_decided {
        println!("{:>12} unknown, because no run of the later one was decided", "failures:");
    } else if failures.iter().all(|failures| failures.is_empty()) && comparison.worse.is_empty() {
        let words = match comparison.unshared_cells {
            0 => "the same in both".to_owned(),
            cells => format!("none is new, but only one side has decided {}", count(cells, "combination")),
        };
        println!("{:>12} {words}", "failures:");
    }
    for difference in &comparison.unlike {
        println!("{:>12} {}", "differs:", reports::printable(difference));
    }
    if comparison.differences.is_empty() {
        comparison.notes.iter().for_each(|note| println!("{note}"));
        return;
    }

    println!("\n{:<16} {:>10} {:>10} {:>8} {:>6}", "measurement", "before", "after", "change", "pairs");
    comparison.differences.iter().for_each(print_difference);

    if comparison.differences.iter().any(|difference| difference.measurement.starts_with("latency")) {
        println!(
            "\nLatency is response time outside of faults. An operation that was not served counts as a timeout."
        );
    }
    comparison.notes.iter().for_each(|note| println!("{note}"));
    println!("{DRIFT}");
}

fn print_difference(difference: &Difference) {
    let Difference { measurement, unit, before, after, change, ratios, remark, .. } = difference;
    let [before, after] = [before, after].map(|value| format!("{value:.1}{unit}"));
    println!(
        "{measurement:<16} {before:>10} {after:>10} {:>+7.1}% {:>6}  {remark}",
        change * 100.0,
        ratios.pairs
    );
}

/// How much worse a measurement may become, or how many failures may be new.
#[derive(Debug, Clone, PartialEq)]
struct Limit {
    name: &'static str,
    /// A share (0.1 for 10 %), or a number of failures.
    most: f64,
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known: Vec<&'static str> =
            MEASURES.iter().map(|measure| measure.name).chain([NEW_FAILURES]).collect();
        let example = || format!("`{text}` is not a limit; write latency=10% or {NEW_FAILURES}=0");
        let (name, value) = text.split_once('=').ok_or_else(example)?;
        let found = known.iter().find(|known| **known == name);
        let name = *found.ok_or_else(|| harness::unknown_name("measurement", name, &known, None))?;
        let (digits, unit) = match value.strip_suffix('%') {
            Some(digits) if name != NEW_FAILURES => (digits, 0.01),
            None if name == NEW_FAILURES => (value, 1.0),
            _ => return Err(example()),
        };
        let most = digits.trim().parse::<f64>().ok().filter(|most| *most >= 0.0 && most.is_finite());
        Ok(Self { name, most: most.ok_or_else(example)? * unit })
    }
}

#[derive(Debug, Clone)]
struct Side {
    /// The tested commit; empty if it is not known.
    commit: String,
    runs: Vec<Row>,
}

/// What became of a failure that is gone.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct GoneFailure {
    failure: String,
    /// `fixed`, `flaky` or `not seen this time`.
    state: &'static str,
    reason: String,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Comparison {
    schema: u32,
    /// Cells with the kind of their anomaly.
    new_failures: Vec<String>,
    gone_failures: Vec<String>,
    /// Why the latter are gone, as far as it is known.
    gone: Vec<GoneFailure>,
    /// Failures of the earlier side in cells that the later one has not decided.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    untested_failures: Vec<String>,
    /// Larger and new symptoms, requirements, failed requests and forced stops, apart from `new_failures`.
    worse: Vec<Worsening>,
    /// How many cells only one side has decided.
    unshared_cells: usize,
    /// Options and machines that differ. With any, a measurement says nothing about the build.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unlike: Vec<String>,
    differences: Vec<Difference>,
    /// What the measurements include or lack.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    exit_code: u8,
    /// Whether a run of the later side passed or failed.
    #[serde(skip)]
    is_decided: bool,
}

impl Comparison {
    fn of(before: &Side, after: &Side, limits: &[Limit]) -> Self {
        let gone = gone(before, after);
        let (before, after) = (&before.runs[..], &after.runs[..]);
        let tested = decided_cells(after);
        let is_tested = |cell: &str| tested.contains(cell);
        let (old, new) = (failures(before), failures(after));
        let named = |(cell, kind): &(&str, &str)| format!("{cell}: {kind}");

        let mut worse = Worsening::between(before, after);
        worse.retain(|one| !one.is_new_failure || old.contains(&(&one.cell, &one.symptom.kind)));

        let mut comparison = Self {
            schema: 2,
            new_failures: new.difference(&old).map(named).collect(),
            gone_failures: old.difference(&new).filter(|(cell, _)| is_tested(cell)).map(named).collect(),
            gone,
            worse,
            untested_failures: old.iter().filter(|(cell, _)| !is_tested(cell)).map(named).collect(),
            unshared_cells: decided_cells(before).symmetric_difference(&tested).count(),
            unlike: unlike::between(before, after),
            differences: MEASURES.iter().filter_map(|measure| measure.difference(before, after)).collect(),
            notes: Vec::new(),
            exit_code: exit::VALID,
            is_decided: !tested.is_empty(),
        };
        comparison.notes.extend(one_sided(before, after, &comparison.differences));
        if !comparison.unlike.is_empty() {
            let called =
                comparison.differences.iter_mut().filter(|one| ["worse", "better"].contains(&&*one.remark));
            called.for_each(|difference| "not comparable".clone_into(&mut difference.remark));
        }
        for limit in limits {
            comparison.exit_code = exit::most_severe(&[comparison.judge(limit), comparison.exit_code]);
        }
        comparison
    }

    /// Whether a limit is kept. A difference that may be noise decides nothing, and nor does one between unlike tests.
    fn judge(&mut self, limit: &Limit) -> u8 {
        if limit.name == NEW_FAILURES {
            let of_old_kinds = self.worse.iter().filter(|one| one.is_new_failure).count();
            let is_kept = (self.new_failures.len() + of_old_kinds) as f64 <= limit.most;
            let code = if is_kept { exit::VALID } else { exit::VIOLATION };
            return if self.is_decided { code } else { exit::UNKNOWN };
        }
        let found = self.differences.iter_mut().find(|difference| difference.measurement == limit.name);
        let Some(difference) = found.filter(|_| self.unlike.is_empty()) else { return exit::UNKNOWN };

        let Difference { ratios, remark, .. } = difference;
        if ratios.ratio.is_some_and(|ratio| ratio > 1.0 + limit.most) {
            *remark += &format!("; past the limit of {:.0} %", limit.most * 100.0);
            return if ratios.exceeds(limit.most * 100.0, ratios.interval) {
                exit::VIOLATION
            } else {
                exit::UNKNOWN
            };
        }
        if difference.is_partial {
            *remark += "; the limit is not decided, because a combination has no such figure any more";
            return exit::UNKNOWN;
        }
        exit::VALID
    }
}

/// A note on the measurements that are missing from the table, although one side has them.
fn one_sided(before: &[Row], after: &[Row], differences: &[Difference]) -> Option<String> {
    let is_listed = |measure: &Measure| differences.iter().any(|one| one.measurement == measure.name);
    let missing = MEASURES.iter().filter(|one| one.is_in(before) != one.is_in(after) && !is_listed(one));

    let names = Vec::from_iter(missing.map(|measure| measure.name)).join(", ");
    (!names.is_empty()).then(|| format!("Not compared, because only one side has the figure: {names}."))
}

fn decided_cells(runs: &[Row]) -> BTreeSet<&str> {
    runs.iter().filter(|row| row.status.is_decided()).map(|row| row.planned.cell.name.as_str()).collect()
}

/// The failures that are gone, with the evidence.
fn gone(before: &Side, after: &Side) -> Vec<GoneFailure> {
    let cells = [before, after].map(|side| (side, by_cell(&side.runs)));
    let still = failures(&after.runs);

    let mut gone = Vec::new();
    for (cell, kind) in failures(&before.runs).difference(&still) {
        let mut plan = PlanHeader::default();
        for (side, cells) in &cells {
            let rows = cells.get(cell).into_iter().flatten().zip(1..);
            // Runs outside a campaign all have the same number.
            let numbered = |(row, run): (&&Row, u32)| Row {
                planned: PlannedRun { run, ..row.planned.clone() },
                ..(*row).clone()
            };
            plan.about.insert("commit".to_owned(), side.commit.clone());
            plan.past = Past::after(&plan, &Vec::from_iter(rows.map(numbered)));
        }

        if let Some(bug) = plan.past.parts().find(|part| part.has_kind(kind))
            && let Some(state @ (Gone::Fixed | Gone::Flaky | Gone::NotSeen)) = bug.state
        {
            gone.push(GoneFailure {
                failure: format!("{cell}: {kind}"),
                state: state.name(),
                reason: bug.remark.clone(),
            });
        }
    }
    gone
}

/// Cells with the kinds of their anomalies, and those whose expected violation did not appear.
fn failures(runs: &[Row]) -> BTreeSet<(&str, &str)> {
    let mut failures = BTreeSet::new();
    for row in runs.iter().filter(|row| matches!(row.status, Status::Failed | Status::Known)) {
        let kinds = row.result.iter().flat_map(|result| &result.kinds).map(String::as_str);
        let missed = kinds.clone().next().is_none().then_some(UNEXPECTED_PASS);
        failures.extend(kinds.chain(missed).map(|kind| (row.planned.cell.name.as_str(), kind)));
    }
    failures
}

#[cfg(test)]
pub(super) mod tests {
    use ::campaign::{Cell, Figures, IncidentSummary, RunResult, Share, Symptom};
    use checker::RunOutcome;
    use expect_test::expect;
    use harness::campaign::CampaignPlan;
    use harness::campaign::PlannedCell;

    use super::*;

    /// A run of a workload, with an anomaly of this kind or without any.
    pub(crate) fn row(workload: &str, ok_per_s: f64, kind: Option<&str>) -> Row {
        let (cell, _) = PlannedCell::of(None, harness::plan::Arguments::of_faults(["kill"])).unwrap();
        let mut planned = CampaignPlan::of_runs("nightly", &[(cell, 1)]).runs.remove(0);
        (planned.cell, planned.arguments) = (Cell::new("etcd", workload, Vec::new(), 3), Vec::new());
        let result = RunResult {
            missing_faults: Vec::new(),
            outcome: if kind.is_some() { RunOutcome::Violation } else { RunOutcome::Valid },
            code: u8::from(kind.is_some()),
            kind: kind.map(str::to_owned),
            kinds: kind.into_iter().map(str::to_owned).collect(),
            figures: Figures { ok_per_s: Some(ok_per_s), ..Figures::default() },
            ..campaign::broken_result("".as_ref(), &planned, std::time::Duration::ZERO, "")
        };
        Row::new(&PlanHeader::default(), planned, Some(result))
    }

    fn side(runs: Vec<Row>) -> Side {
        Side { commit: String::new(), runs }
    }

    fn rows(rates: &[f64]) -> Side {
        side(rates.iter().map(|rate| row("set", *rate, None)).collect())
    }

    fn limits(text: &str) -> Vec<Limit> {
        vec![text.parse().unwrap()]
    }

    #[test]
    fn clear_difference_past_the_limit_is_a_violation() {
        let (before, after) = (rows(&[100.0, 101.0, 99.0].repeat(2)), rows(&[80.0, 81.0, 79.0].repeat(2)));
        let found = Comparison::of(&before, &after, &limits("throughput=10%"));
        let throughput = &found.differences[0];
        assert!((throughput.change + 0.2).abs() < 0.01, "{throughput:?}");
        assert!(throughput.remark.starts_with("worse"), "{throughput:?}");
        assert_eq!(found.exit_code, 1);
        assert_eq!(Comparison::of(&before, &after, &limits("throughput=30%")).exit_code, 0);
        assert_eq!(Comparison::of(&after, &before, &limits("throughput=10%")).exit_code, 0);
    }

    #[test]
    fn other_options_or_machines_are_named_and_decide_nothing() {
        let with = |rates: &[f64], option: &str, machine: &str| {
            let mut side = rows(rates);
            for (seed, row) in side.runs.iter_mut().enumerate() {
                row.planned.arguments =
                    vec!["etcd".to_owned(), option.to_owned(), format!("--seed={seed}{machine}")];
                row.result.as_mut().unwrap().machine = machine.to_owned();
            }
            side
        };
        let before = with(&[100.0, 101.0, 99.0].repeat(2), "--rate=100", "2 × Xeon");
        let compared = |option, machine| {
            let found = Comparison::of(
                &before,
                &with(&[50.0, 51.0, 49.0].repeat(2), option, machine),
                &limits("throughput=10%"),
            );
            format!("{} {:?} {}", found.exit_code, found.unlike, found.differences[0].remark)
        };

        expect![[r#"3 ["options: --rate=100 before, --rate=50 after"] not comparable"#]]
            .assert_eq(&compared("--rate=50", "2 × Xeon"));
        expect![[r#"3 ["machine: 2 × Xeon before, 1 × Xeon after"] not comparable"#]]
            .assert_eq(&compared("--rate=100", "1 × Xeon"));
        expect!["1 [] worse; past the limit of 10 %"].assert_eq(&compared("--rate=100", ""));
    }

    fn measured(figures: Figures) -> Side {
        let mut row = row("set", 1.0, None);
        row.result.as_mut().unwrap().figures = figures;
        side(vec![row; 6])
    }

    #[test]
    fn slow_requests_that_now_fail_are_no_better_latency() {
        let run = |ok, all| {
            measured(Figures { response_p99_ms: Some(ok), all_p99_ms: Some(all), ..Figures::default() })
        };
        let found = Comparison::of(&run(300.0, 300.0), &run(2.0, 1000.0), &limits("latency-p99=10%"));
        assert_eq!(found.exit_code, 1);
    }

    #[test]
    fn differences_are_those_of_a_release_check() {
        let with = |lost: u64, crash: &str, refused: u64, forced_stops: u64| {
            let mut row = row("set", 1.0, Some("lost"));
            let result = row.result.as_mut().unwrap();
            let extent =
                Some(checker::Extent { affected: lost, total: 1000, unit: checker::ExtentUnit::Writes });
            let crash = Symptom { name: crash.to_owned(), ..Symptom::of_kind("crash") };

            result.kinds.push("crash".into());
            result.anomalies = vec![
                IncidentSummary { symptom: Symptom::of_kind("lost"), extent, ..Default::default() },
                IncidentSummary { symptom: crash, ..Default::default() },
            ];
            result.figures.failed_requests =
                Some([("add".into(), Share { affected: refused, total: 900 })].into());
            result.figures.forced_stops = Some(forced_stops);
            side(vec![row])
        };
        let compared = |after: Side| {
            let found = Comparison::of(&with(2, "no lock", 5, 0), &after, &limits("new-failures=0"));
            (
                found.exit_code,
                Vec::from_iter(found.worse.iter().map(|one| one.symptom.kind.clone())).join(" "),
            )
        };

        assert_eq!(compared(with(9, "no lock", 8, 0)), (0, String::new()));
        assert_eq!(compared(with(900, "no lock", 300, 1)), (0, "lost failed-requests forced-stops".into()));
        assert_eq!(compared(with(2, "wrong checksum", 5, 0)), (1, "crash".into()));
    }

    #[test]
    fn figure_that_one_side_lacks_decides_no_limit() {
        let with = |unserved_ms| measured(Figures { unserved_ms, ..Figures::default() });
        let compared = |before, after| {
            let found = Comparison::of(&with(before), &with(after), &limits("without-service=10%"));
            format!("{} {:?}", found.exit_code, found.notes)
        };

        expect!["1 []"].assert_eq(&compared(Some(50.0), Some(2000.0)));
        expect![[r#"3 ["Not compared, because only one side has the figure: without-service."]"#]]
            .assert_eq(&compared(None, Some(2000.0)));
        assert_eq!(compared(Some(50.0), None), compared(None, Some(2000.0)));
    }

    #[test]
    fn difference_below_the_noise_decides_nothing() {
        let (before, after) = (rows(&[100.0; 6]), rows(&[70.0, 70.0, 120.0].repeat(2)));
        let found = Comparison::of(&before, &after, &limits("throughput=10%"));
        expect!["no clear difference; past the limit of 10 %"].assert_eq(&found.differences[0].remark);
        assert_eq!(found.exit_code, 3);
        let single = Comparison::of(&rows(&[100.0]), &rows(&[50.0]), &limits("throughput=10%"));
        assert_eq!((single.differences[0].ratios.interval, single.exit_code), (None, 3));
    }

    #[test]
    fn failure_is_gone_only_if_its_cell_was_tested() {
        let before = side(vec![row("set", 1.0, Some("lost")), row("bank", 1.0, Some("wrong-total"))]);
        let after = side(vec![row("set", 1.0, None), row("register", 1.0, Some("stale"))]);
        let found = Comparison::of(&before, &after, &limits("new-failures=0"));
        assert_eq!(found.new_failures, ["etcd/register/none/3: stale"]);
        assert_eq!(found.gone_failures, ["etcd/set/none/3: lost"]);
        assert_eq!(found.untested_failures, ["etcd/bank/none/3: wrong-total"]);
        assert_eq!(found.unshared_cells, 2);
        assert_eq!(found.gone[0].state, "not seen this time");
        expect![
            "before: 1 of 1 run; the builds cannot be compared: it is not known which builds were tested"
        ]
        .assert_eq(&found.gone[0].reason);
        assert_eq!(found.exit_code, 1);
        assert_eq!(Comparison::of(&before, &after, &limits("new-failures=1")).exit_code, 0);
        let missed = side(vec![Row { status: Status::Failed, ..row("set", 1.0, None) }]);
        assert_eq!(Comparison::of(&after, &missed, &[]).new_failures, ["etcd/set/none/3: unexpected pass"]);
    }
}
