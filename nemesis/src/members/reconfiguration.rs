//! Removes a node from the cluster and adds it again as a new member, with a new process and an empty data directory.
//!
//! The caller holds the lock of the node from before [`leave`] until after [`rejoin`], so no other fault changes its
//! process meanwhile. Other faults do not start a removed node ([`crate::Processes::is_away`]).
//!
//! A request without an answer may have been executed, or may be executed later. So the members are read before every
//! request, by a linearizable read, and [`rejoin`] first makes sure that the node is not a member: a late removal of
//! the old member cannot affect the new one.

use std::collections::BTreeSet;
use std::time::Duration;

use history::NodeId;
use tokio::time::Instant;

use crate::cluster::operate;
use crate::fault::{EVIDENCE_LIMIT, FaultError, POLL_INTERVAL, READY_LIMIT, list, retry};
use crate::members::data_directory::Contents;
use crate::process::place::Place;
use crate::process::restart::bring_up;
use crate::selection::quorum;
use crate::{Cluster, Operation, RequestError};

/// The same for the removal of a node, in election timeouts. No other fault starts meanwhile.
const LEAVE_UNITS: u32 = 50;

/// A completed change of members.
#[derive(Debug, Clone)]
pub(crate) struct Change {
    /// The node that executed the request.
    asked: NodeId,
    /// A description of the change.
    words: String,
}

/// Removes a node from the cluster by a request to `at`, or else to a node that reaches a majority. The process of the
/// node may exit by itself from here on. Returns [`FaultError::NotApplicable`] when the cluster does not make the
/// change in time; the request may still be executed, so [`rejoin`] is needed then too.
pub(crate) async fn leave(
    cluster: &dyn Cluster,
    node: &NodeId,
    at: Option<&NodeId>,
) -> Result<Change, FaultError> {
    may_leave(cluster, node);
    let limit = cluster.election_timeout() * LEAVE_UNITS;
    let removed = change(cluster, &Operation::Remove { node: node.clone() }, at, limit).await;
    removed.map_err(|error| FaultError::NotApplicable(error.to_string()))
}

/// Allows the process of a node to exit because it is no longer a member.
pub(crate) fn may_leave(cluster: &dyn Cluster, node: &NodeId) {
    cluster.processes().tolerate_failures(node);
    cluster.processes().set_place(node, Place::Away);
}

/// Verifies that a node is not a member: a node other than the one that executed the request does not list it, and its
/// process has exited or answers no linearizable read.
pub(crate) async fn gone(
    cluster: &dyn Cluster,
    node: &NodeId,
    change: &Change,
) -> Result<String, FaultError> {
    let is_gone = || async {
        let list = not_listed(cluster, node, change).await?;
        Ok(format!("{}; {list}; {}", change.words, serves_no_reads(cluster, node).await?))
    };
    retry(EVIDENCE_LIMIT, is_gone).await
}

/// Other faults may leave no node that can be asked. That is no failure of this one.
async fn not_listed(cluster: &dyn Cluster, node: &NodeId, change: &Change) -> Result<String, FaultError> {
    let removed_but = |reason: String| format!("{node} was removed, but {reason}");
    let mut error = FaultError::NotApplicable(removed_but("no other node can be asked".to_owned()));
    for witness in askable(cluster, node, None).into_iter().filter(|witness| *witness != change.asked) {
        match cluster.members(&witness).await {
            Ok(members) if members.contains(node) => {
                error = FaultError::NotVerified(removed_but(format!("{witness} still lists it")));
            }
            Ok(members) => return Ok(format!("{witness} lists {}", list(members))),
            Err(reason) => {
                let silent = format!("{witness} does not list the members: {reason}");
                error = FaultError::NotApplicable(removed_but(silent));
            }
        }
    }
    Err(error)
}

async fn serves_no_reads(cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
    let processes = cluster.processes();
    let read = cluster.members(node).await;
    if processes.identity(node).is_none() {
        let end = processes.last_end(node).map_or("no status".to_owned(), |(_, status)| status.to_string());
        return Ok(format!("its process has ended with {end}"));
    }
    match read {
        Ok(_) => {
            let reason = format!("{node} was removed, but it still answers linearizable reads");
            Err(FaultError::NotVerified(reason))
        }
        Err(error) => Ok(format!("it answers no linearizable read ({error})")),
    }
}

/// Adds a removed node as a new member with empty data, by a request to `at`, or else to a node that reaches a
/// majority. Starts it and waits until it and a majority list all members. A node that is a member already only has to
/// answer. [`FaultError::NotAdded`] when the system does not make the change in time.
pub(crate) async fn rejoin(
    cluster: &dyn Cluster,
    node: &NodeId,
    at: Option<&NodeId>,
) -> Result<String, FaultError> {
    let processes = cluster.processes();
    if processes.is_away(node) {
        end(cluster, node).await?;
        let make = async |operation: &Operation| change(cluster, operation, at, cluster.change_limit()).await;
        make(&Operation::Remove { node: node.clone() }).await?;
        processes.empty(node, &cluster.data(node)).await?;
        let added = make(&Operation::Add { node: node.clone() }).await?;
        let members = lists(cluster, node, &added.asked).await?;
        processes.set_arguments(node, cluster.arguments_to_join(node, &members));
        processes.set_place(node, Place::Joining);
    }
    join(cluster, node).await?;
    change(cluster, &Operation::Promote { node: node.clone() }, None, cluster.change_limit()).await?;
    processes.set_place(node, Place::Returning);
    let listed = majority_lists(cluster, node).await?;
    processes.stop_tolerating_failures(node);
    processes.set_place(node, Place::Settled);
    Ok(listed)
}

