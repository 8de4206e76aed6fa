//! Nodes that ended by themselves, and what their logs say about it. [`crate::seen`] tells the symptoms apart.

use checker::text::joined;
use checker::{CheckOutcome, CheckResult, Finding};
use history::{NodeId, RunEvent};
use internal::lists::distinct;

use super::{CRASH, FORBIDDEN_LOG, first_acknowledged};
use crate::seen::{Judged, Proof};

/// The kind of failure of a run that never began, because a node ended by itself or the system did not serve.
pub const NOT_STARTED: &str = "not-started";
/// What a node logs, or shakedown says, if the machine and not the node is the reason of its end; in lower case.
const ENVIRONMENT: [&str; 5] = [
    "address already in use",
    "no space left on device",
    "too many open files",
    "cannot allocate memory",
    "ran out of threads and processes",
];

/// The node that ended by itself before any write was acknowledged, and how it ended, if that is why there was no test.
pub fn failed_start(events: &[RunEvent]) -> Option<(&NodeId, &str)> {
    if is_of_machine(events) { None } else { ended_at_start(events) }
}

/// Whether nodes were started, and the test then failed before any write was acknowledged.
pub fn never_served(events: &[RunEvent]) -> bool {
    let has_nodes = events.iter().any(|event| matches!(event, RunEvent::Started { .. }));
    has_nodes && never_began(events) && !is_of_machine(events)
}

fn is_of_machine(events: &[RunEvent]) -> bool {
    events.iter().any(|event| match event {
        RunEvent::Infrastructure { detail, .. } => {
            let detail = detail.to_lowercase();
            ENVIRONMENT.iter().any(|text| detail.contains(text))
        }
        _ => false,
    })
}

/// The node that ended by itself before any write was acknowledged, whatever the reason.
fn ended_at_start(events: &[RunEvent]) -> Option<(&NodeId, &str)> {
    let ended = events.iter().find_map(|event| match event {
        RunEvent::Exited { node, status, licensed: false, .. } => Some((node, status.as_str())),
        _ => None,
    });
    ended.filter(|_| first_acknowledged(events).is_none())
}

/// Whether a node has exited unexpectedly, or has not started again, after the first acknowledged write.
pub fn has_crash(events: &[RunEvent]) -> bool {
    after_first_write(events).any(|event| {
        matches!(event, RunEvent::Exited { licensed: false, .. } | RunEvent::RestartFailed { .. })
    })
}

fn after_first_write(events: &[RunEvent]) -> impl Iterator<Item = &RunEvent> {
    let first = first_acknowledged(events);
    events.iter().filter(move |event| first.is_some_and(|first| event.time() >= first))
}

pub(super) fn crash_check(events: &[RunEvent]) -> CheckResult {
    let number = |is_such: fn(&&RunEvent) -> bool| events.iter().filter(is_such).count();
    let starts = number(|event| matches!(event, RunEvent::Started { .. }));
    let exits = number(|event| matches!(event, RunEvent::Exited { .. }));
    let failed_restarts = number(|event| matches!(event, RunEvent::RestartFailed { .. }));

    // In a run that was killed, the last processes have no exit.
    let examined = starts.max(exits) + failed_restarts;
    Finding::new(CRASH, examined as u64, Vec::new(), None).result
}

/// Whether the cluster failed before the test began.
pub(crate) fn never_began(events: &[RunEvent]) -> bool {
    let has_failed = events.iter().any(|event| matches!(event, RunEvent::Infrastructure { .. }));
    ended_at_start(events).is_some() || has_failed && first_acknowledged(events).is_none()
}

/// A line that explains a crash is part of that, and those of a cluster that did not start say why there was no test.
pub(super) fn log_check(events: &[RunEvent], judged: &[Judged]) -> CheckResult {
    let result = |lines, doubt: Option<&str>| {
        Finding::new(FORBIDDEN_LOG, lines, Vec::new(), doubt.map(str::to_owned)).result
    };
    let searched = events.iter().find_map(|event| match event {
        RunEvent::LogsSearched { lines, .. } => Some(*lines),
        _ => None,
    });

    let has_line =
        |one: &&Judged| one.is_violation() && matches!(one.seen.proof, Proof::Exit { line: Some(_), .. });
    let crashed = distinct(judged.iter().filter(has_line).filter_map(|one| one.seen.node.as_ref()));
    match searched {
        _ if never_began(events) => result(0, Some("the cluster failed before the test began")),
        _ if !crashed.is_empty() => {
            let note = format!("the lines of {} are listed with its crash", joined(crashed, ", "));
            CheckResult { outcome: CheckOutcome::Violation, ..result(searched.unwrap_or(0), Some(&note)) }
        }
        None => result(0, Some("the nodes' logs were not searched")),
        Some(0) => result(0, Some("the logs are empty")),
        Some(lines) => result(lines, None),
    }
}

#[cfg(test)]
mod tests {
    use history::{Caveat, History, Nanos, RunInfo};

    use super::*;
    use crate::rows::exited;
    use crate::{Case, Decision, Evidence, decide};

    fn decision(events: &[RunEvent]) -> Decision {
        decide(&Case::new(Evidence::new(&RunInfo::default(), &History::default(), events)))
    }

    fn check(name: &str, events: &[RunEvent]) -> Finding {
        let verdict = decision(events).verdict;
        let result = verdict.checks.into_iter().find(|check| check.name == name).unwrap();
        let anomalies = verdict.anomalies.into_iter().filter(|anomaly| anomaly.kind == name).collect();
        let mut finding = Finding::new(name, 0, anomalies, None);
        finding.result = result;
        finding
    }

