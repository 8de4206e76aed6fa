//! `shakedown check`: check recorded histories, of this suite and of other tools.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::{Budget, Claim, Verdict};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use history::RunPaths;
use history::import::{CasResult, Choices, Format, Unsuccessful};
use serde_json::json;

use crate::exit::{self, usage};
use crate::judge::models::{Model, Own};
use crate::judge::{
    self, CAS_RESULTS, CheckReport, NilReadMeaning, ORDERS, Reading, UNSUCCESSFUL, check_progress,
};
use crate::plan::arguments::duration;
use crate::run::progress::Progress;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Histories, plain or gzip-compressed, or run directories; `-` is the standard input
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// The workload of the histories [default: read from the files]
    #[arg(long, conflicts_with = "model")]
    workload: Option<String>,
    /// The model of the histories: a name of `shakedown list models`, or the path of a program, such as ./seats.py
    /// [default: read from the files or detected]
    #[arg(long, value_parser = model)]
    model: Option<Model>,
    /// The format: jsonl, edn, jepsen-log, porcupine-kv, elle-json, etcd-operations, csv, plume, dbcop [default: detected]
    #[arg(long, value_parser = crate::spelling::format)]
    format: Option<Format>,
    /// Whether the values of a Jepsen history are `[key value]` [default: detected]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    independent: Option<bool>,
    /// Check all files as one history that several programs recorded at the same time. Equal process numbers in different files
    /// mean different processes
    #[arg(long, conflicts_with = "follow")]
    merge: bool,
    /// With --merge: the files share one clock, although their times start near zero
    #[arg(long, requires = "merge")]
    common_clock: bool,
    /// The maximum clock error, such as 5ms, for histories recorded on several machines: every operation may have started earlier
    /// and ended later by this. Implies that times order the operations
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with_all = ["follow", "order"])]
    clock_error: Option<Duration>,
    /// What orders the events of a file: its lines, or its times, where equal times are concurrent
    /// [default: lines, unless the times show that operations or whole logs were appended later]
    #[arg(long, value_parser = one_of(&ORDERS), conflicts_with_all = ["follow", "merge"])]
    order: Option<history::Order>,
    /// The meaning of a successful read of nil in Jepsen's histories of registers
    /// [default: checks both; the verdict is that of Knossos, with a note if the other one differs]
    #[arg(long, value_enum, conflicts_with = "follow")]
    nil: Option<NilReadMeaning>,
    /// What became of operations that a table records as not successful: they may have happened (info), or certainly failed (fail)
    /// [default: checks both; the result is unknown if they differ]
    #[arg(long, value_parser = one_of(&UNSUCCESSFUL), conflicts_with = "follow")]
    unsuccessful: Option<Unsuccessful>,
    /// What the results of compare-and-sets in a table are: whether it matched, or the value before or after it
    /// [default: detected; checks all that are possible]
    #[arg(long, value_parser = one_of(&CAS_RESULTS), conflicts_with = "follow")]
    cas_result: Option<CasResult>,
    /// The state in which every object begins, as JSON: `10`, `[7, 8]`, or by key `{"x": 10}` [default: derived from the first reads]
    #[arg(long, value_name = "JSON", value_parser = json_value, allow_negative_numbers = true, conflicts_with = "follow")]
    initial: Option<serde_json::Value>,
    /// The consistency model to check: linearizable, sequential, sessions, a single session guarantee, or for transactions a
    /// model such as serializable (see `shakedown list claims`) [default: that of the history, else linearizable]
    #[arg(long, value_name = "CLAIM", value_parser = crate::spelling::claim)]
    consistency: Option<Claim>,
    /// The time limit per file, such as 90s or 10m
    #[arg(long, default_value = "60s", value_parser = positive_duration)]
    check_time_limit: Duration,
    /// The memory limit of the search, in MiB
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u64).range(1..))]
    check_memory_limit: u64,
    /// How many threads read and check a history. The result does not depend on it [default: the number of processors]
    #[arg(long)]
    jobs: Option<NonZeroUsize>,
    /// Write an SVG drawing of each cycle of transactions that proves an anomaly into this directory
    #[arg(long, value_name = "DIR", conflicts_with = "follow")]
    draw: Option<PathBuf>,
    /// Print JSON: one object for a single file, otherwise one line per file
    #[arg(long)]
    json: bool,
    /// Check a history (or a run directory `….partial`) while it is being written, until there is a violation, the run ends, or
    /// you press Ctrl-C
    #[arg(long, conflicts_with_all = ["format", "independent"])]
    follow: bool,
    /// With --follow: stop when the file has not grown for this time, such as 10s or 2m
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "follow")]
    until_idle: Option<Duration>,
}

