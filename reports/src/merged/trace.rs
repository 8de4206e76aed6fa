//! A run as a trace for Perfetto: which tracks there are, and what is on them.

use std::collections::BTreeMap;
use std::io::{self, Write};

use checker::Anomaly;
use history::{Nanos, Outcome, RunEvent};
use internal::lists::{Order, distinct};
use judge::text::fault_name;
use serde_json::json;

use super::node_log::{self, NodeLog};
use super::operation_text::{proof_mark, push_call, push_result};
use super::tracks::{Group, Label, Tracks};
use super::{RESOLUTION, Recording, Selection, event_text};
use crate::events::leaders;

/// Writes all events of a run, and the selected operations and log lines. Returns notes about what could not
/// be read or placed.
///
/// # Errors
/// When `out` cannot be written.
pub fn write_trace(selection: &Selection<'_>, out: &mut dyn Write) -> io::Result<Vec<String>> {
    let run = selection.run;
    let mut tracks = Tracks::begin(run, out)?;
    let mut logs = NodeLog::open_all(selection);

    anomalies(run, &mut tracks)?;
    phases_and_leaders(run, &mut tracks)?;
    processes(run, &mut tracks)?;
    faults_and_events(run, &mut tracks)?;
    log_lines(&mut logs, &mut tracks)?;
    clients(selection, &mut tracks)?;

    tracks.finish()?;
    Ok(node_log::notes(selection, &logs))
}

fn label(category: &'static str, name: String) -> Label {
    Label { category, name, args: json!({}) }
}

/// The operations of each proof once more, because they are hard to find among those of the clients.
fn anomalies(run: &Recording, tracks: &mut Tracks<'_>) -> io::Result<()> {
    for anomaly in run.anomalies() {
        let name = format!("{} {}", anomaly.id, anomaly.name());
        for at in distinct(run.proof(anomaly)) {
            let label = Label { category: "proof", ..operation(run, at, &[anomaly]) };
            tracks.slice(Group::Anomalies, &name, extent(run, at), label)?;
        }

        let track = tracks.track(Group::Anomalies, &name)?;
        let args = json!({"kind": anomaly.kind, "explanation": anomaly.explanation});
        let time = run.time_of(anomaly).unwrap_or(run.end);
        tracks.instant(track, time, Label { category: "anomaly", name, args })?;
    }
    Ok(())
}

fn phases_and_leaders(run: &Recording, tracks: &mut Tracks<'_>) -> io::Result<()> {
    // Viewers count from the first event. With this one their times are those of the report.
    let args = json!({"repeat": run.info.repro});
    let whole = Label { category: "run", name: run.info.run_id.clone(), args };
    tracks.slice(Group::Run, "run", (Nanos(0), run.end), whole)?;

    let phases = run.events.iter().filter_map(|event| match event {
        RunEvent::Phase { time, name } => Some((*time, Some(name.clone()))),
        _ => None,
    });
    let mut rows = vec![("phase", "phase".to_owned(), Vec::from_iter(phases))];
    for track in &run.leaders {
        let changes = leaders(&track.events).map(|(time, node, term)| {
            (time, node.map(|node| format!("{node}{}", crate::events::term_suffix(term))))
        });
        rows.push(("leader", track.title(), changes.collect()));
    }

    for (category, track, changes) in rows {
        let ends = changes.iter().skip(1).map(|(time, _)| *time).chain([run.end]);
        for ((start, name), end) in changes.iter().zip(ends) {
            if let Some(name) = name {
                tracks.slice(Group::Run, &track, (*start, end), label(category, name.clone()))?;
            }
        }
    }
    Ok(())
}

/// A slice for each process of a node, so that a gap shows when the node was down.
fn processes(run: &Recording, tracks: &mut Tracks<'_>) -> io::Result<()> {
    for node in &run.info.nodes {
        tracks.track(Group::Nodes, &node.0)?;
    }

    for (position, event) in run.events.iter().enumerate() {
        let RunEvent::Started { time, node, pid, .. } = event else { continue };
        let is_exit =
            |event: &&RunEvent| matches!(event, RunEvent::Exited { node: other, .. } if other == node);
        let end = run.events[position..].iter().find(is_exit).map_or(run.end, RunEvent::time);
        tracks.slice(Group::Nodes, &node.0, (*time, end), label("process", format!("{node}, pid {pid}")))?;
    }
    Ok(())
}

