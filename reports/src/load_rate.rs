//! Determines whether the clients reached the requested rate, and if not, whether the system was overloaded.
//!
//! A client sends one request at a time, so a slow system gets less load than was requested. Response times
//! do not show that, so reports say it in words.
//!
//! Clients that were blocked by a fault catch up afterwards, which is not an overload. Therefore the criterion is the rate that
//! the clients could have reached at the speed of the system without faults.

use history::Nanos;
use judge::coverage::possible_rate;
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
    /// Whether the system was fast enough for the requested rate, at least without faults.
    pub(crate) kept_up: bool,
    /// Whether the clients missed the rate because they were late, as after faults.
    #[serde(default)]
    fell_behind: bool,
}

impl LoadRate {
    /// `lag` is the furthest that a client was behind its schedule.
    pub(crate) fn measure(run: &Run, lag: Nanos) -> Self {
        let operations = &run.history.operations;
        let load = run.load.0..run.load.1;
        let is_of_load = |at: &usize| !operations.is_final(*at) && load.contains(&operations.call(*at));
        let started = (0..operations.len()).filter(is_of_load).count();
        let load_s = run.load.1.saturating_sub(run.load.0).as_secs_f64();
        let actual = if load_s > 0.0 { started as f64 / load_s } else { 0.0 };
        let possible = possible_rate(run.info.concurrency, operations, &run.events);

        // Punctual clients start fewer operations, too, if the workload skips some.
        let was_late = lag.as_secs_f64() > (1.0 - MIN_SHARE) * load_s;
        Self::of(run.info.rate, actual, possible, was_late)
    }

    fn of(requested: f64, actual: f64, possible: Option<f64>, was_late: bool) -> Self {
        let kept_up =
            actual >= MIN_SHARE * requested || possible.is_none_or(|possible| possible >= requested);
        let fell_behind = was_late && actual < MIN_SHARE * requested;
        Self {
            requested_per_s: requested,
            actual_per_s: (actual * 10.0).round() / 10.0,
            kept_up,
            fell_behind,
        }
    }

    /// Says that the requested rate was not reached.
    pub(crate) fn warning(&self) -> Option<String> {
        let reason = match self {
            Self { kept_up: false, .. } => {
                "responses take too long for this rate; lower --rate or raise --concurrency"
            }
            Self { fell_behind: true, .. } => "they waited for responses or paused after errors",
            _ => return None,
        };

        let decimals = usize::from(self.actual_per_s < 10.0);
        Some(format!(
            "the clients reached only {:.decimals$} of the planned {} operations per second: {reason}",
            self.actual_per_s, self.requested_per_s
        ))
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use history::{FaultPhase, Operation, Operations};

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
            let rate = LoadRate::of(requested, operations.len() as f64, possible, false);
            assert_eq!(rate.kept_up, kept_up, "{what}: {rate:?}");
        }
        let warning = LoadRate::of(800.0, 114.2, Some(115.0), true).warning().unwrap();
        expect!["the clients reached only 114 of the planned 800 operations per second: responses take too long for this rate; lower --rate or raise --concurrency"].assert_eq(&warning);
    }

    #[test]
    fn rate_that_late_clients_missed_is_reported_without_an_overload() {
        let warning = |actual, was_late| LoadRate::of(800.0, actual, Some(3000.0), was_late).warning();
        expect!["the clients reached only 374 of the planned 800 operations per second: they waited for responses or paused after errors"].assert_eq(&warning(374.0, true).unwrap());
        assert_eq!([warning(374.0, false), warning(790.0, true)], [None, None]);
    }
}
