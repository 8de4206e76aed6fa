//! Each function of the description's workloads: once through every serving node, and once while its connection hangs.
//!
//! The results without a fault are shown and not judged: a follower may refuse, and background work may not be done yet.

use std::collections::BTreeSet;

use workloads::own::Definition;
use workloads::template::Observed;
use workloads::{Invocation, Request, Workload};

use super::fault::{self, Fault};
use super::functions::{MOST, SEED};
use super::output::{Bug, Output};
use crate::cluster::RunCluster;
use crate::cluster::node_client::NodeClient;
use crate::plan::own_workload;

/// The beginning of keys that no other test of the client uses.
const KEYS: &str = "k8000";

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

/// Tests that each function gives up in time when its server does not answer. Returns how many were tested.
pub(super) async fn hang_each(cluster: &RunCluster, tested: &mut NodeClient, output: &Output<'_>) -> usize {
    let target = &*cluster.target;
    let mut requests = Vec::new();
    for definition in target.configuration().own_workloads() {
        let workload = own_workload::of_target(target, &definition);
        if target.lacks(&workload).is_empty() {
            requests.extend(accepted_requests(&workload, tested).await);
            requests.extend(final_requests(&workload));
        }
    }

    let mut functions = BTreeSet::new();
    for request in requests.iter().filter(|request| functions.insert(request.function())) {
        let word = Fault::Hanging.name();
        let exchange = fault::hanging(cluster, tested, request).await;
        let bug = match &exchange {
            exchange if tested.is_too_late(exchange) => Bug::NO_ANSWER,
            exchange if exchange.problem.is_some() => Bug::PROTOCOL,
            exchange if exchange.is_ok() => Bug::OK_WITHOUT_SERVER,
            exchange => {
                let took = exchange.took.as_secs_f64();
                output.line(
                    word,
                    &format!(
                        "`{}` ended `{}` after {took:.2} s",
                        request.function(),
                        exchange.completion.kind()
                    ),
                );
                continue;
            }
        };

        // The other functions usually share the mistake.
        output.bug(word, bug, &exchange, "");
        break;
    }
    functions.len()
}

/// One request for each function of the load. They are performed, because some need the result of others.
async fn accepted_requests(workload: &dyn Workload, tested: &mut NodeClient) -> Vec<Request> {
    /// Far from the templates of the other tests, so that keys and unique numbers are new.
    const FIRST: u64 = 1_000_000;

    let mut requests: Vec<Request> = Vec::new();
    let mut observed = Observed::default();
    for i in FIRST..FIRST + MOST {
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
