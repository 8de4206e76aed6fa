//! Every value comes back with the bytes that were written.
//!
//! A history has numbers, so only the client can compare the bytes. It records a difference as the error of its operation.
//!
//! * `wrong-bytes`: a read, or a compare-and-set that returns the previous value, got other bytes.

use history::{History, Operations, Outcome};

use crate::checks::inspection::{Inspection, Proof};
use crate::{Anomaly, Budget, Finding};

const NAME: &str = "bytes";
/// The kind of its anomalies.
pub const KIND: &str = "wrong-bytes";

/// Reads an error: the number that the bytes resemble, and a clause about the difference.
pub type Difference = fn(&str) -> Option<(Option<i64>, String)>;

/// Reports the differences in a history, and one that was seen before it, which `before` describes in sentences.
pub fn wrong_bytes(
    history: &History,
    budget: &Budget,
    difference: Difference,
    before: Option<&str>,
) -> Finding {
    let operations = &history.operations;
    let read = operations.names().find("read");
    let mut inspection = Inspection::start(NAME, history, budget);
    let mut compared = 0;

    for at in 0..operations.len() {
        if operations.outcome(at) == Outcome::Ok {
            let has_value = Some(operations.function(at)) == read && !operations.output(at).is_absent();
            compared += u64::from(has_value && operations.key(at) != history::NameId::NONE);
            continue;
        }
        let Some((number, clause)) = operations.get(at).error.as_deref().and_then(difference) else {
            continue;
        };

        compared += 1;
        inspection.report(KIND, at, |text| {
            let write = number.and_then(|number| writer(operations, at, number));
            let what = match (number, write) {
                (Some(number), Some(write)) => format!("{} wrote {number}, and ", text.who(write)),
                (Some(number), None) => format!("no operation wrote {number} to this key, but "),
                (None, _) => String::new(),
            };
            let explanation = format!("{what}{} got wrong bytes: {clause}", text.who_when(at));
            let proof = Vec::from_iter(write.into_iter().chain([at]));
            Proof::by(&proof, explanation).of_key(operations.key(at)).of_many("responses have wrong bytes")
        });
    }

    let mut anomalies = inspection.finish(Ok(None)).anomalies;
    anomalies.extend(before.map(|sentences| Anomaly::new(KIND, None, sentences, Vec::new())));
    Finding::new(NAME, compared, anomalies, None)
}

/// The last operation that may have written a number to the key of a read.
fn writer(operations: &Operations, read: usize, number: i64) -> Option<usize> {
    let is_writer = |at: &usize| {
        let input = operations.get(*at).input;
        *input.get(1).unwrap_or(&input) == number
    };
    let is_in_time = |at: &usize| operations.ret(read).is_none_or(|end| operations.call(*at) <= end);

    let of_key =
        (0..operations.len()).filter(|at| *at != read && operations.key(*at) == operations.key(read));
    of_key.filter(is_in_time).rfind(is_writer)
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;

    fn check(rows: &Rows, before: Option<&str>) -> Finding {
        let difference: Difference = |error| Some((Some(error.parse().ok()?), "they differ".to_owned()));
        wrong_bytes(&rows.history(), &Budget::default(), difference, before)
    }

    #[test]
    fn proof_has_the_write_and_the_read() {
        let mut rows = Rows::default();
        rows.push(0, ("cas", json!([1, 2])), (Outcome::Ok, true.into()), (0, 1));
        rows.push(0, ("cas", json!([2, 3])), (Outcome::Ok, false.into()), (2, 3));
        rows.push(1, ("read", Value::Null), (Outcome::Fail, Value::Null), (4, 5));

        rows.last().error = Some("timeout".to_owned());
        assert!(check(&rows, None).result.is_untested());

        rows.last().error = Some("2".to_owned());
        assert_eq!(check(&rows, None).anomalies[0].operations, [0, 2]);
    }

    #[test]
    fn difference_before_the_history_is_a_violation() {
        assert_eq!(check(&Rows::default(), Some("It changed.")).result.outcome, CheckOutcome::Violation);
    }

    /// For the snapshot of all sentences.
    pub(crate) fn examples() -> Vec<Finding> {
        let mut rows = Rows::default();
        rows.push(0, ("write", json!(2)), (Outcome::Ok, Value::Null), (0, 1));
        rows.push(1, ("read", Value::Null), (Outcome::Fail, Value::Null), (4, 5));
        rows.last().error = Some("2".to_owned());
        vec![check(&rows, None)]
    }
}
