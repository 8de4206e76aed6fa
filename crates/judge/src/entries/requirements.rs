//! The entries of requirements: why one is open, and which nodes and time it has needed.
//!
//! More of the same test cures low coverage, so other runs of an exploration make up for it. A doubt is about the system or its
//! description, and stays.

use checker::assertions::covers;
use checker::commands;
use checker::events::fault_events;
use checker::symptom::Symptom;
use history::{Caveat, FaultPhase, MissingFault, Nanos, RunPhase};

use super::Draft;
use crate::coverage::{FinalReads, fails_beside, never_succeeded};
use crate::harm::{Harms, Needs};
use crate::incident::{Doubt, Incident, Standing};
use crate::ledger::{Entry, Lack, Subject};
use crate::requirement::{Requirement, Step};
use crate::{Assessed, Assessment, Evidence, Measured, Need, Span};

/// The requirements of a run, and all that decides them.
pub(crate) struct Required<'a> {
    pub(crate) evidence: &'a Evidence<'a>,
    pub(crate) assessment: &'a Assessment,
    pub(crate) measured: &'a [Measured],
    pub(crate) harms: &'a Harms<'a>,
}

impl Required<'_> {
    pub(crate) fn entries(&self) -> Vec<Draft> {
        let mut all = Vec::from_iter(self.measured.iter().map(|one| self.of_measured(one)));
        all.extend(self.assessment.others.iter().map(|(requirement, result)| {
            let block = self.block_of(requirement).or_else(|| self.block_of_functions(requirement, result));
            of_assessed(requirement, result).unless_blocked(block)
        }));
        all.extend(self.evidence.caveats.iter().filter_map(of_caveat));

        // A function that never works also explains why a fault found nothing to disturb.
        let has_cause =
            all.iter().any(|draft| matches!(draft.entry.lack(), Some(Lack::Untested | Lack::Unmet)));
        if never_succeeded(self.measured) && !has_cause && !self.evidence.is_cut_off() {
            let first = all.iter_mut().find(|draft| draft.entry.lack().is_some());
            first.into_iter().for_each(|draft| draft.is_first_cause = true);
        }
        all
    }

    fn block(&self, needs: Needs<'_>) -> Option<Lack> {
        self.unless_upgrade(self.harms.block(needs))
    }

    /// The step has no end if a function kept failing in it. A refusal that it has recorded is another failure.
    fn block_of_functions(&self, requirement: &Requirement, result: &Assessed) -> Option<Lack> {
        let is_unseen = *requirement == Step::Functions.into() && matches!(result, Assessed::Unseen(_));
        let last_examination = Span::since(self.evidence.began(RunPhase::FinalReads));
        self.block(Needs::Function(None, last_examination)).filter(|_| is_unseen)
    }

    /// An upgrade approves a release, so a known failure makes up for no requirement of it.
    fn unless_upgrade(&self, block: Option<Lack>) -> Option<Lack> {
        let upgrade = Requirement::from(Step::Upgrade);
        let is_upgrade = self.assessment.others.iter().any(|(requirement, _)| *requirement == upgrade);

        match block? {
            Lack::Blocked { by, node, .. } if is_upgrade && !covers(commands::FAILED, &by) => {
                Some(Lack::Blocked { by, node, anomaly: None })
            }
            block => Some(block),
        }
    }

    /// For a requirement on the faults of one kind, or of any. Each injection was a chance to meet it, and so was the end of a
    /// load without one.
    fn block_of_faults(&self, kind: Option<&str>) -> Option<Lack> {
        let load = self.evidence.load();
        let own =
            fault_events(self.evidence.events).filter(|event| kind.is_none_or(|kind| kind == event.kind));
        let tried = own.filter(|event| matches!(event.phase, FaultPhase::Injected | FaultPhase::Skipped));

        let mut chances = Vec::from_iter(tried.map(|event| event.time).filter(|time| load.contains(*time)));
        if chances.is_empty() {
            chances.push(load.to);
        }
        self.unless_upgrade(self.harms.block_most(&chances, load.to))
    }

    fn of_measured(&self, measured: &Measured) -> Draft {
        let Measured { need, found, least, words } = measured;
        let subject = match need {
            Need::Operations(name) => Subject::Function { name: (*name).to_owned(), under_faults: false },
            Need::OperationsUnderFaults(name) => {
                Subject::Function { name: (*name).to_owned(), under_faults: true }
            }
            Need::Overlaps => Requirement::Overlaps { least: *least }.into(),
            Need::Verified(name) => Subject::Fault { name: name.clone() },
            Need::Effect(fault) => Requirement::Effect { fault: fault.clone() }.into(),
            Need::FinalReads => Requirement::FinalReads.into(),
            Need::Replicas => Requirement::Replicas.into(),
        };
        if measured.is_met() {
            return Entry::shown(subject, words.clone()).into();
        }

        let draft =
            Draft::from(Entry::open(subject, Lack::TooFew { found: *found, least: *least }, words.clone()));
        let load = self.evidence.load();
        let needs = match need {
            // What also fails while the system serves has another cause.
            Need::Operations(name) | Need::OperationsUnderFaults(name)
                if fails_beside(name, &self.harms.outages(), self.evidence) =>
            {
                return draft;
            }
            Need::Operations(_) | Need::OperationsUnderFaults(_) | Need::Overlaps => {
                Needs::Count { during: load, found: *found, least: *least }
            }
            Need::Verified(kind) | Need::Effect(kind) => {
                return draft.unless_blocked(self.block_of_faults(Some(kind)));
            }
            Need::FinalReads => return self.of_final_reads(draft),
            Need::Replicas => Needs::Replicas(self.evidence.closing()),
        };
        draft.unless_blocked(self.block(needs))
    }

    /// They are blocked if each node that lacks them is. Each other node that has failed a read is a doubt.
    fn of_final_reads(&self, mut draft: Draft) -> Draft {
        let Evidence { info, history, events, caveats, .. } = *self.evidence;
        let reads = FinalReads::of(info, &history.operations, events, caveats);

        let mut blocks = Vec::new();
        for node in reads.failed() {
            let doubt = reads.doubt(node);
            let read = doubt.as_ref().and_then(Incident::first);
            let span = read.map_or(self.evidence.closing(), |read| Span { from: read.from, to: read.to });

            // A run whose last heal has failed reads through no node.
            let block = self.block(if span.from == Span::END {
                Needs::AllNodes(span)
            } else {
                Needs::Node(node, span)
            });
            let block = block
                .or_else(|| self.block(Needs::Function(Some((&reads.last_function(node)?, node)), span)));
            draft.doubts.extend(doubt.filter(|_| block.is_none()));
            blocks.push(block);
        }

        if !draft.doubts.is_empty() {
            draft.entry = Entry::open(draft.entry.subject, Lack::Unanswered, draft.entry.explanation);
        }
        let blocks: Option<Vec<Lack>> = blocks.into_iter().collect();
        let weakest = blocks
            .into_iter()
            .flatten()
            .min_by_key(|lack| matches!(lack, Lack::Blocked { anomaly: Some(_), .. }));
        draft.unless_blocked(weakest)
    }

    /// `None` if no failure can keep a run from meeting it. The match has no wildcard, so that a new kind needs a rule.
    fn block_of(&self, requirement: &Requirement) -> Option<Lack> {
        let load = self.evidence.load();
        let closing = self.evidence.closing();

        self.block(match requirement {
            Requirement::Workload
            | Requirement::Operations { .. }
            | Requirement::Overlaps { .. }
            | Requirement::Results
            | Requirement::ServedAfterUpgrade { .. }
            | Requirement::Session => Needs::most_of(load),
            Requirement::Effect { fault } | Requirement::Outage { fault, .. } => {
                return self.block_of_faults(Some(fault));
            }
            Requirement::AnyEffect { .. }
            | Requirement::LongFault { .. }
            | Requirement::Failover
            | Requirement::CommandMeetsFault => return self.block_of_faults(None),
            Requirement::Healing => {
                let failed =
                    fault_events(self.evidence.events).find(|event| event.phase == FaultPhase::Failed);
                Needs::AllNodes(failed.map_or(closing, |event| Span::at(event.time)))
            }
            Requirement::FinalReads | Requirement::CommandsEnd => Needs::AllNodes(closing),
            Requirement::Command { names, .. } => Needs::Command(names, closing),
            Requirement::Replicas => Needs::Replicas(closing),
            // A run whose last heal has failed ends without asking whether the system serves.
            Requirement::Recovery => Needs::AllNodes(Span::at(Span::END)),
            Requirement::Check { .. } => Needs::Service(Span::at(closing.from)),
            Requirement::Step { step } => match step {
                Step::Joins | Step::Samples | Step::ManyKeys => {
                    Needs::AllNodes(Span { from: Nanos(0), to: load.from })
                }
                Step::WarmUp | Step::Clients => Needs::most_of(load),
                Step::Functions | Step::FinalReads => Needs::AllNodes(closing),
                Step::Assertions | Step::Logs | Step::Recording | Step::Upgrade | Step::End => return None,
            },
            Requirement::MissingFault { .. }
            | Requirement::OldData
            | Requirement::Terms { .. }
            | Requirement::CrashStates { .. }
            | Requirement::Confirmation
            | Requirement::Unknown => return None,
        })
    }
}

