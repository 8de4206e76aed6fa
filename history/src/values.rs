//! Interned JSON values: two ids are equal if and only if the values are equal.
//!
//! Integers of 31 bits are stored in the id and need no memory. All other values are stored once. Values are always compared
//! themselves, not only their hashes, because a collision could change a verdict.
//!
//! A long list is nearly always an earlier one with something appended. Both then share their memory: a list that continues
//! another one is written behind it, into the room that was left there.

use std::ops::Range;

use rustc_hash::FxHashMap;
use serde_json::Value;

use crate::lookup::{Lookup, hash_text};

/// The id of an interned value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ValueId(pub u32);

/// Marks an id that contains an integer.
const INLINE: u32 = 1 << 31;

impl ValueId {
    /// JSON `null`: an absent value.
    pub const ABSENT: Self = Self(0);
    /// JSON `false`.
    pub const FALSE: Self = Self(1);
    /// JSON `true`.
    pub const TRUE: Self = Self(2);

    /// The id of a small integer; `None` when it has more than 31 bits.
    pub const fn of_small(integer: i32) -> Option<Self> {
        let bits = integer.cast_unsigned() & !INLINE;
        let id = Self(bits | INLINE);
        if id.small_unchecked() == integer { Some(id) } else { None }
    }

    /// The integer that the id contains, if any.
    pub const fn small(self) -> Option<i32> {
        if self.0 & INLINE == 0 { None } else { Some(self.small_unchecked()) }
    }

    /// Whether it is JSON `null`.
    pub fn is_absent(self) -> bool {
        self == Self::ABSENT
    }

    /// The id of the same value where the values of a part of the file have these ids.
    #[inline]
    pub(crate) fn translated(self, ids: &[Self]) -> Self {
        // Integers in ids are larger than the number of values.
        *ids.get(self.0 as usize).unwrap_or(&self)
    }

    /// The lower 31 bits as a signed integer.
    const fn small_unchecked(self) -> i32 {
        (self.0 << 1).cast_signed() >> 1
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// `null`, `false`, `true`, a large number or a map, as JSON with sorted keys.
    Json,
    /// A string, without quotes.
    Text,
    /// A list of ids.
    List,
}

/// The number of bits for the length of an entry. The next two bits are its kind, and the others its start.
const LENGTH_BITS: u32 = 22;

/// Marks an entry whose length needs more bits. [`Values::long`] has the length.
const LONG: u64 = (1 << LENGTH_BITS) - 1;

/// The position of a text or a list. Nearly every micro-operation of a transaction has an entry, so it is packed into 8 bytes.
#[derive(Debug, Clone, Copy)]
struct Entry(u64);

impl Entry {
    fn new(kind: Kind, start: usize, len: usize) -> Self {
        Self((start as u64) << (LENGTH_BITS + 2) | (kind as u64) << LENGTH_BITS | LONG.min(len as u64))
    }

    fn kind(self) -> Kind {
        match self.0 >> LENGTH_BITS & 3 {
            0 => Kind::Json,
            1 => Kind::Text,
            _ => Kind::List,
        }
    }
}

/// A cell behind a list that its continuation can use. No value has this id.
const FREE: ValueId = ValueId(INLINE - 1);

/// For lists of at least this length it is worthwhile to search for an earlier one that they continue.
const LONG_LIST: usize = 16;

/// The id of a value that has the same one in every history: `null`, a Boolean or a small integer.
fn constant(value: &Value) -> Option<ValueId> {
    match value {
        Value::Null => Some(ValueId::ABSENT),
        Value::Bool(is_true) => Some(if *is_true { ValueId::TRUE } else { ValueId::FALSE }),
        _ => ValueId::of_small(value.as_i64()?.try_into().ok()?),
    }
}

/// The interned values of a history.
#[derive(Clone, derive_more::Debug)]
#[debug("Values {{ entries: {}, .. }}", entries.len())]
pub struct Values {
    entries: Vec<Entry>,
    /// The ids and lengths of very long entries, in ascending order.
    long: Vec<(u32, usize)>,
    text: String,
    lists: Vec<ValueId>,
    lookup: Lookup,
}

impl Default for Values {
    fn default() -> Self {
        let (entries, long, text, lists, lookup) = Default::default();
        let mut values = Self { entries, long, text, lists, lookup };
        values.clear();
        values
    }
}

impl Values {
    /// Interns a value.
    pub fn intern(&mut self, value: &Value) -> ValueId {
        match value {
            Value::String(text) => self.intern_text(Kind::Text, text),
            Value::Array(elements) => {
                let list: Vec<ValueId> = elements.iter().map(|element| self.intern(element)).collect();
                self.intern_list(&list)
            }
            _ => constant(value).unwrap_or_else(|| self.intern_text(Kind::Json, &value.to_string())),
        }
    }

