//! One key of a key-value store as a recorded object: `get`, `put`, `append`, `cas` and `delete`.
//!
//! A state is an index into the sorted list of all observed strings ([`Texts`]), so the search copies no
//! strings. The sequential model is [`crate::model::Kv`].

use history::{NameId, Operations, ValueId, Values};
use rustc_hash::FxHashSet;

use super::super::calls::Call;
use super::super::noun::Noun;
use super::super::object::{Case, Contrast, Object, Removal, Shape, Shortcut, ShortcutOf};
use super::register::{RegisterCall, RegisterObject, swapped};
use super::{Parsed, Row, any_of};
use crate::CheckError;
use crate::meter::Poller;
use crate::model::{Effect, Register, RegisterOp, RegisterRet};

/// The input of an operation. Strings are identified by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    Get,
    Put(ValueId),
    Append(ValueId),
    Cas { expected: ValueId, new: ValueId },
    Delete,
}

pub(crate) const FUNCTIONS: [&str; 5] = ["get", "put", "append", "cas", "delete"];

impl Input {
    /// The meaning of a recorded operation, given its function and all [`FUNCTIONS`], either as names or as ids.
    #[inline(always)]
    pub(crate) fn parse<F: PartialEq>(
        row: &Row,
        function: F,
        [get, put, append, cas, delete]: [F; 5],
        is_text: impl Fn(ValueId) -> bool,
    ) -> Result<(Self, Result<RegisterRet, Shape>), CheckError> {
        let is_state = |id: ValueId| id.is_absent() || is_text(id);
        let text = || row.takes(is_text(row.input).then_some(row.input), "a string");
        let got = || is_state(row.output).then_some(RegisterRet::Read(row.output)).ok_or("a string or null");
        Ok(match function {
            f if f == get => (Self::Get, got()),
            f if f == put => (Self::Put(text()?), Ok(RegisterRet::Written)),
            f if f == append => (Self::Append(text()?), Ok(RegisterRet::Written)),
            f if f == cas => {
                let pair =
                    row.tuple(row.input).filter(|[expected, new]| is_state(*expected) && is_text(*new));
                let [expected, new] =
                    row.takes(pair, "a pair [expected, new] of strings; null expects nothing")?;
                (Self::Cas { expected, new }, swapped(row))
            }
            f if f == delete => (Self::Delete, Ok(RegisterRet::Written)),
            _ => return Err(row.unknown("key", "`get`, `put`, `append`, `cas` and `delete`")),
        })
    }
}

type KvCall = Call<Input, RegisterRet>;

/// A string per key.
#[derive(Debug)]
pub(crate) struct KvObject<'a> {
    values: &'a Values,
    texts: Texts<'a>,
    /// The ids of the [`FUNCTIONS`], which are faster to compare than their names.
    functions: [Option<NameId>; 5],
    /// Gets, puts and compare-and-sets are those of this register.
    register: RegisterObject<'a>,
}

impl<'a> KvObject<'a> {
    pub(crate) fn new(operations: &'a Operations) -> Self {
        let (values, cas) = (operations.values(), operations.names().find("cas"));
        let mut is_observed = vec![false; values.len()];
        let mut observe = |id: ValueId| {
            if let Some(is_observed) = is_observed.get_mut(id.0 as usize) {
                *is_observed = true;
            }
        };
        for at in 0..operations.len() {
            observe(operations.output(at));
            if Some(operations.function(at)) == cas
                && let Some([expected, _]) = values.list(operations.input(at))
            {
                observe(*expected);
            }
        }
        let functions = FUNCTIONS.map(|name| operations.names().find(name));
        let texts = Texts::new(values, &is_observed);
        Self { values, texts, functions, register: RegisterObject(operations) }
    }

