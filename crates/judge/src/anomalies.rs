//! Makes the anomalies of a verdict from the failures that are violations.

use std::borrow::Borrow;

use checker::grouping::Keyed;
use checker::symptom::{LOG_SAYS, LOGGED, Symptom};
use checker::text::{count, duration, joined};
use checker::{Anomaly, Finding};
use history::{FaultPhase, Nanos, NodeId, RunEvent};

use crate::run_health::{CRASH, FORBIDDEN_LOG, anomaly, show};
use crate::seen::{Judged, Proof};
use crate::{Seen, Sign};

/// How many exits of a symptom are listed.
const MOST_EXITS: usize = 3;
/// How many lines of a symptom are quoted.
const MOST_LINES: usize = 10;

/// An anomaly, and the positions of the failures that it shows.
pub(crate) struct Shown {
    pub(crate) anomaly: Anomaly,
    pub(crate) failures: Vec<usize>,
}

impl Borrow<Anomaly> for Shown {
    fn borrow(&self) -> &Anomaly {
        &self.anomaly
    }
}

/// What failures have in common if one anomaly shows them all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Group<'a> {
    Alone(usize),
    Kind(&'a str),
    Exits(Option<&'a NodeId>, &'a Symptom),
    Lines(Option<&'a NodeId>, &'a Symptom),
}

/// In the order of the failures. `findings` have the anomalies of [`Proof::OfCheck`].
pub(crate) fn of(judged: &[Judged], findings: &[Finding], events: &[RunEvent]) -> Vec<Shown> {
    let mut groups: Keyed<Group<'_>, Vec<usize>> = Keyed::new();
    for (position, Judged { seen, .. }) in judged.iter().enumerate().filter(|(_, one)| one.is_violation()) {
        let group = match seen.proof {
            Proof::Explanation | Proof::Anomaly(_) => Group::Alone(position),
            Proof::OfCheck => Group::Kind(&seen.symptom.kind),
            Proof::Exit { .. } => Group::Exits(seen.node.as_ref(), &seen.symptom),
            Proof::Line(_) => Group::Lines(seen.node.as_ref(), &seen.symptom),
        };
        groups.entry(group).push(position);
    }

    let shown = groups.into_entries().map(|(_, failures)| {
        let all = Vec::from_iter(failures.iter().map(|position| &judged[*position].seen));
        Shown { anomaly: of_group(&all, findings, events), failures }
    });
    shown.collect()
}

fn of_group(all: &[&Seen], findings: &[Finding], events: &[RunEvent]) -> Anomaly {
    let Seen { symptom, explanation, proof, node, sign, .. } = all[0];
    let stated = || Anomaly { title: symptom.title.clone(), ..anomaly(&symptom.kind, explanation.clone()) };

    match (proof, node) {
        (Proof::Anomaly(own), _) => (**own).clone(),
        (Proof::OfCheck, _) => {
            let mut found = findings.iter().flat_map(|finding| &finding.anomalies);
            found.find(|anomaly| anomaly.kind == symptom.kind).cloned().unwrap_or_else(stated)
        }
        (Proof::Exit { .. }, Some(node)) => crash(node, all, events),
        (Proof::Line(first), Some(node)) if *sign == Sign::ForbiddenLine => {
            Anomaly { details: quotes(all), ..anomaly(FORBIDDEN_LOG, format!("Node {node} {LOGGED}{first}")) }
        }
        (Proof::Line(first), Some(node)) => child_crash(node, first, all.len()),
        _ => stated(),
    }
}

fn crash(node: &NodeId, all: &[&Seen], events: &[RunEvent]) -> Anomaly {
    let exits = Vec::from_iter(all.iter().filter_map(|seen| match &seen.proof {
        Proof::Exit { status, .. } => Some((seen.span?.to, status)),
        _ => None,
    }));
    let listed = exits.iter().enumerate().take(MOST_EXITS).map(|(i, (time, status))| {
        let when = show(*time) + &last_action(events, node, *time);
        match i {
            1.. if exits[i - 1].1 == *status => format!("again at {when}"),
            _ => format!("with {status} at {when}"),
        }
    });
    let first = joined(listed, ", and ");
    let more = match exits.len().saturating_sub(MOST_EXITS) {
        0 => String::new(),
        more => format!(", and {}", count(more, "more time")),
    };

    let log = match all.iter().rev().find_map(|seen| line(seen)) {
        Some(line) => format!(". {LOG_SAYS}{line}"),
        None => format!("; see its logs in nodes/{node}"),
    };
    Anomaly { details: quotes(all), ..anomaly(CRASH, format!("Node {node} crashed {first}{more}{log}.")) }
}

fn child_crash(node: &NodeId, first: &str, lines: usize) -> Anomaly {
    let mut text = format!("A process of node {node} crashed, and the node went on. {LOG_SAYS}{first}.");
    if lines > 1 {
        text += &format!(" It has at least {} like this.", count(lines - 1, "more line"));
    }
    anomaly(CRASH, text)
}

fn line(seen: &Seen) -> Option<&String> {
    match &seen.proof {
        Proof::Exit { line, .. } => line.as_ref(),
        Proof::Line(line) => Some(line),
        _ => None,
    }
}

/// None for a single line, which the explanation has.
fn quotes(all: &[&Seen]) -> Vec<String> {
    let lines = Vec::from_iter(all.iter().filter_map(|seen| line(seen)).take(MOST_LINES).cloned());
    if lines.len() > 1 { lines } else { Vec::new() }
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
