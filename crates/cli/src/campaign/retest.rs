//! `shakedown campaign retest`: whether the present build has one bug of a campaign, in the exit codes of `git bisect run`.
//!
//! It uses the description and the server that are in the checkout, as the campaign did, and writes only into the campaign. It keeps
//! there what it has seen of bad commits, so that a later commit needs fewer runs.

use std::fs;
use std::path::{Path, PathBuf};

use ::campaign::{MOST_IN_VAIN, PlanHeader, PlannedRun, Rate, Row, Sought};
use anyhow::{Context, bail};
use harness::plan::{Arguments, Plan};
use harness::{Progress, campaign, exit, perform, print};
use history::RunPaths;
use internal::text::count;

/// The chance that a commit with the bug is called good. A search among a thousand commits tests ten.
const RISK: f64 = 0.01;

/// From git-bisect(1): any other code below 128 means that the commit is bad.
const GOOD: u8 = 0;
const BAD: u8 = 1;
const SKIP: u8 = 125;
pub(crate) const ABORT: u8 = 128;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The campaign, or its report: the directory with `summary.json`
    campaign: PathBuf,
    /// The id of the bug
    bug: String,
    /// How many runs have to pass [default: so many that a build with the bug passes them in 1 of 100 tries]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    times: Option<u32>,
    /// A target or options of `run` that replace those of the campaign, such as `-- kv.toml --binary ./server`
    #[arg(last = true, value_name = "RUN OPTIONS")]
    options: Vec<String>,
}

struct Retest {
    plan: PlanHeader,
    sought: Sought,
    /// What a run like that of `sought` took in the campaign, besides its time limit.
    overhead_s: f64,
    /// The options of the command line, which replace those of the run.
    typed: Arguments,
    store: PathBuf,
}

pub(super) fn main(args: &Args) -> u8 {
    let failed = |error: anyhow::Error, code: u8| {
        print::notice("error:", &print::with_causes(&error));
        code
    };

    // A mistake in the command concerns all commits, and one in the run perhaps only this one.
    match Retest::of(args) {
        Ok(retest) => retest.judge(args.times).unwrap_or_else(|error| failed(error, SKIP)),
        Err(error) => failed(error, ABORT),
    }
}

impl Retest {
    fn of(args: &Args) -> anyhow::Result<Self> {
        let summary = campaign::read_summary(&args.campaign)?;
        let bugs = &summary.plan.past.bugs;
        let ids = Vec::from_iter(bugs.iter().map(|bug| bug.id.as_str()));
        let bug = bugs.iter().find(|bug| bug.id == args.bug);
        let bug = bug.with_context(|| harness::unknown_name("bug", &args.bug, &ids, None))?;

        let mut sought = summary.sought(bug).context("the campaign has not recorded a run of this bug")?;
        sought.run = campaign::restored_run(&sought.run);
        let typed = Arguments::parse(&args.options)?;
        let arguments = typed.over(&Arguments::parse(&sought.run.arguments)?);
        campaign::require_values(&arguments.words())?;

        // The baseline is the same for all commits. A name with a tag is that of an image.
        if let Some(baseline) = &arguments.options.baseline {
            let is_file = |path: &&Path| !path.to_string_lossy().contains(':');
            let missing = targets::by_role(baseline)
                .into_iter()
                .map(|(_, path)| path)
                .filter(is_file)
                .find(|path| !path.exists());
            if let Some(path) = missing {
                bail!(
                    "the bug needs an upgrade from {}, which does not exist; add `-- --baseline BUILD`",
                    path.display()
                );
            }
        }

        let is_folder = args.campaign.is_dir();
        let folder = if is_folder { &args.campaign } else { args.campaign.parent().unwrap_or(Path::new("")) };
        let overhead_s = overhead_s(&summary.runs, &sought.run);
        Ok(Self { plan: summary.plan, sought, overhead_s, typed, store: folder.join("retests") })
    }

