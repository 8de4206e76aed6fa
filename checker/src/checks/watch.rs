//! Watches: every watcher of a key gets every change once, in the order of revisions, and all watchers get the
//! same changes.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `write` | a value that is unique within the key | its revision, or `null` if the system does not return it |
//! | `delete` | none | the same, or `false` if the key was absent, which is no change |
//! | `read` | none | `[revision, value]`: the value of the key at that revision, `null` for none |
//! | `watch` | the revision after which it begins | `[[revision, value], …]`, in the order of delivery; `null` for a deletion |
//!
//! An interrupted watch is `ok` with the delivered changes. To continue it, start another watch at the last
//! revision that was delivered, or at that of a `read` (scan, then watch). A final watch is `ok` only when it
//! has delivered all changes. Revisions may be shared by all keys.
//!
//! * `phantom`: a change was delivered that was never made, or whose write failed;
//! * `nonmonotonic-watch`: a revision is not larger than the previous one, or than the start of the watch;
//! * `gap`: a watch delivered a change, but not an earlier one after its start;
//! * `conflicting-revision`: one revision has two values;
//! * `duplicate`: one value has two revisions;
//! * `nonmonotonic-write`: a write that began after another was acknowledged has the smaller revision;
//! * `wrong-snapshot`: a `read` contradicts the changes up to its revision. Only before the first of them may it
//!   return a value that no operation wrote;
//! * `unseen`: a final watch did not deliver a change that was known before it began.
//!
//! The definitions follow the `watch` workloads of Jepsen's etcd and d-engine tests. Those compare whole logs
//! by edit distance; here revisions show directly which change is missing.

use std::ops::Range;

