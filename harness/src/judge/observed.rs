//! The one function that turns what was observed into a verdict.
//!
//! A run, a stored or killed one, a run that is still being watched, and each state of a sweep all end here. They
//! differ in what they have [`Observed`], and a state has no coverage to reach. No rule has a second copy.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use checker::availability::AvailabilityLimits;
use checker::coverage::faults_without_service;
use checker::incident::{Excuse, Incident, Incidents};
use checker::wrong_bytes::wrong_bytes;
use checker::{
    Anomaly, Assessment, Budget, CheckError, CheckOutcome, Claim, Decision, Expect, Finding, RunOutcome,
    Sighting, Verdict,
};
use formats::known::KnownKinds;
use formats::requirement::Requirement;
use history::{Caveat, History, Nanos, Note, Operation, Roles, RunEntry, RunEvent, RunInfo, RunPaths, Topic};
use workloads::bytes::Data;
use workloads::outcome::{self, unreadable_reads};
use workloads::{Promised, Run, Variation, Workload};

use super::criterion::Criterion;
use super::remainder::Premises;
use super::requirements::{self, Facts};
use super::{
    RunVerdict, backlog, commands, doubts, excuses, hints, journal, losses, not_started, omissions,
    recorded_claim, recorded_workload, roles, shortage, starved, typed_options, upgrade, varied,
};
use crate::availability::Limits;
use crate::files;
use crate::store::Record;

/// Whether the final reads have shown what the system holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FinalState {
    /// They have ended. What they lack, the system lacks.
    Complete,
    /// They have not begun, or were cut off.
    Incomplete,
}

/// Everything that is known about a run, or about one state of a sweep.
pub(crate) struct Observed {
    pub(super) history: History,
    events: Vec<RunEvent>,
    caveats: Vec<Caveat>,
    final_state: FinalState,
    /// When shakedown ran out of something that it needs.
    shortage: Option<Nanos>,
    /// The results of checks that read other files: traces, terms, the replicas of further roles.
    pub(crate) other_findings: Vec<Finding>,
    /// The failures that the history and the events do not show by themselves.
    pub(super) incidents: Incidents,
    /// The remarks among the caveats that may explain why the system did not recover.
    pub(super) recovery_hints: Vec<Caveat>,
    /// The file with the messages between the nodes.
    pub(super) messages: Option<PathBuf>,
    /// What keys and numbers have stood for.
    pub(crate) data: Option<Arc<Data>>,
}

impl Observed {
    /// `entries` have the circumstances of the exits among the `events`.
    pub(crate) fn new(
        mut history: History,
        entries: &[RunEntry],
        mut events: Vec<RunEvent>,
        mut caveats: Vec<Caveat>,
        mut final_state: FinalState,
    ) -> Self {
        let operations = &history.operations;
        let (shortage, caveat) = shortage::first(entries).unzip();
        caveats.splice(0..0, caveat);
        if shortage
            .is_some_and(|since| operations.iter().any(|one| one.is_final && shortage::has_met(&one, since)))
        {
            final_state = FinalState::Incomplete;
        }

        if final_state == FinalState::Incomplete && (0..operations.len()).any(|at| operations.is_final(at)) {
            // They count as ordinary operations: a queue that is half drained has not lost the other half.
            history.operations =
                operations.iter().map(|operation| Operation { is_final: false, ..operation }).collect();
        }

        let mut incidents = Incidents::default();
        starved::withdraw(&mut events, &caveats, &mut incidents);
        excuses::exits(entries, &events, &mut incidents);
        caveats.extend(excuses::given_up(entries));
        excuses::errors_after_faults(&mut caveats, &mut incidents);
        excuses::lines(&mut events, &mut caveats, &mut incidents);
        Self {
            history,
            events,
            caveats,
            final_state,
            shortage,
            other_findings: Vec::new(),
            incidents,
            recovery_hints: Vec::new(),
            messages: None,
            data: None,
        }
    }
}

/// What a run has to satisfy.
pub(crate) struct Judge {
    info: RunInfo,
    roles: Roles,
    workload: Box<dyn Workload>,
    criterion: Criterion,
    claim: Option<Claim>,
    /// Whether a check of the user would take missing final operations for a loss.
    needs_final_state: bool,
    known: KnownKinds,
    /// `None` for the states of a sweep.
    load: Option<WholeRun>,
}

