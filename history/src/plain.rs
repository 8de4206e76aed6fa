//! Reads events in shakedown's format, and interns their texts and values at once.
//!
//! Only *plain* JSON is supported: strings without escapes, integers of at most 18 digits, `true`, `false`, `null`, and lists of
//! them, with no white space but spaces. [`crate::HistoryWriter`] and most other programs write nothing else. `serde_json` reads
//! all other lines, and reports the errors.
//!
//! Lists that were read shortly before are recognized by their texts, as a whole or by their beginnings; see [`RecentList`].

use crate::interned::{Interned, InternedEvent};
use crate::lookup::hash_text;
use crate::values::Kind;
use crate::{EventKind, NameId, Nanos, ValueId};

/// Integers with more digits may need more than 64 bits.
const MAX_DIGITS: usize = 18;
/// Times since 1970 in nanoseconds have 19 digits, which always fit in 64 bits without a sign.
const MAX_TIME_DIGITS: usize = 19;
/// Lists in lists have at most this depth.
const MAX_DEPTH: u32 = 8;

/// The bits of the fields without a default.
const REQUIRED: u32 = 0b1_1111;
/// The number of lists that are remembered, and that of micro-operations.
const LISTS: usize = 512;
/// The number of names that are remembered.
const NAMES: usize = 1024;
/// Shorter lists are read as fast as they are compared.
const LEAST_ELEMENTS: usize = 8;

/// Reads plain JSON from a position in a text. Functions return `None` if they find something else.
pub(crate) struct Scanner<'a> {
    text: &'a str,
    at: usize,
    pub(crate) interned: &'a mut Interned,
    /// Texts of micro-operations by their hashes, with their ids.
    steps: Vec<(&'a str, ValueId)>,
    lists: Vec<RecentList>,
    /// Names that fit into a word, such as most functions and keys, with their ids.
    names: Box<[(u64, NameId); NAMES]>,
    /// The elements of all lists that are being read, and their ends.
    elements: Vec<ValueId>,
    ends: Vec<u32>,
    /// The key of the event.
    key: u32,
}

struct Fields {
    /// Whether the object has more fields.
    is_open: bool,
    /// A bit for each field that was read.
    seen: u32,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(text: &'a str, interned: &'a mut Interned) -> Self {
        let (steps, lists) = (vec![("", ValueId::ABSENT); LISTS], vec![RecentList::default(); LISTS]);
        let names = Box::new([(0, NameId::NONE); NAMES]);
        Self { text, at: 0, interned, steps, lists, names, elements: Vec::new(), ends: Vec::new(), key: 0 }
    }

    /// The event on the line that starts at a position, and the start of the next line; `None` if the line is not plain, or not a
    /// valid event.
    pub(crate) fn event(&mut self, start: usize) -> Option<(InternedEvent, usize)> {
        self.at = start;
        let mut fields = Fields { is_open: self.eat("{"), seen: 0 };
        let mut event = InternedEvent::default();
        while fields.is_open {
            let seen = fields.seen;
            self.fields(&mut fields, &mut event)?;
            if fields.seen == seen {
                return None;
            }
        }
        let is_complete = fields.seen & REQUIRED == REQUIRED;
        self.at += match self.rest() {
            [] => 0,
            [b'\n', ..] => 1,
            [b'\r', b'\n', ..] => 2,
            _ => return None,
        };
        is_complete.then_some((event, self.at))
    }

    /// Reads fields as long as they are in the usual order; `None` if one of them is repeated or not plain.
    fn fields(&mut self, fields: &mut Fields, event: &mut InternedEvent) -> Option<()> {
        self.field(fields, 0, "\"index\":", &mut event.index, Self::unsigned)?;
        self.field(fields, 1, "\"time\":", &mut event.at.time, Self::time)?;
        self.field(fields, 2, "\"type\":", &mut event.at.kind, Self::kind)?;
        self.field(fields, 3, "\"process\":", &mut event.at.process.0, |scanner| {
            scanner.unsigned()?.try_into().ok()
        })?;
        self.field(fields, 5, "\"node\":", &mut event.node, Self::name)?;
        self.field(fields, 4, "\"f\":", &mut event.f, Self::name)?;
        self.field(fields, 6, "\"key\":", &mut event.key, Self::name)?;
        self.key = event.key.0;
        self.field(fields, 7, "\"value\":", &mut event.value, |scanner| {
            scanner.value(MAX_DEPTH, usize::MAX)
        })?;
        self.field(fields, 8, "\"intended\":", &mut event.intended, |scanner| scanner.time().map(Some))?;
        self.field(fields, 9, "\"final\":", &mut event.is_final, Self::bool)?;
        self.field(fields, 10, "\"error\":", &mut event.error, Self::name)
    }

