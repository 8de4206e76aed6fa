//! Gives the [judge](crate::judge::Judge) what a run would have recorded: the history, exits, forbidden lines, silence,
//! and the state of the test machine. This file adds no rule; it only notes how each incident has shown itself.

use anyhow::bail;
use checker::symptom::quoted_line;
use checker::{Anomaly, Budget, CheckOutcome, CheckResult, Finding, RunOutcome, Verdict, assertions};
use history::assertions::Entry;
use history::operation::Pairing;
use history::{Caveat, Event, Nanos, NodeId, Operations, RunEntry, RunEvent};
use internal::lists::Order;
use judge::incident::{Incident, Standing};
use judge::seen::unseen_sync::UndoneSync;
use judge::{Sign, run_health};
use machine::guardian::{ExitClass, ExitStatus};
use machine::shortage;

use super::failure::{Failure, Halt, Setback};
use super::job::Job;
use crate::judge::crash_state::{Circumstances, Proof, Retry};
use crate::judge::crash_test::only_reports;
use crate::judge::{FinalState, Observed};
use crate::logs::Quote;
use crate::store::redact;

/// The part of the job's clock that a trial covers, and where that begins in its history.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Period {
    pub(super) began: Nanos,
    pub(super) resumed: Nanos,
}

impl Period {
    pub(super) fn shift(self, time: Nanos) -> Nanos {
        time - self.began + self.resumed
    }

    /// The same for a time that may be from before the trial. Such a time is one of its history already.
    pub(super) fn place(self, time: Nanos) -> Nanos {
        if time < self.began { time } else { self.shift(time) }
    }
}

/// What is known about the nodes.
#[derive(Default)]
pub(super) struct NodeRecord {
    events: Vec<RunEvent>,
    /// The starts and exits with their circumstances.
    entries: Vec<RunEntry>,
    /// They are kept apart, because a failure after one needs its anomaly, which only a violation has.
    undone_syncs: Vec<UndoneSync>,
    pub(super) caveats: Vec<Caveat>,
    /// Sentences on logs that could not be searched.
    pub(super) problems: Vec<String>,
    assertions: Option<Finding>,
}

/// The verdict on a trial so far.
pub(super) struct Judgement {
    /// One for each symptom.
    pub(super) failures: Vec<Failure>,
    /// The results of the checks of the history.
    checks: Vec<CheckResult>,
}

impl Judgement {
    /// Why a check has no result, although it had something to examine.
    pub(super) fn undecided(&self) -> Option<String> {
        self.first(|check| check.outcome == CheckOutcome::Unknown && !check.is_untested())
    }

    /// What a check has lacked.
    pub(super) fn untested(&self) -> Option<String> {
        self.first(CheckResult::is_untested)
    }

    pub(super) fn has_evidence(&self) -> bool {
        self.checks.iter().any(|check| check.outcome == CheckOutcome::Valid && check.name != assertions::NAME)
    }

    fn first(&self, such: impl Fn(&CheckResult) -> bool) -> Option<String> {
        let check = self.checks.iter().find(|check| such(check))?;
        Some(format!("{}: {}", check.name, check.note.as_deref().unwrap_or_default()))
    }
}

impl NodeRecord {
    pub(super) fn with(mut self, events: Vec<RunEvent>) -> Self {
        self.events.extend(events);
        self
    }

    /// The status of the exit that an incident begins with, if it does.
    fn status_of(&self, incident: &Incident) -> Option<&str> {
        let began = incident.first()?.from;
        self.events.iter().find_map(|event| match event {
            RunEvent::Exited { time, node, status, licensed: false, .. }
                if *time == began && Some(node) == incident.node.as_ref() =>
            {
                Some(&**status)
            }
            _ => None,
        })
    }

    fn last_words_of(&self, incident: &Incident) -> Option<String> {
        let began = incident.first()?.from;
        self.caveats.iter().find_map(|caveat| match caveat {
            Caveat::LastWords { time, node, text, .. }
                if *time == began && Some(node) == incident.node.as_ref() =>
            {
                Some(quoted_line(text))
            }
            _ => None,
        })
    }

