//! The examination of a system while no fault is active: whether it serves each function, and whether each node responds, is healthy, has caught
//! up, has the digest of the others, and lists its members.
//!
//! It runs between the steps of the nemesis, before the last restart and after it. Each time it records what it finds, so that
//! no restart cures a failure unseen. It asks only through [`ExaminedSystem`], and every question waits by the one rule of [`Wait`].
//! `docs/design/time.md` has the reasons.

mod functions;
mod health;
mod members;
#[cfg(test)]
mod model;
mod refusing;
mod replicas;
mod responses;
mod service;
mod system;
#[cfg(test)]
mod tests;
mod wait;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all, join3, join4};
use history::{Caveat, Nanos, NodeId};
use machine::procfs::Identity;
use parking_lot::Mutex;
use targets::Replica;

use self::health::CheckedRole;
use self::service::{NOT_RECOVERED, Outage};
pub(super) use self::system::{ExaminedRole, ExaminedSystem, LastHeal, NoResponse, Observation, Report};
pub(super) use self::wait::MOST_LIMITS;
use self::wait::Wait;
use crate::progress::Progress;

/// When an examination takes place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// No write has succeeded since the last heal, so the time to recover has begun already.
    Unserved,
    /// Commands are running, and cannot pause.
    BesideCommands,
    /// Further faults or the last restart follow.
    Early,
    /// Nothing follows but the end of the run.
    Last,
}

/// What is asked of single nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    Responds,
    Healthy,
    CaughtUp,
    SameDigest,
    SameMembers,
}

impl Question {
    const ALL: [Self; 5] =
        [Self::Responds, Self::Healthy, Self::CaughtUp, Self::SameDigest, Self::SameMembers];

    /// The kind of anomaly that a wrong answer is.
    fn anomaly(self) -> &'static str {
        match self {
            Self::Responds => "unresponsive",
            Self::Healthy => "unhealthy",
            Self::CaughtUp => "replica-stuck",
            Self::SameDigest => "replicas-diverged",
            Self::SameMembers => "member-missing",
        }
    }
}

/// Whether an examination can show the only kind of anomaly that counts, if there is one.
pub(super) fn can_show(sought_kind: Option<&str>) -> bool {
    let kinds = Question::ALL.map(Question::anomaly);
    sought_kind.is_none_or(|kind| kind == NOT_RECOVERED || kinds.contains(&kind))
}

/// Whether the functions of the load are asked for: an attempt of `--shrink` may look for something else.
pub(super) fn seeks_functions(sought_kind: Option<&str>) -> bool {
    sought_kind.is_none_or(|kind| kind == NOT_RECOVERED)
}

/// The times of a system from which the limits of the questions follow.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    /// The time to recover, without what a recent fault adds.
    pub(super) recovery: Duration,
    /// The least limit of any question.
    pub(super) elections: Duration,
    pub(super) start: Duration,
}

/// How the nodes answered before the load. A node is only asked what it has answered then.
#[derive(Default)]
pub(super) struct FirstAnswers {
    responsive: Vec<NodeId>,
    healthy: Vec<CheckedRole>,
    leaders: Vec<NodeId>,
    indexed: Vec<NodeId>,
    digests: Vec<(NodeId, Replica)>,
    differences: Vec<(Vec<NodeId>, String)>,
    members: BTreeMap<NodeId, BTreeSet<NodeId>>,
}

/// What one examination leaves for the next.
#[derive(Default)]
pub(super) struct Earlier {
    outage: Option<Outage>,
    /// The length of all stalls when the system last served.
    stalled: Duration,
    /// The processes whose failure is recorded. Asking them again would take the whole limit each time.
    failed: Vec<(Question, NodeId, Option<Identity>)>,
    /// The functions of the user whose refusal is recorded as one that may be a result.
    declined: BTreeSet<&'static str>,
    /// When each node last passed each question. A later failure has begun after that.
    passed: BTreeMap<(Question, NodeId), Nanos>,
}

/// What an examination has found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) has_violation: bool,
    /// Whether a node has failed in a way that a restart may cure.
    pub(super) has_stuck_node: bool,
    /// The nodes that answer with errors after a fault under which they may exit.
    excused: Vec<NodeId>,
}

/// One examination. Dropping any of its futures loses nothing that was decided, unless `restarting` is locked.
pub(super) struct Examination<'a, S> {
    pub(super) system: &'a S,
    pub(super) moment: Moment,
    pub(super) times: Times,
    pub(super) first: &'a FirstAnswers,
    pub(super) earlier: &'a Mutex<Earlier>,
    /// Locked while nodes are restarted after an outage. The load must not end then: its examination would be dropped with the outage.
    pub(super) restarting: &'a tokio::sync::Mutex<()>,
    /// The only kind of anomaly that counts, in an attempt of `--shrink`.
    pub(super) sought_kind: Option<&'a str>,
    pub(super) progress: &'a Progress,
    pub(super) found: Mutex<Found>,
}

