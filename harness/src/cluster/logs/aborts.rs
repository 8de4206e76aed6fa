//! Lines that say that a child process has died of `SIGABRT`.
//!
//! A failed assertion in C or C++ ends like that. But managers with a watchdog, such as Gunicorn and systemd, also send the signal
//! to a worker that is late. So such a line is a crash unless a fault could have made a worker late.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use history::{FaultPhase, Nanos, NodeId, RunEvent};
use nemesis::Kind;
use regex_lite::Regex;

/// Each such line has one of these parts.
pub(super) const HINTS: [&str; 5] = ["ABRT", "signal 6", "Abort", "signal: abort", "code 134"];
/// For how long after a fault a watchdog may still react to it: Gunicorn's default `timeout` of 30 s, and a margin.
const WATCHDOG_TIME: Nanos = Nanos::from_millis(35_000);

/// Who can have sent the signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    /// The line is from a shell, supervisord or nginx, which never abort a child.
    Child,
    ChildOrManager,
}

pub(super) fn sender(line: &str) -> Option<Sender> {
    static PATTERNS: LazyLock<[(Regex, Sender); 2]> = LazyLock::new(|| {
        let without_watchdog = [
            r"^.*: line \d+: +\d+ Aborted\b",
            r"^Aborted(?: \(core dumped\))?\s*$",
            r"exited: \S+ \(terminated by SIGABRT",
            r"worker process \d+ exited on signal 6\b",
        ];
        let others = [
            &format!(r"(?i:{}).{{0,60}}(?:(?:SIG|\d/)ABRT|signal 6)\b", super::crash_lines::VERBS),
            r"was sent code 134\b",
            r"(?:exit signal|signal:|Fatal Python error:) [Aa]bort(?:ed)?\b",
        ];
        let any =
            |patterns: &[&str]| Regex::new(&patterns.join("|")).expect("invariant: the patterns are valid");
        [(any(&without_watchdog), Sender::Child), (any(&others), Sender::ChildOrManager)]
    });
    PATTERNS.iter().find(|(pattern, _)| pattern.is_match(line)).map(|(_, sender)| *sender)
}

/// Whether a fault, or a stall of the test machine, could have made a worker of this node late at this time. A worker may wait
/// for any other node, so only the end of its own node is ruled out.
pub(super) fn may_be_late(node: &NodeId, at: Nanos, events: &[RunEvent]) -> bool {
    let is_recent = |time: Nanos| at <= time + WATCHDOG_TIME;
    let ends_processes = |kind: &str| matches!(Kind::find(kind), Some(Kind::Kill | Kind::Power));

    let mut delaying = BTreeSet::new();
    for event in events.iter().filter(|event| event.time() <= at) {
        match event {
            RunEvent::Stall { time, length }
                if *length >= Nanos::from_millis(1000) && is_recent(*time + *length) =>
            {
                return true;
            }
            RunEvent::Fault { kind, nodes, .. } if ends_processes(kind) && nodes.contains(node) => {}
            RunEvent::Fault { fault, phase: FaultPhase::Injected, .. } => _ = delaying.insert(fault),
            RunEvent::Fault { fault, time, phase: FaultPhase::Healed, .. } if !is_recent(*time) => {
                _ = delaying.remove(fault)
            }
            _ => {}
        }
    }
    !delaying.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_manager_with_a_watchdog_may_have_sent_the_signal() {
        for (line, expected) in [
            ("WARN exited: scylla (terminated by SIGABRT; not expected)", Some(Sender::Child)),
            ("./start.sh: line 3:    12 Aborted                 (core dumped) ./server", Some(Sender::Child)),
            ("[alert] 7#7: worker process 12 exited on signal 6 (core dumped)", Some(Sender::Child)),
            ("[7] [ERROR] Worker (pid:12) was sent SIGABRT!", Some(Sender::ChildOrManager)),
            ("[7] [ERROR] Worker (pid:12) was sent code 134!", Some(Sender::ChildOrManager)),
            ("Main process exited, code=dumped, status=6/ABRT", Some(Sender::ChildOrManager)),
            ("worker failed: signal: aborted (core dumped)", Some(Sender::ChildOrManager)),
            ("Aborted connection 12 to db", None),
            ("Installed a handler for SIGABRT", None),
            ("child 12 exited on signal 64", None),
        ] {
            assert_eq!(sender(line), expected, "{line}");
            assert!(expected.is_none() || HINTS.iter().any(|hint| line.contains(hint)), "{line}");
        }
    }

    #[test]
    fn worker_may_be_late_during_and_shortly_after_a_fault_that_does_not_end_it() {
        let late_at = |kind: &str, node| {
            let step = |(second, phase): (u64, _)| RunEvent::Fault {
                time: Nanos::from_millis(1000 * second),
                fault: 0,
                kind: kind.to_owned(),
                phase,
                nodes: vec![NodeId::numbered(node)],
                leaves_quorum: None,
                detail: String::new(),
            };
            let events = [(10, FaultPhase::Injected), (20, FaultPhase::Healed)].map(step);
            [5, 15, 25, 99]
                .map(|second| may_be_late(&NodeId::numbered(1), Nanos::from_millis(1000 * second), &events))
        };

        assert_eq!(late_at("pause", 1), [false, true, true, false]);
        assert_eq!(late_at("kill", 2), [false, true, true, false]);
        assert_eq!(late_at("kill", 1), [false; 4]);
    }
}