    /// A wrong result gets a proof that no such loss explains, if it has one among the `anomalies`.
    fn add_undone_sync(
        &self,
        failure: &mut Failure,
        incident: &Incident,
        anomalies: &[Anomaly],
        operations: &Operations,
    ) {
        let losses = || self.undone_syncs.iter();
        if failure.proof != Proof::Response {
            let time = incident.first().map_or(Nanos(u64::MAX), |first| first.to);
            let explains = |loss: &&UndoneSync| loss.explains_outage(failure.node.as_ref(), time, operations);
            failure.undone_sync = losses().find(explains).cloned();
            return;
        }

        let loss_of = |anomaly: &Anomaly| losses().find(|loss| loss.explains_result(anomaly, operations));
        let Some(loss) = loss_of(&failure.anomaly) else { return };

        let is_alike =
            |other: &&Anomaly| other.kind == failure.anomaly.kind && other.title == failure.anomaly.title;
        match anomalies.iter().filter(is_alike).find(|other| loss_of(other).is_none()) {
            Some(unexplained) => failure.anomaly = unexplained.clone(),
            None => failure.undone_sync = Some(loss.clone()),
        }
    }

    fn last_line_of(&self, wanted: Option<&NodeId>) -> Option<&str> {
        self.events.iter().rev().find_map(|event| match event {
            RunEvent::ForbiddenLog { node, text, .. } if Some(node) == wanted => Some(&**text),
            _ => None,
        })
    }
}

