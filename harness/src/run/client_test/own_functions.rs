//! Without faults: each function of the description's workloads once through every serving node.
//!
//! The results are shown and not judged: a follower may refuse, and background work may not be done yet.

use std::collections::BTreeSet;

use workloads::own::Definition;
use workloads::template::Observed;
use workloads::{Invocation, Request, Workload};

use super::functions::{MOST, SEED};
use super::output::Output;
use crate::plan::own_workload;
use crate::run::cluster::RunCluster;
use crate::run::cluster::node_client::NodeClient;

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

/// One request for each function that has a final operation.
pub(super) fn final_requests(workload: &dyn Workload) -> Vec<Request> {
    let mut functions = BTreeSet::new();
    let request = |template| match Observed::default().resolve(&template)? {
        Invocation::Request(request) if functions.insert(request.function()) => Some(request),
        _ => None,
    };
    workload.final_templates(1).into_iter().filter_map(request).collect()
}
