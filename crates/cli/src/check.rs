//! `shakedown check`: check recorded histories, of this suite and of other tools.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use checker::{Budget, Claim, RunOutcome, Standing, Verdict};
use harness::check::{self, CheckReport, Reading};
use harness::exit::{self, usage};
use harness::judge::{self, Follow};
use harness::{Progress, duration, store};
use history::import::Format;
use history::{Header, RunPaths};
use serde_json::json;
use tokio::sync::watch;

/// 16 TiB.
const MOST_MEMORY_MIB: u64 = 1 << 24;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Histories, plain or gzip-compressed, or run directories; `-` is the standard input
    #[arg(required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    reading: Reading,
    /// The time limit per file, such as 90s or 10m
    #[arg(long, default_value = "60s", value_parser = positive_duration)]
    check_time_limit: Duration,
    /// The memory limit of the search, in MiB
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..=MOST_MEMORY_MIB))]
    check_memory_limit: u64,
    /// How many threads read and check a history. The result does not depend on it [default: the number of CPUs]
    #[arg(long, value_parser = crate::limits::jobs())]
    jobs: Option<NonZeroUsize>,
    /// Write an SVG drawing of each cycle of transactions that proves an anomaly into this directory
    #[arg(long, value_name = "DIR", conflicts_with = "follow")]
    draw: Option<PathBuf>,
    /// Print JSON: one object for a single file, otherwise one line per file
    #[arg(long)]
    json: bool,
    /// Print more before the verdict: further proofs, and the tables of checks and faults
    #[arg(short, long)]
    verbose: bool,
    /// Check a history (or a run directory `….partial`) while it is being written, until there is a violation, the run ends, or
    /// you press Ctrl-C
    #[arg(long, conflicts_with_all = ["format", "independent"])]
    follow: bool,
    /// With --follow: stop when the file has not grown for this time, such as 10s or 2m
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "follow")]
    until_idle: Option<Duration>,
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    if time.is_zero() { Err("it must be more than 0".into()) } else { Ok(time) }
}

impl Args {
    /// The path for a report. Options that only `check` has are rejected.
    pub(super) fn only_file(&self) -> anyhow::Result<&Path> {
        match &self.files[..] {
            [file] if !self.follow && !self.reading.merge && !self.json && self.draw.is_none() => Ok(file),
            [_] => Err(usage("--follow, --merge, --json and --draw are options of `shakedown check`")),
            _ => Err(usage("a report takes a single run or history")),
        }
    }

    /// Whether nothing about the history was specified.
    pub(super) fn says_nothing(&self) -> bool {
        self.reading == Reading::default()
    }

    /// Checks a history for its report. The history of a run is also checked without the run if its format is named.
    pub(super) fn judge_alone(&self, file: &Path) -> anyhow::Result<CheckReport> {
        let mut reading = self.reading.clone();
        if RunPaths::containing(file).is_some() {
            reading.format = reading.format.or(Some(Format::Jsonl));
        }
        check(&[file.to_owned()], &reading, self.budget()).map_err(exit::unreadable)
    }

    fn budget(&self) -> Budget {
        Budget {
            time: self.check_time_limit,
            memory_bytes: self.check_memory_limit << 20,
            ..Budget::default()
        }
    }

    /// The number of threads applies from here on.
    pub(super) fn choose_threads(&self) {
        self.jobs.into_iter().for_each(history::threads::choose);
    }
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    args.choose_threads();
    let file = |file: &PathBuf| if file == Path::new("-") { standard_input() } else { Ok(file.clone()) };
    let files: Vec<PathBuf> = args.files.iter().map(file).collect::<Result<_, _>>()?;
    match &files[..] {
        [file] if args.follow => follow(file, args),
        _ if args.follow => Err(usage("--follow takes a single file")),
        files if files.len() == 1 || args.reading.merge => {
            let checked = check(files, &args.reading, args.budget()).map_err(exit::unreadable)?;
            args.draw.as_ref().map_or(Ok(()), |folder| draw(&checked.verdict, folder))?;
            show(&checked, args)
        }
        _ if args.draw.is_some() => Err(usage("--draw takes a single file")),
        files => Ok(many(files, args)),
    }
}

/// The standard input as a file that can be read several times.
fn standard_input() -> anyhow::Result<PathBuf> {
    let path = PathBuf::from("/dev/stdin");
    if !path.is_file() {
        let mut copy =
            tempfile::tempfile().context("cannot create a temporary file for the standard input")?;
        std::io::copy(&mut std::io::stdin().lock(), &mut copy).context("cannot read the standard input")?;
        rustix::stdio::dup2_stdin(&copy)?;
    }
    Ok(path)
}

