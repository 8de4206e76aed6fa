//! The protocol trace: one JSON object per line, from which a checker can find violations of Raft's
//! properties.
//!
//! Every line is written before the messages and responses that it describes are sent, so the trace of a
//! killed node covers everything that other nodes may have seen. A torn last line comes from a process that
//! was killed while it wrote. The digest of an entry is the CRC-32 of its encoding in the write-ahead log.
//!
//! | line | meaning |
//! |---|---|
//! | `{"ts_ms":1788523203250}` | the wall-clock time of the following lines, for reports; optional |
//! | `{"event":"begin","term":2,"vote":"n1","base":[5,1],"entries":[[6,2,77]]}` | a process starts with this stored state: term, vote, `[index, term]` of the last compacted entry, and `[index, term, digest]` of every later entry |
//! | `{"event":"begin","joins":true,…}` | the same, for a process with an empty data directory that waits to be added; it has no state of earlier processes of that name |
//! | `{"event":"vote","term":3,"vote":null}` | term or vote has changed |
//! | `{"event":"write","io":4,"base":[9,2],"from":7,"entries":[[7,3,78]]}` | the log has changed in memory, and on disk once `io` is durable: reset to begin after `base`, truncated from index `from` on, `entries` appended; each field is optional |
//! | `{"event":"durable","io":4}` | all writes up to this one are durable |
//! | `{"event":"granted","term":3,"to":"n2"}` | a vote was granted |
//! | `{"event":"acknowledged","term":3,"to":"n2","index":7}` | the node has acknowledged the log up to this index to the leader |
//! | `{"event":"elected","term":3,"votes":["n2","n3"]}` | these nodes voted for this one, which is elected |
//! | `{"event":"lead","term":3}` | this node leads from here on |
//! | `{"event":"members","since":5,"voters":["n1","n2"],"outgoing":["n1","n2","n3"]}` | entry `since` of the log, or a snapshot, sets these members; follows `begin` or `write`. `outgoing` are the old voters of a joint configuration |
//! | `{"event":"counted","term":3,"index":7,"stored":[["n1",9],["n2",7],["n3",4]]}` | this leader commits the entries up to `index`, because each voter has stored its log up to here |
//! | `{"event":"commit","term":3,"index":7}` | the commit index has advanced, in this term |
//! | `{"event":"read","term":3,"index":7,"round":4,"answered":[["n2",4],["n3",3]]}` | this node answered reads at this commit index, because others had answered its heartbeats up to these rounds. `round` is that of the first heartbeats after the reads, or `null` if there were none. Reads under a lease are left out |
//! | `{"event":"applied","index":7,"digest":"…"}` | the digest of all entries applied in order up to this index |

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::codec::Codec;
use crate::raft::{
    AppendReply, Body, Core, Counted, Effects, Entry, HardState, Index, Input, LogPosition, Message, NodeId,
    Payload, Persist, ReadBasis, Response, RoleName, Round, Status, Term,
};

pub(crate) struct Trace {
    file: File,
    /// Lines that are not written yet.
    lines: String,
    /// The last time that was written, in milliseconds since 1970.
    wall_ms: u128,
    hard_state: HardState,
    status: Status,
    /// The last term in which each node voted for this one. Taken from the messages, like `rounds`: the core
    /// may count them wrongly.
    votes: BTreeMap<NodeId, Term>,
    /// The latest heartbeats that each node answered, and their term.
    rounds: BTreeMap<NodeId, (Term, Round)>,
}

