//! When a system is known to serve again, so that the failure of an ordinary test counts.

use std::time::Duration;

use history::Nanos;
use machine::FaultPeriod;
use parking_lot::Mutex;

use crate::plan::Plan;

/// A healed node can cause another election, also after a first success. One takes up to two election timeouts.
const CALM_TIMEOUTS: u32 = 3;

/// Tells whether the system serves again after its last fault.
pub(super) struct Recovery {
    /// The time after a heal in which a success proves nothing about the next request.
    calm: Duration,
    /// The time after a heal within which the system has to serve.
    limit: Duration,
    /// The last period in which something succeeded from its start to its end.
    served: Mutex<Option<FaultPeriod>>,
}

impl Recovery {
    pub(super) fn new(plan: &Plan) -> Self {
        let has_elections = plan.nodes.len() > 1;
        let calm =
            if has_elections { CALM_TIMEOUTS * plan.target.election_timeout() } else { Duration::ZERO };
        Self { calm, limit: plan.recovery_limit().max(calm), served: Mutex::default() }
    }

    pub(super) fn served(&self, period: FaultPeriod) {
        *self.served.lock() = Some(period);
    }

    /// How long it takes until a success counts.
    pub(super) fn calm_in(&self, period: FaultPeriod, now: Nanos) -> Duration {
        let FaultPeriod::Healed { since } = period else { return Duration::ZERO };
        self.calm.saturating_sub(now.saturating_sub(since).into())
    }

    /// Whether the system serves, or has had all its time to do so.
    pub(super) fn serves(&self, period: FaultPeriod, now: Nanos) -> bool {
        match period {
            FaultPeriod::BeforeFaults => true,
            FaultPeriod::Active { .. } => false,
            FaultPeriod::Healed { since } => {
                let is_served = *self.served.lock() == Some(period) && self.calm_in(period, now).is_zero();
                is_served || Duration::from(now.saturating_sub(since)) >= self.limit
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_serves_after_a_success_and_the_elections_or_at_the_limit() {
        let second = |second: u64| Nanos::from_millis(1000 * second);
        let recovery = Recovery {
            calm: Duration::from_secs(3),
            limit: Duration::from_secs(15),
            served: Mutex::default(),
        };
        let healed = FaultPeriod::Healed { since: second(10) };
        let serves = || [12, 13, 25].map(|now| recovery.serves(healed, second(now)));

        recovery.served(FaultPeriod::Healed { since: second(5) });
        assert_eq!(serves(), [false, false, true], "the success came before the last fault");
        recovery.served(healed);
        assert_eq!(serves(), [false, true, true]);
        assert!(!recovery.serves(FaultPeriod::Active { since: second(10) }, second(99)));
    }
}
