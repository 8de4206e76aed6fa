//! Replicated logs with stale reads: a replica answers from a beginning of the log, which never gets shorter for a
//! process and includes its own writes. Such histories are sequentially consistent, and seldom linearizable.
//!
//! Keys, functions and values are those of the workload `register`: every fifth key has repeated values, and most
//! compare-and-sets expect what their client has read.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::simulation::Random;
use crate::{Claim, linearizable};

#[derive(Debug, Clone, Copy)]
struct Shape {
    seed: u64,
    operations: usize,
    clients: usize,
    /// The maximum number of entries that a replica lacks.
    lag: u64,
    /// The time of an operation before and after it takes effect.
    latency: u64,
    /// Operations of unknown outcome among a thousand.
    unknown: u64,
    /// Only reads, and writes of unique values, as in the workload `sessions`.
    is_plain: bool,
}

const DEFAULT: Shape =
    Shape { seed: 1, operations: 2751, clients: 15, lag: 40, latency: 3000, unknown: 10, is_plain: false };

/// A client: its process, its times, how much of the log it has seen, and its last value of every key.
#[derive(Debug, Clone, Default)]
struct Client {
    process: u32,
    free: u64,
    steps: u64,
    seen: usize,
    observed: BTreeMap<u64, Value>,
}

/// The values of every key with their positions in the log.
type Log = BTreeMap<u64, Vec<(usize, Value)>>;

fn value_at(log: &Log, key: u64, position: usize) -> Value {
    let values = log.get(&key).map_or(&[][..], Vec::as_slice);
    let after = values.partition_point(|(at, _)| *at <= position);
    after.checked_sub(1).map_or(Value::Null, |last| values[last].1.clone())
}

fn stale(shape: Shape) -> Rows {
    let mut random = Random::new(shape.seed);
    let (mut rows, mut log, mut length, mut now) = (Rows::default(), Log::new(), 0_usize, 1);
    let process = |process| Client { process, ..Client::default() };
    let mut clients: Vec<Client> = (0..shape.clients as u32).map(process).collect();
    for at in 0..shape.operations {
        let next = (0..clients.len()).min_by_key(|at| clients[*at].free).unwrap();
        let reads_only = 3 * next >= 2 * clients.len();
        let client = &mut clients[next];
        now = client.free.max(now) + 1 + random.below(1000);
        let key = client.steps / 60 + random.below(8);
        client.steps += 1;
        let is_repeated = !shape.is_plain && key.is_multiple_of(5);
        let new = json!(if is_repeated { 1 + random.below(5) } else { 10 + at as u64 });
        let (f, input) = match random.below(100) {
            roll if reads_only || roll < 25 => ("read", Value::Null),
            roll if shape.is_plain || roll < 70 => ("write", new.clone()),
            _ => ("cas", json!([client.observed.get(&key).cloned().unwrap_or(json!(1)), new])),
        };
        let mut operation = row(at, client.process, f, &format!("k{key}"), input);
        operation.call = Nanos(now.saturating_sub(random.below(shape.latency)).max(client.free));
        client.free = now + 1 + random.below(shape.latency);
        (operation.ret, operation.outcome) = (Some(Nanos(client.free)), Outcome::Ok);
        client.free += 1;
        if f == "read" {
            client.seen = client.seen.max(length.saturating_sub(random.below(shape.lag) as usize));
            operation.output = value_at(&log, key, client.seen);
            client.observed.insert(key, operation.output.clone());
        } else {
            let matches = f == "write" || operation.input[0] == value_at(&log, key, length);
            let is_unknown = random.below(1000) < shape.unknown;
            if matches && !(is_unknown && random.chance(50)) {
                length += 1;
                log.entry(key).or_default().push((length, new.clone()));
            }
            if is_unknown {
                (operation.ret, operation.outcome) = (None, Outcome::Info);
                (client.process, client.seen) = (client.process + shape.clients as u32, 0);
            } else {
                client.seen = length;
                operation.output = if f == "cas" { json!(matches) } else { Value::Null };
                client.observed.extend(matches.then_some((key, new)));
            }
        }
        rows.operations.push(operation);
    }
    rows.operations.sort_by_key(|operation| (operation.call, operation.index));
    rows.operations.iter_mut().enumerate().for_each(|(at, operation)| operation.index = at as u64);
    rows
}

