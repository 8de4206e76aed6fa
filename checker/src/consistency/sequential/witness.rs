//! Looks for an order of histories whose changes are linearizable, while reads may lag behind: those of replicated
//! logs with reads from any replica.
//!
//! Once the order of the changes is given, every process can be judged alone: it does its other operations as soon
//! as their results are right. Real time and the inferred order leave only the order of some overlapping changes
//! open. These are tried one after another; of the orders with the same number of changes, those are kept in which
//! the processes have done the most. After a wrong choice some process waits for a value that was replaced.
//!
//! Guarantees: an order that was found explains every result. If none is found, nothing is proven.

use std::cmp::Reverse;

use history::Nanos;

use super::access::Accesses;
use super::nodes::Nodes;
use super::saturation::{Known, Reason, Saturation};
use super::{Item, Place, Prefix, Problem};
use crate::linearizable::numbers::{Kind, State, Transitions};
use crate::meter::{Limit, Meter};
use crate::model::Effect;

/// The number of orders that are kept, at first and at most.
const WIDTH: usize = 8;
const MAX_WIDTH: usize = 512;

/// The number of changes after which the search can start again.
const INTERVAL: usize = 32;

/// Whether an order of all operations was found.
pub(super) fn exists(problem: &Problem<'_>, accesses: &Accesses, meter: &mut Meter) -> Result<bool, Limit> {
    let order = Saturation::new(problem, accesses, &in_real_time(problem), meter)?;
    let meter = meter.holding(order.bytes())?;
    Ok(order.unordered.is_empty() && Search::new(problem, accesses, &order).finds_order(&meter)?)
}

/// Pairs of changes of which the first ended before the second began, without those that follow from others.
fn in_real_time(problem: &Problem<'_>) -> Vec<Known> {
    let changes = problem.items().filter(|(_, item)| !item.is_pure);
    let changes: Vec<(Nanos, Nanos, Place)> =
        changes.map(|(place, item)| (item.call.start, item.call.end_or_never(), place)).collect();
    let mut ended = changes.clone();
    ended.sort_by_key(|(_, end, place)| (*end, *place));
    // From here on, each has the latest start of the changes that had ended by then.
    (1..ended.len()).for_each(|at| ended[at].0 = ended[at].0.max(ended[at - 1].0));
    let mut pairs = Vec::new();
    for (start, _, place) in changes {
        let before = &ended[..ended.partition_point(|(_, end, _)| *end < start)];
        let Some(&(latest_start, ..)) = before.last() else { continue };
        let direct = before.iter().rev().take_while(|(_, end, _)| *end >= latest_start);
        pairs.extend(direct.map(|(_, _, earlier)| (*earlier, place, Reason::Assumed)));
    }
    pairs
}

struct Search<'a> {
    problem: &'a Problem<'a>,
    transitions: Transitions<'a>,
    order: &'a Saturation,
    accesses: &'a Accesses,
    /// The number of operations that certainly took effect.
    certain: usize,
}

impl<'a> Search<'a> {
    fn new(problem: &'a Problem<'a>, accesses: &'a Accesses, order: &'a Saturation) -> Self {
        let transitions = Transitions::new(problem.object, problem.len(), problem.sessions.len());
        let mut search = Self { problem, transitions, order, accesses, certain: 0 };
        search.certain = problem.items().filter(|(place, item)| search.is_certain(*place, item)).count();
        search
    }

    /// Whether an operation took effect: it completed, or its value was read.
    fn is_certain(&self, place: Place, item: &Item) -> bool {
        item.call.is_certain() || self.order.is_read(place)
    }

    /// Extends prefixes change by change. At a dead end, it goes back and keeps more of them for a while.
    fn finds_order(&self, meter: &Meter) -> Result<bool, Limit> {
        let mut start = Prefix::initial(self.problem, &self.transitions);
        self.complete(&mut start);
        let (mut saved, mut furthest) = (vec![vec![start]], 0);
        let (mut width, mut back) = (WIDTH, 1);
        while width <= MAX_WIDTH {
            let mut meter = meter.holding(self.bytes_of(saved.iter().map(Vec::len).sum()))?;
            let mut prefixes = saved[saved.len() - 1].clone();
            for _ in 0..INTERVAL {
                if prefixes.iter().any(|prefix| prefix.certain == self.certain) {
                    return Ok(true);
                }
                prefixes = self.extended(prefixes, width, &mut meter)?;
            }
            if prefixes.is_empty() {
                furthest = furthest.max(saved.len());
                saved.truncate(saved.len().saturating_sub(back).max(1));
                (width, back) = (2 * width, 2 * back);
            } else {
                saved.push(prefixes);
                if saved.len() > furthest + 1 {
                    (width, back) = (WIDTH, 1);
                }
            }
        }
        Ok(false)
    }

    /// The best prefixes with one more change.
    fn extended(
        &self,
        mut prefixes: Vec<Prefix>,
        width: usize,
        meter: &mut Meter,
    ) -> Result<Vec<Prefix>, Limit> {
        let mut known = Nodes::new(self.problem.sessions.len() + self.problem.keys.len());
        let (mut next, mut at) = (Vec::new(), 0);
        while at < prefixes.len() {
            if prefixes.len() < 2 * width {
                let with_unknown = self.with_unknown(&prefixes[at]);
                prefixes.extend(with_unknown);
            }
            let extended = self.with_certain(&prefixes[at]).into_iter();
            next.extend(extended.filter(|prefix| known.insert(&prefix.node())));
            at += 1;
            meter.check(self.bytes_of(prefixes.len() + next.len()))?;
        }
        meter.count_steps(prefixes.len() as u64);
        next.extend(prefixes.into_iter().filter(|prefix| prefix.certain == self.certain));
        next.sort_by_key(|prefix| Reverse(prefix.certain));
        next.truncate(width);
        Ok(next)
    }

