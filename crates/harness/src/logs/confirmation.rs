//! Lines that show that a process has died of a bug, and not of a watchdog or of the tracer.
//!
//! A line that is not recognized leaves a doubt, so the patterns are narrow. A program's own `fatal: …` confirms nothing, because a
//! watchdog and a test of the program's code end like that too.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::cause::{self, Level};
use super::frames::pattern;
use super::{crash_lines, sanitizer};

/// The messages of C libraries, allocators and runtimes. They have no level, so a word such as `info` in them is a name.
const OF_RUNTIMES: [&str; 14] = [
    r"Assertion [`'].*' failed|Assertion failed: |panicked at ",
    r"\b(?:malloc|calloc|realloc|free|munmap_chunk|mremap_chunk|malloc_consolidate|_int_\w+)\(\): ",
    r"double free or corruption|corrupted (?:size vs\. prev_size|double-linked list)",
    r"\*\*\* .* \*\*\*: terminated|Fatal glibc error",
    r"<jemalloc>: .*(?:[Ii]nvalid (?:dealloc|free)|mismatch|[Cc]orrupt|[Uu]nreachable)",
    r"Attempt to (?:free|realloc) invalid pointer|mimalloc: error: |Scudo ERROR: ",
    r"terminate called |pure virtual method called|libc\+\+abi: terminating",
    r"fatal runtime error: |has overflowed its stack|memory allocation of \d+ bytes failed",
    r"Fatal Python error: [^A]",
    r"A fatal error has been detected by the Java Runtime",
    r"\bSIG(?:SEGV|BUS)\b|\d/(?:SEGV|BUS)\b",
    r"[Ss]ignal:? (?:11|7)\b|was sent code 13[59]\b",
    r"[Ss]egmentation (?:[Ff]ault|violation)",
    r"(?:^|\d |signal:? )[Bb]us error",
];
/// The assertions of servers and their libraries. Some servers log those of a client's request at a harmless level.
const ASSERTIONS: &str = r"(?i:\bassert(?:ion)?\b.*\bfail|\b(?:failed|fatal) assert)|\bCheck failed: |Invariant failure|\b(?:TRAP|PANIC): |Guru Meditation";
/// A line that sets up a handler has the name of a signal too. LeakSanitizer's own tracer reports one when it fails.
const MENTIONS: &str =
    r"(?i)\b(?:install|register)\w* .*handler|handlers? (?:for|installed|registered)|Tracer caught signal";

/// The position of the first such line.
pub(crate) fn find(lines: &[String]) -> Option<usize> {
    let last_goroutine = lines.iter().rposition(|line| line.starts_with("goroutine "));
    let is_throw = |at: usize| lines[at].starts_with(crash_lines::GO_THROW) && Some(at) < last_goroutine;
    (0..lines.len()).find(|at| is_throw(*at) || confirms(&lines[*at]))
}

fn confirms(line: &str) -> bool {
    static PATTERNS: LazyLock<[Regex; 3]> =
        LazyLock::new(|| [pattern(&OF_RUNTIMES.join("|")), pattern(ASSERTIONS), pattern(MENTIONS)]);
    let [of_runtimes, assertions, mentions] = &*PATTERNS;

    let is_panic = crash_lines::is_panic(line) && !crash_lines::is_recovered(line);
    sanitizer::is_header(line)
        || of_runtimes.is_match(line) && !mentions.is_match(line)
        || (is_panic || assertions.is_match(line)) && cause::level(line) != Some(Level::Harmless)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_confirmed(log: &str) -> bool {
        find(&Vec::from_iter(log.lines().map(str::to_owned))).is_some()
    }

    #[test]
    fn signs_of_a_bug_confirm_a_crash() {
        for log in [
            "kv: kv.c:45: info: Assertion `writes < 50' failed.",
            "TRAP: failed Assert(\"lock->held\"), File: \"lock.c\", Line: 7, PID: 12",
            "12:M 10 Jan 2027 10:00:00.000 # === ASSERTION FAILED ===",
            "[ERROR] [MY-013183] [InnoDB] Assertion failure: btr0cur.cc:7",
            "F0110 10:00:00.000 12 log.cc:7] Check failed: index > 0",
            "free(): double free detected in tcache 2",
            "double free or corruption (!prev)",
            "malloc(): corrupted top size",
            "*** stack smashing detected ***: terminated",
            "terminate called after throwing an instance of 'std::out_of_range'",
            "thread 'main' (12) panicked at src/log.rs:7:9:",
            "fatal runtime error: stack overflow, aborting",
            "panic: tocommit(7) is out of range",
            "fatal error: concurrent map writes\n\ngoroutine 7 [running]:",
            "==12==ERROR: AddressSanitizer: heap-use-after-free on address 0x60",
            "10:00:00 UTC - mysqld got signal 11 ;",
            "WARN exited: kv (terminated by SIGSEGV; not expected)",
            "./start.sh: line 3:    12 Bus error               ./server",
        ] {
            assert!(is_confirmed(log), "{log}");
        }
    }

    #[test]
    fn what_tracing_or_a_watchdog_can_cause_confirms_nothing() {
        for log in [
            "==12==LeakSanitizer has encountered a fatal error.\n\
             ==12==HINT: LeakSanitizer does not work under ptrace (strace, gdb, etc)",
            "watchdog: a request is stuck",
            "fatal error: the integrity test of the code has failed",
            "FATAL: integrity check failed: the code has changed",
            "SIGTRAP: trace trap\ngoroutine 7 [running]:",
            "Fatal Python error: Aborted",
            "LOG:  server process (PID 12) was terminated by signal 6: Aborted",
            "Installed handlers for SIGSEGV and SIGBUS",
            "http: panic serving 10.0.0.1:5: closed",
            "DEBUG user assertion: the update failed",
        ] {
            assert!(!is_confirmed(log), "{log}");
        }
    }
}