/// What only a whole run has.
struct WholeRun {
    record: Record,
    requirements: Vec<Requirement>,
    promised: Option<Promised>,
    /// Set if a time without a successful write is worth a remark.
    election_timeout: Option<Nanos>,
}

impl WholeRun {
    /// Whether it has violations, and was not meant to end with them, as it is with `--expect` and `--fail-fast`.
    fn has_remainder(&self, verdict: &Verdict, events: &[RunEvent]) -> bool {
        let is_expected =
            self.record.info.expect.parse::<Expect>().is_ok_and(|expect| expect.is_met_by(verdict));

        let known = KnownKinds::with_entries(self.record.origin.campaign.as_ref());
        let has_failed_fast = events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. }))
            && known.lacks_any(&verdict.anomalies);
        verdict.outcome == RunOutcome::Violation && !is_expected && !has_failed_fast
    }
}

impl Judge {
    /// For a run, with another claim than its own if one is given.
    pub(super) fn of_run(record: &Record, paths: &RunPaths, claim: Option<Claim>) -> anyhow::Result<Self> {
        let mut judge = Self::new(record, paths, &files::state(paths), claim)?;

        let promised = record.info.availability.as_deref().map(str::parse::<Limits>).transpose();
        let promised = promised.map_err(|error| anyhow::anyhow!("run.json: availability: {error}"))?;

        // With these, clients send no write for a while on purpose.
        let pauses_writes =
            |name: &String| matches!(name.parse(), Ok(Variation::SplitClients | Variation::Bursts));
        let writes_steadily = !record.options.vary.iter().any(pauses_writes);
        judge.load = Some(WholeRun {
            record: record.clone(),
            requirements: requirements::of_record(record, &*judge.workload, judge.claim),
            promised: promised.map(|limits| limits.0),
            election_timeout: record
                .origin
                .election_timeout_ms
                .filter(|_| writes_steadily)
                .map(Nanos::from_millis),
        });
        Ok(judge)
    }

    /// For the recordings and the states of a sweep. `state` is the `{state}` of their job.
    pub(crate) fn of_states(record: &Record, paths: &RunPaths, state: &Path) -> anyhow::Result<Self> {
        let mut judge = Self::new(record, paths, state, None)?;
        judge.info.nemesis.clear();
        Ok(judge)
    }

    fn new(record: &Record, paths: &RunPaths, state: &Path, claim: Option<Claim>) -> anyhow::Result<Self> {
        let workload = recorded_workload(record, paths, state)?;
        if let Some(claim) = claim.filter(|_| record.own_workload.is_some() || record.commands.is_some()) {
            let name = workload.name();
            bail!(
                "`{name}` has a model or check of its own: it cannot be checked for `{claim}`; leave --consistency out"
            );
        }

        let recorded = if claim.is_none() { record.info.claim.as_str() } else { "" };
        let claim =
            claim.map_or_else(|| recorded_claim(&record.info, &*workload), |claim| Ok(Some(claim)))?;
        Ok(Self {
            info: roles::with_serving_nodes(record.scheduled_info(), &record.origin.roles),
            roles: match record.origin.roles.is_uniform() {
                true => Roles::uniform(record.info.nodes.clone()),
                false => record.origin.roles.clone(),
            },
            criterion: Criterion::of_workload(recorded_workload(record, paths, state)?, claim)?
                .for_recorded(recorded),
            workload,
            claim,
            needs_final_state: record
                .own_workload
                .as_ref()
                .is_some_and(|own| own.relies_on_final_operations()),
            known: KnownKinds::of_run(&record.info.expect, record.origin.campaign.as_ref()),
            load: None,
        })
    }

