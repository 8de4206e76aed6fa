//! Finds members that fail their health check after the faults, although they passed it before.
//!
//! A node that is still catching up may take longer. One good answer is not enough after a bad one: the node may be flapping.

use std::time::Duration;

use futures_util::future::join_all;
use history::{Caveat, NodeId};
use internal::cluster::RequestError;
use internal::text::shortened;
use tokio::time::Instant;

use super::wait::{Approach, Expired};
use super::{Examination, ExaminedSystem, LastHeal, Moment, Observation, Question};

/// How long health has to last after a failure.
const LASTING: Duration = Duration::from_secs(3);
const SHOWN_CHARS: usize = 300;

/// The nodes of a role that have a health check, by their results before the load.
#[derive(Default)]
pub(super) struct CheckedRole {
    passed: Vec<NodeId>,
    failed: Vec<NodeId>,
}

impl CheckedRole {
    fn nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.passed.iter().chain(&self.failed)
    }
}

impl<S: ExaminedSystem> Examination<'_, S> {
    /// A check may pass on some nodes only, such as the leader. One that passes on no node of its role tests nothing.
    pub(super) async fn first_health(&self) -> Vec<CheckedRole> {
        let result = async |node: &NodeId| {
            let mut wait = self.wait(self.times.recovery, format!("{node} to be healthy"));
            loop {
                let result = self.system.health(node).await?;
                if result.is_ok() {
                    return Some((node.clone(), result));
                }
                let Err(expired) = wait.again().await else { continue };

                if expired == Expired::Starved {
                    self.system.record(Observation::Caveat(wait.starved())).await;
                }
                return Some((node.clone(), result));
            }
        };

        let mut roles = Vec::new();
        for role in self.system.roles() {
            let mut checked = CheckedRole::default();
            let mut first_failure = None;
            for (node, result) in join_all(role.nodes.iter().map(&result)).await.into_iter().flatten() {
                let Err(error) = result else {
                    checked.passed.push(node);
                    continue;
                };
                let error = shortened(&error.to_string(), SHOWN_CHARS);
                first_failure.get_or_insert_with(|| {
                    format!(
                        "{node} was not healthy before the load, so its health was not tested: `{error}`."
                    )
                });
                checked.failed.push(node);
            }

            if let Some(detail) = first_failure {
                let tests_nothing = checked.passed.is_empty();
                let caveat =
                    if tests_nothing { Caveat::Untested { detail } } else { Caveat::Remark { detail } };
                self.system.record(Observation::Caveat(caveat)).await;
            }
            roles.push(checked);
        }
        roles
    }

    fn asked_for_health(&self) -> impl Iterator<Item = (&CheckedRole, &NodeId)> {
        let nodes =
            self.first.healthy.iter().flat_map(|role| role.passed.iter().map(move |node| (role, node)));
        nodes.filter(|(_, node)| self.is_asked(Question::Healthy, node))
    }

    pub(super) async fn health(&self) {
        let asked = Vec::from_iter(self.asked_for_health());
        join_all(asked.into_iter().map(|(role, node)| self.until_healthy(role, node))).await;
    }

    /// Asks once, and records nothing.
    pub(in crate::run) async fn all_are_healthy(&self) -> bool {
        let asked = Vec::from_iter(self.asked_for_health());
        let errors = join_all(asked.into_iter().map(|(role, node)| self.why_unhealthy(role, node))).await;
        errors.iter().all(Option::is_none)
    }

    async fn until_healthy(&self, role: &CheckedRole, node: &NodeId) {
        let mut wait = self.wait(self.time_to_recover(), format!("{node} to be healthy"));
        let mut process = self.system.process(node);
        let mut approach = Approach::to(None);
        let mut unheard = Vec::from_iter(role.nodes());
        let mut last_error = None;
        let mut healthy_since = None;

        // No restart waits for the last examination, so a single good answer never ends that one after faults.
        let is_watched = self.moment == Moment::Last && self.system.last_heal() != LastHeal::default();

        let (expired, error) = loop {
            let Some(error) = self.why_unhealthy(role, node).await else {
                let since = *healthy_since.get_or_insert_with(Instant::now);
                if last_error.is_none() && !is_watched || since.elapsed() >= LASTING {
                    return self.note_success(Question::Healthy, node);
                }
                wait.pause().await;
                continue;
            };
            healthy_since = None;
            let error = error.after(last_error.take());

            // The goal is the highest index that any node reports first. A silent node may have it.
            let indexes = join_all(unheard.iter().map(|other| self.applied_by(other))).await;
            approach.raise_goal(indexes.iter().copied().max().flatten());
            unheard = unheard
                .into_iter()
                .zip(indexes)
                .filter(|(_, index)| index.is_none())
                .map(|(other, _)| other)
                .collect();

            let grows = approach.grows_to(self.applied_by(node).await);
            if std::mem::replace(&mut process, self.system.process(node)) != process || grows {
                wait.renew();
            }

            match wait.again().await {
                Ok(()) => last_error = Some(error),
                Err(expired) => break (expired, error),
            }
        };

        let shown = shortened(&error.to_string(), SHOWN_CHARS);
        let detail = match (expired, error) {
            (Expired::Starved, _) => return self.starved(Question::Healthy, node, &wait).await,
            (Expired::Slow, _) => {
                let seconds = wait.total().as_secs();
                format!("{node} still made progress after {seconds} s, but was not healthy yet: `{shown}`.")
            }
            // On a busy machine a command can take longer to load than it may run.
            (_, RequestError::Unanswered(_)) => {
                format!("The health check of {node} got no answer after the faults: `{shown}`.")
            }
            (_, RequestError::Refused(_)) => {
                let time = self.system.now();
                let caveat =
                    Caveat::Unhealthy { time, node: node.clone(), limit: wait.limit().into(), error: shown };
                return self.fail(Question::Healthy, node, Observation::Caveat(caveat)).await;
            }
        };
        self.doubt(Question::Healthy, node, detail).await;
    }

    /// `None` also if it is no member any more, or if other nodes pass in its place, as after a change of the leader.
    async fn why_unhealthy(&self, role: &CheckedRole, node: &NodeId) -> Option<RequestError> {
        let error = self.system.health(node).await?.err().filter(|_| self.system.is_member(node))?;
        if role.failed.is_empty() {
            return Some(error);
        }

        let results = join_all(role.nodes().map(|node| self.system.health(node))).await;
        let passing = results.iter().filter(|result| matches!(result, Some(Ok(())))).count();
        (passing < role.passed.len()).then_some(error)
    }

    async fn applied_by(&self, node: &NodeId) -> Option<u64> {
        Some(self.system.replica(node).await?.applied)
    }
}
