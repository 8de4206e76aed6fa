//! The information that objects give to the search holds in every reachable state: effects, parts, removable
//! calls, simplified calls, and initial states.

use history::{Nanos, Operations, ValueId};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use rustc_hash::FxHashSet;
use serde_json::{Value, json};

use crate::linearizable::calls::{Call, calls_of};
use crate::linearizable::numbers::{Kind as CallKind, Numbered, NumberedCall, Numbers, State};
use crate::linearizable::object::{Object, Removal, Shortcut};
use crate::linearizable::objects::append_list::AppendListObject;
use crate::linearizable::objects::collection::CollectionObject;
use crate::linearizable::objects::counter::CounterObject;
use crate::linearizable::objects::kv::KvObject;
use crate::linearizable::objects::mutex::MutexObject;
use crate::linearizable::objects::register::RegisterObject;
use crate::linearizable::objects::set::SetObject;
use crate::linearizable::objects::versioned::VersionedObject;
use crate::linearizable::orders::{Orders, orders};
use crate::linearizable::partition::split;
use crate::linearizable::stream::kv::PlainKv;
use crate::meter::{Meter, Poller};
use crate::model::Effect;
use crate::model::collection::Kind;
use crate::simulation::{cases, corrupted, corruption, play, script, sequence};
use crate::{Budget, Spec};

const MAX_OPERATIONS: usize = 9;

/// The maximum number of reached states per object.
const MAX_STATES: usize = 40;

/// The maximum number of initial states from which orders are searched.
const MAX_STARTS: usize = 8;

/// How often each kind of information was tested.
#[derive(Debug, Default)]
struct Seen {
    pure: u32,
    overwrite: u32,
    pairs_of_parts: u32,
    removed: u32,
    simplified: u32,
    starts: u32,
    legal_by_shortcut: u32,
    illegal_by_shortcut: u32,
}

type Tested = Result<(), TestCaseError>;

/// Tests all information about the operations of a history. Only this function is compiled for each object.
fn test<O: Object>(object: &O, operations: &Operations, seen: &mut Seen) -> Tested {
    let (numbers, meter) = (Numbers::new(object), Meter::start(&Budget::default()));
    let kind = |op, ret| numbers.calls(vec![Call::new(0, op, ret, Nanos(0), None)])[0].op;
    let mut hints = Hints { object: &numbers, seen };
    let of_part = |at: usize| {
        let (op, ret) = object.translate(operations, at).unwrap();
        (object.part(operations, at).1, kind(op, ret))
    };
    hints.parts_are_independent(&Vec::from_iter((0..operations.len()).map(of_part)))?;
    for partition in split(&numbers, operations).unwrap() {
        let mut typed = calls_of(object, operations, &partition.positions);
        // Every operation with every result, including those of other operations and an unknown one.
        let mut steps = Vec::new();
        for call in &typed {
            let results = typed.iter().map(|other| other.ret.clone()).chain([None]);
            steps.extend(results.map(|ret| kind(call.op.clone(), ret)));
        }
        let calls = partition.calls(&numbers, operations);
        hints.hold_for(&calls, &steps)?;
        object.simplify(&mut typed, &object.initial());
        match object.shortcut(&typed, &mut Poller::new(&meter)) {
            None => {}
            Some(Shortcut::Legal) => hints.shortcut_is_correct(&calls, None)?,
            Some(Shortcut::Illegal(proof)) => {
                hints.shortcut_is_correct(&calls, Some(&numbers.calls(proof)))?
            }
        }
        let is_certain = calls.iter().all(Call::is_certain);
        assert!(!is_certain || numbers.calls(typed) == calls, "certain calls were simplified");
    }
    Ok(())
}

struct Hints<'a> {
    object: &'a dyn Numbered,
    seen: &'a mut Seen,
}