    fn crash(events: &[RunEvent]) -> Finding {
        check(CRASH, events)
    }

    fn forbidden_log(events: &[RunEvent]) -> Finding {
        check(FORBIDDEN_LOG, events)
    }

    fn forbidden(node: usize, line: u64, text: &str) -> RunEvent {
        let (time, file) = (Nanos(9), format!("nodes/n{node}/stdout.log"));
        RunEvent::ForbiddenLog { time, node: NodeId::numbered(node), file, line, text: text.into() }
    }

    fn at(millis: u64, mut event: RunEvent) -> RunEvent {
        if let RunEvent::ForbiddenLog { time, .. } = &mut event {
            *time = Nanos::from_millis(millis);
        }
        event
    }

    fn started(millis: u64) -> RunEvent {
        RunEvent::Started {
            time: Nanos::from_millis(millis),
            node: NodeId::numbered(1),
            pid: 1,
            generation: 0,
        }
    }

    /// Each symptom with the number of its occurrences. `words` are the last ones of the exits at these times.
    fn symptoms(events: &[RunEvent], words: &[(u64, &str)]) -> Vec<String> {
        let events = [&[started(0), RunEvent::FirstAcknowledged { time: Nanos(1) }], events].concat();
        let caveats = Vec::from_iter(words.iter().map(|&(millis, text)| Caveat::LastWords {
            time: Nanos::from_millis(millis),
            node: NodeId::numbered(1),
            file: "log".to_owned(),
            line: 1,
            text: text.to_owned(),
        }));

        let info = RunInfo::default();
        let history = History::default();
        let incidents =
            decide(&Case::new(Evidence { caveats: &caveats, ..Evidence::new(&info, &history, &events) }))
                .incidents;
        incidents.iter().map(|incident| format!("{} {}", incident.count, incident.symptom.words())).collect()
    }

    #[test]
    fn crash_is_named_by_its_last_words_and_hides_no_other_line() {
        let events = [
            at(100, forbidden(1, 3, "panic: new")),
            at(200, forbidden(1, 5, "BUG in index 7")),
            at(900, forbidden(1, 9, "BUG in index 12")),
            exited(1000, 1, false),
        ];
        let found = symptoms(&events, &[(1000, "BUG in index 12")]);
        assert_eq!(found, ["1 crash: BUG in index #", "1 forbidden log: panic: new"]);
    }

    #[test]
    fn crash_without_last_words_is_named_by_its_status_and_not_by_a_line() {
        let events = [at(900, forbidden(1, 3, "panic: recovered")), exited(1000, 1, false)];
        assert_eq!(symptoms(&events, &[]), ["1 crash: signal 9", "1 forbidden log: panic: recovered"]);
    }

    #[test]
    fn failed_restart_has_the_name_of_its_own_process() {
        let failed = |millis| RunEvent::RestartFailed {
            time: Nanos::from_millis(millis),
            node: NodeId::numbered(1),
            detail: String::new(),
        };
        let events = [exited(1000, 1, false), failed(1001), started(2000), failed(9000)];

        let mut found = symptoms(&events, &[(1000, "no root")]);
        found.sort();
        assert_eq!(found, ["1 crash: no root", "1 restart failed", "1 restart failed: no root"]);
    }

    #[test]
    fn node_that_ends_by_itself_before_the_first_write_did_not_start() {
        let failed = |detail: &str, events: &[RunEvent]| {
            let reason = RunEvent::Infrastructure { time: Nanos::from_millis(1000), detail: detail.into() };
            let events = [events, &[reason]].concat();
            failed_start(&events).map(|(node, status)| format!("{node}: {status}"))
        };
        let exit = || exited(6, 1, false);
        assert_eq!(failed("KeyError", &[exit()]).as_deref(), Some("n1: signal 9"));
        let logged = forbidden_log(&[exit(), forbidden(1, 3, "KeyError")]);
        assert_eq!((logged.result.outcome, logged.anomalies.len()), (CheckOutcome::Unknown, 0));
        assert_eq!(failed("bind: Address already in use", &[exit()]), None, "it is the fault of the machine");
        assert_eq!(failed("", &[exited(6, 1, true)]), None, "it was stopped");
        let first = RunEvent::FirstAcknowledged { time: Nanos::from_millis(5) };
        assert_eq!(failed("", &[first, exit()]), None, "it is a crash");
    }

    #[test]
    fn early_or_expected_exit_is_no_crash() {
        let first = RunEvent::FirstAcknowledged { time: Nanos::from_millis(5) };
        let finding = crash(&[exited(4, 1, false), first, exited(6, 1, true)]);
        assert_eq!(finding.result.outcome, CheckOutcome::Valid);
        assert_eq!(finding.result.examined, 2);
    }

    #[test]
    fn unsearched_logs_are_unknown() {
        let searched = RunEvent::LogsSearched { time: Nanos(1), lines: 3 };
        let never_answered = RunEvent::Infrastructure { time: Nanos(1), detail: "no write succeeded".into() };
        let events = [searched, forbidden(1, 2, "panicked"), never_answered];
        let outcome = |first: usize| forbidden_log(&events[..first]).result.outcome;
        assert_eq!(outcome(0), CheckOutcome::Unknown);
        assert_eq!(outcome(1), CheckOutcome::Valid);
        assert_eq!(outcome(2), CheckOutcome::Violation);
        assert_eq!(outcome(3), CheckOutcome::Unknown);
    }
}
