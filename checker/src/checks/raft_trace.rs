//! Checks the event traces of Raft nodes against the properties of Raft.
//!
//! A Raft server that writes an event trace (`shakedown node --trace`; the lines are those of [`TraceEvent`])
//! shows errors that its clients cannot see: an invalid election, different entries at the same index, a vote
//! that was lost in a restart. Most of them have no effect in the run at hand, but they can all lose data.
//!
//! The properties are those of figure 3 of the Raft paper, and the assumptions of its proof:
//!
//! | anomaly | violated property |
//! |---|---|
//! | `two-leaders` | election safety: at most one leader in a term |
//! | `leader-truncates` | leader append-only |
//! | `log-mismatch` | log matching: index and term determine an entry and, by induction, all before it |
//! | `leader-incomplete` | leader completeness: an entry that was committed in an earlier term is in the log of every leader |
//! | `commit-differs` | state machine safety: no two nodes commit different entries at the same index |
//! | `applied-differs` | state machine safety: nodes that applied the same entries have the same state |
//! | `committed-truncated` | a node never removes entries that it knows to be committed |
//! | `term-regressed` | terms never decrease |
//! | `second-vote` | one vote in a term; a candidate may forget its own vote when another node leads |
//! | `promise-broken` | entries that were acknowledged, or reported as durable, are there after a restart |
//! | `acknowledged-early` | a follower acknowledges only entries that it has stored durably |
//! | `acknowledged-another` | and only those that its leader has too |
//! | `elected-early` | a leader has the votes of a majority |
//! | `read-early` | a leader answers a read after a majority has confirmed that it still leads, and with an entry of its own term committed |
//! | `committed-early` | a leader commits an entry of its own term that a majority has stored, and all before it (section 5.4.2) |
//! | `members-unsafe` | voters change through a joint configuration, one change after the other (section 6) |
//! | `out-of-order` | a node applies only committed entries, commits and acknowledges only entries in its log, and its log has no gaps |
//!
//! The check needs no clocks of the nodes, because terms provide the necessary order.

mod replay;
mod steps;

use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::mem::take;

use history::NodeId;
use serde::Deserialize;

use self::replay::{Evidence, Judge, Log};
use crate::{Anomaly, Finding};

pub use self::steps::{Located, Step};

/// The name of the check.
pub const NAME: &str = "raft-trace";

/// One line of a node's trace.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "event", rename_all = "lowercase", deny_unknown_fields)]
pub enum TraceEvent {
    /// A process starts with its stored state.
    Begin {
        /// Whether nothing is stored, and the process waits to be added as a new member.
        #[serde(default)]
        joins: bool,
        /// The stored term.
        term: u64,
        /// The stored vote.
        vote: Option<String>,
        /// Index and term of the snapshot.
        base: Position,
        /// The stored entries after it.
        entries: Vec<TraceEntry>,
    },
    /// The new term and vote.
    Vote {
        /// The term.
        term: u64,
        /// The node that it voted for in this term.
        vote: Option<String>,
    },
    /// The log changes in memory.
    Write {
        /// The id of the write, for [`Self::Durable`].
        io: u64,
        /// The log is replaced by a snapshot up to here.
        base: Option<Position>,
        /// The log is truncated before this index.
        from: Option<u64>,
        /// These entries are appended.
        #[serde(default)]
        entries: Vec<TraceEntry>,
    },
    /// All writes up to this one are durable.
    Durable {
        /// The write.
        io: u64,
    },
    /// A vote is sent.
    Granted {
        /// The term.
        term: u64,
        /// The candidate.
        to: String,
    },
    /// An acknowledgement is sent.
    Acknowledged {
        /// The leader's term.
        term: u64,
        /// The leader.
        to: String,
        /// The log durably matches the leader's up to here.
        index: u64,
    },
    /// The node was elected.
    Lead {
        /// The term.
        term: u64,
    },
    /// The node learned a commit index.
    Commit {
        /// The term in which it learned the index.
        term: u64,
        /// The index.
        index: u64,
    },
    /// The state after an applied entry.
    Applied {
        /// The entry.
        index: u64,
        /// A digest of all applied entries.
        digest: String,
    },
}

/// Index and term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub struct Position(pub u64, pub u64);

/// Index, term and digest of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct TraceEntry(pub u64, pub u64, pub u64);

/// The trace of one node. It may be larger than the memory, so it is read from the start for every pass.
pub struct Trace {
    /// The node.
    pub node: NodeId,
    /// Opens the trace.
    pub open: Box<dyn Fn() -> io::Result<Box<dyn BufRead>>>,
}

/// A readable line.
enum Line {
    Event(TraceEvent),
    Evidence(Evidence),
    Time(Time),
    /// An event that this pass does not need.
    Skipped,
}

/// The wall-clock time of the following lines.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Time {
    ts_ms: u64,
}

/// Statistics of one pass over a trace.
#[derive(Default)]
struct Lines {
    events: u64,
    /// The first unreadable line that does not end a killed process.
    unreadable: Option<u64>,
}

