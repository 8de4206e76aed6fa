//! Do acknowledged writes survive? Each key is written once, so no later write hides a loss, and no stale read
//! looks like one. It suits stores that read locally by design.
//!
//! Workers skip templates during faults, so the keys to read at the end come from the history: [`written`].

use checker::durability::{NAME, durability};
use history::{Operations, Outcome};
use internal::lists::Order;

use crate::generator::unique;
use crate::outcome::is_silence;
use crate::{Feature, Properties, Request, Rng, Simple, Template};

pub(crate) const PREFIX: &str = "d";
/// One of so many operations is a read, which finds values that are wrong only for a while.
const OPERATIONS_PER_READ: u64 = 5;
/// How many templates a read looks back at most.
const READ_DISTANCE: u64 = 3;

pub(crate) const DURABILITY: Simple = Simple {
    properties: || Properties {
        name: NAME,
        description: "write each key once, finally read it from every node; nothing lost, reads may be stale",
        details: "It suits stores that read locally by design, where stale reads would hide every other \
                  anomaly. After the faults, each key is read through every node that serves clients, until \
                  it appears or the time of `--settle` is over. A write that no node returns is a violation \
                  (`lost`). So is a write that one node returns and another does not (`nodes-disagree`). If \
                  keys still appeared on a node in the second half of that time, a missing key makes the \
                  run `unknown`: use a longer `--settle`. If a node does not answer, a write that all \
                  others lack is not called lost, and the run is at best `unknown`. A table of requests \
                  needs `absent` for `read`.",
        needs: &[Feature::Registers],
        // Every write costs a final read on each node.
        default_rate: 250.0,
        checks: &[|history, budget| durability(history, budget, is_silence)],
        functions: &[("write", 100)],
        readers: &["read"],
        writers: &["write"],
        reads_back: true,
        can_be_redrawn: true,
        ..Properties::default()
    },
    template,
    // Shows before the load how followers refuse the read of such a key.
    final_templates: |_| vec![Request::Read { key: key(0) }.into()],
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);

    if rng.below(OPERATIONS_PER_READ) == 0 {
        let earlier = i.saturating_sub(1 + rng.below(READ_DISTANCE));
        return Request::Read { key: key(unique(worker, workers, earlier)) }.into();
    }

    let value = unique(worker, workers, i);
    Request::Write { key: key(value), value }.into()
}

fn key(number: i64) -> String {
    format!("{PREFIX}{number}")
}

/// A key that a client has tried to write.
pub struct Written {
    pub read: Template,
    pub outcome: Outcome,
}

/// The final read for an operation, if that is a write.
pub fn read_of(function: &str, key: Option<String>) -> Option<Template> {
    key.filter(|_| function == "write").map(|key| Request::Read { key }.into())
}

/// The keys of all writes, the acknowledged ones first.
pub fn written(operations: &Operations) -> Vec<Written> {
    let mut keys = Vec::from_iter(operations.iter().filter_map(|operation| {
        Some(Written { read: read_of(&operation.f, operation.key)?, outcome: operation.outcome })
    }));

    keys.order_by_key(|key| key.outcome != Outcome::Ok);
    keys
}
