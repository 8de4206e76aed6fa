//! Gives the [judge](crate::judge::Judge) what a run would have recorded: the history, exits, forbidden lines, silence,
//! and the state of the test machine. This file adds no rule; it only picks the anomaly by which a failure is known.

use anyhow::bail;
use checker::{
    Budget, CheckOutcome, CheckResult, Finding, RunOutcome, Sighting, Verdict, assertions, run_health,
};
use history::assertions::Entry;
use history::operation::Pairing;
use history::{Caveat, Event, Nanos, NodeId, RunEntry, RunEvent};
use machine::guardian::{ExitClass, ExitStatus};

use super::failure::{Failure, Halt, Setback, Sign};
use super::job::Job;
use crate::judge::{FinalState, Observed};
use crate::logs::{self, Quote, cause};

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
    pub(super) caveats: Vec<Caveat>,
    /// Sentences on logs that could not be searched.
    pub(super) problems: Vec<String>,
    assertions: Option<Finding>,
}

/// The verdict on a trial so far.
pub(super) struct Judgement {
    pub(super) failure: Option<Failure>,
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

    fn exit_of(&self, wanted: Option<&NodeId>) -> Option<(Nanos, &NodeId, &str)> {
        self.events.iter().rev().find_map(|event| match event {
            RunEvent::Exited { time, node, status, licensed: false, .. }
                if wanted.is_none_or(|wanted| wanted == node) =>
            {
                Some((*time, node, &**status))
            }
            _ => None,
        })
    }

    fn line_of(&self, wanted: Option<&NodeId>) -> Option<&str> {
        self.events.iter().find_map(|event| match event {
            RunEvent::ForbiddenLog { node, text, .. } if wanted.is_none_or(|wanted| wanted == node) => {
                Some(&**text)
            }
            _ => None,
        })
    }
}

