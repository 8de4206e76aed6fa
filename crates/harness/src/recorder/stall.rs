//! Detects when the harness itself did not run: a suspended machine, or an overloaded processor. Latencies at such times say
//! nothing about the system.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use history::{Nanos, RunEvent};
use machine::starvation;

use super::Recorder;

const PERIOD: Duration = Duration::from_millis(20);
/// The minimum delay that counts as a stall.
const STALL: Duration = Duration::from_millis(250);

pub(crate) struct StallDetector {
    stop: Arc<AtomicBool>,
    /// The length of all stalls, in nanoseconds.
    length: Arc<AtomicU64>,
    thread: JoinHandle<()>,
}

impl StallDetector {
    /// Starts it, on a thread of its own.
    pub(crate) fn start(recorder: Recorder) -> std::io::Result<Self> {
        let (stop, length) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (stopped, total) = (stop.clone(), length.clone());
        let watching = move || watch(&recorder, &stopped, &total);
        let thread = std::thread::Builder::new().name("stall".into()).spawn(watching)?;
        Ok(Self { stop, length, thread })
    }

    pub(crate) fn length(&self) -> Duration {
        Duration::from_nanos(self.length.load(Ordering::Relaxed))
    }

    pub(crate) fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        let _panicked = self.thread.join();
    }
}

fn watch(recorder: &Recorder, stop: &AtomicBool, total: &AtomicU64) {
    let clock = recorder.clock;
    while !stop.load(Ordering::Relaxed) {
        let before = clock.now();
        std::thread::sleep(PERIOD);
        let late = clock.now() - before - Nanos::from(PERIOD);
        if late > Nanos::from(STALL) {
            total.fetch_add(late.0, Ordering::Relaxed);
            recorder.run_event_blocking(RunEvent::Stall { time: before, length: late });
        }
    }
}

/// A time limit for repeated attempts that a stall does not use up: no attempt counts for more than a third of it.
/// It grows while the run is [starved](starvation).
pub(crate) struct Patience {
    limit: Duration,
    counted: Duration,
    began: Instant,
    since: Instant,
}

impl Patience {
    pub(crate) fn new(limit: Duration) -> Self {
        let began = Instant::now();
        Self { limit, counted: Duration::ZERO, began, since: began }
    }

    /// Counts an attempt that has failed.
    pub(crate) fn is_over(&mut self) -> bool {
        let took = std::mem::replace(&mut self.since, Instant::now()).elapsed();
        self.counted += took.min(self.limit / 3);
        starvation::ends_wait(self.limit, self.began, self.counted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_counts_as_one_attempt() {
        let mut patience = Patience::new(3 * PERIOD);
        let mut after_stall = || {
            std::thread::sleep(3 * PERIOD);
            patience.is_over()
        };
        assert_eq!([after_stall(), after_stall(), after_stall()], [false, false, true]);
    }
}
