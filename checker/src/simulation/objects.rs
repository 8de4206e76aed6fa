//! The operations of clients on objects that are no transactions, and false results for them.
//!
//! What an operation does is in [`crate::plain`]. Objects of some models are replaced after a number of operations, so that a file
//! grows linearly although a read returns a whole list, and that contention stays although there are many elements.

use std::cell::RefCell;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::clients::{Effect, Falsified, Model, Turn};
use super::{Random, SimulatedModel, Simulation, UNIT_NS};
use crate::Spec;
use crate::plain::{empty, take_effect};

/// The operations on one element of a set.
const ELEMENT_OPERATIONS: u64 = 12;
/// The operations on one append-only list. Half of them are appends.
const LIST_OPERATIONS: u64 = 64;
/// A string with so many bytes gets no appends.
const LONG_BYTES: usize = 48;
/// A queue or stack with so many elements per client only gets removals.
const ELEMENTS_PER_CLIENT: usize = 4;
/// The largest change of a counter by one addition.
const STEP: i64 = 5;

/// Many objects, created by their first operation.
pub(super) struct Objects {
    model: SimulatedModel,
    /// The number of values of a `cas-register`, or of the elements of a set that are in use.
    values: u64,
    /// A queue or stack with so many elements only gets removals.
    elements_limit: usize,
    objects: FxHashMap<u64, Rc<RefCell<Object>>>,
    /// The lock that each client holds.
    held: FxHashMap<usize, Rc<RefCell<Object>>>,
}

/// An object, or one element of a set. Open operations keep it after it was replaced.
#[derive(Default)]
struct Object {
    key: u64,
    /// The number of objects that it replaced.
    generation: u64,
    /// The element, where it is one.
    element: u64,
    state: Value,
    /// The number of operations that were invoked, and of those that returned.
    invoked: u64,
    returned: u64,
    /// Whether a lock is held and no client knows that it has to release it.
    is_orphaned: bool,
    evidence: Evidence,
}

pub(super) struct Call {
    object: Rc<RefCell<Object>>,
    function: &'static str,
    argument: Value,
    client: usize,
    effect: Effect,
    /// The operations that had returned when this one was invoked.
    returned_before: u64,
}

impl Objects {
    pub(super) fn new(simulation: &Simulation) -> Self {
        Self {
            model: simulation.model,
            values: simulation.values,
            elements_limit: simulation.concurrency as usize * ELEMENTS_PER_CLIENT,
            objects: FxHashMap::default(),
            held: FxHashMap::default(),
        }
    }

    /// The object of a key, or one of its elements.
    fn object(&mut self, key: u64, random: &mut Random) -> Rc<RefCell<Object>> {
        let (elements, operations) = match self.model {
            SimulatedModel::Of(Spec::Set) => (self.values, ELEMENT_OPERATIONS),
            SimulatedModel::Of(Spec::AppendList) => (1, LIST_OPERATIONS),
            _ => (1, u64::MAX),
        };
        let element = random.below(elements);
        let new = |generation| Object {
            key,
            generation,
            element: generation * elements + element + 1,
            state: empty(self.model.spec()),
            evidence: match self.model {
                SimulatedModel::Of(Spec::Set) => Evidence::initially(json!(false)),
                _ => Evidence::default(),
            },
            ..Object::default()
        };
        let shared = |generation| Rc::new(RefCell::new(new(generation)));
        let object = self.objects.entry(key * elements + element).or_insert_with(|| shared(0));
        if object.borrow().invoked == operations {
            let replaced = object.borrow().generation;
            *object = shared(replaced + 1);
        }
        Rc::clone(object)
    }

    /// A client releases the lock that it holds, or one that is held without any client's knowledge: after an acquisition of
    /// unknown outcome, or a release without effect. A free lock is never released.
    fn use_lock(is_held: bool, lock: &mut Object, effect: Effect) -> (&'static str, Value) {
        if !is_held && !lock.is_orphaned {
            return ("acquire", Value::Null);
        }
        lock.is_orphaned = effect == Effect::Never;
        ("release", Value::Null)
    }