impl Hints<'_> {
    fn hold_for(&mut self, calls: &[NumberedCall], steps: &[CallKind]) -> Tested {
        let mut distinct = FxHashSet::default();
        let steps = Vec::from_iter(steps.iter().copied().filter(|step| distinct.insert(*step)));
        let states = self.reached(&steps);
        self.effects_hold(&steps, &states)?;
        let (late, starts) = (&calls[calls.len() / 2..], self.object.any_start(calls));
        for start in [self.object.initial()].iter().chain(starts.iter().take(MAX_STARTS)) {
            for some in [calls, late] {
                self.removable_calls_never_help(some, start)?;
                self.simplified_calls_are_equivalent(some, start)?;
            }
        }
        self.any_start_covers_every_state(late, &states)
    }

    fn after(&self, state: &State, step: &CallKind) -> Option<State> {
        self.object.next(*state, *step)
    }

    /// The states that sequences of the steps can reach.
    fn reached(&self, steps: &[CallKind]) -> Vec<State> {
        let mut states = vec![self.object.initial()];
        let mut at = 0;
        while at < states.len() && states.len() < MAX_STATES {
            for step in steps {
                let next = self.after(&states[at], step);
                states.extend(next.filter(|next| !states.contains(next)));
            }
            at += 1;
        }
        states
    }

    fn effects_hold(&mut self, steps: &[CallKind], states: &[State]) -> Tested {
        for step in steps {
            let effect = self.object.effect(*step);
            self.seen.overwrite += u32::from(effect == Effect::Overwrite && states.len() > 1);
            let first = self.after(&states[0], step);
            for state in states {
                let next = self.after(state, step);
                let holds = match effect {
                    Effect::Pure => next.as_ref().is_none_or(|next| next == state),
                    Effect::Overwrite => next.is_some() && next == first,
                    Effect::General => true,
                };
                self.seen.pure += u32::from(effect == Effect::Pure && next.is_some());
                prop_assert!(
                    holds,
                    "{step:?} is not {effect:?} if it {}",
                    self.object.show_states(&[*state])
                );
            }
        }
        Ok(())
    }

    /// Operations on different parts are independent.
    fn parts_are_independent(&mut self, steps: &[(ValueId, CallKind)]) -> Tested {
        let mut states = vec![self.object.initial()];
        for at in 0..MAX_STATES {
            let Some(state) = states.get(at).copied() else { break };
            states.extend(steps.iter().filter_map(|(_, step)| self.after(&state, step)));
            states.truncate(MAX_STATES);
            for (part, step) in steps {
                for (_, other) in steps.iter().filter(|(other, _)| other != part) {
                    self.seen.pairs_of_parts += 1;
                    let (alone, between) = (self.after(&state, step), self.after(&state, other));
                    let after_other = between.as_ref().and_then(|between| self.after(between, step));
                    let before_other = alone.as_ref().and_then(|next| self.after(next, other));
                    prop_assert!(before_other == after_other, "{step:?} and {other:?} meet in {state:?}");
                    let is_same = between.is_none() || after_other.is_some() == alone.is_some();
                    prop_assert!(is_same, "{step:?} sees {other:?} in {state:?}");
                }
            }
        }
        Ok(())
    }

    /// Whether some order explains the calls; rejects histories with too many orders.
    fn is_legal(&self, calls: &[NumberedCall], start: &State) -> Result<bool, TestCaseError> {
        match orders(self.object, calls, &[*start], 0) {
            Some(found) => Ok(found == Orders::Explained),
            None => Err(TestCaseError::reject("too many orders")),
        }
    }

    fn removable_calls_never_help(&mut self, calls: &[NumberedCall], start: &State) -> Tested {
        if !self.is_legal(calls, start)? {
            return Ok(());
        }
        let removable = self.object.removable(calls);
        let rest = |goes: &dyn Fn(usize) -> bool| -> Vec<NumberedCall> {
            (0..calls.len()).filter(|at| !goes(*at)).map(|at| calls[at].clone()).collect()
        };
        let mut rests: Vec<Vec<NumberedCall>> = Vec::new();
        for (at, removal) in removable.iter().enumerate() {
            match removal {
                Removal::Kept => {}
                Removal::Alone => rests.push(rest(&|other| other == at)),
                Removal::Together(_) => rests.push(rest(&|other| removable[other] == *removal)),
            }
        }
        rests.push(rest(&|at| removable[at] == Removal::Alone));
        rests.push(rest(&|at| removable[at] != Removal::Kept));
        for rest in rests.iter().filter(|rest| rest.len() < calls.len()) {
            self.seen.removed += 1;
            prop_assert!(self.is_legal(rest, start)?, "from {start:?}, {calls:?} became illegal: {rest:?}");
        }
        Ok(())
    }

    fn simplified_calls_are_equivalent(&mut self, calls: &[NumberedCall], start: &State) -> Tested {
        let simple = self.object.simplified(calls, *start);
        if simple != calls {
            self.seen.simplified += 1;
            let (before, after) = (self.is_legal(calls, start)?, self.is_legal(&simple, start)?);
            prop_assert!(before == after, "from {start:?}, {after} not {before}: {calls:?}");
        }
        Ok(())
    }

    /// If any state explains the later calls, one of `any_start` does.
    fn any_start_covers_every_state(&mut self, late: &[NumberedCall], states: &[State]) -> Tested {
        let mut late = late.to_vec();
        late.retain(|call| call.matters(self.object.effect(call.op)));
        let starts = self.object.any_start(&late);
        for start in &starts {
            if self.is_legal(&late, start)? {
                return Ok(());
            }
        }
        for state in states.iter().filter(|_| !starts.is_empty()) {
            self.seen.starts += 1;
            prop_assert!(!self.is_legal(&late, state)?, "{state:?} is not in {starts:?} for {late:?}");
        }
        Ok(())
    }

    /// A shortcut without a proof has found the calls legal.
    fn shortcut_is_correct(&mut self, calls: &[NumberedCall], proof: Option<&[NumberedCall]>) -> Tested {
        let start = self.object.initial();
        prop_assert_eq!(self.is_legal(calls, &start)?, proof.is_none(), "{:?}", calls);
        if let Some(proof) = proof {
            self.seen.illegal_by_shortcut += 1;
            prop_assert!(!self.is_legal(proof, &start)?, "some order explains {proof:?} of {calls:?}");
        } else {
            self.seen.legal_by_shortcut += 1;
        }
        Ok(())
    }
}

