//! Eventually consistent counters, such as the CRDTs G-Counter and PN-Counter.
//!
//! `add` takes an integer, which may be negative; `read` returns the sum. Reads of the final phase must include all
//! acknowledged additions, and may include those of unknown outcome. Without marked final reads this applies to the read that
//! was invoked last. All other reads may return any sum.
//!
//! * `wrong-sum`: no set of additions that contains the acknowledged ones has the sum that was read.
//!
//! An addition that was not complete when the first of these reads was invoked may be missing in all of them. The definition
//! is that of Maelstrom's `pn-counter` and `g-counter` workloads. Linearizable counters are checked by
//! [`linearizable`](crate::linearizable()).

use history::{History, Nanos, Operations, Outcome};

use crate::checks::final_reads::{FinalReads, NONE_COMPLETED};
use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};
use crate::meter::Limit;
use crate::sorting::sort_by_key;
use crate::text::count;
use crate::{Budget, CheckError, Finding};

/// Checks an eventually consistent counter.
///
/// # Errors
/// When an operation is neither an `add` of an integer nor a `read`, or a read did not return an integer.
pub fn pn_counter(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(&history.operations)?;
    Ok(inspect("pn-counter", history, budget, |inspection| trace.judge(history, inspection)))
}

#[derive(Debug, Default)]
struct Trace {
    /// Additions that did not fail, with their positions.
    additions: Vec<(i64, usize)>,
    /// The sums of completed reads, with their positions.
    reads: Vec<(i64, usize)>,
}

impl Trace {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut trace = Self::default();
        for at in 0..operations.len() {
            let is_completed = completion(operations, at)?.is_some();
            let integer = |value| operations.values().integer(value);
            match function(operations, at) {
                "add" => {
                    let added = integer(operations.input(at));
                    let added = added.ok_or_else(|| malformed_input(operations, at, "an integer"))?;
                    let has_failed = operations.outcome(at) == Outcome::Fail;
                    trace.additions.extend((!has_failed).then_some((added, at)));
                }
                "read" if is_completed => {
                    let sum = integer(operations.output(at));
                    let sum = sum.ok_or_else(|| malformed_output(operations, at, "an integer"))?;
                    trace.reads.push((sum, at));
                }
                "read" => {}
                _ => return Err(unknown_function(operations, at, "counter", "`add` and `read`")),
            }
        }
        Ok(trace)
    }

    fn judge(&self, history: &History, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        let operations = inspection.operations();
        let Some(last) = FinalReads::among(history, self.reads.iter().map(|(_, at)| *at)) else {
            return Ok(Some(NONE_COMPLETED.to_owned()));
        };
        let (acknowledged, optional) = self.additions_before(last.begin, operations);
        let sums = Sums::of(acknowledged, &optional, inspection)?;
        let reads = self.reads.iter().copied().filter(|(_, at)| last.positions.binary_search(at).is_ok());
        for (sum, at) in reads.filter(|(sum, _)| !sums.contains(*sum)) {
            report_wrong_sum(sum, at, acknowledged, &optional, inspection);
        }
        if let Some(unread) = last.unread_nodes(operations) {
            inspection.remark(unread);
        }
        Ok(None)
    }

    /// The sum of the additions that were acknowledged before a moment, and the other ones.
    fn additions_before(&self, moment: Nanos, operations: &Operations) -> (i128, Vec<i64>) {
        let (mut sum, mut optional) = (0, Vec::new());
        for (added, at) in self.additions.iter().copied() {
            let is_acknowledged = operations.outcome(at) == Outcome::Ok
                && operations.ret(at).is_some_and(|acknowledged| acknowledged < moment);
            if is_acknowledged {
                sum += i128::from(added);
            } else if added != 0 {
                optional.push(added);
            }
        }
        (sum, optional)
    }
}

/// The sums that a counter can have: inclusive ranges, ascending, with a gap between any two.
struct Sums(Vec<(i128, i128)>);

