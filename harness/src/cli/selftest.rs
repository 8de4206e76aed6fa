//! `shakedown selftest`: tests the suite itself. Deliberately faulty variants of the Raft server (mutants) go through ordinary
//! runs, and each must be detected; the unmodified server, and variants that are equally safe, must pass.
//!
//! Every seed selects another workload and other faults, the same for all variants: no run is tailored to a mutant. Seeds are the
//! outer loop, so that a time limit leaves all variants with the same number of runs.
//!
//! The runs are a campaign in the store of the user.

mod score;
mod table;

use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{bail, ensure};
use jiff::Timestamp;

use self::score::Effort;
use self::table::{Table, Variant};
use crate::campaign::cells::PlannedCell;
use crate::campaign::directory::Directory;
use crate::campaign::merge;
use crate::campaign::plan::CampaignPlan;
use crate::campaign::runner::{self, Settings};
use crate::exit::{self, usage};
use crate::plan::arguments::duration;
use crate::plan::{parse_nemeses, separated};
use crate::{server, spelling};

#[derive(Debug, clap::Parser)]
pub(super) struct Args {
    /// The mutants, separated by commas [default: all]
    #[arg(long, alias = "mutants", value_name = "IDS", value_delimiter = ',')]
    only: Vec<String>,
    /// The number of seeds per mutant, starting at --seed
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
    #[arg(long, value_parser = |name: &str| spelling::workload(name).map(|workload| workload.name()))]
    workload: Option<&'static str>,
    /// The faults of all runs, separated by commas [default: depend on the seed]
    #[arg(long, value_delimiter = ',')]
    nemesis: Vec<String>,
    /// Measure the detection rate instead: add the runs that are missing to this file, and keep those that it has
    #[arg(long, value_name = "FILE")]
    score: Option<PathBuf>,
    /// With --score: what a user spends on a test
    #[arg(long, requires = "score", value_delimiter = ',', default_values = ["default", "mix", "directed"])]
    effort: Vec<Effort>,
    /// How many runs at a time [default: 1; with --score, twice the number of processors]
    #[arg(long)]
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
const MANY_SNAPSHOTS: &str = "--node-arg=--snapshot-entries=100";
/// The workload and the faults of consecutive seeds.
const MIXES: [(&str, &str); 6] = [
    ("register", "kill,pause,partition"),
    ("set", "kill,pause,partition"),
    ("register", "message,transfer,membership,clock"),
    ("set", "power,partition"),
    ("list-append", "kill,pause,partition"),
    ("exactly-once", "kill,transfer"),
];

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    let variants = select(&args).map_err(usage)?;
    if variants.len() == 1 {
        println!("{:>12} no mutant was selected", "nothing:");
        return Ok(exit::NOTHING_SELECTED);
    }
    if let Some(file) = &args.score {
        return score::measure(&args, file, &variants, &all_variants());
    }
    let runs = args.seeds().flat_map(|seed| variants.iter().map(move |variant| (variant, seed)));
    let cells = runs.map(|(variant, seed)| Ok((cell(&args, variant, seed)?, seed)));
    let plan = CampaignPlan::of_runs("selftest", &cells.collect::<anyhow::Result<Vec<_>>>()?);
    let folder = args.out.join(Timestamp::now().strftime("selftest-%Y%m%dT%H%M%S%.3fZ").to_string());
    let (jobs, budget) = (args.jobs.map_or(1, NonZeroUsize::get), args.time_limit.or(Some(TIME_LIMIT)));
    let directory = Directory::open(&folder, plan, false)?;
    let ended = runner::run(&directory, Settings { jobs, budget, shard: None }, &|_, _| Ok(()));
    // The results so far took long, so they are printed even after an error.
    let summary = merge::summary(std::slice::from_ref(&folder))?;
    let table = Table::of(&variants, &summary.runs);
    if args.json {
        println!("{:#}", table.json(&folder));
    } else {
        table.print();
        println!("{:>12} {}", "report:", folder.join("index.html").display());
    }
    merge::write(&summary, std::slice::from_ref(&folder), &folder)?;
    Ok(if ended? { exit::INTERRUPTED } else { table.exit_code() })
}

/// The unmodified server and the selected mutants.
fn select(args: &Args) -> anyhow::Result<Vec<Variant>> {
    let known: Vec<&str> = server::contained().mutants.iter().map(|(id, _)| *id).collect();
    let command = "cargo run --release --features mutants -- selftest";
    ensure!(!known.is_empty(), "this build has no mutants; use `{command}`");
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

/// The run of a variant with a seed.
fn cell(args: &Args, variant: &Variant, seed: u64) -> anyhow::Result<PlannedCell> {
    // The first one is that of seed 1, the default. It depends on nothing else, so that a single seed repeats a run of a series.
    let mix = (seed % MIXES.len() as u64) as usize + MIXES.len() - 1;
    let (workload, faults) = MIXES[mix % MIXES.len()];
    let workload = args.workload.unwrap_or(workload);
    let faults = if args.nemesis.is_empty() { faults.to_owned() } else { args.nemesis.join(",") };
    let expect = if variant.is_safe { "valid" } else { "violation" };
    let mut options = vec![
        "raft".to_owned(),
        format!("--workload={workload}"),
        format!("--nemesis={faults}"),
        format!("--time-limit={}s", args.seconds),
        // All variants have the same time.
        "--extend=0".to_owned(),
        format!("--expect={expect}"),
    ];
    options.extend(variant.mutant.map(|id| format!("--mutant={id}")));
    options.extend((mix % 2 == 1).then(|| MANY_SNAPSHOTS.to_owned()));
    Ok(PlannedCell::of(variant.mutant, options)?.0)
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    Some(values.get(values.len() / 2)?.midpoint(values[(values.len() - 1) / 2]))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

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
}