    fn append(&self, state: Text, suffix: ValueId) -> Text {
        match state {
            Text::Dead => Text::Dead,
            Text::Absent => self.texts.of(suffix),
            Text::Beginning { of, len } => {
                let suffix = self.values.str(suffix).unwrap_or_default();
                self.texts.longer(of, len, suffix.as_bytes())
            }
        }
    }

    /// Turns the pending puts and appends whose string is part of no observed one into the same put, so that the search
    /// only counts them. After any of them the key differs from every observed string until it is overwritten.
    fn equate_unobserved(&self, calls: &mut [KvCall]) {
        let pending_string = |call: &KvCall| match call.op {
            Input::Put(id) | Input::Append(id) if call.end().is_none() => Some(id),
            _ => None,
        };
        let pending = calls.iter().filter_map(pending_string).count();
        if pending < 2 {
            return;
        }

        let observed = || calls.iter().filter_map(observes).filter_map(|id| self.values.str(id));
        let bytes: usize = observed().map(str::len).sum();
        if bytes > JOINED_BYTES_PER_CALL * calls.len() || bytes * pending > MAX_SEARCHED_BYTES {
            return;
        }

        // A match across two strings only leaves a call as it is.
        let joined: String = observed().collect();
        let is_unobserved =
            |id: &ValueId| self.values.str(*id).is_some_and(|string| !joined.contains(string));
        let mut first = None;
        for call in calls {
            if let Some(id) = pending_string(call).filter(is_unobserved) {
                call.op = Input::Put(*first.get_or_insert(id));
            }
        }
    }

    fn suffix(&self, call: &KvCall) -> Option<&[u8]> {
        match call.op {
            Input::Append(id) => self.values.str(id).map(str::as_bytes),
            _ => None,
        }
    }
}

/// The limits of [`KvObject::equate_unobserved`] for memory and time, which no meter sees.
const JOINED_BYTES_PER_CALL: usize = 32;
const MAX_SEARCHED_BYTES: usize = 32 << 20;

/// The maximum number of initial states when earlier operations are left out.
const MAX_STARTS: usize = 64;

/// The string that the key must hold for the call to have its result or any effect, or must not hold for a
/// mismatch.
fn observes(call: &KvCall) -> Option<ValueId> {
    match (call.op, call.ret) {
        (_, Some(RegisterRet::Read(id))) => Some(id),
        (Input::Cas { expected, .. }, _) => Some(expected),
        _ => None,
    }
}

fn as_register(call: &KvCall) -> Option<RegisterCall> {
    let op = match call.op {
        Input::Get => RegisterOp::Read,
        Input::Put(id) => RegisterOp::Write(id),
        Input::Cas { expected, new } => RegisterOp::Cas { expected, new },
        Input::Append(_) | Input::Delete => return None,
    };
    Some(call.with(op, call.ret))
}

