//! Compares the check with all orders of small random histories on a plain store over JSON.

use std::collections::BTreeMap;

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::rows::{Rows, operation};
use crate::simulation::cases;
use crate::{Budget, CheckOutcome, etcd};

/// Value, mod revision, version, lease.
type Keys = BTreeMap<String, (Value, i64, i64, Value)>;

#[derive(Debug, Clone, PartialEq)]
struct Plain {
    /// The keys at every revision; the first one is 1.
    past: Vec<Keys>,
    /// Whether a lease may expire.
    leases: BTreeMap<i64, bool>,
}

fn listed(keys: &Keys, scope: &[Value]) -> Value {
    let [start, end, limit] = scope else { panic!("{scope:?}") };
    let (start, end) = (start.as_str().unwrap(), end.as_str().unwrap());
    let is_asked = |key: &str| if end.is_empty() { key == start } else { start <= key && key < end };
    let found: Vec<Value> = keys
        .iter()
        .filter(|(key, _)| is_asked(key))
        .map(|(key, (value, modified, version, _))| json!([key, value, modified, version]))
        .collect();
    let limit = limit.as_u64().unwrap() as usize;
    let shown = if limit == 0 { found.len() } else { limit.min(found.len()) };
    json!([found.len(), found[..shown]])
}

impl Plain {
    fn new() -> Self {
        Self { past: vec![Keys::new()], leases: BTreeMap::new() }
    }

    fn revision(&self) -> usize {
        self.past.len()
    }

    fn keys(&self) -> Keys {
        self.past.last().unwrap().clone()
    }

    /// The output of a request, or `None` if the server rejects it. `lease` is the id of a new lease.
    fn apply(&mut self, f: &str, input: &Value, lease: &Value) -> Option<Value> {
        match f {
            "range" => {
                let input = input.as_array().unwrap();
                let asked = input[3].as_u64().unwrap() as usize;
                let keys = self.past.get(if asked == 0 { self.revision() } else { asked } - 1)?;
                Some(json!([self.revision(), listed(keys, &input[..3])]))
            }
            "lease-grant" => {
                self.leases.insert(lease.as_i64()?, input == 0);
                Some(json!([self.revision(), lease]))
            }
            "lease-revoke" => {
                self.revoke(input);
                Some(json!(self.revision()))
            }
            _ => self.txn(input),
        }
    }

    fn revoke(&mut self, lease: &Value) {
        let mut keys = self.keys();
        keys.retain(|_, (.., attached)| attached != lease);
        self.leases.remove(&lease.as_i64().unwrap());
        if keys != self.keys() {
            self.past.push(keys);
        }
    }

    fn txn(&mut self, input: &Value) -> Option<Value> {
        let mut keys = self.keys();
        let holds = |condition: &Value| {
            let (modified, version) = keys
                .get(condition[0].as_str().unwrap())
                .map_or((0, 0), |(_, modified, version, _)| (*modified, *version));
            if condition[1].is_null() { condition[2] == version } else { condition[1] == modified }
        };
        let matched = input[0].as_array().unwrap().iter().all(holds);
        let (next, mut is_changed, mut results) = (self.revision() as i64 + 1, false, Vec::new());
        for step in input[if matched { 1 } else { 2 }].as_array().unwrap() {
            let key = step[1].as_str().unwrap();
            results.push(match step[0].as_str().unwrap() {
                "range" => listed(&keys, &step.as_array().unwrap()[1..]),
                "delete" => {
                    let existed = keys.remove(key).is_some();
                    is_changed |= existed;
                    json!(i32::from(existed))
                }
                _ => {
                    if step[3] == true && !self.leases.contains_key(&step[4].as_i64().unwrap()) {
                        return None;
                    }
                    let version = keys.get(key).map_or(0, |(_, _, version, _)| *version) + 1;
                    keys.insert(key.to_owned(), (step[2].clone(), next, version, step[4].clone()));
                    is_changed = true;
                    Value::Null
                }
            });
        }
        if is_changed {
            self.past.push(keys);
        }
        Some(json!([self.revision(), matched, results]))
    }
}

