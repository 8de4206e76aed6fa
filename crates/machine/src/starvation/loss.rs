//! How much of the time between two samples a run has lost to other processes. Nothing here reads a file or a clock.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::resources::CpuLimit;

/// From this share on, the whole time is lost. Requests and heartbeats then miss their timeouts, however long the run waits.
const RUINOUS_SHARE: f64 = 0.6;
/// A thread of the harness that runs or waits for this share of the time is behind with its work.
const SATURATED_SHARE: f64 = 0.9;
/// If its average wait is this long, the few steps of one request can add up to a timeout.
const LONG_WAIT: Duration = Duration::from_millis(50);

/// What the scheduler has counted for one thread.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Thread {
    pub(super) ran: Duration,
    /// How long it has been ready without getting a CPU.
    pub(super) waited: Duration,
    /// How often it has got one.
    pub(super) slices: u64,
    pub(super) is_of_harness: bool,
}

/// The counters at one moment. Each of them only grows.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    pub(super) threads: BTreeMap<i32, Thread>,
    /// The CPU time of the run.
    pub(super) used: Duration,
    pub(super) cpus: Vec<CpuLimit>,
}

impl Sample {
    /// Time is lost as far as a thread of the run has waited, and others have held the CPUs. So a run that sleeps loses
    /// nothing, and neither does one that fills the CPUs by itself.
    pub(super) fn lost_since(&mut self, earlier: &Self, passed: Duration) -> Duration {
        if passed.is_zero() {
            return passed;
        }

        let lost = self.waiting_share(earlier, passed).min(self.share_of_others(earlier, passed)).max(0.0);
        if lost >= RUINOUS_SHARE { passed } else { passed.mul_f64(lost) }
    }

    /// The busy part of the fullest limit, without the part of the lowest limit that the run has used itself.
    fn share_of_others(&self, earlier: &Self, passed: Duration) -> f64 {
        let pairs = self.cpus.iter().zip(&earlier.cpus);
        let busy = pairs.filter_map(|(limit, before)| Some(limit.busy_since(*before, passed)? / limit.cpus));
        let busy = busy.fold(0.0, f64::max).min(1.0);

        let usable = self.cpus.iter().map(|limit| limit.cpus).fold(f64::INFINITY, f64::min);
        busy - self.used.saturating_sub(earlier.used).div_duration_f64(passed) / usable
    }

    /// Requests pass through the harness and another process in turn, so their longest waits add up. The harness also polls
    /// while a server sleeps. So its short waits count only as far as another process has waited too.
    fn waiting_share(&mut self, earlier: &Self, passed: Duration) -> f64 {
        let mut of_others = Duration::ZERO;
        let mut of_harness = Duration::ZERO;
        let mut is_harness_late = false;

        for (id, thread) in &mut self.threads {
            // The kernel adds a wait only at its end. What exceeds this interval is left for the next ones.
            let before = earlier.threads.get(id).copied().unwrap_or_default();
            thread.waited = thread.waited.min(before.waited + passed);
            let waited = thread.waited.saturating_sub(before.waited);

            if !thread.is_of_harness {
                of_others = of_others.max(waited);
                continue;
            }
            of_harness = of_harness.max(waited);

            let ready = waited + thread.ran.saturating_sub(before.ran);
            let slices = u32::try_from(thread.slices.saturating_sub(before.slices)).unwrap_or(u32::MAX);
            is_harness_late |=
                ready >= passed.mul_f64(SATURATED_SHARE) || waited / slices.max(1) >= LONG_WAIT;
        }

        let of_harness = if is_harness_late { of_harness } else { of_harness.min(of_others) };
        (of_others + of_harness).div_duration_f64(passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::CpuCounter;

    const SECOND: Duration = Duration::from_secs(1);

    /// The CPUs of the machine with their idle time, and the time that was used of a quota of two CPUs.
    fn limits(cpus: f64, idle_ms: u64, of_quota_ms: Option<u64>) -> Vec<CpuLimit> {
        let machine = CpuLimit { cpus, counter: CpuCounter::Idle(Duration::from_millis(idle_ms)) };
        let quota = |ms| CpuLimit { cpus: 2.0, counter: CpuCounter::Used(Duration::from_millis(ms)) };
        [machine].into_iter().chain(of_quota_ms.map(quota)).collect()
    }

    fn full() -> Vec<CpuLimit> {
        limits(2.0, 0, None)
    }

    fn sample(waits_ms: &[u64], used_ms: u64, cpus: Vec<CpuLimit>) -> Sample {
        let thread = |wait: &u64| Thread { waited: Duration::from_millis(*wait), ..Thread::default() };
        let threads = (1..).zip(waits_ms.iter().map(thread)).collect();
        Sample { threads, used: Duration::from_millis(used_ms), cpus }
    }

    fn first() -> Sample {
        sample(&[], 0, limits(2.0, 0, Some(0)))
    }

    #[test]
    fn only_waiting_for_other_processes_is_lost() {
        let full_quota = |idle_ms| limits(64.0, idle_ms, Some(2000));
        for (case, mut sample, lost_ms) in [
            ("asleep on a full machine", sample(&[0, 0], 0, full()), 0),
            ("many timers on a full machine", sample(&[125; 300], 50, full()), 125),
            ("spinning alone", sample(&[875; 16], 2000, full()), 0),
            ("spinning on one of the CPUs", sample(&[750; 4], 1000, limits(2.0, 1000, None)), 0),
            ("spinning beside a busy process", sample(&[875; 8], 1000, full()), 500),
            ("one thread among many others", sample(&[0, 750], 250, full()), 1000),
            ("neighbours use up the quota", sample(&[750], 250, full_quota(62_000)), 1000),
            ("the run uses up the quota", sample(&[875; 16], 2000, full_quota(62_000)), 0),
            ("the same on a full machine", sample(&[875; 16], 2000, full_quota(0)), 0),
            ("nothing is known about the CPUs", sample(&[750], 250, Vec::new()), 0),
        ] {
            assert_eq!(sample.lost_since(&first(), SECOND).as_millis(), lost_ms, "{case}");
        }
    }

    #[test]
    fn harness_that_only_polls_is_not_starved() {
        for (case, of_node, ran, waited, slices, lost_ms) in [
            ("it polls a sleeping server", 0, 10, 750, 60, 0),
            ("it takes turns with a node", 375, 10, 375, 60, 1000),
            ("it is behind with its work", 0, 200, 750, 60, 1000),
            ("each of its waits is long", 0, 10, 750, 5, 1000),
        ] {
            let mut sample = sample(&[of_node], ran, full());
            let [ran, waited] = [ran, waited].map(Duration::from_millis);
            sample.threads.insert(0, Thread { ran, waited, slices, is_of_harness: true });

            assert_eq!(sample.lost_since(&first(), SECOND).as_millis(), lost_ms, "{case}");
        }
    }

    #[test]
    fn wait_that_is_longer_than_an_interval_counts_in_full_and_once() {
        let mut earlier = first();
        let lost = [(); 4].map(|()| {
            let mut later = sample(&[2250], 0, full());
            let lost = later.lost_since(&earlier, SECOND);
            earlier = later;
            lost.as_millis()
        });
        assert_eq!(lost, [1000, 1000, 250, 0]);
    }
}