impl Object for KvObject<'_> {
    type State = Text;
    type Op = Input;
    type Ret = RegisterRet;

    fn bytes(&self) -> u64 {
        self.texts.bytes()
    }

    fn initial(&self) -> Text {
        Text::Absent
    }

    fn step(&self, state: &Text, op: &Input, ret: Option<&RegisterRet>) -> Option<Text> {
        match (*op, ret) {
            (Input::Get, Some(RegisterRet::Read(id))) => (*state == self.texts.of(*id)).then_some(*state),
            (Input::Get, _) => Some(*state),
            (Input::Put(id), _) => Some(self.texts.of(id)),
            (Input::Append(suffix), _) => Some(self.append(*state, suffix)),
            (Input::Delete, _) => Some(Text::Absent),
            (Input::Cas { expected, new }, ret) => {
                let matched = *state == self.texts.of(expected);
                let fits = ret != Some(&RegisterRet::Swapped(!matched));
                fits.then_some(if matched { self.texts.of(new) } else { *state })
            }
        }
    }

    fn effect(&self, op: &Input, ret: Option<&RegisterRet>) -> Effect {
        match (op, ret) {
            (Input::Get, _) | (Input::Cas { .. }, Some(RegisterRet::Swapped(false))) => Effect::Pure,
            (Input::Put(_) | Input::Delete, _) => Effect::Overwrite,
            _ => Effect::General,
        }
    }

    #[inline(always)]
    fn parse(&self, row: &Row) -> Parsed<Self> {
        Input::parse(row, Some(row.operations.function(row.at)), self.functions, |id| self.texts.is_text(id))
    }

    /// Reads and mismatches change nothing. A string that is never observed can be left out as in a register,
    /// unless an append may make it observable or a mismatch requires another string.
    fn removable(&self, calls: &[KvCall]) -> Vec<Removal> {
        let is_plain = |call: &KvCall| {
            !matches!(call.op, Input::Append(_)) && call.ret != Some(RegisterRet::Swapped(false))
        };
        let all_plain = calls.iter().all(is_plain);
        let observed = || calls.iter().filter_map(observes).collect();
        let seen: FxHashSet<ValueId> = if all_plain { observed() } else { FxHashSet::default() };
        let left = |call: &KvCall| match call.op {
            Input::Put(id) | Input::Cas { new: id, .. } => Some(id),
            Input::Delete => Some(ValueId::ABSENT),
            Input::Get | Input::Append(_) => None,
        };
        let is_unseen = |call: &KvCall| all_plain && left(call).is_some_and(|id| !seen.contains(&id));
        let is_pure = |call: &KvCall| self.effect(&call.op, call.ret.as_ref()) == Effect::Pure;
        calls.iter().map(|call| Removal::alone_if(is_pure(call) || is_unseen(call))).collect()
    }

    /// All observed strings, with and without appended suffixes, and one string that is never observed.
    fn any_start(&self, calls: &[KvCall]) -> Vec<Text> {
        let suffixes: Vec<&[u8]> = calls.iter().filter_map(|call| self.suffix(call)).collect();
        let mut starts: Vec<Text> = calls.iter().filter_map(observes).map(|id| self.texts.of(id)).collect();
        starts.extend([Text::Absent, Text::Dead]);
        let mut at = 0;
        while at < starts.len() {
            if starts[..at].contains(&starts[at]) {
                starts.swap_remove(at);
                continue;
            }
            if at >= MAX_STARTS {
                return Vec::new();
            }
            if let Text::Beginning { of, len } = starts[at] {
                let text = self.texts.bytes_of(of, len);
                let shorter = suffixes.iter().filter_map(|suffix| text.strip_suffix(*suffix));
                let shorter = shorter.filter(|shorter| shorter.len() < text.len());
                starts.extend(shorter.map(|text| self.texts.text(text)));
            }
            at += 1;
        }
        starts
    }

    fn simplify(&self, calls: &mut Vec<KvCall>, _start: &Text) {
        if calls.iter().all(KvCall::is_certain) {
            return;
        }
        let mut removable = self.removable(calls).into_iter();
        calls.retain(|call| removable.next() != Some(Removal::Alone) || call.is_certain());

        // A shortcut would quote the changed calls in its proof, and needs their values to be unique.
        if calls.iter().any(|call| call.is_certain() && as_register(call).is_none()) {
            self.equate_unobserved(calls);
        }
    }

    /// A history of only gets, puts and compare-and-sets is that of a register.
    fn shortcut(&self, calls: &[KvCall], poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let mut of_register = calls.iter().map(as_register).collect::<Option<Vec<_>>>()?;
        self.register.simplify(&mut of_register, &Register::default());
        let Shortcut::Illegal(proof) = self.register.shortcut(&of_register, poller)? else {
            return Some(Shortcut::Legal);
        };
        Some(Shortcut::illegal(calls, &Vec::from_iter(proof.iter().map(|call| call.position))))
    }

    fn noun(&self) -> Noun {
        Noun::Other("key")
    }

    fn show_states(&self, states: &[Text]) -> String {
        let show = |state: &Text| match state {
            Text::Absent => "nothing".to_owned(),
            Text::Beginning { of, len } => {
                format!("{:?}", String::from_utf8_lossy(self.texts.bytes_of(*of, *len)))
            }
            Text::Dead => "a value that no read returned".to_owned(),
        };
        any_of("held", states.iter().map(show))
    }

    fn show_call(&self, call: &KvCall) -> String {
        match (call.op, call.ret) {
            (Input::Get, Some(RegisterRet::Read(id))) => format!("get {}", self.register.show(id)),
            (Input::Get, _) => "get".to_owned(),
            (Input::Put(id), _) => format!("put {}", self.register.show(id)),
            (Input::Append(id), _) => format!("append {}", self.register.show(id)),
            (Input::Cas { expected, new }, ret) => {
                self.register.show_call(&call.with(RegisterOp::Cas { expected, new }, ret))
            }
            (Input::Delete, _) => "delete".to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        if let Some(failing) = &as_register(case.failing) {
            self.register.contrast(&Case { core: &[], failing, states: &[] }, contrast);
        }
        contrast.seen = Some(observes(case.failing).into_iter().collect());
    }
}

