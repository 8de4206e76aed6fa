//! The exits, failed restarts and log lines of nodes.
//!
//! A crash is named after the last line of its own process, if that came shortly before and has a panic, and else after its
//! status. Lines with another name are symptoms of their own, so that a known panic hides no other one.

use checker::symptom::{Symptom, quoted_line};
use history::{Caveat, LineSort, Nanos, NodeId, Occasion, RunEntry, RunEvent};
use rustc_hash::{FxHashMap, FxHashSet};

use super::Proof;
use crate::incident::Standing;
use crate::run_health::{CRASH, FORBIDDEN_LOG, first_acknowledged, show};
use crate::{Evidence, Fact, Seen, Sign, Span, Timeline, excuses};

/// A process that has lived for so long after a line has survived it, and its crash is another symptom.
const SURVIVED: Nanos = Nanos::from_millis(5000);

/// A node, and the number of its starts until a time.
type Process<'a> = (&'a NodeId, usize);

struct Line<'a> {
    process: Process<'a>,
    time: Nanos,
    text: &'a str,
    /// The symptom of a crash that it explains. Its name is empty without a panic.
    panic: Symptom,
    /// The failure that it is by itself.
    seen: Seen,
}

/// The exit of a process that is a violation.
struct Crash<'a> {
    time: Nanos,
    line: Option<&'a Line<'a>>,
}

pub(crate) fn all(evidence: &Evidence<'_>, timeline: &Timeline) -> Vec<Seen> {
    let events = evidence.events;
    let starts = Starts::of(events);
    let lines = lines(evidence, &starts);
    let counts = |seen: &Seen| excuses::standing(seen, timeline) == Standing::Violation;

    let mut last_lines: FxHashMap<Process<'_>, &Line<'_>> = FxHashMap::default();
    for line in lines.iter().filter(|line| counts(&line.seen)) {
        let last = last_lines.entry(line.process).or_insert(line);
        if line.time >= last.time {
            *last = line;
        }
    }

    let mut all = Vec::new();
    let mut crashes = FxHashMap::default();
    let mut names = FxHashSet::default();
    for event in events {
        let RunEvent::Exited { time, node, status, licensed: false, .. } = event else { continue };
        let process = starts.process(node, *time);
        let line = last_lines.get(&process).copied().filter(|line| *time <= line.time + SURVIVED);

        let seen = crash(node, *time, status, line);
        if counts(&seen) {
            crashes.insert(process, Crash { time: *time, line });
            names.insert((node, seen.symptom.name.clone()));
        }
        all.push(seen);
    }

    let began = first_acknowledged(events);
    all.extend(evidence.entries.iter().filter_map(|entry| expected_exit(entry, began)));
    all.extend(events.iter().filter_map(failed_restart));

    for line in &lines {
        let is_named = names.contains(&(line.process.0, line.panic.name.clone()));
        if !is_named && !crashes.get(&line.process).is_some_and(|crash| crash.has(line)) {
            all.push(line.seen.clone());
        }
    }
    all.extend(evidence.caveats.iter().filter_map(unlisted_lines));
    all
}

/// The exits that a forbidden line of their process explains.
pub(crate) fn explained_exits(events: &[RunEvent]) -> Vec<(&NodeId, Nanos)> {
    let starts = Starts::of(events);
    let mut last_lines = FxHashMap::default();
    for event in events {
        if let RunEvent::ForbiddenLog { time, node, .. } = event {
            let last = last_lines.entry(starts.process(node, *time)).or_insert(*time);
            *last = (*last).max(*time);
        }
    }

    let explained = events.iter().filter_map(|event| {
        let RunEvent::Exited { time, node, .. } = event else { return None };
        (*time <= *last_lines.get(&starts.process(node, *time))? + SURVIVED).then_some((node, *time))
    });
    explained.collect()
}

