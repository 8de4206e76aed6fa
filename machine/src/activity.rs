//! Whether faults are active at this moment, for clients that cannot tell a fault from a bug.
//!
//! It follows the events of the run. A fault is recorded before it is applied, so nothing that it causes is seen earlier.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::{FaultPhase, Nanos, RunEvent};
use parking_lot::Mutex;

/// The faults of a run so far. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct FaultActivity(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    active: BTreeSet<u32>,
    last_change: Option<Nanos>,
}

/// The time between two changes of the faults. Two are equal only if nothing has happened in between.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultPeriod {
    BeforeFaults,
    Active { since: Nanos },
    Healed { since: Nanos },
}

impl FaultActivity {
    pub(crate) fn observe(&self, event: &RunEvent) {
        let mut state = self.0.lock();
        match event {
            RunEvent::Fault { fault, phase: FaultPhase::Injected, .. } => _ = state.active.insert(*fault),
            RunEvent::Fault { fault, phase: FaultPhase::Healed, .. } => _ = state.active.remove(fault),
            // A node can die of a fault after the heal, and is then started again.
            RunEvent::Exited { .. } | RunEvent::Started { .. } if state.last_change.is_some() => {}
            _ => return,
        }
        state.last_change = Some(event.time());
    }

    /// Ends the faults whose heal was postponed to the end of the load, and has no event of its own.
    pub fn all_healed(&self, now: Nanos) {
        let mut state = self.0.lock();
        if !std::mem::take(&mut state.active).is_empty() {
            state.last_change = Some(now);
        }
    }

    pub fn period(&self) -> FaultPeriod {
        let state = self.0.lock();
        match state.last_change {
            None => FaultPeriod::BeforeFaults,
            Some(since) if state.active.is_empty() => FaultPeriod::Healed { since },
            Some(since) => FaultPeriod::Active { since },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn period_is_healed_when_the_last_of_overlapping_faults_is() {
        let activity = FaultActivity::default();
        let after = |event| {
            activity.observe(&serde_json::from_value(event).unwrap());
            activity.period()
        };
        let fault = |time, fault, phase| json!({"event": "fault", "time": time, "fault": fault, "kind": "kill", "phase": phase});
        let start = |time| json!({"event": "started", "time": time, "node": "n1", "pid": 1, "generation": 0});

        assert_eq!(after(start(1)), FaultPeriod::BeforeFaults);
        assert_eq!(after(fault(2, 0, "skipped")), FaultPeriod::BeforeFaults);
        assert_eq!(after(fault(3, 1, "injected")), FaultPeriod::Active { since: Nanos(3) });
        assert_eq!(after(fault(4, 2, "injected")), FaultPeriod::Active { since: Nanos(4) });
        assert_eq!(after(fault(5, 1, "healed")), FaultPeriod::Active { since: Nanos(5) });
        assert_eq!(after(fault(6, 2, "healed")), FaultPeriod::Healed { since: Nanos(6) });
        assert_eq!(after(start(7)), FaultPeriod::Healed { since: Nanos(7) });
    }
}
