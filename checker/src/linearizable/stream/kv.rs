//! One key of a key-value store with plain strings: in a growing history, the strings that will be observed are
//! not known yet.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::super::noun::Noun;
use super::super::object::{CallOf, Object, Parsed, Row};
use super::super::objects::kv::{FUNCTIONS, Input};
use super::super::objects::specified_by;
use crate::model::{Kv, KvOp, KvRet, RegisterRet};

/// A string per key.
#[derive(Debug)]
pub(in crate::linearizable) struct PlainKv;

impl Object for PlainKv {
    specified_by!(Kv);

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let text = |id| row.values.str(id).map(Arc::from);
        let certain = |id| text(id).unwrap_or_default();
        let (input, ret) = Input::parse(row, row.function(), FUNCTIONS, |id| row.values.str(id).is_some())?;
        let op = match input {
            Input::Get => KvOp::Get,
            Input::Put(id) => KvOp::Put(certain(id)),
            Input::Append(id) => KvOp::Append(certain(id)),
            Input::Cas { expected, new } => KvOp::Cas { expected: text(expected), new: certain(new) },
            Input::Delete => KvOp::Delete,
        };
        let ret = ret.map(|ret| match ret {
            RegisterRet::Read(id) => KvRet::Got(text(id)),
            RegisterRet::Swapped(matched) => KvRet::Swapped(matched),
            RegisterRet::Written => KvRet::Done,
        });
        Ok((op, ret))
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

    fn noun(&self) -> Noun {
        Noun::Other("key")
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
