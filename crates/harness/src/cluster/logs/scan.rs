//! Finds the forbidden lines of one log.
//!
//! Debug logs have hundreds of megabytes. So whole blocks are searched for all strings at once, and only
//! the lines with a match are decoded.

use std::fs::File;
use std::io::{self, BufReader};

use history::Nanos;
use judge::origin::LoggedException;
use machine::process::KeptLog;
use memchr::{memchr, memchr_iter, memrchr};

use super::exceptions::{self, Exceptions};
use super::symptoms::{Line, Symptoms};
use crate::any_of::AnyOf;
use crate::logs::aborts::{self, Sender};
use crate::logs::crash_lines::{self, CHILD_HINTS, DEAD_THREADS, GO_THROW, PANICS};
use crate::logs::entry::Entry;
use crate::logs::{BLOCK_BYTES, plain, read_lines, sanitizer, without_escapes};

/// How many entries can be unfinished at once. The frames of one can have forbidden strings too.
const MOST_OPEN: usize = 8;
/// How many allowed lines of a log are recorded. They are only listed, and a server may log one for each request.
const MOST_ALLOWED: usize = 1000;
/// A line that is longer than a block is searched in parts, which overlap by so much.
const OVERLAP_BYTES: usize = 1024;
/// `ENOSPC` in the words of the C library, Go, Node.js and SQLite.
const NO_SPACE: [&str; 4] = ["No space left", "no space left", "ENOSPC", "disk is full"];

#[derive(Debug)]
pub(super) struct Found {
    pub(super) lines: u64,
    pub(super) forbidden: Symptoms,
    /// These and panics during faults that the node need not survive.
    pub(super) tolerated: Symptoms,
    /// Any failures that the description allows.
    pub(super) allowed: Symptoms,
    /// Other lines that say that a child process has crashed.
    pub(super) child_crashes: Symptoms,
    /// Those that say that one was aborted, perhaps by its manager.
    pub(super) aborts: Symptoms,
    /// Other lines that begin a panic, and the exceptions of which threads have died.
    pub(super) panics: Symptoms,
    /// Without their node and file.
    pub(super) exceptions: Exceptions,
    /// When the node said that its disk is full, without a fault that explains it.
    pub(super) no_space: Vec<Nanos>,
}

/// Which lines are reported: those with a forbidden string and without an allowed one.
pub(super) struct Rules {
    forbidden: AnyOf,
    /// These, and the parts of other lines that can matter.
    noteworthy: AnyOf,
    allowed: AnyOf,
    no_space: AnyOf,
}

impl Rules {
    pub(super) fn new(forbidden: &[&str], allowed: &[&str]) -> anyhow::Result<Self> {
        let any_of = |strings: &[&str]| {
            AnyOf::new(&Vec::from_iter(strings.iter().map(|string| plain(string.as_bytes()))))
        };
        Ok(Self {
            forbidden: any_of(forbidden)?,
            noteworthy: any_of(
                &[
                    forbidden,
                    &sanitizer::HINTS,
                    &CHILD_HINTS,
                    &aborts::HINTS,
                    &PANICS,
                    &DEAD_THREADS,
                    &[GO_THROW],
                    &exceptions::HINTS,
                ]
                .concat(),
            )?,
            allowed: any_of(allowed)?,
            no_space: any_of(&NO_SPACE)?,
        })
    }

    /// Searches a log. Lines whose time is not known get `now`.
    pub(super) fn search(&self, log: &KeptLog, now: Nanos) -> io::Result<Found> {
        let mut input = BufReader::new(File::open(&log.path)?);
        let found = Found {
            lines: 0,
            forbidden: Symptoms::default(),
            tolerated: Symptoms::default(),
            allowed: Symptoms::default(),
            child_crashes: Symptoms::default(),
            aborts: Symptoms::with_all_times(),
            panics: Symptoms::default(),
            exceptions: Exceptions::default(),
            no_space: Vec::new(),
        };
        let mut scan =
            Scan { rules: self, found, time: now, is_tolerated: false, open: Vec::new(), allowed_lines: 0 };
        let mut block = Vec::new();
        let mut offset = 0;

        loop {
            // All lines of a block begin in the same period, and are tolerated or not.
            let period = log.lengths.get(log.lengths.partition_point(|(_, length)| *length <= offset));
            let ends = log.tolerated.iter().flat_map(|part| [part.start, part.end]);
            let ends = ends.chain(period.map(|(_, length)| *length)).filter(|end| *end > offset);
            let end = ends.fold(offset + BLOCK_BYTES, u64::min);
            scan.time = period.map_or(now, |(time, _)| *time);
            scan.is_tolerated = log.tolerated.iter().any(|part| part.contains(&offset));

            let read = read_lines(&mut input, end - offset, &mut block)?;
            if read == 0 {
                break;
            }
            offset += read as u64;
            scan.block(&without_escapes(&block));

            let overlap = &block[block.len().saturating_sub(OVERLAP_BYTES)..];
            let unfinished = overlap.len() - memrchr(b'\n', overlap).map_or(0, |end| end + 1);
            block.drain(..block.len() - unfinished);
        }

        std::mem::take(&mut scan.open).into_iter().for_each(|open| scan.finish(open));
        scan.found.lines += u64::from(!block.is_empty());
        Ok(scan.found)
    }
}

