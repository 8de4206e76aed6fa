//! Replays the traces of all nodes, and compares each event with the events so far.

use std::collections::BTreeMap;
use std::io;

use rustc_hash::FxHashMap;

use super::evidence::Evidence;
use super::node_state::{Content, Log, NodeState};
use super::{Line, Lines, Position, Trace, TraceEntry, TraceEvent, file};
use crate::Anomaly;

/// The maximum number of anomalies per kind.
const ANOMALIES_PER_KIND: usize = 3;

/// A committed entry.
struct Committed {
    content: Content,
    /// The earliest term in which it was known to be committed; only leaders of later terms must have it.
    term: u64,
}

/// The state of the check over all nodes.
#[derive(Default)]
pub(super) struct Judge {
    damaged: bool,
    leaders: BTreeMap<u64, String>,
    /// By index and term: the digest, and the term of the previous entry.
    entries: FxHashMap<(u64, u64), (u64, u64)>,
    committed: BTreeMap<u64, Committed>,
    applied: BTreeMap<u64, (String, String)>,
    withdrawn: Vec<ForgottenVote>,
    /// By term: the entries of earlier terms that followers acknowledged to its leader.
    matched: BTreeMap<u64, Vec<Matched>>,
    anomalies: Vec<Anomaly>,
}

/// Within a term a node forgot that it voted for itself.
struct ForgottenVote {
    term: u64,
    node: String,
    anomaly: Anomaly,
}

/// An entry that a follower acknowledged.
struct Matched {
    index: u64,
    content: Content,
    anomaly: Anomaly,
}

impl Judge {
    /// All anomalies of the traces, and the statistics of each.
    pub(super) fn of(traces: &[Trace], damaged: bool) -> io::Result<(Vec<Anomaly>, Vec<Lines>)> {
        let mut judge = Self { damaged, ..Self::default() };
        let mut read = Vec::new();
        for trace in traces {
            let mut node = NodeState { name: trace.node.to_string(), ..NodeState::default() };
            read.push(trace.read(|number, line| {
                node.line = number;
                match line {
                    Line::Event(event) => judge.take(&mut node, &event),
                    Line::Evidence(evidence) => judge.weigh(&mut node, evidence),
                }
            })?);
        }
        // All commits must be known before the leaders can be checked.
        for trace in traces {
            judge.leaders_are_complete(trace)?;
        }
        judge.withdrawn_votes_did_not_count();
        Ok((judge.anomalies, read))
    }

    fn take(&mut self, node: &mut NodeState, event: &TraceEvent) {
        match event {
            TraceEvent::Begin { joins, term, vote, base, entries } => {
                if *joins {
                    node.granted.clear();
                    (node.held, node.stored_term) = (0, 0);
                }
                let mut stored = Log { base: *base, entries: Vec::new() };
                self.append(node, &mut stored, entries);
                if let Some(reason) = node.broken_promise(*term, vote.as_deref(), &stored)
                    && !self.damaged
                {
                    self.report_event(node, "promise-broken", &reason);
                }
                node.begin(*term, vote.clone(), stored);
            }
            TraceEvent::Vote { term, vote } => self.vote(node, *term, vote.as_deref()),
            TraceEvent::Write { io, base, from, entries } => self.write(node, *io, *base, *from, entries),
            TraceEvent::Durable { io } => node.durable(*io),
            TraceEvent::Granted { term, to } => self.granted(node, *term, to),
            TraceEvent::Acknowledged { term, index, .. } => self.acknowledged(node, *term, *index),
            TraceEvent::Lead { term } => self.lead(node, *term),
            TraceEvent::Commit { term, index } => self.commit(node, *term, *index),
            TraceEvent::Applied { index, digest } => self.applied(node, *index, digest),
        }
    }

    fn weigh(&mut self, node: &mut NodeState, evidence: Evidence) {
        let (kind, wrong) = match evidence {
            Evidence::Members(members) => ("members-unsafe", node.change(members)),
            Evidence::Elected { term, votes } => ("elected-early", node.is_unelected(term, &votes)),
            Evidence::Read { term, index, round, answered } => {
                ("read-early", node.is_unconfirmed(term, index, round, &answered))
            }
            Evidence::Counted { term, index, stored } => {
                ("committed-early", node.is_early(term, index, &stored))
            }
        };
        if let Some(what) = wrong {
            self.report_event(node, kind, &what);
        }
    }