    /// The memory for so many prefixes, and for finding equal ones.
    fn bytes_of(&self, prefixes: usize) -> u64 {
        let of_keys = self.problem.keys.len() * (2 * size_of::<State>() + size_of::<Option<Place>>());
        let each = size_of::<Prefix>() + 2 * self.problem.sessions.len() * size_of::<u32>() + of_keys;
        self.transitions.projected_bytes(0) + (prefixes * each) as u64
    }

    /// The prefix with each possible change of known outcome, or with only one if that excludes no order.
    fn with_certain(&self, prefix: &Prefix) -> Vec<Prefix> {
        let mut all = Vec::new();
        for (session, item) in self.changes(prefix, true) {
            let Some(extended) = self.with(prefix, session, item.call.op) else { continue };
            if self.is_next(prefix, session, item.key) {
                return vec![extended];
            }
            all.push(extended);
        }
        all
    }

    /// Whether a change comes before all others of its key that are left and whose values were read.
    fn is_next(&self, prefix: &Prefix, session: usize, key: u32) -> bool {
        let place = prefix.place(session);
        self.accesses.key(key).is_some_and(|accesses| {
            accesses.writes.iter().all(|writes| {
                let done = prefix.done[writes[0].session as usize];
                let left = &writes[writes.partition_point(|write| write.index < done)..];
                let rival = left.iter().find(|write| **write != place && !self.order.is_unread(**write));
                rival.is_none_or(|rival| self.order.comes_before(place, *rival))
            })
        })
    }

    /// The prefix with each change of unknown outcome that lets a process continue.
    fn with_unknown(&self, prefix: &Prefix) -> Vec<Prefix> {
        let mut all = Vec::new();
        for (session, item) in self.changes(prefix, false) {
            let state = prefix.states[item.key as usize];
            let kinds = self.problem.object.outcomes(state, item.call.op).unwrap_or(vec![item.call.op]);
            let extended = kinds.into_iter().filter_map(|kind| self.with(prefix, session, kind));
            all.extend(extended.filter(|extended| {
                let next = extended.states[item.key as usize];
                extended.certain > prefix.certain || self.enables(prefix, item.key, state, next)
            }));
        }
        all
    }

    /// Whether a change of a key is possible in one state, but not in another.
    fn enables(&self, prefix: &Prefix, key: u32, without: State, with: State) -> bool {
        let is_possible = |state, item: &Item| self.transitions.next(state, item.call.op).is_some();
        let mut changes = self.changes(prefix, true).filter(|(_, item)| item.key == key);
        changes.any(|(_, item)| !is_possible(without, item) && is_possible(with, item))
    }

    /// The changes that can come next: those that certainly took effect, or the others.
    fn changes(&self, prefix: &Prefix, certain: bool) -> impl Iterator<Item = (usize, &'a Item)> {
        (0..prefix.done.len()).filter_map(move |session| {
            let item = self.next(prefix, session).filter(|item| !item.is_pure)?;
            let item = Some(item).filter(|item| self.is_certain(prefix.place(session), item) == certain)?;
            self.order.allows(&prefix.done, session as u32).then_some((session, item))
        })
    }

    fn next(&self, prefix: &Prefix, session: usize) -> Option<&'a Item> {
        self.problem.sessions[session].get(prefix.done[session] as usize)
    }

    /// The prefix with a change, and with what becomes possible by it.
    fn with(&self, prefix: &Prefix, session: usize, kind: Kind) -> Option<Prefix> {
        let (item, place) = (self.next(prefix, session)?, prefix.place(session));
        let key = item.key as usize;
        let state = self.transitions.next(prefix.states[key], kind)?;
        if state != prefix.states[key] && self.order.is_awaited(prefix, key, place) {
            return None;
        }
        let mut next = prefix.clone();
        if self.problem.object.effect(kind) == Effect::Overwrite {
            self.hide_unread(&mut next, item.key, session);
        }
        (next.states[key], next.holders[key]) = (state, Some(place));
        next.done[session] += 1;
        next.certain += usize::from(self.is_certain(place, item));
        self.complete(&mut next);
        Some(next)
    }

    /// Does the operations that change nothing as soon as their results are right.
    fn complete(&self, prefix: &mut Prefix) {
        for session in 0..prefix.done.len() {
            while let Some(item) = self.next(prefix, session).filter(|item| item.is_pure)
                && self.transitions.keeps(prefix.states[item.key as usize], item.call.op)
            {
                prefix.done[session] += 1;
                prefix.certain += 1;
            }
        }
    }

    /// Does writes of other processes whose values were never read. Just before another write of the key, no process
    /// notices them.
    fn hide_unread(&self, prefix: &mut Prefix, key: u32, writer: usize) {
        for session in (0..prefix.done.len()).filter(|session| *session != writer) {
            while let Some(item) = self.next(prefix, session)
                && item.key == key
                && item.call.is_certain()
                && self.order.is_unread(prefix.place(session))
                && self.problem.object.effect(item.call.op) == Effect::Overwrite
                && self.order.allows(&prefix.done, session as u32)
            {
                prefix.done[session] += 1;
                prefix.certain += 1;
            }
        }
    }
}
