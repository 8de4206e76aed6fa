//! Linearizability of objects that users define.
//!
//! A [`CustomModel`] says what an object does when operations happen one after the other. [`linearizable_as`] checks a history against it,
//! with the search and the explanations of the built-in [models](crate::model). Histories are split by key if every operation has one.
//!
//! ```
//! use checker::{Budget, CheckOutcome, CustomModel, Invocation, linearizable_as};
//! use serde_json::{Value, json};
//!
//! /// A seat that is sold once.
//! struct Seat;
//!
//! impl CustomModel for Seat {
//!     type State = Option<Value>;
//!
//!     fn initial(&self) -> Self::State {
//!         None
//!     }
//!
//!     fn step(&self, holder: &Self::State, call: &Invocation<'_>) -> Vec<(Value, Self::State)> {
//!         match (call.function, holder) {
//!             ("reserve", None) => vec![(json!(true), Some(call.argument.clone()))],
//!             ("reserve", Some(_)) => vec![(json!(false), holder.clone())],
//!             _ => panic!("a seat has no function {}", call.function),
//!         }
//!     }
//! }
//!
//! let mut recorded = history::operation::Pairing::default();
//! for line in [
//!     r#"{"index":0,"time":1,"type":"invoke","process":0,"f":"reserve","key":"12a","value":7}"#,
//!     r#"{"index":1,"time":2,"type":"ok","process":0,"f":"reserve","key":"12a","value":true}"#,
//!     r#"{"index":2,"time":3,"type":"invoke","process":1,"f":"reserve","key":"12a","value":8}"#,
//!     r#"{"index":3,"time":4,"type":"ok","process":1,"f":"reserve","key":"12a","value":true}"#,
//! ] {
//!     recorded.push(serde_json::from_str(line)?)?;
//! }
//! let history = recorded.finish(None);
//! let finding = linearizable_as(&Seat, &history, &Budget::default())?;
//! assert_eq!(finding.result.outcome, CheckOutcome::Violation);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fmt::Debug;
use std::hash::Hash;
use std::iter;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::vec::IntoIter;

use history::{History, NameId, Operations, ValueId};
use internal::lists::distinct;
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use crate::linearizable::calls::call_of;
use crate::linearizable::check;
use crate::linearizable::noun::Noun;
use crate::linearizable::numbers::{Table, as_returned};
use crate::linearizable::object::{CallOf, Case, Contrast, Object, Parsed, Removal, Row};
use crate::meter::{Limit, Meter};
use crate::model::Effect;
use crate::text::show_value;
use crate::{Budget, CheckError, Finding};

/// What an object does when operations happen one after the other.
pub trait CustomModel: Sync {
    /// Equal states are interchangeable.
    type State: Clone + Eq + Hash + Debug + Send + Sync;

    /// The state before the first operation. With keys, every key has an object of its own.
    fn initial(&self) -> Self::State;