    fn vote(&mut self, node: &mut NodeState, term: u64, vote: Option<&str>) {
        let before = node.vote.as_deref();
        if term < node.term {
            let what = format!("returned from term {} to {term}", node.term);
            self.report_event(node, "term-regressed", &what);
        } else if term == node.term && before.is_some() && before != vote {
            let name = node.name.clone();
            let to = vote.unwrap_or("no node");
            let what = format!("voted for {} in term {term}, then for {to}", before.unwrap_or_default());
            let anomaly = anomaly(node, "second-vote", &what);
            match vote {
                None if before == Some(&name) => {
                    self.withdrawn.push(ForgottenVote { term, node: name, anomaly })
                }
                _ => self.report(anomaly),
            }
        }
        if term != node.term {
            node.leads = None;
        }
        (node.term, node.vote) = (term, vote.map(str::to_owned));
    }

    fn granted(&mut self, node: &mut NodeState, term: u64, to: &str) {
        let first = node.granted.entry(term).or_insert_with(|| to.to_owned()).clone();
        // A node without its data does not know its votes.
        if first != to && !self.damaged {
            let what = format!("gave its vote in term {term} to {first} and to {to}");
            self.report_event(node, "second-vote", &what);
        }
    }

    /// A candidate that learns of another leader may forget its own vote: it did not elect a leader, and a
    /// second leader would need another node that voted for both.
    fn withdrawn_votes_did_not_count(&mut self) {
        for ForgottenVote { term, node, anomaly } in std::mem::take(&mut self.withdrawn) {
            if self.leaders.get(&term).is_none_or(|leader| *leader == node) {
                self.report(anomaly);
            }
        }
    }

    fn acknowledged(&mut self, node: &mut NodeState, term: u64, index: u64) {
        if index > node.log.last() {
            let what = format!("acknowledged entry {index}, and its log ends at {}", node.log.last());
            self.report_event(node, "out-of-order", &what);
        } else if index > node.held {
            let what =
                format!("acknowledged entry {index}, when only those up to {} were durable", node.held);
            self.report_event(node, "acknowledged-early", &what);
        }
        // The leader has written those of its own term itself.
        if let Some(content) = node.log.get(index).filter(|(of, _)| *of < term) {
            let what = format!(
                "acknowledged entry {index} of term {} to the leader of term {term}, which does not have it",
                content.0
            );
            let anomaly = anomaly(node, "acknowledged-another", &what);
            self.matched.entry(term).or_default().push(Matched { index, content, anomaly });
        }
        node.held = node.held.max(index.min(node.log.last()));
    }

    fn write(
        &mut self,
        node: &mut NodeState,
        io: u64,
        base: Option<Position>,
        from: Option<u64>,
        entries: &[TraceEntry],
    ) {
        let mut log = std::mem::take(&mut node.log);
        if let Some(base) = base {
            log = Log { base, entries: Vec::new() };
            node.forget_after(0);
            // Only durable snapshots are installed.
            node.held = base.0;
            node.members.clear();
        }
        if let Some(from) = from {
            if from <= node.commit {
                let what = format!(
                    "truncated its log at {from}, although it knew that {} is committed",
                    node.commit
                );
                self.report_event(node, "committed-truncated", &what);
            } else if node.leads == Some(node.term) {
                let what = format!("truncated its log at {from} while it led term {}", node.term);
                self.report_event(node, "leader-truncates", &what);
            }
            log.truncate(from);
            node.forget_after(from - 1);
        }
        self.append(node, &mut log, entries);
        node.writes.push_back((io, log.last(), node.term));
        node.log = log;
    }

    /// Log matching.
    fn append(&mut self, node: &NodeState, log: &mut Log, entries: &[TraceEntry]) {
        for &TraceEntry(index, term, digest) in entries {
            if index != log.last() + 1 {
                let what = format!("wrote entry {index} after entry {}", log.last());
                self.report_event(node, "out-of-order", &what);
                return;
            }
            let before = log.term(index - 1).unwrap_or_default();
            let known = *self.entries.entry((index, term)).or_insert((digest, before));
            if known != (digest, before) {
                let what = format!(
                    "has an entry {index} of term {term} with digest {digest} after one of term {before}; elsewhere it has digest {} after one of term {}",
                    known.0, known.1
                );
                self.report_event(node, "log-mismatch", &what);
            }
            log.entries.push((term, digest));
        }
    }

