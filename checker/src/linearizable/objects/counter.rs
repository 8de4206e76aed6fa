//! The counter as a recorded object: `add` and `read`.
//!
//! The sum of some additions does not depend on their order, so every read has bounds: additions that had
//! certainly taken effect, and additions that may have. A read outside its bounds needs no search.

use history::Nanos;

use super::super::calls::Call;
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Shortcut, ShortcutOf};
use super::{Parsed, Row, any_of, specified_by};
use crate::meter::Poller;
use crate::model::{Counter, CounterOp, CounterRet};
use crate::verdict::MAX_TIMES;
use crate::{CounterRange, RangeStep};

type CounterCall = Call<CounterOp, CounterRet>;

/// The maximum number of possible sums that a sentence lists.
const MAX_SUMS: usize = 8;

/// The bounds before the first addition.
const INITIAL: RangeStep = RangeStep { time: Nanos(0), least: 0, most: 0 };

/// A counter per key.
#[derive(Debug)]
pub(crate) struct CounterObject;

impl Object for CounterObject {
    specified_by!(Counter);

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let integer = |id| row.values.integer(id);
        Ok(match row.function() {
            "add" => (CounterOp::Add(row.takes(integer(row.input), "an integer")?), Ok(CounterRet::Added)),
            "read" => (CounterOp::Read, integer(row.output).map(CounterRet::Read).ok_or("an integer")),
            _ => return Err(row.unknown("counter", "`add` and `read`")),
        })
    }

    fn shortcut(&self, calls: &[CounterCall], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let bounds = Bounds::of(calls)?;
        let outside = calls.iter().filter(|call| bounds.exceeded_by(call).is_some());
        let bad = outside.min_by_key(|read| (read.end(), read.position))?;
        let matters = |call: &&CounterCall| match call.op {
            CounterOp::Add(_) => call.start <= bad.end_or_never(),
            CounterOp::Read => call.position == bad.position,
        };
        Some(Shortcut::Illegal(calls.iter().filter(matters).cloned().collect()))
    }

    fn noun(&self) -> Noun {
        Noun::Other("counter")
    }

    fn show_states(&self, states: &[Counter]) -> String {
        any_of("was", states.iter().map(|state| state.0.to_string()))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        match (call.op, call.ret) {
            (CounterOp::Add(number), _) => format!("add {number}"),
            (CounterOp::Read, Some(CounterRet::Read(sum))) => format!("read {sum}"),
            (CounterOp::Read, _) => "read".to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let bound = Bounds::of(case.core).and_then(|bounds| bounds.exceeded_by(case.failing));
        let bound = bound.map(|(side, bound)| format!("must have been {side} {bound}"));
        let sums = contrast.instead.take().filter(|_| case.states.len() <= MAX_SUMS);
        contrast.instead = if case.states.len() == 1 { sums } else { bound.or(sums) };
        contrast.result = self.show_call(case.failing);
        contrast.range = range(case.core, case.failing);
    }
}

/// How the additions change the bounds when they begin, and when they end; `None` if a sum can overflow, because the model then
/// wraps around.
fn changes(calls: &[CounterCall]) -> Option<[Vec<RangeStep>; 2]> {
    let (mut begun, mut ended, mut gains, mut losses) = (Vec::new(), Vec::new(), 0, 0);
    for call in calls {
        let CounterOp::Add(number) = call.op else { continue };
        let (gain, loss) = (number.max(0), number.min(0));
        (gains, losses) = (gain.checked_add(gains)?, loss.checked_add(losses)?);
        // An addition raises the upper bound when it begins, and the lower one when it ends.
        begun.push(RangeStep { time: call.start, least: loss, most: gain });
        if call.is_certain() {
            ended.push(RangeStep { time: call.end_or_never(), least: gain, most: loss });
        }
    }
    Some([begun, ended])
}

/// For every time the sum of all changes up to then.
fn summed(mut steps: Vec<RangeStep>) -> Vec<RangeStep> {
    steps.sort_unstable_by_key(|step| step.time);
    steps.dedup_by(|next, last| {
        (next.least, next.most) = (last.least + next.least, last.most + next.most);
        if next.time == last.time {
            *last = *next;
        }
        next.time == last.time
    });
    steps
}

/// The sums of the [`changes`] by time.
struct Bounds {
    begun: Vec<RangeStep>,
    ended: Vec<RangeStep>,
}

impl Bounds {
    fn of(calls: &[CounterCall]) -> Option<Self> {
        let [begun, ended] = changes(calls)?.map(summed);
        Some(Self { begun, ended })
    }

    /// The bound that a completed read is outside of, with its side in words.
    fn exceeded_by(&self, read: &CounterCall) -> Option<(&'static str, i64)> {
        let (CounterRet::Read(sum), end) = (read.ret?, read.end()?) else { return None };
        let begun = &self.begun[..self.begun.partition_point(|step| step.time <= end)];
        let ended = &self.ended[..self.ended.partition_point(|step| step.time < read.start)];
        let [begun, ended] = [begun, ended].map(|steps| steps.last().unwrap_or(&INITIAL));
        let (least, most) = (begun.least + ended.least, begun.most + ended.most);
        if sum < least { Some(("at least", least)) } else { (sum > most).then_some(("at most", most)) }
    }
}

/// The possible values over time until the end of a read.
fn range(calls: &[CounterCall], read: &CounterCall) -> Option<CounterRange> {
    let (CounterRet::Read(sum), end) = (read.ret?, read.end()?) else { return None };
    let [begun, ended] = changes(calls)?;
    let mut steps = summed([vec![INITIAL], begun, ended].concat());
    steps.retain(|step| step.time <= end);
    Some(CounterRange { read: sum, steps: steps.split_off(steps.len().saturating_sub(MAX_TIMES)) })
}