    /// What can happen: each possible result with the state after it. Without a result the operation is impossible in this state.
    ///
    /// The answer must depend on the arguments alone.
    fn step(&self, state: &Self::State, call: &Invocation<'_>) -> Vec<(Value, Self::State)>;

    /// The state in words. Reports show it.
    fn show(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// What reports call an object, such as `seat`.
    fn noun(&self) -> &'static str {
        "object"
    }

    /// The memory of a state on the heap, in bytes, which counts for the limit of the check.
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    /// Whether [`Self::step`] waits for another process. Then many threads ask at once, and the search asks less.
    fn is_remote(&self) -> bool {
        false
    }

    /// Answers many questions as [`Self::step`] does, for models that are faster with many at once.
    fn steps(&self, questions: &[(Self::State, Invocation<'_>)]) -> Vec<Vec<(Value, Self::State)>> {
        questions.iter().map(|(state, call)| self.step(state, call)).collect()
    }
}

/// An operation without its result.
#[derive(Debug, Clone)]
pub struct Invocation<'a> {
    /// Its function, such as `reserve`.
    pub function: &'a str,
    /// The key, if it has one.
    pub key: Option<&'a str>,
    /// Its argument; `null` if it has none.
    pub argument: Value,
}

/// Checks whether a history is linearizable with a model of the user.
///
/// # Errors
/// When a successful operation has no completion time, or one before its invocation.
pub fn linearizable_as<M: CustomModel>(
    model: &M,
    history: &History,
    budget: &Budget,
) -> Result<Finding, CheckError> {
    let meter = Meter::start(budget);
    let object = CustomObject::new(model, &history.operations);
    // The check reports what is undecided when the time is over.
    let _asked = if model.is_remote() { object.ask_in_batches(&meter) } else { Ok(()) };
    check(&object, None, &history.operations, budget, meter)
}

/// The first operations of a violated key that show which functions change it. A program of the user may answer each.
const ASKED_FOR_EXPLANATIONS: usize = 1000;

/// A function with its argument on a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Question {
    function: NameId,
    key: NameId,
    argument: ValueId,
}

/// An operation with its result.
type Content = (Question, Option<ValueId>);

/// The states that the results so far leave possible, by number, ascending. So models with several possible results need no other search.
type StateSet = Vec<u32>;

/// Each possible result and the state after it. A result that is not in the history has no id.
type Answer = Arc<[(Option<ValueId>, u32)]>;

struct CustomObject<'a, M: CustomModel> {
    model: &'a M,
    operations: &'a Operations,
    /// Whether every operation has a key.
    has_keys: bool,
    known: Mutex<Known<M::State>>,
}

/// What the model has answered.
struct Known<S> {
    states: Table<S>,
    answers: FxHashMap<(u32, Question), Answer>,
    /// The functions with each result that the model has given them, and whether that has ever changed a state.
    changes: FxHashMap<(NameId, Option<ValueId>), bool>,
    /// The functions that have changed a state, with any result.
    changing: FxHashSet<NameId>,
}

impl<S: Eq + Hash> Known<S> {
    /// Remembers what can happen.
    fn learn(&mut self, operations: &Operations, asked: (u32, Question), results: Vec<(Value, S)>) -> Answer {
        let (before, question) = asked;
        let numbered = results.into_iter().map(|(result, after)| {
            let (result, after) = (operations.values().find(&result), self.states.number(after));
            *self.changes.entry((question.function, result)).or_default() |= after != before;
            self.changing.extend((after != before).then_some(question.function));
            (result, after)
        });
        let answer: Answer = numbered.collect();
        self.answers.insert(asked, Arc::clone(&answer));
        answer
    }
}

impl<'a, M: CustomModel> CustomObject<'a, M> {
    fn new(model: &'a M, operations: &'a Operations) -> Self {
        let (states, answers, changes, changing) = Default::default();
        let mut known = Known { states, answers, changes, changing };
        known.states.number(model.initial());
        let has_keys = (0..operations.len()).all(|at| operations.key(at) != NameId::NONE);
        Self { model, operations, has_keys, known: Mutex::new(known) }
    }

    /// Its operations are whole, also after a panic of the model.
    fn known(&self) -> MutexGuard<'_, Known<M::State>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn invocation(&self, question: Question) -> Invocation<'a> {
        let names = self.operations.names();
        Invocation {
            function: names.get(question.function).unwrap_or_default(),
            key: names.get(question.key),
            argument: self.operations.values().get(question.argument).unwrap_or_default(),
        }
    }

    fn answer(&self, state: u32, question: Question) -> Answer {
        let known = self.known();
        if let Some(answer) = known.answers.get(&(state, question)) {
            return Arc::clone(answer);
        }
        let before = known.states.get(state).clone();
        // Other threads go on while the model works.
        drop(known);
        let results = self.model.step(&before, &self.invocation(question));
        self.known().learn(self.operations, (state, question), results)
    }

