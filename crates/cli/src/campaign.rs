//! `shakedown campaign`: plan many runs, run them, and merge their results into one report.

pub(super) mod retest;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::campaign::{Exploration, Measure, PlanHeader, Purpose};
use harness::campaign::{
    self, Block, Campaign, CampaignPlan, Cells, Directory, Inputs, Job, Jobs, Length, SHARD, Settings, Shard,
    add_previous, today,
};
use harness::plan::{self, AccessArguments, Arguments, CommandOptions, Options, separated};
use harness::{duration, exit, print, typed_time};
use history::MissingFault;
use internal::lists::distinct;
use internal::text::count;
use jiff::civil::Date;

const FOLDER: &str = "campaigns";
/// The most parts of a plan. Slurm accepts arrays of up to 1001 tasks by default.
const SHARD_LIMIT: i64 = Shard::MOST as i64;
/// The number of shards that `plan` and `submit` assume.
const USUAL_SHARDS: u32 = 4;

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    what: PlanOptions,
    #[command(flatten)]
    how: RunOptions,
    /// Remove the campaign that --out has, unless it is this one and was interrupted
    #[arg(long, requires = "out")]
    replace: bool,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Write the plan of a campaign, for several machines
    Plan {
        #[command(flatten)]
        what: Box<PlanOptions>,
        /// With --explore: how long each machine explores, such as 1h
        #[arg(long, value_parser = duration, value_name = "TIME", requires = "explore", overrides_with = "budget")]
        budget: Option<Duration>,
        /// With --budget: the number of machines for which the plan needs enough runs [default: 4]
        #[arg(long, requires = "budget", value_parser = clap::value_parser!(u32).range(1..=SHARD_LIMIT))]
        shards: Option<u32>,
        /// The file to write
        #[arg(long, default_value = "plan.jsonl", value_name = "FILE")]
        out: PathBuf,
    },
    /// Run a plan, or a part of it. The same command goes on after an interruption
    Run {
        /// The plan
        plan: PathBuf,
        #[command(flatten)]
        how: RunOptions,
    },
    /// Merge the results of all machines into one report
    Merge {
        /// The directories of the shards, or the one that has them all
        #[arg(required = true, value_name = "DIR")]
        directories: Vec<PathBuf>,
        /// The directory of the report [default: the directory itself if there is one, else `merged`]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
    /// Give a plan to a job scheduler. That runs it on several machines and merges the results
    Submit(SubmitArgs),
    /// Test the present build for one bug, for `git bisect run`. Exits with 1 if it has the bug, with 0 if it has not, with 125
    /// if it cannot be judged, and with 128 after a mistake in the command
    Retest(retest::Args),
}

/// What to run.
#[derive(Debug, clap::Args)]
struct PlanOptions {
    /// A file that describes the campaign, in place of the options for targets, workloads, faults and nodes. Beside
    /// these options, it has the known failures and no combinations
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The systems under test, separated by commas [default: raft]
    #[arg(long, value_delimiter = ',')]
    target: Vec<String>,
    /// Spend the --budget on all that the system promises: default runs, all workloads, varied data and
    /// clients, few kinds of faults at a time, scenarios and crash states. The next campaign goes on where this one stopped
    #[arg(long)]
    explore: bool,
    /// Compare with the last good build. Name the description in its checkout, or what `run --binary` or `--image` takes.
    /// The campaign then also tests the upgrade
    /// from it, repeats failures on it, and compares the speed
    #[arg(long, value_name = "BUILD")]
    baseline: Option<PathBuf>,
    /// Exit with 1 if `latency`, `latency-p99` or `throughput` is worse than with the baseline by more than this, such as
    /// `latency=10%`. Can be repeated
    #[arg(long, value_name = "NAME=MOST", value_parser = limit)]
    limit: Vec<(Measure, f64)>,
    /// End each run, and the campaign, at the first violation
    #[arg(long)]
    fail_fast: bool,
    #[command(flatten)]
    access: AccessArguments,
    /// Accept addresses that may lead to other machines, as for `run`
    #[arg(long)]
    yes: bool,
    /// The workloads, separated by commas [default: that of `run`]
    #[arg(long, value_delimiter = ',')]
    workload: Vec<String>,
    #[command(flatten)]
    commands: CommandOptions,
    /// The faults, separated by commas. Each has runs of its own; `kill+pause` are two in one run, and `all` is every fault that
    /// the target survives [default: those of `run`, in one run]
    #[arg(long = "faults", value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<String>,
    /// Faults without which runs may be valid, as for `run`
    #[arg(long, value_delimiter = ',', value_name = "FAULTS")]
    accept_missing: Vec<String>,
    /// The numbers of nodes, separated by commas [default: that of `run`]
    #[arg(long, value_delimiter = ',', value_parser = crate::limits::nodes())]
    nodes: Vec<usize>,
    /// How many runs every combination has, each with another seed; with --explore and no --budget, how many rounds of about
    /// ten runs [default: 1]
    #[arg(long, value_parser = crate::limits::seeds())]
    seeds: Option<u32>,
    /// How long the load of every run lasts [default: 30s]
    #[arg(long, value_name = "TIME")]
    time_limit: Option<String>,
    /// The name of the campaign. It is compared with earlier ones of the same name [default: the targets]
    #[arg(long)]
    name: Option<String>,
    /// The seed from which those of the runs are derived [default: the date]
    #[arg(long)]
    seed: Option<u64>,
    /// The date of the campaign [default: today, UTC]
    #[arg(long)]
    date: Option<Date>,
    /// What the report says about the build and the CI job. Can be repeated [default: commit, branch and job, from the variables of
    /// GitHub, GitLab, Jenkins and Buildkite]
    #[arg(long, value_name = "KEY=VALUE", value_parser = plan::label)]
    about: Vec<(String, String)>,
    /// An earlier campaign, or its `summary.json`: its failures come first [default: the last one in `campaigns`]
    #[arg(long, value_name = "PATH")]
    previous: Option<PathBuf>,
    /// Options of `run` for all runs, such as `-- --binary ./server`
    #[arg(last = true, value_name = "RUN OPTIONS")]
    options: Vec<String>,
}