impl Trace {
    /// Passes on the events with their line numbers. An incomplete line is the last one of a killed process;
    /// the next process starts a new line.
    fn read(&self, skipped: &[&str], visit: &mut dyn FnMut(u64, Line)) -> io::Result<Lines> {
        let mut lines = Lines::default();
        let mut torn = None;
        for (number, line) in (1..).zip((self.open)()?.split(b'\n')) {
            let line = line?;
            if line.is_empty() {
                continue;
            }

            // A failed parse is slow, so the start of the line is checked first.
            if line.starts_with(br#"{"ts_ms""#)
                && let Ok(time) = serde_json::from_slice(&line)
            {
                visit(number, Line::Time(time));
                continue;
            }

            let kind = line.strip_prefix(br#"{"event":""#).unwrap_or_default();
            let is_among = |kinds: &[&str]| kinds.iter().any(|one| kind.starts_with(one.as_bytes()));
            if is_among(skipped) {
                visit(number, Line::Skipped);
                continue;
            }

            let event =
                (!is_among(&["read", "counted"])).then(|| serde_json::from_slice(&line).ok()).flatten();
            let line =
                event.map(Line::Event).or_else(|| serde_json::from_slice(&line).ok().map(Line::Evidence));
            if !matches!(line, Some(Line::Event(TraceEvent::Begin { .. }))) {
                lines.unreadable = lines.unreadable.or(torn);
            }
            torn = line.is_none().then_some(number);
            if let Some(line) = line {
                lines.events += 1;
                visit(number, line);
            }
        }
        Ok(lines)
    }
}

/// Checks the traces of all nodes of a run. With `damaged`, data was changed behind a node's back, so stored
/// promises are not checked.
///
/// # Errors
/// When a trace cannot be read.
pub fn raft_trace(traces: &[Trace], damaged: bool) -> io::Result<Finding> {
    with_forgotten(traces, damaged).map(|(finding, _)| finding)
}

/// The same, and the broken promises that `damaged` has kept out of the finding.
#[doc(hidden)]
pub fn with_forgotten(traces: &[Trace], damaged: bool) -> io::Result<(Finding, Vec<Anomaly>)> {
    let (located, forgotten, read) = Judge::of(traces, damaged)?;
    let anomalies = located.into_iter().map(|located| located.anomaly).collect();
    let examined = read.iter().map(|lines| lines.events).sum();
    let unreadable = traces.iter().zip(&read).find_map(|(trace, lines)| Some((trace, lines.unreadable?)));
    let doubt = unreadable.map(|(trace, line)| format!("{}:{line} cannot be read", file(&trace.node.0)));
    let remark = damaged.then(|| "data was damaged on purpose, so lost promises were not checked".to_owned());
    Ok((Finding::new(NAME, examined, anomalies, doubt).with_remark(remark), forgotten))
}

/// The anomalies that [`raft_trace`] finds without `damaged`, with the events that prove them.
///
/// # Errors
/// When a trace cannot be read.
pub fn locate(traces: &[Trace]) -> io::Result<Vec<Located>> {
    Judge::of(traces, false).map(|(located, ..)| located)
}

fn file(node: &str) -> String {
    format!("nodes/{node}/trace.jsonl")
}

/// What [`situations`] counts.
pub const SITUATIONS: [&str; 6] = [
    "elections",
    "elections with uncommitted entries",
    "restarts with data",
    "votes after a restart",
    "replaced entries",
    "received snapshots",
];

/// How often each situation occurred in which mistakes of a Raft server matter, over all nodes. A run that never reached one
/// cannot show them.
///
/// # Errors
/// When a trace cannot be read.
pub fn situations(traces: &[Trace]) -> io::Result<BTreeMap<&'static str, u64>> {
    let mut counts = [0; SITUATIONS.len()];
    let [elections, with_uncommitted, restarts, votes_after_restart, replaced, snapshots] = &mut counts;
    for trace in traces {
        // A process may vote again if it started with data and has not voted yet.
        let (mut log, mut commit, mut may_vote_again) = (Log::default(), 0, false);
        trace.read(&[], &mut |_, line| {
            let Line::Event(event) = line else { return };
            log.follow(&event);
            match event {
                TraceEvent::Begin { term, base, .. } => {
                    (commit, may_vote_again) = (base.0, term > 0);
                    *restarts += u64::from(may_vote_again);
                }
                TraceEvent::Granted { .. } => *votes_after_restart += u64::from(take(&mut may_vote_again)),
                TraceEvent::Write { base, from, .. } => {
                    *replaced += u64::from(from.is_some());
                    *snapshots += u64::from(base.is_some());
                }
                TraceEvent::Lead { term } => {
                    // Its own entries may precede the event.
                    let own = log.entries.iter().rev().take_while(|(of, _)| *of == term).count();
                    *elections += 1;
                    *with_uncommitted += u64::from(log.last() - own as u64 > commit);
                }
                TraceEvent::Commit { index, .. } => commit = index,
                _ => {}
            }
        })?;
    }
    let mut named = BTreeMap::new();
    named.extend(SITUATIONS.into_iter().zip(counts));
    Ok(named)
}

#[cfg(test)]
pub(crate) mod tests;
