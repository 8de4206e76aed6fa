//! Sequentially consistent histories: operations take effect one after another, but every process has its own
//! clock.

use history::{Nanos, Operation, Outcome};
use serde_json::Value;

use crate::Spec;
use crate::plain::{apply, empty};
use crate::rows::{Rows, operation};
use crate::simulation::{Draw as Invocation, invocation};

/// One operation: the process, the draw for its invocation, the pause before it, and the roll for its outcome.
pub(super) type Draw = (u8, Invocation, u8, u8);

pub(super) fn row(index: usize, process: u32, f: &str, key: &str, input: Value) -> Operation {
    Operation { node: None, key: Some(key.to_owned()), ..operation(index as u64, process, f, input) }
}

/// Appends a completed read or write of a value.
pub(super) fn push(rows: &mut Rows, process: u32, (f, key, value): (&str, &str, Value), call: u64) {
    let (input, output) = if f == "read" { (Value::Null, value) } else { (value, Value::Null) };
    rows.push(process, (f, input), (Outcome::Ok, output), (call, call + 5));
    rows.operations.last_mut().unwrap().key = Some(key.to_owned());
}

/// Runs drawn operations on some keys. Operations of unknown outcome may or may not take effect, and end their
/// process.
pub(super) fn play(spec: Spec, draws: &[Draw], processes: u32, keys: u8) -> Rows {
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
    rows.operations.sort_by_key(|operation| (operation.call, operation.process, operation.index));
    rows.operations.iter_mut().enumerate().for_each(|(at, operation)| operation.index = at as u64);
    rows
}
