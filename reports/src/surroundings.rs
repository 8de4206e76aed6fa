//! The operations around the contradiction of an anomaly, on the same key, so that a reader can check the proof.

use checker::Anomaly;
use history::{NameId, Nanos, Operation, Operations, Outcome, ValueId};
use internal::lists::distinct;

/// How many operations are shown around an anomaly.
const MAX_OPERATIONS: usize = 300;
/// How many are shown even if the proof spans fewer.
const MIN_OPERATIONS: usize = 60;
/// How many are shown for all anomalies together.
const MAX_TOTAL: usize = 1500;

#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Surroundings {
    /// In the order of their invocations.
    pub(crate) operations: Vec<Operation>,
    /// The number of earlier operations of unknown outcome, which may take effect here.
    pub(crate) pending: usize,
}

/// The surroundings of anomalies, in their order. Those that exceed the limit are empty.
pub(crate) fn of_all<'a>(
    history: &Operations,
    anomalies: impl IntoIterator<Item = &'a Anomaly>,
) -> Vec<Surroundings> {
    let mut room = MAX_TOTAL;
    let one = |anomaly| {
        let found = Some(of(history, anomaly)).filter(|found| found.operations.len() <= room);
        room -= found.as_ref().map_or(0, |found| found.operations.len());
        found.unwrap_or_default()
    };
    anomalies.into_iter().map(one).collect()
}

/// The operations nearest to the contradiction: those from the first to the last one of the proof, and more if these are few.
fn of(history: &Operations, anomaly: &Anomaly) -> Surroundings {
    let proof = distinct(anomaly.operations.iter().filter_map(|index| history.position_of(*index)));
    let named = anomaly.contradiction.and_then(|index| history.position_of(index));
    let Some((&first, &last)) = proof.first().zip(proof.last()) else { return Surroundings::default() };
    let centre = named.unwrap_or(last);
    let object = Object::of(history, anomaly, &proof);
    let (mut before, mut after) = (centre, centre);
    let mut found = vec![centre];
    let end = history.ret(centre).unwrap_or(history.call(centre));
    // What came before explains more than what followed.
    let later_by = |at: usize| Nanos(history.call(at).saturating_sub(end).0.saturating_mul(3));
    while found.len() < MAX_OPERATIONS && (found.len() < MIN_OPERATIONS || before > first || after < last) {
        let earlier =
            before.checked_sub(1).map(|at| (history.call(centre).saturating_sub(history.call(at)), at));
        let later = (after + 1 < history.len()).then(|| (later_by(after + 1), after + 1));
        let Some((_, at)) = earlier.into_iter().chain(later).min() else { break };
        (before, after) = (before.min(at), after.max(at));
        found.extend(object.has(history, at).then_some(at));
    }
    // Earlier operations that still run then, as far as there is room.
    let start = found.iter().map(|at| history.call(*at)).min();
    let is_running = |at: &usize| {
        history.outcome(*at) == Outcome::Ok && history.ret(*at) >= start && object.has(history, *at)
    };
    let room = MAX_OPERATIONS - found.len();
    found.extend((0..before).rev().filter(is_running).take(room));
    let is_pending = |at: &usize| history.outcome(*at) == Outcome::Info && object.has(history, *at);
    Surroundings {
        operations: distinct(found).into_iter().map(|at| history.get(at)).collect(),
        pending: (0..before).filter(is_pending).count(),
    }
}

/// What the operations of an anomaly are about.
enum Object {
    /// All operations on a key. Without a key only those of the same functions, because other objects may have none either.
    Key(NameId, Vec<NameId>),
    /// Transactions with one of these keys.
    Transactions(Vec<ValueId>),
}

impl Object {
    fn of(history: &Operations, anomaly: &Anomaly, proof: &[usize]) -> Self {
        let functions = distinct(proof.iter().map(|at| history.function(*at)));
        let is_transaction = |function: &NameId| history.names().get(*function) == Some("txn");
        if !functions.iter().any(is_transaction) {
            return Self::Key(history.key(proof[0]), functions);
        }
        let steps = anomaly.cycle.iter().flat_map(|cycle| &cycle.steps);
        let cited = steps.flat_map(|step| &step.micro_operations).filter(|micro| micro.is_cited);
        let keys = cited.map(|micro| &micro.key).chain(&anomaly.key);
        let id = |key: &String| {
            let number = key.parse().ok().and_then(ValueId::of_small);
            history.values().find_str(key).or(number)
        };
        Self::Transactions(keys.filter_map(id).collect())
    }

