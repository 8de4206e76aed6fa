//! The one way to stop a run, or a part of it.
//!
//! Any task can give a [`Reason`]. Each of them ends the load; what else it ends is said at the reason. Reasons
//! add up and are never withdrawn, so an interrupt is not lost behind a violation.

use tokio::sync::watch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The load has lasted long enough. All later phases follow.
    LoadComplete,
    /// `--fail-fast` has found a violation. All later phases follow.
    Violated,
    /// An attempt of `--shrink` has shown what it seeks. No phase follows.
    Reproduced,
    /// The user has interrupted the run. Only an interrupted load leaves later phases a short time.
    Interrupted,
    /// The harness cannot continue: the disk is full, or the guardian has died. Faults are still healed.
    Broken,
    /// The harness has run out of descriptors, threads or memory. It comes with [`Self::Broken`], and no phase follows the heal.
    Shortage,
}

/// The reasons so far. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Stop(watch::Sender<Vec<Reason>>);

impl Stop {
    pub(crate) fn request(&self, reason: Reason) {
        self.0.send_modify(|reasons| reasons.push(reason));
    }

    pub(crate) fn has(&self, reason: Reason) -> bool {
        self.0.borrow().contains(&reason)
    }

    pub(crate) fn has_any(&self, reasons: &[Reason]) -> bool {
        reasons.iter().any(|reason| self.has(*reason))
    }

    /// Whether anything but the planned end of the load has stopped the run.
    pub(crate) fn is_early(&self) -> bool {
        self.0.borrow().iter().any(|reason| *reason != Reason::LoadComplete)
    }

    pub(crate) fn is_load_over(&self) -> bool {
        !self.0.borrow().is_empty()
    }

    pub(crate) async fn load_over(&self) {
        self.until(|reasons| !reasons.is_empty()).await;
    }

    pub(crate) async fn early(&self) {
        self.until(|reasons| reasons.iter().any(|reason| *reason != Reason::LoadComplete)).await;
    }

    pub(crate) async fn wait_for(&self, reason: Reason) {
        self.until(|reasons| reasons.contains(&reason)).await;
    }

    async fn until(&self, condition: impl FnMut(&Vec<Reason>) -> bool) {
        self.0.subscribe().wait_for(condition).await.expect("invariant: this is a sender");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn interrupt_after_the_load_is_not_lost() {
        let stop = Stop::default();
        assert!(!stop.is_load_over());

        stop.request(Reason::LoadComplete);
        stop.load_over().await;
        assert!(!stop.is_early());

        tokio::join!(stop.wait_for(Reason::Interrupted), async { stop.clone().request(Reason::Interrupted) });
        assert!(stop.is_early());
        assert!(!stop.has(Reason::Broken));
    }
}
