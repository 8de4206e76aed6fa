//! Appends to lists that are sent more than once: each must take effect once.
//!
//! Clients resend a write that was not answered, or send it to two nodes at once, and networks deliver old copies. A server with
//! sessions promises that a numbered write takes effect once all the same. A list shows every violation permanently: a duplicate
//! element, or a missing one whose append was acknowledged.

use checker::{Claim, Isolation, Spec};

use crate::evidence::TRANSACTION_READ;
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::list_append::read_together;
use crate::request::Copies;
use crate::workload::only_reads;
use crate::{Feature, Properties, Request, Rng, Simple, Step, Template};

pub(crate) const KEYS: Keys =
    Keys { prefix: "o", busy: 4, templates_each: 25, distribution: Distribution::Uniform };
/// The mix of operations of writing workers in percent: read, or append in one of the ways.
const MIX: [(u64, Option<Copies>); 4] =
    [(25, None), (25, Some(Copies::One)), (25, Some(Copies::Hedged)), (25, Some(Copies::Late))];

pub(crate) const EXACTLY_ONCE: Simple = Simple {
    properties: || Properties {
        name: "exactly-once",
        description: "append to lists with writes that are resent, duplicated and delayed; each takes effect once",
        details: "Clients repeat a numbered write after a timeout, send it to two nodes at once, or send an \
                  old copy late.",
        needs: &[Feature::Transactions, Feature::Lists, Feature::NumberedWrites],
        default_rate: 400.0,
        claim: Some(Claim::Isolation(Isolation::StrictSerializable)),
        spec: Some(Spec::ListAppend),
        functions: &[("r", 50), ("append", 50)],
        evidence: &[TRANSACTION_READ],
        readers: &["r"],
        writers: &["append"],
        overlaps: 50,
        can_be_redrawn: true,
        ..Properties::default()
    },
    template,
    final_templates: |used| read_together(KEYS.used(used).collect()),
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let key = KEYS.name(KEYS.draw(&mut rng, i));
    match mix(&mut rng, &MIX) {
        Some(copies) if !only_reads(worker, workers) => {
            Request::AppendOnce { key, element: unique(worker, workers, i), copies }.into()
        }
        _ => Request::transaction(vec![Step::Read { key }]).into(),
    }
}
