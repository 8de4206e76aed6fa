//! The moments of an anomaly: one for each operation of its proof, with the events and log lines of that time.
//!
//! The contradicted write comes first. Operations that are close in time share a moment.

use history::{Nanos, Operation, Outcome};
use internal::lists::Order;

use super::near::{self, Focus};
use crate::evidence::{Evidence, RADIUS, end, facts, name};
use crate::load::Run;
use crate::logs::{self, NearLine};
use crate::text::{plural, shortened};

/// How many moments of one anomaly are shown.
const MAX_MOMENTS: usize = 6;
/// An operation shares a moment if its start and end are at most this far from the moment's first operation.
const SAME_MOMENT: Nanos = Nanos::from_millis(500);
/// How many log lines are shown for one moment.
const MAX_LOG_LINES: usize = 40;
/// How many further operations a heading names.
const MAX_NAMED: usize = 3;
/// The maximum length of the name of a node or a fault in a heading, in characters.
const NAME_CHARACTERS: usize = 60;

pub(super) struct Moment<'a> {
    /// What follows "Around" in the heading.
    pub(super) title: String,
    pub(super) focus: Focus,
    pub(super) events: Vec<near::Event>,
    pub(super) log: Vec<NearLine<'a>>,
    pub(super) omitted_lines: usize,
    /// The id and the anchor of an earlier anomaly that shows the same log lines.
    pub(super) same_log: Option<(&'a str, String)>,
}

impl<'a> Moment<'a> {
    pub(super) fn new(run: &'a Run, title: String, focus: Focus) -> Self {
        let (log, omitted_lines) = logs::near(&run.logs, [focus.from, focus.to], RADIUS, MAX_LOG_LINES);
        Self { title, events: near::events(run, &focus), focus, log, omitted_lines, same_log: None }
    }

    pub(super) fn has_levels(&self) -> bool {
        self.log.iter().any(|(_, line)| !line.level.is_empty())
    }

    /// Whether a line was written while the operation ran. Most logs round their times down to milliseconds.
    pub(super) fn contains(&self, line: &logs::reader::Line) -> bool {
        logs::distance(line.time, self.focus.from - Nanos::from_millis(1), self.focus.to) == Nanos(0)
    }
}

/// The title and the time of each moment. Empty if the time of the anomaly is unknown.
pub(super) fn of(run: &Run, evidence: &Evidence<'_>) -> Vec<(String, Focus)> {
    let Some(last) = evidence.main_operations().map(end).max() else { return of_incident(run, evidence) };

    let groups = groups(evidence).into_iter().take(MAX_MOMENTS);
    groups.map(|group| (title(&group), Focus::on(group[0], last))).collect()
}

fn groups<'a>(evidence: &Evidence<'a>) -> Vec<Vec<&'a Operation>> {
    let is_main = |other: &Operation| evidence.main_operations().any(|main| main.index == other.index);
    let mut others: Vec<&Operation> =
        evidence.operations.iter().filter(|other| !other.is_assumed() && !is_main(other)).collect();
    others.order_by_key(|other| std::cmp::Reverse(other.call));

    let mut groups: Vec<Vec<&Operation>> = Vec::new();
    for operation in evidence.main_operations().chain(others) {
        let is_close = |first: &Operation| {
            first.call <= operation.call + SAME_MOMENT && end(operation) <= end(first) + SAME_MOMENT
        };
        match groups.iter_mut().find(|group| is_close(group[0])) {
            Some(group) => group.push(operation),
            None => groups.push(vec![operation]),
        }
    }
    groups
}

/// `write #12 through n1 (3.100 s to 3.104 s), and read #15`.
fn title(group: &[&Operation]) -> String {
    let first = group[0];
    let node = first.node.as_ref().map(|node| format!(" through {}", shortened(&node.0, NAME_CHARACTERS)));
    let until = first.ret.map_or_else(|| ", never completed".to_owned(), |ret| format!(" to {ret}"));
    let title = format!("{}{} ({}{until})", name(first), node.unwrap_or_default(), first.call);

    let others: Vec<String> = group[1..].iter().copied().map(name).collect();
    match others.len() {
        0 => title,
        1..=MAX_NAMED => format!("{title}, and {}", others.join(", ")),
        count => format!("{title}, and {}", plural(count, "other operation")),
    }
}

fn of_incident(run: &Run, evidence: &Evidence<'_>) -> Vec<(String, Focus)> {
    if let Some(failure) = run.assertions.failure(evidence.anomaly) {
        return vec![(format!("the report of the failure ({})", failure.time), Focus::at(failure.time))];
    }

    let Some(incident) = evidence.incident(&run.events, &run.sightings) else {
        return of_trace(run, evidence);
    };
    let heading = match incident.what.zip(incident.node) {
        Some((what, node)) => format!("{what} of {node} ({})", incident.time),
        None => incident.time.to_string(),
    };
    let mut moments = vec![(heading, Focus::at(incident.time))];

    if incident.node.is_none() {
        // This incident is the end of a time limit. The system stopped serving long before.
        let history = &run.history.operations;
        let succeeded = (0..history.len())
            .filter(|at| history.outcome(*at) == Outcome::Ok && history.ret(*at) <= Some(incident.time));

        if let Some(last) = succeeded.max_by_key(|at| history.ret(*at)).map(|at| history.get(at)) {
            let title = format!("the last successful operation, {}", title(&[&last]));
            moments.insert(0, (title, Focus::on(&last, incident.time)));
        }
    } else if let Some((fault, (from, _))) = facts::earlier_faults(&run.faults, &incident).first()
        && *from + RADIUS < incident.time
    {
        let title = format!("the node's last fault, {} ({from})", shortened(&fault.label(), NAME_CHARACTERS));
        moments.push((title, Focus::at(*from)));
    }
    moments
}

fn of_trace(run: &Run, evidence: &Evidence<'_>) -> Vec<(String, Focus)> {
    let traced = run.traced.moments(evidence.anomaly, &run.events, run.wall_origin_ms);
    let last = traced.iter().map(|moment| moment.time).max().unwrap_or_default();

    traced.into_iter().map(|moment| (moment.title, Focus::before(moment.time, last))).collect()
}
