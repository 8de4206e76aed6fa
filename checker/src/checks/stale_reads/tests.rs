//! A simulated register with stale reads.

use history::Outcome;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::CheckOutcome;
use crate::rows::Rows;
use crate::simulation::cases;

const BOUND: u64 = 100;
/// The maximum time between the effect of an operation and its invocation or completion.
const SLACK: u64 = 25;

/// The random numbers of one step, which takes 10 ns.
type Draw = (u8, u8, u8, u8);

/// Reads return the value that the register had `age` before their effect, or up to [`BOUND`] later.
fn register(draws: &[Draw], age: u64) -> Rows {
    let mut rows = Rows::default();
    let mut written: Vec<(u64, Value)> = vec![(0, Value::Null)];
    for (step, (kind, amount, before, after)) in draws.iter().enumerate() {
        let now = 1000 + 10 * step as u64;
        let time = (now - u64::from(*before) % SLACK, now + u64::from(*after) % SLACK);
        let process = step as u32;
        if kind % 3 == 0 {
            let (outcome, happens) =
                [(Outcome::Ok, true), (Outcome::Info, true), (Outcome::Info, false)][usize::from(amount % 3)];
            rows.push(process, ("write", json!(step)), (outcome, Value::Null), time);
            if happens {
                written.push((now, json!(step)));
            }
        } else {
            let moment = now - age + u64::from(*amount) % (BOUND - SLACK);
            let held =
                written.iter().rfind(|(since, _)| *since <= moment.min(now)).expect("something was there");
            rows.push(process, ("read", Value::Null), (Outcome::Ok, held.1.clone()), time);
        }
    }
    rows
}

fn judge(rows: &Rows) -> Finding {
    stale_reads(Duration::from_nanos(BOUND), &rows.history(), &Budget::default()).unwrap()
}

proptest! {
    #![proptest_config(cases(2000, 2000))]

    #[test]
    fn reads_within_the_bound_are_valid(draws in proptest::collection::vec(any::<Draw>(), 1..80)) {
        let finding = judge(&register(&draws, BOUND - SLACK));
        prop_assert_ne!(finding.result.outcome, CheckOutcome::Violation, "{:?}", finding);
    }
}

#[test]
fn read_beyond_the_bound_is_a_violation() {
    let draws: Vec<Draw> = (0..200).map(|step| (step, 0, 0, 0)).collect();
    assert_eq!(judge(&register(&draws, BOUND)).result.outcome, CheckOutcome::Valid);
    let finding = judge(&register(&draws, BOUND + 4 * 30));
    assert_eq!(finding.anomalies[0].kind, "stale");
}
