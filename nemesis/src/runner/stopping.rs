//! When faults have to end: with the load, or while a command or a node has stopped them.

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Runner;

impl Runner {
    /// Resolves when the run is stopped.
    pub(super) async fn load_over(&self) {
        is_set(Some(&self.stop)).await;
    }

    /// Waits for a moment; returns early, with `true`, when faults have to end.
    pub(super) async fn stopped_before(&self, moment: Instant) -> bool {
        let stopped = async {
            tokio::select! {
                () = self.load_over() => {}
                () = is_set(self.rules.is_suspended.as_ref()) => {}
            }
        };
        timeout_at(moment, stopped).await.is_ok()
    }

    /// Whether faults have to end, for good or for a while.
    pub(super) fn is_stopped(&self) -> bool {
        *self.stop.borrow() || self.is_suspended()
    }

    /// Why a fault is skipped then.
    pub(super) fn why_stopped(&self) -> &'static str {
        if self.is_suspended() {
            "a command or a node had stopped the faults"
        } else {
            "the load was over before its time"
        }
    }

    fn is_suspended(&self) -> bool {
        self.rules.is_suspended.as_ref().is_some_and(|flag| *flag.borrow())
    }
}

/// Never resolves if the flag cannot be set any more.
async fn is_set(flag: Option<&watch::Receiver<bool>>) {
    if let Some(flag) = flag
        && flag.clone().wait_for(|is_set| *is_set).await.is_ok()
    {
        return;
    }
    std::future::pending().await
}
