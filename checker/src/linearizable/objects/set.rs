//! The set as a recorded object: `add`, `remove`, `contains` and `read`.
//!
//! Operations on different elements are independent, so a key without reads of the whole set is split into one
//! partition per element. A set that only grows and is read as a whole is decided by `known_order`: reads are ordered
//! by inclusion.

use history::{NameId, Operations, Outcome, ValueId};
use internal::lists::only_in;
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::calls::Call;
use super::super::known_order::{self, LAST_GROUP, Link};
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Removal, Shortcut, ShortcutOf, function};
use super::elements::{Elements, describe, show_list, show_read};
use super::{Parsed, Row, any_of, specified_by};
use crate::meter::Poller;
use crate::model::{Set, SetOp, SetRet};
use crate::text::show_value;

type SetCall = Call<SetOp, SetRet>;

/// A set per key.
#[derive(Debug)]
pub(crate) struct SetObject<'a> {
    operations: &'a Operations,
    /// Keys with reads of the whole set.
    read_whole: FxHashSet<NameId>,
}

impl<'a> SetObject<'a> {
    pub(crate) fn new(operations: &'a Operations) -> Self {
        let read = operations.names().find("read");
        let reads = (0..operations.len()).filter(|at| Some(operations.function(*at)) == read);
        let answered = reads.filter(|at| operations.outcome(*at) == Outcome::Ok);
        let read_whole = answered.map(|at| operations.key(at)).collect();
        Self { operations, read_whole }
    }
}

impl Object for SetObject<'_> {
    specified_by!(Set);

    fn heap_bytes(&self, state: &Set) -> usize {
        size_of_val(&*state.0)
    }

    #[inline(always)]
    fn parse(&self, row: &Row) -> Parsed<Self> {
        let Row { input, output, values, .. } = *row;
        let contained = || values.bool(output).map(SetRet::Contained).ok_or("true or false");
        let read = |list: &[ValueId]| {
            let mut list = list.to_vec();
            list.sort_unstable();
            SetRet::Read(list)
        };
        Ok(match row.function() {
            "add" => (SetOp::Add(input), Ok(SetRet::Done)),
            "remove" => (SetOp::Remove(input), Ok(SetRet::Done)),
            "contains" => (SetOp::Contains(input), contained()),
            "read" => (SetOp::Read, values.list(output).map(read).ok_or("a list of elements")),
            _ => return Err(row.unknown("set", "`add`, `remove`, `contains` and `read`")),
        })
    }

    fn part(&self, operations: &Operations, at: usize) -> (NameId, ValueId) {
        let is_whole = self.read_whole.contains(&operations.key(at)) || function(operations, at) == "read";
        (operations.key(at), if is_whole { ValueId::ABSENT } else { operations.input(at) })
    }

    fn shortcut(&self, calls: &[SetCall], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let grows = |call: &SetCall| matches!(call.op, SetOp::Add(_) | SetOp::Read);
        calls.iter().all(grows).then(|| decide_growing(calls))?
    }

    /// Changes of an element can be left out when the element is never observed.
    fn removable(&self, calls: &[SetCall]) -> Vec<Removal> {
        let lookups = calls.iter().filter(|call| matches!(call.op, SetOp::Contains(_)));
        let mut seen: FxHashSet<ValueId> = lookups.filter_map(Self::element).collect();
        seen.extend(calls.iter().filter_map(Self::read).flatten());
        let removal = |call: &SetCall| match call.op {
            SetOp::Contains(_) | SetOp::Read => Removal::Alone,
            SetOp::Add(element) | SetOp::Remove(element) if seen.contains(&element) => Removal::Kept,
            SetOp::Add(element) | SetOp::Remove(element) => Removal::Together(element),
        };
        calls.iter().map(removal).collect()
    }

    fn any_start(&self, calls: &[SetCall]) -> Vec<Set> {
        let mut elements = calls.iter().map(Self::element);
        let only = elements.next().flatten().filter(|first| elements.all(|element| element == Some(*first)));
        only.map_or_else(Vec::new, |only| vec![Set::default(), Set(vec![only])])
    }

    fn noun(&self) -> Noun {
        Noun::Set
    }

    fn show_states(&self, states: &[Set]) -> String {
        any_of("was", states.iter().map(|state| show_list(self.operations.values(), &state.0)))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        let show = |element| show_value(self.operations.values(), element);
        match (&call.op, &call.ret) {
            (SetOp::Add(element), _) => format!("add {}", show(*element)),
            (SetOp::Remove(element), _) => format!("remove {}", show(*element)),
            (SetOp::Contains(element), Some(SetRet::Contained(there))) => {
                format!("contains {} = {there}", show(*element))
            }
            (SetOp::Contains(element), _) => format!("contains {}", show(*element)),
            (SetOp::Read, Some(SetRet::Read(list))) => show_read(self.operations, call.position, list),
            (SetOp::Read, _) => "read".to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let found = match (&case.failing.op, &case.failing.ret) {
            (SetOp::Contains(element), Some(SetRet::Contained(true))) => std::slice::from_ref(element),
            _ => Self::read(case.failing).unwrap_or_default(),
        };
        let states: Vec<&[ValueId]> = case.states.iter().map(|state| &*state.0).collect();
        describe(self.operations.values(), found, &states, contrast);
        contrast.observations = Self::shown_in_part(self.operations, case.core);
    }
}

