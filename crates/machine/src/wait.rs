//! Waits for conditions that announce no change, such as the state of a process, by polling with a time limit.

use std::time::Duration;

use tokio::time::Instant;

use crate::starvation;

pub const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The end of the time in which something is tried again. It moves while the run is [starved](crate::starvation).
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    began: Instant,
    limit: Duration,
}

impl Deadline {
    pub fn after(limit: Duration) -> Self {
        Self { began: Instant::now(), limit }
    }

    pub fn is_over(&self) -> bool {
        starvation::ends_wait(self.limit, self.began.into_std(), self.began.elapsed())
    }

    /// The time that is left if no more is lost.
    pub fn left(&self) -> Duration {
        let lost = starvation::lost_since(self.began.into_std());
        starvation::time_left(self.limit, self.began.elapsed(), lost)
    }

    pub async fn over(&self) {
        while !self.is_over() {
            tokio::time::sleep(self.left()).await;
        }
    }

    /// The result of some work; `None` if the time is over before.
    pub async fn allows<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = work => Some(result),
            () = self.over() => None,
        }
    }

    /// Waits for the next attempt; returns the error of the last one when the time is over.
    pub async fn wait_or<E>(&self, error: E) -> Result<(), E> {
        if self.is_over() {
            return Err(error);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}

/// Polls a condition until it holds; returns `false` when the limit is over before.
pub async fn until(limit: Duration, shows: impl Fn() -> bool) -> bool {
    retry(limit, || std::future::ready(shows().then_some(()).ok_or(()))).await.is_ok()
}

/// Repeats an attempt until it succeeds; returns its last error when the limit is over.
pub async fn retry<T, E, F>(limit: Duration, attempt: impl Fn() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    let deadline = Deadline::after(limit);
    loop {
        match attempt().await {
            Err(error) => deadline.wait_or(error).await?,
            done => return done,
        }
    }
}
