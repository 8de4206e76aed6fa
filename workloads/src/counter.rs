//! Counters: add numbers, read sums; linearizability per counter.
//!
//! Few systems have counters, so an addition is an [`Update`], a guarded transaction: it reads the sum and writes the next one,
//! unless it has changed in between. A store that loses an update, or applies one twice, returns wrong sums from then on.

use checker::{Claim, Spec};
use serde_json::{Value, json};

use crate::evidence::SUM_READ;
use crate::generator::mix;
use crate::keys::{Distribution, Keys};
use crate::old_data::Stored;
use crate::{Decision, Feature, Properties, Rng, Simple, Step, Template, Update};

pub(crate) const KEYS: Keys =
    Keys { prefix: "c", busy: 6, templates_each: 12, distribution: Distribution::Uniform };
/// The mix of operations in percent.
const MIX: [(u64, &str); 2] = [(40, "read"), (60, "add")];
/// The numbers that are added, without 0.
const NUMBERS: [i64; 6] = [1, 2, 3, 5, -1, -2];

pub(crate) const COUNTER: Simple = Simple {
    properties: || Properties {
        name: "counter",
        description: "add to counters with guarded transactions and read them; linearizability per counter",
        details: "A store that loses an update, or applies one twice, returns wrong sums from then on. If the \
                  system has counters itself, clients use those.",
        needs: &Update::FEATURES,
        native: Some(Feature::Counters),
        default_rate: 300.0,
        claim: Some(Claim::Linearizable),
        spec: Some(Spec::Counter),
        functions: &[("add", 30), ("read", 30)],
        evidence: &[SUM_READ],
        readers: &["read"],
        writers: &["add"],
        overlaps: 20,
        stored: Stored::Sums,
        key_lifetime: KEYS.lifetime(),
        ..Properties::default()
    },
    template,
    final_templates: |used| KEYS.used(used).map(read).collect(),
};

fn template(seed: u64, worker: u32, _workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let key = KEYS.name(KEYS.draw(&mut rng, i));
    if mix(&mut rng, &MIX) == "read" {
        return read(key);
    }
    let number = NUMBERS[rng.below(NUMBERS.len() as u64) as usize];
    Update::of("add", key, json!(number), add).into()
}

fn read(key: String) -> Template {
    let decide = |_: &Update, sum: &[Option<i64>]| Decision::Observe(json!(sum[0].unwrap_or(0)));
    Update::of("read", key, Value::Null, decide).into()
}

fn add(update: &Update, sum: &[Option<i64>]) -> Decision {
    let sum = Step::Write { key: update.object().to_owned(), value: sum[0].unwrap_or(0) + update.number() };
    Decision::Change(vec![sum], Value::Null)
}