/// The state of a key, as far as observations can distinguish it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Text {
    /// The key has no value.
    Absent,
    /// The first `len` bytes of an observed string.
    Beginning { of: u32, len: u32 },
    /// A string that is never observed, even after appends.
    Dead,
}

/// The strings of a history, as positions in the sorted list of all observed strings.
///
/// Two strings that are no prefix of an observed string behave the same, because appending never makes them
/// one. So a string is represented by the first observed string that starts with it and a length, or is *dead*.
/// This is exact: strings are compared, never hashed. Their first eight bytes are stored beside them as a
/// number, so most comparisons do not access the string itself.
#[derive(Debug)]
struct Texts<'a> {
    /// Every observed or expected string, in byte order.
    observed: Vec<SortKey<'a>>,
    /// The state that each value leads to; `None` for values that are not strings.
    texts: Vec<Option<Text>>,
}

/// A string after its first bytes as a number; pairs compare like the strings alone.
type SortKey<'a> = (u64, &'a [u8]);

impl<'a> Texts<'a> {
    /// The strings of a history in which some values are observed.
    fn new(values: &'a Values, is_observed: &[bool]) -> Self {
        let with_key = |id: usize| {
            let string = values.str(ValueId(id as u32))?.as_bytes();
            Some(((head(string), string), id))
        };
        let mut strings: Vec<(SortKey<'_>, usize)> = (0..values.len()).filter_map(with_key).collect();
        strings.sort_unstable_by_key(|((head, _), _)| *head);
        strings.chunk_by_mut(|((one, _), _), ((other, _), _)| one == other).for_each(<[_]>::sort_unstable);

        let observed = strings.iter().filter(|(_, id)| is_observed[*id]).map(|(key, _)| *key).collect();
        let mut object = Self { observed, texts: vec![None; values.len()] };

        let mut smaller = 0;
        for ((_, string), id) in strings {
            object.texts[id] = Some(object.text_at(smaller, string));
            smaller += usize::from(is_observed[id]);
        }
        object
    }

    /// The memory that it uses, in bytes.
    fn bytes(&self) -> u64 {
        (self.observed.capacity() * size_of::<SortKey<'_>>()
            + self.texts.capacity() * size_of::<Option<Text>>()) as u64
    }

    /// The state of a key that holds a string.
    fn text(&self, string: &[u8]) -> Text {
        let headed = (head(string), string);
        self.text_at(self.observed.partition_point(|observed| *observed < headed), string)
    }

    /// The same, given the number of observed strings that are smaller.
    fn text_at(&self, of: usize, string: &[u8]) -> Text {
        match self.observed.get(of) {
            Some((_, observed)) if observed.starts_with(string) => {
                Text::Beginning { of: of as u32, len: string.len() as u32 }
            }
            _ => Text::Dead,
        }
    }

    /// The state of a key that holds a value, which is a string or absent.
    fn of(&self, id: ValueId) -> Text {
        if id.is_absent() { Text::Absent } else { self.get(id).unwrap_or(Text::Dead) }
    }

    fn is_text(&self, id: ValueId) -> bool {
        self.get(id).is_some()
    }

    fn get(&self, id: ValueId) -> Option<Text> {
        self.texts.get(id.0 as usize).copied().flatten()
    }

    fn bytes_of(&self, of: u32, len: u32) -> &'a [u8] {
        &self.observed[of as usize].1[..len as usize]
    }

