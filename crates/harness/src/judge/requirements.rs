//! The requirements of a stored run, and the results of those that need its workload or its record.

pub(super) mod executions;
mod last_command;
mod old_data;

use checker::{Claim, Finding, Requirements};
use history::{Caveat, FaultPhase, Note, Operations, Outcome, Roles, RunEvent, RunPhase, Topic};
use internal::lists::Order;
use judge::requirement::{Requirement, Step, StepEnd};
use judge::requirements::{shown_if, unless_any};
use judge::timeline::Circumstance;
use judge::{Assessed, Assessment};
use judge::{Fact, Span};
use workloads::own::interned;
use workloads::{Run, Workload, evidence};

use super::terms;
use crate::store::Record;

/// Everything that a run has recorded, and the results of its checks.
pub(super) struct Facts<'a> {
    pub(super) record: &'a Record,
    pub(super) roles: &'a Roles,
    pub(super) workload: &'a dyn Workload,
    pub(super) run: &'a Run<'a>,
    pub(super) findings: &'a [Finding],
}

/// The requirements of a stored run that is checked for this claim.
pub(super) fn of_record(record: &Record, workload: &dyn Workload, claim: Option<Claim>) -> Vec<Requirement> {
    let counted = |one: &Requirement| match one {
        Requirement::Workload => of_workload(record, workload),
        _ => vec![one.clone()],
    };
    let mut all = Vec::from_iter(record.origin.requirements.iter().flat_map(counted));

    // `check --consistency` may ask for another claim than the plan did.
    all.retain(|one| *one != Requirement::Session);
    let has_sessions = matches!(claim.or(workload.claim()), Some(Claim::Sessions | Claim::Session(_)));
    if let Some(position) = all.iter().position(|one| *one == Requirement::Results)
        && has_sessions
        && !record.info.nemesis.is_empty()
    {
        all.insert(position, Requirement::Session);
    }
    all
}

fn of_workload(record: &Record, workload: &dyn Workload) -> Vec<Requirement> {
    let needs = workload.requirements(record.info.time_limit_ms as f64 / 1000.0);
    let unused = Vec::from_iter(record.unused_functions.iter().map(String::as_str));
    Requirement::of_workload(&needs, &unused, !record.info.nemesis.is_empty())
}

/// The part of the requirements that the checker counts, without results.
pub(crate) fn counted(requirements: &[Requirement], workload: &dyn Workload) -> Assessment {
    let Requirements { readers, writers, .. } = workload.requirements(0.0);
    let mut counts = Requirements { readers, writers, ..Requirements::default() };
    let mut named_faults = Vec::new();

    for requirement in requirements {
        match requirement {
            Requirement::Operations { least } => {
                counts.functions.extend(least.iter().map(|(function, least)| (interned(function), *least)))
            }
            Requirement::Overlaps { least } => counts.overlaps = *least,
            Requirement::FinalReads => counts.final_reads = true,
            Requirement::Replicas => counts.replicas = true,
            Requirement::Effect { fault } => named_faults.push(fault.clone()),
            _ => {}
        }
    }
    Assessment { counts, named_faults, ..Assessment::default() }
}

/// The result of a requirement that is not counted, if further faults could still meet it.
pub(crate) fn of_faults(
    requirement: &Requirement,
    operations: &Operations,
    events: &[RunEvent],
) -> Option<Assessed> {
    match requirement {
        Requirement::CommandMeetsFault => {
            unless_any(executions::none_under_faults(operations, events), requirement).pop()
        }
        _ => judge::requirements::of_faults(requirement, operations, events),
    }
}