impl Job<'_> {
    /// Collects what has happened to the nodes in a period, which a `halt` may have ended.
    pub(super) async fn observe(&self, period: Period, halt: Option<&Halt>) -> anyhow::Result<NodeRecord> {
        let now = self.sink.now();
        let found = self.cluster.logs.search_present(now)?;
        let mut entries = self.process_entries(period.began, now).await;
        let mut undone_syncs = UndoneSync::all(&entries);
        for UndoneSync { called, started, .. } in &mut undone_syncs {
            *called = period.place(*called);
            *started = period.shift(*started);
        }
        entries.iter_mut().for_each(|entry| entry.undone_sync = None);

        let mut events = RunEntry::events(&entries);
        events.extend(found.events);

        let mut caveats = found.caveats;
        match halt {
            Some(halt @ (Halt::Silence { limit, .. } | Halt::Unreadable { limit, .. })) => {
                events.push(RunEvent::Asked { time: now, functions: Vec::new() });
                events.push(RunEvent::NotRecovered { time: now, limit: (*limit).into() });
                caveats.push(Caveat::NotRecovered { detail: halt.sentence() });
                caveats.extend(self.cluster.exhausted_quota(Nanos::default(), &halt.sentence()));
            }
            _ => events.push(RunEvent::Recovered { time: now, after: Nanos::default() }),
        }

        // Exits were noted when they happened.
        let others = events.iter().filter(|event| !matches!(event, RunEvent::Exited { .. }));
        others.for_each(|event| self.machine.observe(event));
        self.machine.set_no_space(found.no_space);
        caveats.extend(self.machine_failures());

        for event in events.iter_mut().chain(entries.iter_mut().map(|entry| &mut entry.event)) {
            if let RunEvent::Started { time, .. }
            | RunEvent::Exited { time, .. }
            | RunEvent::ForbiddenLog { time, .. }
            | RunEvent::NotRecovered { time, .. } = event
            {
                *time = period.shift(*time);
            }
        }

        // The system had served before anything of this.
        events.insert(0, RunEvent::FirstAcknowledged { time: Nanos::default() });
        Ok(NodeRecord {
            events,
            entries,
            undone_syncs,
            caveats,
            problems: found.problems,
            assertions: self.assertions(period)?,
        })
    }

    /// The check of the assertions that the nodes have reported since their data was restored.
    fn assertions(&self, period: Period) -> anyhow::Result<Option<Finding>> {
        let Some(collected) = &self.cluster.assertions else { return Ok(None) };
        collected.catch_up()?;

        let mut entries = history::assertions::read(&self.paths)?;
        for entry in &mut entries {
            if let Entry::Assertion(report) = entry {
                report.time = period.shift(report.time);
            }
        }

        let finding = assertions::check_state(&entries);
        let hit = finding.as_ref().map_or(0, |finding| finding.result.examined);
        let most = &mut self.shared.tally.lock().sweep.assertions_hit;
        *most = (*most).max(Some(hit));
        Ok(finding)
    }

    /// The starts and exits since a time. They are all recorded when a later event has passed the same queue.
    async fn process_entries(&self, since: Nanos, now: Nanos) -> Vec<RunEntry> {
        let marker = RunEvent::LogsSearched { time: now, lines: 0 };
        self.sink.record(marker.clone()).await;

        let mut entries: Vec<RunEntry> = Vec::new();
        while !entries.iter().any(|entry| entry.event == marker) {
            entries = self.memory.entries().await;
        }
        entries.retain(|RunEntry { event, .. }| {
            matches!(event, RunEvent::Started { .. } | RunEvent::Exited { .. }) && event.time() >= since
        });
        entries
    }

    /// What may have made nodes fail. A trial is too short for an independent failure, so each explains all of it.
    pub(super) fn machine_failures(&self) -> Vec<Caveat> {
        let cluster = &self.cluster;
        self.machine.measure();

        let mut details = cluster.clients.protocol_errors();
        details.extend(
            cluster
                .processes
                .guardian_died()
                .then(|| "the guardian has exited, and all nodes with it".to_owned()),
        );
        for caveat in
            [self.machine.disk_failures(), self.machine.memory_failures(), self.sink.caveats()].concat()
        {
            if let Caveat::MachineFailure { detail, .. } = caveat {
                details.push(detail);
            }
        }
        details.extend(shortage::first().map(|shortage| shortage.resource.to_string()));
        details
            .into_iter()
            .map(|detail| Caveat::MachineFailure { time: Nanos::default(), node: None, detail })
            .collect()
    }

    /// An error if there was no test.
    pub(super) fn judge(
        &self,
        history: &[Event],
        final_state: FinalState,
        mut nodes: NodeRecord,
        halt: Option<&Halt>,
    ) -> anyhow::Result<Judgement> {
        nodes.caveats.extend(nodes.events.iter().filter_map(|event| self.last_words(event)));

        // Links that lack descriptors may have kept data from the node that was read.
        let final_state = if shortage::first().is_some() { FinalState::Incomplete } else { final_state };

        let (verdict, incidents, operations) = self.verdict(history, final_state, &nodes)?;
        if verdict.outcome == RunOutcome::Infrastructure {
            bail!(verdict.reason);
        }

        let mut failures = Vec::new();
        for incident in incidents.iter().filter(|incident| incident.standing == Standing::Violation) {
            let shown = verdict.anomalies.iter().find(|anomaly| anomaly.id == incident.id);
            let Some(anomaly) = shown.or(verdict.anomalies.first()) else { continue };

            let mut failure = self.describe(incident, anomaly, &nodes, halt);
            nodes.add_undone_sync(&mut failure, incident, &verdict.anomalies, &operations);
            failures.push(failure);
        }
        self.passed_over.replace(failures.extract_if(.., |failure| self.goes_on_beside(failure)).collect());
        let is_noted = |incident: &Incident| match incident.standing {
            Standing::Violation => false,
            Standing::Doubt(why) => why.has_symptom(),
            Standing::Excused(_) => true,
        };
        self.excused.replace(incidents.into_iter().filter(is_noted).collect());

        let mut checks = verdict.checks;
        checks.retain(|check| !run_health::NAMES.contains(&&*check.name));
        Ok(Judgement { failures: distinct(failures), checks })
    }

    /// A line that every start logs would end each trial at its first read. So in a campaign, which may know the line, a trial
    /// goes on once the line has its finding, and only counts towards that.
    pub(super) fn goes_on_beside(&self, failure: &Failure) -> bool {
        !self.plan.is_decided_by_violation()
            && only_reports(&failure.anomaly.kind)
            && self.shared.tally.lock().settled(failure).is_some()
    }

    fn describe(
        &self,
        incident: &Incident,
        anomaly: &Anomaly,
        nodes: &NodeRecord,
        halt: Option<&Halt>,
    ) -> Failure {
        let failure = |proof, message: &str| Failure::new(proof, anomaly, incident, message);
        let node = incident.node.as_ref();

        match (&*anomaly.kind, nodes.status_of(incident), halt) {
            ("crash", Some(status), _) => {
                let is_signal =
                    ExitStatus::parse(status).is_some_and(|status| status.class() == ExitClass::Signal);
                let proof = match halt {
                    Some(Halt::Exit { has_served: false, .. }) => {
                        Proof::Exit { is_bug: nodes.last_line_of(node).is_some() || is_signal }
                    }
                    _ => Proof::Node(Sign::Exit),
                };

                let mut crash =
                    failure(proof, &nodes.last_words_of(incident).unwrap_or_else(|| status.to_owned()));
                crash.message.clone_from(&crash.name);
                if node.is_some_and(|node| self.cluster.processes.got_stop_signal(node)) {
                    crash.anomaly.explanation += " It had just been sent its stop signal.";
                }
                crash
            }
            ("not-recovered", _, Some(halt)) => {
                let (kind, message) = halt.symptom();
                let mut silence = Failure { message, ..failure(Proof::Silence, halt.error()) };
                silence.rename(kind);
                silence
            }
            (kind, ..) if is_of_node(kind) || incident.symptom.is_unlisted() => {
                let line = nodes.last_line_of(node).unwrap_or_default();
                let sign = match kind {
                    "crash" => Sign::Exit,
                    _ if assertions::covers(assertions::FAILED, kind) => Sign::BrokenInvariant,
                    _ => Sign::ForbiddenLine,
                };
                Failure {
                    message: incident.symptom.name.clone(),
                    ..failure(Proof::Node(sign), &quoted_line(line))
                }
            }
            _ => Failure { quote: String::new(), ..failure(Proof::Response, anomaly.name()) },
        }
    }

    /// Adds the excused failures and the panics of the last judgement to the tally. Their times are not those of the run's recording.
    pub(super) fn note_excused(&self, circumstances: Circumstances) {
        let of_panic = circumstances.standing(Proof::Node(Sign::Panic), Retry::NotYet);

        for mut incident in self.excused.take() {
            if incident.standing == Sign::Panic.standing() {
                incident.standing = of_panic;
            }
            self.shared.tally.lock().note(Incident { occurrences: Vec::new(), ..incident });
        }
    }

    /// The verdict on a history alone.
    pub(super) fn judge_history(&self, history: &[Event]) -> anyhow::Result<Verdict> {
        Ok(self.verdict(history, FinalState::Incomplete, &NodeRecord::default())?.0)
    }

    /// Events are numbered by their position.
    fn verdict(
        &self,
        history: &[Event],
        final_state: FinalState,
        nodes: &NodeRecord,
    ) -> anyhow::Result<(Verdict, Vec<Incident>, Operations)> {
        let mut pairing = Pairing::default();
        for (index, event) in (0..).zip(history) {
            pairing.push(Event { index, ..event.clone() })?;
        }

        let mut observed = Observed::new(
            pairing.finish(None),
            nodes.entries.clone(),
            nodes.events.clone(),
            [nodes.caveats.clone(), self.responses.borrow().caveats(&self.plan.secrets())].concat(),
            final_state,
        );
        observed.other_findings.extend(nodes.assertions.clone());
        observed.data = self.cluster.data.get().map(|varied| varied.data.clone());
        let crate::judge::RunVerdict { verdict, incidents, .. } =
            self.judge.judge(&observed, &Budget::default());
        Ok((verdict, incidents, observed.history.operations))
    }

    /// Those of an unexpected exit. It ends the trial, so its process is the last one of its node.
    fn last_words(&self, exit: &RunEvent) -> Option<Caveat> {
        let RunEvent::Exited { time, node, status, licensed: false, .. } = exit else { return None };
        let logs = &self.cluster.logs;
        let files = logs.present(node);

        let Quote { file, line, whole, .. } =
            logs.served.lock().last_words(&self.paths, node, &files, status)?;
        let text = redact::text(&whole, &self.plan.secrets());
        Some(Caveat::LastWords { time: *time, node: node.clone(), file, line, text })
    }

    /// The failures with which a trial or a recording has ended. The responses before a halt count too.
    pub(super) async fn failures(
        &self,
        result: Result<(), Setback>,
        period: Period,
        history: &[Event],
    ) -> anyhow::Result<Vec<Failure>> {
        let halt = match result {
            Ok(()) => return Ok(Vec::new()),
            Err(Setback::Failures(failures)) => return Ok(failures),
            Err(Setback::Error(error)) => return Err(error),
            Err(Setback::Halt(halt)) => halt,
        };

        let nodes = self.observe(period, Some(&halt)).await?;
        let failures = self.judge(history, FinalState::Incomplete, nodes, Some(&halt))?.failures;
        if failures.is_empty() {
            bail!("{} The records of the run show no cause.", halt.sentence());
        }
        Ok(failures)
    }
}

fn is_of_node(kind: &str) -> bool {
    kind == "crash" || only_reports(kind)
}

/// One failure for each symptom, causes before their consequences.
fn distinct(mut failures: Vec<Failure>) -> Vec<Failure> {
    failures.order_by_key(|Failure { proof, anomaly, .. }| {
        let is_assertion = assertions::covers(assertions::FAILED, &anomaly.kind);
        (
            !is_assertion,
            anomaly.kind != "crash",
            *proof == Proof::Response,
            *proof == Proof::Silence,
            anomaly.kind != "lost",
            anomaly.is_stale_read(),
        )
    });

    let mut kept: Vec<Failure> = Vec::new();
    for failure in failures {
        let is_same =
            |other: &Failure| other.anomaly.kind == failure.anomaly.kind && other.message == failure.message;
        if !kept.iter().any(is_same) {
            kept.push(failure);
        }
    }
    kept
}
