//! The value of a key, a byte string or a list, with its revisions.

use std::sync::Arc;

use bytes::Bytes;
#[cfg(test)]
use proptest::strategy::{BoxedStrategy, Strategy};

use crate::codec::{Codec, DecodeError, codec, put_bytes};
use crate::hash::hash_words;
use crate::raft::Index;

/// A version of the data: the index of the entry that created it. Revisions have gaps, because not every
/// entry changes data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub u64);

impl Revision {
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl From<Index> for Revision {
    fn from(index: Index) -> Self {
        Self(index.0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// An opaque byte string.
    Raw(Bytes),
    /// Appended elements in order. Shared with responses that contain the list.
    List(Arc<List>),
}

/// The elements of a list in one buffer, each preceded by its length, so that a shared list can be copied
/// fast when it grows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    encoded: Vec<u8>,
    /// The number of elements.
    pub(super) length: u64,
    digest: u32,
}

impl List {
    #[cfg(test)]
    fn of<T: AsRef<[u8]>>(elements: &[T]) -> Self {
        let mut list = Self::default();
        elements.iter().for_each(|element| list.push(element.as_ref()));
        list
    }

    pub(crate) fn elements(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.encoded[..];
        std::iter::from_fn(move || {
            let (length, after) = rest.split_first_chunk()?;
            let (element, next) = after.split_at(u32::from_le_bytes(*length) as usize);
            rest = next;
            Some(element)
        })
    }

    /// The size of the list with one more element.
    pub(crate) fn size_with(&self, element: &[u8]) -> usize {
        self.encoded.len() + size_of::<u32>() + element.len()
    }

    pub fn push(&mut self, element: &[u8]) {
        let start = self.encoded.len();
        put_bytes(&mut self.encoded, element);
        let mut digest = crc32fast::Hasher::new_with_initial(self.digest);
        digest.update(&self.encoded[start..]);
        self.digest = digest.finalize();
        self.length += 1;
    }
}

impl Value {
    /// The size for limits.
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            Value::Raw(bytes) => bytes.len(),
            Value::List(list) => list.encoded.len(),
        }
    }

    fn digest(&self) -> u64 {
        match self {
            Value::Raw(bytes) => u64::from(crc32fast::hash(bytes)),
            Value::List(list) => u64::from(list.digest) | 1 << 32,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub value: Value,
    /// The revision that created the key.
    pub(crate) created: Revision,
    /// The revision that last modified the key.
    pub(crate) modified: Revision,
    /// The number of writes since the key was created, from 1.
    pub(crate) version: u64,
    digest: u64,
}

impl Stored {
    /// A new value that replaces `before` at `revision`.
    pub fn after(before: Option<&Stored>, value: Value, revision: Revision) -> Self {
        let (created, version) = before.map_or((revision, 1), |stored| (stored.created, stored.version + 1));
        Self { digest: value.digest(), value, created, modified: revision, version }
    }

    /// The digest of this key and value, which is added to the digest of all keys.
    pub(crate) fn digest_with_key(&self, key: &[u8]) -> u64 {
        let words = [crc32fast::hash(key).into(), self.digest, self.created.0, self.modified.0, self.version];
        hash_words(words)
    }
}

codec!(Revision(number));
codec! { Value, "value";
    1 [bytes] { Value::Raw(bytes) }
    2 [list] { Value::List(list) }
}

impl Codec for List {
    fn put(&self, out: &mut Vec<u8>) {
        self.length.put(out);
        out.extend_from_slice(&self.encoded);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let mut list = Self::default();
        for _ in 0..u64::read(input)? {
            list.push(&Bytes::read(input)?);
        }
        Ok(list)
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        let elements = Vec::<Bytes>::any();
        elements.prop_map(|elements| Self::of(&elements)).boxed()
    }
}

impl Codec for Stored {
    fn put(&self, out: &mut Vec<u8>) {
        self.created.put(out);
        self.modified.put(out);
        self.version.put(out);
        self.value.put(out);
    }

    fn read(input: &mut Bytes) -> Result<Self, DecodeError> {
        let (created, modified, version) =
            (Revision::read(input)?, Revision::read(input)?, u64::read(input)?);
        let value = match Value::read(input)? {
            // A copy, so that a value does not keep the whole input buffer alive.
            Value::Raw(bytes) => Value::Raw(Bytes::copy_from_slice(&bytes)),
            list => list,
        };
        Ok(Self { digest: value.digest(), value, created, modified, version })
    }

    #[cfg(test)]
    fn any() -> BoxedStrategy<Self> {
        (Value::any(), Revision::any()).prop_map(|(value, at)| Self::after(None, value, at)).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(elements: &[&'static str]) -> Value {
        Value::List(Arc::new(List::of(elements)))
    }

    fn raw(text: &'static str) -> Value {
        Value::Raw(Bytes::from_static(text.as_bytes()))
    }

    #[test]
    fn digest_depends_on_key_value_and_revision() {
        let digest = |key: &str, value, revision| {
            Stored::after(None, value, Revision(revision)).digest_with_key(key.as_bytes())
        };
        let all = [
            digest("k", raw("a"), 1),
            digest("k", raw("b"), 1),
            digest("k", raw("a"), 2),
            digest("l", raw("a"), 1),
            digest("k", list(&["a"]), 1),
            digest("k", list(&["ab", "c"]), 1),
            digest("k", list(&["a", "bc"]), 1),
            digest("k", list(&[]), 1),
        ];
        assert_eq!(std::collections::HashSet::from(all).len(), all.len());
    }

    #[test]
    fn stored_value_round_trips() {
        crate::codec::tests::check::<Stored>();
    }
}
