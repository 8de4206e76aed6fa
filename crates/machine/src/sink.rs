//! Where mechanisms, and the faults that use them, record what happens during a run.

use std::sync::Arc;
use std::time::Instant;

use history::{Caveat, Clock, Nanos, RunEntry, RunEvent};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{Answer, FaultActivity};

/// A bounded channel of run events with times of the run's clock. Clones share clock and channel.
#[derive(Debug, Clone)]
pub struct EventSink {
    pub(crate) clock: Clock,
    events: mpsc::Sender<RunEntry>,
    caveats: Arc<Mutex<Vec<Caveat>>>,
    activity: FaultActivity,
}

impl EventSink {
    pub fn new(clock: Clock, events: mpsc::Sender<RunEntry>) -> Self {
        Self { clock, events, caveats: Arc::default(), activity: FaultActivity::default() }
    }

    pub fn activity(&self) -> &FaultActivity {
        &self.activity
    }

    /// Records something that limits the meaning of the run. Repetitions are dropped.
    pub fn caveat(&self, caveat: Caveat) {
        let mut caveats = self.caveats.lock();
        if !caveats.contains(&caveat) {
            caveats.push(caveat);
        }
    }

    pub fn caveats(&self) -> Vec<Caveat> {
        self.caveats.lock().clone()
    }

    pub fn now(&self) -> Nanos {
        self.clock.now()
    }

    pub fn instant(&self, time: Nanos) -> Instant {
        self.clock.instant(time)
    }

    /// The reverse of [`Self::instant`].
    pub fn time_of(&self, instant: Instant) -> Nanos {
        instant.saturating_duration_since(self.instant(Nanos(0))).into()
    }

    /// Sends an event, and waits while the channel is full. A closed channel is no error.
    pub fn record(&self, event: RunEvent) -> Answer<'_, ()> {
        self.record_entry(event.into())
    }

    pub fn record_entry(&self, entry: RunEntry) -> Answer<'_, ()> {
        // The event may be a failure whose descriptors are about to be closed.
        crate::shortage::measure_descriptors();

        self.activity.observe(&entry.event);
        Box::pin(async { _ = self.events.send(entry).await })
    }
}
