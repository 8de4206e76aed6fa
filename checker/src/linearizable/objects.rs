//! The objects that histories can be checked against, one file each: the meaning of recorded operations,
//! operations that can be left out, shortcuts, and texts.

pub(crate) mod append_list;
pub(crate) mod collection;
pub(crate) mod counter;
mod elements;
pub(crate) mod kv;
pub(crate) mod mutex;
pub(crate) mod permits;
pub(crate) mod register;
pub(crate) mod set;
pub(crate) mod versioned;

use history::{Operations, ValueId, Values};

use super::numbers::AnyObject;
use super::object::{Parsed, Row};
use crate::Spec;
use crate::model::collection::Kind;
use crate::text::joined;

/// The object of a model; `None` for transactions.
pub(crate) fn object(spec: Spec, operations: &Operations) -> Option<Box<dyn AnyObject + '_>> {
    let collection = |kind| Box::new(collection::CollectionObject::new(operations, kind));
    Some(match spec {
        Spec::Register => Box::new(register::RegisterObject(operations)),
        Spec::VersionedRegister => Box::new(versioned::VersionedObject(operations)),
        Spec::Kv => Box::new(kv::KvObject::new(operations)),
        Spec::Set => Box::new(set::SetObject::new(operations)),
        Spec::Counter => Box::new(counter::CounterObject),
        Spec::Queue => collection(Kind::Fifo),
        Spec::UnorderedQueue => collection(Kind::Bag),
        Spec::Stack => collection(Kind::Stack),
        Spec::Mutex => Box::new(mutex::MutexObject),
        Spec::AppendList => Box::new(append_list::AppendListObject(operations)),
        Spec::ListAppend | Spec::RwRegister => return None,
    })
}

/// The part of an [`Object`](super::object::Object) that its model defines.
macro_rules! specified_by {
    ($model:ty) => {
        type State = $model;
        type Op = <$model as $crate::model::SequentialSpec>::Op;
        type Ret = <$model as $crate::model::SequentialSpec>::Ret;

        fn initial(&self) -> $model {
            <$model>::default()
        }

        fn step(&self, state: &$model, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<$model> {
            $crate::model::Model::step(state, op, ret)
        }

        fn effect(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> $crate::model::Effect {
            <$model as $crate::model::Model>::effect(op, ret)
        }
    };
}
pub(super) use specified_by;

/// Several possible states in words: `held 3 or 5`.
fn any_of(verb: &str, states: impl Iterator<Item = String>) -> String {
    format!("{verb} {}", joined(states, " or "))
}

/// A version, a token or another integer that is not negative.
fn unsigned(values: &Values, id: ValueId) -> Option<u64> {
    values.integer(id)?.try_into().ok()
}