struct Scan<'a> {
    rules: &'a Rules,
    found: Found,
    /// Of the present block.
    time: Nanos,
    is_tolerated: bool,
    /// The entries to which the next line may belong.
    open: Vec<Open>,
    allowed_lines: usize,
}

struct Open {
    entry: Entry,
    sort: Sort,
    time: Nanos,
    /// That of its first line.
    number: u64,
    is_allowed: bool,
    is_tolerated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sort {
    Forbidden,
    ChildCrash,
    Abort,
    Panic,
    /// A panic if goroutines follow.
    Throw,
    /// The exception of which a thread has died.
    DeadThread,
    /// The line above such an exception. It takes its place if another thread has written in between.
    Heading,
}

impl Scan<'_> {
    fn block(&mut self, mut rest: &[u8]) {
        if !self.is_tolerated && self.rules.no_space.is_match(rest) {
            self.found.no_space.push(self.time);
        }

        while let Some(start) = self.next_line(rest) {
            let end = memchr(b'\n', &rest[start..]).map_or(rest.len(), |length| start + length + 1);
            self.count(&rest[..start]);
            self.line(&rest[start..end]);
            self.found.lines += u64::from(rest[end - 1] == b'\n');
            rest = &rest[end..];
        }
        self.count(rest);
    }

    fn count(&mut self, text: &[u8]) {
        self.found.lines += memchr_iter(b'\n', text).count() as u64;
    }

    /// The start of the next line that can matter.
    fn next_line(&self, text: &[u8]) -> Option<usize> {
        if text.is_empty() {
            return None;
        }
        if !self.open.is_empty() {
            return Some(0);
        }

        let found = self.rules.noteworthy.find(text)?;
        Some(memrchr(b'\n', &text[..found]).map_or(0, |end| end + 1))
    }

    fn line(&mut self, bytes: &[u8]) {
        let text = String::from_utf8_lossy(bytes);
        let mut is_allowed = self.rules.allowed.is_match(bytes);

        // The same bug ends another thread each time, so only the exception is its name.
        let heading =
            self.open.pop_if(|open| open.sort == Sort::Heading && crash_lines::begins_exception(&text));
        let is_in_traceback = self.add_to_open(&text, is_allowed);

        let is_report = sanitizer::is_header(&text);
        if is_in_traceback && !is_report || heading.is_none() && !self.rules.noteworthy.is_match(bytes) {
            return;
        }
        let sort = match heading {
            _ if is_report || self.rules.forbidden.is_match(bytes) => Some(Sort::Forbidden),
            Some(heading) => {
                is_allowed |= heading.is_allowed;
                Some(Sort::DeadThread)
            }
            None => sort_of(text.trim()),
        };
        let Some(sort) = sort else {
            if !is_allowed && !self.is_tolerated {
                self.note_exception(text.trim());
            }
            return;
        };

        self.allowed_lines += usize::from(is_allowed);
        if is_allowed && self.allowed_lines > MOST_ALLOWED {
            return;
        }
        let open = Open {
            entry: Entry::with_exception(&text),
            sort,
            time: self.time,
            number: self.found.lines + 1,
            is_allowed,
            is_tolerated: self.is_tolerated && (!is_report || sanitizer::can_be_tolerated(&text)),
        };
        if self.open.len() < MOST_OPEN { self.open.push(open) } else { self.finish(open) }
    }

