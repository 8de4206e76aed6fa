//! What may explain that a system did not recover: a lost quorum, and exceptions of processes that were still running.
//!
//! A process can outlive its main thread. It has not crashed then, and only its log shows what happened.

use history::{Caveat, NodeId, RunEvent, RunPaths};

use crate::logs::{self, Quote, cause};

/// For how many nodes an exception is quoted.
const MAX_NODES: usize = 3;

/// A remark with the last exception of each running process. It does not change the outcome.
pub(super) fn exceptions(paths: &RunPaths, nodes: &[NodeId], events: &[RunEvent]) -> Vec<Caveat> {
    let Some(end) = events.iter().position(|event| matches!(event, RunEvent::NotRecovered { .. })) else {
        return Vec::new();
    };

    let remark = |node: &NodeId| {
        let process = running_process(&events[..end], node)?;
        let logs = logs::output(paths, node);
        let Quote { file, line, text, .. } =
            logs::first_found(paths, &logs, Some(process), cause::exception)?;

        let detail =
            format!("Node {node} was running, and its log has an exception: {text} ({file}:{line}).");
        Some(Caveat::Remark { detail })
    };
    nodes.iter().filter_map(remark).take(MAX_NODES).collect()
}

/// A remark for a system that may not promise to recover from that. It does not change the outcome.
pub(super) fn lost_quorum(nodes: &[NodeId], events: &[RunEvent]) -> Option<Caveat> {
    let end = events.iter().position(|event| matches!(event, RunEvent::NotRecovered { .. }))?;
    let (time, kind) = events[..end].iter().rev().find_map(|event| match event {
        RunEvent::Fault { time, kind, leaves_quorum: Some(false), .. } => Some((time, kind)),
        _ => None,
    })?;

    let detail = format!(
        "`{kind}` had taken the quorum at {}. If the system does not promise to recover from that, use `--quorum never`.",
        judge::run_health::show(*time)
    );
    (nodes.len() > 1).then_some(Caveat::Remark { detail })
}

/// The number of the node's process that runs after these events, counted from 0.
fn running_process(events: &[RunEvent], node: &NodeId) -> Option<usize> {
    let mut exits = 0;
    let mut is_running = false;
    for event in events {
        match event {
            RunEvent::Started { node: of, .. } if of == node => is_running = true,
            RunEvent::Exited { node: of, .. } if of == node => {
                exits += 1;
                is_running = false;
            }
            _ => {}
        }
    }
    is_running.then_some(exits)
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use internal::output;

    use super::*;

    #[test]
    fn only_the_exception_of_the_running_process_is_quoted() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        let node = NodeId::numbered(1);
        let log = paths.node(&node).join("stderr.log");
        std::fs::create_dir_all(paths.node(&node)).unwrap();

        // The first process has an exception, and the second one has none.
        let traceback = "Traceback (most recent call last):\n  File \"a.py\"\nKeyError: 'n7'\n";
        for lines in [150, 160] {
            let text = traceback.to_owned() + &"tick\n".repeat(lines);
            std::fs::write(&log, &text).unwrap();

            // What the signal for stacks causes is no exception of the second.
            if lines == 160 {
                output::mark_stacks(&log).unwrap();
                std::fs::write(&log, text + "panic: got SIGQUIT\n").unwrap();
            }
            output::mark_exit(&log).unwrap();
        }

        let time = Nanos(1);
        let started = || RunEvent::Started { time, node: node.clone(), pid: 7, generation: 0 };
        let exited =
            || RunEvent::Exited { time, node: node.clone(), pid: 7, status: String::new(), licensed: true };
        let not_recovered = || RunEvent::NotRecovered { time, limit: time };
        let found = |events: &[RunEvent]| exceptions(&paths, std::slice::from_ref(&node), events);

        let detail =
            "Node n1 was running, and its log has an exception: KeyError: 'n7' (nodes/n1/stderr.log:3).";
        assert_eq!(
            found(&[started(), not_recovered(), exited()]),
            [Caveat::Remark { detail: detail.into() }]
        );
        assert_eq!(found(&[started()]), []);
        assert_eq!(found(&[started(), exited(), not_recovered()]), []);
        assert_eq!(found(&[started(), exited(), started(), not_recovered()]), []);
    }
}
