//! Compares decisions and proofs with all orders of a few operations, and checks properties of large histories.
//!
//! `SHAKEDOWN_CASES` sets the number of small histories per kind and generator.

use std::time::Duration;

use history::{Nanos, Operations};

use super::*;
use crate::linearizable::calls::{Call, calls_of};
use crate::linearizable::numbers::{Numbered, Numbers};
use crate::linearizable::objects::collection::{CollectionObject, value};
use crate::linearizable::orders::{Orders, orders};
use crate::meter::Meter;
use crate::simulation::sized;
use crate::simulation::{Random, StepSimulation, cases};
use crate::{Budget, Spec};

const KINDS: [(Kind, Spec); 3] =
    [(Kind::Fifo, Spec::Queue), (Kind::Bag, Spec::UnorderedQueue), (Kind::Stack, Spec::Stack)];

const REMOVE: CollectionOp = CollectionOp::Remove;

/// The operations of a history, by position.
#[derive(Debug, Default)]
struct History(Vec<CollectionCall>);

impl History {
    /// Adds an operation; one without a result has an unknown outcome.
    fn add(&mut self, op: CollectionOp, ret: Option<CollectionRet>, (start, end): (u64, u64)) -> &mut Self {
        let end = ret.map(|_| Nanos(end));
        self.0.push(Call::new(self.0.len() as u32, op, ret, Nanos(start), end));
        self
    }

    fn insert(&mut self, value: u32, times: (u64, u64)) -> &mut Self {
        self.add(CollectionOp::Insert(ValueId(value)), Some(CollectionRet::Inserted), times)
    }

    fn remove(&mut self, value: u32, times: (u64, u64)) -> &mut Self {
        self.add(REMOVE, Some(CollectionRet::Removed(ValueId(value))), times)
    }

    fn remove_nothing(&mut self, times: (u64, u64)) -> &mut Self {
        self.add(REMOVE, Some(CollectionRet::Empty), times)
    }

    fn remove_unknown(&mut self, start: u64) -> &mut Self {
        self.add(REMOVE, None, (start, 0))
    }

    fn decide(&self, kind: Kind) -> Option<Decision> {
        let meter = Meter::start(&Budget::default());
        decide(kind, &self.0, &mut Poller::new(&meter)).expect("enough time")
    }

    /// Whether some order explains every result.
    fn is_legal(&self, kind: Kind) -> bool {
        let operations = Operations::default();
        let object = CollectionObject::new(&operations, kind);
        let numbers = Numbers::new(&object);
        let found = orders(&numbers, &numbers.calls(self.0.clone()), &[numbers.initial()], 0);
        found.expect("few operations") == Orders::Explained
    }

    /// Asserts that operations are a violation by themselves, also beside all removes of unknown outcome, and that they
    /// include the insert and a remove of their values.
    fn assert_proof(&self, kind: Kind, proof: &[u32]) {
        let is_named = |call: &&CollectionCall| proof.contains(&call.position);
        let part = |call: &CollectionCall| Some((value(call)?, call.op == REMOVE));
        let named: Vec<_> = self.0.iter().filter(is_named).filter_map(part).collect();
        let is_whole =
            |(value, is_remove)| named.contains(&(value, is_remove)) || !named.contains(&(value, !is_remove));
        assert!(self.0.iter().filter_map(part).all(is_whole), "{proof:?} is not whole: {:#?}", self.0);
        for with_pending in [false, true] {
            let is_pending = |call: &CollectionCall| with_pending && call.op == REMOVE && call.ret.is_none();
            let named = self.0.iter().filter(|call| is_named(call) || is_pending(call));
            assert!(!Self(named.cloned().collect()).is_legal(kind), "{proof:?} is no proof: {:#?}", self.0);
        }
    }
}

/// Times of an operation that does not end before some time.
fn scatter(earliest_end: u64, random: &mut Random) -> (u64, u64) {
    let end = earliest_end + random.below(14);
    (end.saturating_sub(random.below(8)), end)
}

/// Operations at random times. Most values are inserted before they are removed, and removed once.
fn scattered(random: &mut Random) -> History {
    let mut history = History::default();
    for value in 0..2 + random.below(4) as u32 {
        let times = scatter(0, random);
        if random.chance(10) {
            history.add(CollectionOp::Insert(ValueId(value)), None, times);
        } else {
            history.insert(value, times);
        }
        if random.chance(75) {
            history.remove(value, scatter(times.0, random));
        }
    }
    if random.chance(10) {
        history.remove(random.below(6) as u32, scatter(0, random));
    }
    for _ in 0..random.below(3) {
        history.remove_nothing(scatter(0, random));
    }
    for _ in 0..random.below(6).saturating_sub(2) {
        history.remove_unknown(scatter(0, random).0);
    }
    history
}