fn test_model(spec: Spec, operations: &Operations, seen: &mut Seen) -> Tested {
    match spec {
        Spec::Register => test(&RegisterObject(operations), operations, seen),
        Spec::VersionedRegister => test(&VersionedObject(operations), operations, seen),
        Spec::Kv => {
            test(&PlainKv, operations, seen)?;
            test(&KvObject::new(operations), operations, seen)
        }
        Spec::Set => test(&SetObject::new(operations), operations, seen),
        Spec::Counter => test(&CounterObject, operations, seen),
        Spec::Queue => test(&CollectionObject::new(operations, Kind::Fifo), operations, seen),
        Spec::UnorderedQueue => test(&CollectionObject::new(operations, Kind::Bag), operations, seen),
        Spec::Stack => test(&CollectionObject::new(operations, Kind::Stack), operations, seen),
        Spec::Mutex => test(&MutexObject, operations, seen),
        Spec::AppendList => test(&AppendListObject(operations), operations, seen),
        Spec::ListAppend | Spec::RwRegister => unreachable!("transactions are no objects"),
    }
}

/// Tests the information of a model on random histories.
fn seen_in(spec: Spec) -> Seen {
    let histories = (script(30), corruption(0.5)).prop_map(|(steps, lied)| {
        let mut rows = play(spec, steps, false);
        rows.operations.truncate(MAX_OPERATIONS);
        corrupted(rows, lied)
    });
    let seen = std::cell::RefCell::new(Seen::default());
    let outcome = TestRunner::new(cases(4000, 4000))
        .run(&histories, |rows| test_model(spec, &rows.history().operations, &mut seen.borrow_mut()));
    assert!(outcome.is_ok(), "{spec}: {}", outcome.unwrap_err());
    seen.into_inner()
}

#[test]
fn object_information_holds_in_every_reachable_state() {
    for spec in Spec::OBJECTS {
        let seen = seen_in(spec);
        assert!(seen.pure > 0, "{spec}: {seen:?}");
        assert!(seen.removed > 0, "{spec}: {seen:?}");
        assert_eq!(seen.overwrite > 0, matches!(spec, Spec::Register | Spec::Kv), "{spec}: {seen:?}");
        assert_eq!(seen.pairs_of_parts > 0, spec == Spec::Set, "{spec}: {seen:?}");
        let simplifies = matches!(
            spec,
            Spec::Register | Spec::VersionedRegister | Spec::Kv | Spec::AppendList | Spec::Mutex
        );
        assert_eq!(seen.simplified > 0, simplifies, "{spec}: {seen:?}");
        let has_starts = matches!(spec, Spec::Register | Spec::Kv | Spec::Mutex);
        // Most keys of sets are read as a whole here, and then there are too many initial states.
        assert!(spec == Spec::Set || has_starts == (seen.starts > 0), "{spec}: {seen:?}");
        // Histories of only gets and puts, for which a key has a shortcut, are rare here.
        let proves = spec == Spec::Kv || (seen.illegal_by_shortcut > 0) == (spec != Spec::Mutex);
        assert!(proves, "{spec}: {seen:?}");
        let proves_legal = !matches!(spec, Spec::Counter | Spec::Mutex);
        assert_eq!(seen.legal_by_shortcut > 0, proves_legal, "{spec}: {seen:?}");
    }
}

/// The acquire of unknown outcome took token 6, so the state before the later operations can have a larger
/// token than they suggest.
#[test]
fn smallest_observed_token_is_no_bound_for_earlier_states() {
    let (acquire, release) = (|token: Value| json!(["acquire", null, token]), json!(["release"]));
    let [first, second, unknown, last] = [json!(1), json!(5), json!("?"), json!(7)].map(acquire);
    let rows = sequence(json!([first, release, second, release, unknown, release, last]));
    test_model(Spec::Mutex, &rows.history().operations, &mut Seen::default()).unwrap();
}