    /// A prefix extended by `suffix`: again the first observed string that starts with it. It is close to `of`,
    /// because the strings that start with the longer prefix are among those that start with the shorter one.
    fn longer(&self, of: u32, len: u32, suffix: &[u8]) -> Text {
        let prefix = self.bytes_of(of, len);
        let from = &self.observed[of as usize..];
        let rest = |(_, observed): &SortKey<'a>| observed.strip_prefix(prefix);
        let is_before = |observed: &SortKey<'a>| rest(observed).is_some_and(|rest| rest < suffix);
        let (mut before, mut beyond) = (0, 1);
        while from.get(beyond - 1).is_some_and(is_before) {
            (before, beyond) = (beyond, 2 * beyond);
        }
        // The element that ends the doubling is not less, so the answer is there or before.
        let first = before + from[before..from.len().min(beyond - 1)].partition_point(is_before);
        match from.get(first).and_then(rest).filter(|rest| rest.starts_with(suffix)) {
            Some(_) => Text::Beginning { of: of + first as u32, len: len + suffix.len() as u32 },
            None => Text::Dead,
        }
    }
}

/// The first eight bytes, padded with zeros. A smaller head means a smaller string.
fn head(string: &[u8]) -> u64 {
    let mut head = [0; size_of::<u64>()];
    let len = string.len().min(head.len());
    head[..len].copy_from_slice(&string[..len]);
    u64::from_be_bytes(head)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The definition: the first observed string, in byte order, that starts with it.
    fn plainly(observed: &[&str], string: &str) -> Text {
        let mut sorted = observed.to_vec();
        sorted.sort_unstable();
        sorted.dedup();
        match sorted.iter().position(|observed| observed.starts_with(string)) {
            Some(of) => Text::Beginning { of: of as u32, len: string.len() as u32 },
            None => Text::Dead,
        }
    }

    fn string() -> impl Strategy<Value = String> {
        "[ab\u{0}]{0,11}|é?a{0,3}b{0,3}"
    }

    proptest! {
        #[test]
        fn string_is_the_first_observed_one_that_begins_with_it(
            all in proptest::collection::vec((string(), any::<bool>()), 1..30),
            suffixes in proptest::collection::vec(string(), 1..4),
        ) {
            let mut values = Values::default();
            let ids: Vec<ValueId> = all.iter().map(|(string, _)| values.intern(&serde_json::Value::from(string.as_str()))).collect();
            let mut is_observed = vec![false; values.len()];
            ids.iter().zip(&all).for_each(|(id, (_, seen))| is_observed[id.0 as usize] |= seen);
            let texts = Texts::new(&values, &is_observed);
            let observed: Vec<&str> = all.iter().filter(|(_, seen)| *seen).map(|(s, _)| s.as_str()).collect();
            for (id, (string, _)) in ids.iter().zip(&all) {
                prop_assert_eq!(texts.of(*id), plainly(&observed, string));
                let Text::Beginning { of, len } = texts.of(*id) else { continue };
                for suffix in &suffixes {
                    let longer = plainly(&observed, &format!("{string}{suffix}"));
                    prop_assert_eq!(texts.longer(of, len, suffix.as_bytes()), longer);
                }
            }
        }
    }
}
