//! Queues and stacks as recorded objects: `enqueue` and `dequeue`, `push` and `pop`.
//!
//! Histories with unique values need no search: see [`super::super::collections`].

use history::{Operations, ValueId, Values};

use super::super::calls::Call;
use super::super::collections::{self, Decision};
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Removal, Shortcut, ShortcutOf};
use super::{Parsed, Row, any_of};
use crate::meter::Poller;
use crate::model::collection::Kind;
use crate::model::{Collection, CollectionOp, CollectionRet, Effect, Model};
use crate::text::show_value;

pub(crate) type CollectionCall = Call<CollectionOp, CollectionRet>;

/// A queue or a stack per key; a remove returns `null` when the collection is empty.
#[derive(Debug)]
pub(crate) struct CollectionObject<'a> {
    values: &'a Values,
    kind: Kind,
}

impl<'a> CollectionObject<'a> {
    pub(crate) fn new(operations: &'a Operations, kind: Kind) -> Self {
        Self { values: operations.values(), kind }
    }

    /// The functions that insert and remove, and both for error messages.
    fn functions(&self) -> [&'static str; 3] {
        match self.kind {
            Kind::Fifo | Kind::Bag => ["enqueue", "dequeue", "`enqueue` and `dequeue`"],
            Kind::Stack => ["push", "pop", "`push` and `pop`"],
        }
    }
}

/// The value that the call inserted, or is known to have removed.
pub(crate) fn value(call: &CollectionCall) -> Option<ValueId> {
    match (call.op, call.ret) {
        (CollectionOp::Insert(value), _) | (_, Some(CollectionRet::Removed(value))) => Some(value),
        _ => None,
    }
}

impl Object for CollectionObject<'_> {
    type State = Collection;
    type Op = CollectionOp;
    type Ret = CollectionRet;

    fn initial(&self) -> Collection {
        Collection::empty(self.kind)
    }

    fn heap_bytes(&self, state: &Collection) -> usize {
        size_of_val(&*state.elements)
    }

    fn step(&self, state: &Collection, op: &CollectionOp, ret: Option<&CollectionRet>) -> Option<Collection> {
        state.step(op, ret)
    }

    /// An operation of unknown outcome may have removed any element of a queue without an order.
    fn results(&self, state: &Collection, op: &CollectionOp) -> Option<Vec<CollectionRet>> {
        let is_any = self.kind == Kind::Bag && *op == CollectionOp::Remove;
        is_any.then(|| state.elements.iter().map(|element| CollectionRet::Removed(*element)).collect())
    }

    fn effect(&self, op: &CollectionOp, ret: Option<&CollectionRet>) -> Effect {
        Collection::effect(op, ret)
    }

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let [insert, remove, known] = self.functions();
        Ok(match row.function() {
            name if name == insert => (CollectionOp::Insert(row.input), Ok(CollectionRet::Inserted)),
            name if name != remove => return Err(row.unknown(self.noun().word(), known)),
            _ if row.output.is_absent() => (CollectionOp::Remove, Ok(CollectionRet::Empty)),
            _ => (CollectionOp::Remove, Ok(CollectionRet::Removed(row.output))),
        })
    }

    /// All operations on a value can be left out together: the others see the same elements in the same order.
    fn removable(&self, calls: &[CollectionCall]) -> Vec<Removal> {
        let removal = |call: &CollectionCall| match value(call) {
            Some(value) => Removal::Together(value),
            None => Removal::alone_if(call.ret == Some(CollectionRet::Empty)),
        };
        calls.iter().map(removal).collect()
    }

    fn shortcut(&self, calls: &[CollectionCall], poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        match collections::decide(self.kind, calls, poller) {
            Ok(Some(Decision::Legal)) => Some(Shortcut::Legal),
            Ok(Some(Decision::Illegal(proof))) => Some(Shortcut::illegal(calls, &proof)),
            Ok(None) | Err(_) => None,
        }
    }

    fn noun(&self) -> Noun {
        Noun::Other(match self.kind {
            Kind::Fifo => "queue",
            Kind::Bag => "unordered queue",
            Kind::Stack => "stack",
        })
    }

    fn show_states(&self, states: &[Collection]) -> String {
        let show = |state: &Collection| match state.elements[..] {
            [] => "nothing".to_owned(),
            _ => super::elements::show_list(self.values, &state.elements),
        };
        any_of("held", states.iter().map(show))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        let ([insert, remove, _], show) = (self.functions(), |value| show_value(self.values, value));
        match (call.op, call.ret) {
            (CollectionOp::Insert(value), _) => format!("{insert} {}", show(value)),
            (CollectionOp::Remove, Some(CollectionRet::Removed(value))) => {
                format!("{remove} {}", show(value))
            }
            (CollectionOp::Remove, Some(CollectionRet::Empty)) => format!("{remove} nothing"),
            (CollectionOp::Remove, _) => remove.to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        (contrast.title, contrast.seen) = (Some("wrongly empty"), Some(Vec::new()));
        if let Some(CollectionRet::Removed(value)) = case.failing.ret {
            let is_inside = case.states.iter().any(|state| state.elements.contains(&value));
            contrast.title = Some(if is_inside { "wrong order" } else { "duplicate" });
            contrast.result = format!("returned {}", show_value(self.values, value));
            contrast.seen = Some(vec![value]);
        } else if case.failing.ret == Some(CollectionRet::Empty) {
            contrast.result = "was found empty".to_owned();
        }
    }
}
