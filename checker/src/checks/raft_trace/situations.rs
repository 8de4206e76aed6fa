//! Counts the situations in which mistakes of a Raft server matter. A run that never reached one cannot show them.

use std::collections::BTreeMap;
use std::io;

use super::node_state::Log;
use super::{Line, Trace, TraceEvent};

/// What [`situations`] counts.
pub const SITUATIONS: [&str; 6] = [
    "elections",
    "elections with uncommitted entries",
    "restarts with data",
    "votes after a restart",
    "replaced entries",
    "received snapshots",
];

/// How often each situation occurred, over all nodes.
///
/// # Errors
/// When a trace cannot be read.
pub fn situations(traces: &[Trace]) -> io::Result<BTreeMap<&'static str, u64>> {
    let mut counts = SITUATIONS.map(|name| (name, 0));
    for trace in traces {
        let mut node = Node::default();
        trace.read(|_, line| {
            let Line::Event(event) = line else { return };
            for (count, occurred) in counts.iter_mut().zip(node.takes(&event)) {
                count.1 += u64::from(occurred);
            }
        })?;
    }
    Ok(counts.into())
}

/// What is known of a node while its trace is read.
#[derive(Default)]
struct Node {
    log: Log,
    commit: u64,
    /// Whether the process started with data and has not voted yet.
    may_vote_again: bool,
}

impl Node {
    /// Which situations an event is, in the order of [`SITUATIONS`].
    fn takes(&mut self, event: &TraceEvent) -> [bool; SITUATIONS.len()] {
        let mut is = [false; SITUATIONS.len()];
        self.log.follow(event);
        match event {
            TraceEvent::Begin { term, base, .. } => {
                is[2] = *term > 0;
                (self.commit, self.may_vote_again) = (base.0, is[2]);
            }
            TraceEvent::Granted { .. } => is[3] = std::mem::take(&mut self.may_vote_again),
            TraceEvent::Write { base, from, .. } => (is[4], is[5]) = (from.is_some(), base.is_some()),
            TraceEvent::Lead { term } => {
                // Its own entries may precede the event.
                let own = self.log.entries.iter().rev().take_while(|(of, _)| of == term).count();
                (is[0], is[1]) = (true, self.log.last() - own as u64 > self.commit);
            }
            TraceEvent::Commit { index, .. } => self.commit = *index,
            TraceEvent::Vote { .. }
            | TraceEvent::Durable { .. }
            | TraceEvent::Acknowledged { .. }
            | TraceEvent::Applied { .. } => {}
        }
        is
    }
}