    fn has(&self, history: &Operations, at: usize) -> bool {
        match self {
            Self::Key(key, functions) => {
                history.key(at) == *key && (*key != NameId::NONE || functions.contains(&history.function(at)))
            }
            Self::Transactions(keys) => {
                let values = history.values();
                let steps = values.list(history.input(at)).unwrap_or_default();
                // A poll has no key: it returns messages of any.
                let is_about = |step: &ValueId| {
                    values.list(*step).is_some_and(|step| step.get(1).is_none_or(|key| keys.contains(key)))
                };
                steps.iter().any(is_about)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::op::example;

    fn operation(index: u64, key: Option<&str>, f: &str, input: Value) -> Operation {
        let (key, call) = (key.map(str::to_owned), Nanos(10 * index));
        let outcome = if index == 1 { Outcome::Info } else { Outcome::Ok };
        Operation { index, f: f.into(), key, input, call, ret: Some(call + Nanos(5)), outcome, ..example() }
    }

    fn anomaly(operations: &[u64]) -> Anomaly {
        Anomaly { operations: operations.to_vec(), ..Anomaly::default() }
    }

    fn indices(found: &Surroundings) -> Vec<u64> {
        found.operations.iter().map(|operation| operation.index).collect()
    }

    #[test]
    fn operations_on_the_same_key_are_found() {
        let key = |index: u64| if index.is_multiple_of(3) { "x" } else { "y" };
        let history: Operations =
            (0..90).map(|index| operation(index, Some(key(index)), "write", json!(1))).collect();
        let found = of(&history, &anomaly(&[3, 60]));
        assert_eq!(indices(&found), (0..90).step_by(3).collect::<Vec<_>>());
    }

    #[test]
    fn transactions_on_a_key_of_the_anomaly_are_found() {
        let key = |index: u64| if index.is_multiple_of(2) { json!("l0") } else { json!(7) };
        let history: Operations =
            (0..20).map(|index| operation(index, None, "txn", json!([["append", key(index), 1]]))).collect();
        for (name, first) in [("l0", 0), ("7", 1)] {
            let of_key = Anomaly { key: Some(name.to_owned()), ..anomaly(&[4, 5]) };
            let expected: Vec<u64> = (0..20).filter(|index| index % 2 == first || *index == 5).collect();
            assert_eq!(indices(&of(&history, &of_key)), expected);
        }
    }

    #[test]
    fn earlier_operations_of_unknown_outcome_are_counted() {
        let history: Operations = (0..900).map(|index| operation(index, None, "add", json!(index))).collect();
        let found = of(&history, &anomaly(&[2, 800]));
        assert_eq!((found.operations.len(), found.pending), (MAX_OPERATIONS, 1));
    }

    #[test]
    fn long_operation_that_began_earlier_is_found() {
        let add = |index| operation(index, None, "add", json!(index));
        let history: Operations =
            [Operation { ret: Some(Nanos(9000)), ..add(0) }].into_iter().chain((1..900).map(add)).collect();
        assert_eq!(indices(&of(&history, &anomaly(&[799, 800])))[0], 0);
    }

    proptest! {
        #[test]
        fn number_of_operations_is_limited(
            operations in 1_u64..900,
            proof in proptest::collection::vec(proptest::collection::vec(0_u64..1000, 0..4), 0..40),
        ) {
            let history: Operations = (0..operations).map(|index| operation(index, None, "add", json!(1))).collect();
            let anomalies: Vec<Anomaly> = proof.iter().map(|proof| anomaly(proof)).collect();
            let found = of_all(&history, &anomalies);
            prop_assert_eq!(found.len(), anomalies.len());
            prop_assert!(found.iter().all(|found| found.operations.len() <= MAX_OPERATIONS));
            prop_assert!(found.iter().map(|found| found.operations.len()).sum::<usize>() <= MAX_TOTAL);
        }
    }
}
