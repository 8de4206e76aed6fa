//! The interface between recorded operations and the search: an object defines what an operation means, how it
//! changes a state, which operations can be left out without inventing a violation, and how states and
//! operations are shown.

use std::fmt::Debug;
use std::hash::Hash;

use history::{NameId, Operations, Outcome, ValueId, Values};

use super::calls::{Call, completion};
use super::noun::Noun;
use crate::meter::Poller;
use crate::model::Effect;
use crate::text::shorten;
use crate::{CheckError, CounterRange, Observation};

/// An object whose histories can be checked. It borrows the history, so translating an operation is cheap and
/// can be repeated.
pub(crate) trait Object: Sync {
    type State: Clone + Eq + Hash + Debug + Send + Sync;
    /// The input of an operation.
    type Op: Clone + Eq + Hash + Debug + Send + Sync;
    /// The output of an operation.
    type Ret: Clone + Eq + Hash + Debug + Send + Sync;

    /// Whether another process answers [`Self::step`], so that few questions, and many at once, are faster than one after the other.
    fn is_remote(&self) -> bool {
        false
    }

    /// The memory that it uses beside the borrowed history, in bytes.
    fn bytes(&self) -> u64 {
        0
    }

    /// The heap memory of a state, in bytes.
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    fn initial(&self) -> Self::State;

