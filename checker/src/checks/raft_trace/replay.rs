//! Replays the traces of all nodes, and compares each event with the events so far.

use std::collections::BTreeMap;
use std::io;

use rustc_hash::FxHashMap;

use super::node_state::{Content, Log, NodeState};
use super::{Line, Lines, Position, Trace, TraceEntry, TraceEvent};
use crate::Anomaly;

/// The maximum number of anomalies per kind.
const ANOMALIES_PER_KIND: usize = 3;

struct Committed {
    content: Content,
    /// The earliest term in which it was known to be committed; only leaders of later terms must have it.
    term: u64,
}

/// The state of the check over all nodes.
#[derive(Default)]
pub(super) struct Judge {
    damaged: bool,
    leaders: FxHashMap<u64, String>,
    /// By index and term: the digest, and the term of the previous entry.
    entries: FxHashMap<(u64, u64), (u64, u64)>,
    committed: BTreeMap<u64, Committed>,
    applied: BTreeMap<u64, (String, String)>,
    /// The terms within which a node forgot that it voted for itself, with that node.
    withdrawn: Vec<(u64, String, Anomaly)>,
    /// By term: the entries of earlier terms that followers acknowledged to its leader, with their indices.
    matched: FxHashMap<u64, Vec<(u64, Content, Anomaly)>>,
    anomalies: Vec<Anomaly>,
}

