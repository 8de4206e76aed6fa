//! Determines the order of events in a file, from its lines and its timestamps.
//!
//! A program that records an invocation before it sends the request, and a completion after it has received the response, writes
//! the lines in the order of the events. Its timestamps are less reliable: the clock may be coarse, and may be read before the
//! lock of the file is acquired, so timestamps can be equal or go back slightly. Therefore the **lines** determine the order, and
//! each event gets a time that is later than that of the previous line.
//!
//! In four cases the lines do not have the order of the events. [`Timeline::found`] detects them by the timestamps:
//! * Several logs may have been concatenated: time goes back at a line after which only other processes occur.
//! * Operations were written when they completed: invocation and completion are always adjacent, but the operations overlap.
//! * Several logs with the same process numbers were concatenated: time goes back, and processes from before occur again.
//! * The newest lines are first, as log viewers export them: time never rises ([`Timeline::is_newest_first`]).
//!
//! In the first two cases the **timestamps** determine the order, and equal ones are concurrent. The third case is an error. If an
//! operation begins before a step back and ends after it, the file is a single log whose clock was set back.
//!
//! The timestamps of shakedown's own runs are exact and remain unchanged, because completions may be written later than they
//! occurred. The resulting order is never stricter than the one that the recording program observed.

use rustc_hash::FxHashMap;

use crate::{Event, EventKind, Header, Nanos, Process, stamp};

pub(crate) mod unit;

use unit::Span;
pub use unit::Unit;

/// The number of recent lines that are compared. If the clock is read before the lock of the file is acquired, time goes back
/// only by fewer lines.
const RECENT_LINES: usize = 16;
/// Such a step is shorter than this fraction (1 / n) of the log.
const SHORT_STEP_SHARE: u64 = 10;
/// No wait for a lock is longer. Near the beginning of a log, a shorter step can be a large part of it.
const LOCK_NANOS: u64 = 1_000_000;

/// What determines the order of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The lines of the file.
    Lines,
    /// The timestamps. Events with equal timestamps are concurrent.
    Times,
}

/// The relation between lines and timestamps of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// The lines have the order of the events.
    Lines,
    /// Several logs were concatenated, or the clock of a single log was set back.
    Joined {
        /// The first line of the second log.
        line: u64,
        /// Whether the timestamps of all logs start near zero, so that the logs may have different clocks.
        is_near_zero: bool,
    },
    /// Operations were written when they completed.
    Whole {
        /// The line of the first invocation that is earlier than the previous line.
        line: u64,
    },
    /// Several logs with the same process numbers were concatenated.
    Restarted {
        /// The line at which the time of a process goes back.
        line: u64,
    },
}

/// What an event is ordered by.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Moment {
    pub(crate) time: Nanos,
    pub(crate) kind: EventKind,
    pub(crate) process: Process,
    /// The line of the file, from 1.
    pub(crate) line: u64,
}

impl Moment {
    pub(crate) fn of(event: &Event, line: u64) -> Self {
        Self { time: event.time, kind: event.kind, process: event.process, line }
    }

    fn is_invocation(&self) -> bool {
        self.kind == EventKind::Invoke
    }
}

/// Assigns times to the events of a file, one by one, so that they have the right order.
#[derive(Debug)]
pub struct Timeline {
    rule: Rule,
    detector: Detector,
    /// Whether the clock of the file is monotonic according to its header. A completion before its invocation is then an error.
    is_monotonic: bool,
}

/// The name of a monotonic clock in headers.
const MONOTONIC: &str = "CLOCK_MONOTONIC";

#[derive(Debug)]
enum Rule {
    /// Timestamps remain unchanged.
    Recorded,
    /// Ordered by lines. It has the time of the previous line.
    Lines(Option<u64>),
    /// Ordered by timestamps. It has the latest time of each process, whose events keep their order.
    Times(FxHashMap<Process, u64>),
}

impl Timeline {
    /// For a file whose order is known, or is assumed until [`Self::found`] is called.
    pub fn new(order: Order) -> Self {
        Self::of_header(None, order)
    }

    /// For a file in shakedown's format. The timestamps of a run remain unchanged; all others are ordered.
    pub fn of_header(header: Option<&Header>, order: Order) -> Self {
        let rule = match order {
            _ if header.is_some_and(Header::is_run) => Rule::Recorded,
            Order::Lines => Rule::Lines(None),
            Order::Times => Rule::Times(FxHashMap::default()),
        };
        let is_monotonic = header.is_some_and(|header| header.clock == MONOTONIC);
        Self { rule, detector: Detector::default(), is_monotonic }
    }

    /// Assigns a time to the event on `line`. A completion that violates the monotonic clock of the header is not changed.
    pub fn place(&mut self, event: &mut Event, line: u64) {
        event.time = self.time_of(Moment::of(event, line));
    }

