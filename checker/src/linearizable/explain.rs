//! Explains a violation in words: which result is impossible, what the object held instead, and the operation that
//! shows it. The details are the longest legal prefix, and why no operation can follow it.

use history::{Nanos, Operation, Operations, Outcome, ValueId};
use rustc_hash::FxHashSet;

use super::calls::by_start;
use super::excerpt::Excerpt;
use super::loss::{is_final_state, is_lost};
use super::noun::Noun;
use super::numbers::{Numbered, NumberedCall};
use super::object::{Contrast, function};
use super::orders::{Orders, Prefix, Surroundings, orders, surroundings};
use super::partition::Partition;
use super::shrink::Core;
use super::writers::{abortion, contains, is_aborted, writes};
use crate::Anomaly;
use crate::model::Effect;
use crate::text::{Precision, capitalized, count, grouped, noun, show_value, who};
use crate::verdict::LOST_WRITE;

/// The kind of the anomalies.
pub(super) const KIND: &str = "nonlinearizable";

/// The maximum number of operations that are listed. Repeated values with many unknown outcomes have violations
/// that only the whole history of a key proves; then only the last operations are listed.
const MAX_LISTED: usize = 24;

/// The maximum number of possible states that a sentence lists. A counter has bounds instead.
const MAX_STATES: usize = 4;

/// What an explanation looks at. The title is the same.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wording {
    OfKey,
    /// It also names the other key that a value belongs to. That takes too long to do it for every key.
    OfHistory,
}

pub(super) fn explain(
    object: &dyn Numbered,
    operations: &Operations,
    partition: &Partition,
    core: &Core,
    excerpt: Option<&Excerpt>,
    wording: Wording,
) -> Anomaly {
    let around = surroundings(object, &core.calls, &core.starts, core.failing);
    let mut contrast = object.contrast(core, &around.states);
    contrast.instead =
        contrast.instead.filter(|_| contrast.range.is_some() || around.states.len() <= MAX_STATES);
    let (failing, seen) = (&core.calls[core.failing], contrast.seen.take());
    let whole = Explanation { object, operations, partition, core, failing, seen, wording };

    // Only the model knows which functions read, so the result has to have been right before.
    let was_right = || excerpt.map_or_else(|| whole.was_right_earlier(), |excerpt| excerpt.is_stale);
    let is_lost = object.is_opaque() && is_final_state(operations, partition, failing) && was_right();

    let anomaly = match excerpt.filter(|excerpt| excerpt.core.calls.len() <= MAX_LISTED) {
        Some(excerpt) => Explanation { core: &excerpt.core, ..whole }.of_excerpt(excerpt, core, &around),
        None => whole.anomaly(&around, contrast),
    };
    if is_lost { Anomaly { title: LOST_WRITE.to_owned(), ..anomaly } } else { anomaly }
}

struct Explanation<'a> {
    object: &'a dyn Numbered,
    operations: &'a Operations,
    partition: &'a Partition,
    core: &'a Core,
    failing: &'a NumberedCall,
    /// See [`Contrast::seen`].
    seen: Option<Vec<ValueId>>,
    wording: Wording,
}

/// Why a value cannot have been there.
struct Unwritten {
    reason: String,
    title: &'static str,
    /// The position of the operation that wrote it although it was aborted.
    aborted: Option<usize>,
}

