//! `shakedown rerun --shrink`: runs the plans that [`shrink`] proposes, and says what was tried.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use checker::{RunOutcome, Verdict};
use harness::exit::{self, usage};
use harness::perform::{self, Outcome};
use harness::plan::Plan;
use harness::shrink::{self, Probe, Seen};
use harness::store::Record;
use harness::{Progress, print};
use history::{RunEntry, RunPaths, RunPhase, read_run_entries};
use internal::shell::quoted_path;
use internal::text::count;

use super::{Args, same};

/// The attempts per smaller run.
const DEFAULT_TIMES: u32 = 3;

/// Searches for the smallest run that shows the first anomaly of a verdict.
pub(super) fn main(args: &Args, plan: Plan, before: &Verdict, out: &Path) -> anyhow::Result<u8> {
    let Some(anomaly) = before.anomalies.first().filter(|_| before.outcome == RunOutcome::Violation) else {
        return Err(usage(format!("{}: --shrink needs a run with a violation", args.run_dir.display())));
    };
    let times = args.times.unwrap_or(DEFAULT_TIMES);
    let at_least = args.at_least;
    let why = format!("must be between 1 and {times}, the number of attempts");
    ensure!((1..=times).contains(&at_least), usage(format!("--at-least {at_least}: {why}")));

    let plan = Plan { sought_kind: Some(anomaly.kind.clone()), ..plan };
    let mut search = Search {
        store: out.join(format!("{}.shrunk", before.run_id)),
        before,
        times: times as usize,
        at_least: at_least as usize,
        deadline: Instant::now() + args.budget,
        tried: 0,
        is_cut_short: false,
        smallest: None,
    };
    say(&format!("each attempt ends at its first anomaly of the kind `{}`", anomaly.kind));

    match search.probe(&plan)? {
        Probe::Violates(seen) => {
            shrink::shrink(plan.clone(), seen, |smaller| {
                search.probe(smaller).unwrap_or_else(|error| search.give_up(&print::with_causes(&error)))
            });
        }
        Probe::Holds => say("the unchanged run did not show the violation often enough; use more --times"),
        Probe::Over => {}
    }
    Ok(search.report(&plan, args.verbose))
}

fn say(text: &str) {
    println!("{:>12} {text}", "shrink:");
}

/// Runs plans several times each, and keeps the last one with the violation: each is smaller than the one before.
struct Search<'a> {
    store: PathBuf,
    before: &'a Verdict,
    times: usize,
    at_least: usize,
    deadline: Instant,
    /// The plans that got all the attempts that they needed, including the unchanged one.
    tried: usize,
    is_cut_short: bool,
    smallest: Option<(Plan, Outcome)>,
}

impl Search<'_> {
    fn probe(&mut self, plan: &Plan) -> anyhow::Result<Probe> {
        let mut attempts = 0;
        let mut broken = 0;
        let mut violating: Vec<Outcome> = Vec::new();
        let mut last = PathBuf::new();

        // Stops as soon as the result is certain.
        while violating.len() < self.at_least && violating.len() + self.times - attempts >= self.at_least {
            if Instant::now() > self.deadline {
                return Ok(self.give_up("stopped at the time limit; see --budget"));
            }
            let outcome = perform::perform(plan.clone(), &self.store, Progress::silent())?;
            if outcome.interrupted {
                return Ok(self.give_up("interrupted"));
            }

            attempts += 1;
            broken += usize::from(outcome.verdict.outcome == RunOutcome::Infrastructure);
            last.clone_from(&outcome.paths.dir);
            if same(self.before, &outcome.verdict) {
                violating.push(outcome);
            }
        }
        if broken == attempts {
            let why = format!("every attempt ended with an infrastructure error; see {}", quoted_path(&last));
            return Ok(self.give_up(&why));
        }

        let is_kept = violating.len() >= self.at_least;
        let mut result = format!("{} of {attempts} violated", violating.len());
        if broken > 0 {
            result += &format!(", {}", count(broken, "infrastructure error"));
        }
        result += if is_kept { ", kept" } else { ", not kept" };
        let word = format!("try {}", self.tried);
        println!("{word:>12} {}: {result}; shakedown rerun {}", shrink::size(plan), quoted_path(&last));
        self.tried += 1;

        let Some(outcome) = violating.pop().filter(|_| is_kept) else { return Ok(Probe::Holds) };
        let seen = seen(plan, &outcome);
        self.smallest = Some((plan.clone(), outcome));
        Ok(Probe::Violates(seen))
    }

    /// Ends the search. The smallest run so far is still reported.
    fn give_up(&mut self, why: &str) -> Probe {
        say(why);
        self.is_cut_short = true;
        Probe::Over
    }

    /// Prints the result, and returns the exit code.
    fn report(&self, original: &Plan, is_verbose: bool) -> u8 {
        let tried = match self.tried {
            0 | 1 => "no smaller run was tried".to_owned(),
            plans => format!("tried {}", count(plans - 1, "smaller run")),
        };
        let Some((smallest, outcome)) = &self.smallest else {
            say(&tried);
            return exit::UNKNOWN;
        };

        println!();
        print!("{}", reports::summary(&outcome.verdict, Some(&outcome.paths), &print::layout(is_verbose)));

        let kept = if smallest == original && self.tried > 1 { " and kept none" } else { "" };
        let rest = if self.is_cut_short { "; the search did not finish" } else { "" };
        say(&format!("{tried}{kept}{rest}"));
        if smallest == original {
            return outcome.code;
        }

        println!("{:>12} {}", "smallest:", shrink::size(smallest));
        list_faults(&outcome.paths);
        let run = quoted_path(&outcome.paths.dir);
        println!("{:>12} shakedown rerun {run} --times {}", "repeat:", self.times);
        outcome.code
    }
}

/// Prints all faults that a run has injected, with the nodes and links that they hit.
fn list_faults(run: &RunPaths) {
    let (entries, _) = read_run_entries(&run.nemesis()).unwrap_or_default();
    let healed = RunPhase::Heal.began(&RunEntry::events(&entries));

    for (from, to, what) in reports::injected_faults(&entries) {
        let remark = if healed.is_some_and(|healed| from >= healed) { " (the last restart)" } else { "" };
        let duration = (to - from).as_secs_f64();
        let what = reports::printable(&what);
        println!("{:>12} at {:.3} s for {duration:.3} s: {what}{remark}", "", from.as_secs_f64());
    }
}

/// When and on which key an attempt showed the violation.
fn seen(plan: &Plan, outcome: &Outcome) -> Seen {
    let mut anomalies = outcome.verdict.anomalies.iter();
    let anomaly = anomalies.find(|anomaly| Some(&anomaly.kind) == plan.sought_kind.as_ref());

    // No operations prove a crash, but the load ended soon after it.
    let load = || Record::read(&outcome.paths).ok()?.info.load_ms.map(Duration::from_millis);
    Seen {
        after: outcome.first_anomaly_seconds.map(Duration::from_secs_f64).or_else(load),
        key: anomaly.and_then(|anomaly| anomaly.key.clone()),
    }
}