impl Judge {
    /// All anomalies of the traces, and the statistics of each.
    pub(super) fn of(traces: &[Trace], damaged: bool) -> io::Result<(Vec<Anomaly>, Vec<Lines>)> {
        let mut judge = Self { damaged, ..Self::default() };
        let mut read = Vec::new();
        for trace in traces {
            let mut node = NodeState::of(trace);
            read.push(trace.read(&mut |number, line| {
                node.line = number;
                match line {
                    Line::Event(event) => judge.take(&mut node, &event),
                    Line::Evidence(evidence) => {
                        if let (kind, Some(what)) = node.weigh(evidence) {
                            judge.report_event(&node, kind, &what);
                        }
                    }
                }
            })?);
        }
        // All commits must be known before the leaders can be checked.
        for trace in traces {
            let mut node = NodeState::of(trace);
            trace.read(&mut |number, line| {
                let Line::Event(event) = line else { return };
                node.line = number;
                node.log.follow(&event);
                if let TraceEvent::Lead { term } = event {
                    judge.check_leader(&node, term);
                }
            })?;
        }
        // A candidate that learns of another leader may forget its own vote: it did not elect a leader, and a second
        // leader would need another node that voted for both.
        for (term, node, anomaly) in std::mem::take(&mut judge.withdrawn) {
            if judge.leaders.get(&term).is_none_or(|leader| *leader == node) {
                judge.report(anomaly);
            }
        }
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
            TraceEvent::Write { io, base, from, entries } => {
                let mut log = self.cut(node, *base, *from);
                self.append(node, &mut log, entries);
                node.writes.push_back((*io, log.last(), node.term));
                node.log = log;
            }
            TraceEvent::Durable { io } => node.durable(*io),
            TraceEvent::Granted { term, to } => {
                let first = node.granted.entry(*term).or_insert_with(|| to.clone());
                // A node without its data does not know its votes.
                if first != to && !self.damaged {
                    let what = format!("gave its vote in term {term} to {first} and to {to}");
                    self.report_event(node, "second-vote", &what);
                }
            }
            TraceEvent::Acknowledged { term, index, .. } => self.acknowledged(node, *term, *index),
            TraceEvent::Lead { term } => {
                node.leads = Some(*term);
                let leader = self.leaders.entry(*term).or_insert_with(|| node.name.clone());
                if *leader != node.name {
                    let what = format!("was elected in term {term}, as {leader} was");
                    self.report_event(node, "two-leaders", &what);
                }
            }
            TraceEvent::Commit { term, index } => self.commit(node, *term, *index),
            TraceEvent::Applied { index, digest } => self.applied(node, *index, digest),
        }
    }

    fn vote(&mut self, node: &mut NodeState, term: u64, vote: Option<&str>) {
        if term < node.term {
            self.report_event(node, "term-regressed", &format!("returned from term {} to {term}", node.term));
        } else if let Some(before) = node.vote.as_deref().filter(|to| term == node.term && Some(*to) != vote)
        {
            let what = format!("voted for {before} in term {term}, then for {}", vote.unwrap_or("no node"));
            let anomaly = node.anomaly("second-vote", &what);
            match vote {
                None if before == node.name => self.withdrawn.push((term, node.name.clone(), anomaly)),
                _ => self.report(anomaly),
            }
        }
        if term != node.term {
            node.leads = None;
        }
        (node.term, node.vote) = (term, vote.map(str::to_owned));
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
            let entry = format!("entry {index} of term {}", content.0);
            let what = format!("acknowledged {entry} to the leader of term {term}, which does not have it");
            let anomaly = node.anomaly("acknowledged-another", &what);
            self.matched.entry(term).or_default().push((index, content, anomaly));
        }
        node.held = node.held.max(index.min(node.log.last()));
    }

    /// Takes the log of a node, and replaces it by a snapshot or truncates it.
    fn cut(&mut self, node: &mut NodeState, base: Option<Position>, from: Option<u64>) -> Log {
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
                let commit = node.commit;
                let what =
                    format!("truncated its log at {from}, although it knew that {commit} is committed");
                self.report_event(node, "committed-truncated", &what);
            } else if node.leads == Some(node.term) {
                let what = format!("truncated its log at {from} while it led term {}", node.term);
                self.report_event(node, "leader-truncates", &what);
            }
            log.truncate(from);
            node.forget_after(from.saturating_sub(1));
        }
        log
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
                let [here, there] = [(digest, before), known]
                    .map(|(digest, before)| format!("digest {digest} after one of term {before}"));
                let what =
                    format!("has an entry {index} of term {term} with {here}; elsewhere it has {there}");
                self.report_event(node, "log-mismatch", &what);
            }
            log.entries.push((term, digest));
        }
    }

    fn commit(&mut self, node: &mut NodeState, term: u64, index: u64) {
        let (before, last) = (node.commit, node.log.last());
        if index > last || index < before {
            let what = format!("moved its commit index from {before} to {index} with a log up to {last}");
            return self.report_event(node, "out-of-order", &what);
        }
        for index in node.commit + 1..=index {
            let Some(content) = node.log.get(index) else { continue };
            let known = self.committed.entry(index).or_insert(Committed { content, term });
            known.term = known.term.min(term);
            if known.content != content {
                let [here, there] =
                    [content, known.content].map(|(of, digest)| format!("{of} (digest {digest})"));
                let what =
                    format!("committed an entry {index} of term {here}; elsewhere it is of term {there}");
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
        let (who, known) = self.applied.entry(index).or_insert_with(|| (node.name.clone(), digest.into()));
        if known != digest {
            let what = format!("has digest {digest} after entry {index}, where that of {who} was {known}");
            self.report_event(node, "applied-differs", &what);
        }
    }

    /// Checks that the leader of `term` has what was committed before, and what its followers acknowledged.
    fn check_leader(&mut self, node: &NodeState, term: u64) {
        let lacks = |index: u64, content| index > node.log.base.0 && node.log.get(index) != Some(content);
        let mut due = self.committed.range(node.log.base.0 + 1..).filter(|(_, known)| known.term < term);
        if let Some((index, known)) = due.find(|(index, known)| lacks(**index, known.content)) {
            let elected =
                format!("was elected in term {term} without entry {index} of term {}", known.content.0);
            let what = format!("{elected}, which was committed in term {} at the latest", known.term);
            self.report_event(node, "leader-incomplete", &what);
        }
        for (index, content, anomaly) in self.matched.remove(&term).unwrap_or_default() {
            if lacks(index, content) {
                self.report(anomaly);
            }
        }
    }

    fn report_event(&mut self, node: &NodeState, kind: &str, what: &str) {
        self.report(node.anomaly(kind, what));
    }

    fn report(&mut self, anomaly: Anomaly) {
        if self.anomalies.iter().filter(|known| known.kind == anomaly.kind).count() < ANOMALIES_PER_KIND {
            self.anomalies.push(anomaly);
        }
    }
}
