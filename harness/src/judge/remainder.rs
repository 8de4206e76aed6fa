//! What a run lacks besides its violations, so that a known failure excuses only itself.
//!
//! The run is decided a second time, without its violations and without the requirements that they have kept it from meeting.
//! Only a failure that takes a node, the service or a command away can do that. A log line or a wrong response never does.

use checker::coverage::is_out;
use checker::incident::Incidents;
use checker::{CheckError, Decision, RunOutcome, Verdict, run_health};
use formats::requirement::{Requirement, Step};
use formats::run::Remainder;
use history::{Caveat, FaultPhase, Nanos, NodeId, Operations, Outcome, RunEvent, RunInfo, RunPhase};

use super::doubts::needs_nodes;
use super::requirements::Facts;

/// What the violations of a run have taken away from it.
struct Harm {
    /// When the first node failed that is still out at the end.
    lost_node: Option<Nanos>,
    /// Whether that was before the end of the load, so that faults have lacked the node.
    has_hindered_faults: bool,
    /// Whether the system has stopped serving at some time.
    has_outage: bool,
    /// Whether the run could not get to its final reads.
    is_down: bool,
    has_failed_replica: bool,
}

impl Harm {
    fn of(facts: &Facts<'_>, verdict: &Verdict, caveats: &[Caveat]) -> Self {
        let events = facts.run.events;
        let has = |kinds: &[&str]| verdict.anomalies.iter().any(|anomaly| kinds.contains(&&*anomaly.kind));

        let out = facts.record.info.nodes.iter().filter(|node| is_out(node, events, caveats));
        let failures = out.flat_map(|node| {
            [
                last_failure(node, events, caveats),
                first_failed_restart(node, events, &facts.run.history.operations),
            ]
        });
        let lost_node = failures.flatten().min();
        let lost_node = lost_node.filter(|_| has(&["crash", "restart-failed", "unresponsive"]));

        let has_outage = has(&["not-recovered"]);
        let has_recovered = events.iter().any(|event| matches!(event, RunEvent::Recovered { .. }));
        let is_down = has_outage && run_health::stays_down(events) || lost_node.is_some() && !has_recovered;

        let heal = RunPhase::Heal.began(events);
        Self {
            lost_node,
            has_hindered_faults: has_outage
                || lost_node.is_some_and(|time| heal.is_none_or(|heal| time < heal)),
            has_outage,
            is_down,
            has_failed_replica: has(&["replica-stuck", "replicas-diverged"]),
        }
    }

    /// The match has no wildcard, so that a new kind of requirement needs a rule.
    fn explains(&self, requirement: &Requirement) -> bool {
        let has_lost_node = self.is_down || self.lost_node.is_some();
        let has_hindered_clients = self.has_hindered_faults && (self.has_outage || self.is_down);

        match requirement {
            Requirement::Workload
            | Requirement::Operations { .. }
            | Requirement::Overlaps { .. }
            | Requirement::Results
            | Requirement::ServedAfterUpgrade { .. }
            | Requirement::Session => has_hindered_clients,
            Requirement::Effect { .. }
            | Requirement::AnyEffect { .. }
            | Requirement::Outage { .. }
            | Requirement::LongFault { .. }
            | Requirement::Failover
            | Requirement::CommandMeetsFault => self.has_hindered_faults,
            Requirement::FinalReads
            | Requirement::Healing
            | Requirement::Command { .. }
            | Requirement::CommandsEnd => has_lost_node,
            Requirement::Replicas => has_lost_node || self.has_failed_replica,
            Requirement::Recovery | Requirement::Check { .. } => self.is_down,
            Requirement::Step { .. }
            | Requirement::MissingFault { .. }
            | Requirement::Terms { .. }
            | Requirement::CrashStates { .. }
            | Requirement::Confirmation
            | Requirement::Unknown => has_lost_node && needs_nodes(requirement),
        }
    }

    /// A node that is gone can be neither hit nor healed, which looks like an error of the harness.
    fn without_its_errors(&self, events: &[RunEvent]) -> Vec<RunEvent> {
        let mut events = events.to_vec();
        let Some(lost) = self.lost_node else { return events };

        events.retain(|event| !matches!(event, RunEvent::Infrastructure { time, .. } if *time >= lost));
        for event in &mut events {
            if let RunEvent::Fault { time, phase: phase @ FaultPhase::Failed, .. } = event
                && *time >= lost
            {
                *phase = FaultPhase::Skipped;
            }
        }
        events
    }
}

fn last_failure(wanted: &NodeId, events: &[RunEvent], caveats: &[Caveat]) -> Option<Nanos> {
    let ends = events.iter().filter_map(|event| match event {
        RunEvent::Exited { time, node, licensed: false, .. } | RunEvent::RestartFailed { time, node, .. } => {
            (node == wanted).then_some(*time)
        }
        _ => None,
    });
    let silences = caveats.iter().filter_map(|caveat| match caveat {
        Caveat::Unresponsive { time, node, limit, .. } => {
            (node == wanted).then(|| time.saturating_sub(*limit))
        }
        _ => None,
    });
    ends.chain(silences).max()
}

/// The first one since the node has last served. Each later heal tries to start it again, and fails too.
fn first_failed_restart(wanted: &NodeId, events: &[RunEvent], operations: &Operations) -> Option<Nanos> {
    let is_served = |at: &usize| {
        operations.outcome(*at) == Outcome::Ok
            && operations.names().get(operations.node(*at)) == Some(&*wanted.0)
    };
    let served = (0..operations.len()).rfind(is_served).map(|at| operations.call(at));

    events.iter().find_map(|event| match event {
        RunEvent::RestartFailed { time, node, .. } if node == wanted && Some(*time) > served => Some(*time),
        _ => None,
    })
}

/// What the first decision on a run was made of.
pub(super) struct Premises<'a> {
    pub(super) facts: Facts<'a>,
    pub(super) info: &'a RunInfo,
    pub(super) requirements: &'a [Requirement],
    pub(super) caveats: &'a [Caveat],
    pub(super) error: Option<CheckError>,
}

impl Premises<'_> {
    /// `None` if the run would be valid. `verdict` has its violations, and `incidents` all its failures.
    pub(super) fn remainder(self, verdict: &Verdict, incidents: &Incidents) -> Option<Remainder> {
        let Self { facts, caveats, error, .. } = self;
        let harm = Harm::of(&facts, verdict, caveats);

        // An upgrade approves a release, so nothing makes up for a requirement of it.
        let is_upgrade = self.requirements.contains(&Step::Upgrade.into());
        let mut requirements = self.requirements.to_vec();
        requirements.retain(|requirement| is_upgrade || !harm.explains(requirement));
        requirements.retain(|requirement| !facts.has_failed_command(requirement));

        let mut info = self.info.clone();
        if harm.has_hindered_faults && !is_upgrade {
            info.nemesis.clear();
        }

        let events = harm.without_its_errors(facts.run.events);
        let (mut assessment, _) = facts.assess(&requirements);
        assessment.incidents.extend(incidents.iter().filter(|one| one.standing.is_doubt()).cloned());

        let findings = facts.findings.to_vec();
        let history = facts.run.history;
        let rest =
            Decision::besides_violations(&info, history, &events, findings, error, &assessment, caveats);

        // Without a service, no check of the end has anything to examine.
        let is_explained =
            harm.is_down && rest.outcome == RunOutcome::Unknown && rest.coverage.missing.is_empty();
        Remainder::of(&rest.render()).filter(|_| !is_explained)
    }
}
