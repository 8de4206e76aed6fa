//! Whether every member of a role reaches the index of the leader, and has the digest of the others there.
//!
//! The checker decides both from the recorded reports. An early examination records them only if they show a failure.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use history::{Caveat, NodeId};
use judge::run_health::PATIENCE;
use targets::Replica;
use tokio::time::sleep;

use super::wait::{Approach, Expired};
use super::{Examination, ExaminedRole, ExaminedSystem, Moment, Observation, Question, Report};
use crate::cluster::replicas::{CONFIRMATION, differing, incomparable};

/// The time for replicas to reach the same index after the last write, and for a leader to confirm its index.
const LEVEL_LIMIT: Duration = Duration::from_secs(5);
/// So many of these limits pass at most while the last replica makes progress.
const MOST_LEVEL_LIMITS: u32 = 12;
/// How many leaders in turn may name the index to reach.
const LEADERS: usize = 2;
const LEADING: &str = "the index of the leader";
const LEADER_CHANGED: &str = "its leader kept changing";

/// What the members of a role have answered at one time.
#[derive(Default)]
struct Round {
    reports: Vec<Report>,
    /// Whether the description has a request for their digests.
    is_requested: bool,
    /// Why members did not answer that.
    failures: Vec<(NodeId, String)>,
}

impl<S: ExaminedSystem> Examination<'_, S> {
    pub(super) async fn first_digests(&self) -> Vec<(NodeId, Replica)> {
        let nodes: Vec<NodeId> = self.system.roles().into_iter().flat_map(|role| role.nodes).collect();
        let digests = join_all(nodes.iter().map(|node| self.system.digest(node))).await;
        nodes.into_iter().zip(digests).filter_map(|(node, found)| Some((node, found?.ok()?))).collect()
    }

    /// The nodes of the roles whose digests differ at the same index already, with sentences on that.
    pub(super) async fn first_differences(
        &self,
        digests: &[(NodeId, Replica)],
    ) -> Vec<(Vec<NodeId>, String)> {
        let difference = async |role: ExaminedRole| {
            let own = digests.iter().filter(|(node, _)| role.nodes.contains(node));
            if own.map(|(_, replica)| &replica.digest).collect::<BTreeSet<_>>().len() < 2 {
                return None;
            }

            incomparable(&of_nodes(&self.level(&role, LEVEL_LIMIT).await.reports))?;
            sleep(CONFIRMATION).await;
            let detail = incomparable(&of_nodes(&self.level(&role, LEVEL_LIMIT).await.reports))?;
            Some((role.nodes, detail))
        };
        join_all(self.system.roles().into_iter().map(difference)).await.into_iter().flatten().collect()
    }

    /// Why a difference between the digests of a role proves nothing, if that is so.
    fn first_difference(&self, role: &ExaminedRole) -> Option<&String> {
        let is_own = |nodes: &[NodeId]| nodes.iter().any(|node| role.nodes.contains(node));
        self.first.differences.iter().find(|(nodes, _)| is_own(nodes)).map(|(_, detail)| detail)
    }

    /// The leaders that confirm their index.
    pub(super) async fn first_leaders(&self) -> Vec<NodeId> {
        let roles = Vec::from_iter(self.system.roles().into_iter().filter(|role| role.confirms_index));
        let reports = join_all(roles.iter().map(|role| self.leading(role, LEVEL_LIMIT))).await;
        reports.into_iter().flatten().map(|report| report.node).collect()
    }

    /// The nodes that report an index. A witness may have none.
    pub(super) async fn first_indexed(&self) -> Vec<NodeId> {
        let ask = async |node: NodeId| {
            let mut wait = self.wait(LEVEL_LIMIT, format!("the index of {node}"));
            while self.system.replica(&node).await.is_none() {
                wait.again().await.ok()?;
            }
            Some(node)
        };

        let roles = self.system.roles().into_iter().filter(|role| role.confirms_index);
        join_all(roles.flat_map(|role| role.nodes).map(ask)).await.into_iter().flatten().collect()
    }

    pub(super) async fn replicas(&self, role: &ExaminedRole, serves: bool) {
        if !role.reports.progress
            || !self.is_sought(Question::CaughtUp) && !self.is_sought(Question::SameDigest)
        {
            return;
        }

        let leading = if serves && role.confirms_index { Box::pin(self.catch_up(role)).await } else { None };

        if let Some(detail) = self.first_difference(role) {
            if self.moment == Moment::Last {
                self.system.record(Observation::Caveat(Caveat::Untested { detail: detail.clone() })).await;
            }
            return;
        }

        match self.moment {
            Moment::Last => {
                let round = self.level(role, LEVEL_LIMIT).await;
                self.record_round(role, leading, &round).await;
                self.note_uncompared(role, &round).await;
            }
            // A digest of data that is changing belongs to no index.
            Moment::BesideCommands => {}
            _ if role.reports.digest && role.nodes.len() > 1 => self.compare_early(role, serves).await,
            _ => {}
        }
    }

    /// Waits until the members have reached the index of the leader, and returns that.
    async fn catch_up(&self, role: &ExaminedRole) -> Option<Report> {
        let Some(first_leader) = self.first.leaders.iter().find(|leader| role.nodes.contains(leader)) else {
            // A leader that has never confirmed its index would cost each examination the whole limit.
            let leading =
                if self.moment == Moment::Last { self.leading(role, LEVEL_LIMIT).await.ok() } else { None }?;
            if !self.all_reach(role, &leading).await {
                self.note_not_caught_up(&leading.node, LEADER_CHANGED).await;
            }
            return Some(leading);
        };

        let mut reason = LEADER_CHANGED;
        for _ in 0..LEADERS {
            match self.leading(role, self.time_to_recover()).await {
                Ok(leading) if self.all_reach(role, &leading).await => return Some(leading),
                Ok(_) => {}
                Err(Expired::Starved) => {
                    let starved =
                        Caveat::Starved { time: self.system.now(), awaited: Some(LEADING.to_owned()) };
                    self.system.record(Observation::Caveat(starved)).await;
                    return None;
                }
                Err(Expired::Stuck | Expired::Slow) => {
                    reason = "no leader reported its index";
                    break;
                }
            }
        }

        // The examination is repeated after the restart of an excused node.
        let excuses =
            join_all(role.nodes.iter().map(|node| self.excuse(node, Question::CaughtUp.anomaly()))).await;
        if !excuses.contains(&true) {
            self.note_not_caught_up(first_leader, reason).await;
        }
        None
    }

    async fn note_not_caught_up(&self, leader: &NodeId, reason: &str) {
        let detail =
            format!("It is unknown whether the replicas of {leader} caught up after the faults: {reason}.");
        self.system.record(Observation::Caveat(Caveat::Untested { detail })).await;
    }

    /// Returns `false` if the index was that of an earlier leader, and so nothing is decided.
    async fn all_reach(&self, role: &ExaminedRole, leading: &Report) -> bool {
        let indexed = role.nodes.iter().filter(|node| self.first.indexed.contains(node));
        let asked = indexed.filter(|node| self.is_asked(Question::CaughtUp, node));
        !join_all(asked.map(|node| self.until_caught_up(role, node, leading))).await.contains(&false)
    }

    /// All members must reach this index. One that no later write confirms may belong to entries that are lost with the leader.
    async fn leading(&self, role: &ExaminedRole, limit: Duration) -> Result<Report, Expired> {
        let mut wait = self.wait(limit, LEADING.to_owned()).with_short_pauses();
        loop {
            if let Some((leader, replica)) = self.system.leading_replica(role).await {
                return Ok(self.report(&leader, replica));
            }
            wait.again().await?;
        }
    }

    async fn until_caught_up(&self, role: &ExaminedRole, node: &NodeId, leading: &Report) -> bool {
        let goal = leading.replica.applied;
        let limit = self.time_to_recover().max(LEVEL_LIMIT + PATIENCE.into());
        let mut wait = self.wait(limit, format!("{node} to catch up"));
        let mut process = self.system.process(node);
        let mut unchanged: Option<Report> = None;

        let (expired, last) = loop {
            let last = self.system.replica(node).await.map(|replica| self.report(node, replica));
            let index = last.as_ref().map(|last| last.replica.applied);

            if index >= Some(goal) || !self.system.is_member(node) {
                self.note_success(Question::CaughtUp, node);
                return true;
            }

            // A node that installs a snapshot may begin again at a lower index.
            let is_replaced = std::mem::replace(&mut process, self.system.process(node)) != process;
            if is_replaced
                || index.is_some() && index != unchanged.as_ref().map(|first| first.replica.applied)
            {
                unchanged.clone_from(&last);
                wait.renew();
            }
            if let Err(expired) = wait.again().await {
                break (expired, last);
            }
        };

        // Writes need not pass through a role without clients, so its index may have been lost with its leader.
        if !role.serves_clients && self.system.leader(role).await.as_ref() != Some(&leading.node) {
            return false;
        }

        let seconds = wait.total().as_secs();
        let detail = match (expired, unchanged.zip(last)) {
            (Expired::Stuck, Some((first, last))) => {
                self.system.look_for_shards(role).await;
                let reports = Observation::Replicas(vec![leading.clone(), first, last]);
                self.fail(Question::CaughtUp, node, reports).await;
                return true;
            }
            (Expired::Stuck, None) => {
                format!("{node} did not report its index after the faults, so it may not have caught up.")
            }
            (Expired::Starved, _) => {
                self.starved(Question::CaughtUp, node, &wait).await;
                return true;
            }
            (Expired::Slow, _) => {
                format!(
                    "{node} still made progress after {seconds} s, but had not caught up with the leader."
                )
            }
        };
        self.doubt(Question::CaughtUp, node, detail).await;
        true
    }

    async fn compare_early(&self, role: &ExaminedRole, serves: bool) {
        // Without a leader, nothing else waits for a node that has just been healed.
        let is_requested = self.first.digests.iter().any(|(node, _)| role.nodes.contains(node));
        let limit = if is_requested && serves { self.time_to_recover() } else { LEVEL_LIMIT };

        let mut round = self.level(role, limit).await;
        let mut reports = self.with_common_index(&round).await;
        if differ(&reports) {
            // A digest may be taken a moment before or after its index, so only a difference that lasts is one of the data.
            sleep(CONFIRMATION).await;
            round = self.level(role, limit).await;
            let first = std::mem::replace(&mut reports, self.with_common_index(&round).await);

            if let Some(node) = uncompared_again(&first, &reports).filter(|_| !differ(&reports)) {
                let detail =
                    format!("The digests of replicas differed, and {node} could not be compared again.");
                self.doubt(Question::SameDigest, node, detail).await;
            }
        }

        if differ(&reports) {
            self.system.record(Observation::Replicas(reports.clone())).await;
        }
        self.note_comparison(role, &reports).await;

        // The examination is repeated after the restart of an excused node.
        if is_requested && serves && self.found.lock().excused.is_empty() {
            self.note_uncompared(role, &round).await;
        }
    }

    /// Asks until all members answer, at the same index if they have digests. At the limit it returns their last answers.
    async fn level(&self, role: &ExaminedRole, limit: Duration) -> Round {
        let wait = self.wait(limit, "the replicas to reach one index".to_owned());
        let mut wait = wait.with_short_pauses().with_most_limits(MOST_LEVEL_LIMITS);
        let mut approach = None;

        loop {
            let members = Vec::from_iter(role.nodes.iter().filter(|node| self.system.is_member(node)));
            let round = self.ask_each(&members).await;

            let awaited = round.reports.iter().filter(|report| self.is_compared(&report.node));
            let indexes = Vec::from_iter(awaited.map(|report| report.replica.applied));
            let have_answered = indexes.len() == members.iter().filter(|node| self.is_compared(node)).count()
                && !round.failures.iter().any(|(node, _)| self.is_compared(node));

            let lowest = indexes.iter().min().copied();
            let highest = indexes.iter().max().copied();
            if have_answered && (lowest == highest || !role.reports.digest) {
                return round;
            }

            if have_answered && approach.get_or_insert_with(|| Approach::to(highest)).grows_to(lowest) {
                wait.renew();
            }
            if wait.again().await.is_err() {
                return round;
            }
        }
    }

    /// Whether the others wait for a node. They do not for one whose failure is recorded or excused.
    fn is_compared(&self, node: &NodeId) -> bool {
        let questions = [Question::CaughtUp, Question::SameDigest];
        !questions.into_iter().any(|question| self.has_failed(question, node))
            && !self.found.lock().excused.contains(node)
    }

    /// Asks the nodes at the same time, because the index of some systems grows without clients.
    async fn ask_each(&self, nodes: &[&NodeId]) -> Round {
        let ask = async |node: &&NodeId| match self.system.digest(node).await {
            Some(Ok(replica)) => (Some(replica), Some(Ok(()))),
            failed => (self.system.replica(node).await, failed.map(|failed| failed.map(drop))),
        };

        let mut round = Round::default();
        for (&node, (replica, request)) in nodes.iter().zip(join_all(nodes.iter().map(ask)).await) {
            round.reports.extend(replica.map(|replica| self.report(node, replica)));
            round.is_requested |= request.is_some();
            round.failures.extend(request.and_then(Result::err).map(|error| (node.clone(), error)));
        }
        round
    }

    /// The reports, and the earlier states at their highest common index from nodes that keep them.
    async fn with_common_index(&self, round: &Round) -> Vec<Report> {
        let mut reports = round.reports.clone();
        let common = reports.iter().map(|report| report.replica.applied).min().unwrap_or(0);

        for Report { node, .. } in round.reports.iter().filter(|report| report.replica.applied > common) {
            let earlier = self.system.replica_at(node, common).await;
            reports.extend(earlier.map(|replica| self.report(node, replica)));
        }
        reports
    }

    async fn record_round(&self, role: &ExaminedRole, leading: Option<Report>, round: &Round) {
        let reports = self.with_common_index(round).await;
        self.note_comparison(role, &reports).await;
        self.system.record(Observation::Replicas(leading.into_iter().chain(reports).collect())).await;
    }

    /// Only a comparison of all nodes is a success: the data of any other node may differ already.
    async fn note_comparison(&self, role: &ExaminedRole, reports: &[Report]) {
        let Some(first) = role.nodes.first() else { return };
        if differ(reports) {
            self.found.lock().has_violation = true;
            return self.record_last_success(Question::SameDigest, first).await;
        }

        let common = reports.iter().map(|report| report.replica.applied).min();
        let is_comparable =
            |report: &&Report| Some(report.replica.applied) == common && !report.replica.digest.is_empty();
        let compared = Vec::from_iter(reports.iter().filter(is_comparable).map(|report| &report.node));
        if role.nodes.iter().all(|node| compared.contains(&node)) {
            self.note_success(Question::SameDigest, first);
        }
    }

    /// Records why the digests that a description asks for do not show that the data is equal, if that is so.
    async fn note_uncompared(&self, role: &ExaminedRole, round: &Round) {
        if !round.is_requested || role.nodes.len() < 2 {
            return;
        }
        let all = &round.reports;
        let detail = |node: &NodeId, reason: &str| format!("The data of {node} was not compared: {reason}.");

        let has_partner = |own: &Report| {
            all.iter().any(|other| other.node != own.node && other.replica.applied == own.replica.applied)
        };
        let alone = all.iter().filter(|own| !has_partner(own));
        let alone = alone.map(|own| {
            (own.node.clone(), format!("no other node was at its index, {}", own.replica.applied))
        });

        let mut uncompared = round.failures.iter().cloned().chain(alone);
        if let Some((node, reason)) = uncompared.find(|(node, _)| self.is_compared(node)) {
            return self.doubt(Question::SameDigest, &node, detail(&node, &reason)).await;
        }

        // A digest that never changes may be the text of an error.
        let is_unchanged = |own: &Report| {
            self.first
                .digests
                .iter()
                .any(|(node, first)| *node == own.node && first.digest == own.replica.digest)
        };
        if let Some(own) = all.first().filter(|_| self.moment == Moment::Last && all.iter().all(is_unchanged))
        {
            let reason = format!("the load did not change its digest, `{}`", own.replica.digest);
            self.system
                .record(Observation::Caveat(Caveat::Untested { detail: detail(&own.node, &reason) }))
                .await;
        }
    }

    fn report(&self, node: &NodeId, replica: Replica) -> Report {
        Report { time: self.system.now(), node: node.clone(), replica }
    }
}

/// Whether two replicas have different digests at the same index.
fn differ(reports: &[Report]) -> bool {
    differing(&of_nodes(reports)).is_some()
}

/// A node with a digest in the first reports that has none at the common index of the later ones.
fn uncompared_again<'a>(first: &'a [Report], later: &[Report]) -> Option<&'a NodeId> {
    let has_digest = |report: &&Report| !report.replica.digest.is_empty();
    let common = later.iter().map(|report| report.replica.applied).min();
    let compared = || later.iter().filter(has_digest).filter(|report| Some(report.replica.applied) == common);

    let mut nodes = first.iter().filter(has_digest).map(|report| &report.node);
    nodes.find(|node| compared().all(|report| report.node != **node))
}

fn of_nodes(reports: &[Report]) -> Vec<(NodeId, Replica)> {
    reports.iter().map(|report| (report.node.clone(), report.replica.clone())).collect()
}