    /// Reads a field if it is the next one. `bit` identifies it in [`Fields::seen`].
    #[inline(always)]
    fn field<T>(
        &mut self,
        fields: &mut Fields,
        bit: u32,
        name: &str,
        field: &mut T,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<()> {
        if !fields.is_open || !self.eat(name) {
            return Some(());
        }
        *field = read(self)?;
        let is_repeated = fields.seen >> bit & 1 == 1;
        fields.seen |= 1 << bit;
        fields.is_open = self.eat(",");
        (!is_repeated && (fields.is_open || self.eat("}"))).then_some(())
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    #[inline]
    fn skip_spaces(&mut self) {
        while self.rest().first() == Some(&b' ') {
            self.at += 1;
        }
    }

    /// Skips spaces, and `token` if it follows.
    #[inline(always)]
    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token.as_bytes()) || {
            self.skip_spaces();
            self.rest().starts_with(token.as_bytes())
        };
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    /// A string without escapes.
    #[inline(always)]
    fn string(&mut self) -> Option<&'a str> {
        let rest = self.eat("\"").then(|| &self.text[self.at..])?;
        let length = plain_length(rest.as_bytes())?;
        self.at += length + 1;
        (rest.as_bytes()[length] == b'"').then(|| &rest[..length])
    }

    #[inline(always)]
    fn name(&mut self) -> Option<NameId> {
        let name = self.string()?;
        let rest = &self.text.as_bytes()[self.at - 1 - name.len()..];
        let Some(word) = rest.first_chunk().filter(|word: &&[u8; 8]| name.len() < word.len()) else {
            return Some(self.interned.names.intern(name));
        };

        // With its closing quote, no name is 0, like an empty slot.
        let word = u64::from_le_bytes(*word) & u64::MAX >> (8 * (7 - name.len()));
        let (known, id) = &mut self.names[(word.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize % NAMES];
        if *known != word {
            (*known, *id) = (word, self.interned.names.intern(name));
        }
        Some(*id)
    }

    /// An integer of at most `limit` digits, without a sign.
    #[inline(always)]
    fn digits(&mut self, limit: usize) -> Option<u64> {
        let digits = self.rest();
        let (number, length) = atoi_simd::parse_prefix_pos::<u64, false>(digits).ok()?;
        self.at += length;
        // JSON has no leading zeros.
        let is_valid = length == 1 || (2..=limit).contains(&length) && digits[0] != b'0';
        is_valid.then_some(number)
    }

    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        self.skip_spaces();
        self.digits(MAX_TIME_DIGITS)
    }

    fn time(&mut self) -> Option<Nanos> {
        self.unsigned().map(Nanos)
    }

    fn kind(&mut self) -> Option<EventKind> {
        match self.string()? {
            "invoke" => Some(EventKind::Invoke),
            "ok" => Some(EventKind::Ok),
            "fail" => Some(EventKind::Fail),
            "info" => Some(EventKind::Info),
            _ => None,
        }
    }

    fn bool(&mut self) -> Option<bool> {
        if self.eat("true") { Some(true) } else { self.eat("false").then_some(false) }
    }

    /// A plain value, with lists of at most this depth. The list around it has the elements from `first` on.
    #[inline(always)]
    fn value(&mut self, depth: u32, first: usize) -> Option<ValueId> {
        self.skip_spaces();
        match self.rest() {
            [b'"', ..] => self.string().map(|text| self.interned.values.intern_text(Kind::Text, text)),
            [b'0'..=b'9' | b'-', ..] => self.integer(),
            [b'[', b'"', ..] if depth == MAX_DEPTH - 1 => self.step(depth - 1, first),
            [b'[', ..] => self.list(depth.checked_sub(1)?, first),
            _ if self.eat("null") => Some(ValueId::ABSENT),
            _ => self.bool().map(|value| if value { ValueId::TRUE } else { ValueId::FALSE }),
        }
    }

