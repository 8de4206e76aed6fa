//! Compares locks and semaphores that belong to their clients with an exhaustive search over [`crate::oracle::permits`].

use history::{Nanos, NodeId, Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::oracle::{explains, permits};
use crate::rows::{Rows, operation};
use crate::simulation::cases;
use crate::{Budget, CheckOutcome, OwnedLock};

/// A model, its number of permits, and whether several clients can hold them.
type Lock = (&'static str, (usize, bool));

const LOCKS: [Lock; 4] = [
    ("fenced-mutex", (1, false)),
    ("reentrant-mutex", (99, false)),
    ("semaphore:1", (1, true)),
    ("semaphore:2", (2, true)),
];

/// The client, whether it acquires, and two random numbers.
type Draw = (u32, bool, u8, u8);

const CLIENTS: usize = 3;

/// The result of a client, which can name it. In maps, 0 is no token.
fn output(client: u32, is_named: bool, result: Value) -> Value {
    match result {
        Value::Bool(_) => result,
        _ if is_named => json!({"client": format!("c{client}"), "fence": result}),
        _ if result == 0 => Value::Null,
        _ => result,
    }
}

/// Clients use a lock, and go on as a new process after every operation of unknown outcome. Such an operation takes effect at
/// once, later, or never. The node of an operation is its client.
fn play((_, rules): Lock, draws: &[Draw], are_named: bool) -> Rows {
    let (mut rows, mut state) = (Rows::default(), json!([0, []]));
    let (mut crashes, mut idle_from, mut pending) = ([0; CLIENTS], [0; CLIENTS], Vec::new());
    for (at, (client, acquires, roll, slack)) in draws.iter().copied().enumerate() {
        let (now, who) = (100 + 10 * at as u64, client as usize);
        if slack % 4 == 0
            && let Some(late) = pending.pop()
        {
            state = permits(rules, &rows.operations[late], &state).unwrap();
        }
        let times = (idle_from[who].max(now - u64::from(slack % 32)), now + u64::from(slack / 32));
        idle_from[who] = times.1 + 1;
        let f = if acquires { "acquire" } else { "release" };
        let process = client + crashes[who] * CLIENTS as u32;
        let next = state[0].as_u64().unwrap() + 1 + u64::from(roll % 2);
        let row = |outcome, output| {
            let (node, call, ret) =
                (Some(NodeId(format!("c{client}"))), Nanos(times.0), Some(Nanos(times.1)));
            Operation { node, call, ret, outcome, output, ..operation(at as u64, process, f, Value::Null) }
        };
        if roll >= 40 {
            // The first result that is possible.
            for result in &[json!(next), state[0].clone(), Value::Null, json!(false)][usize::from(roll % 3)..]
            {
                let row = row(Outcome::Ok, output(client, are_named, result.clone()));
                let Some(after) = permits(rules, &row, &state) else { continue };
                state = after;
                rows.operations.push(row);
                break;
            }
            continue;
        }
        rows.operations.push(row(Outcome::Info, Value::Null));
        crashes[who] += 1;
        match roll % 3 {
            0 => state = permits(rules, rows.operations.last().unwrap(), &state).unwrap(),
            1 => pending.push(rows.operations.len() - 1),
            _ => {}
        }
    }
    rows
}

proptest! {
    #![proptest_config(cases(4000, 10_000))]

    #[test]
    fn verdict_on_locks_agrees_with_the_reference_object(
        lock in proptest::sample::select(&LOCKS[..]),
        draws in proptest::collection::vec((0..CLIENTS as u32, any::<bool>(), any::<u8>(), any::<u8>()), 1..10),
        are_named: bool,
        lied in proptest::option::weighted(0.7, (0..10_usize, 0..4_usize)),
    ) {
        let mut rows = play(lock, &draws, are_named);
        let answered = rows.operations.iter_mut().filter(|row| row.outcome == Outcome::Ok);
        let mut answered: Vec<_> = answered.collect();
        prop_assume!(!answered.is_empty());
        if let Some((which, result)) = lied {
            let which = which % answered.len();
            let row = &mut answered[which];
            let result = [json!(false), Value::Null, json!(1), json!(3)][result].clone();
            row.output = output(row.process.0 % CLIENTS as u32, are_named, result);
        }
        let is_legal = explains(&rows, &[json!([0, []])], |operation, state| Vec::from_iter(permits(lock.1, operation, state)));
        prop_assert!(is_legal || lied.is_some(), "what was played is legal: {:#?}", rows);
        let found = OwnedLock::find(lock.0).unwrap().judge(&rows.history(), &Budget::default()).unwrap();
        match found.result.outcome {
            CheckOutcome::Valid => prop_assert!(is_legal, "{}: {:#?}", lock.0, rows),
            CheckOutcome::Violation => prop_assert!(!is_legal, "{}: {:#?} {:#?}", lock.0, found, rows),
            CheckOutcome::Unknown => {
                let is_certain = |process| rows.operations.iter().any(|row| row.process == process && row.output.get("client").is_some());
                prop_assert!(!rows.operations.iter().all(|row| is_certain(row.process)), "{}: {:#?}", lock.0, rows);
            }
        }
    }
}
