//! The services that programs may use beside other nodes, as in Maelstrom: three key-value stores and a source of timestamps.
//!
//! | name | guarantee |
//! |---|---|
//! | `lin-kv` | linearizable |
//! | `seq-kv` | sequentially consistent over all keys: a node may see old states, in their order |
//! | `lww-kv` | eventually consistent: the last write wins, so writes may be lost |
//! | `lin-tso` | growing timestamps, from 0 |
//!
//! The stores answer `read` (`key`), `write` (`key`, `value`) and `cas` (`key`, `from`, `to`), where keys and values are any JSON.
//! They are state machines without I/O: the seed and the requests determine all answers. Stale answers are as frequent as the
//! guarantee permits, because a program that does not expect them has a bug.

use std::collections::{BTreeMap, VecDeque};

use history::NodeId;
use serde_json::{Map, Value, json};
use workloads::Rng;

/// The body of a message.
type Body = Map<String, Value>;

/// Answers the request of a node; `None` if there is no answer. The caller adds `in_reply_to`.
pub type Service = Box<dyn FnMut(&NodeId, &Body) -> Option<Body> + Send>;

/// Error codes of the protocol.
pub(super) const UNAVAILABLE: i64 = 11;
pub(super) const ABSENT: i64 = 20;
pub(super) const MISMATCH: i64 = 22;

/// How many old states `seq-kv` remembers.
const OLD_STATES: usize = 31;
/// The most that a store holds, measured as JSON.
const STORE_LIMIT_BYTES: usize = 128 << 20;
/// What each key counts beside its text and its value.
const KEY_OVERHEAD_BYTES: usize = 64;
/// The copies of `lww-kv`.
const COPIES: usize = 2;

/// All services by name.
pub fn services(seed: u64) -> BTreeMap<String, Service> {
    let mut linearizable = Store::new();
    let draws = |stream| Draws { seed, stream, drawn: 0 };
    let mut sequential = Sequential { draws: draws(0), ..Sequential::default() };
    let mut eventual = Eventual { draws: draws(1), copies: Default::default() };
    let mut next = 0_u64;
    let timestamps = move |_: &NodeId, request: &Body| {
        let answer = (request.get("type")? == "ts").then(|| body(json!({"type": "ts_ok", "ts": next})));
        next += u64::from(answer.is_some());
        answer
    };
    let all: [(&str, Service); 4] = [
        ("lin-kv", Box::new(move |_, request| execute(request, &mut linearizable))),
        ("seq-kv", Box::new(move |node, request| sequential.answer(node, request))),
        ("lww-kv", Box::new(move |_, request| eventual.answer(request))),
        ("lin-tso", Box::new(timestamps)),
    ];
    all.into_iter().map(|(name, service)| (name.to_owned(), limited(service, STORE_LIMIT_BYTES))).collect()
}

/// A service that refuses writes beyond a size. Each key counts with the largest value that was sent for it.
fn limited(mut service: Service, limit_bytes: usize) -> Service {
    let mut sizes = BTreeMap::<String, usize>::new();
    let mut free_bytes = limit_bytes;

    Box::new(move |node, request| {
        if matches!(request.get("type")?.as_str(), Some("write" | "cas")) {
            let key = key(request);
            let values = ["value", "to"].into_iter().filter_map(|name| request.get(name));
            let size =
                KEY_OVERHEAD_BYTES + key.len() + values.map(|value| value.to_string().len()).sum::<usize>();

            let growth = size.saturating_sub(sizes.get(&key).copied().unwrap_or_default());
            if growth > free_bytes {
                let text = format!("the store is full: shakedown limits it to {} MiB", limit_bytes >> 20);
                return Some(error(UNAVAILABLE, &text));
            }
            free_bytes -= growth;
            *sizes.entry(key).or_default() += growth;
        }
        service(node, request)
    })
}

fn error(code: i64, text: &str) -> Body {
    body(json!({"type": "error", "code": code, "text": text}))
}

/// A value as Clojure prints it.
fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => format!("[{}]", items.iter().map(edn).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let field = |(name, value)| format!("{} {}", json!(name), edn(value));
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        scalar => scalar.to_string(),
    }
}

