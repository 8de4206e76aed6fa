//! The time that a system gets after the load to deliver everything: eventually consistent ones before the final reads, and message
//! queues while they are emptied.
//!
//! In the first case, all nodes are read until the check of the workload finds nothing missing, or no node has received anything for a
//! while. So a slow system, or one on an overloaded machine, is not taken for one that loses data. These reads are not recorded. A
//! system that stores its data in a service is not read: the service may answer from an old state, and repeated reads would hide that
//! a node accepts it.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use checker::{Budget, CheckOutcome};
use history::{History, NodeId, Operation, Outcome, Process, read_history};
use machine::wait::Deadline;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use workloads::template::Observed;
use workloads::{Completion, Template, Workload, evidence};

use crate::load::stop::{Reason, Stop};
use crate::load::{Load, Session, join};

/// The most time in which no node receives anything. Some systems exchange their state only every 5 s, and then need a second exchange.
const PATIENCE: Duration = Duration::from_secs(12);
/// The most time in all.
const LIMIT: Duration = Duration::from_secs(120);
/// The time without reads.
pub(super) const WITHOUT_READS: Duration = Duration::from_secs(10);
/// The pause between two rounds of reads …
const PAUSE: Duration = Duration::from_millis(50);
/// … and the same as a multiple of the time of the last round.
const PAUSE_SHARE: u32 = 2;
/// After a pause of this length there is time for another round.
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
/// The pause between two rounds of emptying queues. It also lets the recorder write the history.
const QUEUE_PAUSE: Duration = Duration::from_millis(500);

/// Waits until each of these nodes has everything, nothing arrives any more, or the run is stopped.
///
/// # Errors
/// When elements still arrive at the limit. Final reads would then say nothing about the system.
pub(super) async fn wait(
    load: &Arc<Load>,
    nodes: &[NodeId],
    history: &Path,
    uses_services: bool,
    stop: Stop,
) -> anyhow::Result<()> {
    tokio::select! {
        () = sleep(WITHOUT_READS), if uses_services => Ok(()),
        result = read_until_complete(load, nodes, history), if !uses_services => result,
        () = stop.wait_for(Reason::Broken) => Ok(()),
    }
}

async fn read_until_complete(load: &Arc<Load>, nodes: &[NodeId], history: &Path) -> anyhow::Result<()> {
    let end = Deadline::after(LIMIT);
    let mut deadline = Deadline::after(PATIENCE);
    let mut arrived = HashSet::new();
    loop {
        let (start, known) = (Instant::now(), arrived.len());
        let Some(reads) = deadline.allows(read_all(load, nodes)).await else { return Ok(()) };
        arrived.extend(reads.iter().flat_map(elements));
        if reads.len() == nodes.len() && has_everything(load.workload.clone(), history, reads).await {
            return Ok(());
        }
        let pause = PAUSE.max(PAUSE_SHARE * start.elapsed()).min(LONGEST_PAUSE);
        if arrived.len() > known {
            deadline = Deadline::after(PATIENCE);
            if end.is_over() {
                bail!(
                    "the nodes were still receiving messages {} s after the load, so their final state is unknown. If the machine \
                     is overloaded, use fewer --nodes or a lower --rate",
                    LIMIT.as_secs()
                );
            }
        }
        sleep(pause).await;
    }
}

/// The elements that a read returned, each with its node. A counter has none: a wrong one can change for ever.
fn elements(read: &Operation) -> impl Iterator<Item = (Option<NodeId>, Value)> {
    read.output.as_array().into_iter().flatten().map(|element| (read.client_node().cloned(), element.clone()))
}

/// Reads every node. Nodes that do not answer are left out.
async fn read_all(load: &Arc<Load>, nodes: &[NodeId]) -> Vec<Operation> {
    let reading: JoinSet<_> = nodes.iter().map(|node| read(load.clone(), node.clone())).collect();
    reading.join_all().await.into_iter().flatten().collect()
}

