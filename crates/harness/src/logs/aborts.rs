//! Lines that say that a child process has died of `SIGABRT`.
//!
//! A failed assertion in C or C++ ends like that. But managers with a watchdog, such as Gunicorn and systemd, also send the signal
//! to a worker that is late. They log that first, and only such a line can excuse an abort.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::frames::pattern;

/// Each such line has one of these parts.
pub(crate) const HINTS: [&str; 5] = ["ABRT", "signal 6", "Abort", "signal: abort", "code 134"];

/// Who can have sent the signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sender {
    /// The line is from a shell, supervisord or nginx, which never abort a child.
    Child,
    ChildOrManager,
}

pub(crate) fn sender(line: &str) -> Option<Sender> {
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

/// Whether a manager has logged a timeout of the child whose abort a line reports. Without pids, each timeout explains one abort.
pub(crate) fn follows_timeout<'a>(report: &str, earlier: impl Iterator<Item = &'a str>) -> bool {
    let child = pid(report);
    let mut open: Vec<Option<&str>> = Vec::new();
    let may_be_same =
        |one: Option<&str>, other: Option<&str>| one.zip(other).is_none_or(|(one, other)| one == other);

    for line in earlier {
        if is_timeout(line) {
            open.push(pid(line));
        }

        // Python's handler prints its line in addition to the manager's.
        if sender(line).is_some()
            && !line.contains("Fatal Python error")
            && let Some(at) = open.iter().position(|late| may_be_same(*late, pid(line)))
        {
            open.remove(at);
        }
    }

    // A manager may give the timeout as the reason in its report.
    is_timeout(report) || open.into_iter().any(|late| may_be_same(late, child))
}

/// Only the timeout of a process counts, and not that of a request or a connection, or a setting.
fn is_timeout(line: &str) -> bool {
    static PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        let subject = r"\b(?:worker|child|process|watchdog)\b";
        let timeout = r"time(?:d)?[ -]?out\b";
        let before = format!(r"{subject}[ :=#(\[]*(?:pid[ :=]*)?\d*[ :)\]]*(?:has )?{timeout}");
        let after = format!(r"{timeout}(?: of| for|[:,])? (?:killing |aborting )?{subject}");
        [pattern(&format!("(?i){before}|{after}")), pattern(r"(?i)timeout\s*(?:[:=]|is|set to)?\s*\d")]
    });
    let [timeout, setting] = &*PATTERNS;
    timeout.is_match(line) && (pid(line).is_some() || !setting.is_match(line))
}

/// The process that a line is about. That in its header is the writer's.
fn pid(line: &str) -> Option<&str> {
    static PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        [r"(?i)\bpid[ :=]*(\d+)", r"(?i)\b(?:worker|child|process)[ :=#(\[]*(\d+)"].map(pattern)
    });
    let last = |pattern: &Regex| Some(pattern.captures_iter(line).last()?.get(1)?.as_str());
    PATTERNS.iter().find_map(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timeout_of_the_same_child_explains_its_abort() {
        let gunicorn = "[7] [ERROR] Worker (pid:12) was sent SIGABRT!";
        let systemd = "kv.service: Main process exited, code=dumped, status=6/ABRT";
        let watchdog = "kv.service: Watchdog timeout (limit 3s)!";

        for (earlier, report, expected) in [
            (&["[7] [CRITICAL] WORKER TIMEOUT (pid:12)"][..], gunicorn, true),
            (&["[7] [CRITICAL] WORKER TIMEOUT (pid:12)", "Fatal Python error: Aborted"], gunicorn, true),
            (&["worker 12 timed out"], gunicorn, true),
            (&[watchdog], systemd, true),
            (&[watchdog, systemd], systemd, false),
            (&["[7] [CRITICAL] WORKER TIMEOUT (pid:13)"], gunicorn, false),
            (&["[12] ERROR:  canceling statement due to statement timeout"], gunicorn, false),
            (&["worker 12: the connection timed out"], gunicorn, false),
            (&["worker timeout: 30"], gunicorn, false),
        ] {
            assert_eq!(follows_timeout(report, earlier.iter().copied()), expected, "{earlier:?}");
        }
    }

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
}