fn body(value: Value) -> Body {
    match value {
        Value::Object(body) => body,
        other => unreachable!("invariant: `{other}` is not the body of a message"),
    }
}

/// The key of a request as JSON, because `1` and `"1"` are different keys.
fn key(request: &Body) -> String {
    request.get("key").unwrap_or(&Value::Null).to_string()
}

/// The answer to a request about a key that holds a value, and the new value if it changes. `None` for unknown requests, which are
/// not answered.
fn effect(held: Option<&Value>, request: &Body) -> Option<(Body, Option<Value>)> {
    let kind = request.get("type")?.as_str()?;
    let error = |code, text: &str| Some((error(code, text), None));

    // Libraries omit fields that are null or unused, such as `from` of a key that is to be created.
    let field = |name| request.get(name).unwrap_or(&Value::Null);
    let creates = !matches!(field("create_if_not_exists"), Value::Null | Value::Bool(false));

    // Programs parse the texts of errors, so these are part of the protocol.
    let written = match (kind, held) {
        ("write", _) => field("value"),
        ("cas", Some(held)) if held == field("from") => field("to"),
        ("cas", None) if creates => field("to"),
        ("read", Some(held)) => return Some((body(json!({"type": "read_ok", "value": held})), None)),
        ("read" | "cas", None) => return error(ABSENT, "key does not exist"),
        ("cas", Some(held)) => {
            return error(MISMATCH, &format!("current value {} is not {}", edn(held), edn(field("from"))));
        }
        _ => return None,
    };
    Some((body(json!({"type": format!("{kind}_ok")})), (held != Some(written)).then(|| written.clone())))
}

/// The linearizable store: its keys as JSON, and their values.
type Store = BTreeMap<String, Value>;

fn execute(request: &Body, store: &mut Store) -> Option<Body> {
    let key = key(request);
    let (answer, changed) = effect(store.get(&key), request)?;
    store.extend(changed.map(|value| (key, value)));
    Some(answer)
}

/// The sequentially consistent store. A request that changes nothing may be executed on an old state, unless its node has seen a
/// newer one. All others are executed on the newest state, which their node has then seen.
#[derive(Default)]
struct Sequential {
    newest: Store,
    /// The latest changes, the oldest first: the key, and what it held before.
    changes: VecDeque<(String, Option<Value>)>,
    /// The number of all changes, which is also that of the newest state.
    changed: u64,
    /// The number of the state that each node has seen last.
    seen: BTreeMap<NodeId, u64>,
    draws: Draws,
}

impl Sequential {
    fn answer(&mut self, node: &NodeId, request: &Body) -> Option<Body> {
        let key = key(request);
        let state = self.choose(node);
        if let (answer, None) = effect(self.held(&key, state), request)? {
            self.seen.insert(node.clone(), state);
            return Some(answer);
        }
        let (answer, changed) = effect(self.newest.get(&key), request)?;
        if let Some(value) = changed {
            self.changes.push_back((key.clone(), self.newest.insert(key, value)));
            if self.changes.len() > OLD_STATES {
                self.changes.pop_front();
            }
            self.changed += 1;
        }
        self.seen.insert(node.clone(), self.changed);
        Some(answer)
    }

    /// Half of the time the oldest state that the node may see, else any.
    fn choose(&mut self, node: &NodeId) -> u64 {
        let seen = self.seen.get(node).copied().unwrap_or_default();
        let oldest = seen.max(self.changed - self.changes.len() as u64);
        match self.draws.below(2) {
            0 => oldest,
            _ => oldest + self.draws.below(self.changed - oldest + 1),
        }
    }

    /// What a key held in a state: what it held before the first later change, if there is one.
    fn held(&self, key: &str, state: u64) -> Option<&Value> {
        let later = self.changes.len() - (self.changed - state) as usize;
        match self.changes.range(later..).find(|(changed, _)| changed == key) {
            Some((_, before)) => before.as_ref(),
            None => self.newest.get(key),
        }
    }
}

/// The eventually consistent store: independent copies that are merged at random.
struct Eventual {
    copies: [Replica; COPIES],
    draws: Draws,
}

