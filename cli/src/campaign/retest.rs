//! `shakedown campaign retest`: whether the present build has one bug of a campaign, in the exit codes of `git bisect run`.
//!
//! It uses the description and the server that are in the checkout, as the campaign did, and writes only into the campaign.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use formats::campaign::{Bug, MOST_IN_VAIN, PlanHeader, PlannedRun, Rate, Row, Status};
use harness::plan::{Arguments, Plan};
use harness::{Progress, campaign, exit, perform, print};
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
    /// How many runs have to pass [default: so many that a build with the bug passes them in 1 of 100 cases]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    times: Option<u32>,
    /// Options of `run` that replace those of the campaign, such as `-- --binary ./server`
    #[arg(last = true, value_name = "RUN OPTIONS")]
    options: Vec<String>,
}

/// The smallest run of a bug.
struct Retest {
    plan: PlanHeader,
    bug: Bug,
    run: PlannedRun,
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
        let bugs = summary.record().bugs;
        let ids = Vec::from_iter(bugs.iter().map(|bug| bug.id.as_str()));
        let bug = bugs.iter().find(|bug| bug.id == args.bug);
        let bug = bug.with_context(|| harness::unknown_name("bug", &args.bug, &ids, None))?.clone();

        let run = bug.run.clone().context("the campaign has not recorded a run of this bug")?;
        let typed = Arguments::parse_options(&args.options)?;
        let arguments = typed.over(&Arguments::parse(&run.arguments)?);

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
        Ok(Self { plan: summary.plan, bug, run, typed, store: folder.join("retests") })
    }

    fn judge(&self, times: Option<u32>) -> anyhow::Result<u8> {
        let has_other_faults = self.bug.has_other_faults_in(self.plan_of(&self.run)?.seed_version());
        let rate = if has_other_faults { Rate::default() } else { self.bug.rate() };
        let needed = times.unwrap_or_else(|| rate.passes_needed(RISK)) as usize;

        let title = reports::printable(&self.bug.title);
        let evidence = match has_other_faults {
            true => "; its seed gives other faults in this version of shakedown, so its rate is unknown"
                .to_owned(),
            false => format!(", in {} of {}", rate.failed, count(rate.runs as usize, "retest")),
        };
        let seeds =
            if has_other_faults && self.typed.seed.is_none() { ", each with another seed" } else { "" };
        say(&format!("{title}{evidence}; {} must pass{seeds}", count(needed, "run")));

        let mut passed = 0;
        let mut in_vain = 0;
        while passed < needed {
            // All commits get the same seeds.
            let run = match passed + in_vain {
                attempt @ 1.. if has_other_faults => {
                    self.run.with_seed_from(&format!("{} {attempt}", self.bug.id))
                }
                _ => self.run.clone(),
            };
            let Some((row, report)) = self.attempt(run)? else { return Ok(exit::INTERRUPTED) };
            if self.bug.is_shown_by(&self.plan, &row) {
                say(&format!("bad: this build has the bug; see {}", report.display()));
                return Ok(BAD);
            }

            let has_doubt = row.result.as_ref().is_some_and(|result| !result.doubts.is_empty());
            if self.bug.is_passed_by(&row) && !has_doubt {
                passed += 1;
                say(&format!("{passed} of {needed} passed"));
                continue;
            }

            in_vain += 1;
            say(&format!("not counted: a run without the bug did not pass; see {}", report.display()));
            if in_vain >= MOST_IN_VAIN.max(passed) {
                say("skip: this build cannot be judged");
                return Ok(SKIP);
            }
        }
        say("good: this build does not show the bug");
        Ok(GOOD)
    }

    fn plan_of(&self, run: &PlannedRun) -> anyhow::Result<Plan> {
        self.typed.over(&Arguments::parse(&run.arguments)?).merged()?.plan()
    }

    /// One run and its report; `None` if the user has interrupted it.
    fn attempt(&self, run: PlannedRun) -> anyhow::Result<Option<(Row, PathBuf)>> {
        let outcome = perform::perform(self.plan_of(&run)?, &self.store, Progress::silent())?;
        if outcome.interrupted {
            return Ok(None);
        }

        let row = campaign::stored_runs(&outcome.paths.dir).pop().context("the run has left no result")?;
        let status = Status::of(&self.plan, &run, row.result.as_ref());
        Ok(Some((Row { planned: run, status, ..row }, outcome.paths.report())))
    }
}

fn say(text: &str) {
    println!("{:>12} {text}", "retest:");
}