async fn read(load: Arc<Load>, node: NodeId) -> Option<Operation> {
    let template = load.workload.final_templates(0).pop()?;
    let invocation = Observed::default().resolve(&template)?.for_target(&load.offers);
    let mut client = load.client(&node, true);
    let call = load.recorder.clock.now();
    let Completion::Ok(output) = invocation.perform(&mut *client).await else { return None };
    Some(Operation {
        process: Process(load.process_stride - 1),
        node: Some(node),
        f: invocation.function().to_owned(),
        key: invocation.key().map(str::to_owned),
        input: invocation.argument(),
        output,
        call,
        ret: Some(load.recorder.clock.now()),
        outcome: Outcome::Ok,
        is_final: true,
        ..Operation::default()
    })
}

/// Whether the history would be valid if it ended with these reads. What cannot be checked needs no more time.
async fn has_everything(workload: Arc<dyn Workload>, history: &Path, reads: Vec<Operation>) -> bool {
    let path = history.to_owned();
    let check = move || read_history(&path).map_or(true, |(history, _)| is_valid(&*workload, history, reads));
    tokio::task::spawn_blocking(check).await.unwrap_or(true)
}

fn is_valid(workload: &dyn Workload, mut history: History, reads: Vec<Operation>) -> bool {
    let next = history.operations.len().checked_sub(1).map_or(0, |last| history.operations.index(last) + 1);
    for (index, read) in (next..).zip(reads) {
        history.operations.push(&Operation { index, ..read });
    }

    // More time helps only the parts whose changes have failed, or whose queues are emptied.
    if let Some(parts) = workload.split(&history) {
        if parts.iter().any(|part| evidence::failed_end(&part.1.operations).is_some()) {
            return false;
        }

        let mut emptied = parts.into_iter().filter(|part| part.0.properties().is_emptied);
        return emptied.all(|(part, own)| is_valid(part, own, Vec::new()));
    }

    let checked = workload.check(&history, &Budget::default());
    checked.map_or(true, |findings| findings.iter().all(|found| found.result.outcome == CheckOutcome::Valid))
}

/// Empties the queues, or polls the logs, until nothing is missing, the limit is over, or the run is stopped.
///
/// A message that a client held when it failed returns to its queue only after some time, and a queue may need time to elect a leader.
/// So a round that finds something missing is followed by another one. All operations are recorded, because each takes a message.
pub(super) async fn empty_queues(
    load: &Arc<Load>,
    mut sessions: Vec<Session>,
    history: &Path,
    limit: Duration,
    stop: Stop,
    templates: Arc<Vec<Template>>,
) -> anyhow::Result<Vec<Session>> {
    let deadline = Deadline::after(limit);
    loop {
        let mut running = JoinSet::new();
        for mut session in sessions {
            let (templates, stop) = (templates.clone(), stop.clone());
            running.spawn(async move {
                session.complete_each(&templates, deadline, &stop).await;
                Ok(session)
            });
        }
        sessions = join(running, "a client panicked while it emptied the queues").await?;
        sleep(QUEUE_PAUSE).await;
        let is_over = stop.has(Reason::Broken) || deadline.is_over();
        if is_over || has_everything(load.workload.clone(), history, Vec::new()).await {
            return Ok(sessions);
        }
    }
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use serde_json::json;

    use super::*;

    fn operation(node: usize, f: &str, input: Value, output: Value, call: u64) -> Operation {
        Operation {
            node: Some(NodeId::numbered(node)),
            f: f.to_owned(),
            input,
            output,
            call: Nanos(call),
            ret: Some(Nanos(call + 5)),
            outcome: Outcome::Ok,
            is_final: f == "read",
            ..Operation::default()
        }
    }

    #[test]
    fn acknowledged_message_has_to_reach_every_node() {
        let broadcast = workloads::find("broadcast").unwrap();
        let is_complete = |seen: [Value; 2]| {
            let sent = operation(1, "broadcast", json!(7), Value::Null, 0);
            let history = History { header: None, operations: [sent].into_iter().collect() };
            let reads = (1..).zip(seen).map(|(node, seen)| operation(node, "read", Value::Null, seen, 10));
            is_valid(&*broadcast, history, reads.collect())
        };
        assert!(is_complete([json!([7]), json!([7])]));
        assert!(!is_complete([json!([7]), json!([])]));
        assert!(!is_complete([json!([]), json!([])]), "that all agree is not enough");
    }
}
