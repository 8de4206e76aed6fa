//! No consistency level is stricter than a stronger one.

use history::Outcome;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::play::{Draw, play};
use crate::sessions::Guarantee;
use crate::simulation::{cases, corrupt};
use crate::{Budget, CheckOutcome, Claim, Spec};

/// The levels of objects, each implied by those before it; the single guarantees do not imply each other.
fn levels() -> Vec<Claim> {
    let single = Guarantee::ALL.map(Claim::Session);
    [Claim::Linearizable, Claim::Sequential, Claim::Sessions].into_iter().chain(single).collect()
}

fn implies(strong: Claim, weak: Claim) -> bool {
    let place = |claim| levels().iter().position(|level| *level == claim);
    place(strong) < place(weak) && !matches!(strong, Claim::Session(_))
}

fn draws() -> impl Strategy<Value = Vec<Draw>> {
    // A pause keeps the timestamps of a process apart: equal ones count as concurrent for linearizability alone.
    let pause = any::<u8>().prop_map(|pause| pause | 1);
    let draw = (any::<u8>(), (any::<u8>(), any::<u8>(), any::<u8>()), pause, any::<u8>());
    proptest::collection::vec(draw, 3..14)
}

#[test]
fn history_that_satisfies_a_level_satisfies_every_weaker_one() {
    let corruption = proptest::option::of((0..20_usize, 0..20_usize));
    for spec in [Spec::Register, Spec::VersionedRegister] {
        let outcome =
            TestRunner::new(cases(300, 4000)).run(&(draws(), &corruption), |(draws, corruption)| {
                let mut rows = play(spec, &draws, 3, 2);
                if let Some((which, whose)) = corruption {
                    corrupt(&mut rows.operations, which, whose);
                }
                prop_assume!(rows.operations.iter().any(|row| row.outcome == Outcome::Ok));
                let history = rows.history();
                let findings = |claim: Claim| claim.judge(spec, &history, &Budget::default()).unwrap();
                let all: Vec<_> = levels().into_iter().map(|claim| (claim, findings(claim))).collect();
                for (strong, found) in &all {
                    let is_valid = found.iter().all(|finding| finding.result.outcome == CheckOutcome::Valid);
                    for (weak, found) in all.iter().filter(|(weak, _)| is_valid && implies(*strong, *weak)) {
                        for result in found.iter().map(|finding| &finding.result) {
                            let is_empty =
                                || result.note.as_ref().is_some_and(|note| note.contains("nothing to check"));
                            let is_valid = result.outcome == CheckOutcome::Valid || is_empty();
                            prop_assert!(is_valid, "{strong}, but not {weak}: {result:?} {rows:#?}");
                        }
                    }
                }
                Ok(())
            });
        assert!(outcome.is_ok(), "{spec}: {}", outcome.unwrap_err());
    }
}
