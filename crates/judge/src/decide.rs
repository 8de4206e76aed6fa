//! From the evidence of a run and the findings of its checks to its ledger, and from that to the verdict.
//!
//! Precedence: violation > infrastructure > unknown > valid.

#[cfg(test)]
mod pairs;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;

use checker::events::is_client_replacement;
use checker::{
    Anomaly, AvailabilityLimits, CheckError, CheckResult, Counts, Coverage, Finding, RunOutcome, Sighting,
    Sightings, Verdict,
};
use history::{Header, History, RunInfo};

use crate::anomalies::{self, Shown};
use crate::caveats::Caveats;
use crate::coverage::{advice, tallies};
use crate::decision::{Cause, Decision};
use crate::entries::{self, Draft, Required};
use crate::harm::{self, Harms};
use crate::incident::{Incident, Incidents, Standing};
use crate::ledger::{Entry, Lack, State, Subject};
use crate::requirement::Requirement;
use crate::seen::unseen_sync::{self, UndoneSync};
use crate::seen::{self, Judged, Proof};
use crate::timeline::Circumstance;
use crate::{
    Assessed, Assessment, Evidence, Fact, Ledger, Seen, Sign, Span, Timeline, order, remarks, run_health,
};

/// A run, with all that had to be done outside this crate.
pub struct Case<'a> {
    pub evidence: Evidence<'a>,
    /// The results of the checks of the history.
    pub findings: Vec<Finding>,
    /// Those of the checks of other files: traces, terms, assertions, the replicas of further roles.
    pub other_findings: Vec<Finding>,
    /// The error of a check of the history that has not worked.
    pub error: Option<CheckError>,
    /// The failures that neither the evidence nor a finding shows by itself.
    pub seen: Vec<Seen>,
    /// The facts that need the plan of the run.
    pub circumstances: Vec<Circumstance>,
    pub requirements: &'a [Requirement],
    pub assessment: Assessment,
    /// Those that the run has promised.
    pub limits: Option<AvailabilityLimits>,
    /// Whether the user knows of a kind of anomaly. That changes only their order.
    pub is_known: &'a dyn Fn(&str) -> bool,
}

impl<'a> Case<'a> {
    /// One without checks of its history, and without requirements.
    pub fn new(evidence: Evidence<'a>) -> Self {
        Self {
            evidence,
            findings: Vec::new(),
            other_findings: Vec::new(),
            error: None,
            seen: Vec::new(),
            circumstances: Vec::new(),
            requirements: &[],
            assessment: Assessment::default(),
            limits: None,
            is_known: &|_| false,
        }
    }

    pub(crate) fn failures(&self, timeline: &Timeline) -> Vec<Judged> {
        let evidence = &self.evidence;

        let mut all = seen::upgrade::all(self.requirements, evidence);
        all.extend_from_slice(&self.seen);
        all.extend(self.findings.iter().flat_map(|one| seen::checks::of_history(one, evidence, self.limits)));
        all.extend(self.other_findings.iter().flat_map(|one| seen::checks::of_reports(one, evidence)));
        all.extend(seen::processes::all(evidence, timeline));
        all.extend(seen::servers::all(evidence));
        all.extend(seen::samples::all(evidence));
        all.extend(seen::examination::all(evidence));
        seen::tracing::mark(&mut all, evidence, timeline);

        all.iter_mut().for_each(|seen| seen::shards::mark(seen, evidence));

        let losses = UndoneSync::all(evidence.entries);
        let marked =
            all.into_iter().map(|seen| unseen_sync::mark(seen, &losses, &evidence.history.operations));
        marked.map(|seen| Judged::new(seen, timeline)).collect()
    }

    /// The results before any failure has a standing, in the order of the verdict's table. Each failure has its check among them.
    fn checks(&self, judged: &[Judged]) -> Vec<CheckResult> {
        let found = self.findings.iter().chain(&self.other_findings);
        let mut all = Vec::from_iter(found.map(|finding| finding.result.clone()));
        all.extend(run_health::results(self.evidence.events, judged));

        for Judged { seen, .. } in judged {
            if all.iter().all(|check| check.name != seen.check) {
                let failures = judged.iter().filter(|other| other.seen.check == seen.check).count();
                all.insert(0, Finding::new(&seen.check, failures as u64, Vec::new(), None).result);
            }
        }
        all
    }