/// A copy with its logical clock. Every value has the time of its write.
#[derive(Default)]
struct Replica {
    clock: u64,
    values: BTreeMap<String, (u64, Value)>,
}

impl Eventual {
    fn answer(&mut self, request: &Body) -> Option<Body> {
        let [from, to, asked] = [(); 3].map(|()| self.draws.below(COPIES as u64) as usize);
        if let Ok([from, to]) = self.copies.get_disjoint_mut([from, to]) {
            to.merge(from);
        }
        self.copies[asked].answer(request)
    }
}

impl Replica {
    fn merge(&mut self, other: &Self) {
        self.clock = self.clock.max(other.clock);
        for (key, (time, value)) in &other.values {
            // Equal times of different writes: all copies have to choose the same.
            let text = Value::to_string;
            let is_older = |(own, held): &(u64, Value)| own < time || own == time && text(held) < text(value);
            if self.values.get(key).is_none_or(is_older) {
                self.values.insert(key.clone(), (*time, value.clone()));
            }
        }
    }

    /// A compare-and-set never creates a key here.
    fn answer(&mut self, request: &Body) -> Option<Body> {
        let (key, mut request) = (key(request), request.clone());
        request.remove("create_if_not_exists");
        let (answer, changed) = effect(self.values.get(&key).map(|(_, value)| value), &request)?;
        if let Some(value) = changed {
            self.clock += 1;
            self.values.insert(key, (self.clock, value));
        }
        Some(answer)
    }
}

/// The random numbers of a store.
#[derive(Default)]
struct Draws {
    seed: u64,
    stream: u32,
    drawn: u64,
}

impl Draws {
    fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        Rng::of(self.seed, self.stream, self.drawn).below(bound)
    }
}

#[cfg(test)]
mod tests {
    use checker::{Budget, CheckOutcome, Claim, Spec};
    use history::{History, Nanos, Operation, Outcome, Process};

    use super::*;

    fn ask(service: &mut Service, node: usize, request: Value) -> Value {
        service(&NodeId(format!("n{node}")), &body(request)).map_or(Value::Null, Value::Object)
    }

    fn service(name: &str, seed: u64) -> Service {
        services(seed).remove(name).unwrap()
    }

    fn read(key: Value) -> Value {
        json!({"type": "read", "key": key})
    }

    fn write(key: i32, value: i32) -> Value {
        json!({"type": "write", "key": key, "value": value})
    }

    #[test]
    fn store_and_timestamps_answer_as_the_protocol_says() {
        let mut services = services(1);
        let cas = |from, to| json!({"type": "cas", "key": 1, "from": from, "to": to});
        let created =
            json!({"type": "cas", "key": [2], "from": 0, "to": {"a": 1}, "create_if_not_exists": true});
        let requests = [
            (1, "lin-kv", read(json!(1))),
            (1, "lin-kv", cas(5, 6)),
            (1, "lin-kv", write(1, 5)),
            (1, "lin-kv", read(json!("1"))),
            (1, "lin-kv", cas(4, 6)),
            (1, "lin-kv", cas(5, 6)),
            (1, "lin-kv", created),
            (1, "lin-kv", json!({"type": "cas", "key": 3, "to": 1, "create_if_not_exists": true})),
            (1, "lin-kv", json!({"type": "cas", "key": [2], "from": [null, "b"], "to": 1})),
            (1, "lin-kv", json!({"type": "delete", "key": 1})),
            (1, "lin-kv", json!({"key": 1})),
            (1, "lin-kv", read(json!(1))),
            (1, "lin-kv", read(json!([2]))),
            (1, "lin-tso", read(json!(1))),
            (1, "lin-tso", json!({"type": "ts"})),
            (2, "lin-tso", json!({"type": "ts"})),
            (1, "lin-tso", json!({"type": "ts"})),
        ];
        let exchange = |(node, name, request): (usize, &str, Value)| {
            let answer = ask(services.get_mut(name).unwrap(), node, request.clone());
            format!("n{node} to {name}: {request}\n    {answer}\n")
        };
        expect_test::expect_file!["snapshots/services.txt"].assert_eq(&requests.map(exchange).concat());
    }