    /// Election safety.
    fn lead(&mut self, node: &mut NodeState, term: u64) {
        node.leads = Some(term);
        let name = node.name.clone();
        let leader = self.leaders.entry(term).or_insert_with(|| name.clone()).clone();
        if leader != name {
            self.report_event(node, "two-leaders", &format!("was elected in term {term}, as {leader} was"));
        }
    }

    fn commit(&mut self, node: &mut NodeState, term: u64, index: u64) {
        if index > node.log.last() || index < node.commit {
            let what = format!(
                "moved its commit index from {} to {index} with a log up to {}",
                node.commit,
                node.log.last()
            );
            self.report_event(node, "out-of-order", &what);
            return;
        }
        for index in node.commit + 1..=index {
            let Some(content) = node.log.get(index) else { continue };
            let known = self.committed.entry(index).or_insert(Committed { content, term });
            known.term = known.term.min(term);
            if known.content != content {
                let what = format!(
                    "committed an entry {index} of term {} (digest {}); elsewhere it is of term {} (digest {})",
                    content.0, content.1, known.content.0, known.content.1
                );
                self.report_event(node, "commit-differs", &what);
                break;
            }
        }
        node.commit = index;
    }

    fn applied(&mut self, node: &mut NodeState, index: u64, digest: &str) {
        if index > node.commit || index < node.applied {
            let what =
                format!("applied entry {index} after {} with commit index {}", node.applied, node.commit);
            self.report_event(node, "out-of-order", &what);
        }
        node.applied = index;
        let name = node.name.clone();
        let (who, known) = self.applied.entry(index).or_insert_with(|| (name, digest.to_owned())).clone();
        if known != digest {
            let what = format!("has digest {digest} after entry {index}, where that of {who} was {known}");
            self.report_event(node, "applied-differs", &what);
        }
    }

    fn leaders_are_complete(&mut self, trace: &Trace) -> io::Result<()> {
        let mut node = NodeState { name: trace.node.to_string(), ..NodeState::default() };
        trace.read(|number, line| {
            node.line = number;
            let Line::Event(event) = line else { return };
            node.log.follow(&event);
            if let TraceEvent::Lead { term } = event {
                self.is_complete(&node, term);
                self.followers_match(&node, term);
            }
        })?;
        Ok(())
    }

    fn is_complete(&mut self, node: &NodeState, term: u64) {
        let due = self.committed.range(node.log.base.0 + 1..);
        let missing = due
            .filter(|(_, committed)| committed.term < term)
            .find(|(index, committed)| node.log.get(**index) != Some(committed.content));
        if let Some((index, committed)) = missing {
            let what = format!(
                "was elected in term {term} without entry {index} of term {}, which was committed in term {} at the latest",
                committed.content.0, committed.term
            );
            self.report_event(node, "leader-incomplete", &what);
        }
    }

    /// Whether this leader of `term` has what its followers acknowledged.
    fn followers_match(&mut self, leader: &NodeState, term: u64) {
        for Matched { index, content, anomaly } in self.matched.remove(&term).unwrap_or_default() {
            if index > leader.log.base.0 && leader.log.get(index) != Some(content) {
                self.report(anomaly);
            }
        }
    }

    fn report_event(&mut self, node: &NodeState, kind: &str, what: &str) {
        self.report(anomaly(node, kind, what));
    }

    fn report(&mut self, anomaly: Anomaly) {
        if self.anomalies.iter().filter(|known| known.kind == anomaly.kind).count() < ANOMALIES_PER_KIND {
            self.anomalies.push(anomaly);
        }
    }
}

fn anomaly(node: &NodeState, kind: &str, what: &str) -> Anomaly {
    let NodeState { name, line, .. } = node;
    let sentence = format!("node {name} {what}, according to its trace ({}:{line}).", file(name));
    Anomaly::new(kind, None, &sentence, Vec::new())
}
