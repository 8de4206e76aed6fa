//! Checks what was observed, and gives it to the crate `judge`.
//!
//! A run, a stored or killed one, a run that is still being watched, and each state of a sweep all end here. They
//! differ in what they have [`Observed`], and a state has no coverage to reach.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use checker::availability::AvailabilityLimits;
use checker::wrong_bytes::wrong_bytes;
use checker::{Budget, CheckError, CheckOutcome, Claim, Expect, Finding, RunOutcome, Verdict};
use history::{Caveat, History, Nanos, Note, Operation, Roles, RunEntry, RunEvent, RunInfo, RunPaths, Topic};
use judge::campaign_link::CampaignLink;
use judge::coverage::faults_without_service;
use judge::known::is_known;
use judge::requirement::Requirement;
use judge::timeline::Circumstance;
use judge::{Assessment, Case, Evidence, Seen};
use workloads::bytes::Data;
use workloads::outcome::{self, unreadable_reads};
use workloads::{Promised, Run, Variation, Workload};

use super::criterion::Criterion;
use super::requirements::{self, Facts};
use super::{
    RunVerdict, acknowledgements, commands, hints, journal, losses, omissions, recorded_claim,
    recorded_workload, roles, shortage, typed_options, varied,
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
    pub(crate) history: History,
    /// They have the circumstances of the exits among the `events`.
    entries: Vec<RunEntry>,
    events: Vec<RunEvent>,
    caveats: Vec<Caveat>,
    final_state: FinalState,
    /// When shakedown ran out of something that it needs.
    shortage: Option<Nanos>,
    /// The results of checks that read other files: traces, terms, the replicas of further roles.
    pub(crate) other_findings: Vec<Finding>,
    /// The failures that the history and the events do not show by themselves.
    pub(super) seen: Vec<Seen>,
    /// The remarks among the caveats that may explain why the system did not recover.
    pub(super) recovery_hints: Vec<Caveat>,
    /// The file with the messages between the nodes.
    pub(super) messages: Option<PathBuf>,
    /// What keys and numbers have stood for.
    pub(crate) data: Option<Arc<Data>>,
}

impl Observed {
    pub(crate) fn new(
        mut history: History,
        entries: Vec<RunEntry>,
        events: Vec<RunEvent>,
        caveats: Vec<Caveat>,
        mut final_state: FinalState,
    ) -> Self {
        let operations = &history.operations;
        let shortage = judge::timeline::shortage(&entries).map(|shortage| shortage.span.from);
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

        Self {
            history,
            entries,
            events,
            caveats,
            final_state,
            shortage,
            other_findings: Vec::new(),
            seen: Vec::new(),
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
    campaign: Option<CampaignLink>,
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

/// What the plan of a whole run adds to its case.
struct OfLoad<'a> {
    info: Cow<'a, RunInfo>,
    assessment: Assessment,
    unsteadiness: Option<Circumstance>,
    caveats: Vec<Caveat>,
    read_hint: Option<Caveat>,
    /// For a valid verdict.
    notes: Vec<Note>,
}

impl<'a> OfLoad<'a> {
    fn none(info: &'a RunInfo) -> Self {
        Self {
            info: Cow::Borrowed(info),
            assessment: Assessment::default(),
            unsteadiness: None,
            caveats: Vec::new(),
            read_hint: None,
            notes: Vec::new(),
        }
    }
}

impl WholeRun {
    /// Whether it was meant to end with its violation, by `--expect` or `--fail-fast`. What it then lacks does not matter.
    fn has_reached_goal(&self, verdict: &Verdict, events: &[RunEvent]) -> bool {
        let is_expected =
            self.record.info.expect.parse::<Expect>().is_ok_and(|expect| expect.is_met_by(verdict));

        let campaign = self.record.origin.campaign.as_ref();
        let lacks_entry = |kind: &str| campaign.is_none_or(|campaign| !campaign.has_entry_for(kind));
        let has_failed_fast = events.iter().any(|event| matches!(event, RunEvent::FailedFast { .. }))
            && verdict.anomalies.iter().any(|anomaly| lacks_entry(&anomaly.kind));
        verdict.outcome == RunOutcome::Violation && (is_expected || has_failed_fast)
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
            campaign: record.origin.campaign.clone(),
            load: None,
        })
    }