    /// Numbers the anomalies in the order of the verdict, and tells the violations their ids.
    fn anomalies(&self, judged: &mut [Judged]) -> Vec<Shown> {
        let Evidence { history, events, caveats, .. } = self.evidence;

        let mut all = anomalies::of(judged, &self.findings, events);
        for Shown { anomaly, .. } in &mut all {
            remarks::compare_with_leaders(anomaly, history, events);
            Caveats(caveats).add_hints(anomaly, &history.operations);
        }
        order::sort(&mut all, history, events);
        order::put_known_last(&mut all, self.is_known);

        for (number, Shown { anomaly, failures }) in (1..).zip(&mut all) {
            anomaly.id = format!("A{number}");
            for position in failures {
                let failure = &mut judged[*position];
                failure.anomaly = Some(anomaly.id.clone());
                if matches!(failure.seen.proof, Proof::Anomaly(_)) {
                    failure.seen.symptom.title = anomaly.name().to_owned();
                }
            }
        }
        all
    }
}

/// The one function that judges a run, a run so far, or a state of a crash test.
pub fn decide(case: &Case<'_>) -> Decision {
    let Case { evidence, assessment, .. } = case;
    let Evidence { info, history, events, caveats, .. } = *evidence;
    let operations = &history.operations;

    let timeline = Timeline::of(evidence, case.circumstances.iter().cloned());
    let mut judged = case.failures(&timeline);
    let shown = case.anomalies(&mut judged);
    let harms = Harms::of(&judged, evidence, &assessment.counts.writers);

    let mut measured = assessment.measure(info, operations, events, caveats);
    measured.retain(|one| !Caveats(caveats).replaces(&one.need));
    let checks = case.checks(&judged);

    let block = |check: &CheckResult| entries::block(check, &harms, evidence);
    let mut drafts =
        Vec::from_iter(checks.iter().flat_map(|check| entries::of_check(check, &judged, &block)));
    drafts.extend(entries::waits(evidence, &timeline, &harms));
    drafts.extend(Required { evidence, assessment, measured: &measured, harms: &harms }.entries());
    drafts.push(entries::end(evidence, drafts.iter().any(|draft| draft.entry.lack().is_some())));
    drafts.extend(entries::errors(evidence, &timeline, &harms, case.error.as_ref()));
    let (ledger, doubts) = entries::sorted(drafts);

    let advice = LazyCell::new(|| advice(info, operations, events, &assessment.counts, &measured, caveats));
    let cause = |at: usize| Cause::of(&ledger.entries[at], &doubts[at], &advice, Caveats(caveats));
    let unexplained = ledger.unexplained().next().and_then(|first| ledger.entries.element_offset(first));

    let mut faults = tallies(info, events);
    for tally in faults.iter_mut().filter(|tally| Caveats(caveats).is_missing(&tally.kind)) {
        tally.evidenced = 0;
        tally.effective = 0;
    }

    let RunInfo { run_id, plan_id, target, workload, nemesis, seed, repro, .. } = info.clone();
    let verdict = Verdict {
        outcome: ledger.outcome(),
        checks: checks.iter().map(|check| entries::conclude(check, &judged)).collect(),
        anomalies: shown.iter().map(|one| one.anomaly.clone()).collect(),
        coverage: ledger.coverage(),
        ..Verdict {
            run_id,
            plan_id,
            target,
            workload,
            nemesis,
            seed,
            faults,
            repro,
            ..undecided(None, Counts::of(history))
        }
    };
    let first = match verdict.outcome {
        RunOutcome::Valid => Cause::Satisfied {
            without: Caveats(caveats).without(),
            is_without_faults: info.nemesis.is_empty(),
            replaced_clients: (0..operations.len())
                .filter(|at| is_client_replacement(operations, *at))
                .count(),
            evidence: None,
        },
        _ => cause(0),
    };

    Decision {
        remarks: remarks::all(evidence, &verdict, &first, &judged),
        incidents: incidents(&shown, &judged, open_doubts(&ledger, &doubts, evidence, &timeline)),
        sightings: sightings(&shown, &judged),
        remainder: unexplained.map(cause),
        conditions: Vec::new(),
        cause: first,
        verdict,
        ledger,
    }
}