    /// Asks what is not known yet.
    fn ask(&self, questions: &[(u32, Question)]) {
        let known = self.known();
        let is_new = |asked: &&(u32, Question)| !known.answers.contains_key(*asked);
        let new: Vec<(u32, Question)> = questions.iter().filter(is_new).copied().collect();
        let typed = new
            .iter()
            .map(|(state, question)| (known.states.get(*state).clone(), self.invocation(*question)));
        let typed: Vec<(M::State, Invocation<'_>)> = typed.collect();
        drop(known);
        let answers = self.model.steps(&typed);
        let mut known = self.known();
        for (asked, results) in new.into_iter().zip(answers) {
            known.learn(self.operations, asked, results);
        }
    }

    /// Asks what the order in which the operations returned needs, one question for each key at a time. That order explains most keys, so
    /// few questions are left for the search.
    fn ask_in_batches(&self, meter: &Meter) -> Result<(), Limit> {
        let mut by_key: FxHashMap<NameId, Vec<CallOf<Self>>> = FxHashMap::default();
        for at in 0..self.operations.len() {
            // The check rejects what is no call.
            if let Ok(Some(call)) = call_of(self, self.operations, at) {
                by_key.entry(self.part(self.operations, at).0).or_default().push(call);
            }
        }
        let in_order = |calls: Vec<CallOf<Self>>| {
            let calls = self.likely(&calls).unwrap_or(calls);
            let order: Vec<_> = as_returned(&calls).map(|call| (call.op, call.ret)).collect();
            (self.initial(), order.into_iter())
        };
        let mut open: Vec<(StateSet, IntoIter<Content>)> = by_key.into_values().map(in_order).collect();
        while !open.is_empty() {
            meter.check_time()?;
            let questions =
                open.iter().filter_map(|(states, rest)| Some((states, rest.as_slice().first()?.0)));
            let questions: Vec<(u32, Question)> = questions
                .flat_map(|(states, question)| states.iter().map(move |state| (*state, question)))
                .collect();
            self.ask(&questions);
            open.retain_mut(|(states, rest)| {
                let Some((question, result)) = rest.next() else { return false };
                self.step(states, &question, result.as_ref()).map(|after| *states = after).is_some()
            });
        }
        Ok(())
    }
}

impl<M: CustomModel> Object for CustomObject<'_, M> {
    type State = StateSet;
    type Op = Question;
    type Ret = ValueId;

    fn is_remote(&self) -> bool {
        self.model.is_remote()
    }

    fn heap_bytes(&self, states: &StateSet) -> usize {
        let known = self.known();
        let own = states.iter().map(|state| self.model.heap_bytes(known.states.get(*state)));
        own.sum::<usize>() + size_of_val(states.as_slice())
    }

    fn initial(&self) -> StateSet {
        vec![0]
    }

    fn step(&self, states: &StateSet, question: &Question, result: Option<&ValueId>) -> Option<StateSet> {
        let mut after: StateSet = Vec::with_capacity(1);
        for state in states {
            let answer = self.answer(*state, *question);
            let fits = answer.iter().filter(|(of, _)| result.is_none_or(|result| *of == Some(*result)));
            after.extend(fits.map(|(_, after)| *after));
        }
        after.sort_unstable();
        after.dedup();
        // An operation of unknown outcome that is impossible here had no effect.
        let is_unknown = result.is_none();
        if after.is_empty() { is_unknown.then(|| states.clone()) } else { Some(after) }
    }

    fn effect(&self, _question: &Question, _result: Option<&ValueId>) -> Effect {
        Effect::General
    }

