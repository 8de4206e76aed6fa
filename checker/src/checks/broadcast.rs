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

use history::{History, Operations, Outcome, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::checks::final_reads::{FinalReads, NONE_COMPLETED};
use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::checks::writer_index::{PerValue, WriterIndex};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_output, unknown_function};
use crate::meter::Limit;
use crate::text::count;
use crate::verdict::NOT_CHECKED;
use crate::{Budget, CheckError, Finding};

/// Checks a broadcast.
///
/// # Errors
/// When an operation is neither a `broadcast` nor a `read`, or a read did not return a list.
pub fn broadcast(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(&history.operations)?;
    Ok(inspect("broadcast", history, budget, |inspection| trace.judge(history, inspection)))
}

/// All nodes share one set of messages.
const PLACE: u32 = 0;

#[derive(Debug, Default)]
struct Trace {
    writers: WriterIndex,
    /// Known messages, and the positions of the operations that show them, in the order of the history.
    known: Vec<(ValueId, usize)>,
    /// The positions of completed reads.
    reads: Vec<usize>,
}

impl Trace {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut trace = Self::default();
        for at in 0..operations.len() {
            let is_completed = completion(operations, at)?.is_some();
            match function(operations, at) {
                "broadcast" | "add" => {
                    trace.writers.add(operations, PLACE, operations.input(at), at);
                    trace.known.extend(is_completed.then_some((operations.input(at), at)));
                }
                "read" if operations.outcome(at) == Outcome::Ok => {
                    let seen = operations.values().list(operations.output(at));
                    let seen = seen.ok_or_else(|| malformed_output(operations, at, "a list of messages"))?;
                    trace.known.extend(seen.iter().map(|message| (*message, at)));
                    trace.reads.push(at);
                }
                "read" => {}
                _ => return Err(unknown_function(operations, at, "broadcast", FUNCTIONS)),
            }
        }
        Ok(trace)
    }

    fn judge(&self, history: &History, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        inspection.room_for::<(PerValue, ValueId)>(self.known.len())?;
        let mut remarks = Vec::new();
        for at in self.reads.iter().copied() {
            inspection.room_for::<()>(0)?;
            let repeated = self.judge_read(at, inspection);
            if let Some(message) = repeated.filter(|_| remarks.is_empty()) {
                let (text, name) = (inspection.text, inspection.text.show(message));
                remarks.push(format!("{} read message {name} twice at {}", text.who(at), text.ended(at)));
            }
        }
        let Some(last) = FinalReads::among(history, self.reads.iter().copied()) else {
            return Ok(Some(NONE_COMPLETED.to_owned()));
        };
        remarks.extend(last.unread_nodes(&history.operations));
        remarks.extend(self.judge_final(&last, inspection));
        if !remarks.is_empty() {
            inspection.remark(remarks.join("; "));
        }
        Ok(None)
    }

    /// Checks that the final reads have all messages. Returns a remark about those that became known too late.
    fn judge_final(&self, last: &FinalReads, inspection: &mut Inspection<'_>) -> Option<String> {
        let readers = readers(inspection.operations(), last);
        let (mut lost, mut late) = (FxHashSet::default(), FxHashSet::default());
        let is_missing = |message: &ValueId| readers.get(message) != Some(&last.positions.len());
        for (message, at) in self.known.iter().copied().filter(|(message, _)| is_missing(message)) {
            if inspection.text.end(at) >= last.begin {
                late.insert(message);
            } else if lost.insert(message) {
                report_lost(message, at, last, inspection);
            }
        }
        late.retain(|message| !lost.contains(message));
        (!late.is_empty()).then(|| {
            let messages = count(late.len(), "message");
            let late = format!("{messages} that became known after the final reads began");
            format!("whether {late} reached every node {NOT_CHECKED}")
        })
    }

    /// Checks that all messages of a read were broadcast. Returns one that it repeats.
    fn judge_read(&self, at: usize, inspection: &mut Inspection<'_>) -> Option<ValueId> {
        let operations = inspection.operations();
        let (mut seen, mut repeated) = (FxHashSet::default(), None);
        for message in seen_by(operations, at).iter().copied() {
            if !seen.insert(message) {
                repeated = Some(message);
            }
            let end = inspection.text.end(at);
            if let Some(unwritten) = self.writers.unwritten(operations, PLACE, message, end) {
                inspection.report("unexpected", at, |text| {
                    let seen = format!("message {} was read", text.show(message));
                    unwritten.proof(text, at, &seen, "broadcast")
                });
            }
        }
        repeated
    }
}

/// The number of final reads that have each message.
fn readers(operations: &Operations, last: &FinalReads) -> FxHashMap<ValueId, usize> {
    let mut readers = FxHashMap::default();
    for at in last.positions.iter().copied() {
        let seen: FxHashSet<ValueId> = seen_by(operations, at).iter().copied().collect();
        seen.into_iter().for_each(|message| *readers.entry(message).or_default() += 1);
    }
    readers
}

fn seen_by(operations: &Operations, read: usize) -> &[ValueId] {
    operations.values().list(operations.output(read)).unwrap_or_default()
}

fn report_lost(message: ValueId, known_by: usize, last: &FinalReads, inspection: &mut Inspection<'_>) {
    inspection.report("lost", known_by, |text| {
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
            1 => ", and so does another".to_owned(),
            others => format!(", and so do {others} others"),
        };
        let lacks =
            format!("the {kind} read, which {} began at {}, lacks it", text.who(read), text.began(read));
        let sentence = format!("{noun} {name} is {missing}: {known}, but {lacks}{others}");
        Proof::by(&[known_by, read], sentence).showing(text, read, &[], &[message])
    });
}

const FUNCTIONS: &str = "`broadcast` (or `add`) and `read`";
