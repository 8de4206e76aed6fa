//! One growing set: unique elements are added, and the whole set is read now and then, and from every node at the end.
//!
//! Every acknowledged element must be in every later read, no other element may be, and all reads must agree on one order. This
//! finds losses that a register hides with its next write.

use checker::{Claim, Spec, set_full};

use crate::evidence::VALUE_READ;
use crate::generator::unique;
use crate::{Feature, Properties, Request, Rng, Simple, Template};

/// The operations after which reads become rarer. A read returns the whole set, so the size of the history would otherwise grow
/// with the square of its length.
const ALIKE: u64 = 5000;
/// The reads among them.
const READS: u64 = 400;

pub(crate) const SET: Simple = Simple {
    properties: || Properties {
        name: "set",
        description: "add unique elements to one set, read it whole, finally from every node; nothing lost, stale or invented",
        details: "It finds losses that a register hides with its next write.",
        needs: &[Feature::Set],
        default_rate: 250.0,
        claim: Some(Claim::Linearizable),
        spec: Some(Spec::Set),
        checks: &[set_full],
        functions: &[("add", 100), ("read", 20)],
        evidence: &[VALUE_READ],
        readers: &["read"],
        writers: &["add"],
        overlaps: 100,
        has_collections: true,
        can_be_redrawn: true,
        needs_own_mix: true,
        ..Properties::default()
    },
    template,
    final_templates: |_| vec![read()],
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let before = i * u64::from(workers);
    match Rng::of(seed, worker, i).below(before.max(ALIKE)) {
        0..READS => read(),
        _ => Request::Add { element: unique(worker, workers, i) }.into(),
    }
}

fn read() -> Template {
    Request::ReadAll.into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Workload;
    use crate::memory::{request, requests};

    #[test]
    fn size_of_reads_grows_linearly_with_the_run() {
        let is_read = |i: &u64| request(SET.template(1, 0, 1, *i)) == Request::ReadAll;
        let read = |operations: u64| (0..operations).filter(is_read).sum::<u64>();
        let (short, long) = (read(5000), read(50_000));
        assert!((10 * short..25 * short).contains(&long), "{short} elements, and then {long}");
    }

    #[test]
    fn elements_are_unique_over_all_workers() {
        let mut seen = BTreeSet::new();
        for request in requests(&SET, 300).filter(|request| *request != Request::ReadAll) {
            assert!(matches!(request, Request::Add { element } if seen.insert(element)), "{request:?}");
        }
        assert!((2600..2900).contains(&seen.len()), "{} of 3000 are adds", seen.len());
    }
}