    /// Returns whether the line is part of a forbidden entry that lacked its message, and so is no failure of its own.
    fn add_to_open(&mut self, text: &str, is_allowed: bool) -> bool {
        let mut is_in_traceback = false;
        for mut open in std::mem::take(&mut self.open) {
            let lacked_message = open.entry.lacks_message();
            is_in_traceback |= lacked_message && open.sort == Sort::Forbidden && !open.is_allowed;

            let belongs = open.entry.add(text);

            // Each traceback of a chain is forbidden or allowed by itself, but a thread has died of the last one.
            let stands_alone = open.sort != Sort::DeadThread;
            let is_message = stands_alone && lacked_message && !open.entry.lacks_message();
            let is_detail = belongs && open.entry.is_report_of_sanitizer() && sanitizer::is_detail(text);
            open.is_allowed |= is_allowed && (is_message || is_detail);

            let is_whole = stands_alone && open.entry.is_whole_traceback();
            if belongs && !is_whole { self.open.push(open) } else { self.finish(open) }
        }
        is_in_traceback
    }

    fn finish(&mut self, open: Open) {
        let text = open.entry.text();
        let symptoms = match open.sort {
            Sort::Throw if !open.entry.has_goroutine() => return,
            Sort::DeadThread if self.rules.allowed.is_match(text.as_bytes()) => &mut self.found.allowed,
            _ if open.is_allowed => &mut self.found.allowed,
            _ if open.is_tolerated => &mut self.found.tolerated,
            Sort::Forbidden => &mut self.found.forbidden,
            Sort::ChildCrash => &mut self.found.child_crashes,
            Sort::Abort => &mut self.found.aborts,
            Sort::Panic | Sort::Throw | Sort::DeadThread | Sort::Heading => &mut self.found.panics,
        };

        let number = open.number + open.entry.message_offset as u64;
        symptoms.add(Line { time: open.time, number, text });
    }

    fn note_exception(&mut self, text: &str) {
        let Some(class) = exceptions::class_in(text) else { return };

        let line = self.found.lines + 1;
        let exception = LoggedException {
            node: String::new(),
            file: String::new(),
            line,
            text: text.to_owned(),
            times: 1,
        };
        self.found.exceptions.add(class, self.time, exception);
    }
}

