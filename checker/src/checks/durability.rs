//! Acknowledged writes must survive, and reach every node in the end.
//!
//! Each key has one `write`. A `read` returns its value or nothing. Final reads are repeated while a key is
//! missing, and the last one of each key and node decides.
//!
//! * `lost`: a write was acknowledged, and no node returns it;
//! * `nodes-disagree`: one node returns a write, and another does not;
//! * `aborted-read`, `unexpected`: any read returned a write that had failed, or another value.
//!
//! A missing key makes the outcome `unknown` instead while nodes still progress, or if a node that may have it
//! was not read. A node progresses if a key appeared on it in the second half of the time that it was given.
//!
//! If a file of another program marks no final reads, they are all reads that began after the last write.

mod state;
#[cfg(test)]
pub(crate) mod tests;

use history::{History, NameId, Outcome};

use self::state::{FinalState, Key, Replica};
pub use self::state::{NodeSummary, Summary};
use crate::checks::inspection::{Doubt, Inspection, Proof, inspect};
use crate::checks::writer_index::Unwritten;
use crate::text::{Text, count, joined};
use crate::verdict::Unchecked;
use crate::{Budget, CheckError, Finding};

/// The name of the check and of its workload.
pub const NAME: &str = "durability";

/// Checks the durability of writes. `is_silence` says whether an error stands for a missing response.
///
/// # Errors
/// When an operation is neither a `write` nor a `read`.
pub fn durability(
    history: &History,
    budget: &Budget,
    is_silence: fn(&str) -> bool,
) -> Result<Finding, CheckError> {
    let state = FinalState::of(history)?;

    Ok(inspect(NAME, history, budget, |inspection| {
        inspection.room_for::<Replica>(state.keys.len() * (state.nodes.len() + 1))?;
        if let Some(at) = state.second_write {
            let writer = inspection.text.who_when(at);
            return Ok(Some(format!("each key must be written once, but {writer} wrote one again")));
        }

        judge_values(&state, inspection);
        judge_keys(&state, &state.followers(is_silence), inspection)
    }))
}

/// Counts what the final reads returned.
///
/// # Errors
/// Those of [`durability`].
pub fn summary(history: &History) -> Result<Summary, CheckError> {
    FinalState::of(history).map(|state| state.summary())
}

/// Waiting does not excuse a wrong value, so every read counts.
fn judge_values(state: &FinalState, inspection: &mut Inspection) {
    let operations = inspection.text.operations;

    for &read in &state.reads_of_values {
        let key = operations.key(read);
        let value = operations.output(read);
        let Err(unwritten) = state.writers.source(inspection.text, key.0, value, read) else { continue };

        let kind = if matches!(unwritten, Unwritten::Failed(_)) { "aborted-read" } else { "unexpected" };
        inspection.report(kind, read, |text| {
            let seen = format!("{} was read", text.show(value));
            unwritten.proof(text, read, &seen, "written to this key").of_key(key)
        });
    }
}

/// Why a key is neither known to be everywhere, nor a violation.
#[derive(Clone, Copy)]
enum Undecided {
    Unread,
    NoAnswerFrom(NameId),
    Progressing(NameId),
}

fn judge_keys(state: &FinalState, followers: &[NameId], inspection: &mut Inspection) -> Doubt {
    let mut undecided = Vec::new();
    for key in state.keys.values() {
        inspection.meter.check_time()?;
        undecided.extend(judge_key(key, state, followers, inspection));
    }

    let summary = state.summary();
    let is_partly_read = |node: &&NodeSummary| node.unread > 0;
    let partly_read = joined(summary.nodes.iter().filter(is_partly_read).map(|node| &node.name), ", ");
    if !partly_read.is_empty() {
        inspection.remark = Some(Unchecked(&format!("whether every write reached {partly_read}")).note());
    }

    let writes = count(undecided.len(), "write");
    Ok(match undecided.first() {
        None => (summary.acknowledged == 0).then(|| "no write was acknowledged".to_owned()),
        Some(Undecided::Unread) => Some(format!("no final read shows the state of {writes}")),
        Some(Undecided::NoAnswerFrom(node)) => Some(format!(
            "{writes} may be lost, or exist only on {}, which did not answer the final reads",
            state.name(*node)
        )),
        Some(Undecided::Progressing(node)) => Some(format!(
            "{writes} had not reached every node, but {} was still catching up; use a longer --settle",
            state.name(*node)
        )),
    })
}

