//! Finds the forbidden lines of one log.
//!
//! Debug logs have hundreds of megabytes. So whole blocks are searched for all strings at once, and only
//! the lines with a match are decoded.

use std::fs::File;
use std::io::{self, BufReader};

use formats::origin::LoggedException;
use history::Nanos;
use machine::process::KeptLog;
use memchr::{memchr, memchr_iter, memrchr};

use super::aborts::{self, Sender};
use super::crash_lines::{self, CHILD_HINTS, PANICS};
use super::exceptions::{self, Exceptions};
use super::sanitizer::{self, Report};
use super::symptoms::{Line, Symptoms};
use crate::any_of::AnyOf;
use crate::logs::cause::Message;
use crate::logs::{BLOCK_BYTES, plain, read_lines, without_escapes};

/// A line that is longer than a block is searched in parts, which overlap by so much.
const OVERLAP_BYTES: usize = 1024;
/// `ENOSPC` in the words of the C library, Go, Node.js and SQLite.
const NO_SPACE: [&str; 4] = ["No space left", "no space left", "ENOSPC", "disk is full"];

#[derive(Debug)]
pub(super) struct Found {
    pub(super) lines: u64,
    pub(super) forbidden: Symptoms,
    /// The same during faults that the node need not survive.
    pub(super) tolerated: Symptoms,
    /// Other lines that say that a child process has crashed.
    pub(super) child_crashes: Symptoms,
    /// Those that say that one was aborted, perhaps by its manager.
    pub(super) aborts: Symptoms,
    /// Other lines that begin a panic.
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
            forbidden: any_of(&[forbidden, &sanitizer::HEADERS].concat())?,
            noteworthy: any_of(
                &[forbidden, &sanitizer::HEADERS, &CHILD_HINTS, &aborts::HINTS, &PANICS, &exceptions::HINTS]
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
            child_crashes: Symptoms::default(),
            aborts: Symptoms::with_all_times(),
            panics: Symptoms::default(),
            exceptions: Exceptions::default(),
            no_space: Vec::new(),
        };
        let mut scan = Scan { rules: self, found, time: now, is_tolerated: false, crash: None, report: None };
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

        scan.end_report();
        scan.end_crash();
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
    /// A forbidden line that begins a crash report, until the line with its message.
    crash: Option<(Message, Line)>,
    report: Option<Report>,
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

    fn is_in_report(&self) -> bool {
        self.crash.is_some() || self.report.is_some()
    }

    /// The start of the next line that can matter.
    fn next_line(&self, text: &[u8]) -> Option<usize> {
        if text.is_empty() {
            return None;
        }
        if self.is_in_report() {
            return Some(0);
        }

        let wanted = if self.is_tolerated { &self.rules.forbidden } else { &self.rules.noteworthy };
        let found = wanted.find(text)?;
        Some(memrchr(b'\n', &text[..found]).map_or(0, |end| end + 1))
    }

    fn line(&mut self, bytes: &[u8]) {
        let is_allowed = self.rules.allowed.is_match(bytes);
        if is_allowed && !self.is_in_report() {
            return;
        }
        let text = String::from_utf8_lossy(bytes);
        let number = self.found.lines + 1;

        if sanitizer::is_header(&text) {
            self.end_report();
            let report = Report::begin(self.time, number, &text);
            match self.is_tolerated && sanitizer::can_be_tolerated(&text) {
                _ if is_allowed => {}
                true => self.found.tolerated.add(report.line),
                false => self.report = Some(report),
            }
            return;
        }
        if is_allowed && sanitizer::is_detail(&text) {
            self.report = None;
        }
        if self.report.as_mut().is_some_and(|report| report.add(&text)) {
            self.end_report();
        }

        if let Some((place, first)) = self.crash.take_if(|(place, _)| place.is(&text)) {
            if !is_allowed {
                self.found.forbidden.add(Line {
                    time: self.time,
                    number,
                    text: place.joined(&first.text, &text),
                });
            }
        } else if self.crash.is_none() && !is_allowed {
            let line = Line { time: self.time, number, text: text.trim().to_owned() };
            match Message::after(&text) {
                _ if !self.rules.forbidden.is_match(bytes) => self.note(line),
                _ if self.is_tolerated => self.found.tolerated.add(line),
                Some(place) => self.crash = Some((place, line)),
                None => self.found.forbidden.add(line),
            }
        }
    }

    /// Looks at a line that the description does not forbid.
    fn note(&mut self, line: Line) {
        if self.is_tolerated {
            return;
        }

        let sender = aborts::sender(&line.text);
        if sender == Some(Sender::Child) || crash_lines::is_child_crash(&line.text) {
            self.found.child_crashes.add(line);
        } else if sender == Some(Sender::ChildOrManager) {
            self.found.aborts.add(line);
        } else if PANICS.iter().any(|beginning| line.text.contains(beginning)) {
            self.found.panics.add(line);
        } else if let Some(class) = exceptions::class_in(&line.text) {
            let text = line.text.clone();
            let exception = LoggedException {
                node: String::new(),
                file: String::new(),
                line: line.number,
                text,
                times: 1,
            };
            self.found.exceptions.add(class, line.time, exception);
        }
    }

    fn end_report(&mut self) {
        if let Some(report) = self.report.take() {
            self.found.forbidden.add(report.line);
        }
    }

    fn end_crash(&mut self) {
        if let Some((_, first)) = self.crash.take() {
            self.found.forbidden.add(first);
        }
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
