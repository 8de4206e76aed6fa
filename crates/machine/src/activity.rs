//! Whether faults are active at this moment, for clients that cannot tell a fault from a bug.
//!
//! It follows the events of the run. A fault is recorded before it is applied, so nothing that it causes is seen earlier.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{FaultPhase, Nanos, RunEvent};
use parking_lot::Mutex;

/// The faults of a run so far. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct FaultActivity(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// With their starts.
    active: BTreeMap<u32, Nanos>,
    last_change: Option<Nanos>,
    /// When a fault last began while none was active.
    last_disturbance: Nanos,
    /// When the heal of the only active fault began, unless a fault has come or stayed since.
    lifted: Option<Nanos>,
    /// The latest of the heals, if each is moved on by the length of its fault.
    backoff_end: Nanos,
    /// The start of the last fault of each kind, and its heal.
    last_of_kind: BTreeMap<String, (Nanos, Option<Nanos>)>,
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
            RunEvent::Fault { time, fault, kind, phase: FaultPhase::Injected, .. } => {
                if state.active.is_empty() {
                    state.last_disturbance = *time;
                }
                state.active.insert(*fault, *time);
                state.lifted = None;
                state.last_of_kind.insert(kind.clone(), (*time, None));
            }
            RunEvent::Fault { time, fault, kind, phase: FaultPhase::Healed, .. } => {
                let start = state.active.remove(fault).unwrap_or(*time);
                state.backoff_end = state.backoff_end.max(*time + time.saturating_sub(start));
                state.last_of_kind.insert(kind.clone(), (start, Some(*time)));
            }
            RunEvent::Fault { time, fault, phase, .. } if state.active.contains_key(fault) => {
                match phase {
                    FaultPhase::Healing if state.active.len() == 1 => state.lifted = Some(*time),
                    FaultPhase::Skipped | FaultPhase::Failed => state.lifted = None,
                    _ => {}
                }
                return;
            }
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

    /// When a fault last began while none was active.
    pub fn last_disturbance(&self) -> Nanos {
        self.0.lock().last_disturbance
    }

    /// Since when no fault is applied any more. Its nodes may still be starting.
    pub fn lifted(&self) -> Option<Nanos> {
        self.0.lock().lifted
    }

    /// From when the time to recover counts. A client that doubles its pauses tries again within the length of the fault.
    pub fn recovery_start(&self) -> Nanos {
        let state = self.0.lock();
        state.backoff_end.max(state.last_change.unwrap_or_default())
    }

    /// The start of the last fault with this name, and its heal.
    pub fn last_of(&self, kind: &str) -> Option<(Nanos, Option<Nanos>)> {
        self.0.lock().last_of_kind.get(kind).copied()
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

        assert_eq!(activity.last_disturbance(), Nanos(3));
        assert_eq!(activity.recovery_start(), Nanos(8));
    }
}
