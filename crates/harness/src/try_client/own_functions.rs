//! Each function of the description's workloads: once through every serving node, and then with broken connections.
//!
//! The results without a fault are shown and not judged: a follower may refuse, and background work may not be done yet.

use std::collections::{BTreeMap, BTreeSet};

use workloads::own::Definition;
use workloads::template::Observed;
use workloads::{Completion, Invocation, Request, Workload};

use super::fault::Fault;
use super::functions::{self, MOST, SEED};
use super::link::ClientLink;
use super::output::{Bug, Output};
use crate::cluster::RunCluster;
use crate::cluster::node_client::NodeClient;
use crate::plan::own_workload;

/// The beginning of keys that no other test of the client uses.
const KEYS: &str = "k8000";
const LOST_REPLY_KEYS: &str = "k7000";
/// The first templates of two tests. They are far from all others, so that keys and unique numbers are new.
const FIRST_UNANSWERED: u64 = 1_000_000;
const FIRST_LOST_REPLY: u64 = 2_000_000;
/// How many replies each function loses. A single request may happen to change nothing.
const LOST_REPLIES: usize = 3;

/// Prints the exchanges with each node, and their outcomes.
pub(super) async fn call_each(cluster: &RunCluster, output: &Output<'_>) -> anyhow::Result<()> {
    let target = &*cluster.target;
    let mut round = 0;
    for definition in target.configuration().own_workloads() {
        let one_key = Definition { keys: definition.keys.map(|_| 1), ..definition };
        let workload = own_workload::of_target(target, &one_key);
        if !target.lacks(&workload).is_empty() {
            continue;
        }

        for node in &cluster.serving {
            round += 1;
            let mut client = cluster.unlinked(&cluster.target, node).await?;
            call_once(&workload, round, &mut client, output).await;
        }
    }
    Ok(())
}

/// Each round has its own key and its own unique numbers.
async fn call_once(workload: &dyn Workload, round: u64, client: &mut NodeClient, output: &Output<'_>) {
    let mut call = async |request: &Request| {
        let mut sent = request.clone();
        if let Request::Own { key: Some(key), .. } = &mut sent {
            *key = format!("{KEYS}{round}");
        }

        let exchange = client.invoke(&sent).await;
        output.outcome(&format!("{} {}", client.options.home, sent.function()), &exchange);
        exchange.completion
    };

    // Final operations come last, so that they show the effects of the others.
    let last = final_requests(workload);
    let mut called: BTreeSet<&str> = last.iter().map(Request::function).collect();
    let mut observed = Observed::default();
    for i in round * MOST..(round + 1) * MOST {
        let template = workload.template(SEED, 0, 1, i);
        if let Some(Invocation::Request(request)) = observed.resolve(&template)
            && called.insert(request.function())
        {
            let completion = call(&request).await;
            observed.learn(&Invocation::Request(request), &completion);
        }
    }

    for request in &last {
        call(request).await;
    }
}

/// Tests that each function gives up in time, and without a result, when its server cannot be reached. Returns how many were
/// tested. `requests` are those of further functions.
pub(super) async fn cut_off_each(
    cluster: &RunCluster,
    tested: &mut NodeClient,
    mut requests: Vec<Request>,
    output: &Output<'_>,
) -> anyhow::Result<usize> {
    let target = &*cluster.target;
    for definition in target.configuration().own_workloads() {
        // On one key, each operation finds the earlier one that it needs.
        let one_key = Definition { keys: definition.keys.map(|_| 1), ..definition };
        let workload = own_workload::of_target(target, &one_key);
        if target.lacks(&workload).is_empty() {
            requests.extend(accepted_requests(&workload, tested).await);
            requests.extend(final_requests(&workload));
        }
    }

    let mut functions = BTreeSet::new();
    requests.retain(|request| functions.insert(functions::name(request)));
    if requests.is_empty() {
        return Ok(0);
    }

    let link = ClientLink::of(cluster);
    let (mut refused, _reserved) = cluster.refused(&tested.options.home, 1).await?;
    for fault in [Fault::Hanging, Fault::Refused] {
        for request in &requests {
            let exchange = match fault {
                Fault::Hanging => link.hanging(tested.invoke(request)).await,
                _ => refused[0].invoke(request).await,
            };
            let bug = match &exchange {
                exchange if tested.is_too_late(exchange) => Bug::NO_ANSWER,
                exchange if exchange.problem.is_some() => Bug::PROTOCOL,
                exchange if exchange.is_ok() => Bug::OK_WITHOUT_SERVER,
                exchange => {
                    output.answers(fault.name(), &[(functions::name(request), exchange)]);
                    continue;
                }
            };

            // The other functions usually share the mistake.
            output.bug(fault.name(), bug, &exchange, "");
            return Ok(requests.len());
        }
    }
    Ok(requests.len())
}

