//! Client sessions: a write that is sent again is applied only once (Raft, section 8; thesis, section 6.3).
//!
//! A client registers a session and numbers its writes. It may send a write again to any leader: the write is
//! applied once, and every response has the first result. Several writes of a session may be in flight at
//! once, so results are kept per number. With each write the client reports the number up to which it has
//! received all responses; those results are dropped.
//!
//! Sessions are part of the replicated state and of snapshots. They expire by *log time*, which is replicated
//! too: with each proposal the leader adds the time since its last proposal. Log time does not advance
//! without writes, and clock changes do not affect it.
//!
//! A kept result includes everything that a transaction read. The kept results are bounded per session and in
//! total: further writes are rejected until clients acknowledge earlier responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::command::Outcome;
use crate::codec::{Codec, DecodeError, codec};

/// The time after which an idle session expires, in log time.
pub const SESSION_TTL_MS: u64 = 60 * 60 * 1000;
/// The interval in log time at which expired sessions are removed. Until then they count towards the limits.
const EXPIRY_PERIOD_MS: u64 = 60 * 1000;
/// The idle time, in log time, after which a session may be closed in favour of a new one when there are too
/// many. Much longer than clients retry a write.
const MIN_IDLE_MS: u64 = 5 * 60 * 1000;
/// The maximum number of sessions; further ones are rejected while all of these are in use.
pub(crate) const MAX_SESSIONS: usize = 10_000;
/// How far a sequence number may be ahead of the last acknowledged one.
pub(crate) const MAX_AHEAD: u64 = 1024;
/// The maximum bytes of kept results per session; the last result may exceed it.
pub(crate) const MAX_SESSION_KEPT_BYTES: usize = 1 << 20;
/// The maximum bytes of kept results of all sessions; the last result may exceed it.
pub(crate) const MAX_KEPT_BYTES: usize = 64 << 20;

/// Identifies a write of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionWrite {
    pub session: u64,
    /// The number of the write, from 1.
    pub sequence: u64,
    /// The client has received all responses up to this number.
    pub answered: u64,
}

codec!(SessionWrite { session, sequence, answered });

