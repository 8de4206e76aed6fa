//! Streams a log of any size, and gives each line a time on the run's clock.
//!
//! The order of a file is certain, and its timestamps are not: lines may have none, and clocks may be wrong.
//! So lines keep their order, and the timestamps that count are the longest sequence that never goes back and
//! lies within the lifetime of the process. All other lines get the time at which they arrived, or else an
//! estimate, and are marked.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use history::{Nanos, RunEvent, open_input};

use super::sieve::{BLOCK_BYTES, MANY_LINES, Sieve, Sought};
use super::sources::{LogFile, Sources};
use super::{TimedLine, timed_line};
use crate::faults::Fault;
use crate::merged::RESOLUTION;

/// The length after which a line is cut.
const LINE_BYTES: usize = 16 << 10;
/// How much of a log is compared to find wrong timestamps, in lines and in bytes.
const LOOKAHEAD_LINES: usize = 8192;
const LOOKAHEAD_BYTES: usize = 2 << 20;
/// How far a timestamp may be outside the lifetime of its process. Some logs have only whole seconds.
const TOLERANCE: Nanos = Nanos::from_millis(1500);
/// How many lines without timestamps before a crash are taken for its message.
const CRASH_LINES: usize = 200;
/// A line that arrives so soon after one with a timestamp is a part of its message.
const SAME_MESSAGE: Nanos = Nanos::from_millis(200);
/// The fault that changes the time of day.
const CLOCK_FAULT: &str = "clock";

/// What is needed of a run to read its logs.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) sources: &'a Sources,
    pub(crate) events: &'a [RunEvent],
    pub(crate) faults: &'a [Fault],
    pub(crate) wall_origin_ms: u64,
    /// The latest time at which a node may have logged.
    pub(crate) end: Nanos,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Line {
    pub(crate) time: Nanos,
    pub(crate) is_estimated: bool,
    /// From 1.
    pub(crate) number: usize,
    /// Empty if the line has none, or if its timestamp does not count.
    pub(crate) level: String,
    pub(crate) text: String,
}

/// A line that has no time yet.
struct Unplaced {
    number: usize,
    original: String,
    parsed: Option<TimedLine>,
}

/// The lifetime of a process, or of several if it is not known which of them wrote a line.
#[derive(Clone, Copy)]
struct Lifetime {
    start: Nanos,
    end: Nanos,
    has_crashed: bool,
    last_line: usize,
}

/// The lines of a log. Their times never go back.
pub(crate) struct Reader<'a> {
    run: Context<'a>,
    input: Box<dyn BufRead>,
    sieve: Option<Sieve>,
    pub(crate) error: Option<String>,
    /// The first one wrote the lines of `unplaced`.
    lifetimes: VecDeque<Lifetime>,
    clock_faults: Vec<(Nanos, Nanos)>,
    arrivals: &'a [(Nanos, usize)],
    unplaced: Vec<Unplaced>,
    placed: VecDeque<Line>,
    lines_read: usize,
    has_timestamps: bool,
    /// The time of the last line that was placed.
    latest: Nanos,
}

impl<'a> Reader<'a> {
    pub(crate) fn open(run: Context<'a>, file: &'a LogFile) -> Self {
        let input = if file.is_compressed() {
            open_input(&file.path).map_err(|error| error.to_string())
        } else {
            let opened = File::open(&file.path).map_err(|error| error.to_string());
            opened.map(|file| Box::new(BufReader::with_capacity(BLOCK_BYTES, file)) as Box<dyn BufRead>)
        };

        let faults = run.faults.iter().filter(|fault| fault.nodes.contains(&file.node));
        let clock_faults =
            faults.filter(|fault| fault.kind.split([':', '@', ' ']).next() == Some(CLOCK_FAULT));
        Self {
            run,
            error: input.as_ref().err().cloned(),
            input: input.unwrap_or_else(|_| Box::new(io::empty())),
            sieve: None,
            lifetimes: lifetimes(run, file),
            clock_faults: clock_faults.filter_map(|fault| fault.window).collect(),
            arrivals: &file.arrivals,
            unplaced: Vec::new(),
            placed: VecDeque::new(),
            lines_read: 0,
            has_timestamps: false,
            latest: Nanos(0),
        }
    }

