//! Transactions that read and write registers.
//!
//! A register does not keep its earlier values, so the order of writes has to be inferred from transactions that read a key
//! before they write it. Most transactions do, in shapes that are known to show anomalies: a read-modify-write (lost update), two
//! reads and one write (write skew), and reads of several keys (a fractured or stale snapshot).
//!
//! Some systems reject transactions that write a key twice. Only programs that speak Maelstrom's protocol get them: if such a
//! transaction is not isolated, others see its first value.

use checker::{Claim, Isolation, Spec};

use crate::evidence::TRANSACTION_READ;
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys, TransactionKeys};
use crate::list_append::read_together;
use crate::workload::only_reads;
use crate::{Feature, Promises, Properties, Request, Rng, Simple, Step, Template, Workload};

pub(crate) const KEYS: TransactionKeys =
    TransactionKeys(Keys { prefix: "r", busy: 6, templates_each: 20, distribution: Distribution::Zipf });
/// The most keys of a transaction.
const MOST_KEYS: u64 = 3;

/// The numbers of values for each transaction.
const VALUES_EACH: u64 = MOST_KEYS + 1;

pub(crate) struct RwRegister;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// Reads all.
    View,
    /// Reads and then writes each.
    Modify,
    /// Reads all and writes the first.
    Skew,
    /// Writes all.
    Blind,
}

/// The shapes of workers that write, in percent.
const MIX: [(u64, Shape); 4] = [(25, Shape::View), (40, Shape::Modify), (30, Shape::Skew), (5, Shape::Blind)];

impl Workload for RwRegister {
    fn properties(&self) -> Properties {
        Properties {
            name: "rw-register",
            description: "transactions that read and write up to 3 registers; strict serializability",
            details: "Prefer `list-append` if the target supports it, because a read of a list shows the \
                      order of all writes. With a weaker `--isolation`, the history is checked for what \
                      that level promises. Maelstrom calls this workload `txn-rw-register`.",
            needs: &[Feature::Transactions],
            default_rate: 400.0,
            claim: Some(Claim::Isolation(Isolation::StrictSerializable)),
            spec: Some(Spec::RwRegister),
            has_local_writers: true,
            functions: &[("r", 50), ("w", 50)],
            evidence: &[TRANSACTION_READ],
            readers: &["r"],
            writers: &["w"],
            overlaps: 50,
            can_be_redrawn: true,
            // Its two windows take turns.
            key_lifetime: 2 * KEYS.0.lifetime(),
            ..Properties::default()
        }
    }

    fn fitted(&self, offers: &[Feature], _promises: &Promises) -> Option<Box<dyn Workload>> {
        offers.contains(&Feature::Messages).then(|| Box::new(REPEATED) as Box<dyn Workload>)
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        Request::transaction(steps(&mut Rng::of(seed, worker, i), worker, workers, i)).into()
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        read_together(KEYS.used(used))
    }
}

fn steps(rng: &mut Rng, worker: u32, workers: u32, i: u64) -> Vec<Step> {
    let only_reads = only_reads(worker, workers);
    let shape = if only_reads { Shape::View } else { mix(rng, &MIX) };
    let count = 1 + rng.below(MOST_KEYS);
    let keys = KEYS.draw(i, only_reads, |keys, i| keys.draw_different(rng, i, count));
    let (read, written) = match shape {
        Shape::View => (keys.len(), 0),
        Shape::Modify => (keys.len(), keys.len()),
        Shape::Skew => (keys.len(), 1),
        Shape::Blind => (0, keys.len()),
    };
    let write = |(place, key)| Step::Write { key, value: unique(worker, workers, i * VALUES_EACH + place) };
    let mut steps: Vec<Step> = keys[..read].iter().map(|key| Step::Read { key: key.clone() }).collect();
    steps.extend((0..).zip(keys).take(written).map(write));
    steps
}

/// The same, but half of the transactions that write go on: they read the last key that they have written, and write it again.
const REPEATED: Simple = Simple {
    properties: || RwRegister.properties(),
    template: repeated,
    final_templates: |used| RwRegister.final_templates(used),
};

fn repeated(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let mut steps = steps(&mut rng, worker, workers, i);
    if let Some(Step::Write { key, .. }) = steps.last().cloned().filter(|_| rng.below(2) == 0) {
        let value = unique(worker, workers, i * VALUES_EACH + MOST_KEYS);
        steps.extend([Step::Read { key: key.clone() }, Step::Write { key, value }]);
    }
    Request::transaction(steps).into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use checker::{Budget, CheckOutcome};

    use super::*;
    use crate::memory::{self, Defect};

    #[test]
    fn only_programs_of_maelstrom_write_a_key_twice_and_values_are_unique() {
        let written_twice = |workload: &dyn Workload| memory::written(workload).1;
        assert_eq!(written_twice(&RwRegister), 0);
        assert!(RwRegister.fitted(&[Feature::Transactions], &Promises::USUAL).is_none());
        assert!(written_twice(&*RwRegister.fitted(&[Feature::Messages], &Promises::USUAL).unwrap()) > 300);
    }

    #[test]
    fn keys_that_are_written_twice_do_not_change_the_verdict() {
        for (defect, outcome) in
            [(Defect::None, CheckOutcome::Valid), (Defect::Halves, CheckOutcome::Violation)]
        {
            let history = memory::run(&REPEATED, defect, &[Feature::Transactions], 9, 150);
            let findings = REPEATED.check(&history, &Budget::default()).unwrap();
            assert_eq!(findings[0].result.outcome, outcome, "{defect:?}");
        }
    }

    #[test]
    fn transactions_have_every_shape() {
        let shape = |request| {
            let Request::Transaction { steps, .. } = request else { panic!("{request:?}") };
            steps.iter().map(Step::function).collect::<String>()
        };
        let shapes: BTreeSet<String> = memory::requests(&RwRegister, 100).map(shape).collect();
        assert_eq!(Vec::from_iter(shapes).join(" "), "r rr rrr rrrw rrrwww rrw rrww rw w ww www");
    }
}