/// Why a write of a session, or a registration, was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionError {
    /// The session does not exist or has expired. The results of its earlier writes are lost.
    Expired,
    /// The client has acknowledged the response to this write.
    Acknowledged,
    /// The number is too far ahead of the last acknowledged one.
    TooFarAhead,
    TooManySessions,
    /// There are too many results that clients have not acknowledged.
    TooManyResults,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Session {
    last_used_ms: u64,
    answered: u64,
    outcomes: BTreeMap<u64, Outcome>,
    /// The memory used by `outcomes`.
    kept_bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sessions {
    now_ms: u64,
    /// Sessions are shared with copies until they change.
    sessions: BTreeMap<u64, Arc<Session>>,
    /// The memory used by the outcomes of all sessions.
    pub(crate) kept_bytes: usize,
}

impl Sessions {
    pub(crate) fn advance_time(&mut self, elapsed_ms: u64) {
        let before_ms = self.now_ms;
        self.now_ms = self.now_ms.saturating_add(elapsed_ms);
        if self.now_ms / EXPIRY_PERIOD_MS != before_ms / EXPIRY_PERIOD_MS {
            self.expire();
        }
    }

    fn expire(&mut self) {
        let now_ms = self.now_ms;
        self.sessions.retain(|_, session| is_alive(session, now_ms));
        self.kept_bytes = self.sessions.values().map(|session| session.kept_bytes).sum();
    }

    /// Opens a session. Its id is the index of the log entry.
    pub(crate) fn register(&mut self, index: u64) -> Result<u64, SessionError> {
        self.expire();
        if self.sessions.len() >= MAX_SESSIONS {
            // The session that was idle for the longest time makes room, if that is long enough.
            let most_idle = self.sessions.iter().min_by_key(|(_, session)| session.last_used_ms);
            let idle = most_idle.filter(|(_, session)| self.now_ms - session.last_used_ms >= MIN_IDLE_MS);
            let (&session, _) = idle.ok_or(SessionError::TooManySessions)?;
            self.close(session);
        }
        self.sessions.insert(index, Arc::new(Session { last_used_ms: self.now_ms, ..Session::default() }));
        Ok(index)
    }

    /// The result of a write that was applied before; `None` for a new one. Drops acknowledged results.
    pub(crate) fn admit(&mut self, write: SessionWrite) -> Result<Option<Outcome>, SessionError> {
        let now_ms = self.now_ms;
        let alive = self.sessions.get_mut(&write.session).filter(|session| is_alive(session, now_ms));
        let Some(session) = alive else {
            self.close(write.session);
            return Err(SessionError::Expired);
        };
        let session = Arc::make_mut(session);
        session.last_used_ms = now_ms;
        self.kept_bytes -= session.drop_acknowledged(write.answered);
        let is_full = session.kept_bytes >= MAX_SESSION_KEPT_BYTES || self.kept_bytes >= MAX_KEPT_BYTES;
        match session.outcomes.get(&write.sequence) {
            _ if write.sequence <= session.answered => Err(SessionError::Acknowledged),
            Some(outcome) => Ok(Some(outcome.clone())),
            None if write.sequence - session.answered > MAX_AHEAD => Err(SessionError::TooFarAhead),
            None if is_full => Err(SessionError::TooManyResults),
            None => Ok(None),
        }
    }

    /// Mutant D8 takes the result of a later write for that of this one.
    #[cfg(feature = "mutants")]
    pub(crate) fn highest_above(&self, write: SessionWrite) -> Option<Outcome> {
        let outcomes = &self.sessions.get(&write.session)?.outcomes;
        let is_new = !outcomes.contains_key(&write.sequence);
        outcomes.range(write.sequence..).next_back().filter(|_| is_new).map(|(_, outcome)| outcome.clone())
    }

    /// Keeps the result of a new write.
    pub(crate) fn record_result(&mut self, write: SessionWrite, outcome: Outcome) {
        if let Some(session) = self.sessions.get_mut(&write.session).map(Arc::make_mut) {
            self.kept_bytes += outcome.size_bytes();
            session.kept_bytes += outcome.size_bytes();
            session.outcomes.insert(write.sequence, outcome);
        }
    }

    fn close(&mut self, session: u64) {
        if let Some(closed) = self.sessions.remove(&session) {
            self.kept_bytes -= closed.kept_bytes;
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.sessions.len()
    }

    /// A checksum of the log time and all sessions.
    pub(crate) fn digest(&self) -> u32 {
        let mut digest = crc32fast::Hasher::new();
        digest.update(&self.now_ms.to_le_bytes());
        let mut encoded = Vec::new();
        for (id, session) in &self.sessions {
            encoded.clear();
            session.encode(*id, &mut encoded);
            digest.update(&encoded);
        }
        digest.finalize()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.now_ms);
        out.put_u64_le(self.sessions.len() as u64);
        self.sessions.iter().for_each(|(id, session)| session.encode(*id, out));
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<Self, DecodeError> {
        let (now_ms, mut sessions) = (u64::read(input)?, BTreeMap::new());
        for _ in 0..u64::read(input)? {
            sessions.insert(u64::read(input)?, Arc::new(Session::decode(input)?));
        }
        let kept_bytes = sessions.values().map(|session| session.kept_bytes).sum();
        Ok(Self { now_ms, sessions, kept_bytes })
    }
}

impl Session {
    /// Drops acknowledged results and returns the memory that they used.
    fn drop_acknowledged(&mut self, answered: u64) -> usize {
        self.answered = self.answered.max(answered);
        let mut dropped_bytes = 0;
        while let Some(first) = self.outcomes.first_entry().filter(|first| *first.key() <= self.answered) {
            dropped_bytes += first.remove().size_bytes();
        }
        self.kept_bytes -= dropped_bytes;
        dropped_bytes
    }

    fn encode(&self, id: u64, out: &mut Vec<u8>) {
        [id, self.last_used_ms, self.answered, self.outcomes.len() as u64]
            .into_iter()
            .for_each(|number| out.put_u64_le(number));
        for (sequence, outcome) in &self.outcomes {
            sequence.put(out);
            outcome.put(out);
        }
    }

    fn decode(input: &mut Bytes) -> Result<Self, DecodeError> {
        let (last_used_ms, answered, mut outcomes) = (u64::read(input)?, u64::read(input)?, BTreeMap::new());
        for _ in 0..u64::read(input)? {
            outcomes.insert(u64::read(input)?, Outcome::read(input)?);
        }
        let kept_bytes = outcomes.values().map(Outcome::size_bytes).sum();
        Ok(Self { last_used_ms, answered, outcomes, kept_bytes })
    }
}

fn is_alive(session: &Session, now_ms: u64) -> bool {
    now_ms.saturating_sub(session.last_used_ms) <= SESSION_TTL_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::command::{Effect, StepResult, Transacted};
    use crate::machine::value::Revision;
    use crate::raft::{Index, LogPosition, Term};

    fn outcome(index: u64) -> Outcome {
        let effect = Effect::Single { matched: index.is_multiple_of(2) };
        let position = LogPosition { term: Term(1), index: Index(index) };
        Outcome { position, revision: Revision(index), effect }
    }

    fn large_outcome() -> Outcome {
        let results = vec![StepResult::Read(None)];
        let transacted = Transacted { matched: true, size_bytes: MAX_SESSION_KEPT_BYTES as u64, results };
        Outcome { effect: Effect::Transaction(transacted.into()), ..outcome(20) }
    }

    fn write(sequence: u64, answered: u64) -> SessionWrite {
        SessionWrite { session: 7, sequence, answered }
    }

    fn registered() -> Sessions {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.register(7), Ok(7));
        sessions
    }

    fn perform(sessions: &mut Sessions, write: SessionWrite, outcome: Outcome) {
        assert_eq!(sessions.admit(write), Ok(None));
        sessions.record_result(write, outcome);
    }

    #[test]
    fn repeated_write_gets_its_first_result() {
        let mut sessions = registered();
        perform(&mut sessions, write(2, 0), outcome(20));
        perform(&mut sessions, write(1, 0), outcome(21));
        assert_eq!(sessions.admit(write(2, 0)), Ok(Some(outcome(20))));
        assert_eq!(sessions.admit(write(1, 0)), Ok(Some(outcome(21))));
    }

    #[test]
    fn acknowledged_write_is_not_applied_again() {
        let mut sessions = registered();
        perform(&mut sessions, write(1, 0), outcome(20));
        perform(&mut sessions, write(2, 1), outcome(22));
        assert_eq!(sessions.admit(write(1, 0)), Err(SessionError::Acknowledged));
        assert_eq!(sessions.admit(write(2, 0)), Ok(Some(outcome(22))));
    }

    #[test]
    fn writes_of_unknown_and_expired_sessions_are_rejected() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.admit(write(1, 0)), Err(SessionError::Expired));
        let mut sessions = registered();
        sessions.advance_time(SESSION_TTL_MS);
        perform(&mut sessions, write(1, 0), outcome(20));
        sessions.advance_time(SESSION_TTL_MS + 1);
        assert_eq!(sessions.admit(write(1, 0)), Err(SessionError::Expired));
        assert_eq!(sessions, Sessions { now_ms: 2 * SESSION_TTL_MS + 1, ..Sessions::default() });
    }

    #[test]
    fn sessions_and_numbers_in_flight_are_bounded() {
        let mut sessions = registered();
        assert_eq!(sessions.admit(write(MAX_AHEAD + 1, 0)), Err(SessionError::TooFarAhead));
        assert_eq!(sessions.admit(write(MAX_AHEAD + 1, 1)), Ok(None));
        for index in 8..8 + MAX_SESSIONS as u64 - 1 {
            assert_eq!(sessions.register(index), Ok(index));
        }
        assert_eq!(sessions.register(99_999), Err(SessionError::TooManySessions));
        sessions.advance_time(SESSION_TTL_MS + 1);
        assert_eq!(sessions.register(99_999), Ok(99_999));
    }

    #[test]
    fn new_session_replaces_the_one_that_was_idle_longest() {
        let mut sessions = registered();
        sessions.advance_time(1);
        for index in 8..8 + MAX_SESSIONS as u64 - 1 {
            assert_eq!(sessions.register(index), Ok(index));
        }
        sessions.advance_time(MIN_IDLE_MS - 1);
        assert_eq!(sessions.admit(write(1, 0)), Ok(None));
        assert_eq!(sessions.register(99_998), Err(SessionError::TooManySessions));
        sessions.advance_time(1);
        assert_eq!(sessions.register(99_999), Ok(99_999));
        assert_eq!(sessions.count(), MAX_SESSIONS);
        assert_eq!(sessions.admit(write(2, 0)), Ok(None));
        let of = |session| SessionWrite { session, sequence: 1, answered: 0 };
        assert_eq!(sessions.admit(of(8)), Err(SessionError::Expired));
        assert_eq!(sessions.admit(of(9)), Ok(None));
    }

    #[test]
    fn kept_results_are_bounded_until_they_are_acknowledged() {
        let mut sessions = registered();
        perform(&mut sessions, write(1, 0), large_outcome());
        assert_eq!(sessions.admit(write(2, 0)), Err(SessionError::TooManyResults));
        assert_eq!(sessions.admit(write(1, 0)), Ok(Some(large_outcome())));
        assert_eq!(sessions.admit(write(2, 1)), Ok(None));
        assert_eq!(sessions.kept_bytes, 0);

        let enough = MAX_KEPT_BYTES / MAX_SESSION_KEPT_BYTES;
        for session in 100..100 + enough as u64 {
            assert_eq!(sessions.register(session), Ok(session));
            let write = SessionWrite { session, sequence: 1, answered: 0 };
            perform(&mut sessions, write, large_outcome());
        }
        assert_eq!(sessions.admit(write(2, 1)), Err(SessionError::TooManyResults));
        // One client continues, the others do not return.
        sessions.advance_time(SESSION_TTL_MS);
        assert_eq!(sessions.admit(write(2, 1)), Err(SessionError::TooManyResults));
        sessions.advance_time(EXPIRY_PERIOD_MS);
        assert_eq!(sessions.admit(write(2, 1)), Ok(None));
        assert_eq!((sessions.count(), sessions.kept_bytes), (1, 0));
    }

    #[test]
    fn extreme_numbers_are_rejected_without_overflow() {
        let mut sessions = registered();
        assert_eq!(sessions.admit(write(u64::MAX, 0)), Err(SessionError::TooFarAhead));
        assert_eq!(sessions.admit(write(1, u64::MAX)), Err(SessionError::Acknowledged));
        assert_eq!(sessions.admit(write(u64::MAX, 0)), Err(SessionError::Acknowledged));
    }

    #[test]
    fn sessions_round_trip() {
        let mut sessions = registered();
        sessions.advance_time(5);
        perform(&mut sessions, write(3, 1), outcome(20));
        perform(&mut sessions, write(4, 1), large_outcome());
        let mut out = Vec::new();
        sessions.encode(&mut out);
        let mut input = out.into();
        assert_eq!(Sessions::decode(&mut input), Ok(sessions));
        assert!(input.is_empty());
    }
}