impl Facts<'_> {
    /// Also returns remarks for a valid verdict.
    pub(super) fn assess(&self, requirements: &[Requirement]) -> (Assessment, Vec<Note>) {
        // An overload explains all else that is missing.
        let was_overloaded = self.was_overloaded();
        let mut ordered = Vec::from_iter(requirements);
        ordered.order_by_key(|one| !(was_overloaded && **one == Requirement::Recovery));

        let mut assessment = counted(requirements, self.workload);
        let mut remarks = Vec::new();
        for requirement in ordered {
            let results = self.results(requirement, &mut remarks);
            assessment.others.extend(results.into_iter().map(|result| (requirement.clone(), result)));
        }
        (assessment, remarks)
    }

    fn results(&self, requirement: &Requirement, remarks: &mut Vec<Note>) -> Vec<Assessed> {
        use Requirement::*;

        let Run { history, events, .. } = *self.run;
        let operations = &history.operations;
        let shown_if = |is_shown| vec![shown_if(is_shown, requirement)];

        match requirement {
            Recovery if self.was_overloaded() => vec![Assessed::Unmet(self.overload())],
            Results => unless_any(self.missing_results(remarks), requirement),
            OldData => vec![self.old_data()],
            CommandMeetsFault => Vec::from_iter(of_faults(requirement, operations, events)),
            CommandsEnd if let Some(hang) = executions::first_hang(operations) => vec![Assessed::Unmet(hang)],
            CommandsEnd if self.record.measures_speed() => shown_if(true),
            Command { .. } | CommandsEnd if RunPhase::FinalReads.began(events).is_none() => shown_if(false),
            CommandsEnd => shown_if(true),
            Command { names, executions } => {
                unless_any(last_command::missing(names, *executions, operations, events), requirement)
            }
            Check { name } => shown_if(
                self.findings
                    .iter()
                    .any(|finding| finding.result.name == *name && !finding.result.is_untested()),
            ),
            Terms { role } => {
                match self.record.terms.iter().find(|terms| terms.role == *role && terms.polls > 0) {
                    Some(terms) => {
                        unless_any((terms.readable == 0).then(|| terms::unreadable(terms)), requirement)
                    }
                    None => shown_if(false),
                }
            }
            _ => judge::requirements::results(requirement, operations, events, &self.record.steps, remarks)
                .unwrap_or_else(|| shown_if(false)),
        }
    }

    /// The fact that the system had not served steadily before its first fault, if that matters.
    pub(super) fn unsteadiness(&self) -> Option<Circumstance> {
        let has_chosen_data = self.record.origin.campaign.as_ref().is_some_and(|link| link.has_chosen_data);
        let fact = if has_chosen_data { Fact::ChosenData } else { Fact::Unsteady };
        self.was_overloaded().then(|| Circumstance::new(fact, Span::ALWAYS).with_detail(self.overload()))
    }

    fn ends(&self, step: Step) -> impl Iterator<Item = &StepEnd> {
        self.record.steps.iter().filter(move |end| end.step == step)
    }

    fn missing_results(&self, remarks: &mut Vec<Note>) -> Vec<String> {
        let mut causes = Vec::new();
        for caveat in evidence::missing(self.workload, self.run.history) {
            match caveat {
                Caveat::Remark { detail } => remarks.push(Topic::Gap.note(detail)),
                Caveat::Untested { detail } => causes.push(detail),
                other => unreachable!("invariant: {other:?} is not about results"),
            }
        }

        let unsent = &self.record.evidence.unsent;
        if !unsent.is_empty() {
            let names = unsent.join("`, `");
            remarks.push(Topic::Limit.note(format!("Not offered by the client, and not tested: `{names}`.")));
        }
        causes
    }

    /// Whether the system did not serve after its faults, and had not done so steadily before them either.
    fn was_overloaded(&self) -> bool {
        let Run { history, events, .. } = *self.run;
        let crashed = judge::timeline::without_quorum(self.roles, events);
        let is_unexplained = |event: &RunEvent| matches!(event, RunEvent::NotRecovered { time, .. } if !crashed.iter().any(|span| span.contains(*time)));
        let has_failed = events.iter().any(is_unexplained)
            || self.record.caveats.iter().any(|caveat| matches!(caveat, Caveat::NotServed { .. }));
        let Some(warm_up) = self.ends(Step::WarmUp).next().filter(|_| has_failed) else { return false };

        let first_fault =
            events.iter().find(|event| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. }));
        let Some((load, first_fault)) = RunPhase::Load.began(events).zip(first_fault) else { return false };

        // A run without an extension has not waited for steady writes.
        let operations = &history.operations;
        let is_early_success = |at| {
            operations.outcome(at) == Outcome::Ok
                && operations.call(at) >= load
                && operations.ret(at) < Some(first_fault.time())
        };
        !warm_up.problems.is_empty() || !(0..operations.len()).any(is_early_success)
    }

    /// The remarks of the run name the varied data.
    fn overload(&self) -> String {
        let Record { info, options, .. } = self.record;
        let load =
            format!("{} operations from {} clients", self.run.history.operations.len(), info.concurrency);
        let advice = match options.vary.join(",").as_str() {
            "" => ". Use a lower --rate; `--faults none` shows whether it stops serving by itself".to_owned(),
            ways => format!(", with `--vary {ways}`. Give it less data with [limits], or use a lower --rate"),
        };
        format!(
            "The system did not serve after the faults, but it had not served steadily before the first fault either, so its recovery \
    was not tested. It got {load}{advice}."
        )
    }
}