/// Loses replies to each function that changes something. Only the workload knows what these do, so its model or check judges a
/// client that claims to know the outcome: it may have repeated a request that the system recognizes.
pub(super) async fn lose_replies(cluster: &RunCluster, tested: &mut NodeClient, output: &Output<'_>) {
    let target = &*cluster.target;
    let link = ClientLink::of(cluster);
    let word = Fault::Reset.name();

    for (number, definition) in target.configuration().own_workloads().into_iter().enumerate() {
        let one_key = Definition { keys: definition.keys.map(|_| 1), ..definition };
        let workload = own_workload::of_target(target, &one_key);
        if !target.lacks(&workload).is_empty() {
            continue;
        }

        let mut lost: BTreeMap<&str, Vec<Completion>> = BTreeMap::new();
        let mut is_connected = false;
        let invoke = async |request: &Request| {
            let is_due = lost.get(request.function()).map_or(0, Vec::len) < LOST_REPLIES;
            if request.is_read() || !is_due || !is_connected {
                let exchange = tested.invoke(request).await;
                is_connected = exchange.is_ok();
                return exchange;
            }

            let exchange = link.losing_replies(tested.timeout(), tested.invoke(request)).await;
            lost.entry(request.function()).or_default().push(exchange.completion.clone());
            is_connected = false;
            exchange
        };
        let prefix = format!("{LOST_REPLY_KEYS}{number}");
        let history = functions::call(&workload, &prefix, FIRST_LOST_REPLY, invoke).await.history;

        let mut claims = Vec::new();
        for (function, completions) in &lost {
            let definite = completions.iter().find(|one| !matches!(one, Completion::Info(_)));
            let sentence = format!("`{function}` ended `{}`", definite.unwrap_or(&completions[0]).kind());
            output.line(word, &sentence);
            claims.extend(definite.map(|_| sentence));
        }
        if claims.is_empty() {
            continue;
        }

        let what = format!("{} although the reply was lost", claims.join(", and "));
        let advice = "switch off the retries of the driver, and answer `info` when no reply came";

        // Without keys, other tests have used the same object.
        if one_key.keys.is_none() {
            output.line("Warning", &format!("{what}. Unless that is certain, {advice}"));
        } else if let Some(rejection) = functions::rejection(&one_key, workload, history).await {
            output.report(word, &format!("{what}, and {rejection}"), advice);
        }
    }
}

/// One request for each function of the load. They are performed, because some need the result of others.
async fn accepted_requests(workload: &dyn Workload, tested: &mut NodeClient) -> Vec<Request> {
    let mut requests: Vec<Request> = Vec::new();
    let mut observed = Observed::default();
    for i in FIRST_UNANSWERED..FIRST_UNANSWERED + MOST {
        let Some(Invocation::Request(request)) = observed.resolve(&workload.template(SEED, 0, 1, i)) else {
            continue;
        };
        if requests.iter().all(|known| known.function() != request.function()) {
            let completion = tested.invoke(&request).await.completion;
            observed.learn(&Invocation::Request(request.clone()), &completion);
            requests.push(request);
        }
    }
    requests
}

/// One request for each function that has a final operation.
pub(super) fn final_requests(workload: &dyn Workload) -> Vec<Request> {
    let mut functions = BTreeSet::new();
    let request = |template| match Observed::default().resolve(&template)? {
        Invocation::Request(request) if functions.insert(request.function()) => Some(request),
        _ => None,
    };
    workload.final_templates(1).into_iter().filter_map(request).collect()
}
