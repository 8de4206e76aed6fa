//! `shakedown selftest`: tests the suite itself. Deliberately faulty variants of the Raft server (mutants) go through ordinary
//! runs, and each must be detected; the unmodified server, and variants that are equally safe, must pass.
//!
//! Every seed selects another workload and other faults, the same for all variants: no run is tailored to a mutant. Seeds are the
//! outer loop, so that a time limit leaves all variants with the same number of runs.
//!
//! The runs are a campaign in the store of the user. Their results are a table, JSON, and an exit code.

mod score;

use std::cmp::Reverse;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::campaign::{PlannedRun, Row, RunResult};
use anyhow::bail;
use checker::{Expect, RunOutcome};
use harness::campaign::{self, CampaignPlan, Directory, PlannedCell, Settings};
use harness::exit::{self, usage};
use harness::plan::{Arguments, parse_nemeses, separated};
use harness::{duration, server};
use history::RunPaths;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use self::score::Effort;

#[derive(Debug, clap::Parser)]
pub(super) struct Args {
    /// The planted bugs, separated by commas [default: all]
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    only: Vec<String>,
    /// The number of seeds per planted bug, starting at --seed
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1000))]
    seeds: u64,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The load time of each run, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Start no run that would end after this time, such as 20m or 2h. The table shows how many runs were left out [default: 1h; with --score, none]
    #[arg(long, value_parser = duration)]
    time_limit: Option<Duration>,
    /// The workload of all runs [default: depends on the seed]
    #[arg(long, value_parser = |name: &str| harness::named_workload(name).map(|workload| workload.name()))]
    workload: Option<&'static str>,
    /// The faults of all runs, separated by commas [default: depend on the seed]
    #[arg(long = "faults", value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<String>,
    /// Measure the detection rate instead: add the runs that are missing to this file, and keep those that it has
    #[arg(long, value_name = "FILE")]
    score: Option<PathBuf>,
    /// With --score: what a user spends on a test
    #[arg(long, requires = "score", value_delimiter = ',', default_values = ["default", "mix", "directed"])]
    effort: Vec<Effort>,
    /// With --score: also measure the settings of this description that expect a violation. --only can name them, or all bugs of a server
    #[arg(long, requires = "score", value_name = "FILE")]
    description: Option<PathBuf>,
    /// With --score: how many runs at a time each exploration makes [default: as for `campaign`, and one exploration at a time]
    #[arg(long, requires = "score", value_name = "N", value_parser = crate::limits::jobs())]
    explore_jobs: Option<NonZeroUsize>,
    /// How many runs at a time [default: 1; with --score, twice the number of CPUs]
    #[arg(long, value_parser = crate::limits::jobs())]
    jobs: Option<NonZeroUsize>,
    /// With --score: write the results to this Markdown page
    #[arg(long, requires = "score", value_name = "FILE")]
    page: Option<PathBuf>,
    /// Print a JSON document
    #[arg(long)]
    json: bool,
    /// The directory for run directories
    #[arg(long, default_value = "store", value_name = "STORE")]
    out: PathBuf,
}

impl Args {
    fn seeds(&self) -> Range<u64> {
        self.seed..self.seed.saturating_add(self.seeds)
    }
}

/// The default of `--time-limit`.
const TIME_LIMIT: Duration = Duration::from_secs(3600);
/// An option for every second seed.
const MANY_SNAPSHOTS: &str = "--snapshot-entries=100";
/// The workload and the faults of consecutive seeds.
const MIXES: [(&str, &str); 6] = [
    ("register", "kill,pause,partition"),
    ("set", "kill,pause,partition"),
    ("register", "message,transfer,membership,clock"),
    ("set", "power,partition"),
    ("list-append", "kill,pause,partition"),
    ("exactly-once", "kill,transfer"),
];

/// The server, or one of its mutants.
#[derive(Debug, Clone, Copy)]
struct Variant {
    mutant: Option<&'static str>,
    title: &'static str,
    /// Whether it must pass.
    is_safe: bool,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    if let Some(file) = &args.score {
        return score::measure(&args, file, &all_variants());
    }

    let variants = select(&args).map_err(usage)?;
    if variants.len() == 1 {
        println!("{:>12} no mutant was selected", "nothing:");
        return Ok(exit::NOTHING_SELECTED);
    }
    let runs = args.seeds().flat_map(|seed| variants.iter().map(move |variant| (variant, seed)));
    let cells = runs.map(|(variant, seed)| Ok((cell(&args, variant, seed)?, seed)));
    let plan = CampaignPlan::of_runs("selftest", &cells.collect::<anyhow::Result<Vec<_>>>()?);
    let folder = args.out.join(Timestamp::now().strftime("selftest-%Y%m%dT%H%M%S%.3fZ").to_string());
    let jobs = campaign::Jobs(args.jobs.or(Some(NonZeroUsize::MIN)));
    let budget = args.time_limit.or(Some(TIME_LIMIT));
    let directory = Directory::open(&folder, plan, false)?;
    let ended = campaign::run(&directory, Settings { jobs, budget, shard: None });
    // The results so far took long, so they are printed even after an error.
    let summary = campaign::merged_summary(std::slice::from_ref(&folder))?;
    let table = Table::of(&variants, &summary.runs);
    if args.json {
        println!("{:#}", table.json(&folder));
    } else {
        table.print();
        println!("{:>12} {}", "report:", folder.join("index.html").display());
    }
    campaign::write_summary(&summary, std::slice::from_ref(&folder), &folder)?;
    Ok(if ended? { exit::INTERRUPTED } else { table.exit_code() })
}

