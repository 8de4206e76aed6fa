//! Compares the facts of a run with the requirements of its plan. What the facts do not show is not met.

pub(super) mod executions;
mod failover;
mod last_command;
mod long_fault;
mod outage;
mod sessions;

use std::collections::BTreeMap;

use checker::{Assessed, Assessment, Claim, Finding, Requirements};
use formats::requirement::{Requirement, Step, StepEnd};
use history::{Caveat, FaultPhase, Nanos, Note, Operations, Outcome, RunEvent, RunPhase, Topic};
use internal::lists::Order;
use workloads::own::interned;
use workloads::{Run, Workload, evidence};

use super::{terms, upgrade};
use crate::store::Record;

/// Everything that a run has recorded, and the results of its checks.
pub(super) struct Facts<'a> {
    pub(super) record: &'a Record,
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
    let cause = match requirement {
        Requirement::Failover => failover::missing(events),
        Requirement::CommandMeetsFault => executions::none_under_faults(operations, events),
        Requirement::Session => sessions::short_sessions(operations, events),
        Requirement::ServedAfterUpgrade { recovery_ms, readers } => {
            return upgrade::assessed(
                requirement,
                Nanos::from_millis(*recovery_ms),
                readers,
                operations,
                events,
            );
        }
        Requirement::Outage { fault, length_ms, chosen_nodes } => {
            match outage::course(fault, Nanos::from_millis(*length_ms), events) {
                // It comes only once.
                outage::Course::Short(_) if !chosen_nodes.is_empty() => return None,
                course => outage::shortfall(fault, &course),
            }
        }
        Requirement::LongFault { faults, victim, limit_ms } => {
            let is_met =
                long_fault::was_survived(faults, victim, Nanos::from_millis(*limit_ms), operations, events);
            let advice = "Use `kill` or `pause`, and leave --time-limit out or raise it.";
            (!is_met).then(|| {
                format!(
                    "Availability is tested only if {requirement}, and clients are served meanwhile. {advice}"
                )
            })
        }
        _ => return None,
    };
    unless_any(cause, requirement).pop()
}

pub(super) fn shown_if(is_shown: bool, requirement: &Requirement) -> Assessed {
    if is_shown {
        Assessed::Met(requirement.to_string())
    } else {
        Assessed::Unseen(format!("nothing shows that {requirement}"))
    }
}

/// One result for each cause, or else the requirement as met.
pub(super) fn unless_any(
    causes: impl IntoIterator<Item = String>,
    requirement: &Requirement,
) -> Vec<Assessed> {
    let unmet = Vec::from_iter(causes.into_iter().map(Assessed::Unmet));
    if unmet.is_empty() { vec![shown_if(true, requirement)] } else { unmet }
}

impl Facts<'_> {
    /// Also returns remarks for a valid verdict.
    pub(super) fn assess(&self, requirements: &[Requirement]) -> (Assessment, Vec<Note>) {
        let mut assessment = counted(requirements, self.workload);
        assessment.was_unsteady = self.was_overloaded();

        // An overload explains all else that is missing.
        let mut ordered = Vec::from_iter(requirements);
        ordered.order_by_key(|one| !(assessment.was_unsteady && **one == Requirement::Recovery));

        let mut remarks = Vec::new();
        assessment.others = ordered.into_iter().flat_map(|one| self.results(one, &mut remarks)).collect();
        (assessment, remarks)
    }

    /// The match has no wildcard, so that a new kind of requirement cannot pass without a rule.
    pub(super) fn results(&self, requirement: &Requirement, remarks: &mut Vec<Note>) -> Vec<Assessed> {
        use Requirement::*;

        let Run { history, events, .. } = *self.run;
        let operations = &history.operations;
        let shown_if = |is_shown| vec![shown_if(is_shown, requirement)];

        match requirement {
            // The checker has these: see `counted`, and the caveats on faults.
            Operations { .. }
            | Overlaps { .. }
            | FinalReads
            | Replicas
            | Effect { .. }
            | AnyEffect { .. }
            | MissingFault { .. } => Vec::new(),
            // A command may have stopped the faults, or ended the load.
            Outage { fault, length_ms, chosen_nodes } if !chosen_nodes.is_empty() => {
                let course = outage::course(fault, Nanos::from_millis(*length_ms), events);
                remarks.extend(outage::shortfall(fault, &course).map(|text| Topic::Gap.note(text)));
                if course == outage::Course::Complete { shown_if(true) } else { Vec::new() }
            }
            Failover
            | Session
            | ServedAfterUpgrade { .. }
            | CommandMeetsFault
            | LongFault { .. }
            | Outage { .. } => Vec::from_iter(of_faults(requirement, operations, events)),
            Results => unless_any(self.missing_results(remarks), requirement),
            Healing => shown_if(is_all_healed(events)),
            Recovery if self.was_overloaded() => vec![Assessed::Unmet(self.overload())],
            Recovery => shown_if(events.iter().any(|event| matches!(event, RunEvent::Recovered { .. }))),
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
            Step { step } if self.ends(*step).next().is_none() => shown_if(false),
            Step { step } => unless_any(self.ends(*step).flat_map(|end| end.problems.clone()), requirement),
            Requirement::Workload | CrashStates { .. } | Confirmation | Unknown => shown_if(false),
        }
    }

    /// Whether it needs a command to pass whose last execution is a violation.
    pub(super) fn has_failed_command(&self, requirement: &Requirement) -> bool {
        let Requirement::Command { names, .. } = requirement else { return false };
        let operations = &self.run.history.operations;

        let last = operations.iter().rfind(|one| names.contains(&one.f) && one.outcome != Outcome::Ok);
        last.is_some_and(|last| last.outcome == Outcome::Fail)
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
    pub(super) fn was_overloaded(&self) -> bool {
        let Run { history, events, .. } = *self.run;
        let has_failed = events.iter().any(|event| matches!(event, RunEvent::NotRecovered { .. }));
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
    pub(super) fn overload(&self) -> String {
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

fn is_all_healed(events: &[RunEvent]) -> bool {
    let mut active = BTreeMap::new();
    for event in events {
        let RunEvent::Fault { fault, phase, .. } = event else { continue };
        match phase {
            FaultPhase::Injected | FaultPhase::Healing => _ = active.insert(fault, *phase),
            FaultPhase::Healed => _ = active.remove(fault),
            // The heal is postponed until the end of the load, where its failure would be an error of the run.
            FaultPhase::Skipped if active.get(fault) == Some(&FaultPhase::Healing) => {
                _ = active.remove(fault)
            }
            _ => {}
        }
    }
    active.is_empty()
}