/// Whether some order of the operations explains all outputs.
fn is_explained(rows: &[Operation], done: u32, store: &Plain) -> bool {
    let open = || rows.iter().enumerate().filter(|(at, _)| done >> at & 1 == 0);
    let ends = open().filter(|(_, row)| row.outcome == Outcome::Ok).map(|(_, row)| row.ret.unwrap());
    let Some(horizon) = ends.min() else { return true };
    for (at, row) in open().filter(|(_, row)| row.call <= horizon) {
        let mut next = store.clone();
        let lease = if row.f == "lease-grant" { row.output[1].clone() } else { Value::Null };
        let output = next.apply(&row.f, &row.input, &lease);
        let is_fit =
            if row.outcome == Outcome::Ok { output.as_ref() == Some(&row.output) } else { next != *store };
        if is_fit && is_explained(rows, done | 1 << at, &next) {
            return true;
        }
    }
    let expiring = store.leases.iter().filter(|(_, may_expire)| **may_expire);
    expiring.into_iter().any(|(lease, _)| {
        let mut next = store.clone();
        next.revoke(&json!(lease));
        next.revision() > store.revision() && is_explained(rows, done, &next)
    })
}

type Draw = (usize, u8, u8, u8);

/// A request with small arguments.
fn request(store: &Plain, (_, kind, a, b): Draw) -> (&'static str, Value) {
    let key = |number: u8| ["a", "b"][usize::from(number % 2)];
    let text = |value: u8| ["x", "y"][usize::from(value / 2 % 2)];
    let lease = store.leases.keys().nth(usize::from(b % 2)).copied();
    let put = |number: u8, value: u8| match lease.filter(|_| value.is_multiple_of(3)) {
        Some(lease) => json!(["put", key(number), text(value), true, lease]),
        None => json!(["put", key(number), text(value), false]),
    };
    let asked = if b % 4 == 0 { 1 + usize::from(b / 4) % store.revision() } else { 0 };
    let range = json!(["range", "a", if a % 3 == 0 { "" } else { "c" }, a / 3 % 2]);
    let condition = if a % 2 == 0 {
        json!([key(b), store.keys().get(key(b)).map_or(0, |(_, modified, ..)| *modified)])
    } else {
        json!([key(b), null, 1 + b % 2])
    };
    match kind % 12 {
        0..=2 => ("range", json!([key(a), "", 0, asked])),
        3 => ("range", json!(["a", "c", b % 3, asked])),
        4..=6 => ("txn", json!([[], [put(a, b)], []])),
        7 => ("txn", json!([[], [["delete", key(a)]], []])),
        8 => ("txn", json!([[condition], [put(a, b), range], [range]])),
        9 => ("txn", json!([[condition], [["delete", key(a)], put(a ^ 1, b)], [put(a, b)]])),
        10 => ("lease-grant", json!(if a % 2 == 0 { 0 } else { 7200 })),
        _ => lease.map_or(("range", json!(["a", "c", 0, 0])), |lease| ("lease-revoke", json!(lease))),
    }
}

