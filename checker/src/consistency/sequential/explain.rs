//! Explains a violation: by a cycle of operations, or by the longest possible order.

use internal::lists::distinct;

use super::saturation::{Edge, Node, Reason, Saturation};
use super::{Item, Prefix, Problem};
use crate::Anomaly;
use crate::meter::Meter;
use crate::text::{count, joined, number, who};

pub(super) const KIND: &str = "nonsequential";

/// The maximum number of operations, and of lines, of an explanation.
const MAX_LISTED: usize = 40;

const DAMAGE: &str = "the results contradict each other";

const DEFINITION: &str =
    "No order of all operations that keeps the order of every process explains all results.";

/// The maximum number of keys whose states are shown.
const MAX_KEYS: usize = 5;

/// A cycle of operations that must each come before the next one, if there is one.
pub(super) fn cycle(problem: &Problem<'_>, saturation: &Saturation, meter: &Meter) -> Option<Anomaly> {
    let cycle = saturation.cycle(meter)?;
    let item = |node: Node| problem.item(saturation.place(node));
    let name = |node: Node| problem.name(item(node));
    let mut evidence: Vec<Edge> = cycle.to_vec();
    let mut at = 0;
    while at < evidence.len() && evidence.len() < MAX_LISTED {
        for edge in saturation.evidence_for(evidence[at]) {
            if !evidence.iter().any(|known| (known.from, known.to) == (edge.from, edge.to)) {
                evidence.push(edge);
            }
        }
        at += 1;
    }
    let nodes = evidence.iter().flat_map(|edge| match edge.reason {
        Reason::BeforeRead(third) | Reason::Overwrites(third) => vec![edge.from, edge.to, third],
        _ => vec![edge.from, edge.to],
    });
    let details = evidence.iter().map(|edge| {
        let (first, second) = (name(edge.from), name(edge.to));
        let because = match edge.reason {
            Reason::Process => "the process invoked them in this order".to_owned(),
            Reason::Read => "the second read what the first wrote".to_owned(),
            Reason::Initial => "the first read the initial value".to_owned(),
            Reason::Beginning => "the history begins with it".to_owned(),
            Reason::Versions => "by their versions".to_owned(),
            Reason::Missed => "the first did not read what the second wrote".to_owned(),
            Reason::Assumed => "the first ended before the second began".to_owned(),
            Reason::BeforeRead(read) => {
                format!("the first comes before {}, which read what the second wrote", name(read))
            }
            Reason::Overwrites(write) => {
                format!("the first read the result of {}, which comes before the second", name(write))
            }
        };
        format!("{first} comes before {second}: {because}")
    });
    let steps = joined(cycle.iter().map(|edge| name(edge.from)), ", ");
    let proof = format!("{steps} must each come before the next one, and the last before the first");
    Some(anomaly(problem, &proof, nodes.map(item).collect(), details.collect()))
}

/// The search failed: explains the longest order that was found.
pub(super) fn stuck(problem: &Problem<'_>, stuck: &Prefix) -> Anomaly {
    let sessions = problem.sessions.iter().zip(&stuck.done);
    let fronts: Vec<&Item> = sessions.filter_map(|(session, done)| session.get(*done as usize)).collect();
    let (done, all) = (stuck.done.iter().sum::<u32>(), count(problem.len(), "operation"));
    let names = joined(fronts.iter().take(MAX_KEYS).map(|item| problem.name(item)), ", ");
    let proof =
        format!("the longest possible order has {done} of {all}, and none of these can follow: {names}");
    let shown = stuck.states.iter().enumerate().take(MAX_KEYS).map(|(key, state)| {
        let noun = problem.object.noun();
        let name = problem.operations.names().get(problem.keys[key]);
        let name = name.map_or_else(|| format!("the {noun}"), |key| format!("key {key}"));
        format!("then {name} {}", problem.object.show_states(std::slice::from_ref(state)))
    });
    let refused = fronts.iter().take(MAX_LISTED).map(|item| format!("{} cannot follow", problem.name(item)));
    let details = shown.chain(refused).collect();
    let items = if problem.len() > MAX_LISTED { fronts } else { problem.sessions.iter().flatten().collect() };
    anomaly(problem, &proof, items, details)
}

fn anomaly(problem: &Problem<'_>, proof: &str, items: Vec<&Item>, details: Vec<String>) -> Anomaly {
    let key = items.first().map(|item| item.key);
    let key = key.filter(|key| items.iter().all(|item| item.key == *key));
    let key = key.and_then(|key| problem.operations.names().get(problem.keys[key as usize]));
    let indices = distinct(items.iter().map(|item| problem.operations.index(item.call.position as usize)));
    let definition = Some(DEFINITION.to_owned());
    Anomaly { details, definition, ..Anomaly::new(KIND, key, &format!("{DAMAGE}: {proof}."), indices) }
}

impl Problem<'_> {
    /// `#3 write 5 of key x by process 2`.
    fn name(&self, item: &Item) -> String {
        let operation = self.operations.get(item.call.position as usize);
        let call = self.object.show_call(&item.call);
        let key = operation.key.as_ref().map_or_else(String::new, |key| format!(" of key {key}"));
        format!("{} {call}{key} by {}", number(&operation), who(&operation))
    }
}
