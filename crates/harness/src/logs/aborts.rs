//! Lines that say that a child process has died of `SIGABRT`.
//!
//! A failed assertion in C or C++ ends like that. But managers with a watchdog, such as Gunicorn and systemd, also send the signal
//! to a worker that is late. So the judge decides by the faults whether such a line is a crash.

use std::sync::LazyLock;

use regex_lite::Regex;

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
}