#[test]
fn stale_reads_of_thousands_of_operations_are_sequentially_consistent() {
    let shapes = [
        DEFAULT,
        Shape { seed: 2, unknown: 30, ..DEFAULT },
        Shape { seed: 3, lag: 300, ..DEFAULT },
        Shape { seed: 4, clients: 30, latency: 10_000, ..DEFAULT },
        Shape { seed: 5, operations: 6000, ..DEFAULT },
    ];
    for shape in shapes {
        let rows = stale(shape);
        let strict = linearizable(Spec::Register, &rows.history(), &unhurried()).unwrap().result;
        assert_eq!(strict.outcome, CheckOutcome::Violation, "{shape:?}");
        let result = judge(Spec::Register, &rows).result;
        assert_eq!(result.outcome, CheckOutcome::Valid, "{shape:?}: {result:?}");
        for weaker in [Claim::Sessions, "monotonic-writes".parse().unwrap()] {
            let findings = weaker.judge(Spec::Register, &rows.history(), &unhurried()).unwrap();
            findings
                .iter()
                .for_each(|found| assert_eq!(found.result.outcome, CheckOutcome::Valid, "{found:?}"));
        }
    }
}

/// The memory is too small for the steps that need a number for each pair of an operation and a process.
#[test]
fn unique_values_are_decided_with_thousands_of_short_processes() {
    let plain = Shape { operations: 20_000, unknown: 200, is_plain: true, ..DEFAULT };
    let budget = Budget { memory_bytes: 32 << 20, ..unhurried() };

    for shape in [plain, Shape { seed: 2, lag: 300, ..plain }, Shape { seed: 3, latency: 10_000, ..plain }] {
        let result = sequential(Spec::Register, &stale(shape).history(), &budget).unwrap().result;
        assert_eq!(result.outcome, CheckOutcome::Valid, "{shape:?}: {result:?}");
    }
}

/// One read of a value that its process had read as replaced.
#[test]
fn process_that_goes_back_among_thousands_of_stale_reads_is_a_violation() {
    for seed in 1..4 {
        let mut rows = stale(Shape { seed, ..DEFAULT });
        let accesses = [(900, "write", 1), (900, "write", 2), (901, "read", 2), (901, "read", 1)];
        append(&mut rows, accesses.map(|(process, f, value)| (process, f, "new", Some(value))));
        let finding = judge(Spec::Register, &rows);
        assert_eq!(finding.result.outcome, CheckOutcome::Violation, "{seed}");
        assert_eq!(finding.anomalies[0].key.as_deref(), Some("new"));
    }
}

/// Additions to a set, and stale reads of it.
fn stale_set(seed: u64, operations: usize) -> Rows {
    let (mut random, mut rows, mut log) = (Random::new(seed), Rows::default(), Vec::new());
    let mut seen = [0; 12];
    for at in 0..operations {
        let client = random.below(12) as usize;
        let (call, ret) = (10 * at as u64, 10 * at as u64 + 5);
        if random.chance(30) {
            seen[client] = log.len().saturating_sub(random.below(30) as usize).max(seen[client]);
            let read = json!(log[..seen[client]]);
            rows.push(client as u32, ("read", Value::Null), (Outcome::Ok, read), (call, ret));
        } else {
            log.push(json!(at));
            seen[client] = log.len();
            rows.push(client as u32, ("add", json!(at)), (Outcome::Ok, Value::Null), (call, ret));
        }
    }
    rows
}

#[test]
fn stale_reads_of_a_growing_set_are_sequentially_consistent() {
    for seed in 1..5 {
        let mut rows = stale_set(seed, 3000);
        assert_eq!(judge(Spec::Set, &rows).result.outcome, CheckOutcome::Valid, "{seed}");
        let mut reads = rows.operations.iter_mut().filter(|row| row.f == "read" && row.output != json!([]));
        let lost = reads.nth(100).unwrap().output.as_array_mut().unwrap().remove(0);
        let finding = judge(Spec::Set, &rows);
        assert_eq!(finding.result.outcome, CheckOutcome::Violation, "{seed} without {lost}");
        assert!(finding.anomalies[0].details.iter().any(|line| line.contains("did not read")), "{finding:?}");
    }
}