pub(crate) fn of_assessed(requirement: &Requirement, result: &Assessed) -> Draft {
    let subject = Subject::from(requirement.clone());
    let cause = match result {
        Assessed::Met(clause) => return Entry::shown(subject, clause.clone()).into(),
        Assessed::Unseen(clause) => return Entry::open(subject, Lack::Unseen, clause.clone()).into(),
        Assessed::Unmet(sentences) => sentences.clone(),
    };

    let open = |because| Draft::from(Entry::open(subject, because, cause));
    match meaning(requirement) {
        Meaning::LowCoverage => open(Lack::Unmet),
        Meaning::Untested => {
            open(Lack::Untested).doubting(untested(&requirement.to_string()), Doubt::Untested)
        }
        Meaning::Unanswered(kind) => open(Lack::Unanswered).doubting(Symptom::of_kind(kind), Doubt::NoAnswer),
    }
}

/// What it means that a requirement has a cause for not being met.
enum Meaning {
    LowCoverage,
    Untested,
    /// With the kind of the symptom.
    Unanswered(&'static str),
}

/// The match has no wildcard, so that a new kind of requirement cannot become low coverage by default.
fn meaning(requirement: &Requirement) -> Meaning {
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
        | Requirement::CrashStates { .. } => Meaning::LowCoverage,
        // These have incidents of their own.
        Requirement::FinalReads | Requirement::Recovery | Requirement::Confirmation => Meaning::LowCoverage,
        Requirement::MissingFault { .. }
        | Requirement::LongFault { .. }
        | Requirement::Healing
        | Requirement::Command { .. }
        | Requirement::OldData
        | Requirement::Terms { .. }
        | Requirement::Unknown => Meaning::Untested,
        Requirement::CommandsEnd => Meaning::Unanswered("command-hangs"),
        Requirement::Step { step } => match step {
            Step::Joins
            | Step::ManyKeys
            | Step::WarmUp
            | Step::Clients
            | Step::Assertions
            | Step::Recording
            | Step::Upgrade
            | Step::End => Meaning::Untested,
            Step::Samples => Meaning::Unanswered("unanswered-sample"),
            Step::Functions => Meaning::Unanswered("refused-function"),
            Step::FinalReads => Meaning::Unanswered("unanswered-read"),
            Step::Logs => Meaning::Unanswered("unsearched-log"),
        },
    }
}

fn of_caveat(caveat: &Caveat) -> Option<Draft> {
    match caveat {
        Caveat::Untested { detail } => {
            let draft = Draft::from(Entry::open(Subject::Stated, Lack::Untested, detail.clone()));
            Some(draft.doubting(untested(""), Doubt::Untested))
        }
        Caveat::MissingFault(MissingFault { fault, cause, required: true, .. }) => {
            let clause = format!("`{fault}` was not tested: {cause}");
            let doubt =
                Incident::new(untested(fault), Standing::Doubt(Doubt::Untested), format!("{clause}."));

            let subject = Requirement::MissingFault { fault: fault.clone() }.into();
            Some(Draft { doubts: vec![doubt], ..Entry::open(subject, Lack::MissingFault, clause).into() })
        }
        _ => None,
    }
}

fn untested(what: &str) -> Symptom {
    Symptom { name: what.to_owned(), ..Symptom::of_kind("untested") }
}
