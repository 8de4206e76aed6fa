//! The share of operations that must succeed, as with Maelstrom's option `--availability`.
//!
//! Operations of all functions count. Those during which the harness itself was stalled most of the time do not, and nothing is
//! decided before the load is over.
//!
//! * `unavailable`: a smaller share ended `ok`.

use history::{History, Nanos, Operations, Outcome, RunEvent};

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::run_health::phase;
use crate::text::{grouped, shorten};
use crate::{Budget, Finding};

/// Checks that at least this share of the operations of a run succeeded. It is a number from 0 to 1, which means all.
pub fn successful_share(least: f64, history: &History, events: &[RunEvent], budget: &Budget) -> Finding {
    inspect("availability", history, budget, |inspection| {
        inspection.room_for::<usize>(history.operations.len())?;
        if phase(events, "heal").is_none() {
            return Ok(Some("the load is not over".to_owned()));
        }
        judge(least, events, inspection);
        Ok(None)
    })
}

fn judge(least: f64, events: &[RunEvent], inspection: &mut Inspection) {
    let operations = inspection.text.operations;
    let stalls: Vec<(Nanos, Nanos)> = events.iter().filter_map(stall).collect();
    let counted = (0..operations.len()).filter(|at| !is_stalled(operations, *at, &stalls));
    let (successful, others): (Vec<usize>, Vec<usize>) =
        counted.partition(|at| operations.outcome(*at) == Outcome::Ok);
    let all = successful.len() + others.len();
    let share =
        format!("{} of {} operations succeeded", grouped(successful.len() as u64), grouped(all as u64));
    if all > 0 && (successful.len() as f64 / all as f64) < least {
        let needed = if least < 1.0 { format!("{} %", least * 100.0) } else { "all".to_owned() };
        for at in others {
            inspection.report("unavailable", at, |text| {
                let operation = operations.get(at);
                let argument =
                    if operation.input.is_null() { "" } else { &format!(" {}", shorten(&operation.input)) };
                let reason = operation.error.as_deref().unwrap_or("it was not answered");
                let (who, end) = (text.who(at), text.ended(at));
                let failure = format!("`{}`{argument} of {who} failed at {end}: {reason}", operation.f);
                Proof::by(&[at], format!("{failure}. {share}, but {needed} must"))
            });
        }
    }
    inspection.remark = Some(share);
}

fn stall(event: &RunEvent) -> Option<(Nanos, Nanos)> {
    match event {
        RunEvent::Stall { time, length } => Some((*time, *time + *length)),
        _ => None,
    }
}

/// Whether the harness was stalled during more than half of an operation, so that an answer may have come too late for it.
fn is_stalled(operations: &Operations, at: usize, stalls: &[(Nanos, Nanos)]) -> bool {
    let begin = operations.call(at);
    let end = operations.ret(at).unwrap_or(begin);
    let stalled = stalls.iter().map(|(from, to)| ((*to).min(end) - (*from).max(begin)).0).sum::<u64>();
    2 * stalled > (end - begin).0
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;

    const SECOND: u64 = 1_000_000_000;

    /// Operations of a second each, one after the other, of which the third and the seventh fail.
    fn judged(least: f64, more: &[RunEvent]) -> Finding {
        let mut rows = Rows::default();
        for i in 0..10 {
            let outcome = if i % 4 == 2 { Outcome::Info } else { Outcome::Ok };
            rows.push(0, ("write", json!(i)), (outcome, Value::Null), (i * SECOND, (i + 1) * SECOND));
        }
        rows.operations[2].error = Some("timeout".to_owned());
        successful_share(least, &rows.history(), more, &Budget::default())
    }

    fn over() -> RunEvent {
        RunEvent::Phase { time: Nanos(10 * SECOND), name: "heal".to_owned() }
    }

    #[test]
    fn smaller_share_than_demanded_is_a_violation_that_names_a_failure() {
        for (least, outcome) in
            [(0.8, CheckOutcome::Valid), (0.81, CheckOutcome::Violation), (1.0, CheckOutcome::Violation)]
        {
            assert_eq!(judged(least, &[over()]).result.outcome, outcome, "{least}");
        }
        let anomaly = judged(1.0, &[over()]).anomalies.remove(0);
        let text = "`write` 2 of process 0 (via n1) failed at 3.0 s: timeout. 8 of 10 operations succeeded, but all must.";
        assert_eq!((&*anomaly.kind, &*anomaly.explanation), ("unavailable", text));
    }

    #[test]
    fn nothing_is_decided_during_the_load_and_stalls_do_not_count() {
        assert_eq!(judged(1.0, &[]).result.outcome, CheckOutcome::Unknown);
        let stall = |from: f64, length: f64| RunEvent::Stall {
            time: Nanos((from * SECOND as f64) as u64),
            length: Nanos((length * SECOND as f64) as u64),
        };
        let outcome = |stalls: [RunEvent; 2]| judged(1.0, &[&stalls[..], &[over()]].concat()).result.outcome;
        assert_eq!(outcome([stall(2.0, 0.6), stall(6.2, 3.0)]), CheckOutcome::Valid);
        assert_eq!(outcome([stall(2.0, 0.4), stall(6.2, 3.0)]), CheckOutcome::Violation);
    }
}
