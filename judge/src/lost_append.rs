//! Tells a lost append from a stale read in a history of transactions.
//!
//! Both are the same cycle: a transaction misses an append that was acknowledged before it began. Lists only
//! grow, so the element is lost if all later reads lack it too, up to the final ones.

use history::{Operations, Outcome, ValueId};

use checker::Anomaly;

/// Changes only the title, because users match the kind.
pub(super) fn retitle(anomaly: &mut Anomaly, history: &Operations) {
    if anomaly.kind != "G-single-realtime" {
        return;
    }

    let proof = Vec::from_iter(anomaly.operations.iter().filter_map(|index| history.position_of(*index)));
    if let [one, other] = proof[..]
        && (is_lost(history, one, other) || is_lost(history, other, one))
    {
        "lost write".clone_into(&mut anomaly.title);
    }
}

fn is_lost(history: &Operations, writer: usize, reader: usize) -> bool {
    let start = Some(history.call(reader));
    if history.outcome(writer) != Outcome::Ok || history.ret(writer) > start {
        return false;
    }

    steps(history, history.input(writer), "append").any(|(key, element)| {
        // `None` if the transaction did not read the list.
        let has_element = |at: usize| {
            let reads = steps(history, history.output(at), "r").filter(|(read_key, _)| *read_key == key);
            reads.map(|(_, list)| history.values().elements(list).contains(&element)).max()
        };
        let mut later = (0..history.len()).filter(|at| {
            history.function(*at) == history.function(reader)
                && history.outcome(*at) == Outcome::Ok
                && (history.is_final(*at) || history.ret(*at) >= start)
        });

        has_element(reader) == Some(false)
            && later.clone().all(|at| has_element(at) != Some(true))
            && later.any(|at| history.is_final(at) && has_element(at).is_some())
    })
}

/// The keys and values of the micro-operations with one function.
fn steps(history: &Operations, transaction: ValueId, f: &str) -> impl Iterator<Item = (ValueId, ValueId)> {
    let values = history.values();
    values.elements(transaction).iter().filter_map(move |step| match values.elements(*step) {
        [function, key, value] if values.str(*function) == Some(f) => Some((*key, *value)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use history::{Nanos, Operation};
    use serde_json::{Value, json};

    use super::*;

    fn title_with_final(step: Value) -> String {
        let transaction = |(index, step): (u64, Value)| Operation {
            index,
            f: "txn".into(),
            input: json!([step]),
            output: json!([step]),
            call: Nanos(10 * index),
            ret: Some(Nanos(10 * index + 5)),
            outcome: Outcome::Ok,
            is_final: index == 2,
            ..Operation::default()
        };
        let steps = [json!(["append", "x", 1]), json!(["r", "x", []]), step];

        let mut anomaly = Anomaly::new("G-single-realtime", None, "", vec![0, 1]);
        retitle(&mut anomaly, &(0..).zip(steps).map(transaction).collect());
        anomaly.title
    }

    #[test]
    fn append_is_lost_only_if_the_final_read_of_its_list_lacks_it() {
        assert_eq!(title_with_final(json!(["r", "x", []])), "lost write");
        assert_eq!(title_with_final(json!(["r", "x", [1]])), "stale read");
        assert_eq!(title_with_final(json!(["r", "y", []])), "stale read");
    }
}
