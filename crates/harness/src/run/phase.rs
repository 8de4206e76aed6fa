//! What the phases before and after the load have in common: they show their progress, and end at an interrupt.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, interval, sleep_until};

use crate::load::stop::{Reason, Stop};
use crate::progress::Progress;

/// How long a run goes on after an interrupt of its load. A healthy cluster is healed and read in this time, so that the
/// interrupted run still finds lost writes.
const GRACE: Duration = Duration::from_secs(5);

/// The error of a phase that [`Reason::Interrupted`], [`Reason::Reproduced`] or [`Reason::Shortage`] has ended.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub(super) struct CutOff;

pub(super) struct Phases {
    progress: Progress,
    stop: Stop,
    end_of_grace: OnceLock<Instant>,
}

impl Phases {
    pub(super) fn new(progress: Progress, stop: Stop) -> Self {
        Self { progress, stop, end_of_grace: OnceLock::new() }
    }

    /// Gives the following phases a short time, although there was an interrupt.
    pub(super) fn start_grace(&self) {
        self.end_of_grace.get_or_init(|| Instant::now() + GRACE);
    }

    /// Runs a phase, which has a deadline of its own. An interrupt drops it.
    pub(super) async fn run<T>(
        &self,
        word: &str,
        text: &str,
        phase: impl Future<Output = T>,
    ) -> Result<T, CutOff> {
        tokio::select! {
            biased;
            () = self.stop.wait_for(Reason::Reproduced) => Err(CutOff),
            () = self.stop.wait_for(Reason::Shortage) => Err(CutOff),
            () = self.grace_over() => Err(CutOff),
            result = self.run_to_end(word, text, Box::pin(phase)) => Ok(result),
        }
    }

    /// Runs a phase that must not be dropped.
    pub(super) async fn run_to_end<T>(&self, word: &str, text: &str, phase: impl Future<Output = T>) -> T {
        let mut phase = Box::pin(phase);
        let mut ticks = interval(self.progress.period());
        let start = ticks.tick().await;

        self.progress.now(word, text);
        loop {
            tokio::select! {
                result = &mut phase => return result,
                _ = ticks.tick() => {
                    let seconds = start.elapsed().as_secs();
                    self.progress.update(word, &format!("{text} ({seconds} s){}", self.progress.awaited()));
                }
            }
        }
    }

    async fn grace_over(&self) {
        self.stop.wait_for(Reason::Interrupted).await;
        if let Some(end) = self.end_of_grace.get() {
            sleep_until(*end).await;
        }
    }
}
