//! Without faults: a write, a read, a read of an absent key and a compare-and-set through every serving node.
//!
//! Followers often respond differently from the leader, and a run sends requests to all of them. A refusal is
//! correct. What could also be a property of the system, such as a stale read, is a warning and not a bug.

use std::time::{Duration, Instant};

use history::NodeId;
use workloads::{Completion, Feature, Request};

use super::FIRST_NUMBER;
use super::observers::Observers;
use super::output::{Bug, Output};
use super::serving::Clients;
use crate::cluster::RunCluster;
use crate::cluster::node_client::{Exchange, NodeClient, PAUSE};
use crate::cluster::object::Object;
use crate::load::old_data;

/// The key and value of the write through the first node. Other tests use numbers below it, or above
/// [`ABSENT`].
const FIRST_WRITTEN: i64 = 11;
/// A key that is never written.
const ABSENT: i64 = FIRST_NUMBER - 1;
/// The time limit for a replica to show a value.
const COPY_LIMIT: Duration = Duration::from_secs(2);
const SHARE_NOTHING: &str = "only one node returns the first value. If the nodes are to be one cluster, see `peers` \
                             and `join` in the description; a single server needs `nodes = 1`";
const IF_REFUSAL: &str = "If this response is a refusal, it must count as `fail`";

/// What an earlier test or run has left would look like bugs of the client. Call it before the functions.
pub(super) async fn ensure_no_old_data(clients: &mut Clients<'_>, object: Object) -> anyhow::Result<()> {
    if !object.is_overwritten() {
        return Ok(());
    }

    let home = clients.home();
    let mut found = Vec::new();
    for key in [1, 3, 5, FIRST_WRITTEN].map(|number| object.key(number)) {
        if let Completion::Ok(result) =
            clients.observers.of(&home).invoke(&object.read(&key)).await.completion
        {
            found.push((key, object.values(&result).first().copied()));
        }
    }

    // A client that invents one value for all absent keys has a bug of its own.
    let is_uniform = found.iter().all(|(_, value)| *value == found[0].1);
    match found.iter().find_map(|(key, value)| Some((key, (*value)?))) {
        Some((key, value)) if !is_uniform => {
            Err(old_data::error(clients.cluster, &home, Some(key), &value.to_string()))
        }
        _ => Ok(()),
    }
}

/// Prints the exchanges with each node, and their outcomes.
pub(super) async fn call_each(
    cluster: &RunCluster,
    object: Object,
    observers: &mut Observers,
    output: &Output<'_>,
) {
    let mut lacking = Vec::new();
    for (number, node) in (FIRST_WRITTEN..).zip(&cluster.serving) {
        let key = object.key(number);
        let write = observers.of(node).invoke(&object.write(&key, number)).await;
        output.outcome(&format!("{node} write"), &write);

        // A read of the first value would take it from the observers.
        if object.is_taken() {
            let read = observers.of(node).invoke(&object.read(&key)).await;
            output.outcome(&format!("{node} read"), &read);
            continue;
        }

        if write.is_ok() && !observers.see(&key, number, COPY_LIMIT).await {
            output.line("Warning", &format!("no node shows this write. {IF_REFUSAL}"));
        }

        let read = read_first_value(observers.of(node), object).await;
        let serves_reads = object.shows(&read, FIRST_NUMBER);
        output.outcome(&format!("{node} read"), &read);
        if read.is_ok() && !serves_reads {
            output.line("Warning", &format!("{FIRST_NUMBER} was written before this read. {IF_REFUSAL}"));
            lacking.push(node);
        }

        if object.is_overwritten() {
            read_absent_key(observers.of(node), object, serves_reads, output).await;
        }
        if object == Object::Register && cluster.target.offers().contains(&Feature::CompareAndSet) {
            compare_and_set(observers.of(node), output).await;
        }
    }

    if !lacking.is_empty() && lacking.len() + 1 == cluster.serving.len() {
        output.line("Warning", SHARE_NOTHING);
    }
}

/// Says if the first node dies of its stop signal. Call it last, because it may stop that node.
pub(super) async fn try_stop_signal(cluster: &RunCluster, output: &Output<'_>) {
    let processes = &cluster.processes;

    // An orderly stop can take long, and the first process of a container ignores a signal without a handler.
    let may_die = |node: &&NodeId| {
        let is_program = cluster.server(node).is_some_and(|server| server.container().is_none());
        is_program && processes.is_running(node) && !processes.handles_stop_signal(node)
    };
    let Some(node) = cluster.nodes.first().filter(may_die) else { return };

    if let Ok(process) = processes.terminate(node).await
        && let Ok(status) = processes.ended(node, process).await
        && status.is_death_by_stop_signal()
    {
        let effect = "so an orderly stop is like a kill; `stop_signal` selects another one";
        output.line("Stop", &format!("{node} dies of its stop signal ({status}), {effect}"));
    }
}

/// Replaces the first value with itself. A refusal that counts as a mismatch would cause false violations.
async fn compare_and_set(client: &mut NodeClient, output: &Output<'_>) {
    let key = Object::Register.key(FIRST_NUMBER);
    let cas = client.invoke(&Request::Cas { key, expected: FIRST_NUMBER, new: FIRST_NUMBER }).await;

    output.outcome(&format!("{} cas", client.options.home), &cas);
    if cas.completion == Completion::Ok(false.into()) {
        output.line("Warning", &format!("the key has the expected value. {IF_REFUSAL}"));
    }
}

/// Reads until the node shows the first value or refuses.
async fn read_first_value(client: &mut NodeClient, object: Object) -> Exchange {
    let request = object.read(&object.key(FIRST_NUMBER));
    let deadline = Instant::now() + COPY_LIMIT;
    loop {
        let read = client.invoke(&request).await;
        if !read.is_ok() || object.shows(&read, FIRST_NUMBER) || Instant::now() > deadline {
            return read;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn read_absent_key(client: &mut NodeClient, object: Object, serves_reads: bool, output: &Output<'_>) {
    let word = format!("{} absent", client.options.home);
    let read = client.invoke(&object.read(&object.key(ABSENT))).await;

    match (&read.completion, &read.problem) {
        (_, Some(problem)) => output.bug(&word, Bug::PROTOCOL, &read, problem),
        (Completion::Ok(answer), _) if !object.values(answer).is_empty() => {
            output.bug(&word, Bug::INVENTED_VALUE, &read, "");
        }
        _ => output.outcome(&word, &read),
    }

    if serves_reads && !read.is_ok() {
        let warning = "a read of an absent key must be `ok` with null, or a run cannot see lost keys. \
                       In [client.http], name this response in `absent`, and only there";
        output.line("Warning", warning);
    }
}