impl Explanation<'_> {
    fn anomaly(&self, around: &Surroundings, contrast: Contrast) -> Anomaly {
        let key = self.partition.key(self.operations);
        let unwritten = self.unwritten();
        let aborted = unwritten.as_ref().and_then(|unwritten| unwritten.aborted);
        let (reason, title) = unwritten.map(|unwritten| (unwritten.reason, unwritten.title)).unzip();
        let last = self.observer(around).or(around.last);
        let reason = reason.or_else(|| self.before(last?)).unwrap_or_else(|| self.ended());
        let title = title.or(contrast.title).or_else(|| self.stale_or_lost());
        let sentence = format!("{} {reason}.", self.damage(key, &contrast, around));
        let mut anomaly = self.with(title, &sentence);

        // The search needs no operation without an effect, but the reader does.
        if let Some(index) = aborted.map(|at| self.operations.index(at))
            && !anomaly.operations.contains(&index)
        {
            let place = anomaly.operations.iter().take_while(|listed| **listed < index).count();
            anomaly.operations.insert(place, index);
        }
        Anomaly { observations: contrast.observations, range: contrast.range, ..anomaly }
    }

    /// The anomaly with the operations of the core.
    fn with(&self, title: Option<&str>, sentence: &str) -> Anomaly {
        let mut calls = by_start(&self.core.calls);
        let mut listed = calls.split_off(calls.len().saturating_sub(MAX_LISTED));
        // A slow operation can begin long before the others that it contradicts.
        if !listed.contains(&self.failing) {
            listed[0] = self.failing;
        }

        let index = |call: &NumberedCall| self.operations.index(call.position as usize);
        let anomaly = Anomaly::new(KIND, None, sentence, listed.into_iter().map(index).collect());
        Anomaly {
            title: title.map_or(anomaly.title, str::to_owned),
            definition: Some(self.definition()),
            contradiction: Some(index(self.failing)),
            key: self.partition.key(self.operations).map(str::to_owned),
            details: self.details().unwrap_or_default(),
            ..anomaly
        }
    }

    /// Explains an excerpt of the `whole` core. Only the states `around` the failing call there are certain.
    fn of_excerpt(&self, excerpt: &Excerpt, whole: &Core, around: &Surroundings) -> Anomaly {
        let others = &self.core.calls[..self.core.failing];
        let last = others.iter().rposition(NumberedCall::is_certain);
        let is_repeated = last.is_some_and(|last| others[last].op == self.failing.op);

        let Contrast { result, instead, .. } = self.object.contrast(whole, &[excerpt.last_state]);
        let instead = instead.unwrap_or_default();
        let again = if is_repeated { " again" } else { "" };
        let objection = if around.states == [excerpt.last_state] {
            self.objection(&instead)
        } else if excerpt.is_stale {
            "which was out of date".to_owned()
        } else if is_repeated {
            "which the model does not allow".to_owned()
        } else {
            format!("but in an order that explains the earlier results it {instead}")
        };

        let subject = self.subject(self.partition.key(self.operations));
        let reason = last.and_then(|last| self.before(last)).unwrap_or_else(|| self.ended());
        let sentence = format!("{subject} {result}{again}, {objection}. {reason}.");
        let mut anomaly = self.with(excerpt.is_stale.then_some("stale read"), &sentence);

        if self.core.calls.len() < whole.calls.len() {
            anomaly.definition = Some(format!(
                "No order of the {} up to then explains all results. This is an excerpt; in an order that \
                 explains the other results, the {} {} before it.",
                count(whole.calls.len(), "operation"),
                self.object.noun(),
                self.object.show_states(&self.core.starts)
            ));
        }
        anomaly
    }

    fn subject(&self, key: Option<&str>) -> String {
        match (self.object.noun(), key) {
            (Noun::Register, Some(key)) => format!("key {key}"),
            (noun, Some(key)) => format!("{noun} {key}"),
            (noun, None) => format!("the {noun}"),
        }
    }

    /// What contradicts a result. The state follows from the other results, and the system need not have had it.
    fn objection(&self, instead: &str) -> String {
        // That a lock was held is what its other clients were told.
        let is_lock = matches!(self.object.noun().word(), "lock" | "semaphore");

        let clause = match instead.split_once(' ') {
            Some(("token", _)) => return format!("although {instead}"),
            Some(("was", state)) if !is_lock => format!("should have been {state}"),
            Some(("held" | "contained", _)) => format!("should have {instead}"),
            _ => instead.replace("did not contain", "should not have contained"),
        };
        format!("although it {clause}")
    }

    /// `counter c17 read 115, although it must have been at least 123.`
    fn damage(&self, key: Option<&str>, contrast: &Contrast, around: &Surroundings) -> String {
        let subject = self.subject(key);
        match &contrast.instead {
            Some(_) if contrast.range.is_none() && self.omits_change(around) => {
                let fault = if self.is_stale() { "was out of date" } else { "is impossible" };
                format!("{subject} {}, which {fault}.", contrast.result)
            }
            Some(instead) => format!("{subject} {}, {}.", contrast.result, self.objection(instead)),
            None => format!("{subject} {}, which contradicts the other results.", contrast.result),
        }
    }

    /// Whether the object had other states than those `around` the failing operation, which follow from the
    /// core alone. The core leaves out changes that the proof does not need.
    fn omits_change(&self, around: &Surroundings) -> bool {
        let is_earlier_change = |call: &NumberedCall| {
            self.object.effect(call.op) != Effect::Pure && call.ended_before(self.failing.start)
        };
        let kept: FxHashSet<u32> = self.core.calls.iter().map(|call| call.position).collect();
        let calls = self.of_key().filter_map(|at| self.object.call(self.operations, at).ok().flatten());
        let mut omitted = calls.filter(|call| is_earlier_change(call) && !kept.contains(&call.position));
        let overwrites = |call: &NumberedCall| self.object.effect(call.op) == Effect::Overwrite;

        // A queue seems empty without its other elements, however early they were added. The sentence about a
        // set names only the elements of the proof.
        let seems_empty = self.seen.is_some()
            && self.object.noun() != Noun::Set
            && around.states == [self.object.initial()]
            && !self.core.calls.iter().any(overwrites);

        // A compare-and-set that has matched replaces the value of a register, as a write does.
        let has_matched = |call: &NumberedCall| {
            self.object.noun() == Noun::Register && self.operations.get(call.position as usize).output == true
        };
        let replaces = |call: &NumberedCall| overwrites(call) || has_matched(call);

        let last = around.last.map(|last| &self.core.calls[last]);
        omitted.any(|call| {
            seems_empty || replaces(&call) && last.is_none_or(|last| last.ended_before(call.start))
        })
    }

    /// What the operations prove together.
    fn definition(&self) -> String {
        let past = if self.core.from_any_state { ", whatever happened before" } else { "" };
        match self.core.calls.len() {
            1 => format!("No other operation explains this result{past}."),
            calls if calls <= MAX_LISTED => {
                format!("No order of these {calls} operations explains all results{past}.")
            }
            calls => format!(
                "No order of the {} operations up to then explains all results{past}. These are the last {MAX_LISTED}.",
                grouped(calls as u64)
            ),
        }
    }

    /// Whether a read has a result that would have been right earlier.
    fn is_stale(&self) -> bool {
        self.object.effect(self.failing.op) == Effect::Pure && self.was_right_earlier()
    }

    fn was_right_earlier(&self) -> bool {
        let mut calls = self.core.calls.clone();
        calls[self.core.failing].start = Nanos(0);
        orders(self.object, &calls, &self.core.starts, self.core.failing) == Some(Orders::Explained)
    }

    fn stale_or_lost(&self) -> Option<&'static str> {
        let is_stale = self.is_stale();
        if is_lost(self.object, self.operations, self.partition, self.core, is_stale) {
            return Some("lost write");
        }
        is_stale.then_some("stale read")
    }

    /// Why a value cannot have been there, when no operation can have written it before.
    fn unwritten(&self) -> Option<Unwritten> {
        let (end, operations) = (self.failing.end()?, self.operations);
        let writers = |value| self.of_key().filter(move |at| writes(operations, *at, value));
        let is_possible = |at: usize| !is_aborted(operations, at) && operations.call(at) <= end;
        let seen = self.seen.clone()?;
        let value = seen.into_iter().find(|value| !value.is_absent() && !writers(*value).any(is_possible))?;
        let shown = show_value(operations.values(), value);

        // All writes that began in time have failed.
        let failed = Vec::from_iter(writers(value).filter(|at| operations.call(*at) <= end));
        let last_failed = failed.iter().copied().max_by_key(|at| operations.call(*at));
        let Some(writer) = last_failed.or_else(|| writers(value).min_by_key(|at| operations.call(*at)))
        else {
            let searched = if self.wording == Wording::OfHistory { operations.len() } else { 0 };
            let elsewhere = (0..searched).filter(|at| writes(operations, *at, value) && is_possible(*at));
            let mut keys = elsewhere.filter_map(|at| operations.get(at).key);

            // A value that several keys had is no clue.
            let origin = match keys.next().filter(|first| keys.all(|key| key == *first)) {
                Some(key) => format!("The value {shown} belongs to another key: it was written to key {key}"),
                None => format!("No operation ever wrote {shown}"),
            };
            let reason = format!("{origin}. {}", self.ended());
            return Some(Unwritten { reason, title: "garbage read", aborted: None });
        };
        let [begin, end] = Precision::show_all([operations.call(writer), end]);
        let (function, by) = (noun(function(operations, writer)), who(&operations.get(writer)));
        let write = format!("The {function} of {shown} by {by}");
        let result = format!("{} ended at {end}", self.name());
        if last_failed.is_none() {
            let reason = format!("{write} began only at {begin}, and {result}");
            return Some(Unwritten { reason, title: "future read", aborted: None });
        }

        let earlier = match failed.len() {
            0 | 1 => String::new(),
            all => format!(". {} of that value had failed too", count(all - 1, "earlier write")),
        };
        let reason = format!("{write} at {begin} {}, and {result}{earlier}", abortion(operations, writer));
        Some(Unwritten { reason, title: "aborted read", aborted: Some(writer) })
    }

    /// `the read by process 3 (via n2)`
    fn name(&self) -> String {
        let failing = self.recorded(self.failing);
        format!("the {} by {}", noun(&failing.f), who(&failing))
    }

    fn ended(&self) -> String {
        let [end] = Precision::show_all([self.failing.end().unwrap_or(self.failing.start)]);
        format!("{} ended at {end}", capitalized(&self.name()))
    }

    /// If several states are possible, another observation contradicts the failing one.
    fn observer(&self, around: &Surroundings) -> Option<usize> {
        let is_other = |call: &NumberedCall| {
            call.position != self.failing.position && self.object.effect(call.op) == Effect::Pure
        };
        let is_open = around.states.len() > 1;
        is_open.then(|| self.core.calls.iter().rposition(is_other)).flatten()
    }

    /// An operation that contradicts the failing one.
    fn before(&self, last: usize) -> Option<String> {
        // One that was still open at the end of the failing operation need not have taken effect, and proves nothing.
        let end = self.failing.end();
        let is_open = |call: &NumberedCall| call.end().zip(end).is_some_and(|(own, end)| own > end);
        let is_change = |call: &NumberedCall| self.object.effect(call.op) != Effect::Pure;
        let last = &self.core.calls[last];
        let completed =
            self.core.calls.iter().rfind(|call| is_change(call) && call.ended_before(self.failing.start));
        let last =
            completed.filter(|_| is_open(last) && is_change(last) && self.seen.is_none()).unwrap_or(last);

        let recorded = self.recorded(last);
        let (call, by) = (self.object.show_call(last), capitalized(&who(&recorded)));
        let [start, end] = Precision::show_all([self.failing.start, recorded.ret.unwrap_or(recorded.call)]);
        let is_same = recorded.process == self.recorded(self.failing).process;
        let name =
            if is_same { format!("its next {}", noun(&self.recorded(self.failing).f)) } else { self.name() };
        let began = format!("{name} began at {start}");
        Some(match recorded.outcome {
            _ if recorded.is_assumed() => {
                format!("{}, and {call} is an assumed initial value", capitalized(&began))
            }
            Outcome::Ok if last.ended_before(self.failing.start) => {
                format!("{by} had completed {call} at {end}, before {began}{}", self.loss(last))
            }
            Outcome::Ok => format!("{by} completed {call} at {end}, and {began}"),
            Outcome::Info | Outcome::Fail => format!("{by} got no response to {call}, and {began}"),
        })
    }

    /// A remark on a write whose value was never returned.
    fn loss(&self, write: &NumberedCall) -> String {
        let (operations, values) = (self.operations, self.operations.values());
        let input = operations.input(write.position as usize);
        let value = values.elements(input).last().copied().unwrap_or(input);
        let is_change = self.object.effect(write.op) != Effect::Pure && self.seen.is_some();
        let returns = |at: usize| {
            let (output, input) = (operations.output(at), operations.input(at));
            let is_swap =
                output == ValueId::TRUE && (input == value || values.elements(input).first() == Some(&value));
            operations.outcome(at) == Outcome::Ok && (is_swap || contains(operations, output, value))
        };
        if !is_change || value.is_absent() || self.of_key().any(returns) {
            return String::new();
        }
        format!(". The value {} was never returned, so it may be lost", show_value(values, value))
    }

    /// The positions of the operations on the key.
    fn of_key(&self) -> impl Iterator<Item = usize> {
        self.partition.positions.iter().map(|at| *at as usize)
    }

    fn recorded(&self, call: &NumberedCall) -> Operation {
        self.operations.get(call.position as usize)
    }

    /// The longest legal prefix of a core whose operations are all listed.
    fn details(&self) -> Option<Vec<String>> {
        let Core { calls, starts, failing, .. } = self.core;
        let found = (calls.len() <= MAX_LISTED).then(|| orders(self.object, calls, starts, *failing))?;
        let Some(Orders::Stuck(prefix)) = &found else { return None };
        let total = count(self.core.calls.len(), "operation");
        let states = format!("the {} {}", self.object.noun(), self.object.show_states(&prefix.states));
        let mut lines = if prefix.order.is_empty() {
            vec![format!("longest legal prefix: empty, 0 of {total}"), format!("at first {states}")]
        } else {
            let steps: Vec<String> = prefix.order.iter().map(|at| self.short(*at)).collect();
            let (length, steps) = (steps.len(), steps.join(", then "));
            vec![format!("longest legal prefix, {length} of {total}: {steps}"), format!("then {states}")]
        };
        let candidates = prefix.candidates.iter().take(MAX_LISTED);
        lines.extend(candidates.map(|at| self.candidate(prefix, *at, &states)));
        Some(lines)
    }

    fn candidate(&self, prefix: &Prefix, at: usize, states: &str) -> String {
        let call = &self.core.calls[at];
        let recorded = self.recorded(call);
        let by = if recorded.is_assumed() { String::new() } else { format!(", by {},", who(&recorded)) };
        let what = format!("{}{by}", self.short(at));
        if prefix.states.iter().any(|state| self.object.next(*state, call.op).is_some()) {
            format!("{what} may be next, but that makes none of the others possible")
        } else {
            let place = if prefix.order.is_empty() { "first" } else { "next" };
            format!("{what} cannot be {place}: {states}")
        }
    }

    fn short(&self, at: usize) -> String {
        let call = &self.core.calls[at];
        let recorded = self.recorded(call);
        let call = self.object.show_call(call);
        if recorded.is_assumed() {
            return format!("{call} (assumed initial value)");
        }
        format!("#{} {call}", recorded.index)
    }
}
