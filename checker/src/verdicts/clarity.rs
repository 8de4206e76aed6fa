//! The order of the anomalies of a verdict: the worst and clearest comes first, because some readers see only that one.

use history::{History, Nanos, Operations, RunEvent};

use crate::Anomaly;
use crate::coverage::windows;
use crate::sorting::sort_by_key;
use crate::text::Precision;
use crate::verdict::LOSSES;

/// Sorts anomalies: lost writes first, because others may be their consequence, and those without operations last. Only
/// unavailability comes behind these, because it often is a consequence of a crash.
///
/// Every operation, every fault at that time and every second between them makes a proof harder to follow. Equally clear
/// ones keep their order.
pub(crate) fn sort(anomalies: &mut Vec<Anomaly>, history: &History, events: &[RunEvent]) {
    if anomalies.len() < 2 {
        return;
    }
    let faults = windows(&history.operations, events);
    let rank = |anomaly: &Anomaly| {
        let times = times(anomaly, &history.operations);
        let (first, last) = (times.iter().min().copied(), times.iter().max().copied());
        let (first, last) = (first.unwrap_or_default(), last.unwrap_or_default());
        let is_active = |from: Nanos, to: Nanos| from <= last && first <= to;
        let faults = faults.iter().filter(|fault| is_active(fault.from, fault.to)).count();
        let seconds = if first.line().is_some() { 0 } else { (last - first).as_secs_f64() as usize };
        let is_loss = LOSSES.contains(&&*anomaly.kind);
        let is_unavailable = anomaly.kind == "unavailable";
        (is_unavailable, times.is_empty(), !is_loss, anomaly.operations.len() + faults + seconds)
    };
    let mut ranked = Vec::from_iter(anomalies.drain(..).map(|anomaly| (rank(&anomaly), anomaly)));
    sort_by_key(&mut ranked, |(rank, _)| *rank);
    anomalies.extend(ranked.into_iter().map(|(_, anomaly)| anomaly));
}

/// When the operations of an anomaly began and ended.
fn times(anomaly: &Anomaly, operations: &Operations) -> Vec<Nanos> {
    let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
    let recorded = positions.filter(|at| !operations.get(*at).is_assumed());
    recorded.flat_map(|at| [Some(operations.call(at)), operations.ret(at)]).flatten().collect()
}

/// Adds that all lost writes come before a change of the leader, if it happened before a read that lacks them.
pub(crate) fn compare_with_leaders(anomaly: &mut Anomaly, history: &History, events: &[RunEvent]) {
    let (Some(affected), true) = (&anomaly.affected, LOSSES.contains(&&*anomaly.kind)) else { return };
    let missed = times(anomaly, &history.operations).into_iter().max();
    let (Some(last), Some(missed)) = (affected.times.last(), missed) else { return };
    let mut leader = None;
    for event in events {
        let RunEvent::Leader { time, node: Some(node), .. } = event else { continue };
        if let Some(before) = leader.replace(node).filter(|before| *before != node && *time > *last) {
            if *time <= missed {
                let all = if affected.number == 1 { "It was" } else { "All were" };
                let [time, _] = Precision::show_all([*time, *last]);
                anomaly.explanation +=
                    &format!(" {all} written before {node} replaced {before} as leader at {time}.");
            }
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use history::{FaultPhase, NodeId, Outcome};
    use serde_json::{Value, json};

    use super::*;
    use crate::Affected;
    use crate::rows::{Rows, fault};

    /// Writes of a millisecond, one every second.
    fn history() -> History {
        let mut rows = Rows::default();
        for second in 0..10 {
            let begin = Nanos::from_millis(1000 * second).0;
            rows.push(1, ("write", json!(second)), (Outcome::Ok, Value::Null), (begin, begin + 1_000_000));
        }
        rows.history()
    }

    fn anomaly(id: &str, kind: &str, operations: &[u64]) -> Anomaly {
        Anomaly { id: id.to_owned(), ..Anomaly::new(kind, None, "it is wrong.", operations.to_vec()) }
    }

    #[test]
    fn lost_writes_come_first_and_then_what_is_easy_to_follow() {
        let events = [(FaultPhase::Injected, 4000), (FaultPhase::Healed, 6000)]
            .map(|(phase, millis)| fault(Nanos::from_millis(millis), (0, "kill"), phase, (1, None)));
        let mut anomalies = vec![
            anomaly("unavailable", "unavailable", &[3]),
            anomaly("crash", "crash", &[]),
            anomaly("long", "stale", &[0, 9]),
            anomaly("under a fault", "stale", &[4, 5]),
            anomaly("clear", "stale", &[7, 8]),
            anomaly("lost", "lost", &[0, 2, 9]),
        ];
        sort(&mut anomalies, &history(), &events);
        let ids: Vec<&str> = anomalies.iter().map(|anomaly| &*anomaly.id).collect();
        assert_eq!(ids, ["lost", "clear", "under a fault", "long", "crash", "unavailable"]);
    }

    #[test]
    fn change_of_the_leader_between_lost_writes_and_the_read_is_named() {
        let leader = |second: u64, node| RunEvent::Leader {
            time: Nanos::from_millis(1000 * second + 600),
            node: Some(NodeId::numbered(node)),
            term: 0,
        };
        let explain = |events: &[RunEvent]| {
            let affected = Some(Affected::at(vec![Nanos::from_millis(1001), Nanos::from_millis(3001)]));
            let mut lost = Anomaly { affected, ..anomaly("", "lost", &[1, 8]) };
            compare_with_leaders(&mut lost, &history(), events);
            lost.explanation
        };
        let after = "It is wrong. All were written before n3 replaced n1 as leader at 5.6 s.";
        assert_eq!(explain(&[leader(0, 1), leader(5, 3)]), after);
        assert_eq!(explain(&[leader(0, 1), leader(2, 3)]), "It is wrong.", "some were written later");
        assert_eq!(explain(&[leader(0, 1), leader(9, 3)]), "It is wrong.", "the read came before");
    }
}
