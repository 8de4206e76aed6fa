//! Sorts the exits and log lines of nodes into symptoms. Each symptom of a node is one incident and one anomaly.
//!
//! A crash is named after the last line of its own process, if that came shortly before and has a panic, and else after its
//! status. Lines with another name are symptoms of their own, so that a known
//! panic hides no other one.

use history::{Caveat, FaultPhase, Nanos, NodeId, RunEvent};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{anomaly, first_acknowledged, show};
use crate::Anomaly;
use crate::grouping::Keyed;
use crate::incident::{Incident, Standing};
use crate::symptom::{LOG_SAYS, LOGGED, Symptom, quoted_line};
use crate::text::{count, duration, joined};

/// How many exits of a symptom are listed.
const MOST_EXITS: usize = 3;
/// How many lines of a symptom are quoted.
const MOST_LINES: usize = 10;

/// A process that has lived for so long after a line has survived it, and its crash is another symptom.
const SURVIVED: Nanos = Nanos::from_millis(5000);

/// An anomaly, and the same as data.
pub(super) type Failure = (Anomaly, Incident);

/// A node, and the number of its starts until a time.
type Process<'a> = (&'a NodeId, usize);

/// The symptoms of all nodes, by their check.
#[derive(Default)]
pub(super) struct Failures<'a> {
    pub(super) crashes: Vec<Failure>,
    pub(super) lines: Vec<Failure>,
    /// The nodes whose crashes quote a line.
    pub(super) explained: Vec<&'a NodeId>,
    /// The crashes that quote none.
    pub(super) unexplained: Vec<(&'a NodeId, Nanos)>,
}

struct Line<'a> {
    process: Process<'a>,
    time: Nanos,
    /// Whether that is when it was written, and not when the logs were searched.
    has_time: bool,
    /// Whether it says that a child process has crashed.
    is_of_child: bool,
    text: &'a str,
    /// The text with its place.
    quoted: String,
    /// The symptom of a crash that it explains. Its name is empty without a panic.
    panic: Symptom,
    forbidden: Symptom,
}

/// An unexpected exit after the first acknowledged write.
struct Crash<'a> {
    time: Nanos,
    status: &'a str,
    line: Option<&'a Line<'a>>,
}

impl<'a> Failures<'a> {
    pub(super) fn of(events: &'a [RunEvent], caveats: &[Caveat]) -> Self {
        let starts = Starts::of(events);
        let lines = lines(events, caveats, &starts);
        let mut last_lines: FxHashMap<Process<'_>, &Line<'_>> = FxHashMap::default();
        for line in &lines {
            let last = last_lines.entry(line.process).or_insert(line);
            if line.time >= last.time {
                *last = line;
            }
        }

        let mut found = Self::default();
        let mut crashes: Keyed<(&NodeId, &str), Vec<Crash<'_>>> = Keyed::new();
        let mut causes = FxHashMap::default();
        let first = first_acknowledged(events);
        for event in events {
            let RunEvent::Exited { time, node, status, licensed: false, .. } = event else { continue };
            if first.is_none_or(|first| *time < first) {
                continue;
            }

            let process = starts.process(node, *time);
            let line = last_lines.get(&process).copied().filter(|line| *time <= line.time + SURVIVED);
            match line {
                Some(_) if found.explained.contains(&node) => {}
                Some(_) => found.explained.push(node),
                None => found.unexplained.push((node, *time)),
            }
            causes.insert(process, (*time, line));
            let panic = line.map(|line| &*line.panic.name).filter(|panic| !panic.is_empty());
            crashes.entry((node, panic.unwrap_or(status))).push(Crash { time: *time, status, line });
        }

        let mut of_children: Keyed<(&NodeId, &str), Vec<&Line<'_>>> = Keyed::new();
        let mut forbidden: Keyed<(&NodeId, &str), Vec<&Line<'_>>> = Keyed::new();
        for line in &lines {
            let node = line.process.0;
            let crash = causes.get(&line.process);

            // A launch script exits with its server. And the judge gives the last words of a process the time of its exit.
            let only_explains = crash.is_some_and(|(time, cause)| {
                *time == line.time || line.is_of_child && cause.is_some_and(|cause| cause.text == line.text)
            });
            let is_named =
                !line.panic.name.is_empty() && crashes.numbers.contains_key(&(node, &*line.panic.name));
            match line.is_of_child && first.is_some() {
                _ if only_explains || is_named => {}
                true => of_children.entry((node, &line.panic.name)).push(line),
                false => forbidden.entry((node, &line.forbidden.name)).push(line),
            }
        }

        let crashed = crashes.into_entries().map(|((node, name), all)| crash(node, name, &all, events));
        found.crashes.extend(crashed);
        found.crashes.extend(failed_restarts(events));
        found.crashes.extend(of_children.into_entries().map(|(_, lines)| child_crash(&lines)));
        found.lines.extend(forbidden.into_entries().map(|(_, lines)| forbidden_line(&lines)));
        found
    }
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

fn lines<'a>(events: &'a [RunEvent], caveats: &[Caveat], starts: &Starts<'a>) -> Vec<Line<'a>> {
    let of_children = FxHashSet::from_iter(caveats.iter().filter_map(|caveat| match caveat {
        Caveat::ChildCrash { node, file, line } => Some((node, file, line)),
        _ => None,
    }));
    let searches = events.iter().filter(|event| matches!(event, RunEvent::LogsSearched { .. }));
    let searches = Vec::from_iter(searches.map(RunEvent::time));

    let line = |event: &'a RunEvent| {
        let RunEvent::ForbiddenLog { time, node, file, line, text } = event else { return None };
        Some(Line {
            process: starts.process(node, *time),
            time: *time,
            has_time: !searches.contains(time),
            is_of_child: of_children.contains(&(node, file, line)),
            text,
            quoted: format!("{} ({file}:{line})", quoted_line(text)),
            panic: Symptom::of_panic("crash", text),
            forbidden: Symptom::of_line(text),
        })
    };
    events.iter().filter_map(line).collect()
}