/// Writes a drawing for each cycle of transactions.
fn draw(verdict: &Verdict, folder: &Path) -> anyhow::Result<()> {
    let cannot_write =
        |path: &Path| format!("cannot write {}; choose another directory with --draw", path.display());
    fs::create_dir_all(folder).with_context(|| cannot_write(folder))?;
    for (name, text) in reports::cycles(verdict) {
        let path = folder.join(name);
        harness::own_files::write(&path, &text, harness::own_files::Kind::Drawing)?;
        eprintln!("{:>12} {}", "drawing:", path.display());
    }
    Ok(())
}

/// Prints a single verdict; returns its exit code.
fn show(checked: &CheckReport, args: &Args) -> anyhow::Result<u8> {
    tell_remarks(&checked.remarks);
    if args.json {
        println!("{}", checked.to_json()?);
    } else {
        print!("{}", checked.summary(&harness::print::layout(args.verbose)));
    }
    Ok(exit::of(checked.verdict.outcome))
}

fn check(files: &[PathBuf], reading: &Reading, budget: Budget) -> anyhow::Result<CheckReport> {
    judge::with_progress(&Progress::new(), budget, |budget| check::files(files, reading, budget))
}

/// Prints one line per file. A file that cannot be read does not stop the others.
fn many(files: &[PathBuf], args: &Args) -> u8 {
    let mut codes = Vec::new();
    for file in files {
        let start = Instant::now();
        let checked = check(std::slice::from_ref(file), &args.reading, args.budget());
        let took = start.elapsed();
        let code =
            checked.as_ref().map_or_else(exit::of_unreadable, |checked| exit::of(checked.verdict.outcome));
        codes.push(code);
        match checked {
            Ok(checked) => {
                tell_remarks(&checked.remarks);
                println!("{}", line(file, &checked, args.reading.consistency, took, args.json));
            }
            Err(error) if args.json => println!("{}", json!({"file": file, "error": format!("{error:#}")})),
            Err(error) => println!("{:<14}  {error:#}", "unreadable"),
        }
    }
    exit::most_severe(&codes)
}

fn line(file: &Path, checked: &CheckReport, claim: Option<Claim>, took: Duration, as_json: bool) -> String {
    let verdict = &checked.verdict;
    let operations = verdict.operations.all();
    let milliseconds = took.as_secs_f64() * 1e3;
    if as_json {
        let mut object = json!({"file": file, "milliseconds": milliseconds, "verdict": verdict});
        if let Some(depends) = &checked.depends {
            object["verdict"]["depends"] = json!(depends);
        }
        if !checked.assumed_initial.is_empty() {
            object["verdict"]["assumed_initial"] = json!(checked.assumed_initial);
        }
        return object.to_string();
    }
    let claim = claim.map_or_else(String::new, |claim| format!("{claim:<20}  "));
    let mut line = format!(
        "{:<14}  {:<18}  {claim}{operations:>9} operations  {milliseconds:>10.1} ms  {}",
        verdict.outcome,
        verdict.workload,
        file.display()
    );
    if verdict.outcome != RunOutcome::Valid || checked.depends.is_some() {
        line.push_str(&format!("\n{:16}{}", "", reports::printable(&verdict.reason)));
    }
    line
}

pub(super) fn tell_remarks(remarks: &[String]) {
    for remark in remarks {
        eprintln!("{:>12} {remark}", "note:");
    }
}

/// Checks a history while it is being written.
fn follow(file: &Path, args: &Args) -> anyhow::Result<u8> {
    let (reading, budget) = (&args.reading, &args.budget());
    let path = growing_history(file).map_err(usage)?;
    let full_check = || check::files(&[store::history_by_now(&path)], reading, budget);
    let model = |header: Option<&Header>| check::model_to_follow(&path, reading, header);
    let follow = Follow { path: &path, model: &model, budget, full_check: &full_check };
    // Kept until the end, because the final check of the file can take long, too.
    let interrupted = harness::listen_for_interrupts(|| ())?;
    let display = Progress::new();
    let mut update = |operations, standing| display.now("Following", &words(operations, standing));
    let followed = follow.run(is_over(path.clone(), interrupted.clone(), args.until_idle), &mut update);
    display.clear();
    let checked = followed.and_then(|followed| follow.conclude(followed));
    let checked = checked.map_err(|error| match Format::detect(&path) {
        Ok(format) if format != Format::Jsonl => usage(format!(
            "{error:#}\nthis looks like {format}, and such a history is checked without --follow"
        )),
        _ => usage(error),
    });
    show(&checked?, args)
}

