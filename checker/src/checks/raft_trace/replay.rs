//! Replays the traces of all nodes, and compares each event with the events so far.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::Deserialize;

use super::steps::{Located, Promises, Step};
use super::{Line, Lines, Position, Trace, TraceEntry, TraceEvent, file};
use crate::Anomaly;

const MAX_PER_KIND: usize = 3;

struct Committed {
    content: Content,
    /// The earliest term in which it was known to be committed; only leaders of later terms must have it.
    term: u64,
    /// Its first commit.
    step: Step,
}

/// The state of the check over all nodes.
#[derive(Default)]
pub(super) struct Judge {
    damaged: bool,
    /// The first broken promise of each kind, if data was damaged.
    forgotten: Vec<Anomaly>,
    leaders: FxHashMap<u64, (String, Step)>,
    /// By index and term: the digest, and the term of the previous entry.
    entries: FxHashMap<(u64, u64), (u64, u64)>,
    committed: BTreeMap<u64, Committed>,
    applied: BTreeMap<u64, (String, String)>,
    /// The terms within which a node forgot that it voted for itself, with that node.
    withdrawn: Vec<(u64, String, Located)>,
    /// By term: the entries of earlier terms that followers acknowledged to its leader, with their indices.
    matched: FxHashMap<u64, Vec<(u64, Content, Located)>>,
    anomalies: Vec<Located>,
}

impl Judge {
    /// All anomalies of the traces, and the statistics of each.
    pub(super) fn of(
        traces: &[Trace],
        damaged: bool,
    ) -> io::Result<(Vec<Located>, Vec<Anomaly>, Vec<Lines>)> {
        let mut judge = Self { damaged, ..Self::default() };
        let mut read = Vec::new();
        for (position, trace) in traces.iter().enumerate() {
            let mut node = NodeState::of(position, trace);
            read.push(trace.read(&[], &mut |number, line| {
                node.advance(number, &line);
                match line {
                    Line::Time(_) | Line::Skipped => {}
                    Line::Event(event) => {
                        judge.take(&mut node, &event);
                        node.promises.update(node.held, node.step);
                    }
                    Line::Evidence(evidence) => {
                        if let (kind, Some(what)) = node.weigh(evidence) {
                            judge.report_event(&node, kind, &what);
                        }
                    }
                }
            })?);
        }
        // All commits must be known before the leaders can be checked.
        for (position, trace) in traces.iter().enumerate() {
            let mut node = NodeState::of(position, trace);
            trace.read(
                &["acknowledged", "applied", "commit", "counted", "durable", "read"],
                &mut |number, line| {
                    node.advance(number, &line);
                    let Line::Event(event) = line else { return };
                    node.log.follow(&event);
                    if let TraceEvent::Lead { term } = event {
                        judge.check_leader(&node, term);
                    }
                },
            )?;
        }
        // A candidate that learns of another leader may forget its own vote: it did not elect a leader, and a second
        // leader would need another node that voted for both.
        for (term, node, anomaly) in std::mem::take(&mut judge.withdrawn) {
            if judge.leaders.get(&term).is_none_or(|(leader, _)| *leader == node) {
                judge.report(anomaly);
            }
        }
        Ok((judge.anomalies, judge.forgotten, read))
    }

