//! Tells a write that a restart has lost from a stale read.
//!
//! A checker sees only the history, so it calls a write lost only if no later one replaces it. The events say more: after
//! all nodes that store the data have exited, no process has an old value in its memory. A write that nothing returns after
//! that is gone. Only the title changes, because users match the kind.

use checker::verdict::LOST_WRITE;
use checker::{Anomaly, Finding};
use history::{Nanos, NodeId, Operation, Operations, Outcome, Roles, RunEvent};
use serde_json::Value;

/// The titles that a lost write can have in a history, depending on the operation that meets the old value.
const SYMPTOMS: [&str; 3] = ["stale read", "lost update", "impossible result"];

pub(super) fn retitle(findings: &mut [Finding], operations: &Operations, events: &[RunEvent], roles: &Roles) {
    for anomaly in findings.iter_mut().flat_map(|finding| &mut finding.anomalies) {
        if SYMPTOMS.contains(&anomaly.title.as_str()) && is_loss(anomaly, operations, events, roles) {
            LOST_WRITE.clone_into(&mut anomaly.title);
        }
    }

    // A finding shows only a few of its violations, and a loss can be among the others.
    let exits =
        Vec::from_iter(events.iter().filter(|event| matches!(event, RunEvent::Exited { .. })).cloned());
    for finding in findings {
        finding.name_losses(operations, &|node, from, to| match node {
            Some(node) => has_exited(&exits, &NodeId(node.to_owned()), from, to),
            None => was_restarted(&exits, roles, from, to),
        });
    }
}

/// Whether all nodes of a role with data have exited between two moments.
fn was_restarted(events: &[RunEvent], roles: &Roles, from: Nanos, to: Nanos) -> bool {
    let have_exited = |nodes: &[NodeId]| nodes.iter().all(|node| has_exited(events, node, from, to));
    roles.all().iter().any(|role| role.keeps_data && have_exited(&role.nodes))
}

fn is_loss(anomaly: &Anomaly, operations: &Operations, events: &[RunEvent], roles: &Roles) -> bool {
    let find = |index: u64| operations.position_of(index).map(|at| operations.get(at));
    let Some(failing) = anomaly.contradiction.and_then(find) else { return false };

    // A proof can also have the write of the old value, which a later one has replaced.
    let proof = anomaly.operations.iter().copied().filter_map(find);
    let writes = proof.filter(|one| written(one).is_some() && one.ret < Some(failing.call));
    writes.max_by_key(|write| write.ret).is_some_and(|write| {
        let Some((value, acknowledged)) = written(&write).zip(write.ret) else { return false };
        was_restarted(events, roles, acknowledged, failing.call)
            && !is_returned(operations, &write, value, &failing)
    })
}

/// The value that an acknowledged operation has put into a register.
fn written(operation: &Operation) -> Option<&Value> {
    match (operation.f.as_str(), operation.outcome) {
        ("write" | "put", Outcome::Ok) => Some(&operation.input),
        ("cas", Outcome::Ok) if operation.output == true => operation.input.get(1),
        _ => None,
    }
}

fn has_exited(events: &[RunEvent], node: &NodeId, from: Nanos, to: Nanos) -> bool {
    let is_exit = |event: &&RunEvent| matches!(event, RunEvent::Exited { node: own, .. } if own == node);
    events.iter().filter(is_exit).any(|exit| (from..=to).contains(&exit.time()))
}

/// Whether a read after the failing operation has the value of a write. Values may repeat, so another write of it ends the search.
fn is_returned(operations: &Operations, write: &Operation, value: &Value, failing: &Operation) -> bool {
    let is_later = |other: &Operation| other.key == write.key && other.ret >= failing.ret;
    let writes_it_again = |other: &Operation| other.input == *value || other.input.get(1) == Some(value);

    let later = operations.iter().filter(is_later).filter(|other| other.index != failing.index);
    later
        .take_while(|other| !writes_it_again(other))
        .any(|read| read.input.is_null() && read.output == *value && read.outcome == Outcome::Ok)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The title of a read of 1 after a write of 2, if these of two nodes exit in between, and a last read returns `last`.
    fn title(exited: &[&str], last: u64) -> String {
        title_of(
            exited,
            [
                ("write", json!(2), Value::Null),
                ("read", Value::Null, json!(1)),
                ("read", Value::Null, json!(last)),
            ],
        )
    }

    /// The proof ends with the first read.
    fn title_of(exited: &[&str], steps: [(&str, Value, Value); 3]) -> String {
        let read = steps.iter().position(|step| step.0 == "read").unwrap() as u64;
        let operation = |(index, (f, input, output)): (u64, (&str, Value, Value))| {
            let call = Nanos(10 * index);
            let ret = Some(Nanos(call.0 + 1));
            Operation {
                index,
                f: f.into(),
                input,
                output,
                call,
                ret,
                outcome: Outcome::Ok,
                ..Operation::default()
            }
        };
        let exit = |node| {
            let event = json!({"event": "exited", "time": 5, "node": node, "pid": 7, "status": "signal 9", "licensed": true});
            serde_json::from_value(event).unwrap()
        };

        let anomaly = Anomaly {
            title: "stale read".into(),
            operations: (0..=read).collect(),
            contradiction: Some(read),
            ..Anomaly::default()
        };
        let mut findings = [Finding::new("linearizable", 3, vec![anomaly], None)];
        let roles = Roles::uniform(vec![NodeId::numbered(1), NodeId::numbered(2)]);
        retitle(
            &mut findings,
            &(0..).zip(steps).map(operation).collect(),
            &Vec::from_iter(exited.iter().map(exit)),
            &roles,
        );
        findings[0].anomalies[0].title.clone()
    }

    #[test]
    fn write_is_lost_if_all_nodes_restarted_and_nothing_returns_it() {
        assert_eq!(title(&["n1", "n2"], 3), "lost write");
        assert_eq!(title(&["n1", "n2"], 2), "stale read");
        assert_eq!(title(&["n1"], 3), "stale read");
    }

    #[test]
    fn write_that_was_replaced_after_a_restart_is_not_lost() {
        let steps = [
            ("write", json!(1), Value::Null),
            ("write", json!(2), Value::Null),
            ("read", Value::Null, json!(1)),
        ];
        assert_eq!(title_of(&["n1", "n2"], steps), "stale read");
    }
}
