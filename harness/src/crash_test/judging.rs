//! Gives the [judge](crate::judge::Judge) what a run would have recorded: the history, exits, forbidden lines, silence,
//! and the state of the test machine. This file adds no rule; it only notes how each incident has shown itself.

use anyhow::bail;
use checker::verdict::LOST_WRITE;
use checker::{Anomaly, Budget, CheckOutcome, CheckResult, Finding, RunOutcome, Verdict, assertions};
use history::assertions::Entry;
use history::operation::Pairing;
use history::{Caveat, Event, Nanos, NodeId, RunEntry, RunEvent};
use internal::lists::Order;
use judge::incident::{Incident, Standing};
use judge::run_health;
use machine::guardian::{ExitClass, ExitStatus};
use machine::shortage;

use super::failure::{Failure, Halt, Setback};
use super::job::Job;
use crate::judge::crash_state::Proof;
use crate::judge::crash_test::only_reports;
use crate::judge::{FinalState, Observed};
use crate::logs::{self, Quote, cause};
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
}

/// What is known about the nodes.
#[derive(Default)]
pub(super) struct NodeRecord {
    events: Vec<RunEvent>,
    /// The starts and exits with their circumstances.
    entries: Vec<RunEntry>,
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
        let found = self.cluster.logs.search_present(&self.cluster.processes, now)?;
        let entries = self.process_entries(period.began, now).await;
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

        for event in &mut events {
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
        let unexplained = run_health::unexplained_exits(&nodes.events);
        let causes = Vec::from_iter(unexplained.iter().filter_map(|(node, time)| self.cause(*time, node)));
        let unexplained = Vec::from_iter(unexplained.into_iter().map(|(node, _)| node.clone()));
        nodes.events.extend(causes);

        // Links that lack descriptors may have kept data from the node that was read.
        let final_state = if shortage::first().is_some() { FinalState::Incomplete } else { final_state };

        let (verdict, incidents) = self.verdict(history, final_state, &nodes)?;
        if verdict.outcome == RunOutcome::Infrastructure {
            bail!(verdict.reason);
        }

        let mut failures = Vec::new();
        for incident in incidents.iter().filter(|incident| incident.standing == Standing::Violation) {
            let shown = verdict.anomalies.iter().find(|anomaly| anomaly.id == incident.id);
            let Some(anomaly) = shown.or(verdict.anomalies.first()) else { continue };

            let is_explained = incident.node.as_ref().is_some_and(|node| !unexplained.contains(node));
            failures.push(self.describe(incident, anomaly, &nodes, halt, is_explained));
        }
        failures.retain(|failure| !self.goes_on_beside(failure));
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
    /// ignores it once it has its finding.
    pub(super) fn goes_on_beside(&self, failure: &Failure) -> bool {
        !self.plan.is_decided_by_violation()
            && only_reports(&failure.anomaly.kind)
            && self.shared.tally.lock().has_settled(failure)
    }

    /// `is_explained` is whether a forbidden line explains the exits of its node.
    fn describe(
        &self,
        incident: &Incident,
        anomaly: &Anomaly,
        nodes: &NodeRecord,
        halt: Option<&Halt>,
        is_explained: bool,
    ) -> Failure {
        let failure = |proof, message: &str| Failure::new(proof, anomaly, incident, message);
        let node = incident.node.as_ref();

        match (&*anomaly.kind, nodes.status_of(incident), halt) {
            ("crash", Some(status), _) => {
                let is_signal =
                    ExitStatus::parse(status).is_some_and(|status| status.class() == ExitClass::Signal);
                let proof = match halt {
                    Some(Halt::Exit { has_served: false, .. }) => {
                        Proof::Exit { is_bug: is_explained || is_signal }
                    }
                    _ => Proof::Node,
                };

                let mut crash = failure(proof, nodes.last_line_of(node).unwrap_or(status));
                if crash.name != status {
                    crash.message.clone_from(&crash.name);
                }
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
                Failure { message: incident.symptom.name.clone(), ..failure(Proof::Node, line) }
            }
            _ => Failure { quote: String::new(), ..failure(Proof::Response, anomaly.name()) },
        }
    }

    /// Adds what the last judgement has excused to the tally. Its times are not those of the run's recording.
    pub(super) fn note_excused(&self) {
        for incident in self.excused.take() {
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
    ) -> anyhow::Result<(Verdict, Vec<Incident>)> {
        let mut pairing = Pairing::default();
        for (index, event) in (0..).zip(history) {
            pairing.push(Event { index, ..event.clone() })?;
        }

        let mut observed = Observed::new(
            pairing.finish(None),
            nodes.entries.clone(),
            nodes.events.clone(),
            nodes.caveats.clone(),
            final_state,
        );
        observed.other_findings.extend(nodes.assertions.clone());
        observed.data = self.cluster.data.get().map(|varied| varied.data.clone());
        let crate::judge::RunVerdict { verdict, incidents, .. } =
            self.judge.judge(&observed, &Budget::default());
        Ok((verdict, incidents))
    }

    /// The line of a node's logs that says why it has exited.
    fn cause(&self, time: Nanos, node: &NodeId) -> Option<RunEvent> {
        let files = logs::by_time(self.cluster.log_files(node));
        let fatal = logs::first_found(&self.paths, &files, None, cause::cause);
        let Quote { file, line, whole: text, .. } =
            fatal.or_else(|| logs::last_error_or_line(&self.paths, &files, None))?;
        let text = redact::text(&text, &self.plan.secrets());
        Some(RunEvent::ForbiddenLog { time, node: node.clone(), file, line, text })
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
        )
    });

    // One loss violates the checks of several workloads, and a lost overwrite is read as an old value.
    let has_loss = failures.iter().any(|failure| failure.anomaly.title == LOST_WRITE);
    let mut kept: Vec<Failure> = Vec::new();
    for failure in failures {
        let is_same = |other: &Failure| {
            other.message == failure.message
                && (other.anomaly.kind == failure.anomaly.kind || failure.proof == Proof::Response)
        };
        if !(kept.iter().any(is_same) || has_loss && failure.anomaly.is_stale_read()) {
            kept.push(failure);
        }
    }
    kept
}