    /// Of a long log it has only the lines that an excerpt may need, and a few others.
    pub(crate) fn open_for(run: Context<'a>, file: &'a LogFile, sought: &Sought) -> Self {
        let mut sampled = Self::open(run, file).through(Some(Sieve::default()), usize::MAX);
        let sample = Vec::from_iter(sampled.by_ref().map(|line| (line.number, line.time)));

        let lines = sampled.lines_read;
        Self::open(run, file)
            .through((lines > MANY_LINES).then(|| Sieve::new(sought, &sample)).flatten(), lines)
    }

    /// The last lines of each process are kept, because they can be the message of its crash.
    fn through(self, mut sieve: Option<Sieve>, lines: usize) -> Self {
        for last in self.lifetimes.iter().map(|lifetime| lifetime.last_line.min(lines)) {
            sieve.iter_mut().for_each(|sieve| sieve.keep(last.saturating_sub(CRASH_LINES)..=last));
        }
        Self { sieve, ..self }
    }

    pub(crate) fn skips_lines(&self) -> bool {
        self.sieve.is_some()
    }

    /// The next line of the file; `None` at its end.
    fn read_line(&mut self, bytes: &mut Vec<u8>) -> io::Result<Option<String>> {
        if let Some(sieve) = &self.sieve {
            self.lines_read += sieve.skip(&mut self.input, self.lines_read + 1)?;
        }

        bytes.clear();
        if self.input.by_ref().take(LINE_BYTES as u64).read_until(b'\n', bytes)? == 0 {
            return Ok(None);
        }
        self.lines_read += 1;

        let sources = self.run.sources;
        let mut text = (sources.decode)(bytes.trim_ascii_end());
        if !bytes.ends_with(b"\n") && self.input.skip_until(b'\n')? > 1 {
            text.push('…');
        }
        Ok(Some(text))
    }

    /// Reads ahead. Returns whether the process has no further lines.
    fn fill(&mut self, lifetime: Lifetime) -> bool {
        let mut buffer = Vec::new();
        let mut bytes: usize = self.unplaced.iter().map(|line| line.original.len()).sum();

        while self.lines_read < lifetime.last_line && self.error.is_none() {
            if self.unplaced.len() >= LOOKAHEAD_LINES || bytes >= LOOKAHEAD_BYTES {
                return false;
            }
            match self.read_line(&mut buffer) {
                Ok(Some(original)) if original.is_empty() => {}
                Ok(Some(original)) => {
                    bytes += original.len();
                    let parsed = timed_line(&original, self.run.wall_origin_ms);
                    self.unplaced.push(Unplaced { number: self.lines_read, original, parsed });
                }
                Ok(None) => break,
                Err(error) => self.error = Some(error.to_string()),
            }
        }
        true
    }

    /// The lines of `unplaced` whose timestamps count: their positions and times.
    fn trusted(&self, lifetime: Lifetime) -> Vec<(usize, Nanos)> {
        let possible = self.latest.max(lifetime.start - TOLERANCE)..=lifetime.end + TOLERANCE;
        let candidates = self.unplaced.iter().enumerate().filter_map(|(position, line)| {
            let time = Nanos(u64::try_from(line.parsed.as_ref()?.time).ok()?);
            possible.contains(&time).then_some((position, time))
        });
        longest_ascending(&candidates.collect::<Vec<_>>())
    }