/// Parses one of these names.
fn one_of<T: Copy + Send + Sync + 'static>(
    names: &'static [(&'static str, T)],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(names.iter().map(|(name, _)| *name)).map(move |typed| {
        let known = names.iter().find(|(name, _)| *name == typed);
        known.expect("invariant: other names are rejected").1
    })
}

/// A name, or the path of a program. Only the command line starts programs: a history must not name one.
fn model(name: &str) -> Result<Model, String> {
    if !name.contains('/') {
        return crate::spelling::model(name).map_err(|error| match Path::new(name).is_file() {
            true => format!("{error}; a program is a path with a slash, as in ./{name}"),
            false => error,
        });
    }
    match fs::metadata(name) {
        // The name lives as long as the process, like those of the other models.
        Ok(file) if file.is_file() => Ok(Model::Own(Own::Program(Box::leak(name.into())))),
        Ok(_) => Err(format!("{name} is no file")),
        Err(error) => Err(format!("{name}: {error}")),
    }
}

fn positive_duration(text: &str) -> Result<Duration, String> {
    duration(text)
        .and_then(|time| if time.is_zero() { Err("it must be more than 0".into()) } else { Ok(time) })
}

fn json_value(text: &str) -> Result<serde_json::Value, String> {
    serde_json::from_str(text).map_err(|error| format!("{error}; put quotes around a text, as in '\"a\"'"))
}

impl Args {
    /// The path for a report. Options that only `check` has are rejected.
    pub(super) fn only_file(&self) -> anyhow::Result<&Path> {
        match &self.files[..] {
            [file] if !self.follow && !self.merge && !self.json && self.draw.is_none() => Ok(file),
            [_] => Err(usage("--follow, --merge, --json and --draw are options of `shakedown check`")),
            _ => Err(usage("a report takes a single run or history")),
        }
    }

    /// Whether nothing about the history was specified.
    pub(super) fn says_nothing(&self) -> bool {
        let (reading, _) = asked(self);
        reading.says_nothing() && reading.claim.is_none()
    }

    /// Checks a history for its report. The history of a run is also checked without the run if its format is named.
    pub(super) fn judge_alone(&self, file: &Path) -> anyhow::Result<CheckReport> {
        let (mut reading, budget) = asked(self);
        if RunPaths::containing(file).is_some() {
            reading.format = reading.format.or(Some(Format::Jsonl));
        }
        check(&[file.to_owned()], &reading, &budget).map_err(usage)
    }
}