/// What a line is that the description does not forbid.
fn sort_of(text: &str) -> Option<Sort> {
    match aborts::sender(text) {
        Some(Sender::Child) => Some(Sort::ChildCrash),
        _ if crash_lines::is_child_crash(text) => Some(Sort::ChildCrash),
        Some(Sender::ChildOrManager) => Some(Sort::Abort),
        None if crash_lines::is_panic(text) => Some(Sort::Panic),
        None if crash_lines::has_dead_thread(text) => Some(Sort::DeadThread),
        None if crash_lines::announces_dead_thread(text) => Some(Sort::Heading),
        None => text.starts_with(GO_THROW).then_some(Sort::Throw),
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::logs::LINE_LIMIT_BYTES;

    const GO_RACE: &str = "==================\nWARNING: DATA RACE\nretrying\n\
        Read at 0x0000005a3a10 by goroutine 7:\n  main.count()\n      /src/g.go:3 +0x30\n\
        ==================\n";
    const C_RACE: &str = "WARNING: ThreadSanitizer: data race (pid=7)\n    #0 main r.c:2\n\
        SUMMARY: ThreadSanitizer: data race r.c:2 in main\n";
    const SIGNAL: &str = "\x1b[1m\x1b[31m==7==ERROR: AddressSanitizer: SEGV on unknown address\n";

    fn search(text: &str, rules: &Rules, log: KeptLog) -> Found {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        rules.search(&KeptLog { path: file.path().into(), ..log }, Nanos(u64::MAX)).unwrap()
    }

    fn found_in(text: &str, forbidden: &[&str], allowed: &[&str], tolerated: Range<u64>) -> Vec<String> {
        let log = KeptLog { tolerated: vec![tolerated], ..KeptLog::default() };
        let found = search(text, &Rules::new(forbidden, allowed).unwrap(), log);
        found.forbidden.lines().iter().map(|line| format!("{}: {}", line.number, line.text)).collect()
    }

    #[test]
    fn coloured_line_is_found_with_its_number() {
        let text = "fine\n\x1b[1;31mthread 'main'\x1b[0m panicked \x1b[2mat\x1b[0m x\n";
        assert_eq!(found_in(text, &["panicked at"], &[], 0..0), ["2: thread 'main' panicked at x"]);
    }

    #[test]
    fn message_of_a_traceback_can_be_allowed() {
        let traceback = |error| format!("Traceback (most recent call last):\n  File x\n{error}: slow\n");
        let text = traceback("AllowedError") + &traceback("KeyError");
        assert_eq!(found_in(&text, &["Traceback"], &["AllowedError"], 0..0), ["6: KeyError: slow"]);
    }

    #[test]
    fn sanitizer_reports_are_forbidden_unless_a_part_of_them_is_allowed() {
        let text = [GO_RACE, C_RACE, SIGNAL, "built with AddressSanitizer\n"].concat();
        let go = "2: WARNING: DATA RACE in main.count()";
        let c = "8: WARNING: ThreadSanitizer: data race (pid=7); ThreadSanitizer: data race r.c:2 in main";
        let signal = "11: ==7==ERROR: AddressSanitizer: SEGV on unknown address";

        assert_eq!(found_in(&text, &[], &["retrying"], 0..0), [go, c, signal]);
        assert_eq!(found_in(&text, &["WARNING"], &["g.go"], 0..0), [c, signal]);
        assert_eq!(found_in(&text, &[], &["DATA RACE", "r.c:2 in main"], 0..0), [signal]);
        assert_eq!(found_in(&text, &[], &[], 0..u64::MAX), [go, c], "a fault explains only the signal");
    }

    #[test]
    fn undefined_behaviour_is_forbidden_under_any_fault_and_has_its_function() {
        let report = "kv.c:7:9: runtime error: division by zero";
        let text = format!("{report}\n    #0 0x55 in mean kv.c:7\n\nserved\n{report}\nserved\n");

        assert_eq!(
            found_in(&text, &[], &[], 0..u64::MAX),
            [format!("1: {report}\nin mean"), format!("5: {report}")]
        );
        assert_eq!(found_in(&text, &[], &["in mean"], 0..0), [format!("5: {report}")]);
    }

    #[test]
    fn forbidden_line_has_the_exception_below_it() {
        let python = "Traceback (most recent call last):\n  File \"/a/kv.py\", line 7, in get\nKeyError: 'k'";
        let java = "java.io.IOException: the disk is gone\n\tat a.Log.sync(Log.java:7)";
        let text = format!("ERROR a\n{python}\nERROR b\n{java}\nERROR c\nTypeError: another line\n");

        let expected = [
            "1: ERROR a\nKeyError: 'k'\nin kv.get",
            "5: ERROR b\njava.io.IOException: the disk is gone",
            "8: ERROR c",
        ];
        assert_eq!(found_in(&text, &["ERROR"], &["KeyError"], 0..0), expected);
    }

    #[test]
    fn panic_is_recorded_with_its_message_whether_it_is_tolerated_or_allowed() {
        let go = "fatal error: concurrent map writes\n\ngoroutine 7 [running]:\nmain.put()\n\t/kv.go:7\n";
        let text =
            format!("thread 'a' panicked at a.rs:1:1:\nno such segment\n{go}fatal error: no peer\nbye\n");
        let found = |allowed: &[&str], tolerated: Range<u64>| {
            let log = KeptLog { tolerated: vec![tolerated], ..KeptLog::default() };
            let found = search(&text, &Rules::new(&[], allowed).unwrap(), log);
            [found.panics, found.tolerated, found.allowed]
                .map(|all| Vec::from_iter(all.lines().into_iter().map(|line| line.text)))
        };
        let rust = "thread 'a' panicked at a.rs:1:1: no such segment";
        let go = "fatal error: concurrent map writes\nin main.put";

        assert_eq!(found(&[], 0..0), [vec![rust, go], vec![], vec![]]);
        assert_eq!(found(&[], 0..1), [vec![go], vec![rust], vec![]]);
        assert_eq!(found(&["no such segment"], 0..0), [vec![go], vec![], vec![rust]]);
    }

    const PYTHON_THREAD: &str = "Exception in thread Thread-3 (save):\nTraceback (most recent call last):\n  \
        File \"/a/kv.py\", line 7, in save\nKeyError: 'k'\n";

    /// The panics, the forbidden lines and the allowed ones.
    fn sorted(text: &str, forbidden: &[&str], allowed: &[&str]) -> [Vec<String>; 3] {
        let found = search(text, &Rules::new(forbidden, allowed).unwrap(), KeptLog::default());
        [found.panics, found.forbidden, found.allowed]
            .map(|all| Vec::from_iter(all.lines().into_iter().map(|line| line.text)))
    }

    #[test]
    fn thread_that_dies_of_an_exception_is_a_panic() {
        let java = "Exception in thread \"pool-1\" java.lang.IllegalStateException: the log is closed";
        let ruby = "kv.rb:4:in 'Log#save': the log is closed (IOError)";
        let heading = "#<Thread:0x55d0 kv.rb:3 run> terminated with exception (report_on_exception is true):";
        let text = format!(
            "{PYTHON_THREAD}served\n{java}\n\tat a.Log.sync(Log.java:7)\n{heading}\n{ruby}\n\tfrom kv.rb:3:in 'block'\n\
             Exception in thread saver:\nanother thread has written this\n"
        );

        let [panics, ..] = sorted(&text, &[], &[]);
        assert_eq!(panics, ["KeyError: 'k'\nin kv.save", java, ruby, "Exception in thread saver:"]);
    }

    #[test]
    fn exception_that_is_handled_or_ends_the_program_is_no_panic() {
        let traceback = PYTHON_THREAD.split_once('\n').unwrap().1;
        let text = format!(
            "Exception occurred during processing of request from ('10.0.0.1', 7)\n{traceback}\
             ERROR Exception in thread Thread[ReadStage-1,5,main]\njava.io.IOException: closed\n\
             Exception in thread \"main\" java.io.IOException: closed\n\tat a.Main.main(Main.java:7)\n"
        );
        assert_eq!(sorted(&text, &[], &[])[0], [""; 0]);
    }

    #[test]
    fn dead_thread_is_either_forbidden_or_allowed_by_its_name_or_its_last_exception() {
        let counts = |text: &str, forbidden: &[&str], allowed: &[&str]| {
            sorted(text, forbidden, allowed).map(|lines| lines.len())
        };
        assert_eq!(counts(PYTHON_THREAD, &["Traceback"], &[]), [0, 1, 0]);
        assert_eq!(counts(PYTHON_THREAD, &["Traceback"], &["(save)"]), [0, 1, 0]);
        assert_eq!(counts(PYTHON_THREAD, &["Traceback"], &["KeyError"]), [0, 0, 1]);
        assert_eq!(counts(PYTHON_THREAD, &[], &["KeyError"]), [0, 0, 1]);
        assert_eq!(counts(PYTHON_THREAD, &[], &["(save)"]), [0, 0, 1]);

        let chain = format!(
            "{PYTHON_THREAD}\nDuring handling of the above exception, another exception occurred:\n\n\
             Traceback (most recent call last):\n  File \"/a/kv.py\", line 9, in save\nNameError: retry\n"
        );
        assert_eq!(counts(&chain, &[], &["KeyError"]), [1, 0, 0]);
        assert_eq!(counts(&chain, &[], &["NameError"]), [0, 0, 1]);
    }

    #[test]
    fn frequent_line_hides_no_other_one() {
        let text = "panic: known 7\n".repeat(5000) + "panic: new\n" + &"panic: known 8\n".repeat(5000);
        assert!(found_in(&text, &["panic:"], &[], 0..0).contains(&"5001: panic: new".to_owned()));
    }

    #[test]
    fn string_is_found_where_a_long_line_is_split() {
        for before in [1, 10] {
            let text = " ".repeat((BLOCK_BYTES + LINE_LIMIT_BYTES - before) as usize) + "bad       \nbad";
            assert_eq!(found_in(&text, &["bad"], &[], 0..0), ["1: bad", "2: bad"]);
        }
    }

    proptest! {
        #[test]
        fn blocks_give_the_result_of_a_search_line_by_line(
            text in "([abc]{0,5}\n){0,9}[abc]{0,3}",
            lengths in btree_set(0..60_u64, 0..6),
            tolerated in vec((0..60_u64, 0..9_u64).prop_map(|(start, bytes)| start..start + bytes), 0..3),
        ) {
            let mut expected = Vec::new();
            let mut offset = 0;
            for (number, line) in (1..).zip(text.lines()) {
                let is_tolerated = tolerated.iter().any(|part| part.contains(&offset));
                if line.contains("ab") && !line.contains("cc") && !is_tolerated {
                    let time = Nanos(lengths.range(offset + 1..).next().copied().unwrap_or(u64::MAX));
                    expected.push(Line { time, number, text: line.to_owned() });
                }
                offset += line.len() as u64 + 1;
            }

            let lengths = lengths.into_iter().map(|length| (Nanos(length), length)).collect();
            let log = KeptLog { lengths, tolerated, ..KeptLog::default() };
            let found = search(&text, &Rules::new(&["ab"], &["cc"]).unwrap(), log);
            prop_assert_eq!(found.forbidden.lines(), expected);
            prop_assert_eq!(found.lines, text.lines().count() as u64);
        }
    }
}