impl Trace {
    /// Appends to the file, which is created if missing.
    pub(crate) fn begin(path: &Path, core: &Core, join: bool) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).open(path)?;
        let (hard_state, status) = (core.hard_state(), core.status());
        let (votes, rounds) = Default::default();
        // An earlier process may have been killed in the middle of a line.
        let mut trace = Self { file, lines: "\n".to_owned(), wall_ms: 0, hard_state, status, votes, rounds };
        let is_new = hard_state == HardState::default() && status.last == LogPosition::default();
        let joins = if join && is_new { r#","joins":true"# } else { "" };
        let (vote, base, entries) = (term_and_vote(hard_state), position(status.base), core.log().entries());
        trace.line(&format!(r#""begin"{joins},{vote},"base":{base},"entries":{}"#, listing(entries)));
        trace.members(core, Some(status.base), entries);
        trace.flush().map(|()| trace)
    }

    /// Takes note of an input of the next step.
    pub(crate) fn receive(&mut self, input: &Input) {
        match *input {
            Input::Persisted(io) => self.line(&format!(r#""durable","io":{}"#, io.sequence)),
            Input::Receive { from, message: Message { term, body: Body::VoteReply { granted: true } } } => {
                let latest = self.votes.entry(from).or_default();
                *latest = term.max(*latest);
            }
            Input::Receive { from, message: Message { term, body: Body::HeartbeatReply { round } } } => {
                let latest = self.rounds.entry(from).or_default();
                *latest = (term, round).max(*latest);
            }
            _ => {}
        }
    }

    /// Records the digest of the state as of `index`.
    pub(crate) fn applied(&mut self, index: Index, digest: &str) {
        self.line(&format!(r#""applied","index":{},"digest":"{digest}""#, index.0));
    }

    /// Records a step, before its effects leave the node.
    ///
    /// # Errors
    /// If the file cannot be written. The trace must end then: a gap would show false violations.
    pub(crate) fn record_step(&mut self, core: &Core, effects: &Effects) -> io::Result<()> {
        // It committed them before anything else changed in this step.
        if let Some(counted) = &effects.counted {
            self.counted(counted);
        }
        let (hard_state, status) = (core.hard_state(), core.status());
        if hard_state != self.hard_state {
            self.line(&format!(r#""vote",{}"#, term_and_vote(hard_state)));
        }
        if let Some(persist) = &effects.persist {
            self.write(persist);
            self.members(core, persist.reset_after, &persist.entries);
        }
        if status.role == RoleName::Leader
            && (self.status.role, self.status.term) != (status.role, status.term)
        {
            let votes = json!(Vec::from_iter(self.votes.keys().filter(|id| self.votes[id] == status.term)));
            self.line(&format!(r#""elected","term":{},"votes":{votes}"#, status.term.0));
            self.line(&format!(r#""lead","term":{}"#, status.term.0));
        }
        for (to, message) in &effects.messages {
            self.reply_sent(*to, message);
        }
        if status.commit != self.status.commit {
            self.line(&format!(r#""commit","term":{},"index":{}"#, status.term.0, status.commit.0));
        }
        (self.hard_state, self.status) = (hard_state, status);
        self.reads(effects);
        self.flush()
    }

    /// Reads whose basis the core does not give have none.
    fn reads(&mut self, effects: &Effects) {
        let (term, applied) = (self.status.term, self.status.applied.0);
        let answers = effects.responses.iter().filter(|(_, response)| *response == Response::ReadReady);
        if answers.count() > effects.reads.iter().map(|basis| basis.requests).sum() {
            self.line(&format!(r#""read","term":{},"index":{applied},"round":null,"answered":[]"#, term.0));
        }
        for ReadBasis { round, index, .. } in &effects.reads {
            let Some(round) = round else { continue };
            let current = self.rounds.iter().filter(|(_, (of, _))| *of == term);
            let answered: Value = current.map(|(id, (_, round))| json!([id, round.0])).collect();
            self.line(&format!(
                r#""read","term":{},"index":{},"round":{},"answered":{answered}"#,
                term.0, index.0, round.0
            ));
        }
    }

    fn counted(&mut self, Counted { term, index, stored }: &Counted) {
        let stored: Value = stored.iter().map(|(id, index)| json!([id, index.0])).collect();
        let position = format!(r#""term":{},"index":{}"#, term.0, index.0);
        self.line(&format!(r#""counted",{position},"stored":{stored}"#));
        self.line(&format!(r#""commit",{position}"#));
        self.status.commit = *index;
    }

    /// Records the members at a new base of the log, and those that new entries set.
    fn members(&mut self, core: &Core, base: Option<LogPosition>, entries: &[Entry]) {
        let at_base = base.iter().map(|base| core.log().membership_at(base.index));
        let later = entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Members(members) => Some((entry.index.0, members)),
            Payload::Noop | Payload::Command(_) => None,
        });
        let all = at_base.map(|(since, members)| (since.0, members)).chain(later);
        // A new member does not know them yet.
        for (since, members) in all.filter(|(_, members)| !members.voters.is_empty()) {
            let (voters, outgoing) = (json!(members.voters), json!(members.outgoing));
            self.line(&format!(r#""members","since":{since},"voters":{voters},"outgoing":{outgoing}"#));
        }
    }

    fn write(&mut self, persist: &Persist) {
        let mut line = format!(r#""write","io":{}"#, persist.io.sequence);
        line.extend(persist.reset_after.map(|base| format!(r#","base":{}"#, position(base))));
        line.extend(persist.truncate_from.map(|from| format!(r#","from":{}"#, from.0)));
        if !persist.entries.is_empty() {
            line.push_str(&format!(r#","entries":{}"#, listing(&persist.entries)));
        }
        self.line(&line);
    }

    fn reply_sent(&mut self, to: NodeId, message: &Message) {
        let term = message.term.0;
        match &message.body {
            Body::VoteReply { granted: true } => {
                self.line(&format!(r#""granted","term":{term},"to":"{to}""#));
            }
            Body::AppendReply(AppendReply::Accepted { matched }) => {
                self.line(&format!(r#""acknowledged","term":{term},"to":"{to}","index":{}"#, matched.0));
            }
            _ => {}
        }
    }

    fn line(&mut self, event: &str) {
        let wall_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        if wall_ms != self.wall_ms {
            self.wall_ms = wall_ms;
            self.lines.extend([r#"{"ts_ms":"#, &wall_ms.to_string(), "}\n"]);
        }

        self.lines.extend([r#"{"event":"#, event, "}\n"]);
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(self.lines.as_bytes()).map(|()| self.lines.clear())
    }
}

fn term_and_vote(HardState { term, vote }: HardState) -> String {
    format!(r#""term":{},"vote":{}"#, term.0, json!(vote))
}

fn position(position: LogPosition) -> String {
    format!("[{},{}]", position.index.0, position.term.0)
}

fn listing(entries: &[Entry]) -> String {
    let (mut text, mut encoded) = ("[".to_owned(), Vec::new());
    for entry in entries {
        encoded.clear();
        entry.put(&mut encoded);
        let separator = if text.len() > 1 { "," } else { "" };
        let digest = crc32fast::hash(&encoded);
        write!(text, "{separator}[{},{},{digest}]", entry.index.0, entry.term.0)
            .expect("invariant: writing to a string cannot fail");
    }
    text.push(']');
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Append, Config, Jitter, Log, Membership, Millis, RequestId};

    /// The node is elected, commits an entry and answers a read. The next leader replaces its last entry.
    #[test]
    fn trace_has_every_step_and_only_the_replies_that_count() {
        let ids @ [one, two, three] = ["1", "2", "3"].map(|id| NodeId::new(id).expect("a legal name"));
        let config = Config::new(one, Millis(20), Millis(150));
        let log = Log::recovered(None, Membership::of_voters(ids), Vec::new());
        let mut core = Core::new(config, HardState::default(), log, None, Millis(0), Jitter(0));
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut trace = Trace::begin(file.path(), &core, false).expect("a working disk");
        let receive = |from, term, body| Input::Receive { from, message: Message { term: Term(term), body } };
        let at = |term, index| LogPosition { term: Term(term), index: Index(index) };
        let entries = vec![Entry { index: Index(2), term: Term(2), payload: Payload::Noop }];
        for input in [
            receive(three, 0, Body::Heartbeat { commit: Index(0), round: Round(0) }),
            receive(three, 0, Body::TimeoutNow),
            receive(three, 0, Body::VoteReply { granted: true }),
            receive(three, 1, Body::VoteReply { granted: false }),
            receive(three, 1, Body::Vote { last: at(0, 0), transferred: false }),
            receive(two, 1, Body::VoteReply { granted: true }),
            receive(two, 1, Body::AppendReply(AppendReply::Accepted { matched: Index(1) })),
            Input::Read(RequestId(1)),
            receive(three, 0, Body::HeartbeatReply { round: Round(9) }),
            receive(two, 1, Body::HeartbeatReply { round: Round(1) }),
            Input::Propose(RequestId(2), "x".into()),
            receive(two, 2, Body::Vote { last: at(1, 2), transferred: true }),
            receive(three, 2, Body::Append(Append { previous: at(1, 1), entries, commit: Index(2) })),
        ] {
            let mut next = Some(input);
            while let Some(input) = next {
                trace.receive(&input);
                let effects = core.step(Millis(0), [input]);
                trace.record_step(&core, &effects).expect("a working disk");
                next = effects.persist.map(|write| Input::Persisted(write.io));
            }
        }

        let text = std::fs::read_to_string(file.path()).expect("a file");
        let is_time = |line: &str| line.starts_with(r#"{"ts_ms":"#);
        assert!(is_time(text.trim_start()));

        let events: String = text.split_inclusive('\n').filter(|line| !is_time(line)).collect();
        expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/src/server/trace.txt")]
            .assert_eq(&events);
    }
}
