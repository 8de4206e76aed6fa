//! The clock of the protocol: milliseconds since the start of the process.
//!
//! It uses `CLOCK_BOOTTIME`, which cannot be set and continues while the machine is suspended. With a clock
//! that stops, a leader would still hold an expired lease after a suspend.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

use crate::mutant::mutant;
use crate::raft::{Config, Millis};

#[derive(Debug)]
pub(super) struct Clock {
    source: ClockId,
    origin_ms: u64,
}

impl Clock {
    pub(super) fn start(config: &Config) -> Self {
        let source = if mutant!(config, C6) { ClockId::Realtime } else { ClockId::Boottime };
        Self { source, origin_ms: read_ms(source) }
    }

    /// The time since the start. Monotonic, except for mutant C6, which reads the time of day.
    pub(super) fn now(&self) -> Millis {
        Millis(read_ms(self.source).saturating_sub(self.origin_ms))
    }
}

fn read_ms(source: ClockId) -> u64 {
    let time = clock_gettime(source);
    let (seconds, nanoseconds) = (time.tv_sec.cast_unsigned(), time.tv_nsec.cast_unsigned());
    seconds * 1000 + nanoseconds / 1_000_000
}

/// Measures the time that a leader adds to the log time with each proposal. Sessions expire by log time.
#[derive(Debug)]
pub(super) struct LogTime {
    /// The time up to here is in the log time already, counted by this or an earlier leader.
    pub(super) counted: Instant,
}

impl LogTime {
    /// The whole milliseconds since the last call. The remainder counts for the next call; otherwise log time
    /// would stop if proposals arrive more than once a millisecond.
    pub(super) fn pass(&mut self, now: Instant) -> u64 {
        let elapsed_ms = now.duration_since(self.counted).as_millis() as u64;
        self.counted += Duration::from_millis(elapsed_ms);
        elapsed_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_time_advances_with_several_proposals_per_millisecond() {
        let start = Instant::now();
        let mut time = LogTime { counted: start };
        let elapsed_ms: u64 = (1..=5_000).map(|n| time.pass(start + n * Duration::from_micros(300))).sum();
        assert_eq!(elapsed_ms, 1_500);
    }
}
