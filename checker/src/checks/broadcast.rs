//! Every broadcast message must eventually reach every node, and stay there.
//!
//! `broadcast` takes a unique message; `read` returns the list of all messages on its node. `add` is the same
//! as `broadcast`, so that this check also applies to eventually consistent sets.
//!
//! * `lost`: a message was acknowledged or read before the first final read was invoked, and a final read
//!   lacks it;
//! * `unexpected`: a message was read, although it was never broadcast, or its broadcast failed.
//!
//! Earlier reads may lack any message, because delivery takes time. Every final read counts, which differs from
//! the `broadcast` workload of Maelstrom: there the last one decides for all nodes. Without marked final reads
//! the read that was invoked last is one. A note names nodes without a final read, the messages that became
//! known too late, and messages that a read repeats, which is allowed.

use history::{History, Operations, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::checks::final_reads::{FinalReads, NONE_COMPLETED};
use crate::checks::inspection::{Inspection, Proof, Row, each_key, inspect};
use crate::checks::writer_index::{PerValue, WriterIndex};
use crate::linearizable::object::function;
use crate::text::{Text, count, notes};
use crate::verdict::Unchecked;
use crate::{Budget, CheckError, Finding};

/// Checks a broadcast.
///
/// # Errors
/// When an operation is neither a `broadcast` nor a `read`, or a read did not return a list.
pub fn broadcast(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    each_key(history, budget, one_set)
}

fn one_set(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let (mut writers, mut reads) = (WriterIndex::default(), Vec::new());
    // Known messages, and the positions of the operations that show them.
    let mut known: Vec<(ValueId, usize)> = Vec::new();
    for at in 0..history.operations.len() {
        let row = Row::read(&history.operations, at)?;
        match row.function() {
            "broadcast" | "add" => {
                writers.add(&row, PLACE, row.input);
                known.extend(row.is_ok.then_some((row.input, at)));
            }
            "read" if row.is_ok => {
                // Go writes an empty list as `null`.
                let list = if row.output.is_absent() { Some(&[][..]) } else { row.values.list(row.output) };
                let seen = row.observes(list, "a list of messages")?;
                known.extend(seen.iter().map(|message| (*message, at)));
                reads.push(at);
            }
            "read" => {}
            _ => return Err(row.unknown("broadcast", "`broadcast` (or `add`) and `read`")),
        }
    }
    Ok(inspect("broadcast", history, budget, |inspection| {
        inspection.room_for::<(PerValue, ValueId)>(known.len())?;
        let mut repeated = None;
        for at in &reads {
            inspection.meter.check_time()?;
            repeated = repeated.or(judge_read(*at, &writers, inspection).map(|message| (message, *at)));
        }
        let Some(last) = FinalReads::among(history, reads.iter().copied()) else {
            return Ok(Some(NONE_COMPLETED.to_owned()));
        };
        let (text, late) = (inspection.text, judge_final(&known, &last, inspection));
        let repeated = repeated.map(|(message, at)| {
            format!("{} read message {} twice at {}", text.who(at), text.show(message), text.ended(at))
        });
        inspection.remark = notes([repeated, last.unread_nodes(text.operations), late]);
        Ok(None)
    }))
}

/// All nodes share one set of messages.
const PLACE: u32 = 0;

/// Checks that all messages of a read were broadcast. Returns one that it repeats.
fn judge_read(at: usize, writers: &WriterIndex, inspection: &mut Inspection) -> Option<ValueId> {
    let (mut seen, mut repeated) = (FxHashSet::default(), None);
    for &message in seen_by(inspection.text.operations, at) {
        if !seen.insert(message) {
            repeated = Some(message);
        }
        let Err(unwritten) = writers.source(inspection.text, PLACE, message, at) else { continue };
        inspection.report("unexpected", at, |text| {
            unwritten.proof(text, at, &format!("message {} was read", text.show(message)), "broadcast")
        });
    }
    repeated
}

/// Checks that the final reads have all messages. Returns a remark about those that became known too late.
fn judge_final(known: &[(ValueId, usize)], last: &FinalReads, inspection: &mut Inspection) -> Option<String> {
    // The number of final reads that have each message.
    let mut readers: FxHashMap<ValueId, usize> = FxHashMap::default();
    for at in &last.positions {
        let seen: FxHashSet<ValueId> = seen_by(inspection.text.operations, *at).iter().copied().collect();
        seen.into_iter().for_each(|message| *readers.entry(message).or_default() += 1);
    }
    let (mut lost, mut late) = (FxHashSet::default(), FxHashSet::default());
    for &(message, at) in known.iter().filter(|(known, _)| readers.get(known) != Some(&last.positions.len()))
    {
        if inspection.text.end(at) >= last.begin {
            late.insert(message);
        } else if lost.insert(message) {
            inspection.report("lost", at, |text| proof_of_loss(text, message, at, last));
        }
    }
    let late = late.difference(&lost).count();
    let messages = format!("{} that became known after the final reads began", count(late, "message"));
    (late > 0).then(|| Unchecked(&format!("whether {messages} reached every node")).note())
}

fn seen_by(operations: &Operations, read: usize) -> &[ValueId] {
    operations.values().elements(operations.output(read))
}

fn proof_of_loss(text: Text, message: ValueId, known_by: usize, last: &FinalReads) -> Proof {
    let lacks = |at: &usize| !seen_by(text.operations, *at).contains(&message);
    let mut reads = last.positions.iter().copied().filter(lacks);
    let read = reads.next().expect("invariant: a final read lacks it");
    let place = text.operations.names().get(text.operations.node(read));
    let missing = place.map_or_else(|| "lost".to_owned(), |node| format!("missing on {node}"));
    let (who, end, name) = (text.who(known_by), text.ended(known_by), text.show(message));
    let function = function(text.operations, known_by);
    let noun = if function == "add" { "element" } else { "message" };
    let known = if text.operations.input(known_by) == message {
        format!("its {function} by {who} was acknowledged at {end}")
    } else {
        format!("{who} had read it at {end}")
    };
    let kind = if text.operations.is_final(read) { "final" } else { "last" };
    let others = match reads.count() {
        0 => String::new(),
        1 => ", and so does another final read".to_owned(),
        others => format!(", and so do {others} other final reads"),
    };
    let lacks = format!("the {kind} read, which {} began at {}, lacks it", text.who(read), text.began(read));
    let sentence = format!("{noun} {name} is {missing}: {known}, but {lacks}{others}");
    let many = if function == "add" { "elements are missing" } else { "messages are missing" };
    Proof::by(&[known_by, read], sentence).of_many(many).showing(text, read, &[], &[message])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::simulation::sequence;

    #[test]
    fn new_kind_is_found_after_many_violated_keys() {
        let keys = (0..40).map(|key| format!("k{key}"));
        let losses = keys.flat_map(|key| [json!(["add", 1, null, key]), json!(["read", null, [], key])]);
        let rows = sequence(losses.chain([json!(["read", null, [7], "last"])]).collect());

        let finding = broadcast(&rows.history(), &Budget::default()).unwrap();
        assert_eq!(finding.kinds(), "lost, ".repeat(25) + "unexpected");
        assert!(finding.anomalies[0].extent.is_some_and(|extent| extent.affected > 25), "{finding:?}");
    }
}