    #[inline(always)]
    fn integer(&mut self) -> Option<ValueId> {
        let start = self.at;
        let is_negative = self.rest().first() == Some(&b'-');
        self.at += usize::from(is_negative);
        let number = self.digits(MAX_DIGITS)?.cast_signed();
        // `-0` is equal to `0`, but has another text.
        let is_plain = !is_negative || number != 0;
        let integer = if is_negative { -number } else { number };
        let large = || self.interned.values.intern_text(Kind::Json, &self.text[start..self.at]);
        is_plain.then(|| i32::try_from(integer).ok().and_then(ValueId::of_small).unwrap_or_else(large))
    }

    /// A micro-operation of a transaction. Most of them are repeated in the completion, or in other transactions.
    #[inline(always)]
    fn step(&mut self, depth: u32, outer_first: usize) -> Option<ValueId> {
        let (start, rest) = (self.at, &self.text[self.at..]);
        let slot = hash_text(&rest[..memchr::memchr(b']', rest.as_bytes())?]) as usize % LISTS;
        let (text, id) = self.steps[slot];
        if !text.is_empty() && rest.starts_with(text) {
            self.at += text.len();
            return Some(id);
        }
        let id = self.list(depth, outer_first)?;
        self.steps[slot] = (&rest[..self.at - start], id);
        Some(id)
    }

    fn list(&mut self, depth: u32, outer_first: usize) -> Option<ValueId> {
        let place = place_of(self.key, depth, self.elements.get(outer_first..).unwrap_or_default());
        let (start, first, slot) = (self.at + 1, self.elements.len(), place as usize % LISTS);
        let earlier = &self.lists[slot];
        let known = if earlier.place == place { earlier.common(self.text.as_bytes(), start) } else { 0 };
        let (earlier_id, earlier_start) = (earlier.id, earlier.start);
        self.at = start + earlier.ends[..known].last().map_or(0, |end| *end as usize);
        let mut is_next =
            if known > 0 { self.eat(",") } else { !self.rest().trim_ascii_start().starts_with(b"]") };
        while is_next {
            let element = self.value(depth, first)?;
            self.elements.push(element);
            self.ends.push((self.at - start) as u32);
            is_next = self.eat(",");
        }
        self.eat("]").then_some(())?;
        let (rest, recent) = (&self.elements[first..], &mut self.lists[slot]);
        let id = self.interned.values.push_list(earlier_id, known, rest);
        // A list within this one may have replaced the earlier one.
        if !rest.is_empty()
            && known + rest.len() >= LEAST_ELEMENTS
            && (known == 0 || recent.start == earlier_start)
        {
            (recent.place, recent.id, recent.start) = (place, id, start);
            recent.ends.truncate(known);
            recent.ends.extend_from_slice(&self.ends[first..]);
        }
        self.elements.truncate(first);
        self.ends.truncate(first);
        Some(id)
    }
}

/// The number of bytes before the first quote, backslash or control character; `None` if there is none.
#[inline]
fn plain_length(text: &[u8]) -> Option<usize> {
    let mut at = 0;
    while let Some(word) = text[at..].first_chunk() {
        let found = special_bytes(u64::from_le_bytes(*word));
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += size_of::<u64>();
    }
    let found = text[at..].iter().position(|byte| *byte < b' ' || matches!(byte, b'"' | b'\\'));
    found.map(|found| at + found)
}

/// Sets the highest bit of the first byte that is a quote, a backslash or a control character. Later bytes may have it too. See
/// "Determine if a word has a byte less than n" in Sean Anderson's Bit Twiddling Hacks.
fn special_bytes(word: u64) -> u64 {
    const EACH: u64 = u64::from_le_bytes([1; 8]);
    let less = |word: u64, limit: u8| word.wrapping_sub(EACH * u64::from(limit)) & !word;
    let equal = |byte: u8| less(word ^ (EACH * u64::from(byte)), 1);
    (less(word, b' ') | equal(b'"') | equal(b'\\')) & (EACH << 7)
}

