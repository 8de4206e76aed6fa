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

use history::{History, NameId, Outcome};
use internal::lists::{Order, merge_ranges};

use crate::checks::final_reads::{FinalReads, NONE_COMPLETED};
use crate::checks::inspection::{Inspection, Proof, Row, each_key, inspect};
use crate::grouping::Keyed;
use crate::meter::Limit;
use crate::text::{Text, count, joined};
use crate::{Budget, CheckError, Finding};

/// Checks an eventually consistent counter.
///
/// # Errors
/// When an operation is neither an `add` of an integer nor a `read`, or a read did not return an integer.
pub fn pn_counter(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    each_key(history, budget, one_counter)
}

fn one_counter(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    // Additions that did not fail, and the sums of completed reads, each with its position.
    let (operations, mut additions, mut reads) = (&history.operations, Vec::new(), Vec::new());
    for at in 0..operations.len() {
        let row = Row::read(operations, at)?;
        match row.function() {
            "add" => {
                let added = row.takes(row.values.integer(row.input), "an integer")?;
                additions.extend((row.outcome != Outcome::Fail).then_some((added, at)));
            }
            "read" if row.is_ok => {
                reads.push((row.observes(row.values.integer(row.output), "an integer")?, at))
            }
            "read" => {}
            _ => return Err(row.unknown("counter", "`add` and `read`")),
        }
    }
    Ok(inspect("pn-counter", history, budget, |inspection| {
        let Some(last) = FinalReads::among(history, reads.iter().map(|(_, at)| *at)) else {
            return Ok(Some(NONE_COMPLETED.to_owned()));
        };
        let (mut acknowledged, mut optional) = (0, Vec::new());
        for (added, at) in additions {
            if operations.outcome(at) == Outcome::Ok && inspection.text.end(at) < last.begin {
                acknowledged += i128::from(added);
            } else if added != 0 {
                optional.push(added);
            }
        }
        let sums = possible_sums(acknowledged, &mut optional, inspection)?;
        for (sum, at) in reads.into_iter().filter(|(_, at)| last.positions.binary_search(at).is_ok()) {
            let range = sums.get(sums.partition_point(|(_, high)| *high < sum.into()));
            if range.is_none_or(|(low, _)| *low > sum.into()) {
                inspection.report("wrong-sum", at, |text| {
                    with_other_reads(proof(text, at, sum, acknowledged, optional.len()), text, at, &last)
                });
            }
        }
        inspection.remark = last.unread_nodes(operations);
        Ok(None)
    }))
}

/// Inclusive ranges, ascending, with a gap between any two.
type Sums = Vec<(i128, i128)>;

/// `start`, plus any of the optional additions.
fn possible_sums(start: i128, optional: &mut [i64], inspection: &mut Inspection) -> Result<Sums, Limit> {
    let mut sums = vec![(start, start)];
    // Small additions first: they merge ranges, which keeps the list short.
    optional.order_by_key(|added| added.unsigned_abs());
    for added in optional.iter().map(|added| i128::from(*added)) {
        let before = sums.len();
        sums.extend_from_within(..);
        sums[before..].iter_mut().for_each(|range| *range = (range.0 + added, range.1 + added));
        merge_ranges(&mut sums, |end, next| next <= end + 1);
        inspection.room_for::<(i128, i128)>(sums.len().saturating_sub(before))?;
    }
    Ok(sums)
}

fn proof(text: Text, at: usize, sum: i64, acknowledged: i128, optional: usize) -> Proof {
    let read = format!("the last sum is {sum}, read by {}", text.who_when(at));
    let mut sentence = format!("{read}, but the acknowledged additions make {acknowledged}");
    if optional > 0 {
        let others = count(optional, "addition");
        sentence += &format!(", and no choice of the {others} of unknown outcome makes the difference");
    }
    Proof::by(&[at], sentence)
}

/// The maximum number of other nodes whose sums are shown.
const MAX_OTHER_NODES: usize = 8;

/// Adds the last sums of the other nodes. They show whether an addition is lost, or has not arrived everywhere.
fn with_other_reads(mut proof: Proof, text: Text, wrong: usize, last: &FinalReads) -> Proof {
    let operations = text.operations;
    let mut by_node: Keyed<NameId, usize> = Keyed::new();
    for at in last.positions.iter().filter(|at| operations.node(**at) != operations.node(wrong)) {
        *by_node.entry(operations.node(*at)) = *at;
    }

    let node = |at: usize| operations.names().get(operations.node(at)).unwrap_or("an unknown node");
    let mut reads = by_node.values;
    reads.order_by_key(|at| (operations.output(*at) == operations.output(wrong), node(*at)));
    reads.truncate(MAX_OTHER_NODES);

    if !reads.is_empty() {
        let sums = reads.iter().map(|at| format!("{} on {}", text.show(operations.output(*at)), node(*at)));
        proof.explanation += &format!(". Other final reads returned {}", joined(sums, ", "));
        proof.operations.splice(0..0, reads);
    }
    proof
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