impl Job<'_> {
    /// Collects what has happened to the nodes in a period, which a `halt` may have ended.
    pub(super) async fn observe(&self, period: Period, halt: Option<&Halt>) -> anyhow::Result<NodeRecord> {
        let now = self.sink.now();
        let found = self.cluster.logs.search_present(&self.cluster.processes, now)?;
        let mut events = self.process_events(period.began, now).await;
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
        Ok(NodeRecord { events, caveats, problems: found.problems, assertions: self.assertions(period)? })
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
    async fn process_events(&self, since: Nanos, now: Nanos) -> Vec<RunEvent> {
        let marker = RunEvent::LogsSearched { time: now, lines: 0 };
        self.sink.record(marker.clone()).await;

        let mut events = Vec::new();
        while !events.contains(&marker) {
            events = RunEntry::events(&self.memory.entries().await);
        }
        events.retain(|event| {
            matches!(event, RunEvent::Started { .. } | RunEvent::Exited { .. }) && event.time() >= since
        });
        events
    }

    /// What may have made nodes fail. A trial is too short for an independent failure, so each explains all of it.
    pub(super) fn machine_failures(&self) -> Vec<Caveat> {
        let cluster = &self.cluster;
        cluster.report_disk_limits(&self.sink);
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
        let exited = match halt {
            Some(Halt::Exit { node, .. }) => Some(node),
            _ => None,
        };
        let is_explained =
            nodes.exit_of(exited).is_some_and(|(_, node, _)| nodes.line_of(Some(node)).is_some());
        let cause = nodes
            .exit_of(exited)
            .filter(|_| !is_explained)
            .and_then(|(time, node, _)| self.cause(time, node));
        nodes.events.extend(cause);

        let verdict = self.verdict(history, final_state, &nodes)?;
        if verdict.outcome == RunOutcome::Infrastructure {
            bail!(verdict.reason);
        }

        let of_kind = |kind: &str| verdict.anomalies.iter().find(|anomaly| anomaly.kind == kind);
        let crash = || {
            let (_, node, status) = nodes.exit_of(exited)?;
            let is_bug = is_explained || ExitStatus::parse(status)?.class() == ExitClass::Signal;
            let has_served = !matches!(halt, Some(Halt::Exit { has_served: false, .. }));

            let sightings =
                Sighting::of_all(&verdict.anomalies, &history::History::default(), &nodes.events, None);
            let of_node = |anomaly: &&checker::Anomaly| {
                sightings.get(&anomaly.id).is_some_and(|sighting| sighting.node.as_ref() == Some(node))
            };
            let anomaly = verdict.anomalies.iter().filter(|anomaly| anomaly.kind == "crash").find(of_node)?;

            let message = nodes.line_of(Some(node)).unwrap_or(status);
            let mut failure = Failure::new(Sign::Exit { is_bug, has_served }, anomaly, message);
            if self.cluster.processes.got_stop_signal(node) {
                failure.anomaly.explanation += " It had just been sent its stop signal.";
            }
            Some(failure)
        };
        let asserted = || {
            let failed = verdict
                .anomalies
                .iter()
                .find(|anomaly| assertions::covers(assertions::FAILED, &anomaly.kind));
            Some(Failure::new(Sign::Logged, failed?, ""))
        };
        let logged = || {
            let anomaly = of_kind("crash").or_else(|| of_kind("forbidden-log"))?;
            Some(Failure::new(Sign::Logged, anomaly, nodes.line_of(None)?))
        };
        let silence = || {
            let mut failure = Failure::new(Sign::Silence, of_kind("not-recovered")?, "");
            match halt? {
                Halt::Silence { error, .. } => failure = Failure::new(Sign::Silence, &failure.anomaly, error),
                // Each response has other bytes.
                _ => failure.rename("unreadable"),
            }
            Some(failure)
        };

        // One loss violates the checks of several workloads, so `lost` stands for all.
        let proof = || Some(Failure::new(Sign::Proof, of_kind("lost").or(verdict.anomalies.first())?, ""));
        let failure = asserted().or_else(crash).or_else(logged).or_else(silence).or_else(proof);

        let mut checks = verdict.checks;
        checks.retain(|check| !run_health::NAMES.contains(&&*check.name));
        Ok(Judgement { failure, checks })
    }

    /// The verdict on a history alone.
    pub(super) fn judge_history(&self, history: &[Event]) -> anyhow::Result<Verdict> {
        self.verdict(history, FinalState::Incomplete, &NodeRecord::default())
    }

    /// Events are numbered by their position.
    fn verdict(
        &self,
        history: &[Event],
        final_state: FinalState,
        nodes: &NodeRecord,
    ) -> anyhow::Result<Verdict> {
        let mut pairing = Pairing::default();
        for (index, event) in (0..).zip(history) {
            pairing.push(Event { index, ..event.clone() })?;
        }

        let mut observed =
            Observed::new(pairing.finish(None), nodes.events.clone(), nodes.caveats.clone(), final_state);
        observed.other_findings.extend(nodes.assertions.clone());
        observed.data = self.cluster.data.get().map(|varied| varied.data.clone());
        Ok(self.judge.judge(&observed, &Budget::default()))
    }

    /// The line of a node's logs that says why it has exited.
    fn cause(&self, time: Nanos, node: &NodeId) -> Option<RunEvent> {
        let files = logs::by_time(self.cluster.log_files(node));
        let find = |find| logs::first_found(&self.paths, &files, None, find);
        let Quote { file, line, text } = find(cause::cause).or_else(|| find(cause::last_error_or_line))?;
        Some(RunEvent::ForbiddenLog { time, node: node.clone(), file, line, text })
    }

    /// The failure with which a trial or a recording has ended, if any.
    pub(super) async fn failure(
        &self,
        result: Result<(), Setback>,
        period: Period,
    ) -> anyhow::Result<Option<Failure>> {
        let halt = match result {
            Ok(()) => return Ok(None),
            Err(Setback::Failure(failure)) => return Ok(Some(*failure)),
            Err(Setback::Error(error)) => return Err(error),
            Err(Setback::Halt(halt)) => halt,
        };

        let nodes = self.observe(period, Some(&halt)).await?;
        match self.judge(&[], FinalState::Incomplete, nodes, Some(&halt))?.failure {
            None => bail!("{} The records of the run show no cause.", halt.sentence()),
            failure => Ok(failure),
        }
    }
}