    /// An operation without an answer has mostly taken effect at once if its argument is a result, and else never. Otherwise the search
    /// would try it before each later operation: a queue returns a value long after it was added.
    fn likely(&self, calls: &[CallOf<Self>]) -> Option<Vec<CallOf<Self>>> {
        let values = self.operations.values();
        let is_open = |call: &CallOf<Self>| {
            !call.is_certain() && !call.op.argument.is_absent() && values.list(call.op.argument).is_none()
        };
        if !calls.iter().any(is_open) {
            return None;
        }
        let parts = |result| iter::once(result).chain(values.elements(result).iter().copied());
        let seen: FxHashSet<ValueId> = calls.iter().filter_map(|call| call.ret).flat_map(parts).collect();
        let mut likely = calls.to_vec();
        likely.retain(|call| !is_open(call) || seen.contains(&call.op.argument));
        likely.iter_mut().filter(|call| is_open(call)).for_each(|call| call.happens_by(call.start));
        Some(likely)
    }

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let question =
            Question { function: row.operations.function(row.at), key: row.key(), argument: row.input };
        Ok((question, Ok(row.output)))
    }

    fn part(&self, operations: &Operations, at: usize) -> (NameId, ValueId) {
        (if self.has_keys { operations.key(at) } else { NameId::NONE }, ValueId::ABSENT)
    }

    /// Explanations leave out functions whose result has never changed a state. A result that the model has never given counts as a
    /// change if the function has made one, or was never asked about:
    /// without that operation, a later one would seem to be wrong.
    fn removable(&self, calls: &[CallOf<Self>]) -> Vec<Removal> {
        // The search has not asked about the operations after the first wrong one.
        let after =
            |states, call: &CallOf<Self>| self.step(&states, &call.op, call.ret.as_ref()).unwrap_or(states);
        as_returned(calls).take(ASKED_FOR_EXPLANATIONS).fold(self.initial(), after);
        let known = self.known();
        let asked: FxHashSet<NameId> = known.changes.keys().map(|(function, _)| *function).collect();
        let may_change = |function| known.changing.contains(&function) || !asked.contains(&function);
        let changes = |call: &CallOf<Self>| {
            let seen = known.changes.get(&(call.op.function, call.ret)).copied();
            call.ret.is_none() || seen.unwrap_or_else(|| may_change(call.op.function))
        };
        calls.iter().map(|call| Removal::alone_if(!changes(call))).collect()
    }

    fn is_opaque(&self) -> bool {
        true
    }

    /// Two sales of a seat say more than a sale and a read that misses it.
    fn prefers_changes(&self) -> bool {
        true
    }

    fn noun(&self) -> Noun {
        Noun::of_custom_model(self.model.noun())
    }

    fn show_states(&self, states: &[StateSet]) -> String {
        let known = self.known();
        let all = distinct(states.iter().flatten().copied());
        let mut shown: Vec<String> = all.iter().map(|at| self.model.show(known.states.get(*at))).collect();
        // The numbers depend on which thread asked first.
        shown.sort_unstable();
        format!("was {}", shown.join(" or "))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        let values = self.operations.values();
        let function = self.operations.names().get(call.op.function).unwrap_or_default();
        let argument = call.op.argument;
        let argument =
            if argument.is_absent() { String::new() } else { format!(" {}", show_value(values, argument)) };
        // `write 5` returns nothing, as expected.
        let is_shown = |result: &ValueId| !result.is_absent() || call.op.argument.is_absent();
        let result = call.ret.filter(is_shown).map(|result| format!(" → {}", show_value(values, result)));
        let result = result.unwrap_or_default();
        format!("{function}{argument}{result}")
    }

    /// The state, and what the operation returns in it.
    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let (call, show) = (case.failing, |result| show_value(self.operations.values(), result));
        let returned = call.ret.map(show).unwrap_or_default();
        contrast.result = format!("returned {returned} to `{}`", self.show_call(&call.with(call.op, None)));
        if let ([states], Some(instead)) = (case.states, &mut contrast.instead)
            && let [state] = states[..]
            && let [(Some(result), _)] = self.answer(state, call.op)[..]
        {
            let state = self.model.show(self.known().states.get(state));
            let result = show(result);

            // The model's description of the state may name the result already.
            if state != result && !state.ends_with(&format!(" {result}")) {
                *instead += &format!(" and had to return {result}");
            }
        }
    }
}

#[cfg(test)]
mod tests;