    /// The next operation on an object that is no lock.
    fn draw(&self, serial: u64, object: &Object, random: &mut Random) -> (&'static str, Value) {
        let (half, third, percent) = (random.below(2), random.below(3), random.below(100));
        let (unique, state) = (json!(serial + 1), &object.state);
        let SimulatedModel::Of(spec) = self.model else {
            let mut value = || random.below(self.values);
            return match third {
                0 => ("read", Value::Null),
                1 => ("write", json!(value())),
                _ => ("cas", json!([value(), value()])),
            };
        };
        match spec {
            Spec::Register if half == 0 => ("write", unique),
            Spec::VersionedRegister if third == 0 => ("write", unique),
            // The present version; it matches unless another change comes first.
            Spec::VersionedRegister if third == 1 => ("cas", json!([state[1], unique])),
            Spec::Kv => draw_kv(percent, state, format!("{serial},")),
            Spec::Set => (["add", "remove", "contains"][third as usize], json!(object.element)),
            Spec::Counter if half == 0 => {
                let amount = random.below(2 * STEP.unsigned_abs()).cast_signed() - STEP;
                ("add", json!(if amount < 0 { amount } else { amount + 1 }))
            }
            Spec::AppendList if half == 0 => ("append", unique),
            Spec::Queue | Spec::UnorderedQueue | Spec::Stack => {
                let has_room = state.as_array().is_some_and(|elements| elements.len() < self.elements_limit);
                let [insert, remove] =
                    if spec == Spec::Stack { ["push", "pop"] } else { ["enqueue", "dequeue"] };
                if half == 0 && has_room { (insert, unique) } else { (remove, Value::Null) }
            }
            _ => ("read", Value::Null),
        }
    }

    /// The later result of a change, if others lead to the same.
    fn shared_result(&self, call: &Call) -> Option<Value> {
        match (self.model, call.function) {
            (SimulatedModel::CasRegister, "write") => Some(call.argument.clone()),
            (SimulatedModel::CasRegister, "cas") => Some(call.argument[1].clone()),
            (SimulatedModel::Of(Spec::Kv), "delete") => Some(Value::Null),
            (SimulatedModel::Of(Spec::Set), "add") => Some(json!(true)),
            (SimulatedModel::Of(Spec::Set), "remove") => Some(json!(false)),
            _ => None,
        }
    }
}

/// An operation on a string. Every write contains a unique token, its number and a comma, so that no string occurs twice. A long
/// string is replaced, which keeps the file short.
fn draw_kv(percent: u64, state: &Value, token: String) -> (&'static str, Value) {
    let is_long = state.as_str().is_some_and(|string| string.len() >= LONG_BYTES);
    match percent {
        0..40 => ("get", Value::Null),
        40..65 if !is_long => ("append", json!(token)),
        40..80 => ("put", json!(token)),
        // The present state; it matches unless another change comes first.
        80..90 => ("cas", json!([state, token])),
        _ => ("delete", Value::Null),
    }
}

impl Model for Objects {
    type Call = Call;

    fn invoke(&mut self, turn: Turn, random: &mut Random) -> Call {
        let held = self.held.remove(&turn.client);
        let is_held = held.is_some();
        let object = held.unwrap_or_else(|| self.object(turn.key, random));
        let mut used = object.borrow_mut();
        let (function, argument) = match self.model {
            SimulatedModel::Of(Spec::Mutex) => Self::use_lock(is_held, &mut used, turn.effect),
            _ => self.draw(turn.serial, &used, random),
        };
        used.invoked += 1;
        let returned_before = used.returned;
        drop(used);
        let Turn { client, effect, .. } = turn;
        let call = Call { object, function, argument, client, effect, returned_before };
        if let Some(result) = self.shared_result(&call) {
            call.object.borrow_mut().evidence.change_invoked(result);
        }
        call
    }

    fn describe(&self, call: &Call) -> (&'static str, Option<String>, Value) {
        let Object { key, generation, .. } = *call.object.borrow();
        let key = match self.model {
            SimulatedModel::Of(Spec::AppendList) => format!("k{key}.{generation}"),
            _ => format!("k{key}"),
        };
        (call.function, Some(key), call.argument.clone())
    }

    fn take_effect(&mut self, call: &Call, random: &mut Random) -> Option<Value> {
        let object = &mut *call.object.borrow_mut();
        let choice = random.below(1 << 16) as usize;
        let result = take_effect(self.model.spec(), call.function, &call.argument, &mut object.state, choice);
        if call.function == "acquire" && result.is_number() {
            object.is_orphaned = call.effect != Effect::Certain;
            if !object.is_orphaned {
                self.held.insert(call.client, Rc::clone(&call.object));
            }
        }
        Some(result)
    }