impl Elements for SetObject<'_> {
    const READ: fn(Vec<ValueId>) -> SetRet = SetRet::Read;

    fn element(call: &SetCall) -> Option<ValueId> {
        match call.op {
            SetOp::Add(element) | SetOp::Remove(element) | SetOp::Contains(element) => Some(element),
            SetOp::Read => None,
        }
    }

    fn read(call: &SetCall) -> Option<&[ValueId]> {
        if let Some(SetRet::Read(list)) = &call.ret { Some(list) } else { None }
    }
}

/// Decides a set that only grows by the order of its reads; `None` when an element was added more than once.
fn decide_growing(calls: &[SetCall]) -> Option<Shortcut<SetOp, SetRet>> {
    let mut adds: FxHashMap<ValueId, &SetCall> = FxHashMap::default();
    let mut reads: Vec<(&SetCall, &[ValueId])> = Vec::new();
    for call in calls {
        match (&call.op, &call.ret) {
            (SetOp::Add(element), _) if adds.insert(*element, call).is_some() => return None,
            (SetOp::Read, Some(SetRet::Read(list))) => reads.push((call, list)),
            _ => {}
        }
    }
    reads.sort_by_key(|(call, list)| (list.len(), call.position));
    // For every element the number of the smallest read that contains it.
    let mut first_reads: FxHashMap<ValueId, usize> = FxHashMap::default();
    let mut links = Vec::with_capacity(calls.len());
    for (number, (call, list)) in reads.iter().enumerate() {
        for (at, element) in list.iter().enumerate() {
            if at > 0 && list[at - 1] == *element || !adds.contains_key(element) {
                return Some(SetObject::about(calls, &[*element], &[call.position]));
            }
            first_reads.entry(*element).or_insert(number);
        }
        if first_reads.len() != list.len() {
            // It lacks an element of a smaller read. Each of the two has an element that the other one has not.
            let lost = only_in(reads[number - 1].1, list)?;
            let (other, smaller) = reads[first_reads[&lost]];
            let elements = [lost, only_in(list, smaller)?];
            return Some(SetObject::about(calls, &elements, &[other.position, call.position]));
        }
        links.push(Link::of(2 * list.len() as u64, call));
    }
    let first_read = |element: ValueId| Some(reads[*first_reads.get(&element)?]);
    for (element, call) in &adds {
        match first_read(*element) {
            Some((_, list)) => links.push(Link::of(2 * list.len() as u64 - 1, call)),
            None => links.extend(call.is_certain().then(|| Link::of(LAST_GROUP, call))),
        }
    }
    let Some(both) = known_order::conflict(links) else { return Some(Shortcut::Legal) };
    let call = |position| calls.iter().find(|call| call.position == position);
    let (earlier, later) = (call(both[0])?, call(both[1])?);
    // These elements distinguish the two operations: the added ones, and one that only one of two reads contains.
    let difference = || only_in(SetObject::read(later)?, SetObject::read(earlier)?);
    let elements = [SetObject::element(earlier), SetObject::element(later), difference()];
    // Of two adds, the first read of the earlier group's element contains it without the other.
    let witness = elements[0].and_then(first_read).map(|(read, _)| read.position);
    let reads = Vec::from_iter(both.into_iter().chain(witness));
    Some(SetObject::about(calls, &Vec::from_iter(elements.into_iter().flatten()), &reads))
}