    #[test]
    fn full_store_refuses_to_grow() {
        let mut store = limited(service("lin-kv", 1), 2 * KEY_OVERHEAD_BYTES);

        assert_eq!(ask(&mut store, 1, write(1, 1))["type"], "write_ok");
        assert_eq!(ask(&mut store, 1, write(2, 1))["code"], UNAVAILABLE);
        assert_eq!(ask(&mut store, 1, write(1, 2))["type"], "write_ok");
    }

    /// A node that only reads may stay behind, and a write of a new value brings it up to date.
    #[test]
    fn write_ends_stale_reads() {
        let stale = (0..100).filter(|seed| {
            let mut store = service("seq-kv", *seed);
            ask(&mut store, 1, write(1, 1));
            ask(&mut store, 2, read(json!(1)));
            (2..6).for_each(|value| _ = ask(&mut store, 1, write(1, value)));
            let before = ask(&mut store, 2, read(json!(1)));
            ask(&mut store, 2, write(2, 7));
            assert_eq!(ask(&mut store, 2, read(json!(1)))["value"], 5);
            before["value"] != 5
        });
        assert!(stale.count() > 60, "most reads of another node are stale");
    }

    /// The history of three nodes that read, write and compare a few keys, one after the other.
    fn history(name: &str, seed: u64) -> History {
        let mut store = service(name, seed);
        let mut rng = Rng::of(seed, 9, 9);
        let operation = |at: i64| {
            let (node, key) = (1 + rng.below(3), rng.below(3));
            let (f, input, request) = match rng.below(4) {
                0 => ("write", json!(at), json!({"type": "write", "key": key, "value": at})),
                1 => {
                    let from = at - 1 - rng.below(6) as i64;
                    let request = json!({"type": "cas", "key": key, "from": from, "to": at});
                    ("cas", json!([from, at]), request)
                }
                _ => ("read", Value::Null, read(json!(key))),
            };
            let answer = ask(&mut store, node as usize, request);
            let output = match f {
                "read" => answer.get("value").cloned().unwrap_or_default(),
                "cas" => json!(answer["type"] == "cas_ok"),
                _ => Value::Null,
            };

            Operation {
                index: 2 * at as u64,
                process: Process(node as u32),
                f: f.to_owned(),
                key: Some(format!("k{key}")),
                input,
                output,
                call: Nanos(10 * at as u64),
                ret: Some(Nanos(10 * at as u64 + 5)),
                outcome: Outcome::Ok,
                ..Operation::default()
            }
        };
        History { header: None, operations: (0..60).map(operation).collect() }
    }

    #[test]
    fn stores_keep_their_guarantees_and_no_more() {
        let broken = |name: &str, claim: Claim| {
            let judge = |seed| {
                let checked = claim.judge(Spec::Register, &history(name, seed), &Budget::default()).unwrap();
                checked[0].result.outcome
            };
            (0..50).map(judge).filter(|outcome| *outcome != CheckOutcome::Valid).count()
        };
        assert_eq!(broken("lin-kv", Claim::Linearizable), 0);
        assert_eq!(broken("seq-kv", Claim::Sequential), 0);
        assert!(broken("seq-kv", Claim::Linearizable) > 40);
        assert!(broken("lww-kv", Claim::Sequential) > 0);
    }

    #[test]
    fn later_write_wins_and_of_simultaneous_ones_the_larger() {
        let copy = |(clock, value): (u64, i32)| Replica {
            clock,
            values: [("k".into(), (clock, json!(value)))].into(),
        };
        for (own, other) in [((2, 1), (1, 9)), ((1, 9), (2, 1)), ((1, 1), (1, 9)), ((1, 9), (1, 1))] {
            let mut merged = copy(own);
            merged.merge(&copy(other));
            assert_eq!(merged.values, copy(own.max(other)).values);
        }
    }

    #[test]
    fn copies_agree_in_the_end() {
        let mut store = service("lww-kv", 3);
        (0..20).for_each(|value| _ = ask(&mut store, 1, write(1, value)));
        let read: Vec<Value> = (0..60).map(|_| ask(&mut store, 1, read(json!(1)))).collect();
        assert!(read[40..].iter().all(|answer| *answer == read[59]), "{read:?}");
    }
}
