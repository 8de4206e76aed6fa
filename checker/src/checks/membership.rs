//! A term has one leader, and the members of a cluster change in one order.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `leader` | none | `[term, leader]` as the node knows them; the leader is `null` if it knows none |
//! | `members` | none | `[revision, [member, …]]`, by a linearizable read |
//!
//! * `two-leaders`: two nodes lead in one term;
//! * `term-went-back`: a node reports a smaller term than before. Terms are durable, so a restart does not
//!   explain this;
//! * `conflicting-members`: one revision has two lists of members;
//! * `members-went-back`: a read that began after another had completed returned an older revision;
//! * `no-members`: a list without members;
//! * `not-converged`: the final reads differ.
//!
//! The reasons for changes of members are not checked. Terms are compared only for nodes that kept their data:
//! a node that lost it, or was added as another member, has no term ([`membership_under`] finds these nodes in
//! the events of the run). [`raft_trace`](crate::raft_trace) checks elections, from the nodes' own traces. The
//! conditions on members follow Jepsen's test of d-engine.

use std::collections::{BTreeMap, BTreeSet};

use history::{FaultPhase, History, NameId, NodeId, Operations, RunEvent, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_output, unknown_function};
use crate::meter::Limit;
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::text::count;
use crate::{Budget, CheckError, Finding};

/// Checks leaders and members.
///
/// # Errors
/// When an operation is neither `leader` nor `members`.
pub fn membership(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    membership_under(&[], history, budget)
}

/// Checks leaders and members of a run whose faults may have deleted data of nodes.
///
/// # Errors
/// The errors of [`membership`].
pub fn membership_under(
    events: &[RunEvent],
    history: &History,
    budget: &Budget,
) -> Result<Finding, CheckError> {
    let cluster = Cluster { without_memory: without_memory(events), ..Cluster::read(&history.operations)? };
    Ok(inspect("membership", history, budget, |inspection| cluster.judge(inspection)))
}

/// The nodes that lost data, or were added as other members.
fn without_memory(events: &[RunEvent]) -> BTreeSet<NodeId> {
    const KINDS: [&str; 5] = ["membership", "wipe", "scenario", "damage", "bit-flip"];
    let mut lost = BTreeSet::new();
    for event in events {
        if let RunEvent::Fault { kind, phase, nodes, .. } = event
            && *phase != FaultPhase::Skipped
            && KINDS.contains(&kind.split(':').next().unwrap_or_default())
        {
            lost.extend(nodes.iter().cloned());
        }
    }
    lost
}

/// The reported leaders and members; the number is the term or revision.
#[derive(Debug, Default)]
struct Cluster {
    /// Terms with leaders.
    leaders: Vec<(Numbered, ValueId)>,
    /// Revisions with lists of members.
    members: Vec<(Numbered, ValueId)>,
    /// Nodes whose terms are not compared.
    without_memory: BTreeSet<NodeId>,
}