/// A list that a read returns is nearly always an earlier one with something appended. The texts are compared, so the elements that
/// both have in common need not be read again. The *place* of a list is a hash of the key of the event and of the two values before the
/// list, such as `"r", 5` in a transaction. Equal places only mean that a comparison is worthwhile.
#[derive(Debug, Clone, Default)]
struct RecentList {
    place: u32,
    id: ValueId,
    /// The position behind its opening bracket, and the end of each element from there.
    start: usize,
    ends: Vec<u32>,
}

impl RecentList {
    /// The number of its first elements that the list at `start` has too.
    fn common(&self, text: &[u8], start: usize) -> usize {
        let ours = &text[self.start..][..self.ends.last().map_or(0, |end| *end as usize)];
        let theirs = &text[start..];
        let chunks = ours.as_chunks::<16>().0.iter().zip(theirs.as_chunks::<16>().0);
        let from = 16 * chunks.take_while(|(a, b)| a == b).count();
        let same = from + ours[from..].iter().zip(&theirs[from..]).take_while(|(a, b)| a == b).count();
        // An element that ends at the difference is the same if it ends there in both.
        let same = same + usize::from(matches!(theirs.get(same), Some(b',' | b']')));
        self.ends.partition_point(|end| (*end as usize) < same)
    }
}

