//! Tests of repeated writes, expiry and limits of sessions.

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