impl Cluster {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut cluster = Self::default();
        for at in 0..operations.len() {
            let is_completed = completion(operations, at)?.is_some();
            let (reported, expected) = match function(operations, at) {
                "leader" => (&mut cluster.leaders, "[term, leader]"),
                "members" => (&mut cluster.members, "[revision, [member, …]]"),
                _ => return Err(unknown_function(operations, at, "cluster", "`leader` and `members`")),
            };
            if !is_completed {
                continue;
            }
            let pair = operations.values().list(operations.output(at));
            let Some([number, what]) = pair else { return Err(malformed_output(operations, at, expected)) };
            let number = operations.values().integer(*number);
            let number = number.ok_or_else(|| malformed_output(operations, at, expected))?;
            reported.push((Numbered::new(operations, at, number), *what));
        }
        Ok(cluster)
    }

    fn judge(&self, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        inspection.room_for::<[(Numbered, ValueId); 2]>(self.leaders.len() + self.members.len())?;
        self.one_leader_a_term(inspection);
        self.terms_grow(inspection);
        inspection.room_for::<()>(0)?;
        self.members_change_in_one_order(inspection);
        self.members_are_not_empty(inspection);
        self.members_converge(inspection);
        inspection.remark(self.extent());
        let has_reports = !self.leaders.is_empty() || !self.members.is_empty();
        Ok((!has_reports).then(|| "no node reported its leader or its members".to_owned()))
    }

    /// The number of checked terms and lists.
    fn extent(&self) -> String {
        let led = self.leaders.iter().filter(|(_, leader)| !leader.is_absent()).map(|(term, _)| term.number);
        let listed = self.members.iter().map(|(revision, _)| revision.number);
        let [terms, lists] = [led.collect::<BTreeSet<_>>(), listed.collect()].map(|reported| reported.len());
        format!("{} with a leader, {} of members", count(terms, "term"), count(lists, "list"))
    }

    fn one_leader_a_term(&self, inspection: &mut Inspection<'_>) {
        let known = self.leaders.iter().filter(|(_, leader)| !leader.is_absent());
        differing(known, |(term, one), (other_term, other)| {
            inspection.report("two-leaders", other_term.at, |text| {
                let [first, second] = [(term, one), (other_term, other)].map(|(reported, leader)| {
                    let (who, end) = (text.who(reported.at), text.ended(reported.at));
                    format!("{} according to {who} at {end}", text.show(leader))
                });
                let sentence = format!("term {} has two leaders: {first}, and {second}", term.number);
                Proof::by(&[term.at, other_term.at], sentence)
            });
        });
    }

    fn terms_grow(&self, inspection: &mut Inspection<'_>) {
        let operations = inspection.operations();
        let mut by_node: BTreeMap<NameId, Vec<Numbered>> = BTreeMap::new();
        for (term, _) in &self.leaders {
            by_node.entry(operations.node(term.at)).or_default().push(*term);
        }
        let remembers = |node: &str| !self.without_memory.iter().any(|lost| lost.0 == node);
        by_node.retain(|node, _| operations.names().get(*node).is_some_and(remembers));
        for terms in by_node.values_mut() {
            nonmonotonic_pairs(terms, |earlier, later| {
                inspection.report("term-went-back", later.at, |text| {
                    Proof::went_back(text, "terms of a node", earlier, later)
                });
            });
        }
    }

    fn members_change_in_one_order(&self, inspection: &mut Inspection<'_>) {
        differing(self.members.iter(), |(revision, one), (other_revision, other)| {
            inspection.report("conflicting-members", other_revision.at, |text| {
                let [first, second] =
                    [(revision, one), (other_revision, other)].map(|(reported, members)| {
                        format!("{} according to {}", text.show(members), text.who(reported.at))
                    });
                let sentence =
                    format!("revision {} has two lists of members: {first}, and {second}", revision.number);
                Proof::by(&[revision.at, other_revision.at], sentence)
            });
        });
        let mut revisions: Vec<Numbered> = self.members.iter().map(|(revision, _)| *revision).collect();
        nonmonotonic_pairs(&mut revisions, |earlier, later| {
            inspection.report("members-went-back", later.at, |text| {
                Proof::went_back(text, "revisions of the members", earlier, later)
            });
        });
    }

    fn members_are_not_empty(&self, inspection: &mut Inspection<'_>) {
        let text = inspection.text;
        for (revision, members) in &self.members {
            if text.operations.values().list(*members).is_some_and(<[ValueId]>::is_empty) {
                inspection.report("no-members", revision.at, |text| {
                    let who = text.who(revision.at);
                    let sentence = format!("revision {} has no members, according to {who}", revision.number);
                    Proof::by(&[revision.at], sentence)
                });
            }
        }
    }

    fn members_converge(&self, inspection: &mut Inspection<'_>) {
        let operations = inspection.operations();
        let mut last = self.members.iter().filter(|(reported, _)| operations.is_final(reported.at));
        let Some((first, members)) = last.next() else { return };
        for (other, other_members) in last.filter(|(other, _)| other.number != first.number) {
            inspection.report("not-converged", other.at, |text| {
                let [one, two] = [(first, members), (other, other_members)].map(|(reported, members)| {
                    let (who, members) = (text.who(reported.at), text.show(*members));
                    format!("{who} read {members} at revision {}", reported.number)
                });
                let sentence = format!("the nodes do not agree on the members in the end: {one}, and {two}");
                Proof::by(&[first.at, other.at], sentence)
            });
        }
    }
}

/// Calls `found` with the first value of a number, and every later one that differs from it.
fn differing<'t>(
    reported: impl Iterator<Item = &'t (Numbered, ValueId)>,
    mut found: impl FnMut((Numbered, ValueId), (Numbered, ValueId)),
) {
    let mut first_reported: FxHashMap<i64, (Numbered, ValueId)> = FxHashMap::default();
    for next in reported {
        let first = *first_reported.entry(next.0.number).or_insert(*next);
        if first.1 != next.1 {
            found(first, *next);
        }
    }
}

#[cfg(test)]
mod tests {
    use history::{Nanos, Outcome};
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::{Rows, fault};

    #[test]
    fn node_that_came_back_as_another_member_need_not_know_its_term() {
        let mut rows = Rows::default();
        for (time, term) in [(1, 3), (5, 2)] {
            rows.push(3, ("leader", Value::Null), (Outcome::Ok, json!([term, null])), (time, time + 1));
        }
        let judge = |kind: &str| {
            let fault = fault(Nanos(3), (0, kind), FaultPhase::Injected, (1, Some(true)));
            membership_under(&[fault], &rows.history(), &Budget::default()).unwrap().result.outcome
        };
        assert_eq!(judge("kill"), CheckOutcome::Violation);
        assert_eq!(judge("membership"), CheckOutcome::Valid);
    }
}