    /// The verdict, every failure that was seen, and what a run with violations lacks besides them.
    pub(crate) fn judge(&self, observed: &Observed, budget: &Budget) -> RunVerdict {
        let Observed { history, events, .. } = observed;
        let run = Run { history, events, promised: self.load.as_ref().and_then(|load| load.promised) };
        let mut caveats = observed.caveats.clone();

        // With a node that never ran, commands fail and work is left undone. That says nothing about the system.
        let not_started = self.not_started(&run);
        let has_started = not_started.is_empty();
        let (mut findings, error) = if has_started {
            self.findings(observed, &run, budget)
        } else {
            (observed.other_findings.clone(), None)
        };
        caveats.extend(not_started);
        let backlog = backlog::withdraw(&mut findings, &caveats);

        let requirements = self.load.as_ref().map(|load| &load.requirements[..]).unwrap_or_default();
        let (of_upgrade, upgrade_incidents) =
            upgrade::failures(requirements, &history.operations, events, &caveats).unzip();
        findings.splice(0..0, of_upgrade);

        // Many checks cannot decide without the final reads, which a run for speed leaves out on purpose.
        if self.load.as_ref().is_some_and(|load| load.record.measures_speed()) {
            findings.retain(|finding| finding.result.outcome != CheckOutcome::Unknown);
        }

        let mut info = Cow::Borrowed(&self.info);
        let mut assessment = Assessment::default();
        let mut remarks = Vec::new();
        let mut open = doubts::Open::default();
        let mut read_hint = None;
        if let Some(load) = &self.load {
            let facts =
                Facts { record: &load.record, workload: &*self.workload, run: &run, findings: &findings };
            (assessment, remarks) = facts.assess(&load.requirements);
            open = doubts::Open::of(&facts, &load.requirements, &caveats);
            if let Some(own) = &load.record.commands {
                remarks.extend(commands::notes(
                    own,
                    &history.operations,
                    load.record.origin.own_outage(events),
                ));
            }

            if load.requirements.contains(&Requirement::CommandMeetsFault) {
                remarks.extend(leave_out_unapplied(info.to_mut(), &load.record.chosen_faults, events));
            }

            caveats.extend(self.outages(load, &run));
            remarks.extend(omissions::notes(&load.record, &history.operations));
            caveats.extend(typed_options::of_run(&load.record, &run).map(|detail| Caveat::Remark { detail }));
            caveats.push(Caveat::ChosenFaults { faults: load.record.chosen_faults.clone() });
            if load.record.offers_registers {
                let nodes = self.roles.all().iter().map(|role| role.nodes.len()).sum();
                read_hint = hints::for_stale_reads(&findings, &history.operations, nodes);
                caveats.splice(0..0, read_hint.clone());
            }
        }

        assessment.incidents.extend(backlog);
        assessment.incidents.extend(upgrade_incidents.into_iter().flatten());
        error.iter().for_each(|error| open.add_broken_check(error));
        assessment.incidents.extend(observed.incidents.iter().map(|incident| match has_started {
            true => incident.clone(),
            false => incident.clone().excused(Excuse::Machine),
        }));
        let mut decision =
            Decision::of_run(&info, history, events, findings.clone(), error.clone(), &assessment, &caveats);
        self.known.sort(&mut decision.verdict);
        decision.number();

        // Without a client, the requirement of a command after the last heal takes the place of this check.
        if let Some(load) = &self.load
            && let Some(own) = &load.record.commands
        {
            decision.verdict.checks.retain(|check| check.name != "recovery" || !check.is_untested());
            if !own.only_waits {
                let outage = load.record.origin.own_outage(events);
                decision.describe_evidence(commands::worth(&history.operations, events, outage));
            }
        }

        // With any other outcome, most of them would only be its consequences.
        if decision.verdict.outcome == RunOutcome::Valid {
            decision.remarks.append(&mut remarks);
        }

        let mut incidents = std::mem::take(&mut decision.incidents);
        let reason = decision.parts();
        let notes = decision.notes();
        let verdict = decision.render();

        let violated = self.load.as_ref().filter(|load| load.has_remainder(&verdict, events));
        let remainder = violated.and_then(|load| {
            let facts =
                Facts { record: &load.record, workload: &*self.workload, run: &run, findings: &findings };
            let requirements = &load.requirements;
            Premises { facts, info: &info, requirements, caveats: &caveats, error }
                .remainder(&verdict, &incidents)
        });
        open.add_to(&mut incidents, &verdict, remainder.as_ref());

        let mut incidents = incidents.of_verdict(&verdict.anomalies, &self.locator(observed));
        shortage::excuse_doubts(&mut incidents, observed.shortage);
        hints::attach(&mut incidents, read_hint.as_slice(), &observed.recovery_hints);
        hints::attach_workers(&mut incidents, &caveats);
        RunVerdict {
            verdict,
            reason,
            sightings: Default::default(),
            incidents,
            notes,
            remainder,
            remarks: Vec::new(),
        }
    }