    /// The time that [`Self::place`] assigns.
    pub(crate) fn time_of(&mut self, event: Moment) -> Nanos {
        let own = stamp::among(event.time.0, self.detector.span.previous);
        if self.is_monotonic && !event.is_invocation() && self.detector.goes_back(event) {
            return event.time;
        }
        let assigned = match &mut self.rule {
            Rule::Recorded => return event.time,
            Rule::Lines(last) => *last.insert(last.map_or(own, |last| own.max(last.saturating_add(1)))),
            Rule::Times(last) => {
                *last.entry(event.process).and_modify(|last| *last = own.max(*last)).or_insert(own)
            }
        };
        self.detector.observe(Moment { time: Nanos(own), ..event });
        Nanos(assigned)
    }

    /// The relation between the lines and timestamps of the events so far. For histories of a run it is always [`Found::Lines`].
    pub fn found(&self) -> Found {
        self.detector.found()
    }

    /// Whether the newest lines are first: the times fall, and never rise.
    pub fn is_newest_first(&self) -> bool {
        self.detector.span.has_fallen && !self.detector.span.has_risen
    }

    /// Whether further events can still show that the newest lines are first.
    pub(crate) fn may_be_newest_first(&self) -> bool {
        !matches!(self.rule, Rule::Recorded) && !self.detector.span.has_risen
    }

    /// Whether time goes back further than a wait for the lock of the file explains.
    pub(crate) fn has_long_step(&self) -> bool {
        self.detector.is_significant(self.detector.longest_step)
    }

    /// The number of operations whose order is known only from the lines, because the timestamps are equal or go back.
    pub fn ties(&self) -> u64 {
        self.detector.ties
    }

    /// The unit of the timestamps, if it is clearly not the nanosecond.
    pub fn unit(&self) -> Option<Unit> {
        self.detector.span.unit()
    }

    /// Whether the timestamps start near zero, like those of a clock that started with the program.
    pub fn starts_near_zero(&self) -> bool {
        self.detector.span.starts_near_zero()
    }
}

/// A part of the file that may be a separate log, because time goes back before it.
#[derive(Debug, Clone, Copy)]
struct Part {
    line: u64,
    /// The number of events before it.
    start: u64,
    /// How far time goes back before it.
    step: u64,
    first: u64,
    latest: u64,
    /// The latest time before `latest`.
    before: Option<u64>,
    /// Whether it has a process of an earlier part. Separate logs with equal process numbers cannot be merged by time.
    shares_process: bool,
}

