//! Why a run or a check has no result, and what to do next.

use checker::{CheckOutcome, RunOutcome, Verdict};
use history::{FaultPhase, RunEvent};
use judge::build::Build;
use judge::crash_test::Sweep;
use judge::harness_error;
use judge::incident::UNDECIDED_CHECK;
use judge::run_health::failed_start;

use crate::errors::Errors;
use crate::load::Run;
use crate::text::{SENTENCE_CHARACTERS, clip};

/// The maximum number of reasons why a run is not `valid`.
const MAX_REASONS: usize = 50;

/// The next step if no better one is known.
pub(crate) const FIX_THE_CAUSE: &str = "Fix the cause above, and repeat the run.";

/// Why there is no result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The outcome is `unknown`.
    Undecided,
    /// A node ended by itself.
    NotStarted,
    /// The test environment failed.
    Environment,
}

impl Cause {
    /// What stands for a reason that is too long for a heading.
    pub(crate) fn headline(self) -> &'static str {
        match self {
            Self::Undecided => "the test could not decide",
            Self::NotStarted => "a node did not start",
            Self::Environment => "the test environment failed",
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Undecided => "Why the outcome is unknown",
            Self::NotStarted | Self::Environment => "What failed",
        }
    }
}

pub(crate) struct NoResult {
    pub(crate) cause: Cause,
    pub(crate) reasons: Vec<String>,
    pub(crate) next: String,
}

pub(crate) fn of_history(verdict: &Verdict) -> Option<NoResult> {
    let next =
        "If a check ran out of its budget, increase it with --check-time-limit or --check-memory-limit.";
    let why = NoResult { cause: Cause::Undecided, reasons: missing(verdict), next: next.to_owned() };
    (verdict.outcome == RunOutcome::Unknown).then_some(why)
}

pub(crate) fn of_run(run: &Run, errors: &Errors) -> Option<NoResult> {
    let ((cause, next), mut reasons) = match run.verdict.outcome {
        RunOutcome::Valid | RunOutcome::Violation => return None,
        RunOutcome::Unknown => ((Cause::Undecided, advice(run)), missing(&run.verdict)),
        RunOutcome::Infrastructure => (without_test(run), failures(run)),
    };
    reasons.extend(client_errors(errors).filter(|_| cause == Cause::Undecided));
    reasons.truncate(MAX_REASONS);
    Some(NoResult { cause, reasons, next })
}

pub(crate) fn of_sweep(run: &Run, sweep: &Sweep, errors: &Errors) -> Option<NoResult> {
    if run.verdict.outcome != RunOutcome::Unknown {
        return of_run(run, errors);
    }

    let untested = sweep.untested.iter().take(MAX_REASONS);
    let mut reasons = Vec::from_iter(untested.map(|reason| clip(reason, SENTENCE_CHARACTERS)));
    reasons.extend(client_errors(errors).filter(|_| sweep.has_mostly_errors()));

    let next = "Fix the cause above, and repeat the crash test.".to_owned();
    Some(NoResult { cause: Cause::Undecided, reasons, next })
}

fn client_errors(errors: &Errors) -> Option<String> {
    errors.most_frequent().map(|words| format!("Clients: {words}"))
}

/// The one step that can give the run a result.
fn advice(Run { verdict, reason, failures, missing_faults, events, .. }: &Run) -> String {
    if events.iter().any(|event| matches!(event, RunEvent::Interrupted { .. })) {
        return "Repeat the run, and let it end.".to_owned();
    }
    if !reason.advice.is_empty() {
        return clip(&reason.advice, SENTENCE_CHARACTERS);
    }
    if let Some(missing) = missing_faults.iter().find(|missing| missing.required) {
        return format!("To test {}, {}.", missing.fault, missing.fix);
    }

    let has_given_up = failures.iter().any(|failure| failure.symptom.kind == UNDECIDED_CHECK);
    match has_given_up && verdict.coverage.missing.is_empty() {
        true => "If a check has reached its limit, run `shakedown check` on this run with a larger --check-time-limit or \
                 --check-memory-limit. Otherwise fix the cause above.",
        false => FIX_THE_CAUSE,
    }
    .to_owned()
}

fn missing(verdict: &Verdict) -> Vec<String> {
    let unknown = verdict.checks.iter().filter(|check| check.outcome == CheckOutcome::Unknown);
    // A check of the nodes that had nothing to examine, such as an empty log, does not decide the outcome.
    let unknown = unknown
        .filter(|check| !check.is_untested() || !judge::run_health::NAMES.contains(&check.name.as_str()));
    let notes = unknown.map(|check| {
        let note = check.note.as_deref().unwrap_or("no reason given");
        format!("Check {}: {}", check.name, clip(note, SENTENCE_CHARACTERS))
    });
    let coverage = verdict.coverage.missing.iter().map(|missing| format!("Coverage: {missing}"));
    notes.chain(coverage).collect()
}

/// The distinct failures of the test environment in the events of the run, without the one that the page begins with.
fn failures(run: &Run) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    let is_cause = |event: &RunEvent| harness_error(event).is_some_and(|error| run.reason.has(&error));
    for event in run.events.iter().filter(|event| !is_cause(event)) {
        let failure = match event {
            RunEvent::Infrastructure { detail, .. } => detail.clone(),
            RunEvent::Bypass { detail, .. } => {
                format!("A connection between nodes bypasses the links: {detail}")
            }
            RunEvent::Fault { kind, phase: FaultPhase::Failed, detail, .. } => {
                format!("Fault {kind}: {detail}")
            }
            RunEvent::Interrupted { .. } => "The run was interrupted.".to_owned(),
            _ => continue,
        };
        if !found.contains(&failure) && found.len() < MAX_REASONS {
            found.push(clip(&failure, SENTENCE_CHARACTERS));
        }
    }
    found
}

/// Why a run ended without a test, and what to do next: a node did not start, or the test environment failed.
fn without_test(run: &Run) -> (Cause, String) {
    if failed_start(&run.events).is_none() {
        let next = "Nothing was proven about the system. Fix the cause above, and repeat the run; `shakedown doctor` checks this \
                    machine.";
        return (Cause::Environment, next.to_owned());
    }
    let command = match &run.origin.target_file {
        Some(file) => format!("the command in {}", file.rsplit('/').next().unwrap_or(file)),
        None => "an option of its nodes".to_owned(),
    };
    let started = run.origin.campaign.as_ref().and_then(|campaign| campaign.started.as_ref());
    let before = started.map(|started| format!(" {}", started.compared_with(&build(run), None)));
    let before = before.unwrap_or_default();
    (Cause::NotStarted, format!("Either this build cannot start, or {command} is wrong.{before}"))
}

fn build(Run { info, origin, .. }: &Run) -> Build {
    let commit = origin.about.get("commit").map_or("", String::as_str);
    Build::new(commit, &info.target_version, &origin.build_digest, &info.target_digest)
}