impl<S: ExaminedSystem> Examination<'_, S> {
    /// Asks every node before the load.
    pub(super) async fn first_answers(&self) -> FirstAnswers {
        // This writes, so it comes before the digests.
        let leaders = self.first_leaders().await;
        let indexed = self.first_indexed().await;

        let (responsive, healthy, digests, members) =
            join4(self.first_responses(), self.first_health(), self.first_digests(), self.first_members())
                .await;
        let differences = Box::pin(self.first_differences(&digests)).await;
        FirstAnswers { responsive, healthy, leaders, indexed, digests, differences, members }
    }

    /// Asks the nodes, all at once. Returns whether the system serves afterwards.
    pub(super) async fn nodes(&self, serves: bool) -> bool {
        self.ask_nodes(serves).await;
        if self.moment == Moment::Last || !self.restart_excused().await {
            return serves;
        }

        let serves = self.serves().await.is_some();
        if !self.found.lock().has_violation {
            self.ask_nodes(serves).await;
        } else if serves {
            // The reports of replicas would be judged together with those that may show the violation.
            Box::pin(join3(self.responses(), self.health(), self.members())).await;
        }
        serves
    }

    /// Asks only what needs no pause of the load. Returns whether the system serves afterwards.
    pub(super) async fn hung_nodes(&self, serves: bool) -> bool {
        if serves {
            Box::pin(join(self.responses(), self.members())).await;
        }
        if self.restart_excused().await { self.serves().await.is_some() } else { serves }
    }

    /// The nodes whose present processes have not responded, in this examination or an earlier one.
    pub(super) fn silent_nodes(&self) -> Vec<NodeId> {
        self.first
            .responsive
            .iter()
            .filter(|node| self.has_failed(Question::Responds, node))
            .cloned()
            .collect()
    }

    async fn ask_nodes(&self, serves: bool) {
        let roles = self.system.roles();
        let replicas = join_all(roles.iter().map(|role| self.replicas(role, serves)));

        // In a system that does not serve, every node has a reason to fail. Only different data is a failure of its own.
        if serves {
            Box::pin(join4(self.responses(), self.health(), replicas, self.members())).await;
        } else {
            replicas.await;
        }
    }

    /// The time to recover from now on. It grows by the length of a recent fault, because clients and peers back off.
    fn time_to_recover(&self) -> Duration {
        self.system.last_heal().time_to_recover(self.system.now(), self.times.recovery)
    }

    fn wait(&self, limit: Duration, what: String) -> Wait<'_, S> {
        Wait::new(self.system, limit.max(self.times.elections), self.progress, what)
    }

    fn is_sought(&self, question: Question) -> bool {
        self.sought_kind.is_none_or(|kind| kind == question.anomaly())
    }

    fn has_failed(&self, question: Question, node: &NodeId) -> bool {
        self.earlier.lock().failed.contains(&(question, node.clone(), self.system.process(node)))
    }

    /// Whether a node has to answer a question at present.
    fn is_asked(&self, question: Question, node: &NodeId) -> bool {
        self.is_sought(question) && self.system.is_member(node) && !self.has_failed(question, node)
    }

    /// Records a wrong answer that has lasted for the whole limit.
    async fn fail(&self, question: Question, node: &NodeId, observation: Observation) {
        let may_be_refusal = matches!(question, Question::Healthy | Question::CaughtUp);
        if may_be_refusal && self.excuse(node, question.anomaly()).await {
            return;
        }

        self.system.record(observation).await;
        self.record_last_success(question, node).await;
        self.note_failure(question, node);

        let mut found = self.found.lock();
        found.has_violation = true;
        found.has_stuck_node = true;
    }

    /// Records that a question got no answer that decides it.
    async fn doubt(&self, question: Question, node: &NodeId, detail: String) {
        self.system.record(Observation::Caveat(Caveat::Untested { detail })).await;
        self.note_failure(question, node);
    }

    /// Records that a question was not decided because other processes held the CPUs.
    async fn starved(&self, question: Question, node: &NodeId, wait: &Wait<'_, S>) {
        self.system.record(Observation::Caveat(wait.starved())).await;
        self.note_failure(question, node);
    }

    fn note_success(&self, question: Question, node: &NodeId) {
        if self.system.is_member(node) {
            self.earlier.lock().passed.insert((question, node.clone()), self.system.now());
        }
    }

    /// Records nothing if the node has not passed since the load began.
    async fn record_last_success(&self, question: Question, node: &NodeId) {
        let Some(time) = self.earlier.lock().passed.get(&(question, node.clone())).copied() else { return };

        let caveat = Caveat::LastSuccess { time, node: node.clone(), anomaly: question.anomaly().to_owned() };
        self.system.record(Observation::Caveat(caveat)).await;
    }

    fn note_failure(&self, question: Question, node: &NodeId) {
        self.earlier.lock().failed.push((question, node.clone(), self.system.process(node)));
    }
}
