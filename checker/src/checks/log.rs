//! A partitioned log with Kafka's semantics: acknowledged messages are delivered, once and in one order, and
//! transactions are committed as a whole.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `send` | `[partition, value]` | the offset, or `null` if the system does not return it |
//! | `poll` | none | `[[partition, offset, value], …]`, in the order of delivery |
//! | `txn` | `[["send", partition, value], ["poll"], …]` | a list of the same length with the output of each part |
//! | `assign` | the partitions that the process alone reads from then on | nothing |
//! | `subscribe` | the partitions, or topics, that it shares with others | nothing |
//! | `crash` | none: the client is replaced | nothing |
//!
//! Values are unique within a partition. Consumers read committed messages. After a `fail` the consumer's
//! position is the same as before. **In the final phase, consumers assign all partitions and read them from the
//! beginning**, until a poll returns nothing, which means that they have reached the end.
//!
//! * `aborted-read`: a message was delivered whose send or transaction failed;
//! * `unexpected`: a message was delivered that was never sent;
//! * `precommitted-read`: a transaction polled its own message;
//! * `inconsistent-offsets`: two messages have the same offset;
//! * `duplicate`: one message has two offsets;
//! * `lost-write`: a message was acknowledged or delivered, and final polls passed its offset without returning
//!   it; or, without complete final polls, consumers certainly passed it (`log/passed.rs`);
//! * `unseen`: the same, and final polls reached the end before it; or another message of its transaction was
//!   delivered;
//! * `nonmonotonic-send`: a message sent after another was acknowledged has the smaller offset, or the messages
//!   of a transaction are out of order;
//! * `poll-skip`, `nonmonotonic-poll`: a consumer skipped a message, or went back;
//! * `G1c`, `G0`, also with `-process` or `-realtime`: a cycle of transactions. `log/cycles.rs` defines the
//!   dependencies.
//!
//! Definitions follow Jepsen's `kafka` workload, with these differences. Sends of all producers are compared,
//! by time. A gap between the offsets of one producer is no anomaly: messages of others, and transaction
//! markers, may be there. Partitions of subscribers move between consumers, and messages are delivered again,
//! so messages of a subscriber are compared only within one poll. An `assign` resets the position. A poll of
//! unknown outcome may have consumed messages. Producers can get offsets although the outcome is unknown; these
//! count if the transaction was committed.