fn judge_key(
    key: &Key,
    state: &FinalState,
    followers: &[NameId],
    inspection: &mut Inspection,
) -> Option<Undecided> {
    let text = inspection.text;
    let write = key.write?;

    if let Some(present) = key.present().min_by_key(|replica| text.end(replica.last_read)) {
        // A write that took effect late, or at an unknown time, needs time to spread from then on.
        let was_in_time = key.is_acknowledged && present.first_miss.is_none();
        let known_by = if was_in_time { write } else { present.last_read };

        let has_had_time = |absent: &&Replica| {
            let node = &state.nodes[&absent.node];
            !node.is_progressing() && text.end(known_by) <= node.half_time().min(text.begin(absent.last_read))
        };
        let Some(absent) = key.absent().find(has_had_time) else {
            return key.absent().next().map(|absent| Undecided::Progressing(absent.node));
        };

        inspection.report("nodes-disagree", write, |text| disagreement(text, state, write, present, absent));
        return None;
    }

    if !key.is_acknowledged || key.has_wrong_value() {
        return None;
    }
    let Some(absent) = key.absent().max_by_key(|replica| replica.last_read) else {
        return Some(Undecided::Unread);
    };

    for (name, node) in state.nodes.iter().filter(|(name, _)| !followers.contains(name)) {
        if node.is_progressing() {
            return Some(Undecided::Progressing(*name));
        }
        if key.absent().all(|replica| replica.node != *name) {
            return Some(Undecided::NoAnswerFrom(*name));
        }
    }

    inspection.report("lost", write, |text| loss(text, state, key, write, absent));
    None
}

fn loss(text: Text, state: &FinalState, key: &Key, write: usize, last: &Replica) -> Proof {
    let mut nodes = Vec::from_iter(key.absent().map(|replica| state.name(replica.node)));
    nodes.sort_unstable();

    let sentence = format!(
        "the write of {} is lost. It was acknowledged to {}, but no node returns it: reads through {} found \
         nothing {}",
        text.show(text.operations.input(write)),
        text.who_when(write),
        nodes.join(", "),
        period(text, last)
    );

    let mut operations = Vec::from_iter(key.absent().map(|replica| replica.last_read).chain([write]));
    operations.sort_unstable();
    Proof::by(&operations, sentence).of_key(text.operations.key(write)).of_many("writes are lost")
}

fn disagreement(text: Text, state: &FinalState, write: usize, present: &Replica, absent: &Replica) -> Proof {
    let outcome = match text.operations.outcome(write) {
        Outcome::Ok => "was acknowledged to",
        Outcome::Info | Outcome::Fail => "ended with an unknown outcome for",
    };
    let sentence = format!(
        "{} returns {}, but {} returned nothing {} and is not catching up. The write {outcome} {}",
        state.name(present.node),
        text.show(text.operations.input(write)),
        state.name(absent.node),
        period(text, absent),
        text.who_when(write)
    );

    Proof::by(&[write, present.last_read, absent.last_read], sentence)
        .of_key(text.operations.key(write))
        .of_many("keys differ")
}

/// When a node was seen without a key.
fn period(text: Text, replica: &Replica) -> String {
    match replica.first_miss.filter(|first| *first != replica.last_read) {
        Some(first) => format!("from {} to {}", text.began(first), text.began(replica.last_read)),
        None => format!("at {}", text.began(replica.last_read)),
    }
}