/// How to run it.
#[derive(Debug, clap::Args)]
struct RunOptions {
    /// Start no run that would not end within this time, such as 1h
    #[arg(long, value_parser = duration, value_name = "TIME", overrides_with = "budget")]
    budget: Option<Duration>,
    /// How many runs at once [default: as many as the free CPUs and memory allow]
    #[arg(long, value_parser = crate::limits::jobs())]
    jobs: Option<NonZeroUsize>,
    /// Run only a part: `3/8` is the third of eight. `auto` takes the numbers of an array of Slurm or of GitLab's `parallel`,
    /// `auto/8` also the number of an indexed job of Kubernetes
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// The directory of the campaign [default: a new one in `campaigns`, or that of the interrupted campaign]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
struct SubmitArgs {
    /// The plan
    plan: PathBuf,
    /// The job scheduler. For `kubernetes` the manifest is printed
    #[arg(long)]
    engine: Engine,
    /// The number of parts, each of which runs on one machine [default: that of the plan, or 4]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=SHARD_LIMIT))]
    shards: Option<u32>,
    /// How many runs at once in each part, and the CPUs that it gets
    #[arg(long, default_value = "2", value_parser = crate::limits::jobs())]
    jobs: NonZeroUsize,
    /// Slurm: the directory of the campaign, which all machines can write to [default: a new one in `campaigns`]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Slurm: wait for the end, and exit with the code of the campaign
    #[arg(long)]
    wait: bool,
    /// Kubernetes: the container image with shakedown and the systems under test
    #[arg(long, default_value = "shakedown")]
    image: String,
    /// Kubernetes: the volume claim with `plan.jsonl`, which gets the results
    #[arg(long, value_name = "CLAIM", default_value = "campaign")]
    volume: String,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Engine {
    Slurm,
    Kubernetes,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    match args.command {
        None => all(&args),
        Some(Command::Plan { what, budget, shards, out }) => {
            let mut inputs = inputs(&what, Machine::Any)?;
            share(&mut inputs.header, budget, shards.unwrap_or(USUAL_SHARDS));

            let plan = with_previous(inputs, &what, budget)?;
            campaign::check_shards(&plan, shards.unwrap_or(1))?;
            plan.write(&out)?;

            let size = match plan.header.budget_ms {
                Some(ms) => format!(
                    "exploring for {} in {}",
                    typed_time(ms),
                    count(plan.header.shards as usize, "shard")
                ),
                None => size(&plan, Jobs(None)),
            };
            println!("{:>12} {}, {size}", "plan:", out.display());
            Ok(exit::VALID)
        }
        Some(Command::Run { plan: file, how }) => {
            let plan = campaign::runnable(CampaignPlan::read(&file)?)?;
            let beside = file.parent().filter(|folder| folder.join("results.jsonl").exists());
            let of_shard = how.shard.map(|shard| format!("{SHARD}{}", shard.number).into());
            let folder =
                how.out.clone().or(of_shard).or(beside.map(Into::into)).unwrap_or_else(|| place(&plan));
            run_and_merge(plan, &folder, &how)
        }
        Some(Command::Merge { directories, out }) => {
            let usual = if let [only] = &directories[..] { only } else { Path::new("merged") };
            report(&campaign::with_shards(&directories), out.as_deref().unwrap_or(usual))
        }
        Some(Command::Submit(args)) => submit(args),
        Some(Command::Retest(args)) => Ok(retest::main(&args)),
    }
}

/// Plans, runs and merges.
fn all(Args { what, how, replace, .. }: &Args) -> anyhow::Result<u8> {
    let mut inputs = inputs(what, Machine::This)?;
    share(&mut inputs.header, how.budget, how.shard.map_or(0, |shard| shard.of));

    // Each shard may be another job of the CI system, and all need the same plan. Their runs still name the job.
    if how.shard.is_some() && what.about.iter().all(|(key, _)| key != "job") {
        inputs.header.about.remove("job");
    }

    let new = CampaignPlan::new(&inputs);
    let folder = how.out.clone().unwrap_or_else(|| match how.shard {
        Some(shard) => place(&new).join(format!("{SHARD}{}", shard.number)),
        None => place(&new),
    });

    // A night that is still running changes the record between the starts of two shards, so a later one takes the plan of the first.
    let mut folders = vec![folder.clone()];
    if how.shard.is_some() && how.out.is_none() {
        folders.extend(campaign::with_shards(&[place(&new)]));
    }
    let stored = folders.iter().find_map(|folder| CampaignPlan::read(&folder.join("plan.jsonl")).ok());
    let continues = |old: &CampaignPlan| {
        old.header.id == new.header.id && (!replace || Directory::is_unfinished(&folder))
    };
    if let Some(old) = stored.filter(continues) {
        return run_and_merge(old, &folder, how);
    }

    // --previous may name the campaign that is replaced.
    let plan = with_previous(inputs, what, how.budget)?;
    campaign::check_shards(&plan, how.shard.map_or(1, |shard| shard.of))?;
    if *replace {
        Directory::clear(&folder)?;
    }
    run_and_merge(plan, &folder, how)
}

/// Records the budget of an exploration, so that each machine finds it in the plan. The plan itself is far longer.
fn share(header: &mut PlanHeader, budget: Option<Duration>, shards: u32) {
    if let Some(budget) = budget.filter(|_| header.explores()) {
        header.budget_ms = Some(budget.as_millis() as u64);
        header.shards = shards;
    }
}

fn accept_shards(plan: &CampaignPlan, shards: u32) -> anyhow::Result<()> {
    campaign::check_shards(plan, shards)?;

    let planned = plan.header.shards;
    if (1..shards).contains(&planned) {
        let advice = format!("write it with `campaign plan --shards {shards}`");
        let size = count(planned as usize, "shard");
        print::notice("note:", &format!("the plan is for {size}, so it may end before the budget; {advice}"));
    }
    Ok(())
}

fn report(directories: &[PathBuf], out: &Path) -> anyhow::Result<u8> {
    let summary = campaign::merged_summary(directories)?;
    campaign::write_summary(&summary, directories, out)?;
    campaign::print_summary(&summary, out)?;
    Ok(exit::of_campaign(summary.outcome))
}

fn submit(args: SubmitArgs) -> anyhow::Result<u8> {
    let plan = CampaignPlan::read(&args.plan)?;
    let folder = args.out.unwrap_or_else(|| place(&plan));
    let planned = Some(plan.header.shards).filter(|shards| *shards > 0);
    let shards = args.shards.or(planned).unwrap_or(USUAL_SHARDS);
    accept_shards(&plan, shards)?;

    let job = Job { plan, shards, jobs: args.jobs.get() };
    match args.engine {
        Engine::Slurm => {
            job.submit_to_slurm(&folder, args.wait)?;
            if args.wait {
                return report(&campaign::with_shards(std::slice::from_ref(&folder)), &folder);
            }
            println!("{:>12} {}", "report:", folder.join("index.html").display());
        }
        Engine::Kubernetes => println!("{:#}", job.manifest(&args.image, &args.volume)),
    }
    Ok(exit::VALID)
}

fn run_and_merge(plan: CampaignPlan, folder: &Path, how: &RunOptions) -> anyhow::Result<u8> {
    let shard = how.shard;
    let budget = how.budget.or(plan.header.budget());
    accept_shards(&plan, shard.map_or(1, |shard| shard.of))?;

    // A job scheduler that has lost a machine starts the task elsewhere, while the old one may still run.
    let directory = Directory::open(folder, plan, shard.is_some())?;
    directory.assign(shard)?;

    // A task that a scheduler repeats must not take a second budget.
    if let Some(shard) = shard
        && campaign::has_ended(folder)?
    {
        let advice = "to run it again, choose another directory with --out";
        print::notice(
            "note:",
            &format!("shard {shard} has had its budget in {}; {advice}", folder.display()),
        );
        return report_shard(&directory, shard);
    }

    let jobs = Jobs(how.jobs);
    let is_open_ended = directory.plan.header.is_open_ended();
    let size = match budget.filter(|_| is_open_ended) {
        Some(budget) => {
            format!("exploring for {} with {}", typed_time(budget.as_millis() as u64), at_once(jobs))
        }
        None => size(&directory.plan, jobs),
    };
    eprintln!("{:>12} {}, {size}", "Campaign", folder.display());
    if let ended @ 1.. = directory.ended()?.len() {
        let advice = "to test a changed build, choose another directory with --out";
        print::notice(
            "note:",
            &format!("{} ended earlier and will not be repeated; {advice}", count(ended, "run")),
        );
    }

    // Pairs for speed are not missed if they are left out.
    let mut required = directory.plan.runs.clone();
    required.retain(|run| run.purpose != Some(Purpose::Speed));
    let estimated = campaign::estimate_without_extensions(&required, jobs.usual());
    if shard.is_none() && !is_open_ended && budget.is_some_and(|budget| estimated > budget) {
        let is = if how.jobs.is_some() { "is" } else { "may be" };
        eprintln!(
            "{:>12} this {is} more than --budget allows; the runs that are left count as not run",
            "note:"
        );
    }
    campaign::run(&directory, Settings { jobs, budget, shard })?;
    match shard {
        Some(shard) => report_shard(&directory, shard),
        None => report(&[folder.to_owned()], folder),
    }
}

fn report_shard(directory: &Directory, shard: Shard) -> anyhow::Result<u8> {
    let summary = campaign::shard_summary(directory, shard)?;
    println!(
        "{:>12} {}",
        format!("shard {shard}:"),
        reports::printable(&reports::campaign::counts(&summary))
    );
    for doubt in reports::campaign::all_doubts(&summary) {
        println!("{:>12} {}", "doubt:", reports::printable(&doubt));
    }

    if summary.interrupted {
        println!("{:>12} the same command continues the shard", "note:");
    } else if summary.plan.is_open_ended() && summary.results().all(|(row, _)| row.is_cut_off()) {
        println!("{:>12} no run has ended; use a longer --budget", "note:");
    }
    Ok(exit::of_campaign(summary.outcome))
}

/// Where the runs of a plan take place.
#[derive(Debug, Clone, Copy)]
enum Machine {
    This,
    Any,
}

/// The inputs of the plan, without earlier campaigns.
fn inputs(what: &PlanOptions, machine: Machine) -> anyhow::Result<Inputs> {
    let [target, workload, faults] =
        [&what.target, &what.workload, &what.nemesis].map(|names| separated(names));
    let block = Block { target, workload, faults, nodes: what.nodes.clone(), ..Block::default() };
    let mut campaign = match &what.config {
        Some(path) => Campaign::read_beside(path, block)?,
        None => Campaign { cells: vec![block], ..Campaign::default() },
    };
    campaign.seeds = what.seeds.or(campaign.seeds);
    campaign.time_limit = what.time_limit.clone().or(campaign.time_limit);
    campaign.accept_missing = separated(&what.accept_missing);
    campaign.typed = run_options(what)?;

    let mut cells = Cells::of(&campaign)?;
    if !what.limit.is_empty() && cells.baselines.is_empty() {
        return Err(exit::usage("--limit: it needs --baseline"));
    }
    if !what.explore {
        cells.add_unsent_families()?;
    }
    match (&cells.refusal, machine) {
        (Some(refusal), Machine::This) => return Err(exit::with(exit::INFRASTRUCTURE, refusal)),
        (Some(refusal), Machine::Any) => {
            print::notice("note:", &format!("the plan cannot run here: {refusal}"))
        }
        (None, _) => {}
    }
    for faults in MissingFault::grouped(&cells.required_faults) {
        let effect = "The result is at best unknown, unless --accept-missing names what is missing";
        eprintln!("{:>12} this machine cannot test {faults}. {effect}", "Warning");
    }
    for line in cells.left_out.iter().chain(&MissingFault::grouped(&cells.missing_faults)) {
        eprintln!("{:>12} {line}", "Left out");
    }
    let date = what.date.unwrap_or_else(today);
    let day = date.strftime("%Y%m%d").to_string().parse().expect("invariant: a date has digits");
    let targets = distinct(cells.all.iter().map(|cell| cell.cell.target.as_str()));
    let usual_name = targets.join("+") + if what.explore { "-explore" } else { "" };
    let header = PlanHeader {
        campaign: what.name.clone().or(campaign.name).unwrap_or(usual_name),
        exploration: what.explore.then(Exploration::default),
        fail_fast: what.fail_fast,
        date,
        seed: what.seed.unwrap_or(day),
        builds: cells.builds,
        baselines: cells.baselines,
        limits: what.limit.iter().copied().collect(),
        left_out: cells.left_out,
        missing_faults: cells.missing_faults,
        known: campaign.known,
        about: plan::labels_with(&what.about),
        ..PlanHeader::default()
    };
    Ok(Inputs { header, cells: cells.all, compared: cells.compared, earlier: Vec::new() })
}

/// The options of `run` that the command line has, before and after `--`.
fn run_options(what: &PlanOptions) -> anyhow::Result<Arguments> {
    let options = Options {
        access: what.access.anchored()?,
        commands: what.commands.clone(),
        baseline: what.baseline.clone(),
        ..Options::default()
    };
    let own = Arguments { options, yes: what.yes, fail_fast: what.fail_fast, ..Arguments::default() };
    own.and(&Arguments::parse_options(&what.options)?)
}

fn limit(text: &str) -> Result<(Measure, f64), String> {
    let parsed = || {
        let (name, most) = text.strip_suffix('%')?.split_once('=')?;
        Some((name.parse().ok()?, most.parse().ok().filter(|most: &f64| most.is_finite() && *most >= 0.0)?))
    };
    parsed().ok_or_else(|| {
        "expected `latency`, `latency-p99` or `throughput` with a percentage, such as latency=10%".to_owned()
    })
}

/// The plan with what the campaign before has found.
fn with_previous(
    mut inputs: Inputs,
    what: &PlanOptions,
    budget: Option<Duration>,
) -> anyhow::Result<CampaignPlan> {
    let previous = campaign::previous(what.previous.as_deref(), &place(&CampaignPlan::new(&inputs)))?;
    if let Some(previous) = &previous {
        add_previous(&mut inputs, previous);
    }

    if !what.explore {
        return Ok(CampaignPlan::new(&inputs));
    }
    let length = match budget {
        Some(budget) => Length::Budget { budget, shards: inputs.header.shards.max(1) },
        None => Length::Rounds(what.seeds.unwrap_or(1)),
    };
    campaign::plan_exploration(inputs, previous.as_ref(), length)
}

fn place(plan: &CampaignPlan) -> PathBuf {
    let header = &plan.header;
    let plain = |c: char| if c.is_ascii_alphanumeric() || "+-_.".contains(c) { c } else { '-' };
    let name: String = header.campaign.chars().map(plain).collect();
    Path::new(FOLDER).join(format!("{name}-{}-{}", header.date, header.id))
}

fn at_once(jobs: Jobs) -> String {
    let condition = if jobs.0.is_some() { "" } else { ", as free CPUs and memory allow" };
    format!("up to {} at once{condition}", jobs.most())
}

/// `200 runs, about 60 min with 2 at once`.
fn size(plan: &CampaignPlan, jobs: Jobs) -> String {
    let minutes = campaign::estimate(&plan.runs, jobs.usual()).as_millis().div_ceil(60_000);
    let runs = plan.runs.iter().filter(|run| run.purpose != Some(Purpose::Speed)).count();
    let size = format!("{}, about {minutes} min", count(runs, "run"));

    match jobs.0 {
        _ if runs <= 1 => size,
        Some(jobs) => format!("{size} with {} at once", runs.min(jobs.get())),
        None => format!(
            "{size} with {} at once; free CPUs and memory decide how many start",
            runs.min(jobs.usual())
        ),
    }
}