    /// For a promise that a node keeps on its disk.
    fn report_forgotten(&mut self, located: Located) {
        if !self.damaged {
            self.report(located);
        } else if self.forgotten.iter().all(|known| known.kind != located.anomaly.kind) {
            self.forgotten.push(located.anomaly);
        }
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
                if let Some(broken) = node.broken_promise(*term, vote.as_deref(), &stored) {
                    self.report_forgotten(broken);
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
                let (first, step) = node.granted.entry(*term).or_insert_with(|| (to.clone(), node.step));
                // A node without its data does not know its votes.
                if first != to {
                    let what = format!("gave its vote in term {term} to {first} and to {to}");
                    let contradicted = Some(("the first vote".to_owned(), *step));
                    self.report_forgotten(Located { contradicted, ..node.anomaly("second-vote", &what) });
                }
            }
            TraceEvent::Acknowledged { term, index, .. } => self.acknowledged(node, *term, *index),
            TraceEvent::Lead { term } => {
                node.leads = Some(*term);
                let (leader, step) =
                    self.leaders.entry(*term).or_insert_with(|| (node.name.clone(), node.step));
                if *leader != node.name {
                    let what = format!("was elected in term {term}, as {leader} was");
                    let contradicted = Some(("the other election".to_owned(), *step));
                    self.report(Located { contradicted, ..node.anomaly("two-leaders", &what) });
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
                let known = format!("although it knew that {} is committed", node.commit);
                let what = format!("truncated its log at {from}, {known}");
                self.report_loss(from, node.anomaly("committed-truncated", &what));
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
        for index in before + 1..=index {
            let Some(content) = node.log.get(index) else { continue };
            let known = self.committed.entry(index).or_insert(Committed { content, term, step: node.step });
            if known.content == content && (term, node.step.wall_ms) < (known.term, known.step.wall_ms) {
                known.step = node.step;
            }
            known.term = known.term.min(term);
            if known.content != content {
                let [here, there] =
                    [content, known.content].map(|(of, digest)| format!("{of} (digest {digest})"));
                let what =
                    format!("committed an entry {index} of term {here}; elsewhere it is of term {there}");
                self.report_loss(index, node.anomaly("commit-differs", &what));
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
            self.report_loss(*index, node.anomaly("leader-incomplete", &what));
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

    /// Reports an anomaly that contradicts the commit of an entry.
    fn report_loss(&mut self, index: u64, found: Located) {
        let commit = self.committed.get(&index);
        let contradicted = commit.map(|commit| (format!("the commit of entry {index}"), commit.step));
        self.report(Located { contradicted, ..found });
    }

    fn report(&mut self, found: Located) {
        let same_kind = self.anomalies.iter().filter(|known| known.anomaly.kind == found.anomaly.kind);
        if same_kind.count() < MAX_PER_KIND {
            self.anomalies.push(found);
        }
    }
}

/// Term and digest of an entry.
type Content = (u64, u64);

/// The log after a snapshot.
#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    base: Position,
    pub(super) entries: Vec<Content>,
}

impl Log {
    pub(super) fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    fn get(&self, index: u64) -> Option<Content> {
        let offset = index.checked_sub(self.base.0 + 1)?;
        self.entries.get(usize::try_from(offset).ok()?).copied()
    }

    fn term(&self, index: u64) -> Option<u64> {
        if index == self.base.0 { Some(self.base.1) } else { self.get(index).map(|(term, _)| term) }
    }

    fn truncate(&mut self, from: u64) {
        let kept = from.saturating_sub(self.base.0 + 1);
        self.entries.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
    }

    /// Changes the log as an event says, without a check.
    pub(super) fn follow(&mut self, event: &TraceEvent) {
        let (base, from, entries) = match event {
            TraceEvent::Begin { base, entries, .. } => (Some(*base), None, entries),
            TraceEvent::Write { base, from, entries, .. } => (*base, *from, entries),
            _ => return,
        };
        if let Some(base) = base {
            *self = Self { base, entries: Vec::new() };
        }
        if let Some(from) = from {
            self.truncate(from);
        }
        self.entries.extend(entries.iter().map(|TraceEntry(_, term, digest)| (*term, *digest)));
    }
}

/// A line with the reasons for a step. [`TraceEvent`] has all others.
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Evidence {
    /// An entry or a snapshot sets the members. Follows the event that has the entry.
    Members(Members),
    /// These nodes elected the leader of `term`, besides itself. Comes before [`TraceEvent::Lead`].
    Elected { term: u64, votes: Vec<String> },
    /// The leader of `term` answers reads at this commit index.
    Read {
        term: u64,
        index: u64,
        /// The first heartbeats that it sent after the reads had arrived.
        round: Option<u64>,
        /// The latest heartbeats that other nodes have answered.
        answered: Vec<(String, u64)>,
    },
    /// The leader of `term` commits its log up to `index`. Comes before [`TraceEvent::Commit`].
    Counted {
        term: u64,
        index: u64,
        /// The last entry that each voter has stored.
        stored: Vec<(String, u64)>,
    },
}

/// The members from an entry on.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct Members {
    since: u64,
    voters: FxHashSet<String>,
    /// The old voters of a joint configuration, else empty.
    outgoing: FxHashSet<String>,
}

/// The state of one node up to a line of its trace, and whether it had sufficient reasons to become the leader, commit entries
/// or answer reads.
#[derive(Default)]
struct NodeState {
    name: String,
    step: Step,
    /// Whether the last line was a time.
    is_after_time: bool,
    promises: Promises,
    term: u64,
    vote: Option<String>,
    log: Log,
    commit: u64,
    applied: u64,
    leads: Option<u64>,
    /// Votes that the node sent, by term, in all its processes.
    granted: BTreeMap<u64, (String, Step)>,
    /// Writes that are not durable yet, each with the last index that it still covers, and the term.
    writes: VecDeque<(u64, u64, u64)>,
    /// The last durable term.
    stored_term: u64,
    /// Entries up to this index must be there after a restart.
    held: u64,
    /// The members that its log sets, in order; empty in traces without them.
    members: Vec<Members>,
    /// Whether an earlier process of the node exists.
    is_known: bool,
}

impl NodeState {
    fn of(position: usize, trace: &Trace) -> Self {
        let step = Step { trace: position, ..Step::default() };
        Self { name: trace.node.to_string(), step, ..Self::default() }
    }

    fn advance(&mut self, number: u64, line: &Line) {
        // A restarted node may be an earlier version, which writes no times.
        if matches!(line, Line::Event(TraceEvent::Begin { .. })) && !self.is_after_time {
            self.step.wall_ms = None;
        }
        self.is_after_time = matches!(line, Line::Time(_));

        self.step.line = number;
        match line {
            Line::Event(event) => self.step.follow(event, self.term),
            Line::Evidence(_) => self.step.term = Some(self.term),
            Line::Time(time) => self.step.wall_ms = Some(time.ts_ms),
            Line::Skipped => {}
        }
    }

    fn begin(&mut self, term: u64, vote: Option<String>, stored: Log) {
        (self.commit, self.applied) = (stored.base.0, stored.base.0);
        (self.term, self.vote, self.log) = (term, vote, stored);
        self.held = self.log.last();
        self.stored_term = term;
        self.leads = None;
        self.writes.clear();
        self.members.clear();
        self.is_known = true;
    }

    /// Truncated entries need not be restored; whether the truncation is durable is unknown yet.
    fn forget_after(&mut self, index: u64) {
        self.held = self.held.min(index);
        self.members.retain(|members| members.since <= index);
        self.writes.iter_mut().for_each(|(_, last, _)| *last = (*last).min(index));
    }

    fn durable(&mut self, io: u64) {
        while let Some((_, last, term)) = self.writes.pop_front_if(|(write, ..)| *write <= io) {
            self.held = self.held.max(last);
            self.stored_term = self.stored_term.max(term);
        }
    }

    /// A promise of the previous process that the stored state breaks.
    fn broken_promise(&self, term: u64, vote: Option<&str>, stored: &Log) -> Option<Located> {
        let mut contradicted = None;
        let (promise, state) = if let Some((granted, (to, step))) = self.granted.last_key_value()
            && (term < *granted || term == *granted && vote != Some(to))
        {
            contradicted = Some(("the vote".to_owned(), *step));
            let state = format!("was in term {term} with a vote for {}", vote.unwrap_or("no node"));
            (format!("gave its vote in term {granted} to {to}"), state)
        } else if term < self.stored_term {
            (format!("had stored term {}", self.stored_term), format!("was in term {term}"))
        } else if stored.last() < self.held {
            contradicted = self.promises.of_entry(stored.last() + 1);
            (format!("had acknowledged entry {}", self.held), format!("its log ended at {}", stored.last()))
        } else {
            let first = stored.base.0.max(self.log.base.0) + 1;
            let lost = (first..=self.held).find(|&index| stored.get(index) != self.log.get(index))?;
            contradicted = self.promises.of_entry(lost);
            (format!("had acknowledged entry {lost}"), "has another one in its place".to_owned())
        };

        let what = format!("{promise}, but after a restart {state}");
        self.is_known.then(|| Located { contradicted, ..self.anomaly("promise-broken", &what) })
    }

    /// An anomaly in the present line.
    fn anomaly(&self, kind: &str, what: &str) -> Located {
        let Self { name, step: Step { line, .. }, .. } = self;
        let sentence = format!("node {name} {what}, according to its trace ({}:{line}).", file(name));
        let anomaly = Anomaly::new(kind, None, &sentence, Vec::new());
        Located { anomaly, contradicted: None, violation: self.step }
    }

    /// Whether a majority meets the condition. Traces without members do not tell.
    fn has_majority(&self, has: &dyn Fn(&String) -> bool) -> bool {
        let mut sets =
            self.members.last().into_iter().flat_map(|members| [&members.voters, &members.outgoing]);
        sets.all(|set| set.is_empty() || 2 * set.iter().filter(|voter| has(voter)).count() > set.len())
    }

    /// The kind of anomaly that a line may show, and what is wrong.
    fn weigh(&mut self, evidence: Evidence) -> (&'static str, Option<String>) {
        match evidence {
            Evidence::Members(members) => {
                self.members.push(members);
                ("members-unsafe", self.unsafe_change())
            }
            Evidence::Elected { term, votes } => {
                let is_elected = self.has_majority(&|voter| self.name == *voter || votes.contains(voter));
                let wrong =
                    || format!("led term {term} without the votes of a majority: {}", votes.join(", "));
                ("elected-early", (!is_elected).then(wrong))
            }
            Evidence::Read { term, index, round, answered } => {
                ("read-early", self.early_read(term, index, round, &answered))
            }
            Evidence::Counted { term, index, stored } => {
                ("committed-early", self.early_commit(term, index, &stored))
            }
        }
    }

    /// What is wrong with the last change of the members.
    fn unsafe_change(&self) -> Option<String> {
        let [before @ Members { since: earlier, .. }, members] = self.members.last_chunk()?;
        // Any two majorities of both configurations must share a node.
        let may_follow = match (members.outgoing.is_empty(), before.outgoing.is_empty()) {
            (true, _) => members.voters == before.voters,
            (false, true) => members.outgoing == before.voters,
            (false, false) => members == before,
        };
        let changed = |what, how: &str| format!("changed the {what} in entry {} {how}", members.since);
        if !may_follow {
            return Some(changed("voters", "without a joint configuration of old and new ones"));
        }
        let is_early = self.leads == Some(self.term) && *earlier > self.commit;
        is_early.then(|| changed("members", &format!("before the change in entry {earlier} was committed")))
    }

    /// Why the leader must not answer these reads yet.
    fn early_read(&self, term: u64, index: u64, round: Option<u64>, by: &[(String, u64)]) -> Option<String> {
        let has = |voter: &String| by.iter().any(|(id, answered)| id == voter && Some(*answered) >= round);
        let how = if round.is_none() {
            format!("in term {term} without asking whether it still led")
        } else if !self.has_majority(&|voter| self.name == *voter || has(voter)) {
            format!("in term {term} before a majority had confirmed that it still led")
        } else {
            let of = self.log.term(index).filter(|of| *of != term)?;
            format!("of term {of} in term {term}, before it had committed an entry of its own")
        };
        Some(format!("answered reads {how}"))
    }

    /// Why the leader must not commit its entries up to `index` yet.
    fn early_commit(&self, term: u64, index: u64, stored: &[(String, u64)]) -> Option<String> {
        let has = |voter: &String| stored.iter().any(|(id, last)| id == voter && *last >= index);
        let what = format!("committed entry {index} as the leader of term {term}");
        if !self.has_majority(&has) {
            return Some(format!("{what} before a majority of the voters had stored it"));
        }
        if has(&self.name) && index > self.held {
            return Some(format!("{what}, and counted its own copy before that was durable"));
        }
        let of = self.log.term(index).filter(|of| *of != term)?;
        Some(format!("{what}, although that entry is of term {of} and no later one was committed with it"))
    }
}
