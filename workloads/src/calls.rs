//! Workloads whose operations are single messages to a node, as Maelstrom defines them: echoes, and eventually
//! consistent sets and counters.
//!
//! | workload | messages | what must hold |
//! |---|---|---|
//! | `echo` | `echo` | every answer repeats its request |
//! | `broadcast` | `broadcast`, `read` | in the end every node has all messages |
//! | `g-set` | `add`, `read` | the same for the elements of a set |
//! | `g-counter`, `pn-counter` | `add`, `read` | in the end every node has the sum; only `pn-counter` subtracts |

use checker::{broadcast as reaches_all, echo as repeats, pn_counter as has_sum};
use serde_json::json;

use crate::generator::unique;
use crate::old_data::Stored;
use crate::unique_ids;
use crate::{Call, Feature, Properties, Request, Rng, Shape, Simple, Template, Workload};

/// The operations of which half are reads. Later reads become rarer, because each returns everything.
const ALIKE: u64 = 4000;

/// The key of the only counter, where a system has several.
const COUNTER_KEY: &str = "c0";

/// The request for a call, to a system that has counters or identifiers itself and does not speak Maelstrom's protocol.
pub(crate) fn native(call: &Call) -> Option<Request> {
    let key = COUNTER_KEY.to_owned();
    match (call.function, call.field, call.shape) {
        ("generate", ..) => Some(unique_ids::native()),
        ("add", Some("delta"), _) => Some(Request::Increment { key, number: call.argument.as_i64()? }),
        ("read", _, Shape::Integer) => Some(Request::Sum { key }),
        _ => None,
    }
}

/// A workload of messages.
#[derive(Clone, Copy)]
pub(crate) struct Calls {
    properties: Properties,
    /// The operation that is no read, given a number that is used once.
    change: fn(&mut Rng, i64) -> Call,
    /// The field with the result of reads, if there are any.
    read: Option<(&'static str, Shape)>,
}

impl Calls {
    fn change(&self, rng: &mut Rng, number: i64) -> Template {
        Request::Call((self.change)(rng, number)).into()
    }

    fn read(&self) -> Option<Template> {
        let (field, shape) = self.read?;
        Some(Request::Call(Call::reading("read", field, shape)).into())
    }
}

impl Workload for Calls {
    fn properties(&self) -> Properties {
        self.properties
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        let mut rng = Rng::of(seed, worker, i);
        let before = i * u64::from(workers);
        let is_read = rng.below(before.max(ALIKE)) < ALIKE / 2;
        let read = self.read().filter(|_| is_read);
        read.unwrap_or_else(|| self.change(&mut rng, unique(worker, workers, i)))
    }

    fn final_templates(&self, _used: u64) -> Vec<Template> {
        vec![self.read().unwrap_or_else(|| self.change(&mut Rng::of(0, 0, 0), 0))]
    }
}

/// What these workloads have in common.
fn properties(name: &'static str, description: &'static str) -> Properties {
    Properties { name, description, needs: &[Feature::Messages], default_rate: 50.0, ..Properties::default() }
}

pub(crate) fn echo() -> Calls {
    Calls {
        properties: Properties {
            checks: &[repeats],
            functions: &[("echo", 10)],
            readers: &["echo"],
            stored: Stored::Nothing,
            details: "It tests only the protocol, so it suits a first run of a program.",
            ..properties("echo", "send strings to a node, which has to send them back")
        },
        change: |_, number| {
            let argument = json!(format!("Please echo {number}"));
            Call { field: Some("echo"), argument, ..Call::reading("echo", "echo", Shape::Any) }
        },
        read: None,
    }
}

pub(crate) fn broadcast() -> Calls {
    Calls {
        properties: Properties {
            is_eventual: true,
            checks: &[reaches_all],
            functions: &[("broadcast", 10), ("read", 10)],
            readers: &["read"],
            writers: &["broadcast"],
            details: "The final read of every node counts, whereas in Maelstrom the last read decides for \
                      all nodes.",
            ..properties("broadcast", "send messages to single nodes; in the end every node has all of them")
        },
        change: |_, number| Call::writing("broadcast", "message", json!(number)),
        read: Some(("messages", Shape::List)),
    }
}

pub(crate) fn g_set() -> Calls {
    Calls {
        properties: Properties {
            functions: &[("add", 10), ("read", 10)],
            writers: &["add"],
            name: "g-set",
            description: "add elements through single nodes; in the end every node has all of them",
            details: "The set only grows. Reads before the final ones may lack any element.",
            ..broadcast().properties
        },
        change: |_, number| Call::writing("add", "element", json!(number)),
        read: Some(("value", Shape::List)),
    }
}

fn pn_counter() -> Calls {
    Calls {
        properties: Properties {
            checks: &[has_sum],
            name: "pn-counter",
            native: Some(Feature::Counters),
            stored: Stored::Sums,
            description: "add positive and negative numbers through single nodes; in the end every node has the sum",
            details: "The final reads must include all acknowledged additions, and may include those of \
                      unknown outcome. It suits the counters of a system with the `claim` of `eventual`.",
            ..g_set().properties
        },
        change: |rng, _| Call::writing("add", "delta", json!(rng.below(10) as i64 - 5)),
        read: Some(("value", Shape::Integer)),
    }
}

pub(crate) const PN_COUNTER: Simple = Simple {
    properties: || pn_counter().properties,
    template: |seed, worker, workers, i| pn_counter().template(seed, worker, workers, i),
    final_templates: |used| pn_counter().final_templates(used),
};

pub(crate) fn g_counter() -> Calls {
    Calls {
        properties: Properties {
            name: "g-counter",
            description: "add numbers through single nodes; in the end every node has the sum",
            details: "The counter only grows. Reads before the final ones may return any sum.",
            ..pn_counter().properties
        },
        change: |rng, _| Call::writing("add", "delta", json!(rng.below(5))),
        ..pn_counter()
    }
}