use history::{History, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::checks::version_order::{Entry, VersionOrder};
use crate::checks::writer_index::{PerValue, Unwritten};
use crate::meter::Limit;
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::text::Text;
use crate::{Budget, CheckError, Finding};

use trace::{Send, Step, Trace};

mod consumers;
mod cycles;
mod missing;
mod passed;
mod trace;

/// Checks a log.
///
/// # Errors
/// When an operation is not one of a log, or a value is sent twice to a partition.
pub fn log(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(&history.operations)?;
    Ok(inspect("log", history, budget, |inspection| judge(&trace, inspection)))
}

fn judge(trace: &Trace, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
    inspection.room_for::<(Send, PerValue, Numbered)>(trace.sends.len())?;
    // The steps of consumers, the version order, and a copy of it in another order.
    inspection.room_for::<(Step, Entry, Entry)>(trace.sends.len() + trace.consumers.len())?;
    let version_order = VersionOrder::new(explained_entries(trace, inspection));
    inspection.room_for::<()>(0)?;
    // Lost messages come first: their offsets are often used again, and other anomalies are a consequence of that.
    let doubt = missing::from_final_polls(trace, &version_order, inspection);
    offsets(&version_order, inspection);
    by_time(trace, inspection);
    inside_transactions(trace, inspection);
    inspection.room_for::<()>(0)?;
    let runs = consumers::positions(trace, &version_order, inspection);
    cycles::of_transactions(trace, &version_order, inspection)?;
    let Some(doubt) = doubt? else { return Ok(None) };
    // Without final polls, other polls can still show that a message is lost.
    Ok(passed::by_consumers(trace, &version_order, &runs, inspection)?.or(Some(doubt)))
}

/// The entries of the log: acknowledged offsets, and delivered messages that can have been sent. Other messages
/// are reported.
fn explained_entries(trace: &Trace, inspection: &mut Inspection<'_>) -> Vec<Entry> {
    let (operations, text) = (inspection.operations(), inspection.text);
    let mut entries: Vec<Entry> = trace.sends.iter().filter_map(Send::entry).collect();
    for polled in trace.polled() {
        let (partition, value) = (polled.sequence, polled.value);
        match trace.writers.source(operations, partition, value, text.end(polled.at)) {
            Ok(sender) if sender == polled.at => inspection.report("precommitted-read", polled.at, |text| {
                let (who, end) = (text.who(polled.at), text.ended(polled.at));
                let sentence =
                    format!("{} was polled by the transaction that sent it", message(text, polled));
                Proof::by(&[polled.at], format!("{sentence}, of {who} at {end}"))
            }),
            Ok(_) => entries.push(polled),
            Err(unwritten) => report_unsent(polled, unwritten, inspection),
        }
    }
    entries
}

fn report_unsent(polled: Entry, unwritten: Unwritten, inspection: &mut Inspection<'_>) {
    let is_aborted = matches!(unwritten, Unwritten::Failed(_));
    inspection.report(if is_aborted { "aborted-read" } else { "unexpected" }, polled.at, |text| {
        let seen = format!("{} was polled at offset {}", message(text, polled), polled.number);
        unwritten.proof(text, polled.at, &seen, "sent")
    });
}

/// Checks that an offset has one message, and a message one offset.
fn offsets(version_order: &VersionOrder, inspection: &mut Inspection<'_>) {
    let says = |text: Text<'_>, entry: Entry, what: String| {
        format!("{what} according to {} at {}", text.who(entry.at), text.ended(entry.at))
    };
    for (one, other) in version_order.conflicts() {
        inspection.report("inconsistent-offsets", other.at, |text| {
            let [first, second] = [one, other].map(|entry| says(text, entry, text.show(entry.value)));
            let place = format!("{} has two messages at offset {}", partition(text, one), one.number);
            Proof::by(&[one.at, other.at], format!("{place}: {first}, and {second}"))
        });
    }
    version_order.copies(|one, other| {
        inspection.report("duplicate", other.at, |text| {
            let [first, second] =
                [one, other].map(|entry| says(text, entry, format!("at offset {}", entry.number)));
            let place = format!("{} has {} twice", partition(text, one), text.show(one.value));
            Proof::by(&[one.at, other.at], format!("{place}: {first}, and {second}"))
        });
    });
}

/// Compares sends of all producers of which one was acknowledged before the other was invoked.
fn by_time(trace: &Trace, inspection: &mut Inspection<'_>) {
    let operations = inspection.operations();
    let mut partitions: Vec<(ValueId, Vec<Numbered>)> = Vec::new();
    let mut places: FxHashMap<ValueId, usize> = FxHashMap::default();
    for Send { at, partition, offset, .. } in trace.sends.iter().copied() {
        let Some(number) = offset else { continue };
        let place = *places.entry(partition).or_insert_with(|| {
            partitions.push((partition, Vec::new()));
            partitions.len() - 1
        });
        partitions[place].1.push(Numbered::new(operations, at, number));
    }
    for (partition, mut numbered) in partitions {
        nonmonotonic_pairs(&mut numbered, |earlier, later| {
            inspection.report("nonmonotonic-send", later.at, |text| {
                let what = format!("offsets of partition {}", text.show(partition));
                Proof::went_back(text, &what, earlier, later)
            });
        });
    }
}

/// Compares consecutive messages of a transaction in the same partition.
fn inside_transactions(trace: &Trace, inspection: &mut Inspection<'_>) {
    let mut last: FxHashMap<ValueId, Send> = FxHashMap::default();
    for send in trace.sends.iter().filter(|send| send.offset.is_some()) {
        let Some(before) = last.insert(send.partition, *send) else { continue };
        if before.at != send.at || before.offset < send.offset {
            continue;
        }
        inspection.report("nonmonotonic-send", send.at, |text| {
            let (who, partition) = (text.who(send.at), text.show(send.partition));
            let (first, second) = (text.show(before.value), text.show(send.value));
            let sentence = format!(
                "messages of a transaction are out of order in partition {partition}: {who} sent {first} before {second}, but \
                 {second} has the smaller offset"
            );
            Proof::by(&[send.at], sentence)
        });
    }
}

fn partition(text: Text<'_>, entry: Entry) -> String {
    format!("partition {}", text.show(ValueId(entry.sequence)))
}

/// `message 5 of partition 0`.
fn message(text: Text<'_>, entry: Entry) -> String {
    format!("message {} of {}", text.show(entry.value), partition(text, entry))
}

#[cfg(test)]
mod tests;