impl Crash<'_> {
    /// Whether a line of its process is part of it. The last words of a process have the time of its exit, and a launch script
    /// exits with its server.
    fn has(&self, line: &Line<'_>) -> bool {
        match line.seen.sign {
            _ if self.time == line.time => true,
            Sign::ChildCrash | Sign::ChildAbort => self.line.is_some_and(|cause| cause.text == line.text),
            _ => false,
        }
    }
}

fn crash(node: &NodeId, time: Nanos, status: &str, line: Option<&Line<'_>>) -> Seen {
    let panic = line.map(|line| line.panic.clone()).filter(|panic| !panic.name.is_empty());
    let symptom = panic.unwrap_or_else(|| Symptom { name: status.to_owned(), ..Symptom::of_kind(CRASH) });

    let line = line.and_then(|line| match &line.seen.proof {
        Proof::Line(quoted) => Some(quoted.clone()),
        _ => None,
    });
    let seen = Seen::new(Sign::Exit, CRASH, symptom, format!("Node {node} ended with {status}."));
    Seen { proof: Proof::Exit { status: status.to_owned(), line }, ..seen }.on(node).during(Span::at(time))
}

/// An exit after which the run has gone on, although the node had failed by itself.
fn expected_exit(entry: &RunEntry, began: Option<Nanos>) -> Option<Seen> {
    let RunEvent::Exited { time, node, status, .. } = &entry.event else { return None };
    let fact = match entry.failed_at {
        _ if entry.excused_by.is_some() || entry.is_restarted => Fact::RestartPolicy,
        Some(Occasion::StopSignal) => Fact::StopSignal,
        Some(Occasion::LongOutage) => Fact::LongOutage,
        Some(_) if began.is_none_or(|began| *time < began) => Fact::RestartPolicy,
        Some(_) => Fact::ToleratedFault,
        None => return None,
    };

    let symptom = Symptom { name: status.clone(), ..Symptom::of_kind("exit") };
    Some(Seen { symptom, ..crash(node, *time, status, None) }.with([fact]))
}

fn failed_restart(event: &RunEvent) -> Option<Seen> {
    let RunEvent::RestartFailed { time, node, detail } = event else { return None };
    let text = format!("Node {node} did not come back at {}: {detail}", show(*time));

    let seen = Seen::new(Sign::FailedRestart, CRASH, Symptom::of_kind("restart-failed"), text);
    Some(seen.on(node).during(Span::at(*time)))
}

fn unlisted_lines(caveat: &Caveat) -> Option<Seen> {
    let Caveat::UnlistedLines { node, file } = caveat else { return None };
    let text = format!("Node {node} logged more different failures than a run lists; see {file}.");
    Some(Seen::new(Sign::ForbiddenLine, FORBIDDEN_LOG, Symptom::unlisted(), text))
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
        let panic = Symptom::of_panic(CRASH, text);
        Line { process: starts.process(node, time), time, text, panic, seen: Seen { span, ..seen } }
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
            _ => Sign::ForbiddenLine,
        };
        for (time, number) in lines {
            let mut line = line(sign, node, *time, text, format!("{file}:{number}"));
            line.seen.facts.extend((*sort == LineSort::DuringFault).then_some(Fact::ToleratedFault));
            all.push(line);
        }
    }
    all
}

fn logged(sign: Sign, node: &NodeId, text: &str, place: &str) -> Seen {
    let quoted = format!("{} ({place})", quoted_line(text));
    let explanation = format!("Node {node} logged: {quoted}.");

    let seen = match sign {
        Sign::Panic => {
            let explanation = format!(
                "Node {node} logged a panic: {quoted}. If it is harmless, name it in `allowed_log`; `forbidden_log` makes it a violation."
            );
            Seen::new(sign, FORBIDDEN_LOG, Symptom::of_panic("panic", text), explanation)
        }
        Sign::ChildCrash | Sign::ChildAbort => {
            Seen::new(sign, CRASH, Symptom::of_panic(CRASH, text), explanation)
        }
        _ => Seen::new(sign, FORBIDDEN_LOG, Symptom::of_line(text), explanation),
    };
    Seen { proof: Proof::Line(quoted), ..seen }.on(node)
}