/// `times` has an entry for each occurrence.
fn failure(anomaly: Anomaly, node: &NodeId, symptom: Symptom, times: &[Option<Nanos>]) -> Failure {
    let incident = Incident::new(symptom, Standing::Violation, anomaly.explanation.clone()).on(Some(node));
    let incident = times.iter().flatten().fold(incident, |incident, time| incident.at(*time));
    (anomaly, Incident { count: times.len() as u64, ..incident })
}

fn crash(node: &NodeId, name: &str, crashes: &[Crash<'_>], events: &[RunEvent]) -> Failure {
    let exits = crashes.iter().enumerate().take(MOST_EXITS).map(|(i, Crash { time, status, .. })| {
        let when = show(*time) + &last_action(events, node, *time);
        match i {
            1.. if crashes[i - 1].status == *status => format!("again at {when}"),
            _ => format!("with {status} at {when}"),
        }
    });
    let first = joined(exits, ", and ");
    let more = match crashes.len().saturating_sub(MOST_EXITS) {
        0 => String::new(),
        more => format!(", and {}", count(more, "more time")),
    };

    let mut lines = Vec::from_iter(crashes.iter().filter_map(|crash| crash.line));
    lines.dedup_by_key(|line| line.text);
    let log = match lines.last() {
        Some(line) => format!(". {LOG_SAYS}{}", line.quoted),
        None => format!("; see its logs in nodes/{node}"),
    };

    let crashed = anomaly("crash", format!("Node {node} crashed {first}{more}{log}."));
    let times = Vec::from_iter(crashes.iter().map(|crash| Some(crash.time)));

    let symptom = match crashes[0].line.filter(|line| line.panic.name == name) {
        Some(line) => line.panic.clone(),
        None => Symptom { name: name.to_owned(), ..Symptom::of(&crashed) },
    };
    failure(Anomaly { details: quotes(&lines), ..crashed }, node, symptom, &times)
}

fn failed_restarts(events: &[RunEvent]) -> impl Iterator<Item = Failure> {
    let first = first_acknowledged(events);
    events.iter().filter_map(move |event| {
        let RunEvent::RestartFailed { time, node, detail } = event else { return None };
        first.filter(|first| time >= first)?;

        let text = format!("Node {node} did not come back at {}: {detail}", show(*time));
        Some(failure(
            anomaly("restart-failed", text),
            node,
            Symptom::of_kind("restart-failed"),
            &[Some(*time)],
        ))
    })
}

fn child_crash(lines: &[&Line<'_>]) -> Failure {
    let node = lines[0].process.0;
    let mut text =
        format!("A process of node {node} crashed, and the node went on. {LOG_SAYS}{}.", lines[0].quoted);
    if lines.len() > 1 {
        text += &format!(" It has at least {} like this.", count(lines.len() - 1, "more line"));
    }
    failure(anomaly("crash", text), node, lines[0].panic.clone(), &times(lines))
}

fn forbidden_line(lines: &[&Line<'_>]) -> Failure {
    let node = lines[0].process.0;
    let logged = anomaly("forbidden-log", format!("Node {node} {LOGGED}{}", lines[0].quoted));
    failure(Anomaly { details: quotes(lines), ..logged }, node, lines[0].forbidden.clone(), &times(lines))
}

fn times(lines: &[&Line<'_>]) -> Vec<Option<Nanos>> {
    lines.iter().map(|line| line.has_time.then_some(line.time)).collect()
}

/// None for a single line, which the explanation has.
fn quotes(lines: &[&Line<'_>]) -> Vec<String> {
    let shown = if lines.len() > 1 { MOST_LINES } else { 0 };
    lines.iter().take(shown).map(|line| line.quoted.clone()).collect()
}

/// What was last done to a node before a time, in parentheses after a space. It is empty if nothing was.
fn last_action(events: &[RunEvent], node: &NodeId, time: Nanos) -> String {
    let action = |event: &RunEvent| match event {
        RunEvent::Started { node: started, generation: 1.., .. } if started == node => {
            Some("its restart".to_owned())
        }
        RunEvent::Fault { kind, phase, nodes, .. } if nodes.contains(node) => match phase {
            FaultPhase::Injected if kind == "term" => Some("the stop signal of `term`".to_owned()),
            FaultPhase::Injected => Some(format!("`{kind}` began")),
            FaultPhase::Acted => Some(format!("a step of `{kind}`")),
            FaultPhase::Healed => Some(format!("`{kind}` was healed")),
            _ => None,
        },
        _ => None,
    };

    let mut earlier = events.iter().rev().filter(|event| event.time() <= time);
    let last = earlier.find_map(|event| Some((action(event)?, time - event.time())));
    last.map(|(action, delay)| format!(" ({} after {action})", duration(delay))).unwrap_or_default()
}
