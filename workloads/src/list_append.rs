//! Transactions that append unique elements to lists and read them.
//!
//! A list contains the order of all its appends, so a read shows which transactions came before it, and in which order: more than
//! with any other object (Kingsbury, Alvaro: Elle, VLDB 2020). Some keys are hot, so that transactions conflict, and one
//! transaction may append twice to a list, which makes a partial effect visible.

use checker::{Claim, Isolation, Spec};

use crate::evidence::TRANSACTION_READ;
use crate::generator::unique;
use crate::keys::{Distribution, Keys, TransactionKeys};
use crate::workload::only_reads;
use crate::{Feature, Properties, Request, Rng, Simple, Step, Template};

/// A list is used for some 150 appends, because every read returns all of it.
pub(crate) const KEYS: TransactionKeys = TransactionKeys(Keys {
    prefix: "l",
    busy: 10,
    templates_each: 8,
    distribution: Distribution::Exponential,
});
/// The most steps of a transaction.
const LONGEST: u64 = 4;
/// How many lists a final transaction reads.
const READ_TOGETHER: usize = 8;

pub(crate) const LIST_APPEND: Simple = Simple {
    properties: || Properties {
        name: "list-append",
        description: "transactions of up to 4 reads of lists and appends to them; strict serializability",
        details: "With a weaker `--isolation`, the history is checked for what that level promises. \
                  Maelstrom calls this workload `txn-list-append`.",
        needs: &[Feature::Transactions, Feature::Lists],
        default_rate: 400.0,
        claim: Some(Claim::Isolation(Isolation::StrictSerializable)),
        spec: Some(Spec::ListAppend),
        has_local_writers: true,
        functions: &[("r", 50), ("append", 50)],
        evidence: &[TRANSACTION_READ],
        readers: &["r"],
        writers: &["append"],
        overlaps: 50,
        has_collections: true,
        can_be_redrawn: true,
        ..Properties::default()
    },
    template,
    final_templates: |used| read_together(KEYS.used(used)),
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let (steps, only_reads) = (1 + rng.below(LONGEST), only_reads(worker, workers));
    let keys = KEYS.draw(i, only_reads, |keys, i| (0..steps).map(|_| keys.draw(&mut rng, i)).collect());
    let step = |(step, key)| {
        if only_reads || rng.below(2) == 0 {
            return Step::Read { key };
        }
        Step::Append { key, element: unique(worker, workers, i * LONGEST + step) }
    };
    Request::transaction((0..).zip(keys).map(step).collect()).into()
}

/// Transactions that together read all keys.
pub(crate) fn read_together(keys: Vec<String>) -> Vec<Template> {
    keys.chunks(READ_TOGETHER).map(|keys| Request::read_together(keys).into()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::Workload;
    use crate::memory::{request, requests, written};

    fn steps(request: Request) -> Vec<Step> {
        let Request::Transaction { steps, .. } = request else { panic!("no transaction: {request:?}") };
        steps
    }

    #[test]
    fn first_append_to_a_list_often_meets_another_one_and_every_list_is_read_in_the_end() {
        let mut appends: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for (at, steps) in (0..).zip(requests(&LIST_APPEND, 300).map(steps)) {
            let appended = steps.iter().filter(|step| matches!(step, Step::Append { .. }));
            for key in appended.map(Step::key).collect::<BTreeSet<_>>() {
                appends.entry(key.to_owned()).or_default().push(at / 10);
            }
        }
        let met = appends.values().filter(|times| times.get(1) == times.first()).count();
        assert!(met > 50, "{met} of {}", appends.len());
        for read in LIST_APPEND.final_templates(300).into_iter().map(request).flat_map(steps) {
            appends.remove(read.key());
        }
        assert_eq!(appends, BTreeMap::new());
    }

    #[test]
    fn elements_are_unique_and_some_transactions_append_twice_to_a_list() {
        let (elements, twice) = written(&LIST_APPEND);
        assert!(elements > 1000 && twice > 50, "{elements} elements, {twice} times to the same list");
    }
}
