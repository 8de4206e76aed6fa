//! The counter as a recorded object: `add` and `read`.
//!
//! The sum of some additions does not depend on their order, so every read has bounds: additions that had
//! certainly taken effect, and additions that may have. A read outside its bounds needs no search.

use history::{Nanos, Operations};

use super::super::calls::Call;
use super::super::object::{
    CallOf, Case, Contrast, Object, Shortcut, ShortcutOf, Step, contrast, malformed_input, malformed_output,
    unknown_function,
};
use super::{function, is_ok, specified_by};
use crate::meter::Poller;
use crate::model::{Counter, CounterOp, CounterRet};
use crate::verdicts::anomaly::MAX_TIMES;
use crate::{CheckError, CounterRange, RangeStep};

type CounterCall = Call<CounterOp, CounterRet>;

/// The maximum number of possible sums that a sentence lists.
const MAX_SUMS: usize = 8;

/// A counter per key.
#[derive(Debug)]
pub(crate) struct CounterObject;

impl Object for CounterObject {
    specified_by!(Counter);

    fn translate(&self, operations: &Operations, at: usize) -> Result<Step<Self>, CheckError> {
        let integer = |id| operations.values().integer(id);
        let op = match function(operations, at) {
            "add" => integer(operations.input(at))
                .map(CounterOp::Add)
                .ok_or_else(|| malformed_input(operations, at, "an integer"))?,
            "read" => CounterOp::Read,
            _ => return Err(unknown_function(operations, at, "counter", "`add` and `read`")),
        };
        let ret = match op {
            _ if !is_ok(operations, at) => None,
            CounterOp::Add(_) => Some(CounterRet::Added),
            CounterOp::Read => Some(
                integer(operations.output(at))
                    .map(CounterRet::Read)
                    .ok_or_else(|| malformed_output(operations, at, "an integer"))?,
            ),
        };
        Ok(Step { op, ret })
    }

    fn shortcut(&self, calls: &[CounterCall], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let bad = Bounds::of(calls).find(|read| read.value < read.least() || read.most() < read.value)?;
        let matters = |call: &&CounterCall| match call.op {
            CounterOp::Add(_) => call.start <= bad.end,
            CounterOp::Read => call.position == bad.position,
        };
        Some(Shortcut::Illegal(calls.iter().filter(matters).cloned().collect()))
    }

    fn noun(&self) -> &'static str {
        "counter"
    }

    fn show_states(&self, states: &[Counter]) -> String {
        let sums: Vec<String> = states.iter().map(|state| state.0.to_string()).collect();
        format!("was {}", sums.join(" or "))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        match (call.op, call.ret) {
            (CounterOp::Add(number), _) => format!("add {number}"),
            (CounterOp::Read, Some(CounterRet::Read(sum))) => format!("read {sum}"),
            (CounterOp::Read, _) => "read".to_owned(),
        }
    }

    fn show_result(&self, call: &CallOf<Self>) -> String {
        self.show_call(call)
    }

    fn contrast(&self, case: &Case<'_, Self>) -> Contrast {
        let read = Bounds::of(case.core).find(|read| read.position == case.failing.position);
        let bound = read.as_ref().and_then(|read| match read.value {
            value if value < read.least() => Some(format!("must have been at least {}", read.least())),
            value if value > read.most() => Some(format!("must have been at most {}", read.most())),
            _ => None,
        });
        let mut contrast = contrast(self, case);
        contrast.instead = contrast.instead.filter(|_| case.states.len() <= MAX_SUMS);
        let instead = if case.states.len() == 1 { contrast.instead } else { bound.or(contrast.instead) };
        let range = read.map(|read| range(case.core, &read));
        Contrast { instead, range, ..contrast }
    }
}

fn number(call: &CounterCall) -> Option<i64> {
    match call.op {
        CounterOp::Add(number) => Some(number),
        CounterOp::Read => None,
    }
}

/// A read, and the sums of the positive and of the negative additions: those that had certainly taken effect, and those that may have.
struct Bounds {
    position: u32,
    end: Nanos,
    value: i64,
    gains: [i64; 2],
    losses: [i64; 2],
}

impl Bounds {
    /// The bounds of every completed read, by its end.
    fn of(calls: &[CounterCall]) -> impl Iterator<Item = Self> {
        // The sums of the additions that began and of those that ended, by time.
        let sums = |is_meant: fn(i64) -> bool| {
            let adds =
                || calls.iter().filter_map(move |add| Some((add, number(add).filter(|n| is_meant(*n))?)));
            let ended = adds().filter(|(add, _)| add.is_certain()).map(|(add, n)| (add.end_or_never(), n));
            [summed(ended.collect()), summed(adds().map(|(add, n)| (add.start, n)).collect())]
        };
        let (gains, losses) = (sums(|n| n > 0), sums(|n| n < 0));
        let read = |call: &CounterCall| {
            let (Some(CounterRet::Read(value)), start, end) = (call.ret, call.start, call.end()?) else {
                return None;
            };
            let until = |[ended, begun]: &[Vec<(Nanos, i64)>; 2]| {
                [until(ended, |time| time < start), until(begun, |time| time <= end)]
            };
            Some(Self { position: call.position, end, value, gains: until(&gains), losses: until(&losses) })
        };
        let mut reads: Vec<Self> = calls.iter().filter_map(read).collect();
        reads.sort_unstable_by_key(|read| (read.end, read.position));
        reads.into_iter()
    }

    fn least(&self) -> i64 {
        self.gains[0].saturating_add(self.losses[1])
    }

    fn most(&self) -> i64 {
        self.gains[1].saturating_add(self.losses[0])
    }
}

/// The possible values over time until the end of a read.
fn range(calls: &[CounterCall], read: &Bounds) -> CounterRange {
    let mut changes: Vec<(Nanos, [i64; 2])> = Vec::new();
    for (add, number) in calls.iter().filter_map(|call| Some((call, number(call)?))) {
        // An addition raises the upper bound when it begins, and the lower one when it ends.
        let (begin, end) = if number > 0 { ([0, number], [number, 0]) } else { ([number, 0], [0, number]) };
        changes.push((add.start, begin));
        changes.extend(add.end().filter(|_| add.is_certain()).map(|time| (time, end)));
    }
    changes.retain(|(time, _)| *time <= read.end);
    changes.sort_unstable();
    let mut last = RangeStep { time: Nanos(0), least: 0, most: 0 };
    let mut steps = vec![last];
    for (time, [least, most]) in changes {
        last =
            RangeStep { time, least: last.least.saturating_add(least), most: last.most.saturating_add(most) };
        if steps.last().is_some_and(|step| step.time == time) {
            steps.pop();
        }
        steps.push(last);
    }
    CounterRange { read: read.value, steps: steps.split_off(steps.len().saturating_sub(MAX_TIMES)) }
}

/// For every time the sum of all steps up to then.
fn summed(mut steps: Vec<(Nanos, i64)>) -> Vec<(Nanos, i64)> {
    steps.sort_unstable();
    let mut sum = 0_i64;
    steps.iter_mut().for_each(|step| {
        sum = sum.saturating_add(step.1);
        step.1 = sum;
    });
    steps
}

/// The sum at the end of a period.
fn until(sums: &[(Nanos, i64)], is_inside: impl Fn(Nanos) -> bool) -> i64 {
    let count = sums.partition_point(|(time, _)| is_inside(*time));
    count.checked_sub(1).map_or(0, |last| sums[last].1)
}