    /// The verdict, its ledger, and every failure that was seen.
    pub(crate) fn judge(&self, observed: &Observed, budget: &Budget) -> RunVerdict {
        let Observed { history, entries, events, .. } = observed;
        let run = Run { history, events, promised: self.load.as_ref().and_then(|load| load.promised) };
        let mut seen = observed.seen.clone();
        let (findings, error) = self.findings(observed, &run, budget, &mut seen);
        let other_findings = self.made(observed.other_findings.clone());

        let all_findings = [&findings[..], &other_findings].concat();
        let of_load = self.load.as_ref().map(|load| self.of_load(load, &run, &all_findings));
        let OfLoad { info, assessment, unsteadiness, caveats, read_hint, mut notes } =
            of_load.unwrap_or_else(|| OfLoad::none(&self.info));
        let caveats = [read_hint.as_slice(), &observed.caveats, &caveats].concat();

        let mut decision = judge::decide(&Case {
            evidence: Evidence {
                info: &info,
                roles: &self.roles,
                history,
                events,
                entries,
                caveats: &caveats,
            },
            findings,
            other_findings,
            error,
            seen,
            circumstances: Vec::from_iter(unsteadiness),
            requirements: self.load.as_ref().map_or(&[], |load| &load.requirements),
            assessment,
            limits: self.limits(),
            is_known: &|kind| is_known(kind, &self.info.expect, self.campaign.as_ref()),
        });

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
            decision.remarks.append(&mut notes);
        }
        hints::attach(&mut decision.incidents, read_hint.as_slice(), &observed.recovery_hints);
        hints::attach_workers(&mut decision.incidents, &caveats);

        let mut judged = RunVerdict::from(decision);
        judged.remainder.take_if(|_| {
            self.load.as_ref().is_none_or(|load| load.has_reached_goal(&judged.verdict, events))
        });
        judged
    }

    fn of_load<'a>(&'a self, load: &WholeRun, run: &Run<'_>, findings: &[Finding]) -> OfLoad<'a> {
        let Run { history, events, .. } = *run;
        let record = &load.record;
        let facts = Facts { record, roles: &self.roles, workload: &*self.workload, run, findings };

        let (assessment, mut notes) = facts.assess(&load.requirements);
        if let Some(own) = &record.commands {
            notes.extend(commands::notes(own, &history.operations, record.origin.own_outage(events)));
        }

        let mut info = Cow::Borrowed(&self.info);
        if load.requirements.contains(&Requirement::CommandMeetsFault) {
            notes.extend(leave_out_unapplied(info.to_mut(), &record.chosen_faults, events));
        }
        notes.extend(omissions::notes(record, &history.operations));

        let mut caveats = Vec::from_iter(self.outages(load, run));
        caveats.extend(typed_options::of_run(record, run).map(|detail| Caveat::Remark { detail }));
        caveats.push(Caveat::ChosenFaults { faults: record.chosen_faults.clone() });

        let nodes = self.roles.all().iter().map(|role| role.nodes.len()).sum();
        let read_hint = record
            .offers_registers
            .then(|| hints::for_stale_reads(findings, &history.operations, nodes))
            .flatten();
        OfLoad { info, assessment, unsteadiness: facts.unsteadiness(), caveats, read_hint, notes }
    }

    /// Many checks cannot be made without the final reads, which a run for speed leaves out on purpose.
    fn made(&self, mut findings: Vec<Finding>) -> Vec<Finding> {
        if self.load.as_ref().is_some_and(|load| load.record.measures_speed()) {
            findings.retain(|finding| finding.result.outcome != CheckOutcome::Unknown);
        }
        findings
    }

    fn limits(&self) -> Option<AvailabilityLimits> {
        match self.load.as_ref()?.promised? {
            Promised::Limits(limits) => Some(limits),
            Promised::Share(_) => None,
        }
    }

    /// The results of all checks of the history that have worked, and the error of the workload's check if that has not.
    /// `doubts` gets the anomalies that are taken out of them.
    fn findings(
        &self,
        observed: &Observed,
        run: &Run<'_>,
        budget: &Budget,
        doubts: &mut Vec<Seen>,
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
            Err(error) => return (Vec::new(), Some(error)),
        };

        let check = |history: &History| self.criterion.check(&Run { history, ..*run }, budget).ok();
        doubts.extend(acknowledgements::recheck(&mut findings, run.history, &observed.caveats, &check));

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
        super::command_end::name_tests(&mut findings, &observed.seen, operations);
        findings.extend(unreadable_reads(operations));
        findings.extend(self.bytes(observed, budget));
        (self.made(findings), error)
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