/// Mostly concurrent inserts, then mostly concurrent removes, some of unknown outcome. They need long proofs.
fn concurrent(random: &mut Random) -> History {
    let mut history = History::default();
    let times = |from: u64, random: &mut Random| {
        let start = from + random.below(8);
        (start, start + random.below(6))
    };
    for value in 0..4 {
        history.insert(value, times(0, random));
        if random.chance(60) {
            history.remove(value, times(7, random));
        }
    }
    history.remove_unknown(times(6, random).0).remove_unknown(times(6, random).0);
    history
}

/// Compares the decisions about random histories with all orders.
fn assert_agreement(kind: Kind, draw: fn(&mut Random) -> History) {
    let count = u64::from(cases(2_000, 25_000).cases);
    let (mut legal, mut illegal, mut undecided, mut longest_proof) = (0, 0, 0, 0);
    for seed in 0..count {
        let history = draw(&mut Random::new(seed));
        let expected = history.is_legal(kind);
        match history.decide(kind) {
            None => undecided += 1,
            Some(Decision::Legal) => {
                assert!(expected, "{kind:?} is illegal: {history:#?}");
                legal += 1;
            }
            Some(Decision::Illegal(proof)) => {
                assert!(!expected, "{kind:?} is legal, not illegal by {proof:?}: {history:#?}");
                history.assert_proof(kind, &proof);
                illegal += 1;
                longest_proof = longest_proof.max(proof.len());
            }
        }
    }
    let tally = format!("{kind:?}: {legal} legal, {illegal} illegal, {undecided} undecided, {longest_proof}");
    assert!(legal > count / 4 && illegal > count / 12, "{tally}");
    assert!(undecided <= if kind == Kind::Stack { count / 250 } else { 0 }, "{tally}");
    // Fewer histories may have no long proof.
    assert!(longest_proof > 5 || count < 5_000, "{tally}");
}

#[test]
fn decisions_about_scattered_operations_agree_with_all_orders() {
    for (kind, _) in KINDS {
        assert_agreement(kind, scattered);
    }
}

#[test]
fn decisions_about_concurrent_operations_agree_with_all_orders() {
    assert_agreement(Kind::Fifo, concurrent);
    assert_agreement(Kind::Stack, concurrent);
}

fn sizes() -> [usize; 2] {
    [1_000, sized(5_000, 100_000)]
}

/// A legal history of 8 clients. About one operation in `unknown_one_in` has an unknown outcome, or none if this is 0. Below
/// the depth there are more inserts than removes, above it fewer.
fn simulate((kind, spec): (Kind, Spec), operations: usize, depth: usize, unknown_one_in: u64) -> History {
    let (mut simulation, mut random) =
        (StepSimulation::new(spec, 8), Random::new(operations as u64 + unknown_one_in));
    while simulation.rows.operations.len() < operations {
        let inserts =
            random.chance(if simulation.state.as_array().map_or(0, Vec::len) < depth { 65 } else { 35 });
        let draw = (if inserts { 0 } else { 2 }, 0, 0);
        simulation.step(random.step(8, unknown_one_in, draw));
    }
    simulation.complete();
    let operations = simulation.finish().history().operations;
    let positions: Vec<u32> = (0..operations.len() as u32).collect();
    History(calls_of(&CollectionObject::new(&operations, kind), &operations, &positions))
}

/// Simulated histories of several sizes and depths.
fn simulations(kind: (Kind, Spec), unknown_one_in: u64) -> impl Iterator<Item = History> {
    let shapes = sizes().into_iter().flat_map(|size| [0, 3, 50, 5000].map(|depth| (size, depth)));
    shapes.map(move |(size, depth)| simulate(kind, size, depth, unknown_one_in))
}

#[test]
fn large_legal_histories_are_decided_also_with_wider_intervals() {
    let mut random = Random::new(1);
    let mut widened = |call: &CollectionCall| {
        let start = Nanos(call.start.0.saturating_sub(random.below(30)));
        let end = call.end().map(|end| Nanos(end.0 + random.below(30)));
        Call::new(call.position, call.op, call.ret, start, end)
    };
    for kind in KINDS {
        for history in
            [0, 100, 20, 5].into_iter().flat_map(|unknown_one_in| simulations(kind, unknown_one_in))
        {
            assert_eq!(history.decide(kind.0), Some(Decision::Legal), "{kind:?}");
            let widened = History(history.0.iter().map(&mut widened).collect());
            assert_eq!(widened.decide(kind.0), Some(Decision::Legal), "{kind:?}");
        }
    }
}

