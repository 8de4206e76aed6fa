//! Compares verdicts with independent oracles, and checks long histories.

use std::time::Duration;

use history::{Nanos, Operation, Outcome};
use serde_json::Value;

use crate::plain::{apply, empty};
use crate::rows::{Rows, operation};
use crate::simulation::{Draw as Invocation, invocation};
use crate::{Budget, CheckOutcome, Finding, Spec, sequential};

mod long;
mod oracle;
mod stale;

/// One operation: the process, the draw for its invocation, the pause before it, and the roll for its outcome.
type Draw = (u8, Invocation, u8, u8);

fn row(index: usize, process: u32, f: &str, key: &str, input: Value) -> Operation {
    Operation { node: None, key: Some(key.to_owned()), ..operation(index as u64, process, f, input) }
}

/// Appends completed reads and writes after all operations: process, function, key and value.
fn append(rows: &mut Rows, accesses: [(u32, &str, &str, Option<i64>); 4]) {
    let end = rows.operations.iter().filter_map(|row| row.ret).max().unwrap().0;
    for (call, (process, f, key, value)) in (end + 1..).step_by(10).zip(accesses) {
        let (input, output) = if f == "read" { (None, value) } else { (value, None) };
        rows.push(process, (f, input.into()), (Outcome::Ok, output.into()), (call, call + 5));
        rows.last().key = Some(key.to_owned());
    }
}

/// So much time that a busy machine decides nothing.
fn unhurried() -> Budget {
    Budget { time: Duration::from_hours(1), ..Budget::default() }
}

fn judge(spec: Spec, rows: &Rows) -> Finding {
    sequential(spec, &rows.history(), &unhurried()).unwrap()
}

fn outcome(spec: Spec, rows: &Rows) -> CheckOutcome {
    judge(spec, rows).result.outcome
}

/// A sequentially consistent history: drawn operations take effect one after another, but every process has its own clock.
/// Operations of unknown outcome may or may not take effect, and end their process.
fn play(spec: Spec, draws: &[Draw], processes: u32, keys: u8) -> Rows {
    let mut rows = Rows::default();
    let mut states = vec![empty(spec); usize::from(keys)];
    let mut clocks = vec![0_u64; processes as usize];
    let mut names: Vec<u32> = (0..processes).collect();
    let mut next_name = processes;
    for (at, (process, what, pause, roll)) in draws.iter().enumerate() {
        let process = usize::from(*process) % processes as usize;
        let key = what.1 / 3 % keys;
        let state = &mut states[usize::from(key)];
        let (f, input) = invocation(spec, *what, at, state);
        let mut operation = row(at, names[process], f, &format!("k{key}"), input);
        let clock = &mut clocks[process];
        operation.call = Nanos(*clock + u64::from(*pause % 4));
        *clock = operation.call.0 + u64::from(*pause / 4 % 4);
        operation.ret = Some(Nanos(*clock));
        operation.outcome = match roll {
            0..10 => Outcome::Fail,
            10..40 => Outcome::Info,
            _ => Outcome::Ok,
        };
        match operation.outcome {
            Outcome::Ok => operation.output = apply(spec, f, &operation.input, state),
            Outcome::Info if roll.is_multiple_of(2) => drop(apply(spec, f, &operation.input, state)),
            Outcome::Info | Outcome::Fail => {}
        }
        if operation.outcome == Outcome::Info {
            operation.ret = None;
            names[process] = next_name;
            next_name += 1;
        }
        rows.operations.push(operation);
    }
    rows.sorted()
}
