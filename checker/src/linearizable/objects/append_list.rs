//! The append-only list as a recorded object: `append` and `read`.
//!
//! Every read shows the order of the elements, so a history with unique elements is decided by their `known_order`.

use history::{Operations, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::calls::Call;
use super::super::known_order::{self, LAST_GROUP, Link};
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Shortcut, ShortcutOf};
use super::elements::{Elements, describe, show_list, show_read};
use super::{Parsed, Row, any_of, specified_by};
use crate::meter::Poller;
use crate::model::{AppendList, AppendListOp, AppendListRet};
use crate::text::show_value;

type ListCall = Call<AppendListOp, AppendListRet>;

/// An append-only list per key.
#[derive(Debug)]
pub(crate) struct AppendListObject<'a>(pub &'a Operations);

impl Elements for AppendListObject<'_> {
    const READ: fn(Vec<ValueId>) -> AppendListRet = AppendListRet::Read;

    fn element(call: &ListCall) -> Option<ValueId> {
        if let AppendListOp::Append(element) = call.op { Some(element) } else { None }
    }

    fn read(call: &ListCall) -> Option<&[ValueId]> {
        if let Some(AppendListRet::Read(list)) = &call.ret { Some(list) } else { None }
    }
}

impl Object for AppendListObject<'_> {
    specified_by!(AppendList);

    fn heap_bytes(&self, state: &AppendList) -> usize {
        size_of_val(&*state.0)
    }

    #[inline(always)]
    fn parse(&self, row: &Row) -> Parsed<Self> {
        let list = if row.output.is_absent() { Some(&[][..]) } else { row.values.list(row.output) };
        let read = || list.map(|list| AppendListRet::Read(list.to_vec())).ok_or("a list of elements");
        Ok(match row.function() {
            "append" => (AppendListOp::Append(row.input), Ok(AppendListRet::Appended)),
            "read" => (AppendListOp::Read, read()),
            _ => return Err(row.unknown("growing list", "`append` and `read`")),
        })
    }

    /// An append of unknown outcome whose element was never read may not have taken effect, so it is left out.
    fn simplify(&self, calls: &mut Vec<ListCall>, _start: &AppendList) {
        let (_, longest) = longest_read(calls);
        let seen: FxHashSet<ValueId> = longest.iter().copied().collect();
        calls.retain(|call| call.is_certain() || Self::element(call).is_none_or(|new| seen.contains(&new)));
    }

    /// Decides by the order that the longest read shows, unless an element was appended more than once.
    fn shortcut(&self, calls: &[ListCall], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let mut appends: FxHashSet<ValueId> = FxHashSet::default();
        if !calls.iter().filter_map(Self::element).all(|element| appends.insert(element)) {
            return None;
        }
        let (longest_at, longest) = longest_read(calls);
        let mut places: FxHashMap<ValueId, u64> = FxHashMap::default();
        for (place, element) in longest.iter().enumerate() {
            if !appends.contains(element) || places.insert(*element, place as u64).is_some() {
                return Some(Self::about(calls, &[*element], &[longest_at]));
            }
        }
        let mut links = Vec::with_capacity(calls.len());
        for call in calls {
            if let Some(element) = Self::element(call) {
                links.push(Link::of(places.get(&element).map_or(LAST_GROUP, |place| 2 * place + 1), call));
            } else if let Some(list) = Self::read(call) {
                if let Some((own, other)) = list.iter().zip(longest).find(|(own, other)| own != other) {
                    return Some(Self::about(calls, &[*own, *other], &[call.position, longest_at]));
                }
                links.push(Link::of(2 * list.len() as u64, call));
            }
        }
        let Some(both) = known_order::conflict(links) else { return Some(Shortcut::Legal) };
        // These elements distinguish the two operations: the appended ones, and of a read the last element that it contains
        // and the first that it does not contain.
        let meant = || calls.iter().filter(|call| both.contains(&call.position));
        let around = meant().filter_map(Self::read).flat_map(|list| [list.last(), longest.get(list.len())]);
        let elements = Vec::from_iter(meant().filter_map(Self::element).chain(around.flatten().copied()));
        Some(Self::about(calls, &elements, &[both[0], both[1], longest_at]))
    }

    fn noun(&self) -> Noun {
        Noun::List
    }

    fn show_states(&self, states: &[AppendList]) -> String {
        any_of("was", states.iter().map(|state| show_list(self.0.values(), &state.0)))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        match (&call.op, &call.ret) {
            (AppendListOp::Append(element), _) => {
                format!("append {}", show_value(self.0.values(), *element))
            }
            (AppendListOp::Read, Some(AppendListRet::Read(list))) => show_read(self.0, call.position, list),
            (AppendListOp::Read, _) => "read".to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let states: Vec<&[ValueId]> = case.states.iter().map(|state| &*state.0).collect();
        describe(self.0.values(), Self::read(case.failing).unwrap_or_default(), &states, contrast);
        contrast.observations = Self::shown_in_part(self.0, case.core);
    }
}

/// The longest read with its position; an empty one if there are no reads.
fn longest_read(calls: &[ListCall]) -> (u32, &[ValueId]) {
    let reads = calls.iter().filter_map(|call| Some((call.position, AppendListObject::read(call)?)));
    reads.max_by_key(|(_, list)| list.len()).unwrap_or_default()
}
