//! What a result means, in a few lines. The terminal ends with them, and the page begins with them.
//!
//! A violation or a doubt is shown from its [record](judge::failure), and any other result from the parts of its reason.

mod terminal;
pub(crate) mod valid;

use checker::{FaultTally, RunOutcome, Verdict};
use history::{FaultPhase, Nanos};
use internal::situations::is_case;
use judge::ReasonParts;
use judge::crash_test::Sweep;
use judge::failure::Failure;
use judge::text::fault_name;

use crate::errors::Errors;
use crate::failure::plain;
use crate::faults::tallies;
use crate::load::Run;
use crate::text::{joined, plural, prefixed};
use crate::why::{self, NoResult};

pub(crate) use self::terminal::mark;

#[derive(Default)]
pub(crate) struct Conclusion {
    /// What follows the outcome: `lost write on n1; the kill of n1 lies between the write and the read`.
    pub(crate) headline: String,
    /// The sentences of the verdict that the headline does not have.
    pub(crate) text: String,
    /// The operations of the proof, and the events and faults of that time, in the order of time.
    pub(crate) steps: Vec<(Nanos, String)>,
    /// How much is affected, or what was not tested.
    pub(crate) extent: String,
    /// Further sentences, each with a label of at most seven letters.
    pub(crate) rows: Vec<(&'static str, String)>,
}

impl Conclusion {
    pub(crate) fn of_run(run: &Run, errors: &Errors) -> Self {
        let conclusion = match (run.deciding_failure(), why::of_run(run, errors)) {
            (_, Some(why)) => Self::without_result(run, why, errors),
            (Some(failure), None) => Self::of_failure(failure),
            (None, None) if run.verdict.outcome == RunOutcome::Valid => valid::of_run(run),
            (None, None) => Self::of_reason(&run.reason),
        };
        conclusion.with_doubts(run)
    }

    pub(crate) fn of_sweep(run: &Run, sweep: &Sweep, errors: &Errors) -> Self {
        let conclusion = match (run.deciding_failure(), why::of_sweep(run, sweep, errors)) {
            (_, Some(why)) => Self::without_result(run, why, &Errors::default()),
            (Some(failure), None) => Self::of_failure(failure),
            (None, None) if run.verdict.outcome == RunOutcome::Valid => valid::of_sweep(run),
            (None, None) => Self::of_reason(&run.reason),
        };
        conclusion.with_doubts(run)
    }

    /// For a history without a run. The table of its proof has the operations, with their lines in the file.
    pub(crate) fn of_history(verdict: &Verdict, reason: &ReasonParts, failure: Option<&Failure>) -> Self {
        let Some(failure) = failure else { return Self::of_reason(reason) };

        // The reason may begin with a condition on how the file is read.
        let text = verdict.reason.clone();
        Self { text, steps: Vec::new(), extent: failure.extent.clone(), ..Self::of_failure(failure) }
    }

    fn of_failure(failure: &Failure) -> Self {
        let damaged = plain::damaged_files(failure).into_iter().map(|file| ("damaged", file));
        let notes = failure.notes.iter().map(|note| ("note", note.clone()));
        Self {
            headline: failure.headline.clone(),
            text: plain::explanation(failure).to_owned(),
            steps: plain::steps(failure),
            extent: plain::extent(failure),
            rows: damaged.chain(notes).collect(),
        }
    }

    fn of_reason(reason: &ReasonParts) -> Self {
        let lack = if reason.is_low_coverage { "too little was tested: " } else { "" };
        Self { headline: format!("{lack}{}", reason.cause), text: reason.rest(), ..Self::default() }
    }

    fn without_result(run: &Run, why: NoResult, errors: &Errors) -> Self {
        let mut conclusion = Self::of_reason(&run.reason);
        if let Some(doubt) = run.deciding_failure() {
            let remarks = conclusion.text;
            conclusion = Self::of_failure(doubt);
            conclusion.text = joined(&[&conclusion.text, &remarks], " ");
        }

        let most_frequent = errors.most_frequent().filter(|_| run.verdict.outcome == RunOutcome::Unknown);
        conclusion.rows.extend(most_frequent.map(|error| ("errors", error)));

        // The text of a doubt, and the remarks on a reason, have their own remedies.
        if why.next != why::FIX_THE_CAUSE || conclusion.text.is_empty() {
            conclusion.rows.push(("next", why.next));
        }
        conclusion
    }

    /// Adds a row on the doubts that have not decided the outcome.
    fn with_doubts(mut self, run: &Run) -> Self {
        let is_further =
            |failure: &&Failure| failure.standing.is_doubt() && failure.explanation != run.reason.cause;
        let mut further = run.failures.iter().filter(is_further);

        if let Some(first) = further.next() {
            let more = match further.count() {
                0 => String::new(),
                more => format!(" The report lists {}.", plural(more, "more doubt")),
            };
            self.rows.push(("doubt", format!("{}{more}", first.explanation)));
        }
        self
    }
}

/// The kinds of faults that were injected. A valid verdict does not count those that it calls untested.
fn counted(run: &Run) -> Vec<FaultTally> {
    let is_valid = run.verdict.outcome == RunOutcome::Valid;

    let mut kinds = tallies(run);
    kinds.retain(|tally| tally.injected > 0 && !(is_valid && tally.is_untested()));
    kinds
}

/// `20 faults and 3 generated scenarios`; empty without any.
pub(crate) fn injected(run: &Run) -> String {
    let faults: u64 = counted(run).iter().map(|tally| tally.injected).sum();
    let cases = run.faults.iter().filter(|fault| is_case(&fault.kind) && fault.reached(FaultPhase::Effect));

    let named = |count: usize, noun: &str| if count == 0 { String::new() } else { plural(count, noun) };
    joined(&[&named(faults as usize, "fault"), &named(cases.count(), "generated scenario")], " and ")
}

/// `8 kill, 5 pause`; empty without faults.
pub(crate) fn by_kind(run: &Run) -> String {
    Vec::from_iter(counted(run).iter().map(|tally| format!("{} {}", tally.injected, fault_name(&tally.kind))))
        .join(", ")
}

/// `redis, setting everysec, 1 node, workload mixed, seed 7`.
pub(crate) fn system(run: &Run) -> String {
    let info = &run.info;
    let setting = prefixed(", setting ", run.setting.as_deref().unwrap_or_default());
    let nodes = plural(info.nodes.len(), "node");
    format!("{}{setting}, {nodes}, workload {}, seed {}", info.target, info.workload, info.seed)
}