    pub(super) fn locator<'a>(
        &self,
        observed: &'a Observed,
    ) -> impl Fn(Incident, &Anomaly) -> Incident + use<'a> {
        Sighting::locator(&observed.history, &observed.events, self.limits())
    }

    fn limits(&self) -> Option<AvailabilityLimits> {
        match self.load.as_ref()?.promised? {
            Promised::Limits(limits) => Some(limits),
            Promised::Share(_) => None,
        }
    }

    fn not_started(&self, run: &Run<'_>) -> Vec<Caveat> {
        if self.load.is_some() && !self.roles.is_uniform() {
            not_started::find(&run.history.operations, run.events)
        } else {
            Vec::new()
        }
    }

    /// The results of all checks that have worked, and the error of the workload's check if that has not.
    fn findings(
        &self,
        observed: &Observed,
        run: &Run<'_>,
        budget: &Budget,
    ) -> (Vec<Finding>, Option<CheckError>) {
        let operations = &run.history.operations;
        let availability = || run.availability(&self.workload.own_readers(), budget).unwrap_or_default();

        let checked = match observed.final_state {
            // A sweep also asks about its nodes alone.
            _ if self.load.is_none() && operations.is_empty() => Ok(Vec::new()),
            FinalState::Incomplete if self.needs_final_state => {
                let lacking = "the final operations are incomplete".to_owned();
                Ok([vec![Finding::new(self.workload.name(), 0, Vec::new(), Some(lacking))], availability()]
                    .concat())
            }
            _ => self.criterion.check(run, budget),
        };
        let (mut findings, error) = match checked {
            Ok(findings) => (findings, None),
            Err(error @ CheckError::Program(_)) => (availability(), Some(error)),
            // An invalid history proves nothing.
            Err(error) => return (observed.other_findings.clone(), Some(error)),
        };

        if let Some(since) = observed.shortage {
            let (history, events) = shortage::before(run.history, run.events, since);
            let earlier = Run { history: &history, events: &events, promised: run.promised };
            findings.retain(|finding| finding.result.name != "availability");
            findings.extend(earlier.availability(&self.workload.own_readers(), budget).unwrap_or_default());
        }

        losses::retitle(&mut findings, operations, run.events, &self.roles);
        if self.needs_final_state {
            hints::mark_early_reads(&mut findings, operations, run.events);
        }
        if let Some(messages) = &observed.messages {
            journal::add_facts(messages, operations, &mut findings);
        }
        if let Some(data) = &observed.data {
            varied::describe(&mut findings, operations, data);
        }
        hints::add_retransmissions(&mut findings, run, self.limits(), &observed.caveats);
        super::command_end::name_tests(&mut findings, &observed.incidents);
        findings.extend(unreadable_reads(operations));
        findings.extend(self.bytes(observed, budget));
        findings.extend_from_slice(&observed.other_findings);
        (findings, error)
    }

    /// Only a load with varied values has to show that bytes were compared.
    fn bytes(&self, observed: &Observed, budget: &Budget) -> Option<Finding> {
        let before = observed.caveats.iter().find_map(|caveat| match caveat {
            Caveat::WrongBytes { detail } => Some(&**detail),
            _ => None,
        });
        let finding = wrong_bytes(&observed.history, budget, outcome::wrong_bytes, before);

        let limits = self.load.as_ref().and_then(|load| load.record.limits.as_ref());
        let is_required = limits.is_some_and(workloads::bytes::Limits::has_texts);
        (is_required || !finding.anomalies.is_empty()).then_some(finding)
    }

    /// A remark on faults that stopped all writes. A promise of availability has a check of its own.
    fn outages(&self, load: &WholeRun, run: &Run<'_>) -> Option<Caveat> {
        let timeout =
            load.election_timeout.filter(|_| load.promised.is_none() && load.record.commands.is_none())?;
        let readers = self.workload.own_readers();

        let mut faults = self.info.nemesis.clone();
        faults.retain(|fault| !load.record.origin.fault_properties.of(fault).stops_service);

        let detail = faults_without_service(&faults, &run.history.operations, run.events, &readers, timeout)?;
        Some(Caveat::Note(Topic::Outage.note(detail)))
    }
}

/// Takes the default faults that never came out of those that a run of commands demands, and names them.
fn leave_out_unapplied(info: &mut RunInfo, chosen_faults: &[String], events: &[RunEvent]) -> Option<Note> {
    let mut unapplied = commands::unapplied(chosen_faults, events);
    unapplied.retain(|fault| info.nemesis.contains(fault));
    info.nemesis.retain(|fault| !unapplied.contains(fault));

    let names = unapplied.join("`, `");
    let text = format!("Not applied: `{names}`; a longer --time-limit has more faults.");
    (!unapplied.is_empty()).then(|| Topic::Gap.note(text))
}