impl Sums {
    /// `start`, plus any of the optional additions.
    fn of(start: i128, optional: &[i64], inspection: &mut Inspection<'_>) -> Result<Self, Limit> {
        let mut sums = Self(vec![(start, start)]);
        let mut optional = optional.to_vec();
        // Small additions first: they merge ranges, which keeps the list short.
        sort_by_key(&mut optional, |added| added.unsigned_abs());
        for added in optional {
            let before = sums.0.len();
            sums = sums.with(i128::from(added));
            inspection.room_for::<(i128, i128)>(sums.0.len().saturating_sub(before))?;
        }
        Ok(sums)
    }

    /// The sums with one more optional addition.
    fn with(&self, added: i128) -> Self {
        let mut ranges = self.0.clone();
        ranges.extend(self.0.iter().map(|(low, high)| (low + added, high + added)));
        ranges.sort_unstable();
        let mut merged: Vec<(i128, i128)> = Vec::with_capacity(ranges.len());
        for (low, high) in ranges {
            match merged.last_mut() {
                Some(last) if low <= last.1 + 1 => last.1 = last.1.max(high),
                _ => merged.push((low, high)),
            }
        }
        Self(merged)
    }

    fn contains(&self, sum: i64) -> bool {
        let sum = i128::from(sum);
        let after = self.0.partition_point(|(low, _)| *low <= sum);
        after > 0 && sum <= self.0[after - 1].1
    }
}

fn report_wrong_sum(
    sum: i64,
    at: usize,
    acknowledged: i128,
    optional: &[i64],
    inspection: &mut Inspection<'_>,
) {
    inspection.report("wrong-sum", at, |text| {
        let rest = match optional.len() {
            0 => String::new(),
            others => {
                let others = count(others, "addition");
                format!(", and no choice of the {others} of unknown outcome makes the difference")
            }
        };
        let read = format!("the last sum is {sum}, read by {} at {}", text.who(at), text.ended(at));
        Proof::by(&[at], format!("{read}, but the acknowledged additions make {acknowledged}{rest}"))
    });
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;
    use crate::simulation::cases;

    const OUTCOMES: &[Outcome] = &[Outcome::Ok, Outcome::Info, Outcome::Fail];

    /// Sequential additions with their outcomes, followed by a read.
    fn judge(additions: &[(i64, Outcome)], read: i64) -> Finding {
        let mut rows = Rows::default();
        for (number, (added, outcome)) in (0_u64..).zip(additions) {
            rows.push(0, ("add", json!(added)), (*outcome, Value::Null), (10 * number, 10 * number + 5));
        }
        rows.push(1, ("read", Value::Null), (Outcome::Ok, json!(read)), (100_000, 100_005));
        pn_counter(&rows.history(), &Budget::default()).unwrap()
    }

    #[test]
    fn check_beyond_its_memory_is_unknown() {
        let mut rows = Rows::default();
        for power in 0..40 {
            rows.push(power, ("add", json!(3_i64.pow(power))), (Outcome::Info, Value::Null), (0, 5));
        }
        rows.push(50, ("read", Value::Null), (Outcome::Ok, json!(2)), (10, 15));
        let budget = Budget { memory_bytes: 1 << 20, ..Budget::default() };
        let finding = pn_counter(&rows.history(), &budget).unwrap();
        assert_eq!(finding.result.outcome, CheckOutcome::Unknown);
    }

    proptest! {
        #![proptest_config(cases(256, 20_000))]

        #[test]
        fn verdict_is_exact(
            additions in prop::collection::vec((-9_i64..10, prop::sample::select(OUTCOMES)), 0..9),
            sum in -40_i64..40,
        ) {
            let of = |wanted| additions.iter().filter(move |(_, outcome)| *outcome == wanted).map(|(added, _)| *added);
            let optional: Vec<i64> = of(Outcome::Info).collect();
            let reachable = (0_u32..1 << optional.len()).any(|subset| {
                let chosen = optional.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
                of(Outcome::Ok).chain(chosen.map(|(_, added)| *added)).sum::<i64>() == sum
            });
            let outcome = judge(&additions, sum).result.outcome;
            prop_assert_eq!(outcome == CheckOutcome::Valid, reachable);
        }
    }
}