    /// Gives times to the next lines of a process.
    fn place(&mut self, lifetime: Lifetime) {
        let is_complete = self.fill(lifetime);
        if is_complete {
            self.lifetimes.pop_front();
        }
        let mut trusted = self.trusted(lifetime).into_iter().peekable();
        self.has_timestamps |= trusted.peek().is_some();

        // The second half waits until it can be compared with what follows.
        let count = if is_complete { self.unplaced.len() } else { self.unplaced.len().div_ceil(2) };
        let last_untimed =
            self.unplaced.iter().rev().take(CRASH_LINES).take_while(|line| line.parsed.is_none());
        let crash_lines = if is_complete && lifetime.has_crashed { last_untimed.count() } else { 0 };

        for (position, line) in self.unplaced.drain(..count).enumerate() {
            let own = trusted.next_if(|(next, _)| *next == position).map(|(_, time)| time);
            let next = trusted.peek().map_or(lifetime.end, |(_, time)| *time);
            let clock_fault =
                |from, to| self.clock_faults.iter().find(|fault| fault.0 <= to && from <= fault.1);

            let arrival = self.arrivals.get(self.arrivals.partition_point(|(_, lines)| *lines < line.number));
            let is_crash_line = position >= count - crash_lines;
            let time = match (own, arrival) {
                // A timestamp of whole seconds can lie before the start of the process that wrote it.
                (Some(time), _) if is_whole_second(time, self.run.wall_origin_ms) => time.max(lifetime.start),
                (Some(time), _) => time,
                (None, Some(&(arrived, _))) => {
                    let is_continued =
                        self.has_timestamps && !is_crash_line && arrived - self.latest < SAME_MESSAGE;
                    if is_continued { self.latest } else { arrived.min(next).min(lifetime.end - RESOLUTION) }
                }
                (None, None) if is_crash_line => lifetime.end - RESOLUTION,
                (None, None) => {
                    let fault = line.parsed.as_ref().and_then(|_| clock_fault(self.latest, next));
                    fault.map_or(lifetime.start, |(start, _)| lifetime.start.max(*start)).min(next)
                }
            };
            let time = time.max(self.latest);
            self.latest = time;

            // A timestamp that does not count stays in the text.
            let (level, text) = match line.parsed.filter(|_| own.is_some()) {
                Some(parsed) => (parsed.level, parsed.text),
                None => (String::new(), line.original),
            };
            let is_estimated = own.is_none() || clock_fault(time, time).is_some();
            self.placed.push_back(Line { time, is_estimated, number: line.number, level, text });
        }
    }

    /// Whether lines were read, and neither a timestamp nor their arrival says when they were written.
    pub(crate) fn lacks_timestamps(&self) -> bool {
        self.lines_read > 0 && !self.has_timestamps && self.arrivals.is_empty()
    }
}

impl Iterator for Reader<'_> {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        while self.placed.is_empty() {
            let lifetime = *self.lifetimes.front()?;
            self.place(lifetime);
        }
        self.placed.pop_front()
    }
}

fn is_whole_second(time: Nanos, wall_origin_ms: u64) -> bool {
    let nearest_ms = time.0.saturating_add(500_000) / 1_000_000;
    wall_origin_ms.saturating_add(nearest_ms).is_multiple_of(1000)
}

/// The processes that wrote a log. The last one has all remaining lines.
fn lifetimes(run: Context<'_>, file: &LogFile) -> VecDeque<Lifetime> {
    let mut lifetimes = VecDeque::new();
    let mut exits = file.exits.iter();
    let mut started = None;

    for event in run.events {
        match event {
            RunEvent::Started { time, node, .. } if *node == file.node => started = started.or(Some(*time)),
            RunEvent::Exited { time, node, licensed, .. } if *node == file.node => {
                let Some(&last_line) = exits.next() else { break };
                let start = started.take().unwrap_or_default();
                lifetimes.push_back(Lifetime { start, end: *time, has_crashed: !licensed, last_line });
            }
            _ => {}
        }
    }

    let start = started.unwrap_or_default();
    lifetimes.push_back(Lifetime { start, end: run.end, has_crashed: false, last_line: usize::MAX });
    lifetimes
}

/// The longest subsequence whose times do not go back, by patience sorting.
fn longest_ascending(items: &[(usize, Nanos)]) -> Vec<(usize, Nanos)> {
    if items.is_sorted_by_key(|(_, time)| *time) {
        return items.to_vec();
    }

    // For each length, the item with the earliest time that ends a subsequence of that length.
    let mut ends: Vec<usize> = Vec::new();
    let mut predecessors = Vec::new();
    for (position, (_, time)) in items.iter().enumerate() {
        let length = ends.partition_point(|end| items[*end].1 <= *time);
        predecessors.push(ends[..length].last().copied());
        match ends.get_mut(length) {
            Some(end) => *end = position,
            None => ends.push(position),
        }
    }

    let backwards = std::iter::successors(ends.last().copied(), |position| predecessors[*position]);
    let mut longest: Vec<_> = backwards.map(|position| items[position]).collect();
    longest.reverse();
    longest
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_ascending_subsequence_is_longer(times in prop::collection::vec(0..6_u64, 0..9)) {
            let items: Vec<_> = times.into_iter().map(Nanos).enumerate().collect();
            let found = longest_ascending(&items);
            prop_assert!(found.is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1));

            for subset in 0..1_u32 << items.len() {
                let chosen = items.iter().filter(|(position, _)| (subset >> position) & 1 == 1);
                let is_longer = subset.count_ones() as usize > found.len();
                prop_assert!(!is_longer || !chosen.is_sorted_by_key(|item| item.1));
            }
        }
    }
}