/// The unmodified server and the selected mutants.
fn select(args: &Args) -> anyhow::Result<Vec<Variant>> {
    let known: Vec<&str> = server::contained().mutants.iter().map(|(id, _)| *id).collect();
    if let Some(unknown) = args.only.iter().find(|id| !known.contains(&id.as_str())) {
        bail!("--only {unknown}: known are {}", known.join(", "));
    }
    parse_nemeses(&separated(&args.nemesis))?;
    let is_chosen = |id: &str| args.only.is_empty() || args.only.iter().any(|only| only == id);
    Ok(all_variants().into_iter().filter(|variant| variant.mutant.is_none_or(is_chosen)).collect())
}

/// The unmodified server and all mutants.
fn all_variants() -> Vec<Variant> {
    let server = server::contained();
    let variant = |&(id, title)| Variant { mutant: Some(id), title, is_safe: server.controls.contains(&id) };
    let unmodified = Variant { mutant: None, title: "the unmodified server", is_safe: true };
    std::iter::once(unmodified).chain(server.mutants.iter().map(variant)).collect()
}

fn cell(args: &Args, variant: &Variant, seed: u64) -> anyhow::Result<PlannedCell> {
    // The first one is that of seed 1, the default. It depends on nothing else, so that a single seed repeats a run of a series.
    let mix = (seed % MIXES.len() as u64) as usize + MIXES.len() - 1;
    let (workload, faults) = MIXES[mix % MIXES.len()];
    let workload = args.workload.unwrap_or(workload);
    let faults = if args.nemesis.is_empty() { faults.to_owned() } else { args.nemesis.join(",") };
    let expect = if variant.is_safe { Expect::Valid } else { Expect::Violation(None) };

    let mut run = Arguments {
        target: Some("raft".to_owned()),
        workload: Some(workload.to_owned()),
        time_limit: Some(format!("{}s", args.seconds).parse().map_err(usage)?),
        // All variants have the same time.
        extend: Some("0".parse().map_err(usage)?),
        expect: Some(expect.into()),
        ..Arguments::of_faults(faults.split(','))
    };
    run.options.mutant = variant.mutant.map(str::to_owned);
    run.options.node_args.extend((mix % 2 == 1).then(|| MANY_SNAPSHOTS.to_owned()));
    Ok(PlannedCell::of(variant.mutant, run)?.0)
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    Some(values.get(values.len() / 2)?.midpoint(values[(values.len() - 1) / 2]))
}

struct Line<'a> {
    variant: Variant,
    runs: Vec<(&'a PlannedRun, &'a RunResult)>,
    /// The runs that were left out at the time limit.
    left_out: usize,
}

struct Table<'a>(Vec<Line<'a>>);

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
    fn of(variants: &[Variant], rows: &'a [Row]) -> Self {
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
    fn exit_code(&self) -> u8 {
        let is_wrong = self.count(true, Finding::Detected) + self.count(false, Finding::NotDetected) > 0;
        let is_open = self.count(true, Finding::NotRun) + self.count(false, Finding::NotRun) > 0;
        match (is_wrong, is_open) {
            (true, _) => exit::VIOLATION,
            (false, true) => exit::UNKNOWN,
            (false, false) => exit::VALID,
        }
    }

    fn print(&self) {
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
    fn json(&self, folder: &Path) -> Value {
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
        median(self.runs.iter().filter_map(|(_, result)| detected_by(result).and(result.detected_s)))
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
    use clap::Parser;

    use super::*;
    use crate::compare::tests::row;

    #[test]
    fn seed_alone_repeats_a_run_of_a_series() {
        let variant = Variant { mutant: None, title: "", is_safe: true };
        let args = |first: &str| Args::parse_from(["selftest", "--seeds", "9", "--seed", first]);
        let planned = |first: &str, seed| cell(&args(first), &variant, seed).unwrap();
        let mixes: Vec<String> = (1..=6).map(|seed| planned("1", seed).cell.workload).collect();
        assert_eq!(mixes, MIXES.iter().map(|(workload, _)| *workload).collect::<Vec<_>>());
        for seed in 1..=9 {
            assert_eq!(planned(&seed.to_string(), seed), planned("1", seed), "seed {seed}");
        }
        assert_eq!(planned("0", 0).cell.workload, MIXES[5].0);
    }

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