    fn falsify(&self, call: &Call, result: &Value, times: (u64, u64), obvious: bool) -> Option<Falsified> {
        let object = call.object.borrow();
        let what = match call.function {
            "read" if self.model == SimulatedModel::Of(Spec::Counter) => {
                // Only operations that had not returned before can change the result, each by one step.
                let reach = STEP * (object.invoked - call.returned_before).cast_signed();
                let sum = result.as_i64().expect("invariant: a counter returns its sum");
                return Some((json!(sum + reach), "a read returns a sum that is out of reach"));
            }
            "read" | "get" => "a read returns what had certainly been overwritten",
            "contains" => "a lookup of an element returns what had certainly been changed",
            "dequeue" | "pop" if result.is_number() => "an element is removed twice",
            "acquire" if result.is_number() => "a fencing token is given out twice",
            _ => return None,
        };
        let outdated = object.evidence.outdated(times.0).cloned().map(|outdated| (outdated, what));
        outdated.or_else(|| {
            let is_possible = obvious && self.model == SimulatedModel::CasRegister;
            is_possible.then(|| (json!(self.values), "a read returns a value that was never written"))
        })
    }

    fn returned(&mut self, call: &Call, result: &Value, times: (u64, u64)) {
        let object = &mut *call.object.borrow_mut();
        object.returned += 1;
        if let Some(shared) = self.shared_result(call) {
            object.evidence.change_returned(&shared);
        }
        match call.function {
            "read" | "get" | "contains" => object.evidence.read(result, times.1),
            "dequeue" | "pop" | "acquire" if result.is_number() => object.evidence.taken(result, times.1),
            _ if *result != false => object.evidence.changed(times),
            _ => {}
        }
    }
}

/// An outdated result is not replaced for this time, which is longer than any operation: some reads begin and end meanwhile.
const KEPT_NS: u64 = 4 * UNIT_NS;

/// What the completed operations of an object prove: which earlier result an operation certainly cannot have.
///
/// A result is *outdated* for a read if
/// 1. an earlier read had it, and every change that leads to it had taken effect when that read returned,
/// 2. then a change to something else was invoked, and returned before this read was invoked, and
/// 3. no change that leads to the result was invoked until this read returned.
///
/// So the object had left that state before the read, and did not return to it, in whatever order overlapping operations took
/// effect. Most results are unique: a single change leads to them, and took effect before the first read. Only those to which
/// several changes can lead have to be counted. Changes of unknown outcome count as open for ever.
///
/// An element that was removed, and a token that was given out, are outdated as soon as the operation returned.
#[derive(Debug, Default)]
struct Evidence {
    /// The open changes by the result to which they lead, where it is not unique.
    open: FxHashMap<Value, u32>,
    /// A result that fulfils the first condition, and when its read returned.
    seen: Option<(Value, u64)>,
    /// A result that fulfils the first two conditions, and when the change returned.
    outdated: Option<(Value, u64)>,
}

impl Evidence {
    /// Before its first change, an object has this result.
    fn initially(result: Value) -> Self {
        Self { seen: Some((result, 0)), ..Self::default() }
    }

    /// A change is invoked that may lead to the same result as others.
    fn change_invoked(&mut self, result: Value) {
        self.seen.take_if(|(seen, _)| *seen == result);
        self.outdated.take_if(|(outdated, _)| *outdated == result);
        *self.open.entry(result).or_default() += 1;
    }

    /// Such a change returned, with or without effect.
    fn change_returned(&mut self, result: &Value) {
        let open = self.open.get_mut(result).expect("invariant: it was invoked");
        *open -= 1;
        if *open == 0 {
            self.open.remove(result);
        }
    }

    /// A read returned.
    fn read(&mut self, result: &Value, now: u64) {
        if self.seen.is_none() && !self.open.contains_key(result) {
            self.seen = Some((result.clone(), now));
        }
    }

    /// The object was certainly changed between these times.
    fn changed(&mut self, (invoked, now): (u64, u64)) {
        if self.is_replaceable(now)
            && let Some((result, _)) = self.seen.take_if(|(_, seen)| *seen < invoked)
        {
            self.outdated = Some((result, now));
        }
    }

    /// An operation returned what no other operation can return.
    fn taken(&mut self, result: &Value, now: u64) {
        if self.is_replaceable(now) {
            self.outdated = Some((result.clone(), now));
        }
    }

    fn is_replaceable(&self, now: u64) -> bool {
        self.outdated.as_ref().is_none_or(|(_, since)| since + KEPT_NS <= now)
    }

    /// A result that an operation cannot have if it was invoked at that time and returns now.
    fn outdated(&self, invoked: u64) -> Option<&Value> {
        self.outdated.as_ref().filter(|(_, since)| *since < invoked).map(|(result, _)| result)
    }
}