/// Deletes the data of a node without a process, and verifies that nothing is left.
pub(crate) async fn empty(cluster: &dyn Cluster, node: &NodeId) -> Result<Contents, FaultError> {
    let (processes, directory) = (cluster.processes(), cluster.data(node));
    let held = processes.empty(node, &directory).await?;
    let left = processes.contents(node, &directory).await?;
    if left == Contents::default() {
        Ok(held)
    } else {
        Err(FaultError::NotVerified(format!("the data directory of {node} still holds {left}")))
    }
}

/// Makes sure that a node has no process.
async fn end(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    let processes = cluster.processes();
    if let Some(identity) = processes.identity(node) {
        // The process may exit by itself at the same moment; only its end matters.
        let _ = processes.kill(node).await;
        processes.ended(node, identity).await?;
    }
    Ok(())
}

/// Repeats the request for a change until it is made.
async fn change(
    cluster: &dyn Cluster,
    operation: &Operation,
    at: Option<&NodeId>,
    limit: Duration,
) -> Result<Change, RequestError> {
    let (node, listed) = match operation {
        Operation::Add { node } => (node, Some(true)),
        Operation::Remove { node } => (node, Some(false)),
        Operation::Promote { node } => (node, None),
        other => unreachable!("invariant: {other} does not change the members"),
    };
    let request = || async {
        let mut last = None;
        for asked in askable(cluster, node, at) {
            match ask(cluster, operation, (node, listed), &asked).await {
                Ok(words) => return Ok(Change { asked, words }),
                Err(error) => last = Some(error.after(last)),
            }
        }
        let none_asked = || RequestError::Refused("no node that can be asked reaches a majority".to_owned());
        Err(last.unwrap_or_else(none_asked))
    };
    repeat(limit, request).await.map_err(|error| error.about(operation))
}

/// Repeats a request until it is executed or the limit is over; returns the error to report.
async fn repeat<T, F>(limit: Duration, request: impl Fn() -> F) -> Result<T, RequestError>
where
    F: Future<Output = Result<T, RequestError>>,
{
    let deadline = Instant::now() + limit;
    let mut last = None;
    loop {
        let error = match request().await {
            Ok(done) => return Ok(done),
            Err(error) => error.after(last),
        };
        if Instant::now() > deadline {
            return Err(error);
        }
        last = Some(error);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Requests a change once, unless the members show that it is made already.
async fn ask(
    cluster: &dyn Cluster,
    operation: &Operation,
    (node, listed): (&NodeId, Option<bool>),
    asked: &NodeId,
) -> Result<String, RequestError> {
    if let Some(listed) = listed {
        let members = cluster.members(asked).await?;
        if members.contains(node) == listed {
            return Ok(format!("{asked} lists {}", list(members)));
        }
    }
    let done = operate(cluster, operation, asked).await?;
    Ok(format!("{asked} was asked: {done}"))
}

/// The nodes to ask about `node`: `at` if given; else those that reach a majority, and then those that may still be
/// members, because one of them may lead, and some systems accept changes only from the leader. A linearizable read
/// verifies that the asked node is a member.
fn askable(cluster: &dyn Cluster, node: &NodeId, at: Option<&NodeId>) -> Vec<NodeId> {
    let processes = cluster.processes();
    let wanted = |asked: &NodeId| asked != node && at.is_none_or(|at| at == asked);
    let (away, members): (Vec<NodeId>, Vec<NodeId>) =
        processes.nodes().into_iter().filter(wanted).partition(|asked| processes.is_away(asked));
    let members = members.into_iter().filter(|asked| quorum::reaches_majority(cluster, asked));
    members.chain(away.into_iter().filter(|asked| processes.is_active(asked))).collect()
}

/// The members with the added node, as listed by the node that executed the request.
async fn lists(
    cluster: &dyn Cluster,
    node: &NodeId,
    asked: &NodeId,
) -> Result<BTreeSet<NodeId>, RequestError> {
    let members = || async {
        match cluster.members(asked).await {
            Ok(members) if members.contains(node) => Ok(members),
            Ok(members) => Err(RequestError::Refused(format!("{asked} lists {}", list(members)))),
            Err(error) => Err(error.about(format_args!("{asked} does not list the members"))),
        }
    };
    repeat(cluster.change_limit(), members)
        .await
        .map_err(|error| error.about(format_args!("{node} was added, but")))
}

/// Starts a new member. It may exit when another fault cuts it off from the others; then it is started again.
async fn join(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    let deadline = Instant::now() + READY_LIMIT;
    loop {
        match bring_up(cluster, node).await {
            Err(FaultError::NotReady { .. })
                if cluster.processes().identity(node).is_none() && Instant::now() < deadline =>
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            result => return result.map(|_| ()),
        }
    }
}

/// Waits until the node and a majority list every node that is not removed. Its answer to a linearizable read also
/// shows that it has caught up.
async fn majority_lists(cluster: &dyn Cluster, node: &NodeId) -> Result<String, RequestError> {
    let agreement = || async {
        let wanted: BTreeSet<NodeId> = cluster.processes().members().into_iter().collect();
        let (mut agree, mut reason) = (BTreeSet::new(), String::new());
        for asked in &wanted {
            match cluster.members(asked).await {
                Ok(members) if members.is_superset(&wanted) => _ = agree.insert(asked.clone()),
                Ok(members) => reason = format!("{asked} lists {}", list(members)),
                Err(error) => reason = format!("{asked} does not list the members: {error}"),
            }
        }
        if agree.contains(node) && agree.len() >= quorum::majority(wanted.len()) {
            return Ok(format!("{node} is back; {} list {}", list(agree), list(&wanted)));
        }
        // The change itself was answered, and a new member may need long to catch up.
        Err(RequestError::Refused(format!("{node} was added and started, but {reason}")))
    };
    repeat(cluster.change_limit(), agreement).await
}
