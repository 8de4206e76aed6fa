//! Lines that show a bug in any server, whatever its description forbids.
//!
//! A process manager or a shell replaces a child that has died, so the node goes on, and only their log tells. Only
//! signals count that a program causes itself. Managers send `SIGKILL` to workers that a pause has made late; for `SIGABRT`,
//! see [`super::aborts`].

use std::sync::LazyLock;

use regex_lite::Regex;

/// Each such line has one of these parts.
pub(crate) const CHILD_HINTS: [&str; 18] = [
    "SEGV",
    "SIGBUS",
    "SIGILL",
    "SIGFPE",
    "/BUS",
    "/ILL",
    "/FPE",
    "signal 11",
    "signal 7",
    "signal 4",
    "signal 8",
    "egmentation fault",
    "Bus error",
    "bus error",
    "llegal instruction",
    "loating point exception",
    "loating-point exception",
    "code 139",
];
/// A signal's name alone may be about a handler, so one of these has to say that the process ended.
pub(crate) const VERBS: &str = r"\b(?:was sent|terminated|exited|exit signal|killed|died|reaped|crashed)\b";
/// How Go, Rust, Go's HTTP server and Gin begin a panic.
pub(crate) const PANICS: [&str; 4] = ["panic: ", "panicked at ", "panic serving ", "panic recovered"];
/// How Go's runtime begins a failure that no program can recover from. Only the goroutines below tell it from a program's own words.
pub(crate) const GO_THROW: &str = "fatal error: ";
/// How Python and Java, and Ruby, report a thread that an exception has ended.
pub(crate) const DEAD_THREADS: [&str; 2] = ["Exception in thread ", "> terminated with exception"];

/// Whether a line begins a panic. An option such as `abort_on_panic: false` does not.
pub(crate) fn is_panic(line: &str) -> bool {
    let is_word = |(at, _): (usize, &str)| {
        let before = &line[..at];
        !before.ends_with(|c: char| c.is_alphanumeric() || "_-.".contains(c)) || before.ends_with("\\n")
    };
    PANICS.iter().any(|beginning| line.match_indices(beginning).any(is_word))
}

/// Whether a line has the exception of which a thread of Java has died. That of `main` is how a program exits with an error.
pub(crate) fn has_dead_thread(line: &str) -> bool {
    let thread = line.split_once(DEAD_THREADS[0]).map_or("", |(_, thread)| thread);
    thread.starts_with('"') && !thread.starts_with(r#""main""#)
}

/// Whether a line says that a thread of Python or Ruby has died of the exception below it.
pub(crate) fn announces_dead_thread(line: &str) -> bool {
    let is_of_java = line.contains(r#"in thread ""#);
    !is_of_java && line.ends_with(':') && DEAD_THREADS.iter().any(|part| line.contains(part))
}

/// Whether a line begins that exception: a traceback of Python, or the place and the message as Ruby writes them.
pub(crate) fn begins_exception(line: &str) -> bool {
    line.contains("Traceback (most recent call last):") || line.contains(":in '") || line.contains(":in `")
}

/// Whether a server reports the panic of one request, and goes on.
pub(super) fn is_recovered(line: &str) -> bool {
    PANICS[2..].iter().any(|beginning| line.contains(beginning))
}

/// Whether a line says that a process has died of `SIGSEGV`, `SIGBUS`, `SIGILL` or `SIGFPE`.
pub(crate) fn is_child_crash(line: &str) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| {
        let described =
            "(?:[Ss]egmentation fault|[Bb]us error|[Ii]llegal instruction|[Ff]loating[ -]point exception)";
        let named = r"(?:SIG|\d/)(?:SEGV|BUS|ILL|FPE)\b";

        let of_managers =
            format!(r"(?i:{VERBS}).{{0,60}}(?:{named}|signal (?:11|7|4|8)\b)|was sent code 139\b");
        let of_libraries = format!("(?:exit signal|signal:|Fatal Python error:) {described}");
        let of_shells =
            format!(r"^(?:.*: line \d+: +\d+ {described}\b|{described}(?: \(core dumped\))?\s*$)");
        Regex::new(&[of_managers, of_libraries, of_shells].join("|"))
            .expect("invariant: the pattern is valid")
    });
    PATTERN.is_match(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_common_managers_and_shells_are_crashes() {
        for line in [
            "[2026-12-31 07:00:00 +0000] [7] [ERROR] Worker (pid:12) was sent SIGSEGV!",
            "[7] [ERROR] Worker (pid:12) was sent code 139!",
            "[7] [WARNING] Worker with pid 12 was terminated due to signal 11",
            "2026/12/31 07:00:00 [alert] 7#7: worker process 12 exited on signal 11 (core dumped)",
            "WARNING: [pool www] child 12 exited on signal 7 (SIGBUS) after 3.2 seconds from start",
            "[core:notice] [pid 7] AH00052: child pid 12 exit signal Segmentation fault (11)",
            "LOG:  server process (PID 12) was terminated by signal 4: Illegal instruction",
            "WARN exited: app (terminated by SIGFPE (core dumped); not expected)",
            "DAMN ! worker 1 (pid: 12) died, killed by signal 11 :( trying respawn ...",
            "App [api:0] exited with code [0] via signal [SIGSEGV]",
            "reaped #<Process::Status: pid 12 SIGSEGV (signal 11)> worker=0",
            "Main process exited, code=dumped, status=11/SEGV",
            "worker failed: signal: segmentation fault (core dumped)",
            "./start.sh: line 3:    12 Segmentation fault      (core dumped) ./server",
            "Bus error (core dumped)\n",
            "Floating point exception",
        ] {
            assert!(is_child_crash(line), "{line}");
            assert!(CHILD_HINTS.iter().any(|hint| line.contains(hint)), "{line}");
        }
    }

    #[test]
    fn option_is_no_panic() {
        assert!(is_panic("10:02:03 http: panic serving 127.0.0.1:5: boom") && is_panic("[x]panic: boom"));
        assert!(!is_panic("abort_on_panic: false") && !is_panic("kernel.panic: 0"));
    }

    #[test]
    fn other_signals_and_mentions_are_not() {
        for line in [
            "[7] [ERROR] Worker (pid:12) was sent SIGABRT!",
            "[7] [ERROR] Worker (pid:12) was sent SIGKILL! Perhaps out of memory?",
            "worker process 12 exited on signal 9",
            "child 12 exited on signal 40",
            "./start.sh: line 3:    12 Killed                  ./server",
            "Installed handlers for SIGSEGV, SIGBUS and SIGFPE",
            "ERROR:  floating-point exception",
            "GET /search?q=Segmentation fault 200",
            "Bus error rate: 0",
        ] {
            assert!(!is_child_crash(line), "{line}");
        }
    }
}
