//! The exits, failed restarts and log lines of nodes.
//!
//! A crash is named by the last words of its process, or else by its status. Lines with another name are symptoms of their own,
//! so that a known panic hides no other one.

use checker::symptom::{LOG_SAYS, Symptom, name_of_entry, quoted_line};
use history::{Caveat, LineSort, Nanos, NodeId, Occasion, RunEntry, RunEvent};
use internal::exit_status;
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Proof, tracing};
use crate::incident::Standing;
use crate::run_health::{CRASH, FORBIDDEN_LOG, first_acknowledged, show};
use crate::{Evidence, Fact, Seen, Sign, Span, Timeline, excuses};

/// A launch script exits within this time after it has reported the death of its server.
const SCRIPT_TIME: Nanos = Nanos::from_millis(5000);

/// A node, and the number of its starts until a time.
type Process<'a> = (&'a NodeId, usize);

struct Line<'a> {
    process: Process<'a>,
    time: Nanos,
    text: &'a str,
    /// The failure that it is by itself.
    seen: Seen,
}

/// What a process wrote as it died, or before its restart failed.
struct Words<'a> {
    text: &'a str,
    /// The same with its place.
    quoted: String,
}

type LastWords<'a> = FxHashMap<(&'a NodeId, Nanos), Words<'a>>;

/// The exit of a process that is a violation.
struct Crash<'a> {
    words: Option<&'a str>,
    /// The line in which a launch script has reported the death of its server, before it passed the signal on.
    report: Option<&'a str>,
}

pub(crate) fn all(evidence: &Evidence<'_>, timeline: &Timeline) -> Vec<Seen> {
    let events = evidence.events;
    let starts = Starts::of(events);
    let lines = lines(evidence, &starts);
    let late_panics = late_panics(evidence.entries, &lines, &starts);
    let last_words = last_words(evidence.caveats);

    let mut all = Vec::new();
    let mut crashes = FxHashMap::default();
    let mut names = FxHashSet::default();
    for event in events {
        let RunEvent::Exited { time, node, status, licensed, .. } = event else { continue };
        let panic = late_panics.get(&(node, *time));
        if *licensed && panic.is_none() {
            continue;
        }
        let words = panic.or(last_words.get(&(node, *time)));

        let seen = crash(node, *time, status, words);
        if excuses::standing(&seen, timeline) == Standing::Violation {
            let words = words.map(|words| words.text);
            let process = starts.process(node, *time);
            crashes
                .insert(process, Crash { words, report: report_of_script(process, *time, status, &lines) });

            // An exit that may become a doubt must not take the lines of other processes with it.
            if !tracing::is_unconfirmed(&seen, evidence) {
                names.insert((node, seen.symptom.name.clone()));
            }
        }
        all.push(seen);
    }

    let began = first_acknowledged(events);
    let has_panicked = |seen: &Seen| {
        seen.node
            .as_ref()
            .zip(seen.span)
            .is_some_and(|(node, span)| late_panics.contains_key(&(node, span.to)))
    };
    all.extend(
        evidence
            .entries
            .iter()
            .filter_map(|entry| expected_exit(entry, began))
            .filter(|seen| !has_panicked(seen)),
    );
    all.extend((0..events.len()).filter_map(|at| failed_restart(&events[..=at], &last_words)));

    let unlisted =
        Vec::from_iter(evidence.caveats.iter().filter_map(|caveat| unlisted_lines(caveat, &lines)));
    for line in lines {
        let is_named = names.contains(&(line.process.0, line.seen.symptom.name.clone()));
        if !is_named && !crashes.get(&line.process).is_some_and(|crash| crash.has(&line)) {
            all.push(line.seen);
        }
    }
    all.extend(unlisted);
    all
}

fn last_words(caveats: &[Caveat]) -> LastWords<'_> {
    let mut all = LastWords::default();
    for caveat in caveats {
        if let Caveat::LastWords { time, node, file, line, text } = caveat {
            all.insert(
                (node, *time),
                Words { text, quoted: format!("{} ({file}:{line})", quoted_line(text)) },
            );
        }
    }
    all
}

/// The panics with which processes have ended after a lost connection. The run has restarted them without knowing their logs.
fn late_panics<'a>(entries: &'a [RunEntry], lines: &[Line<'a>], starts: &Starts<'a>) -> LastWords<'a> {
    let late = entries.iter().filter(|entry| entry.failed_at == Some(Occasion::LostConnection));
    let panics = late.filter_map(|entry| {
        let RunEvent::Exited { time, node, .. } = &entry.event else { return None };
        let process = starts.process(node, *time);

        let own = lines.iter().filter(|line| line.seen.sign == Sign::Panic && line.process == process);
        let last = own.max_by_key(|line| line.time).filter(|line| *time <= line.time + SCRIPT_TIME)?;
        let Proof::Line(quoted) = &last.seen.proof else { return None };
        Some(((node, *time), Words { text: last.text, quoted: quoted.clone() }))
    });
    panics.collect()
}