impl Part {
    fn observe(&mut self, time: u64) {
        if time > self.latest {
            self.before = Some(self.latest);
            self.latest = time;
        } else if time < self.latest {
            self.before = self.before.max(Some(time));
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Latest {
    time: u64,
    /// The number of events before its last one.
    event: u64,
    is_open: bool,
}

/// Detects files whose lines do not have the order of the events.
#[derive(Debug, Default)]
struct Detector {
    span: Span,
    /// The number of invocations that follow the completion of another process according to the lines, but not to the timestamps.
    ties: u64,
    recent: [u64; RECENT_LINES],
    lines: usize,
    parts: Vec<Part>,
    processes: FxHashMap<Process, Latest>,
    /// The first line at which time goes back by a long step, and the longest step.
    step: Option<u64>,
    longest_step: u64,
    /// The first event at which the time of a process restarts, and its line.
    restart: Option<(u64, u64)>,
    ends: Ends,
    /// Whether other lines occur between an invocation and its completion.
    is_nested: bool,
}

impl Detector {
    fn observe(&mut self, event: Moment) {
        let (time, line) = (event.time.0, event.line);
        if self.parts.is_empty() {
            self.start_part(line, time);
        }
        // Time goes back further than a wait for the lock of the file explains.
        let is_long_step = self.is_large_step(time) || self.is_behind_many_lines(time);
        if is_long_step {
            self.step.get_or_insert(line);
            self.longest_step = self.longest_step.max(self.step_to(time));
        }
        let is_open = event.is_invocation();
        let now = Latest { time, event: self.span.events, is_open };
        let before = self.processes.insert(event.process, now);
        if let Some(Latest { time, .. }) = before.filter(|before| before.time > time) {
            self.processes.insert(event.process, Latest { time, ..now });
        }
        match before {
            // An operation that is open across a step back shows that there is only one log.
            Some(latest) if latest.is_open && !is_open => {
                self.is_nested |= latest.event + 1 < self.span.events;
                self.merge_parts_after(latest.event);
            }
            Some(latest) => {
                if self.is_restart(time, latest.time) {
                    self.restart.get_or_insert((self.span.events, line));
                }
                let part = self.parts.last_mut().filter(|part| latest.event < part.start);
                part.into_iter().for_each(|part| part.shares_process = true);
            }
            None if is_long_step => self.start_part(line, time),
            None => {}
        }
        self.add(time);
        self.ties += u64::from(is_open && self.ends.is_reached(time, event.process));
        if !is_open {
            self.ends.add(time, event.process);
        }
        self.span.observe(time);
    }

    /// Whether the event is earlier than a previous event of its process.
    fn goes_back(&self, event: Moment) -> bool {
        self.processes.get(&event.process).is_some_and(|latest| event.time.0 < latest.time)
    }

    /// How far a time is before the latest one of the current part.
    fn step_to(&self, time: u64) -> u64 {
        self.parts.last().map_or(0, |part| part.latest.saturating_sub(time))
    }

    /// Whether a step back is long for the whole log, and not only for its beginning.
    fn is_significant(&self, step: u64) -> bool {
        let first = self.parts.iter().map(|part| part.first).min().unwrap_or(0);
        let latest = self.parts.iter().map(|part| part.latest).max().unwrap_or(0);
        let lock = LOCK_NANOS / self.span.unit().map_or(1, Unit::nanos);
        step > lock || step > (latest - first) / SHORT_STEP_SHARE
    }

    fn found(&self) -> Found {
        if let Some((_, line)) = self.restart {
            return Found::Restarted { line };
        }
        let mut others = self.parts.iter().skip(1).filter(|part| self.is_significant(part.step));
        let shared = others.clone().find(|part| part.shares_process);
        match (self.step, others.next(), shared) {
            (_, Some(second), None) => {
                Found::Joined { line: second.line, is_near_zero: self.all_start_near_zero() }
            }
            (_, _, Some(part)) if self.is_nested => Found::Restarted { line: part.line },
            // The lines of a single process always have the order of its events.
            (Some(line), ..) if !self.is_nested && self.processes.len() > 1 => Found::Whole { line },
            _ => Found::Lines,
        }
    }

    fn start_part(&mut self, line: u64, time: u64) {
        let (start, step) = (self.span.events, self.step_to(time));
        let (first, latest) = (time, time);
        self.parts.push(Part { line, start, step, first, latest, before: None, shares_process: false });
        self.lines = 0;
    }

    /// Whether time goes back by a significant part of the log so far. A single tick of a coarse clock does not count, even in a
    /// short log.
    fn is_large_step(&self, time: u64) -> bool {
        let Some(part) = self.parts.last().filter(|part| time < part.latest) else { return false };
        let is_one_tick = self.span.has_ties() && part.before.is_none_or(|before| time >= before);
        !is_one_tick && part.latest - time > (part.latest - part.first) / SHORT_STEP_SHARE
    }

    fn is_behind_many_lines(&self, time: u64) -> bool {
        self.lines >= RECENT_LINES && self.recent.iter().all(|earlier| *earlier > time)
    }

    /// Whether the time of a process restarts: it is so much earlier than `latest` that a wait for the lock does not explain it.
    fn is_restart(&self, time: u64, latest: u64) -> bool {
        let Some(part) = self.parts.last().filter(|_| time < latest && self.is_large_step(time)) else {
            return false;
        };
        time <= part.first.midpoint(part.latest) || self.is_behind_many_lines(time)
    }

    /// Merges all parts that start after an event, and forgets restarts after it.
    fn merge_parts_after(&mut self, event: u64) {
        while let [.., before, last] = &mut self.parts[..]
            && event < last.start
        {
            before.observe(last.latest);
            self.parts.pop();
        }
        self.restart = self.restart.filter(|(at, _)| *at <= event);
    }

    fn add(&mut self, time: u64) {
        let Some(part) = self.parts.last_mut() else { return };
        part.observe(time);
        self.recent[self.lines % RECENT_LINES] = time;
        self.lines += 1;
    }

    /// Whether all logs start near zero, so that each may have its own clock.
    fn all_start_near_zero(&self) -> bool {
        let latest = self.parts.iter().map(|part| part.latest).max().unwrap_or(0);
        self.span.starts_near_zero() && self.parts.iter().all(|part| part.first <= latest / 2)
    }
}

/// The latest completions, of two different processes.
#[derive(Debug, Default)]
struct Ends([Option<(u64, Process)>; 2]);

impl Ends {
    /// A completion can replace that of its own process, or else the earlier one.
    fn add(&mut self, time: u64, process: Process) {
        let own = self.0.iter().position(|end| end.is_some_and(|(_, owner)| owner == process));
        let at = own.unwrap_or(usize::from(self.0[1] < self.0[0]));
        self.0[at] = self.0[at].max(Some((time, process)));
    }

    /// Whether another process has a completion at `time` or later.
    fn is_reached(&self, time: u64, process: Process) -> bool {
        self.0.iter().flatten().any(|(end, owner)| *owner != process && time <= *end)
    }
}

#[cfg(test)]
mod tests;