    /// The state after an operation; `None` when it cannot have this result here. An unknown result is always possible.
    fn step(&self, state: &Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<Self::State>;

    /// The results that an operation of unknown outcome can have in a state; `None` leaves the choice to
    /// [`Self::step`].
    fn results(&self, _state: &Self::State, _op: &Self::Op) -> Option<Vec<Self::Ret>> {
        None
    }

    /// The effect of an operation with this result wherever it is possible; [`Effect::General`] is always
    /// correct.
    fn effect(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> Effect;

    /// The meaning of a recorded operation.
    fn parse(&self, row: &Row) -> Parsed<Self>;

    /// The input of an operation and, when its outcome is `ok`, its output.
    ///
    /// This and [`Self::parse`] are inlined, because passing their results through memory takes longer than they do.
    #[inline(always)]
    fn translate(&self, operations: &Operations, at: usize) -> Result<Step<Self>, CheckError> {
        let row = Row::new(operations, at);
        let (op, ret) = self.parse(&row)?;
        let ret = row.is_ok.then_some(ret).transpose();
        Ok((op, ret.map_err(|expected| malformed_output(operations, at, expected))?))
    }

    /// The key of the object that an operation concerns, and its part if it has independent parts.
    fn part(&self, operations: &Operations, at: usize) -> (NameId, ValueId) {
        (operations.key(at), ValueId::ABSENT)
    }

    /// Leaves out operations that cannot change the verdict, and gives operations of unknown outcome the end that follows
    /// from other results. From `start`, the remaining history must be linearizable exactly when the given one is. Calls
    /// that all certainly take effect must stay as they are.
    fn simplify(&self, _calls: &mut Vec<CallOf<Self>>, _start: &Self::State) {}

    /// A history that is linearizable only if the given one is, and probably then; `None` if there is no such guess.
    fn likely(&self, _calls: &[CallOf<Self>]) -> Option<Vec<CallOf<Self>>> {
        None
    }

    /// Decides simplified calls without a search, if the object has such a method; `None` when it does not
    /// apply.
    ///
    /// A method that needs more than linear time reports its work to the `_poller`, and gives up when the time is over.
    fn shortcut(&self, _calls: &[CallOf<Self>], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        None
    }

    /// For every call, whether leaving it out can only make the rest easier to explain, both from the initial
    /// state and from those of [`Self::any_start`].
    fn removable(&self, calls: &[CallOf<Self>]) -> Vec<Removal> {
        let is_pure = |call: &CallOf<Self>| self.effect(&call.op, call.ret.as_ref()) == Effect::Pure;
        calls.iter().map(|call| Removal::alone_if(is_pure(call))).collect()
    }

    /// Whether operations that change the object explain a violation better than its reads do.
    fn prefers_changes(&self) -> bool {
        false
    }

    /// Whether only [`Self::step`] says what its functions do, so that a proof keeps all earlier changes.
    fn is_opaque(&self) -> bool {
        false
    }

    /// The states to try when nothing is known about earlier operations; empty when there are too many.
    fn any_start(&self, _calls: &[CallOf<Self>]) -> Vec<Self::State> {
        Vec::new()
    }

    /// In a growing history: for every pending call, whether deferring it until after the last of these calls cannot
    /// change the verdict. The result has no meaning for other calls.
    ///
    /// By default, calls that can be left out can be deferred.
    fn can_defer(&self, calls: &[CallOf<Self>], _states: &[Self::State]) -> Vec<bool> {
        self.removable(calls).into_iter().map(|removal| removal == Removal::Alone).collect()
    }

    /// Renumbers the values of a state, for growing histories.
    fn rename_state(_state: &mut Self::State, _new: &mut Rename<'_>) {}

    /// Renumbers the values of a call, for growing histories.
    fn rename_call(_op: &mut Self::Op, _ret: &mut Option<Self::Ret>, _new: &mut Rename<'_>) {}

    /// What readers call it, such as `counter`.
    fn noun(&self) -> Noun;

    /// The states in words, after the noun: `held 3 or 5`.
    fn show_states(&self, states: &[Self::State]) -> String;

    /// The operation and its result, such as `read 3`.
    fn show_call(&self, call: &CallOf<Self>) -> String;

    /// Makes the general description of a violation specific to the object.
    fn contrast(&self, _case: &Case<'_, Self>, _contrast: &mut Contrast) {}
}

/// A result, and what contradicts it.
#[derive(Debug, Default)]
pub(crate) struct Contrast {
    /// After the noun: `returned 3`.
    pub result: String,
    /// What the other results show: `held 5`. `None` when the possible states are unknown.
    pub instead: Option<String>,
    /// The values that are there according to the result; `None` when the object does not return what was written.
    pub seen: Option<Vec<ValueId>>,
    /// The name of the violation, if the object has one.
    pub title: Option<&'static str>,
    pub range: Option<CounterRange>,
    /// The reads that are shown in part.
    pub observations: Vec<Observation>,
}

/// What a value has to be, in words: `an integer`.
pub(crate) type Shape = &'static str;

/// Maps the old number of a value to its new one.
pub(crate) type Rename<'a> = dyn FnMut(ValueId) -> ValueId + 'a;

pub(crate) type CallOf<O> = Call<<O as Object>::Op, <O as Object>::Ret>;

/// Whether a call may be left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Removal {
    /// The others may depend on it, so it must stay.
    Kept,
    /// It can be left out; the others only become easier to explain.
    Alone,
    /// The same, but only together with all other calls of the same value.
    Together(ValueId),
}

impl Removal {
    pub(crate) fn alone_if(is_removable: bool) -> Self {
        if is_removable { Self::Alone } else { Self::Kept }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Shortcut<P, R> {
    /// Some order explains every result.
    Legal,
    /// No order does, not even of these calls. They are the given calls or relaxations of them: some are left
    /// out or have weaker results, in ways that never make a linearizable history illegal.
    Illegal(Vec<Call<P, R>>),
}

pub(crate) type ShortcutOf<O> = Shortcut<<O as Object>::Op, <O as Object>::Ret>;

impl<P: Clone, R: Clone> Shortcut<P, R> {
    /// Illegal, proven by the calls at some positions of the history.
    pub(crate) fn illegal(calls: &[Call<P, R>], positions: &[u32]) -> Self {
        let is_meant = |call: &&Call<P, R>| positions.contains(&call.position);
        Self::Illegal(calls.iter().filter(is_meant).cloned().collect())
    }
}

/// The input and output of an operation; the output is `None` when it is unknown.
pub(crate) type Step<O> = (<O as Object>::Op, Option<<O as Object>::Ret>);

/// The input of an operation, and its output or the shape that this should have. Only `ok` operations need an output.
pub(crate) type Parsed<O> = Result<(<O as Object>::Op, Result<<O as Object>::Ret, Shape>), CheckError>;

/// A violation to be explained.
pub(crate) struct Case<'a, O: Object + ?Sized> {
    /// Operations that no order explains.
    pub core: &'a [CallOf<O>],
    /// The operation whose return no configuration survives.
    pub failing: &'a CallOf<O>,
    /// The states in which it can have taken effect, by the results of the others; empty when they are unknown.
    pub states: &'a [O::State],
}

/// A recorded operation as objects and checks read it, with errors that name it.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub operations: &'a Operations,
    pub values: &'a Values,
    /// Its position.
    pub at: usize,
    pub input: ValueId,
    pub output: ValueId,
    pub outcome: Outcome,
    pub is_ok: bool,
}

impl<'a> Row<'a> {
    #[inline]
    fn new(operations: &'a Operations, at: usize) -> Self {
        let (input, output, outcome) = (operations.input(at), operations.output(at), operations.outcome(at));
        let is_ok = outcome == Outcome::Ok;
        Self { operations, values: operations.values(), at, input, output, outcome, is_ok }
    }

    /// The operation at a position, if its times are valid.
    #[inline]
    pub(crate) fn read(operations: &'a Operations, at: usize) -> Result<Self, CheckError> {
        completion(operations, at).map(|_| Self::new(operations, at))
    }

    pub(crate) fn function(&self) -> &'a str {
        function(self.operations, self.at)
    }

    pub(crate) fn key(&self) -> NameId {
        self.operations.key(self.at)
    }

    /// What was parsed of the input, or an error with the expected shape.
    pub(crate) fn takes<T>(&self, parsed: Option<T>, expected: Shape) -> Result<T, CheckError> {
        parsed.ok_or_else(|| malformed_input(self.operations, self.at, expected))
    }

    /// The same for the output.
    pub(crate) fn observes<T>(&self, parsed: Option<T>, expected: Shape) -> Result<T, CheckError> {
        parsed.ok_or_else(|| malformed_output(self.operations, self.at, expected))
    }

    /// The error for a function that an object does not have.
    pub(crate) fn unknown(&self, object: &'static str, known: &'static str) -> CheckError {
        unknown_function(self.operations, self.at, object, known)
    }

    /// The elements of a list, if it has exactly so many.
    pub(crate) fn tuple<const N: usize>(&self, list: ValueId) -> Option<[ValueId; N]> {
        self.values.list(list)?.try_into().ok()
    }

    /// An integer, or `Some(None)` for `null`.
    pub(crate) fn integer_or_null(&self, value: ValueId) -> Option<Option<i64>> {
        if value.is_absent() { Some(None) } else { self.values.integer(value).map(Some) }
    }
}

pub(crate) fn malformed_input(operations: &Operations, at: usize, expected: Shape) -> CheckError {
    let (function, found) = (function(operations, at).to_owned(), found(operations, operations.input(at)));
    CheckError::MalformedInput { index: operations.index(at), function, expected, found }
}

pub(crate) fn malformed_output(operations: &Operations, at: usize, expected: Shape) -> CheckError {
    let (function, found) = (function(operations, at).to_owned(), found(operations, operations.output(at)));
    CheckError::MalformedOutput { index: operations.index(at), function, expected, found }
}

/// A function that the object does not have.
pub(crate) fn unknown_function(
    operations: &Operations,
    at: usize,
    object: &'static str,
    known: &'static str,
) -> CheckError {
    let function = function(operations, at).to_owned();
    CheckError::UnknownFunction { index: operations.index(at), object, function, known }
}

/// The name of the function of an operation.
#[inline]
pub(crate) fn function(operations: &Operations, at: usize) -> &str {
    operations.names().get(operations.function(at)).unwrap_or_default()
}

fn found(operations: &Operations, value: ValueId) -> String {
    format!("`{}`", shorten(&operations.values().get(value).unwrap_or_default()))
}