fn growing_history(file: &Path) -> anyhow::Result<PathBuf> {
    let path = if file.is_dir() { RunPaths::new(file).history_plain() } else { file.to_owned() };
    if !path.exists() {
        bail!(
            "{} is not there; a run that is going on has it as STORE/RUN.partial/history.jsonl, and one that is over is \
             checked without --follow",
            path.display()
        );
    }
    Ok(path)
}

/// Whether the history is complete: the run has ended, the user interrupted, or the file has not grown for the given time.
fn is_over(
    path: PathBuf,
    interrupted: watch::Receiver<bool>,
    until_idle: Option<Duration>,
) -> impl FnMut() -> bool {
    let mut length = 0;
    let mut since = Instant::now();
    move || {
        let Ok(metadata) = path.metadata() else { return true };
        if metadata.len() != length {
            (length, since) = (metadata.len(), Instant::now());
        }
        *interrupted.borrow() || until_idle.is_some_and(|limit| since.elapsed() >= limit)
    }
}

fn words(operations: u64, standing: Option<Standing>) -> String {
    let Some(Standing { until, held_bytes, lost, .. }) = standing else {
        return format!("{operations} operations");
    };
    let lost = lost.map_or_else(String::new, |(keys, _)| format!("  {keys} keys left out"));
    format!("{operations} operations  checked up to {until}  {} KiB held{lost}", held_bytes >> 10)
}

/// The number of threads changes nothing but measurements: random histories of every kind, whole and damaged.
#[cfg(test)]
mod tests {
    use checker::simulation::{Database, SimulatedModel, Simulation};
    use history::{Nanos, threads};

    use super::*;
    use crate::generate;

    /// The number of histories, unless `SHAKEDOWN_CASES` sets another one.
    const CASES: u64 = 130;

    /// The text of a history. `random` returns numbers below a limit.
    fn text(seed: u64, random: &mut impl FnMut(usize) -> usize) -> Vec<u8> {
        let model = SimulatedModel::ALL[seed as usize % SimulatedModel::ALL.len()];
        let database = Database::ALL[random(Database::ALL.len())];
        let can_be_violated = !model.has_transactions() || database == Database::StrictSerializable;
        let simulation = Simulation {
            operations: 20 + random(600) as u64,
            concurrency: 1 + random(8) as u32,
            keys: 1 + random(8) as u64,
            unknown_percent: random(4) as f64,
            violations: if can_be_violated { random(3) as u32 } else { 0 },
            database,
            seed,
            ..Simulation::new(model)
        };
        let mut text = Vec::new();
        generate::write_to(&mut text, &simulation, Nanos(0)).unwrap();
        let start = random(text.len());
        let end = text.len().min(start + random(300));
        match random(12) {
            0 => text.truncate(start),
            1 => _ = text.drain(start..end),
            2 => text.extend_from_within(start..end),
            3 => text[start] = b"\n \"],1\xff"[random(7)],
            _ => {}
        }
        text
    }

    /// What `shakedown check` prints, without measurements.
    fn printed(path: &Path, threads: usize) -> String {
        threads::choose(NonZeroUsize::new(threads).unwrap());
        let mut checked = match check::files(&[path.to_owned()], &Reading::default(), &Budget::default()) {
            Ok(checked) => checked,
            Err(error) => return format!("{error:#}"),
        };
        for check in &mut checked.verdict.checks {
            (check.duration_ms, check.peak_memory_bytes) = (0, 0);
        }
        format!(
            "{:?}\n{}\n{}",
            checked.remarks,
            checked.to_json().unwrap(),
            checked.summary(&reports::Layout { is_verbose: true, ..Default::default() })
        )
    }

    #[test]
    fn result_does_not_depend_on_the_number_of_threads() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.jsonl");
        let cases = std::env::var("SHAKEDOWN_CASES").map_or(CASES, |cases| cases.parse().unwrap());
        for seed in 0..cases {
            let mut state = seed;
            let mut random = |limit: usize| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (state >> 33) as usize % limit
            };
            std::fs::write(&path, text(seed, &mut random)).unwrap();
            assert_eq!(printed(&path, 1), printed(&path, 4), "seed {seed}");
        }
    }
}
