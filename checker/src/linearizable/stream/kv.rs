//! One key of a key-value store with plain strings: in a growing history, the strings that will be observed are
//! not known yet.

use std::sync::Arc;

use history::{Operations, ValueId, Values};
use rustc_hash::FxHashSet;

use super::super::object::{CallOf, Object, Shape, function};
use super::super::objects::kv::{FUNCTIONS, GOT, Input};
use super::super::objects::register::matched;
use super::super::objects::specified_by;
use crate::CheckError;
use crate::model::{Kv, KvOp, KvRet};

/// A string per key.
#[derive(Debug)]
pub(in crate::linearizable) struct PlainKv;

impl Object for PlainKv {
    specified_by!(Kv);

    fn op(&self, operations: &Operations, at: usize) -> Result<KvOp, CheckError> {
        let values = operations.values();
        let text = |id| values.str(id).map(Arc::from);
        let certain = |id| text(id).unwrap_or_default();
        let is_text = |id| values.str(id).is_some();
        Ok(match Input::of(operations, at, function(operations, at), FUNCTIONS, is_text)? {
            Input::Get => KvOp::Get,
            Input::Put(id) => KvOp::Put(certain(id)),
            Input::Append(id) => KvOp::Append(certain(id)),
            Input::Cas { expected, new } => KvOp::Cas { expected: text(expected), new: certain(new) },
            Input::Delete => KvOp::Delete,
        })
    }

    fn ret(&self, op: &KvOp, output: ValueId, values: &Values) -> Result<KvRet, Shape> {
        match op {
            KvOp::Get if output.is_absent() => Ok(KvRet::Got(None)),
            KvOp::Get => Ok(KvRet::Got(Some(values.str(output).ok_or(GOT)?.into()))),
            KvOp::Cas { .. } => matched(output, values).map(KvRet::Swapped),
            KvOp::Put(_) | KvOp::Append(_) | KvOp::Delete => Ok(KvRet::Done),
        }
    }

    /// A string that is never observed, unless an append may change it into another or a mismatch requires
    /// another string.
    fn can_defer(&self, calls: &[CallOf<Self>], _states: &[Kv]) -> Vec<bool> {
        let seen: FxHashSet<Option<&str>> = calls.iter().filter_map(observes).collect();
        let all_plain = calls.iter().all(|call| {
            !matches!(call.op, KvOp::Append(_)) && !matches!(call.ret, Some(KvRet::Swapped(false)))
        });
        let can_defer = |call: &CallOf<Self>| match &call.op {
            KvOp::Get => true,
            KvOp::Put(new) | KvOp::Cas { new, .. } => all_plain && !seen.contains(&Some(&**new)),
            KvOp::Delete => all_plain && !seen.contains(&None),
            KvOp::Append(_) => false,
        };
        calls.iter().map(can_defer).collect()
    }

    fn show_states(&self, states: &[Kv]) -> String {
        format!("{states:?}")
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        format!("{call:?}")
    }

    fn noun(&self) -> &'static str {
        "key"
    }
}

/// The string that the key must hold for the call to have its result or any effect.
fn observes(call: &CallOf<PlainKv>) -> Option<Option<&str>> {
    match (&call.op, &call.ret) {
        (_, Some(KvRet::Got(text))) => Some(text.as_deref()),
        (KvOp::Cas { expected, .. }, _) => Some(expected.as_deref()),
        _ => None,
    }
}
