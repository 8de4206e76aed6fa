//! One request under a fault: what other clients have seen of its effect, and whether the answer agrees with that.

use std::time::{Duration, Instant};

use workloads::{Completion, Request};

use super::cases::{Case, Evidence, Probe};
use super::holds_by;
use super::observers::{Observers, PERIOD};
use super::output::Bug;
use crate::cluster::node_client::Exchange;

/// The time limit for a successful write to be visible. Nodes that need longer are left out before.
pub(super) const VISIBLE_LIMIT: Duration = Duration::from_secs(3);
/// How long a write that should have no effect is looked for.
const ABSENT_FOR: Duration = Duration::from_millis(500);
/// How long a value must stay on all nodes to be the final one: replicas may copy it late, and reads may be stale.
const IS_FINAL_AFTER: Duration = Duration::from_secs(1);
const AGREEMENT_LIMIT: Duration = Duration::from_secs(5);

/// Whether an operation took effect again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effects {
    One,
    Two,
    /// The nodes did not agree, or were not asked.
    Unknown,
}

pub(super) struct Attempt {
    pub(super) case: Case,
    /// Whether another client has seen its effect.
    pub(super) is_applied: bool,
    /// When all nodes showed that another client had undone that effect.
    pub(super) undone: Option<Instant>,
    pub(super) effects: Effects,
    /// How often the probe has taken its element out of a queue.
    taken: usize,
}

impl Attempt {
    pub(super) fn new(case: Case) -> Self {
        Self { case, is_applied: false, undone: None, effects: Effects::Unknown, taken: 0 }
    }

    pub(super) fn has_probe(&self) -> bool {
        matches!(self.case.evidence, Evidence::Effect { .. })
    }

    pub(super) fn undo(&self) -> Option<&Request> {
        match &self.case.evidence {
            Evidence::Effect { undo, .. } => undo.as_ref(),
            _ => None,
        }
    }

    /// The number of its effects on each node that answers.
    async fn counts(&mut self, observers: &mut Observers) -> Vec<usize> {
        let Evidence::Effect { probe, .. } = &self.case.evidence else { return Vec::new() };
        let counts = observers.counts(probe).await;
        if !probe.takes() {
            return counts;
        }
        self.taken += counts.iter().sum::<usize>();
        vec![self.taken]
    }

    /// Returns whether its effect has been seen.
    pub(super) async fn look(&mut self, observers: &mut Observers) -> bool {
        self.is_applied = self.is_applied || self.counts(observers).await.iter().any(|count| *count > 0);
        self.is_applied
    }

    pub(super) async fn is_seen_by(&mut self, deadline: Instant, observers: &mut Observers) -> bool {
        self.has_probe() && holds_by(deadline, PERIOD, async || self.look(observers).await).await
    }

    /// Call it after another client has performed [`Self::undo`].
    pub(super) async fn wait_until_undone(&mut self, deadline: Instant, observers: &mut Observers) {
        let is_undone = async || self.counts(observers).await.into_iter().max() == Some(0);
        if holds_by(deadline, PERIOD, is_undone).await {
            self.undone = Some(Instant::now());
        }
    }

    /// The bug that an answer shows, with what else was seen. The fault has been over since `ended`.
    pub(super) async fn contradiction(
        &mut self,
        exchange: &Exchange,
        ended: Instant,
        observers: &mut Observers,
    ) -> Option<(Bug, String)> {
        if self.effects == Effects::Two {
            let seen = match self.undone {
                Some(_) => {
                    "another client had seen its effect and overwritten it; after this answer all nodes had it again"
                }
                None => "another client saw its effect twice",
            };
            return Some((Bug::SENT_TWICE, seen.to_owned()));
        }

        match &exchange.completion {
            Completion::Ok(result) if !self.case.result.fits(result) => {
                let effect = if self.is_applied { ", and another client saw its effect" } else { "" };
                Some((Bug::WRONG_RESULT, format!("expected: {}{effect}", self.case.result)))
            }
            Completion::Ok(_) => {
                let is_missing = self.has_probe() && !self.is_seen_by(ended + VISIBLE_LIMIT, observers).await;
                is_missing.then(|| (Bug::OK_BUT_NOT_APPLIED, "no other client saw its effect".to_owned()))
            }
            Completion::Fail(_) => {
                let is_applied = match &self.case.evidence {
                    Evidence::Removal(probe) => is_removed(probe, observers).await,
                    _ => self.is_seen_by(ended + ABSENT_FOR, observers).await,
                };
                is_applied.then(|| (Bug::FAILED_BUT_APPLIED, "another client saw its effect".to_owned()))
            }
            Completion::Info(_) => None,
        }
    }

    /// Whether the answer has certainly come from the system.
    pub(super) fn has_reached_system(&self, exchange: &Exchange) -> bool {
        let Completion::Ok(result) = &exchange.completion else { return false };
        match self.case.evidence {
            Evidence::Result | Evidence::Removal(_) => self.case.result.fits(result),
            Evidence::Effect { .. } => self.is_applied,
            Evidence::None | Evidence::Needless => false,
        }
    }
}

/// Whether the nodes answer, and do not have what the probe looks for.
async fn is_removed(probe: &Probe, observers: &mut Observers) -> bool {
    let mut has_answer = false;
    let is_there = async || {
        let counts = observers.counts(probe).await;
        has_answer = !counts.is_empty();
        counts.iter().any(|count| *count > 0)
    };
    !holds_by(Instant::now() + VISIBLE_LIMIT, PERIOD, is_there).await && has_answer
}

/// Waits until the nodes agree on how often each of the applied requests took effect.
pub(super) async fn count_effects(attempts: &mut [Attempt], observers: &mut Observers) {
    let deadline = Instant::now() + AGREEMENT_LIMIT;
    let mut changed = Instant::now();

    while attempts.iter().any(|attempt| attempt.is_applied) {
        let mut is_agreed = true;
        for attempt in attempts.iter_mut().filter(|attempt| attempt.is_applied) {
            let effects = effects(&attempt.counts(observers).await, attempt.undone.is_some());
            if effects != attempt.effects {
                attempt.effects = effects;
                changed = Instant::now();
            }
            is_agreed &= effects != Effects::Unknown;
        }

        if is_agreed && changed.elapsed() >= IS_FINAL_AFTER || Instant::now() > deadline {
            return;
        }
        tokio::time::sleep(PERIOD).await;
    }
}

/// A single node that shows an overwritten value may only lag behind.
fn effects(counts: &[usize], is_undone: bool) -> Effects {
    let Some((least, most)) = counts.iter().min().zip(counts.iter().max()) else { return Effects::Unknown };
    match is_undone {
        true if *least > 0 => Effects::Two,
        true if *most > 0 => Effects::Unknown,
        false if *most > 1 => Effects::Two,
        _ => Effects::One,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overwritten_value_is_a_second_effect_only_if_all_nodes_have_it_again() {
        let after_undo = [&[1, 1][..], &[0, 1], &[0, 0], &[]].map(|counts| effects(counts, true));
        assert_eq!(after_undo, [Effects::Two, Effects::Unknown, Effects::One, Effects::Unknown]);
        assert_eq!([[1, 1], [1, 2]].map(|counts| effects(&counts, false)), [Effects::One, Effects::Two]);
    }
}
