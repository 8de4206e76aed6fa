//! Waits for conditions that announce no change, such as the state of a process, by polling with a time limit.

use std::time::Duration;

use tokio::time::Instant;

pub const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The end of the time in which something is tried again.
pub struct Deadline(Instant);

impl Deadline {
    pub fn after(limit: Duration) -> Self {
        Self(Instant::now() + limit)
    }

    /// Waits for the next attempt; returns the error of the last one when the time is over.
    pub async fn wait_or<E>(&self, error: E) -> Result<(), E> {
        if Instant::now() >= self.0 {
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