/// The history of concurrent clients. Some abandon their request, which takes effect later or never.
fn history(draws: &[Draw]) -> Rows {
    const CLIENTS: usize = 3;
    let (mut store, mut rows) = (Plain::new(), Rows::default());
    let (mut open, mut abandoned) = ([const { None }; CLIENTS], Vec::new());
    let first = ("range", json!(["a", "", 0, 0]));
    for (now, draw) in draws.iter().enumerate() {
        let now = Nanos(now as u64);
        let Some(slot) = open.get_mut(draw.0) else {
            let expiring =
                store.leases.iter().find(|(_, may_expire)| **may_expire).map(|(lease, _)| json!(lease));
            match (abandoned.pop(), expiring) {
                (Some(at), _) => {
                    let row: &Operation = &rows.operations[at];
                    store.apply(&row.f, &row.input, &Value::Null);
                }
                (None, Some(lease)) => store.revoke(&lease),
                _ => {}
            }
            continue;
        };
        if let Some((at, output)) = slot.take() {
            let row: &mut Operation = &mut rows.operations[at];
            match output {
                None if draw.1 < 50 => abandoned.push(at),
                None => match store.apply(&row.f, &row.input, &json!(100 + at)) {
                    // Clients use a lease only after its id was returned.
                    Some(output) if row.f == "lease-grant" => {
                        (row.ret, row.outcome, row.output) = (Some(now), Outcome::Ok, output);
                    }
                    output => *slot = output.is_some().then_some((at, output)),
                },
                Some(output) => (row.ret, row.outcome, row.output) = (Some(now), Outcome::Ok, output),
            }
        } else {
            let (f, input) = if rows.operations.is_empty() { first.clone() } else { request(&store, *draw) };
            let at = rows.operations.len();
            *slot = Some((at, None));
            rows.operations.push(Operation { call: now, ..operation(at as u64, at as u32, f, input) });
        }
    }
    rows
}

/// Changes one number, key or value of an output.
fn falsify(output: &mut Value, place: &mut usize, by: i64) {
    match output {
        Value::Array(items) => items.iter_mut().for_each(|item| falsify(item, place, by)),
        Value::Null | Value::Bool(_) => {}
        leaf => {
            if *place == 0 {
                *leaf = match &*leaf {
                    Value::Number(number) => json!((number.as_i64().unwrap() + by).max(0)),
                    other => json!(if other == "x" || other == "a" { "y" } else { "x" }),
                };
            }
            *place = place.wrapping_sub(1);
        }
    }
}

/// One operation a line.
fn shown(rows: &Rows) -> String {
    let line = |row: &Operation| {
        let ret = row.ret.map(|ret| ret.0);
        format!("{}-{ret:?} {} {} -> {:?} {}\n", row.call.0, row.f, row.input, row.outcome, row.output)
    };
    rows.operations.iter().map(line).collect()
}

/// An answer with revision 1 shows that the store was empty at first.
fn begins_empty(rows: &Rows) -> bool {
    rows.operations.iter().any(|row| row.outcome == Outcome::Ok && row.output[0] == 1)
}

fn draws(steps: usize) -> impl Strategy<Value = Vec<Draw>> {
    proptest::collection::vec((0..4_usize, any::<u8>(), any::<u8>(), any::<u8>()), 4..steps)
}

proptest! {
    #![proptest_config(cases(3_000, 30_000))]

    #[test]
    fn simulated_history_is_valid(draws in draws(200)) {
        let rows = history(&draws);
        let finding = etcd(&rows.history(), &Budget::default()).unwrap();
        prop_assert!(!begins_empty(&rows) || finding.result.outcome == CheckOutcome::Valid, "{}\n{:?}", shown(&rows), finding);
    }

    #[test]
    fn small_history_has_the_verdict_of_all_orders(
        draws in draws(24), row in any::<prop::sample::Index>(), mut place in 0..8_usize, by in -2..3_i64
    ) {
        let mut rows = history(&draws);
        if !rows.operations.is_empty() {
            let row = row.index(rows.operations.len());
            falsify(&mut rows.operations[row].output, &mut place, by);
        }
        if let (true, Ok(finding)) = (begins_empty(&rows), etcd(&rows.history(), &Budget::default())) {
            let is_valid = is_explained(&rows.operations, 0, &Plain::new());
            let expected = if is_valid { CheckOutcome::Valid } else { CheckOutcome::Violation };
            prop_assert_eq!(finding.result.outcome, expected, "{}\n{:?}", shown(&rows), finding);
        }
    }
}
