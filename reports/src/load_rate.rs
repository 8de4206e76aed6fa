//! Determines whether the system was overloaded.
//!
//! Each operation has an intended start. If the system is slower than the requested rate, operations wait for a free client.
//! Their latency, which is measured from the intended start, then grows during the whole run. Such latencies are a property of
//! the run and not of the system, so reports mark them.
//!
//! Clients that were blocked by a fault catch up afterwards, which is not an overload. Therefore the criterion is the rate that
//! the clients could have reached at the speed of the system without faults.

use checker::coverage::possible_rate;
use serde::{Deserialize, Serialize};

use crate::load::Run;

/// The system was not overloaded if this share of the requested operations was started.
const MIN_SHARE: f64 = 0.95;

/// The requested and the actual rate of the load, in operations per second.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct LoadRate {
    /// 0 = as fast as possible.
    #[serde(rename = "asked_per_s")]
    pub(crate) requested_per_s: f64,
    #[serde(rename = "reached_per_s")]
    pub(crate) actual_per_s: f64,
    /// Whether the system was fast enough, so that latencies do not include the wait for a free client.
    pub(crate) kept_up: bool,
}

impl LoadRate {
    pub(crate) fn measure(run: &Run) -> Self {
        let operations = &run.history.operations;
        let load = run.load.0..run.load.1;
        let is_of_load = |at: &usize| !operations.is_final(*at) && load.contains(&operations.call(*at));
        let started = (0..operations.len()).filter(is_of_load).count();
        let load_s = run.load.1.saturating_sub(run.load.0).as_secs_f64();
        let actual = if load_s > 0.0 { started as f64 / load_s } else { 0.0 };
        Self::of(run.info.rate, actual, possible_rate(run.info.concurrency, operations, &run.events))
    }

    fn of(requested: f64, actual: f64, possible: Option<f64>) -> Self {
        let kept_up =
            actual >= MIN_SHARE * requested || possible.is_none_or(|possible| possible >= requested);
        Self { requested_per_s: requested, actual_per_s: (actual * 10.0).round() / 10.0, kept_up }
    }

    /// A warning about latencies of an overloaded system.
    pub(crate) fn warning(&self) -> Option<String> {
        (!self.kept_up).then(|| {
            format!(
                "the system reached only {:.0} of {:.0} requested operations per second, so latencies include the wait \
                 for a free client; use a lower --rate to measure latency",
                self.actual_per_s, self.requested_per_s
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use history::{FaultPhase, Nanos, Operation, Operations};

    use super::*;
    use crate::op::example;

    fn ms(millis: u64) -> Nanos {
        Nanos::from_millis(millis)
    }

    /// Operations of one client with an intended start every 10 ms, and with these actual start and end times.
    fn operations(times: impl IntoIterator<Item = (u64, u64)>) -> Operations {
        let operation = |(index, (call, ret)): (u64, (u64, u64))| Operation {
            index,
            intended: ms(index * 10),
            call: ms(call),
            ret: Some(ms(ret)),
            ..example()
        };
        (0..).zip(times).map(operation).collect()
    }

    #[test]
    fn overload_is_distinguished_from_a_fault() {
        let fast = || operations((0..100).map(|i| (i * 10, i * 10 + 1)));
        let slow = || operations((0..10).map(|i| (i * 100, i * 100 + 100)));
        // One operation in the first half second, and then one after the other.
        let blocked = operations([(0, 499)].into_iter().chain((0..40).map(|i| (500 + i * 10, 502 + i * 10))));
        let event = |time, phase| crate::faults::example(time, phase, "");
        let fault = |to: u64| vec![event(ms(0), FaultPhase::Injected), event(ms(to - 1), FaultPhase::Healed)];
        for (what, requested, operations, faults, kept_up) in [
            ("fast answers", 100.0, fast(), vec![], true),
            ("a tenth of the rate", 100.0, slow(), vec![], false),
            ("as fast as possible", 0.0, slow(), vec![], true),
            ("blocked by a fault", 100.0, blocked, fault(500), true),
            ("too slow, with a fault all the time", 100.0, slow(), fault(1000), false),
            ("too slow, with a fault for some of the time", 100.0, slow(), fault(300), false),
            ("no answer at all", 100.0, Operations::default(), vec![], true),
        ] {
            let possible = possible_rate(1, &operations, &faults);
            let rate = LoadRate::of(requested, operations.len() as f64, possible);
            assert_eq!(rate.kept_up, kept_up, "{what}: {rate:?}");
        }
        let warning = LoadRate::of(800.0, 114.2, Some(115.0)).warning().unwrap();
        expect!["the system reached only 114 of 800 requested operations per second, so latencies include the wait for a free client; use a lower --rate to measure latency"].assert_eq(&warning);
    }
}