/// Only the last dead child can be the server. An earlier one is a failure of its own.
fn report_of_script<'a>(
    process: Process<'_>,
    time: Nanos,
    status: &str,
    lines: &[Line<'a>],
) -> Option<&'a str> {
    exit_status::code(status).and_then(exit_status::signal_behind)?;

    let of_children = lines
        .iter()
        .filter(|line| matches!(line.seen.sign, Sign::ChildCrash | Sign::ChildAbort | Sign::ChildTimeout));
    let last = of_children.filter(|line| line.process == process).max_by_key(|line| line.time)?;
    (time <= last.time + SCRIPT_TIME).then_some(last.text)
}

impl Crash<'_> {
    /// Whether a line of its process is part of it.
    fn has(&self, line: &Line<'_>) -> bool {
        let is_in_words = |words: &str| line.text.lines().all(|part| words.lines().any(|own| own == part));
        self.words.is_some_and(is_in_words) || self.report == Some(line.text)
    }
}

fn crash(node: &NodeId, time: Nanos, status: &str, words: Option<&Words<'_>>) -> Seen {
    let symptom = Symptom { name: name_of(status, words), ..Symptom::of_kind(CRASH) };
    let line = words.map(|words| words.quoted.clone());

    let said = line.as_ref().map(|line| format!(" {LOG_SAYS}{line}.")).unwrap_or_default();
    let seen = Seen::new(Sign::Exit, CRASH, symptom, format!("Node {node} ended with {status}.{said}"));
    Seen { proof: Proof::Exit { status: status.to_owned(), line }, ..seen }.on(node).during(Span::at(time))
}

fn name_of(status: &str, words: Option<&Words<'_>>) -> String {
    words.map_or_else(|| status.to_owned(), |words| name_of_entry(words.text))
}

/// An exit after which the run has gone on, although the node had failed by itself.
fn expected_exit(entry: &RunEntry, began: Option<Nanos>) -> Option<Seen> {
    let RunEvent::Exited { time, node, status, .. } = &entry.event else { return None };
    let fact = match entry.failed_at {
        _ if entry.excused_by.is_some() || entry.is_restarted => Fact::RestartPolicy,
        Some(Occasion::LostConnection) => Fact::LostConnection,
        Some(Occasion::StopSignal) => Fact::StopSignal,
        Some(Occasion::LongOutage) => Fact::LongOutage,
        Some(_) if began.is_none_or(|began| *time < began) => Fact::RestartPolicy,
        Some(_) => Fact::ToleratedFault,
        None => return None,
    };

    let symptom = Symptom { name: status.clone(), ..Symptom::of_kind("exit") };
    Some(Seen { symptom, ..crash(node, *time, status, None) }.with([fact]))
}

/// That of the last of these events. It has the name of the exit that has ended the restart, if one has.
fn failed_restart(events: &[RunEvent], last_words: &LastWords<'_>) -> Option<Seen> {
    let RunEvent::RestartFailed { time, node, detail } = events.last()? else { return None };
    let text = format!("Node {node} did not come back at {}: {detail}", show(*time));

    let is_of_process = |event: &&RunEvent| matches!(event, RunEvent::Started { node: of, .. } | RunEvent::Exited { node: of, .. } if of == node);
    let name = match events.iter().rfind(is_of_process) {
        Some(RunEvent::Exited { time, status, .. }) => name_of(status, last_words.get(&(node, *time))),
        _ => name_of("", last_words.get(&(node, *time))),
    };

    let seen =
        Seen::new(Sign::FailedRestart, CRASH, Symptom { name, ..Symptom::of_kind("restart-failed") }, text);
    Some(seen.on(node).during(Span::at(*time)))
}

/// They may have begun with the first listed line of their node, so no later fact excuses them.
fn unlisted_lines(caveat: &Caveat, lines: &[Line<'_>]) -> Option<Seen> {
    let Caveat::UnlistedLines { node, file } = caveat else { return None };
    let text = format!("Node {node} logged more different failures than a run lists; see {file}.");
    let first = lines.iter().filter(|line| line.process.0 == node).map(|line| line.time).min();
    Some(Seen {
        span: first.map(Span::at),
        ..Seen::new(Sign::ForbiddenLine, FORBIDDEN_LOG, Symptom::unlisted(), text)
    })
}

/// The times at which each node was started.
struct Starts<'a>(FxHashMap<&'a NodeId, Vec<Nanos>>);

