//! The output of this crate: a bounded channel of run events with times of the run's clock.

use history::{Clock, Nanos, RunEvent};
use tokio::sync::mpsc;

use crate::Answer;

/// Sends run events with their time. Clones share clock and channel.
#[derive(Debug, Clone)]
pub struct EventSink {
    clock: Clock,
    events: mpsc::Sender<RunEvent>,
}

impl EventSink {
    /// Sends to `events`, with times of `clock`.
    pub fn new(clock: Clock, events: mpsc::Sender<RunEvent>) -> Self {
        Self { clock, events }
    }

    /// The current time of the run.
    pub fn now(&self) -> Nanos {
        self.clock.now()
    }

    /// Sends an event, and waits while the channel is full. A closed channel is no error.
    pub fn record(&self, event: RunEvent) -> Answer<'_, ()> {
        Box::pin(async { _ = self.events.send(event).await })
    }
}
