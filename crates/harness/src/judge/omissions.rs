//! What a run or a crash test has left out of its workload, and which functions of the client it has not sent.

use history::{Note, Operations, Topic};
use workloads::evidence;

use crate::store::{Offer, Record};

pub(super) fn notes(record: &Record, operations: &Operations) -> Vec<Note> {
    let mut notes = record.notes.clone();
    notes.extend(unsent(&record.offers, operations));
    notes
}

fn unsent(offers: &[Offer], operations: &Operations) -> Option<Note> {
    let sent = evidence::sent(operations);
    let is_unsent = |offer: &&Offer| offer.functions.iter().all(|function| !sent.contains(function.as_str()));
    let unsent = Vec::from_iter(offers.iter().filter(is_unsent));

    let group = |same: &[&Offer]| {
        let names = Vec::from_iter(same.iter().map(|offer| offer.name.as_str())).join(", ");
        match &same[0].workload {
            Some(workload) => format!("{names} (--workload {workload})"),
            None => names,
        }
    };
    let groups = Vec::from_iter(unsent.chunk_by(|one, next| one.workload == next.workload).map(group));
    (!groups.is_empty()).then(|| Topic::Gap.note(format!("Offered and not sent: {}.", groups.join("; "))))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use history::Operation;
    use serde_json::{Value, json};

    use super::*;
    use crate::plan::arguments::tests::plan_of;

    /// For a history with these functions and arguments.
    fn note(arguments: &str, calls: &[(&str, Value)]) -> String {
        let plan = plan_of(&format!("{arguments} --faults none")).unwrap();

        let operation = |(index, (f, input)): (u64, &(&str, Value))| Operation {
            index,
            f: (*f).to_owned(),
            input: input.clone(),
            ..Operation::default()
        };
        let operations: Operations = (0..).zip(calls).map(operation).collect();
        unsent(&plan.to_record().offers, &operations).map(|note| note.text).unwrap_or_default()
    }

    #[test]
    fn function_is_unsent_exactly_if_the_history_lacks_it() {
        let plain = [("read", Value::Null), ("write", json!(1))];
        let created = [("read", Value::Null), ("cas", json!([null, 1])), ("delete", Value::Null)];

        expect!["Offered and not sent: set (--workload set); leases (--workload lease); `cas`, `create`, `delete` (--workload register)."].assert_eq(&note("redis --workload durability", &plain));
        expect!["Offered and not sent: set (--workload set); leases (--workload lease); `cas`."]
            .assert_eq(&note("redis --workload register", &created));
    }
}
