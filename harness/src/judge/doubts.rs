//! Tells a doubt from low coverage, among the requirements that a run has not met.
//!
//! More of the same test cures low coverage, so other runs of an exploration make up for it. A doubt is about the system or its
//! description, and stays.

use checker::coverage::is_out;
use checker::incident::{Doubt, Excuse, Incident, Incidents, Standing};
use checker::symptom::Symptom;
use checker::{Assessed, CheckError, CheckOutcome, RunOutcome, Verdict, run_health};
use formats::requirement::{Requirement, Step};
use formats::run::Remainder;
use history::{Caveat, MissingFault, RunEvent, RunPhase};

use super::requirements::Facts;

/// What it means that a requirement is not met.
enum Lack {
    Coverage,
    /// A part of the test did not work.
    Test,
    /// The system was asked, and has failed in a way that proves no violation. With the kind of that symptom.
    Answer(&'static str),
}

/// The match has no wildcard, so that a new kind of requirement cannot become low coverage by default.
fn lack(requirement: &Requirement) -> Lack {
    match requirement {
        Requirement::Workload
        | Requirement::Operations { .. }
        | Requirement::Overlaps { .. }
        | Requirement::Results
        | Requirement::Replicas
        | Requirement::Effect { .. }
        | Requirement::AnyEffect { .. }
        | Requirement::Outage { .. }
        | Requirement::Failover
        | Requirement::Session
        | Requirement::ServedAfterUpgrade { .. }
        | Requirement::CommandMeetsFault
        | Requirement::Check { .. }
        | Requirement::CrashStates { .. } => Lack::Coverage,
        // These have incidents of their own.
        Requirement::FinalReads | Requirement::Recovery | Requirement::Confirmation => Lack::Coverage,
        Requirement::MissingFault { .. }
        | Requirement::LongFault { .. }
        | Requirement::Healing
        | Requirement::Command { .. }
        | Requirement::Terms { .. }
        | Requirement::Unknown => Lack::Test,
        Requirement::CommandsEnd => Lack::Answer("command-hangs"),
        Requirement::Step { step } => match step {
            Step::Joins
            | Step::ManyKeys
            | Step::WarmUp
            | Step::Clients
            | Step::Assertions
            | Step::Recording
            | Step::Upgrade
            | Step::End => Lack::Test,
            Step::Samples => Lack::Answer("unanswered-sample"),
            Step::OwnFunctions => Lack::Answer("refused-function"),
            Step::FinalReads => Lack::Answer("unanswered-read"),
            Step::Logs => Lack::Answer("unsearched-log"),
        },
    }
}

/// Whether the loss of a node can be the reason that a requirement is not met.
pub(super) fn needs_nodes(requirement: &Requirement) -> bool {
    !matches!(
        requirement,
        Requirement::Step { step: Step::Logs | Step::Assertions | Step::Upgrade }
            | Requirement::MissingFault { .. }
            | Requirement::Terms { .. }
            | Requirement::Unknown
    )
}

/// What a run has left open.
#[derive(Default)]
pub(super) struct Open {
    /// These count whatever else has happened.
    failures: Vec<Incident>,
    /// These count unless an interrupt or an error of the harness explains them.
    untested: Vec<Incident>,
    /// Whether it was interrupted or killed.
    is_cut_off: bool,
    /// Whether the system has stopped serving, which explains all else.
    is_down: bool,
}

impl Open {
    pub(super) fn of(facts: &Facts<'_>, requirements: &[Requirement], caveats: &[Caveat]) -> Self {
        let events = facts.run.events;
        let silence = events.iter().find(|event| matches!(event, RunEvent::NotRecovered { .. }));
        let was_interrupted = events.iter().any(|event| matches!(event, RunEvent::Interrupted { .. }));
        let mut open = Self {
            is_cut_off: was_interrupted || RunPhase::End.began(events).is_none(),
            is_down: run_health::stays_down(events),
            ..Self::default()
        };

        if let Some(silence) = silence.filter(|_| facts.was_overloaded()) {
            let has_chosen_data =
                facts.record.origin.campaign.as_ref().is_some_and(|link| link.has_chosen_data);
            let standing = if has_chosen_data {
                Standing::Excused(Excuse::ChosenData)
            } else {
                Standing::Doubt(Doubt::Unsteady)
            };
            let overload = Incident::new(Symptom::of_kind("not-recovered"), standing, facts.overload());
            open.failures.push(overload.at(silence.time()));
        }

        let has_lost_node = facts.record.info.nodes.iter().any(|node| is_out(node, events, caveats));
        for requirement in requirements {
            let causes = || {
                facts.results(requirement, &mut Vec::new()).into_iter().filter_map(|result| match result {
                    Assessed::Unmet(sentences) => Some(sentences),
                    Assessed::Met(_) | Assessed::Unseen(_) => None,
                })
            };
            match lack(requirement) {
                Lack::Coverage => {}
                // That is the consequence of an incident.
                _ if (open.is_down || has_lost_node) && needs_nodes(requirement) => {}
                Lack::Test if facts.has_failed_command(requirement) => {}
                Lack::Test => {
                    open.untested.extend(causes().map(|text| untested(&requirement.to_string(), text)))
                }
                Lack::Answer(kind) => {
                    open.failures.extend(causes().map(|text| doubt(kind, Doubt::NoAnswer, text)))
                }
            }
        }

        for caveat in caveats {
            open.untested.extend(match caveat {
                Caveat::Untested { detail } => Some(untested("", detail.clone())),
                Caveat::MissingFault(MissingFault { fault, cause, required: true, .. }) => {
                    Some(untested(fault, format!("`{fault}` was not tested: {cause}.")))
                }
                _ => None,
            });
        }
        open
    }

    /// A violation decides the outcome before it, but says nothing about the history that was not checked.
    pub(super) fn add_broken_check(&mut self, error: &CheckError) {
        let text = format!("The history was not checked: {error}");
        self.failures.push(doubt("undecided-check", Doubt::Undecided, text));
    }

    /// Beside violations, the `remainder` says what the outcome would be without them.
    pub(super) fn add_to(self, incidents: &mut Incidents, verdict: &Verdict, remainder: Option<&Remainder>) {
        incidents.extend(self.failures);

        let outcome = remainder.map_or(verdict.outcome, |remainder| remainder.outcome);
        let is_whole = outcome == RunOutcome::Unknown && !self.is_cut_off;
        if is_whole {
            incidents.extend(self.untested);
        }

        for check in &verdict.checks {
            let is_undecided = check.outcome == CheckOutcome::Unknown && !check.is_untested();
            let is_of_history = !run_health::NAMES.contains(&&*check.name);
            if is_undecided && !self.is_down && (is_whole || is_of_history && !self.is_cut_off) {
                let why = check.note.as_deref().unwrap_or("it had no result");
                let text = format!("The check `{}` could not decide: {why}.", check.name);
                incidents.add(doubt("undecided-check", Doubt::Undecided, text));
            }
        }
    }
}

fn doubt(kind: &str, why: Doubt, explanation: String) -> Incident {
    Incident::new(Symptom::of_kind(kind), Standing::Doubt(why), explanation)
}

fn untested(what: &str, explanation: String) -> Incident {
    let mut incident = doubt("untested", Doubt::Untested, explanation);
    what.clone_into(&mut incident.symptom.name);
    incident
}
