//! Tells a lost write from a stale read. In a graph of dependencies both are a transaction that misses an acknowledged write.
//!
//! The write is lost if all final reads of its key miss it. One pass over the keys finds all such writes.

use history::{Nanos, ValueId};
use rustc_hash::FxHashSet;

use super::log::{Access, Log};
use crate::Anomaly;
use crate::checks::inspection::Proof;
use crate::text::Text;
use crate::verdict::LOST_WRITE;

/// An acknowledged write that the final reads miss.
pub(super) struct Loss {
    /// The index of the key.
    key: usize,
    pub write: Access,
    /// The last of the final reads.
    read: Access,
}

impl Log<'_> {
    /// Of a register, only the last lost write.
    pub(super) fn losses(&self) -> Vec<Loss> {
        (0..self.keys.len()).flat_map(|key| self.losses_of(key)).collect()
    }

    fn losses_of(&self, key: usize) -> Vec<Loss> {
        let operations = self.timeline.operations;
        let position = |access: &Access| self.timeline.position(access.transaction());
        let begin = |access: &Access| operations.call(position(access));
        let end = |access: &Access| {
            let at = position(access);
            operations.ret(at).filter(|_| operations.is_ok(at)).unwrap_or(Nanos(u64::MAX))
        };

        let (writes, mut finals): (Vec<Access>, Vec<Access>) =
            self.accesses[key].iter().partition(|access| access.is_write());
        finals.retain(|read| operations.is_final(position(read)));
        let Some(read) = finals.iter().copied().max_by_key(begin) else { return Vec::new() };

        let earlier = writes.iter().copied().filter(|write| end(write) < begin(&read));
        let loss = |write| Loss { key, write, read };
        if self.is_list {
            let elements = finals.iter().flat_map(|read| operations.values().elements(read.value));
            let kept: FxHashSet<ValueId> = elements.copied().collect();
            return earlier.filter(|write| !kept.contains(&write.value)).map(loss).collect();
        }

        // A value without a write is the initial one, or garbage, which is an anomaly of its own.
        let sources = writes.iter().filter(|write| write.value == read.value);
        let written = sources.map(end).max();
        let is_agreed = finals.iter().all(|other| other.value == read.value);
        let is_explained = written.is_some() || read.value.is_absent();

        let missed = earlier.max_by_key(begin).filter(|write| written < Some(begin(write)));
        missed.filter(|_| is_agreed && is_explained).map(loss).into_iter().collect()
    }

    pub(super) fn explain_loss(&self, loss: &Loss, kind: &str) -> Anomaly {
        let text = Text::about(self.timeline.operations);
        let [write, read] = [loss.write, loss.read].map(|one| self.timeline.position(one.transaction()));
        let key = self.key(self.keys[loss.key]);

        let proof = Proof::of(text, &|text| {
            let sentence = format!(
                "the write of {} to {key} is lost. It was acknowledged to {}, but the final read that {} began at {} returned {}",
                text.show(loss.write.value),
                text.who_when(write),
                text.who(read),
                text.began(read),
                text.show(loss.read.value),
            );
            Proof::by(&[write, read], sentence)
        });
        Anomaly { title: LOST_WRITE.to_owned(), key: Some(key), ..proof.anomaly(text, kind) }
    }
}