/// Operations on new values, one after the other, that no legal history contains.
fn contradictions(kind: Kind) -> Vec<[(CollectionOp, CollectionRet); 4]> {
    let [x, y] = [1_000_000, 1_000_001].map(ValueId);
    let insert = |value| (CollectionOp::Insert(value), CollectionRet::Inserted);
    let remove = |value| (REMOVE, CollectionRet::Removed(value));
    let wrongly_empty = [insert(x), (REMOVE, CollectionRet::Empty), remove(x), insert(y)];
    let removed_twice = [insert(x), remove(x), insert(y), remove(x)];
    let out_of_order = match kind {
        Kind::Fifo => Some([insert(x), insert(y), remove(y), remove(x)]),
        Kind::Stack => Some([insert(x), insert(y), remove(x), remove(y)]),
        Kind::Bag => None,
    };
    [wrongly_empty, removed_twice].into_iter().chain(out_of_order).collect()
}

#[test]
fn few_operations_prove_a_violation_of_a_large_history() {
    for kind in KINDS {
        for mut history in simulations(kind, 0) {
            let (operations, last) =
                (history.0.len(), history.0.iter().map(|call| call.start.0).max().unwrap());
            for contradiction in contradictions(kind.0) {
                history.0.truncate(operations);
                for (at, (op, ret)) in (1..).zip(contradiction) {
                    history.add(op, Some(ret), (last * at / 5, last * at / 5));
                }
                let decision = history.decide(kind.0);
                let Some(Decision::Illegal(proof)) = decision else { panic!("{kind:?} is {decision:?}") };
                assert!(proof.len() <= 8, "{kind:?}: {proof:?}");
                history.assert_proof(kind.0, &proof);
            }
        }
    }
}

#[test]
fn deep_stack_does_not_overflow_the_call_stack() {
    let depth: u32 = sized(20_000, 500_000);
    let times = |at: u32| (3 * u64::from(at), 3 * u64::from(at) + 4);
    let mut history = History::default();
    for value in 0..depth {
        history.insert(value, times(value)).remove(value, times(2 * depth - value));
    }
    assert_eq!(history.decide(Kind::Stack), Some(Decision::Legal));
    let removed = |value: u32| 2 * value as usize + 1;
    let [low, high] = [depth / 2, depth / 2 + 10].map(removed);
    (history.0[low].ret, history.0[high].ret) = (history.0[high].ret, history.0[low].ret);
    let decision = history.decide(Kind::Stack);
    assert!(matches!(&decision, Some(Decision::Illegal(proof)) if proof.len() <= 8), "{decision:?}");
}

#[test]
fn value_that_is_inserted_twice_is_not_decided() {
    let mut history = History::default();
    history.insert(0, (1, 2)).insert(0, (3, 4));
    assert_eq!(KINDS.map(|(kind, _)| history.decide(kind)), [None, None, None]);
}

#[test]
fn pending_remove_may_start_at_its_deadline_and_takes_one_value() {
    for (kind, removed, remaining) in [(Kind::Stack, (1, 2), (3, 4)), (Kind::Fifo, (3, 4), (1, 2))] {
        let mut history = History::default();
        history.insert(0, removed).insert(1, remaining).remove(0, (5, 6)).remove_unknown(6);
        assert_eq!(history.decide(kind), Some(Decision::Legal));
        history.insert(2, remaining);
        assert_eq!(history.decide(kind), Some(Decision::Illegal(vec![0, 1, 2, 3, 4])));
    }
}

#[test]
fn two_candidates_for_a_pending_remove_can_leave_a_stack_undecided() {
    let mut history = History::default();
    history.insert(0, (0, 2)).insert(1, (4, 4)).insert(2, (5, 11)).insert(3, (10, 11)).remove(0, (8, 15));
    assert_eq!(history.decide(Kind::Stack), Some(Decision::Illegal(vec![0, 1, 4])));
    assert_eq!(history.remove_unknown(13).decide(Kind::Stack), None);
}

#[test]
fn decision_ends_with_the_time() {
    let mut history = History::default();
    for value in 0..100_000 {
        history.insert(value, (1 + u64::from(value), 2 + u64::from(value))).remove_nothing((0, 1));
    }
    let meter = Meter::start(&Budget { time: Duration::ZERO, ..Budget::default() });
    for (kind, _) in KINDS {
        assert_eq!(decide(kind, &history.0, &mut Poller::new(&meter)), Err(Limit::Time), "{kind:?}");
    }
}