    /// Interns a list.
    pub fn intern_list(&mut self, list: &[ValueId]) -> ValueId {
        self.intern_hashed_list(0..0, list, self.hash_list(list))
    }

    /// Adds the list of the first elements of another one and of `rest`, even if it is known. This is only for the parts of a file:
    /// [`Self::absorb`] searches for every list anyway.
    #[inline(always)]
    pub(crate) fn push_list(&mut self, list: ValueId, shared: usize, rest: &[ValueId]) -> ValueId {
        let Range { start, end } = self.range(list.0);
        let range = if shared == 0 { 0..0 } else { start..start + shared };
        let hash = if shared > 0 && range.end == end {
            self.lookup.hashes[list.0 as usize]
        } else {
            self.hash_list(&self.lists[range.clone()])
        };
        self.lookup.push_unlisted(rest.iter().fold(hash, |hash, element| self.hash_after(hash, *element)));
        let start = self.place(range, rest);
        self.add(Kind::List, start, shared + rest.len())
    }

    /// Interns the list of the elements of a range and of `rest`, which has this hash.
    #[inline(always)]
    fn intern_hashed_list(&mut self, shared: Range<usize>, rest: &[ValueId], hash: u32) -> ValueId {
        let len = shared.len() + rest.len();
        let is_same = |id| {
            let Range { start, end } = self.range(id);
            let split = start + shared.len();
            end - start == len
                && self.lists[split..end] == *rest
                && (start == shared.start || self.lists[start..split] == self.lists[shared.clone()])
        };
        let free = match self.find_hashed(Kind::List, hash, is_same) {
            Ok(id) => return id,
            Err(free) => free,
        };
        let start = if shared.is_empty() && len >= LONG_LIST {
            let known = self.known_beginning(rest);
            let new = &rest[known.len()..];
            self.place(known, new)
        } else {
            self.place(shared, rest)
        };
        self.lookup.push(hash, free);
        self.add(Kind::List, start, len)
    }

    /// Where the elements of a new list are stored, as far as a list with a few elements less is known.
    fn known_beginning(&self, list: &[ValueId]) -> Range<usize> {
        let least = list.len() - LONG_LIST / 2;
        let mut hashes = [self.hash_list(&list[..least]); LONG_LIST / 2];
        for (at, element) in list[least..list.len() - 1].iter().enumerate() {
            hashes[at + 1] = self.hash_after(hashes[at], *element);
        }
        let find = |(more, hash): (usize, &u32)| self.find_list(&list[..least + more], *hash);
        let known = hashes.iter().enumerate().rev().find_map(find);
        known.map_or(0..0, |known| self.range(known.0))
    }

    /// Stores a list that begins with the elements of a range; returns its start.
    #[inline(always)]
    fn place(&mut self, shared: Range<usize>, rest: &[ValueId]) -> usize {
        let start = self.lists.len();
        if shared.is_empty() {
            self.lists.extend(rest.iter().copied());
            return start;
        }
        let room = self.lists.get_mut(shared.end..shared.end + rest.len());
        if let Some(room) = room.filter(|room| room.iter().all(|cell| *cell == FREE)) {
            room.copy_from_slice(rest);
            return shared.start;
        }
        self.lists.extend_from_within(shared);
        self.lists.extend_from_slice(rest);
        // Room for as many elements again.
        self.lists.resize(2 * self.lists.len() - start, FREE);
        start
    }

    /// Interns all values of `part`; returns their ids here, by their ids there.
    pub(crate) fn absorb(&mut self, part: &Self) -> Vec<ValueId> {
        let mut ids: Vec<ValueId> = Vec::with_capacity(part.len());
        // The longest list here for each start of a long list there.
        let mut longest: FxHashMap<usize, ValueId> = FxHashMap::default();
        let mut rest = Vec::new();
        for (at, (entry, hash)) in part.entries.iter().zip(&part.lookup.hashes).enumerate() {
            self.lookup.prefetch(&part.lookup.hashes, at);
            let place = part.range(at as u32);
            if entry.kind() != Kind::List {
                ids.push(self.intern_hashed(entry.kind(), &part.text[place], *hash));
                continue;
            }
            let is_long = place.len() >= LONG_LIST;
            let known = if is_long { longest.get(&place.start) } else { None };
            let known = known.map_or(0..0, |known| self.range(known.0));
            let shared = known.start..known.end.min(known.start + place.len());
            rest.clear();
            let new = &part.lists[place.start + shared.len()..place.end];
            rest.extend(new.iter().map(|element| element.translated(&ids)));
            let id = self.intern_hashed_list(shared, &rest, *hash);
            if is_long && !new.is_empty() {
                longest.insert(place.start, id);
            }
            ids.push(id);
        }
        ids
    }