/// How to read and check the files. The number of threads applies from here on.
fn asked(args: &Args) -> (Reading, Budget) {
    args.jobs.into_iter().for_each(history::threads::choose);
    let budget = Budget {
        time: args.check_time_limit,
        memory_bytes: args.check_memory_limit << 20,
        ..Budget::default()
    };
    let mut choices = Choices::default();
    (choices.unsuccessful, choices.cas_result) = (args.unsuccessful, args.cas_result);
    let reading = Reading {
        format: args.format,
        workload: args.workload.clone(),
        model: args.model,
        independent: args.independent,
        order: args.order,
        nil: args.nil,
        choices,
        initial: args.initial.clone(),
        clock_error: args.clock_error.map(Into::into),
        is_common_clock: args.common_clock,
        claim: args.consistency,
    };
    (reading, budget)
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let (reading, budget) = asked(args);
    let file = |file: &PathBuf| if file == Path::new("-") { standard_input() } else { Ok(file.clone()) };
    let files: Vec<PathBuf> = args.files.iter().map(file).collect::<Result<_, _>>()?;
    match &files[..] {
        [file] if args.follow => super::follow::main(file, &reading, &budget, args.until_idle, args.json),
        _ if args.follow => Err(usage("--follow takes a single file".to_owned())),
        files if files.len() == 1 || args.merge => one(files, &reading, &budget, args),
        _ if args.draw.is_some() => Err(usage("--draw takes a single file".to_owned())),
        files => Ok(many(files, &reading, &budget, args.json)),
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

/// Checks one file, or all files as one.
fn one(files: &[PathBuf], reading: &Reading, budget: &Budget, args: &Args) -> anyhow::Result<u8> {
    let checked = check(files, reading, budget).map_err(usage)?;
    if let Some(folder) = &args.draw {
        draw(&checked.verdict, folder)?;
    }
    show(&checked, args.json)
}

/// Writes a drawing for each cycle of transactions.
fn draw(verdict: &Verdict, folder: &Path) -> anyhow::Result<()> {
    let cannot_write =
        |path: &Path| format!("cannot write {}; choose another directory with --draw", path.display());
    fs::create_dir_all(folder).with_context(|| cannot_write(folder))?;
    for (name, text) in reports::cycles(verdict) {
        let path = folder.join(name);
        fs::write(&path, text).with_context(|| cannot_write(&path))?;
        eprintln!("{:>12} {}", "drawing:", path.display());
    }
    Ok(())
}

/// Prints a single verdict; returns its exit code.
pub(super) fn show(checked: &CheckReport, as_json: bool) -> anyhow::Result<u8> {
    tell_remarks(checked);
    if as_json {
        println!("{}", checked.to_json()?);
    } else {
        print!("{}", checked.summary(crate::print::width(std::io::stdout())));
    }
    Ok(exit::of(checked.verdict.outcome))
}

fn check(files: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<CheckReport> {
    check_progress::with_progress(&Progress::new(), budget.clone(), |budget| match files {
        [file] => judge::file(file, reading, budget),
        files => judge::merged(files, reading, budget),
    })
}

/// Prints one line per file. A file that cannot be read does not stop the others.
fn many(files: &[PathBuf], reading: &Reading, budget: &Budget, as_json: bool) -> u8 {
    let mut codes = Vec::new();
    for file in files {
        let start = Instant::now();
        let checked = check(std::slice::from_ref(file), reading, budget);
        let took = start.elapsed();
        let code = checked.as_ref().map_or(exit::USAGE, |checked| exit::of(checked.verdict.outcome));
        codes.push(code);
        match checked {
            Ok(checked) => {
                tell_remarks(&checked);
                println!("{}", line(file, &checked, reading.claim, took, as_json));
            }
            Err(error) if as_json => println!("{}", json!({"file": file, "error": format!("{error:#}")})),
            Err(error) => println!("{:<14}  {error:#}", "unreadable"),
        }
    }
    // The exit code is that of the most serious result: violation, then unreadable, then unknown.
    let order = [exit::VIOLATION, exit::USAGE, exit::INFRASTRUCTURE, exit::UNKNOWN];
    order.into_iter().find(|code| codes.contains(code)).unwrap_or(exit::VALID)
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
        return object.to_string();
    }
    let outcome = serde_json::to_value(verdict.outcome).unwrap_or_default();
    let claim = claim.map_or_else(String::new, |claim| format!("{claim:<20}  "));
    let mut line = format!(
        "{:<14}  {:<18}  {claim}{operations:>9} operations  {milliseconds:>10.1} ms  {}",
        outcome.as_str().unwrap_or_default(),
        verdict.workload,
        file.display()
    );
    if outcome != "valid" || checked.depends.is_some() {
        line.push_str(&format!("\n{:16}{}", "", reports::printable(&verdict.reason)));
    }
    line
}

pub(super) fn tell_remarks(checked: &CheckReport) {
    for remark in &checked.remarks {
        eprintln!("{:>12} {remark}", "note:");
    }
}