/// What an interrupt or an error of the harness has left open is their consequence, and no doubt.
fn open_doubts(
    ledger: &Ledger,
    doubts: &[Vec<Incident>],
    evidence: &Evidence<'_>,
    timeline: &Timeline,
) -> Vec<Incident> {
    let has = |lack| ledger.entries.iter().any(|entry| entry.lack() == Some(&lack));
    let is_whole = !has(Lack::Broken) && !has(Lack::FailedFast) && !evidence.is_cut_off();

    let needs_whole =
        |entry: &Entry| matches!(entry.lack(), Some(Lack::Untested | Lack::MissingFault | Lack::Undecided));
    let standing = ledger.entries.iter().zip(doubts).filter(|(entry, _)| is_whole || !needs_whole(entry));

    let follows_shortage = |doubt: &&Incident| {
        let end = doubt.first().map_or(Span::END, |occurrence| occurrence.to);
        timeline.with(Fact::Shortage).any(|shortage| shortage.span.contains(end))
    };
    standing.flat_map(|(_, own)| own).filter(|doubt| !follows_shortage(doubt)).cloned().collect()
}

/// The violations in the order of their anomalies, then doubts, then what was excused.
fn incidents(shown: &[Shown], judged: &[Judged], open_doubts: Vec<Incident>) -> Vec<Incident> {
    let mut all = Incidents::default();
    for Shown { anomaly, failures } in shown {
        all.extend(failures.iter().map(|position| &judged[*position]).map(
            |failure| match failure.seen.proof {
                Proof::OfCheck => failure.incident(failure.explanation()),
                _ => Incident { extent: anomaly.extent, ..failure.incident(anomaly.explanation.clone()) },
            },
        ));
    }

    let others = judged.iter().filter(|failure| !failure.is_violation());
    all.extend(others.map(|failure| failure.incident(failure.explanation())).chain(open_doubts));
    all.sorted()
}

/// An operation has its node and its time itself, and the beginning of an outage is in the history.
fn sightings(shown: &[Shown], judged: &[Judged]) -> Sightings {
    let sighting = |Shown { anomaly, failures }: &Shown| {
        let all = failures.iter().map(|position| &judged[*position].seen);
        let has_event = |seen: &Seen| {
            matches!((seen.sign, &seen.proof), (Sign::Outage | Sign::UnansweredChange, Proof::Anomaly(_)))
        };
        let mut own = all.filter(|seen| seen.operation.is_none() && !has_event(seen));
        let (node, span) = own.find_map(|seen| Some((seen.node.clone(), seen.span?)))?;
        Some((anomaly.id.clone(), Sighting { node, from: span.from, to: span.to }))
    };
    shown.iter().filter_map(sighting).collect()
}

impl Decision {
    /// For a history without faults, logs and coverage requirements: its header, the outcomes of its operations, and its findings.
    pub fn of_counted(header: Option<&Header>, operations: Counts, findings: Vec<Finding>) -> Self {
        let info = RunInfo::default();
        let history = History::default();
        let case = Case { findings, ..Case::new(Evidence::new(&info, &history, &[])) };

        let mut judged = case.failures(&Timeline::default());
        let shown = case.anomalies(&mut judged);
        let checks = Vec::from_iter(case.findings.iter().map(|finding| finding.result.clone()));

        let mut drafts =
            Vec::from_iter(checks.iter().flat_map(|check| entries::of_check(check, &judged, &|_| None)));
        let idle =
            Entry::open(Subject::Stated, Lack::Unseen, "no operation of the history ended ok".to_owned());
        drafts.push(if operations.ok == 0 { idle } else { Entry::shown(Subject::End, String::new()) }.into());

        let anomalies = shown.into_iter().map(|one| one.anomaly).collect();
        let satisfied =
            Cause::Satisfied { without: None, is_without_faults: false, replaced_clients: 0, evidence: None };
        Self::of_entries(Verdict { checks, anomalies, ..undecided(header, operations) }, drafts, satisfied)
    }

