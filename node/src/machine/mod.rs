//! The replicated state machine: keys with values and lists, and client sessions.
//!
//! * `command` has the commands and their results.
//! * `data` is the key-value data: `value` is one value, `keys` the ordered map, `history` the recent
//!   changes.
//! * `sessions` applies repeated writes only once.
//!
//! Applying is deterministic: the result of a command depends only on the commands before it. In particular,
//! conditions are evaluated when the command is applied, not when it is proposed.
//!
//! # Revisions
//! Every entry that changes data creates a revision, whose number is the index of the entry. A write whose
//! condition did not hold, or that deleted an absent key, creates none.

mod command;
mod data;
mod history;
mod keys;
mod sessions;
mod value;

use bytes::Bytes;

pub(crate) use self::command::Guard;
pub use self::command::{
    Action, Applied, Command, Effect, Expected, Outcome, Proposal, Step, StepResult, Transaction,
    TransactionError,
};
use self::data::Data;
pub(crate) use self::data::{MAX_TRANSACTION_READ_BYTES, MAX_VALUE_BYTES};
pub use self::history::Change;
pub(crate) use self::history::{Batch, ChangeKind, Compacted, Selection};
pub use self::keys::Listing;
pub(crate) use self::sessions::MAX_AHEAD;
use self::sessions::Sessions;
pub use self::sessions::{SESSION_TTL_MS, SessionError, SessionWrite};
pub use self::value::{Revision, Stored, Value};
use crate::codec::{Codec, DecodeError, finish};
use crate::hash::{FNV_OFFSET_BASIS, fnv1a, hash_words};
use crate::mutant::mutant;
use crate::raft::{Committed, Entry, Index, LogPosition, Membership, Payload};

const STATE_VERSION: u8 = 3;

/// The applied state.
#[derive(Debug)]
pub struct Machine {
    pub data: Data,
    pub(crate) sessions: Sessions,
    /// The digest of all applied entries in order. Nodes that differ in a single applied entry keep different
    /// digests, even if later writes make their data equal again.
    chain: u64,
    mutant: Option<crate::mutant::Mutant>,
}

impl Default for Machine {
    fn default() -> Self {
        Self { data: Data::default(), sessions: Sessions::default(), chain: FNV_OFFSET_BASIS, mutant: None }
    }
}

impl Machine {
    /// A copy without the history, which another thread encodes while the machine continues. It shares its
    /// memory with the machine, so creating it is cheap.
    pub fn view(&self) -> Self {
        let sessions = if mutant!(self, D3) { Sessions::default() } else { self.sessions.clone() };
        Self { data: self.data.without_history(), sessions, ..*self }
    }

