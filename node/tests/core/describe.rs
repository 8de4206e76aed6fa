//! The notation of protocol values in scenario files and counterexamples.

#![allow(dead_code, reason = "the simulation uses a part of it")]

use std::collections::BTreeSet;

use node::raft::{AppendReply, Body, Change, Core, Entry, LogPosition, Membership, Message, NodeId, Payload};

/// Parses a change: `+4` adds a learner, `^4` makes it a voter, `-4` removes a member.
pub(crate) fn parse_change(text: &str) -> Change {
    let mut change = Change::default();
    for word in text.split_whitespace() {
        match (&word[..1], NodeId::new(&word[1..])) {
            ("+", Some(id)) => drop(change.add.insert(id, None)),
            ("^", Some(id)) => drop(change.promote.insert(id)),
            ("-", Some(id)) => drop(change.remove.insert(id)),
            _ => panic!("invalid change: {word}"),
        }
    }
    change
}

/// A node: role, term, vote, commit index, log.
pub(crate) fn node(core: &Core) -> String {
    let status = core.status();
    let damaged = if status.damaged { "damaged " } else { "" };
    let (role, term, commit) = (status.role, status.term.0, status.commit.0);
    let vote = core.hard_state().vote.map_or(String::new(), |vote| format!(" vote {vote}"));
    format!("{damaged}{role:?} term {term}{vote} commit {commit} [{}]", entries(core.log().entries()))
}

/// An entry: index, term, content.
pub(crate) fn entry(entry: &Entry) -> String {
    let what = match &entry.payload {
        Payload::Noop => "noop".into(),
        Payload::Command(command) => String::from_utf8_lossy(command),
        Payload::Members(members) => format!("members {}", describe_members(members)).into(),
    };
    format!("{}/{} {what}", entry.index.0, entry.term.0)
}

/// Voters, joint configurations and learners: `1+2+3`, `1+2+3>1+2+4`, `1+2+3 learners 4`.
pub(crate) fn describe_members(members: &Membership) -> String {
    let list = |ids: &BTreeSet<NodeId>| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join("+");
    let mut text = list(&members.voters);
    if members.is_joint() {
        text = format!("{}>{text}", list(&members.outgoing));
    }
    if !members.learners.is_empty() {
        text = format!("{text} learners {}", list(&members.learners));
    }
    text
}

pub(crate) fn position(position: LogPosition) -> String {
    format!("{}/{}", position.index.0, position.term.0)
}

/// A message, without sender and receiver.
pub(crate) fn message(message: &Message) -> String {
    let what = match &message.body {
        Body::PreVote { last } => format!("pre-vote? log {}", position(*last)),
        Body::PreVoteReply { granted } => format!("pre-vote {}", yes(*granted)),
        Body::Vote { last, transferred: false } => format!("vote? log {}", position(*last)),
        Body::Vote { last, transferred: true } => format!("transferred vote? log {}", position(*last)),
        Body::VoteReply { granted } => format!("vote {}", yes(*granted)),
        Body::Append(append) => {
            let (previous, commit) = (position(append.previous), append.commit.0);
            format!("append after {previous} [{}] commit {commit}", entries(&append.entries))
        }
        Body::AppendReply(AppendReply::Accepted { matched }) => format!("accepted to {}", matched.0),
        Body::AppendReply(AppendReply::Rejected { previous, hint }) => {
            format!("rejected {}, hint {}", previous.0, position(*hint))
        }
        Body::Heartbeat { commit, round } => format!("heartbeat commit {} round {}", commit.0, round.0),
        Body::HeartbeatReply { round } => format!("alive round {}", round.0),
        Body::Chunk(chunk) => {
            let (last, length) = (position(chunk.last), chunk.data.len());
            format!("snapshot of {last}, {length} of {} bytes from {}", chunk.size_bytes, chunk.offset)
        }
        Body::ChunkReply { received, .. } => format!("has {received} bytes"),
        Body::TimeoutNow => "take over".to_owned(),
        Body::Damaged { matched: Some(matched), .. } => format!("damaged, matches to {}", matched.0),
        Body::Damaged { matched: None, .. } => "damaged".to_owned(),
        Body::Restored { .. } => "restored".to_owned(),
        Body::Outdated => "outdated".to_owned(),
    };
    format!("term {} {what}", message.term.0)
}

fn entries(entries: &[Entry]) -> String {
    entries.iter().map(entry).collect::<Vec<_>>().join(", ")
}

fn yes(granted: bool) -> &'static str {
    if granted { "yes" } else { "no" }
}
