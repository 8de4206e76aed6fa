//! Safety properties of Raft (figure 3) across all nodes of a simulated cluster. Written scenarios, the model
//! checker and the simulation use them.

use std::collections::BTreeMap;

use node::raft::{Committed, Core, Effects, Entry, NodeId, RequestId, Response, RoleName, Status, Term};

use super::describe;

/// At most one leader can be elected in a given term.
pub(crate) const ELECTION_SAFETY: &str = "election safety";
/// An entry that is committed in a term is in the logs of the leaders of all later terms.
pub(crate) const LEADER_COMPLETENESS: &str = "leader completeness";
/// No two servers apply different entries for the same index.
pub(crate) const STATE_MACHINE_SAFETY: &str = "state machine safety";
/// The operations of clients are linearizable.
pub(crate) const LINEARIZABILITY: &str = "linearizability";
pub(crate) const ASSERTIONS: &str = "assertions of the core";

/// All leaders, and all entries that were applied on any node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Safety {
    pub(crate) leaders: BTreeMap<Term, NodeId>,
    /// The entries, and the term in which each was committed, which may be later than the term of the entry.
    pub(crate) committed: Vec<(Entry, Term)>,
    /// The number of entries that were applied on any node when a read arrived.
    pub(crate) reads: BTreeMap<RequestId, usize>,
    /// The violated properties, with what the node did wrong.
    pub(crate) violations: Vec<(&'static str, String)>,
}

impl Safety {
    /// Checks a node after a step that began in the status `before` and had these effects.
    pub(crate) fn check(&mut self, before: Status, core: &Core, effects: &Effects) {
        let (node, Status { role, term, applied, .. }) = (core.config().id, core.status());
        if role == RoleName::Leader && (before.role, before.term) != (role, term) {
            let first = *self.leaders.entry(term).or_insert(node);
            if first != node {
                self.violations.push((ELECTION_SAFETY, format!("{first} leads this term")));
            }
            if let Some(entry) = self.missing(core, 0).map(describe::entry) {
                self.violations.push((LEADER_COMPLETENESS, format!("its log lacks the committed {entry}")));
            }
        }
        for Committed { entry, .. } in &effects.committed {
            match self.committed.get(entry.index.previous().0 as usize) {
                None => self.committed.push((entry.clone(), term)),
                Some((known, _)) if known == entry => {}
                Some((known, _)) => {
                    let wrong = format!("another node has applied {}", describe::entry(known));
                    self.violations.push((STATE_MACHINE_SAFETY, wrong));
                }
            }
        }
        for (request, _) in effects.responses.iter().filter(|(_, response)| *response == Response::ReadReady)
        {
            if let Some(due) = self.reads.get(request).filter(|due| **due > applied.0 as usize) {
                let wrong = format!("another node had applied {due} entries when it was asked");
                self.violations.push((LINEARIZABILITY, wrong));
            }
        }
    }

    /// Leader completeness: returns an entry that was committed in an earlier term and is missing from the
    /// log of this leader. The first `compared` entries are not compared.
    pub(crate) fn missing(&self, leader: &Core, compared: usize) -> Option<&Entry> {
        let (log, term) = (leader.log(), leader.hard_state().term);
        let later = self.committed.iter().skip(compared).filter(|(_, since)| *since < term);
        let mut entries = later.map(|(entry, _)| entry).filter(|entry| entry.index > log.base().index);
        entries.find(|entry| log.get(entry.index) != Some(entry))
    }
}