    /// The decision on a crash test. `verdict` has the anomalies of its states, which were judged one by one, and `incidents` have
    /// their ids. `ended_by` is the failure of the recording, if that has left no states. `summary` is the reason if it is valid.
    pub fn of_states(
        verdict: Verdict,
        error: Option<String>,
        results: &[(Requirement, Assessed)],
        incidents: Incidents,
        ended_by: Option<&Anomaly>,
        summary: String,
    ) -> Self {
        let states = |state, explanation| Entry {
            subject: Subject::Check { name: CRASH_STATES.into() },
            state,
            explanation,
        };
        let mut all = Vec::from_iter(
            verdict.coverage.met.iter().map(|text| Entry::shown(Subject::Stated, text.clone())),
        );

        let anomalies = Vec::from_iter(verdict.anomalies.iter().map(|anomaly| anomaly.id.clone()));
        all.extend((!anomalies.is_empty()).then(|| states(State::Violated { anomalies }, String::new())));
        all.extend(error.map(|error| Entry::open(Subject::Harness, Lack::Broken, error)));

        for incident in incidents.iter() {
            let state = match incident.standing {
                Standing::Doubt(why) if why.has_symptom() => State::Doubted,
                Standing::Doubt(_) => State::Open { because: Lack::Unanswered },
                // One beyond the limit of findings has no proof of its own.
                Standing::Violation if verdict.anomalies.is_empty() => State::Doubted,
                Standing::Violation | Standing::Excused(_) => continue,
            };
            all.push(states(state, incident.explanation.clone()));
        }

        let mut drafts = Vec::from_iter(all.into_iter().map(Draft::from));
        for (requirement, result) in results {
            drafts.push(
                entries::of_assessed(requirement, result).unless_blocked(ended_by.map(harm::of_recording)),
            );
        }
        let decision = Self::of_entries(verdict, drafts, Cause::Survived(summary));
        Self { incidents: incidents.sorted(), ..decision }
    }

    fn of_entries(verdict: Verdict, drafts: Vec<Draft>, if_valid: Cause) -> Self {
        let (ledger, _) = entries::sorted(drafts);
        let cause = |entry: &Entry| Cause::of(entry, &[], &LazyCell::new(|| None), Caveats(&[]));

        let outcome = ledger.outcome();
        let remainder = ledger.unexplained().next().map(cause);
        Self {
            verdict: Verdict { outcome, coverage: ledger.coverage(), ..verdict },
            cause: if outcome == RunOutcome::Valid { if_valid } else { cause(&ledger.entries[0]) },
            remainder,
            conditions: Vec::new(),
            remarks: Vec::new(),
            incidents: Vec::new(),
            sightings: Sightings::new(),
            ledger,
        }
    }
}

/// The name of the one check of a crash test.
pub const CRASH_STATES: &str = "crash-states";

/// A verdict without findings.
fn undecided(header: Option<&Header>, operations: Counts) -> Verdict {
    Verdict {
        schema: 1,
        run_id: header.map(|h| h.run_id.clone()).unwrap_or_default(),
        plan_id: String::new(),
        outcome: RunOutcome::Unknown,
        reason: String::new(),
        target: String::new(),
        workload: header.map(|h| h.workload.clone()).unwrap_or_default(),
        nemesis: Vec::new(),
        seed: 0,
        operations,
        checks: Vec::new(),
        anomalies: Vec::new(),
        faults: Vec::new(),
        coverage: Coverage::default(),
        repro: String::new(),
    }
}
