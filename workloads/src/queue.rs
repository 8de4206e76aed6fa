//! FIFO queues: unique values are enqueued, and dequeued once, in order.
//!
//! Both operations are [`Update`]s, guarded transactions, as queues are built on key-value stores: a key for each element, one
//! for the position of the oldest and one for the next free position. There are slightly more dequeues than enqueues, so that
//! queues are often empty and no backlog hides a loss; at the end every node dequeues some more.

use checker::{Claim, Spec};
use serde_json::{Value, json};

use crate::evidence::ELEMENT_DEQUEUED;
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::{Decision, Feature, Properties, Rng, Simple, Step, Template, Update};

pub(crate) const KEYS: Keys =
    Keys { prefix: "q", busy: 6, templates_each: 12, distribution: Distribution::Uniform };
/// The mix of operations in percent.
const MIX: [(u64, &str); 2] = [(45, "enqueue"), (55, "dequeue")];
/// The final dequeues of each node from each queue.
const FINAL_DEQUEUES: usize = 6;

pub(crate) const QUEUE: Simple = Simple {
    properties: || Properties {
        name: "queue",
        description: "enqueue and dequeue unique values, with guarded transactions; linearizability per queue",
        details: "Each element must be returned once, first in, first out. For a system that delivers a \
                  message until it is acknowledged, use `message-queue`.",
        needs: &Update::FEATURES,
        native: Some(Feature::Queues),
        default_rate: 250.0,
        claim: Some(Claim::Linearizable),
        spec: Some(Spec::Queue),
        functions: &[("enqueue", 30), ("dequeue", 30)],
        evidence: &[ELEMENT_DEQUEUED],
        readers: &["dequeue"],
        writers: &["enqueue"],
        overlaps: 20,
        key_lifetime: KEYS.lifetime(),
        ..Properties::default()
    },
    template,
    final_templates: |used| KEYS.used(used).flat_map(|key| vec![dequeue(key); FINAL_DEQUEUES]).collect(),
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let key = KEYS.name(KEYS.draw(&mut rng, i));
    if mix(&mut rng, &MIX) == "dequeue" {
        return dequeue(key);
    }
    append("enqueue", key, unique(worker, workers, i)).into()
}

/// Adds an element to a queue, by an operation with this name.
pub(crate) fn append(function: &'static str, key: String, element: i64) -> Update {
    Update { function, reads: vec![tail(&key)], key: Some(key), argument: json!(element), decide: put_in }
}

fn dequeue(key: String) -> Template {
    let reads = vec![head(&key), tail(&key)];
    Update { function: "dequeue", reads, key: Some(key), argument: Value::Null, decide: take_out }.into()
}

/// The key of the position of the oldest element.
pub(crate) fn head(queue: &str) -> String {
    format!("{queue}.head")
}

/// The key of the next free position.
pub(crate) fn tail(queue: &str) -> String {
    format!("{queue}.tail")
}

fn put_in(update: &Update, tail_found: &[Option<i64>]) -> Decision {
    let (queue, place) = (update.object(), tail_found[0].unwrap_or(0));
    let element = Step::Write { key: format!("{queue}.{place}"), value: update.number() };
    Decision::Change(vec![element, Step::Write { key: tail(queue), value: place + 1 }], Value::Null)
}

fn take_out(update: &Update, ends: &[Option<i64>]) -> Decision {
    let (queue, oldest, free) = (update.object(), ends[0].unwrap_or(0), ends[1].unwrap_or(0));
    if oldest == free {
        return Decision::Observe(Value::Null);
    }
    let element = Step::Read { key: format!("{queue}.{oldest}") };
    Decision::Take(vec![element, Step::Write { key: head(queue), value: oldest + 1 }])
}