use history::{History, NameId, Outcome, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::checks::inspection::{Doubt, Inspection, Proof, Row, inspect};
use crate::checks::version_order::{Entry, VersionOrder};
use crate::checks::writer_index::{PerValue, Unwritten, WriterIndex};
use crate::grouping::Keyed;
use crate::monotonicity::Numbered;
use crate::text::{Text, capitalized};
use crate::{Budget, CheckError, Finding, Observation};

/// Checks watches, with the writes and reads of the same keys.
///
/// # Errors
/// When an operation is none of these, or a value is written twice to a key.
pub fn watch(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let mut trace = Trace::default();
    (0..history.operations.len()).try_for_each(|at| trace.take(&Row::read(&history.operations, at)?))?;
    Ok(inspect("watch", history, budget, |inspection| judge(&trace, inspection)))
}

/// A completed watch.
#[derive(Debug)]
struct Watch {
    /// The position of the operation.
    at: usize,
    key: NameId,
    /// The revision after which it begins.
    after: i64,
    /// The delivered changes, as indices of all events.
    events: Range<usize>,
}

/// All operations, in the order of the history.
#[derive(Debug, Default)]
struct Trace {
    /// Acknowledged writes and deletions with known revisions.
    writes: Vec<Entry>,
    /// Acknowledged writes without a revision. Their numbers have no meaning.
    unnumbered: Vec<Entry>,
    reads: Vec<Entry>,
    watches: Vec<Watch>,
    events: Vec<Entry>,
    /// The writer of the absent value is the first deletion whose revision is unknown.
    writers: WriterIndex,
    /// The other deletions, by key and revision.
    deletions: FxHashMap<(u32, i64), usize>,
    /// How many deletions of each key may have happened at an unknown revision.
    open_deletions: FxHashMap<u32, usize>,
}

impl Trace {
    fn take(&mut self, row: &Row) -> Result<(), CheckError> {
        let (Row { at, input, output, values, .. }, key) = (*row, row.key());
        let entry = |number, value| Entry { sequence: key.0, number, value, at };
        let pair = |pair| row.tuple(pair).and_then(|[of, value]| Some(entry(values.integer(of)?, value)));
        match row.function() {
            "write" => {
                row.takes(self.writers.add(row, key.0, input), "a value that is unique within the key")?;
                let number = row.observes(row.integer_or_null(output), "a revision, or null")?;
                self.writes.extend(number.map(|number| entry(number, input)));
                self.unnumbered.extend((row.is_ok && number.is_none()).then(|| entry(0, input)));
            }
            "delete" if output.is_absent() => {
                self.writers.add(row, key.0, ValueId::ABSENT);
                *self.open_deletions.entry(key.0).or_default() += usize::from(row.outcome != Outcome::Fail);
            }
            "delete" if output != ValueId::FALSE => {
                let number = row.observes(values.integer(output), "a revision, false, or null")?;
                self.writes.push(entry(number, ValueId::ABSENT));
                self.deletions.insert((key.0, number), at);
            }
            "read" if row.is_ok => self.reads.push(row.observes(pair(output), "[revision, value]")?),
            "watch" if row.is_ok => {
                let after = row.takes(values.integer(input), "the revision after which it begins")?;
                let (begin, expected) = (self.events.len(), "a list of [revision, value]");
                for event in row.observes(values.list(output), expected)? {
                    self.events.push(row.observes(pair(*event), expected)?);
                }
                self.watches.push(Watch { at, key, after, events: begin..self.events.len() });
            }
            "delete" | "read" | "watch" => {}
            _ => return Err(row.unknown("watched key", "`write`, `delete`, `read` and `watch`")),
        }
        Ok(())
    }

    /// Why a delivered change cannot have been made, if so.
    fn unwritten(&self, text: Text, change: &Entry) -> Option<Unwritten> {
        let end = text.end(change.at);
        let unwritten = self.writers.source(text, change.sequence, change.value, change.at).err()?;
        match self.deletions.get(&(change.sequence, change.number)).filter(|_| change.value.is_absent()) {
            Some(&deletion) => (text.begin(deletion) > end).then_some(Unwritten::Later(deletion)),
            None => Some(unwritten),
        }
    }
}

fn judge(trace: &Trace, inspection: &mut Inspection) -> Doubt {
    inspection.room_for::<(Entry, PerValue, Numbered)>(trace.writes.len())?;
    inspection.room_for::<[Entry; 2]>(trace.writes.len() + trace.events.len())?;
    let version_order = VersionOrder::new(explained_entries(trace, inspection));
    inspection.meter.check_time()?;
    inspection.room_for::<PerValue>(version_order.entries.len() + trace.reads.len())?;
    let numbers = version_order.entries.iter().map(|entry| ((entry.sequence, entry.value), entry.number));
    let numbers: Numbers = numbers.collect();
    revisions(&version_order, inspection);
    surplus_deletions(trace, &version_order, inspection);
    order_of_writes(trace, &numbers, inspection);
    for watch in &trace.watches {
        deliveries(trace, watch, &version_order, inspection);
    }
    snapshots(trace, &version_order, &numbers, inspection);
    let text = inspection.text;
    let read: FxHashSet<_> = trace.reads.iter().map(|read| (read.sequence, read.value)).collect();
    let is_seen = |change| numbers.contains_key(&change) || read.contains(&change);
    let undelivered = trace.unnumbered.iter().find(|write| !is_seen((write.sequence, write.value)));
    let undelivered = undelivered.map(|write| {
        let value = text.show(write.value);
        format!("no watch delivered {value}, whose revision is unknown, so lost changes cannot be excluded")
    });
    Ok(doubt(trace, &version_order, text).or(undelivered))
}

/// The revisions of values, by key and value.
type Numbers = FxHashMap<(u32, ValueId), i64>;

/// Returns a doubt when a changed key has no final watch.
fn doubt(trace: &Trace, version_order: &VersionOrder, text: Text) -> Option<String> {
    let last = trace.watches.iter().filter(|watch| text.operations.is_final(watch.at));
    let watched: FxHashSet<u32> = last.map(|watch| watch.key.0).collect();
    if trace.watches.is_empty() {
        return Some("no watch completed".to_owned());
    }
    let unwatched = version_order.entries.iter().find(|entry| !watched.contains(&entry.sequence))?;
    let key = text.operations.names().get(NameId(unwatched.sequence));
    let key = key.map_or_else(String::new, |key| format!(" of key {key}"));
    Some(format!("no final watch{key} completed, so lost changes cannot be excluded"))
}

/// Acknowledged revisions, and delivered changes that can have been written. Other changes are reported.
fn explained_entries(trace: &Trace, inspection: &mut Inspection) -> Vec<Entry> {
    let mut entries = trace.writes.clone();
    for event in &trace.events {
        let Some(unwritten) = trace.unwritten(inspection.text, event) else {
            entries.push(*event);
            continue;
        };
        inspection.report("phantom", event.at, |text| {
            let seen = format!("a {} was seen", describe(text, event));
            let participle = if event.value.is_absent() { "made" } else { "written" };
            unwritten.proof(text, event.at, &seen, participle).of_key(NameId(event.sequence))
        });
    }
    entries
}

/// Checks that a revision has one value, and a value one revision.
fn revisions(version_order: &VersionOrder, inspection: &mut Inspection) {
    let mut report = |kind: &str, damage: &str, both: [Entry; 2]| {
        inspection.report(kind, both[1].at, |text| {
            let seen = both.map(|Entry { number, value, at, .. }| {
                (at, format!("{} saw {} at revision {number}", text.who(at), text.show(value)))
            });
            Proof::by_both(damage, seen).of_key(NameId(both[0].sequence))
        });
    };
    version_order
        .conflicts()
        .for_each(|both| report("conflicting-revision", "a revision has two values", both));
    let copies = version_order.copies().filter(|[one, _]| !one.value.is_absent());
    copies.for_each(|both| report("duplicate", "a change has two revisions", both));
}

/// Checks that each deletion without a revision explains one delivered deletion at most.
fn surplus_deletions(trace: &Trace, version_order: &VersionOrder, inspection: &mut Inspection) {
    let mut delivered: FxHashMap<u32, usize> = FxHashMap::default();
    let is_open = |entry: &&Entry| {
        entry.value.is_absent() && !trace.deletions.contains_key(&(entry.sequence, entry.number))
    };
    for deletion in version_order.entries.iter().filter(is_open) {
        let (earlier, open) =
            (delivered.entry(deletion.sequence).or_default(), trace.open_deletions.get(&deletion.sequence));
        if open.is_none_or(|open| *earlier >= *open) {
            inspection.report("phantom", deletion.at, |text| {
                let seen =
                    format!("a {} was seen by {}", describe(text, deletion), text.who_when(deletion.at));
                let sentence =
                    format!("{seen}, but every deletion that may have been made has another revision");
                Proof::by(&[deletion.at], sentence).of_key(NameId(deletion.sequence))
            });
        }
        *earlier += 1;
    }
}

fn order_of_writes(trace: &Trace, numbers: &Numbers, inspection: &mut Inspection) {
    let (operations, mut by_key) = (inspection.text.operations, Keyed::<NameId, Vec<Numbered>>::new());
    let delivered =
        |write: &Entry| Some(Entry { number: *numbers.get(&(write.sequence, write.value))?, ..*write });
    for write in trace.writes.iter().copied().chain(trace.unnumbered.iter().filter_map(delivered)) {
        by_key.entry(NameId(write.sequence)).push(Numbered::new(operations, write.at, write.number));
    }
    for (key, mut writes) in by_key.sorted() {
        inspection.check_growth("nonmonotonic-write", key, "revisions of writes", &mut writes);
    }
}

/// Checks that a watch delivered every change after its start, in order.
fn deliveries(trace: &Trace, watch: &Watch, version_order: &VersionOrder, inspection: &mut Inspection) {
    let text = inspection.text;
    let mut before = watch.after;
    for event in &trace.events[watch.events.clone()] {
        if event.number <= before {
            inspection.report("nonmonotonic-watch", event.at, |text| {
                let back = match before == watch.after {
                    true => format!("a watch of the changes after revision {before} delivered an old one"),
                    false => format!("a watch went back from revision {before} to {}", event.number),
                };
                let (who, end) = (capitalized(&text.who(event.at)), text.ended(event.at));
                let sentence =
                    format!("{back}. {who} was notified of the {} at {end}", describe(text, event));
                Proof::by(&[event.at], sentence).of_key(NameId(event.sequence))
            });
        } else if let Some(left_out) = version_order.between(event.sequence, before, event.number) {
            inspection.report("gap", event.at, |text| {
                let (who, end) = (text.who(event.at), text.ended(event.at));
                let got =
                    format!("{who} was notified of revision {} right after {before} at {end}", event.number);
                missed(text, left_out, event.at, "a watch", &got)
            });
        }
        before = event.number;
    }
    if !inspection.text.operations.is_final(watch.at) {
        return;
    }
    let begin = text.begin(watch.at);
    let is_due = |change: &Entry| text.end(change.at) < begin;
    if let Some(unseen) = version_order.after(watch.key.0, before).find(is_due) {
        inspection.report("unseen", watch.at, |text| {
            let got = format!("{} had got changes up to revision {before} in the end", text.who(watch.at));
            missed(text, unseen, watch.at, "a final watch", &got)
        });
    }
}

/// Checks that a read returned the last change up to its revision.
fn snapshots(trace: &Trace, version_order: &VersionOrder, numbers: &Numbers, inspection: &mut Inspection) {
    let text = inspection.text;
    for read in &trace.reads {
        let unwritten = trace.writers.source(text, read.sequence, read.value, read.at).err();
        let last = version_order.last_until(read.sequence, read.number);
        let number = match read.value.is_absent() {
            true => unwritten.map(|_| i64::MIN),
            false => numbers.get(&(read.sequence, read.value)).copied(),
        };
        // Until its first change, a key may have a value from before the history.
        if let (None, Some(unwritten), Some(_)) = (number, unwritten, last) {
            inspection.report("wrong-snapshot", read.at, |text| {
                let seen = format!("value {} was read", text.show(read.value));
                unwritten.proof(text, read.at, &seen, "written").of_key(NameId(read.sequence))
            });
        }
        // A change with an unknown revision may be the last one, unless another one has the revision of the read.
        let is_taken = unwritten.is_none() && last.is_some_and(|last| last.number == read.number);
        let Some(number) = number.or(is_taken.then_some(i64::MIN)) else { continue };
        let newer = last.filter(|last| last.value != read.value && last.number > number);
        if newer.is_none() && number <= read.number {
            continue;
        }
        inspection.report("wrong-snapshot", read.at, |text| {
            let (who, value, end) = (text.who(read.at), text.show(read.value), text.ended(read.at));
            let got = format!("{who} read {value} as of revision {} at {end}", read.number);
            if let Some(newer) = newer {
                return missed(text, newer, read.at, "a read", &got);
            }
            let later = format!("{got}, but it was written only at revision {number}");
            Proof::by(&[read.at], format!("a read contains a later change: {later}"))
                .of_key(NameId(read.sequence))
        });
    }
}

/// The proof for a change that the operation at `by` missed and another one shows. `got` is what it returned instead.
fn missed(text: Text, change: Entry, by: usize, what: &str, got: &str) -> Proof {
    let (described, who) = (describe(text, &change), text.who(change.at));
    let sentence = format!("{what} missed the {described}, which {who} saw. {}", capitalized(got));
    let mut proof = Proof::by(&[change.at, by], sentence).of_key(NameId(change.sequence));
    let lacks = if change.value.is_absent() { "the deletion".to_owned() } else { text.show(change.value) };
    let operation = text.operations.index(by);
    proof.observations.push(Observation { operation, has: Vec::new(), lacks: vec![lacks] });
    proof
}

/// A change without an article: `deletion at revision 7`.
fn describe(text: Text, change: &Entry) -> String {
    match change.value.is_absent() {
        true => format!("deletion at revision {}", change.number),
        false => format!("change to {} at revision {}", text.show(change.value), change.number),
    }
}

#[cfg(test)]
mod tests;