    /// Forgets all values but the constants.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.long.clear();
        self.text.clear();
        self.lists.clear();
        self.lookup.clear();
        for constant in ["null", "false", "true"] {
            self.intern_text(Kind::Json, constant);
        }
    }

    pub(crate) fn intern_text(&mut self, kind: Kind, text: &str) -> ValueId {
        self.intern_hashed(kind, text, hash_text(text))
    }

    fn intern_hashed(&mut self, kind: Kind, text: &str, hash: u32) -> ValueId {
        self.find_hashed(kind, hash, |id| self.text[self.range(id)] == *text).unwrap_or_else(|free| {
            self.text.push_str(text);
            self.lookup.push(hash, free);
            self.add(kind, self.text.len() - text.len(), text.len())
        })
    }

    /// Adds an entry for the text or the list that was stored last.
    #[inline(always)]
    fn add(&mut self, kind: Kind, start: usize, len: usize) -> ValueId {
        let id = self.entries.len() as u32;
        self.entries.push(Entry::new(kind, start, len));
        if len as u64 >= LONG {
            self.long.push((id, len));
        }
        ValueId(id)
    }

    /// The value with this id; `None` when the id is unknown.
    pub fn get(&self, id: ValueId) -> Option<Value> {
        if let Some(integer) = id.small() {
            return Some(Value::from(integer));
        }
        match self.kind(id)? {
            Kind::Text => Some(Value::from(self.str(id)?)),
            Kind::Json => serde_json::from_str(&self.text[self.range(id.0)]).ok(),
            Kind::List => self.list(id)?.iter().map(|element| self.get(*element)).collect(),
        }
    }

    /// The elements, if the value is a list.
    #[inline]
    pub fn list(&self, id: ValueId) -> Option<&[ValueId]> {
        (self.kind(id)? == Kind::List).then(|| &self.lists[self.range(id.0)])
    }

    /// The elements of a list; none for other values.
    #[doc(hidden)]
    #[inline]
    pub fn elements(&self, id: ValueId) -> &[ValueId] {
        self.list(id).unwrap_or_default()
    }

    /// The text, if the value is a string.
    #[inline]
    pub fn str(&self, id: ValueId) -> Option<&str> {
        (self.kind(id)? == Kind::Text).then(|| &self.text[self.range(id.0)])
    }