    /// Encodes the state for a snapshot. Equal states have equal encodings.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![STATE_VERSION];
        self.chain.put(&mut out);
        self.sessions.encode(&mut out);
        self.data.revision.put(&mut out);
        self.data.keys.encode(&mut out);
        out.into()
    }

    pub fn decode(mut input: Bytes) -> Result<Self, DecodeError> {
        match u8::read(&mut input)? {
            STATE_VERSION => {}
            code => return Err(DecodeError::UnknownCode { what: "state", code }),
        }
        let chain = u64::read(&mut input)?;
        let (sessions, data) = (Sessions::decode(&mut input)?, Data::decode(&mut input)?);
        finish(&input)?;
        Ok(Self { data, sessions, chain, mutant: None })
    }

    /// Applies a committed entry and returns the result, if it is a proposal.
    pub fn apply(&mut self, committed: &Committed) -> Option<Applied> {
        let entry = &committed.entry;
        self.chain = extend_chain(self.chain, entry);
        let (position, proposal) = (entry.position(), proposal_in(entry)?);
        #[cfg(feature = "mutants")]
        if let Some(applied) = self.apply_as_mutant(position, &proposal, committed.request.is_some()) {
            return Some(applied);
        }
        Some(self.apply_proposal(position, proposal))
    }

    /// The digest of all applied entries.
    pub(crate) fn digest(&self) -> String {
        format!("{:016x}", self.chain)
    }

    /// The digest of the current state: data, sessions, members and applied index. It costs one pass over the
    /// sessions; the digest of the data is maintained incrementally.
    pub(crate) fn state_digest(&self, applied: Index, members: &Membership) -> String {
        let words = [
            applied.0,
            self.data.revision.0,
            self.data.keys.count as u64,
            self.data.digest,
            self.sessions.digest().into(),
            crc32fast::hash(&members.encode()).into(),
        ];
        format!("{:016x}", hash_words(words))
    }

    /// The expected result of a proposal, for the early response of mutant B6.
    #[cfg(feature = "mutants")]
    pub(crate) fn predict(&self, entry: &Entry) -> Applied {
        let position = entry.position();
        let command = match proposal_in(entry).expect("invariant: clients propose commands").action {
            Action::Register => return Applied::Registered(position.index.0),
            Action::Write { command, .. } => command,
        };
        Applied::Written(match &command {
            Command::Put { key, expected, .. } | Command::Delete { key, expected } => {
                let effect = Effect::Single { matched: self.data.is_as_expected(key, expected) };
                Outcome { position, revision: position.index.into(), effect }
            }
            Command::Transaction(_) => self.data.without_history().execute(position, &command),
        })
    }

    /// The same state, run by a mutant.
    pub fn with_mutant(self, mutant: Option<crate::mutant::Mutant>) -> Self {
        Self { mutant, ..self }
    }

    /// Mutant D4 looks for an earlier result only before it proposes a write.
    #[cfg(feature = "mutants")]
    pub fn earlier_result(&self, command: &Bytes) -> Option<Applied> {
        let proposal = Proposal::decode(command.clone()).ok().filter(|_| mutant!(self, D4))?;
        let Action::Write { in_session: Some(in_session), .. } = proposal.action else {
            return None;
        };
        self.sessions.clone().admit(in_session).ok()?.map(Applied::Written)
    }

    /// Applies a repeated write as mutants D1, D2, D4 and D8 do; `None` if they behave correctly.
    #[cfg(feature = "mutants")]
    fn apply_as_mutant(
        &mut self,
        position: LogPosition,
        proposal: &Proposal,
        is_own: bool,
    ) -> Option<Applied> {
        let Action::Write { in_session: Some(in_session), command } = &proposal.action else {
            return None;
        };
        if mutant!(self, D8) {
            return self.sessions.highest_above(*in_session).map(Applied::Written);
        }
        let ignores_results = mutant!(self, D1) || mutant!(self, D4) || (mutant!(self, D2) && !is_own);
        let is_repeated = matches!(self.sessions.clone().admit(*in_session), Ok(Some(_)));
        (ignores_results && is_repeated).then(|| Applied::Written(self.data.execute(position, command)))
    }

    /// Applies the proposal of the entry at `position`.
    pub(crate) fn apply_proposal(&mut self, position: LogPosition, proposal: Proposal) -> Applied {
        self.sessions.advance_time(proposal.elapsed_ms);
        match proposal.action {
            Action::Register => {
                self.sessions.register(position.index.0).map_or_else(Applied::Rejected, Applied::Registered)
            }
            Action::Write { in_session: None, command } => {
                Applied::Written(self.data.execute(position, &command))
            }
            Action::Write { in_session: Some(write), command } => match self.sessions.admit(write) {
                Ok(None) => {
                    let outcome = self.data.execute(position, &command);
                    self.sessions.record_result(write, outcome.clone());
                    Applied::Written(outcome)
                }
                Ok(Some(earlier)) => Applied::Written(earlier),
                Err(error) => Applied::Rejected(error),
            },
        }
    }
}

fn proposal_in(entry: &Entry) -> Option<Proposal> {
    let Payload::Command(command) = &entry.payload else { return None };
    let proposal = Proposal::decode(command.clone());
    Some(proposal.expect("invariant: committed commands were encoded by this version"))
}

/// Adds an entry to the digest of all entries, in one pass over its bytes.
fn extend_chain(chain: u64, Entry { index, term, payload }: &Entry) -> u64 {
    let (kind, content): (u8, &[u8]) = match payload {
        Payload::Noop => (0, &[]),
        Payload::Command(command) => (1, command),
        Payload::Members(members) => (2, &members.encode()),
    };
    [&index.0.to_le_bytes()[..], &term.0.to_le_bytes(), &[kind], content].into_iter().fold(chain, fnv1a)
}

#[cfg(test)]
mod tests;