    fn judge(&self, times: Option<u32>) -> anyhow::Result<u8> {
        let Sought { record: bug, run: smallest, .. } = &self.sought;
        let plan = self.plan_of(smallest)?;
        let has_other_faults = bug.has_other_faults_in(plan.seed_version());

        let rate_file = self.rate_file(&plan)?;
        let learned = read_rate(&rate_file);
        let rate = learned.and(if has_other_faults { Rate::default() } else { self.sought.rate });
        let needed = times.unwrap_or_else(|| rate.passes_needed(RISK)) as usize;

        let title = reports::printable(&bug.symptoms[0].words()).replace('\n', " ");
        let evidence = match has_other_faults && rate.runs == 0 {
            true => "; its seed gives other faults in this version of shakedown, so its rate is unknown"
                .to_owned(),
            false => format!(", in {} of {}", rate.failed, count(rate.runs as usize, "retest")),
        };
        let seeds =
            if has_other_faults && self.typed.seed.is_none() { ", each with another seed" } else { "" };
        say(&format!("{title}{evidence}; {} must pass{seeds}", count(needed, "run")));

        let run_s = (plan.time_limit_ms as f64 / 1e3 + self.overhead_s).max(1.0);
        let advice = if times.is_none() { "; `--times` sets another number of runs" } else { "" };
        say(&format!("a good commit takes about {}{advice}", rough_time(run_s * needed as f64)));

        let mut passed = 0;
        let mut in_vain = 0;
        while passed < needed {
            // All commits get the same seeds.
            let run = match passed + in_vain {
                attempt @ 1.. if has_other_faults => {
                    smallest.with_seed_from(&format!("{} {attempt}", bug.id))
                }
                _ => smallest.clone(),
            };
            let Some((mut row, paths)) = self.attempt(run)? else { return Ok(exit::INTERRUPTED) };
            let report = paths.report();
            let bug = campaign::Originals::of_results(&row.result).restored(bug);
            if bug.is_shown_by(&self.plan, &row) {
                // The runs that passed before had the bug too.
                write_rate(&rate_file, learned.and(Rate { failed: 1, runs: passed as u32 + 1 }));
                say(&format!("bad: this build has the bug; see {}", report.display()));
                return Ok(BAD);
            }

            row.result
                .iter_mut()
                .for_each(|result| result.missed = campaign::missed_symptoms(&paths, &[&bug]));
            if bug.is_passed_by(&row) && row.new_doubts(&self.plan).is_empty() {
                passed += 1;
                say(&format!("{passed} of {needed} passed"));
                continue;
            }

            in_vain += 1;
            let why = match bug.absence_in(&row).filter(|_| row.status.is_decided()) {
                Some(absence) => absence.to_string(),
                None => "a run without the bug did not pass".to_owned(),
            };
            say(&format!("not counted: {why}; see {}", report.display()));
            if in_vain >= MOST_IN_VAIN.max(passed) {
                say("skip: this build cannot be judged");
                return Ok(SKIP);
            }
        }
        say("good: this build does not show the bug");
        Ok(GOOD)
    }

    /// A rate holds only for the options that it was measured with, whatever the build.
    fn rate_file(&self, plan: &Plan) -> anyhow::Result<PathBuf> {
        let Sought { record: bug, run, .. } = &self.sought;
        let arguments = self.typed.over(&Arguments::parse(&run.arguments)?);
        let options = PlannedRun { arguments: arguments.words(), ..run.clone() }.options();

        let key = serde_json::json!([bug.id, bug.symptoms, options, arguments.seed, plan.seed_version()]);
        Ok(self.store.join(format!("rate-{:08x}.json", checker::assertions::fnv1a(&key.to_string()))))
    }

    fn plan_of(&self, run: &PlannedRun) -> anyhow::Result<Plan> {
        let plan = self.typed.over(&Arguments::parse(&run.arguments)?).merged()?.plan()?;
        Ok(Plan { is_bisected: true, site_aims: run.site_aims.clone(), ..plan })
    }

    /// One run and its directory; `None` if the user has interrupted it.
    fn attempt(&self, run: PlannedRun) -> anyhow::Result<Option<(Row, RunPaths)>> {
        let outcome = perform::perform(self.plan_of(&run)?, &self.store, Progress::silent())?;
        if outcome.interrupted {
            return Ok(None);
        }

        let row = campaign::stored_runs(&outcome.paths.dir).pop().context("the run has left no result")?;
        Ok(Some((Row::new(&self.plan, run, row.result), outcome.paths)))
    }
}

/// The mean of the campaign's runs in the cell of this one. A run that ends at its failure says nothing about one that passes.
fn overhead_s(rows: &[Row], run: &PlannedRun) -> f64 {
    let limit_s = run.time_limit_ms as f64 / 1e3;
    let alike = rows.iter().filter(|row| row.planned.cell == run.cell).flat_map(|row| &row.result);
    let overheads =
        Vec::from_iter(alike.map(|result| result.seconds - limit_s).filter(|seconds| *seconds > 0.0));

    match overheads.len() {
        0 => campaign::estimate(std::slice::from_ref(run), 1).as_secs_f64() - limit_s,
        runs => overheads.iter().sum::<f64>() / runs as f64,
    }
}

fn rough_time(seconds: f64) -> String {
    match seconds {
        ..120.0 => format!("{seconds:.0} s"),
        ..7200.0 => format!("{:.0} min", seconds / 60.0),
        _ => format!("{:.0} h", seconds / 3600.0),
    }
}

/// A file that is missing or damaged only costs more runs.
fn read_rate(path: &Path) -> Rate {
    let stored = fs::read(path).ok().and_then(|text| serde_json::from_slice::<Rate>(&text).ok());
    stored.filter(|rate| rate.failed <= rate.runs).unwrap_or_default()
}

/// The commit is bad whether or not this works.
fn write_rate(path: &Path, rate: Rate) {
    if let Err(error) = fs::write(path, serde_json::json!(rate).to_string()) {
        print::notice("warning:", &format!("cannot write {}: {error}", path.display()));
    }
}

fn say(text: &str) {
    println!("{:>12} {text}", "retest:");
}
