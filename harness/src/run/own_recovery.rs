//! Whether a system serves a workload of the user again after its faults.
//!
//! shakedown does not know what these functions mean. So each one that succeeded during the load has to succeed once
//! more. The requests continue the sequence of the first worker, and are in the history like any other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::{NodeId, Outcome};
use workloads::Template;

use crate::load::answers::Failure;
use crate::load::{Load, Session};
use crate::recorder::stall::Patience;

/// Its process numbers follow those of the client of scenarios.
const GENERATION: u32 = 20_000;
/// The templates that are searched for the functions. Each one that is passed may add a key to the final reads.
const MOST_TEMPLATES: u64 = 50_000;
/// The operations that are performed only because another one needs their result.
const MOST_PREREQUISITES: u32 = 500;
/// The pause after an error doubles within these limits.
const PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(500)];

/// What became of the functions.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    pub(super) served: Vec<String>,
    /// Those that met only silence and errors, each with the last ones.
    pub(super) failed: Vec<(String, String)>,
    /// Those that met a refusal which may be a result.
    pub(super) refused: Vec<(String, String)>,
    /// Those that the generator did not yield in time, or whose argument needs a result that did not come.
    pub(super) unsent: Vec<String>,
    /// How many templates are used up.
    pub(super) used: u64,
}

/// The functions that have succeeded in a history.
pub(super) fn succeeded(history: &Path) -> anyhow::Result<BTreeSet<String>> {
    let operations = history::read_history(history)?.0.operations;
    let successes = (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok);
    let names: BTreeSet<&str> =
        successes.filter_map(|at| operations.names().get(operations.function(at))).collect();
    Ok(names.into_iter().map(str::to_owned).collect())
}

/// Sends these functions through the nodes in turn, from the template `used` on, until each has succeeded or the time is over.
pub(super) async fn repeat(
    load: &Arc<Load>,
    functions: BTreeSet<String>,
    used: u64,
    limit: Duration,
    request_timeout: Duration,
) -> Recovery {
    let nodes = &load.client_nodes;
    let process = (load.process_stride * GENERATION).max(load.unused_process() + load.process_stride) - 1;
    let mut session = Session::open(load.clone(), process, nodes[0].clone(), true);
    let mut recovery = Recovery { used, ..Recovery::default() };
    let mut pending: BTreeMap<String, BTreeMap<NodeId, Failure>> =
        functions.into_iter().map(|function| (function, BTreeMap::new())).collect();

    let mut blocked = BTreeSet::new();
    let mut prerequisites = 0;
    let mut patience = Patience::new(limit);
    let mut is_over = false;
    let mut errors = 0;

    for i in used..used + MOST_TEMPLATES {
        // After the limit, each function still gets one attempt through every node.
        let is_open = |(function, failures): (&String, &BTreeMap<_, _>)| {
            !is_over || failures.len() < nodes.len() && !blocked.contains(function.as_str())
        };
        if !pending.iter().any(is_open) {
            break;
        }

        let template = load.workload.template(load.seed, 0, load.workers, i);
        let Template::Own(own) = &template else { continue };
        let function = own.function();
        match pending.get_key_value(function) {
            Some(entry) if is_open(entry) => {}
            None if !blocked.is_empty() && !is_over && prerequisites < MOST_PREREQUISITES => {
                prerequisites += 1
            }
            _ => continue,
        }

        let began = Instant::now();
        let Some((_, completion)) = session.perform_once(&template).await else {
            blocked.extend(pending.contains_key(function).then_some(function));
            continue;
        };
        blocked.remove(function);
        recovery.used = i + 1;

        let Some(failure) = Failure::of(&completion, began.elapsed() >= request_timeout) else {
            recovery.served.extend(pending.remove_entry(function).map(|(function, _)| function));
            continue;
        };
        let Some(failures) = pending.get_mut(function) else { continue };
        failures.insert(session.node().clone(), failure);
        is_over = patience.is_over();

        errors += 1;
        let untried = nodes.iter().find(|node| !failures.contains_key(node));
        session.go_to(untried.unwrap_or(&nodes[errors % nodes.len()]).clone());
        tokio::time::sleep(PAUSES[1].min(PAUSES[0] * (1 << errors.min(8)))).await;
    }

    for (function, failures) in pending {
        let shown = |(node, failure): (&NodeId, &Failure)| format!("{node}: {}", failure.error);
        match failures.iter().find(|(_, failure)| failure.may_be_rightful) {
            _ if failures.is_empty() => recovery.unsent.push(function),
            Some(refusal) => recovery.refused.push((function, shown(refusal))),
            None if is_over => {
                recovery.failed.push((function, Vec::from_iter(failures.iter().map(shown)).join("; ")))
            }
            None => recovery.refused.extend(failures.iter().next().map(|failure| (function, shown(failure)))),
        }
    }
    recovery
}