/// The place of a list that follows these elements in an event with this key. Lists at different depths have different places.
fn place_of(key: u32, depth: u32, before: &[ValueId]) -> u32 {
    let before = before[before.len().saturating_sub(2)..].iter();
    before.fold(key, |place, value| (place ^ value.0).wrapping_mul(0x9e37_79b1).rotate_left(15)) >> 4
        | depth << 28
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::{collection::vec, option, sample::select};
    use serde_json::Value;

    use super::*;
    use crate::{Event, NodeId, Process};

    fn plain_value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            (-12..12_i64).prop_map(Value::from),
            (-999_999_999_999_999_999..=999_999_999_999_999_999_i64).prop_map(Value::from),
            "[a-c, é\\[\\]}]{0,3}".prop_map(Value::from),
        ];
        leaf.prop_recursive(3, 12, 4, |inner| vec(inner, 0..4).prop_map(Value::from))
    }

    prop_compose! {
        fn plain_event()(
            (index, time, process) in any::<(u32, u64, u32)>(),
            kind in select(vec![EventKind::Invoke, EventKind::Ok, EventKind::Fail, EventKind::Info]),
            f in "[a-z]{0,6}",
            [node, key, error] in [(); 3].map(|()| option::of("[k:0-9 é]{0,4}")),
            value in plain_value(),
            intended in option::of(0..u64::from(u32::MAX)),
            is_final in any::<bool>(),
        ) -> Event {
            let (index, time) = (index.into(), Nanos(time >> (2 + index % 62)));
            let (process, node, intended) = (Process(process), node.map(NodeId), intended.map(Nanos));
            Event { index, time, kind, process, node, f, key, value, intended, is_final, error }
        }
    }

    /// The event of a plain line.
    fn event(line: &str) -> Option<Event> {
        let (mut part, mut interned) = (Interned::default(), Interned::default());
        let (event, end) = Scanner::new(line, &mut part).event(0)?;
        let event = interned.absorb(&part)(event);
        assert_eq!(interned.values.intern(&interned.restore(&event).value), event.value, "{line}");
        (end == line.len()).then(|| interned.restore(&event))
    }

    /// Asserts that a line which is read without `serde_json` has the same meaning there.
    fn assert_same(line: &str) {
        if let Some(found) = event(line) {
            assert_eq!(Some(found), serde_json::from_str(line).ok(), "{line}");
        }
    }

    proptest! {
        #[test]
        fn plain_event_is_read_without_serde(event in plain_event()) {
            let line = serde_json::to_string(&event).unwrap();
            assert_same(&line);
            // As Python writes it.
            assert_same(&line.replace("\":", "\": ").replace(",\"", ", \""));
            prop_assert_eq!(super::tests::event(&line), Some(event));
        }

        /// Each list keeps a part of the one before. An inner list can have the place of the outer one.
        #[test]
        fn lists_with_common_beginnings_have_the_meaning_of_serde(
            changes in vec((0..4_usize, vec(select(vec![
                "1", "12", " 1", "1 ", "\"a\"", "\"a,\"", "[]", "[1,1,1,1,1,1,1,1]", "[1, 1,1,1,1,1,1,1,12]", "null",
                r#"["]",1]"#, r#"["]",12]"#, r#"["r",[1]]"#, r#"["r",[1],2]"#,
            ]), 0..5)), 1..40),
        ) {
            let (mut text, mut list, mut interned) = (String::new(), Vec::new(), Interned::default());
            for (removed, added) in changes {
                list.splice(list.len().saturating_sub(removed).., added);
                text += &format!(r#"{{"index":1,"time":1,"type":"ok","process":1,"f":"r","value":[{}]}}"#, list.join(","));
                text += "\n";
            }
            let (mut scanner, mut at) = (Scanner::new(&text, &mut interned), 0);
            for line in text.lines() {
                let (event, end) = scanner.event(at).unwrap();
                prop_assert_eq!(scanner.interned.restore(&event), serde_json::from_str(line).unwrap());
                at = end;
            }
        }

        #[test]
        fn changed_line_has_the_meaning_of_serde(
            event in plain_event(),
            changes in vec((any::<prop::sample::Index>(), 0..3_usize, select(vec![
                "", "0", "9", "-", ".", "e", "\"", "\\", "\\u0041", "[", "]", "{", "}", ",", ":", " ", "\n", "\u{1}", "é", "null",
                "true", "\"f\":\"x\",", "\"key\":null,", "\"final\":false,", "\"x\":1,",
            ])), 1..3),
        ) {
            let mut line = serde_json::to_string(&event).unwrap();
            for (at, removed, added) in changes {
                let starts: Vec<usize> = line.char_indices().map(|(at, _)| at).chain([line.len()]).collect();
                let from = at.index(starts.len());
                let to = (from + removed).min(starts.len() - 1);
                line.replace_range(starts[from]..starts[to], added);
            }
            assert_same(&line);
        }
    }

    #[test]
    fn growing_list_needs_memory_only_for_what_is_new() {
        let line = |length: u32| {
            let value = format!(r#"[["append",5,{length}],["r",5,{:?}]]"#, Vec::from_iter(0..length));
            format!(r#"{{"index":1,"time":1,"type":"ok","process":1,"f":"txn","value":{value}}}"#) + "\n"
        };
        let (text, mut interned) =
            ((20..6000).step_by(20).map(line).collect::<String>(), Interned::default());
        let mut scanner = Scanner::new(&text, &mut interned);
        assert_eq!(text.lines().fold(0, |at, _| scanner.event(at).unwrap().1), text.len());
        assert!(interned.values.bytes() < 1 << 19, "{}", interned.values.bytes());
    }

    #[test]
    fn unusual_lines_are_left_to_serde() {
        let with =
            |field: &str| format!(r#"{{"index":1,"time":2,"type":"ok","process":3,"f":"read",{field}}}"#);
        assert!(event(&with(r#" "value": [-7, "é"]"#)).is_some());
        for field in [
            r#""value":-0"#,
            r#""value":1.0"#,
            r#""value":1e3"#,
            r#""value":01"#,
            r#""value":{}"#,
            r#""value":"\n""#,
            r#""value":1000000000000000000"#,
            r#""value":[1,]"#,
            r#""value":truex"#,
            r#""value":[[[[[[[[[1]]]]]]]]]"#,
            r#""value":[["a",[[[[[[1]]]]]]],[["a",[[[[[[1]]]]]]]]]"#,
            r#""value":[[[[[[[[1]]]]],1,1,1,1,1,1,1]],[[[[[[[[1]]]]],1,1,1,1,1,1,1]]]]"#,
            r#""index":1"#,
            r#""other":1"#,
            r#""key":1"#,
            r#""final":"true""#,
        ] {
            assert!(event(&with(field)).is_none(), "{field}");
        }
    }
}