    /// All strings with their ids.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (ValueId, &str)> {
        (0..self.entries.len() as u32).map(ValueId).filter_map(|id| Some((id, self.str(id)?)))
    }

    /// The id of a string, if it is interned.
    pub fn find_str(&self, text: &str) -> Option<ValueId> {
        self.find_text(Kind::Text, text)
    }

    /// The id of a value, if it is interned.
    pub fn find(&self, value: &Value) -> Option<ValueId> {
        match value {
            Value::String(text) => self.find_str(text),
            Value::Array(elements) => {
                let list: Vec<ValueId> =
                    elements.iter().map(|element| self.find(element)).collect::<Option<_>>()?;
                self.find_list(&list, self.hash_list(&list))
            }
            _ => constant(value).or_else(|| self.find_text(Kind::Json, &value.to_string())),
        }
    }

    fn find_text(&self, kind: Kind, text: &str) -> Option<ValueId> {
        self.find_hashed(kind, hash_text(text), |id| self.text[self.range(id)] == *text).ok()
    }

    fn find_list(&self, list: &[ValueId], hash: u32) -> Option<ValueId> {
        self.find_hashed(Kind::List, hash, |id| self.lists[self.range(id)] == *list).ok()
    }

    #[inline(always)]
    fn find_hashed(&self, kind: Kind, hash: u32, is_same: impl Fn(u32) -> bool) -> Result<ValueId, usize> {
        self.lookup.find(hash, |id| self.entries[id as usize].kind() == kind && is_same(id)).map(ValueId)
    }

    fn hash_list(&self, list: &[ValueId]) -> u32 {
        list.iter().fold(0, |hash, element| self.hash_after(hash, *element))
    }

    /// The hash of a list from that of the elements before the last one. It depends on the hashes of the elements instead of their
    /// ids, so it is the same in every part of a file.
    #[inline]
    fn hash_after(&self, before: u32, element: ValueId) -> u32 {
        // Integers in ids are larger than the number of entries.
        let hash = self.lookup.hashes.get(element.0 as usize).copied().unwrap_or(element.0);
        (before.rotate_left(5) ^ hash).wrapping_mul(0x9e37_79b1)
    }

    /// The integer, if the value is one.
    pub fn integer(&self, id: ValueId) -> Option<i64> {
        match id.small() {
            Some(integer) => Some(i64::from(integer)),
            None => (self.kind(id)? == Kind::Json).then(|| self.text[self.range(id.0)].parse().ok())?,
        }
    }

    /// The Boolean, if the value is one.
    pub fn bool(&self, id: ValueId) -> Option<bool> {
        match id {
            ValueId::TRUE => Some(true),
            ValueId::FALSE => Some(false),
            _ => None,
        }
    }

    /// The number of stored values, without small integers.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether only the constants are stored.
    pub fn is_empty(&self) -> bool {
        self.len() <= 3
    }

    /// The used memory, in bytes.
    pub fn bytes(&self) -> u64 {
        let entries = self.entries.capacity() * size_of::<Entry>();
        (self.lookup.bytes() + entries + self.text.capacity() + self.lists.capacity() * size_of::<ValueId>())
            as u64
    }

    /// The range of an entry in the texts or in the lists.
    #[inline]
    fn range(&self, id: u32) -> Range<usize> {
        let Entry(bits) = self.entries[id as usize];
        let start = (bits >> (LENGTH_BITS + 2)) as usize;
        let len = match bits & LONG {
            LONG => self.long[self.long.partition_point(|(other, _)| *other < id)].1,
            len => len as usize,
        };
        start..start + len
    }

    #[inline]
    fn kind(&self, id: ValueId) -> Option<Kind> {
        self.entries.get(id.0 as usize).map(|entry| entry.kind())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            (-3..3_i64).prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            "[a-c\"\\\\é]{0,3}".prop_map(Value::from),
            (-2.0..2.0).prop_map(|float: f64| Value::from(float)),
        ];
        leaf.prop_recursive(3, 12, 4, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                proptest::collection::btree_map("[a-b]", inner, 0..3)
                    .prop_map(|map| Value::from_iter(map.into_iter())),
            ]
        })
    }

    proptest! {
        #[test]
        fn ids_are_equal_if_and_only_if_the_values_are(all in proptest::collection::vec(value(), 1..12)) {
            let mut values = Values::default();
            let ids: Vec<ValueId> = all.iter().map(|value| values.intern(value)).collect();
            for (value, id) in all.iter().zip(&ids) {
                let found = values.get(*id);
                prop_assert_eq!(found.as_ref(), Some(value));
                for (other, other_id) in all.iter().zip(&ids) {
                    prop_assert_eq!(value == other, id == other_id);
                }
            }
        }
    }

    #[test]
    fn small_integers_need_no_memory() {
        let mut values = Values::default();
        for integer in [0, 1, -1, 1_000_000_000, -1_073_741_824, 1_073_741_823] {
            let id = values.intern(&json!(integer));
            assert_eq!((id.small(), values.integer(id)), (Some(integer), Some(i64::from(integer))));
        }
        assert!(values.is_empty());
        for integer in [1_073_741_824_i64, -1_073_741_825, i64::MAX] {
            let id = values.intern(&json!(integer));
            assert_eq!((id.small(), values.integer(id)), (None, Some(integer)));
        }
        assert!(!values.is_empty());
    }

    #[test]
    fn very_long_values_are_stored_completely() {
        let mut values = Values::default();
        let texts = [LONG - 1, LONG, LONG + 1].map(|len| json!("a".repeat(len as usize)));
        let ids = texts.each_ref().map(|text| values.intern(text));
        let short = values.intern(&json!("b"));
        for (text, id) in texts.iter().zip(ids) {
            assert!(values.get(id).as_ref() == Some(text) && values.intern(text) == id);
        }
        assert_eq!(values.str(short), Some("b"));
    }

    #[test]
    fn unknown_id_has_no_value() {
        let values = Values::default();
        assert_eq!(values.get(ValueId(77)), None);
        assert_eq!(
            (values.get(ValueId::ABSENT), values.bool(ValueId::TRUE)),
            (Some(Value::Null), Some(true))
        );
    }
}