fn faults_and_events(run: &Recording, tracks: &mut Tracks<'_>) -> io::Result<()> {
    let mut faults = Vec::from_iter(&run.faults);
    faults.order_by_key(|fault| (fault.kind.clone(), fault.window));

    let mut fault_tracks = BTreeMap::new();
    for fault in faults {
        let name = fault_name(&fault.kind);
        let args = json!({"nodes": fault.node_list(), "healed": fault.healed.is_some()});
        let label = Label { category: "fault", name: fault.label(), args };
        let track = match fault.window {
            Some(window) => tracks.slice(Group::Faults, name, window, label)?,
            None => tracks.track(Group::Faults, name)?,
        };
        fault_tracks.insert(fault.id, track);
    }

    for event in &run.events {
        let label = label("event", event_text::describe(run, event));
        match event {
            RunEvent::Phase { .. } | RunEvent::Leader { .. } | RunEvent::Started { .. } => {}
            RunEvent::Stall { time, length } => {
                tracks.slice(Group::Run, "stalls", (*time, *time + *length), label)?;
            }
            _ => {
                let track = match (event_text::fault(run, event), event_text::nodes(event)) {
                    (Some(fault), _) => fault_tracks[&fault.id],
                    (None, [node]) => tracks.track(Group::Nodes, &node.0)?,
                    (None, _) => tracks.track(Group::Run, "run")?,
                };
                tracks.instant(track, event.time(), label)?;
            }
        }
    }
    Ok(())
}

fn log_lines(logs: &mut [NodeLog<'_>], tracks: &mut Tracks<'_>) -> io::Result<()> {
    for log in logs {
        let track = tracks.track(Group::Nodes, &log.file.node.0)?;
        let file = log.name.clone();

        // Perfetto stacks instants of the same time, and a log without timestamps has thousands of them.
        let mut earliest = Nanos(0);
        for line in log {
            let time = line.time.max(earliest);
            earliest = time + RESOLUTION;

            let args = json!({"file": file, "line": line.number, "estimated_time": line.is_estimated});
            tracks.instant(track, time, Label { category: "log", name: line.text, args })?;
        }
    }
    Ok(())
}

fn clients(selection: &Selection<'_>, tracks: &mut Tracks<'_>) -> io::Result<()> {
    let run = selection.run;
    let proofs = run.anomalies_by_operation();

    let stride = history::Process::stride(run.info.concurrency, run.info.nodes.len()) as usize;

    let mut clients: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for &at in &selection.operations {
        clients.entry(run.operations.process(at).0 as usize % stride).or_default().push(at);
    }

    for (client, operations) in clients {
        // Leading zeros, because viewers sort by name.
        let name = format!("client {client:0digits$}", digits = (stride - 1).to_string().len());
        for at in operations {
            let label = operation(run, at, proofs.get(&at).map_or(&[], Vec::as_slice));
            tracks.slice(Group::Clients, &name, extent(run, at), label)?;
        }
    }
    Ok(())
}

/// An operation that never completed lasts until the end of the run.
fn extent(run: &Recording, at: usize) -> (Nanos, Nanos) {
    (run.operations.call(at), run.operations.ret(at).unwrap_or(run.end))
}

fn operation(run: &Recording, at: usize, anomalies: &[&Anomaly]) -> Label {
    let operations = &run.operations;
    let outcome = operations.outcome(at);

    let mut name: String =
        anomalies.iter().map(|anomaly| proof_mark(anomaly, operations, at) + " ").collect();
    if operations.ret(at).is_none() {
        name.push_str("never completed: ");
    } else if outcome != Outcome::Ok {
        name.extend([outcome.name(), ": "]);
    }
    push_call(&mut name, operations, at);
    push_result(&mut name, operations, at);

    let mut args =
        json!({"index": operations.index(at), "process": operations.process(at), "outcome": outcome});
    for (field, id) in [("node", operations.node(at)), ("key", operations.key(at))] {
        if let Some(text) = operations.names().get(id) {
            args[field] = text.into();
        }
    }
    Label { category: "operation", name, args }
}