impl<'a> Starts<'a> {
    fn of(events: &'a [RunEvent]) -> Self {
        let mut starts: FxHashMap<_, Vec<_>> = FxHashMap::default();
        for event in events {
            if let RunEvent::Started { node, time, .. } = event {
                starts.entry(node).or_default().push(*time);
            }
        }
        Self(starts)
    }

    /// The first process can write before its start is recorded.
    fn process(&self, node: &'a NodeId, time: Nanos) -> Process<'a> {
        let started = self.0.get(node).map_or(0, |starts| starts.partition_point(|start| *start < time));
        (node, started.max(1))
    }
}

fn lines<'a>(evidence: &Evidence<'a>, starts: &Starts<'a>) -> Vec<Line<'a>> {
    let Evidence { events, caveats, .. } = *evidence;
    let of_children = FxHashSet::from_iter(caveats.iter().filter_map(|caveat| match caveat {
        Caveat::ChildCrash { node, file, line } => Some((node, file, line)),
        _ => None,
    }));

    // A line has the time of the search if it is not known when it was written.
    let searches = events.iter().filter(|event| matches!(event, RunEvent::LogsSearched { .. }));
    let searches = Vec::from_iter(searches.map(RunEvent::time));
    let line = |sign, node: &'a NodeId, time: Nanos, text: &'a str, place: String| {
        let seen = logged(sign, node, text, &place);
        let span = (!searches.contains(&time)).then_some(Span::at(time));
        Line { process: starts.process(node, time), time, text, seen: Seen { span, ..seen } }
    };

    let mut all = Vec::new();
    for event in events {
        let RunEvent::ForbiddenLog { time, node, file, line: number, text } = event else { continue };
        let is_of_child = of_children.contains(&(node, file, number));
        let sign = if is_of_child { Sign::ChildCrash } else { Sign::ForbiddenLine };
        all.push(line(sign, node, *time, text, format!("{file}:{number}")));
    }

    for caveat in caveats {
        let Caveat::Logged { node, file, sort, text, lines } = caveat else { continue };
        let sign = match sort {
            LineSort::Panic => Sign::Panic,
            LineSort::Abort => Sign::ChildAbort,
            LineSort::AbortAfterTimeout => Sign::ChildTimeout,
            _ => Sign::ForbiddenLine,
        };
        for (time, number) in lines {
            let mut line = line(sign, node, *time, text, format!("{file}:{number}"));
            line.seen.facts.extend((*sort == LineSort::DuringFault).then_some(Fact::ToleratedFault));
            line.seen.facts.extend((*sort == LineSort::Allowed).then_some(Fact::AllowedLine));
            all.push(line);
        }
    }

    for line in all.iter_mut().filter(|line| line.seen.sign == Sign::ChildAbort) {
        line.confirm(caveats);
    }
    all
}

impl Line<'_> {
    /// An abort after a sign of a bug is the child's own.
    fn confirm(&mut self, caveats: &[Caveat]) {
        let cause = caveats.iter().find_map(|caveat| match caveat {
            Caveat::Confirmation { time, node, file, line, text }
                if *time == self.time && node == self.process.0 =>
            {
                Some(format!("{} ({file}:{line})", quoted_line(text)))
            }
            _ => None,
        });
        if let (Some(cause), Proof::Line(quoted)) = (cause, &mut self.seen.proof) {
            *quoted = format!("{cause}, and then: {quoted}");
            self.seen.sign = Sign::ChildCrash;
        }
    }
}

fn logged(sign: Sign, node: &NodeId, text: &str, place: &str) -> Seen {
    let quoted = format!("{} ({place})", quoted_line(text));
    let explanation = format!("Node {node} logged: {quoted}.");

    let seen = match sign {
        Sign::Panic => {
            let explanation = format!(
                "Node {node} logged a panic: {quoted}. If it is harmless, name it in `allowed_log`; `forbidden_log` makes it a violation."
            );
            Seen::new(sign, FORBIDDEN_LOG, Symptom::of_entry("panic", text), explanation)
        }
        Sign::ChildCrash | Sign::ChildAbort | Sign::ChildTimeout => {
            Seen::new(sign, CRASH, Symptom::of_entry(CRASH, text), explanation)
        }
        _ => Seen::new(sign, FORBIDDEN_LOG, Symptom::of_line(text), explanation),
    };
    Seen { proof: Proof::Line(quoted), ..seen }.on(node)
}
