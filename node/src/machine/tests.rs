//! Tests of sessions, digests, history and the snapshot encoding. `tests/http` shows what commands do.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::codec::tests::check;
use crate::raft::Term;

/// A machine and the index of its last entry.
#[derive(Default)]
struct Fixture {
    machine: Machine,
    index: u64,
}

impl Fixture {
    fn apply(&mut self, action: Action) -> Applied {
        self.index += 1;
        let position = LogPosition { term: Term(1), index: Index(self.index) };
        self.machine.apply_proposal(position, Proposal { elapsed_ms: 1, action })
    }

    fn perform(&mut self, in_session: Option<SessionWrite>, command: Command) -> Applied {
        self.apply(Action::Write { in_session, command })
    }

    fn write(&mut self, command: Command) {
        self.perform(None, command);
    }

    fn state_digest(&self) -> String {
        self.machine.state_digest(Index(self.index), &Membership::of_voters([]))
    }
}

fn put(key: &'static str, expected: Expected, value: &'static str) -> Command {
    Command::Put { key: key.into(), expected, value: value.into() }
}

fn delete(key: &'static str) -> Command {
    Command::Delete { key: key.into(), expected: Expected::Anything }
}

fn read(key: &'static str) -> Step {
    Step::Read { key: key.into() }
}

fn append(key: &'static str, element: impl Into<Bytes>) -> Step {
    Step::Append { key: key.into(), element: element.into() }
}

fn transaction(then: Vec<Step>) -> Command {
    Command::Transaction(Transaction { then, ..Transaction::default() })
}

#[test]
fn listing_is_limited_in_size() {
    let mut fixture = Fixture::default();
    for key in ["a", "b", "c"] {
        fixture.write(put(key, Expected::Anything, "12"));
    }
    let listing = fixture.machine.data.keys.listing(&Bytes::new());
    let count = |limit_bytes| listing.entries(limit_bytes).map(|entries| entries.len());
    assert_eq!((count(9), count(8)), (Some(3), None));
}

#[test]
fn repeated_write_is_applied_once_and_returns_its_first_result() {
    let mut fixture = Fixture::default();
    assert_eq!(fixture.apply(Action::Register), Applied::Registered(1));
    let in_session = |sequence| Some(SessionWrite { session: 1, sequence, answered: 0 });
    let write_all = |fixture: &mut Fixture| {
        [
            fixture.perform(in_session(1), put("k", Expected::Absent, "1")),
            fixture.perform(in_session(2), transaction(vec![append("l", "1"), read("l"), read("k")])),
            // This fails, and would succeed the second time.
            fixture.perform(in_session(3), transaction(vec![append("k", "1")])),
        ]
    };
    let first = write_all(&mut fixture);
    fixture.machine = Machine::decode(fixture.machine.view().encode()).expect("a whole state");
    fixture.write(delete("k"));
    fixture.write(delete("l"));
    assert_eq!(write_all(&mut fixture), first);
    assert_eq!(fixture.machine.data.keys.count, 0, "no write was applied again");
}

#[test]
fn one_different_entry_changes_the_digest() {
    let entry = |index, term, command: &'static str| Entry {
        index: Index(index),
        term: Term(term),
        payload: Payload::Command(command.into()),
    };
    let digest = |term, command| [entry(1, term, command), entry(2, 1, "b")].iter().fold(0, extend_chain);
    assert_eq!(digest(1, "a"), digest(1, "a"));
    assert_ne!(digest(1, "a"), digest(2, "a"));
    assert_ne!(digest(1, "a"), digest(1, "x"));
}

#[test]
fn history_has_all_changes_and_is_empty_after_a_snapshot() {
    let mut fixture = Fixture::default();
    fixture.write(transaction(vec![append("l", "1"), Step::Put { key: "a".into(), value: "1".into() }]));
    fixture.write(put("a", Expected::Value("1".into()), "2"));
    fixture.write(put("a", Expected::Value("1".into()), "3"));
    fixture.write(transaction(vec![append("l", "2"), Step::Delete { key: "a".into() }, read("l")]));
    let everything = Selection::Prefix("".into());
    let batch =
        fixture.machine.data.history.batch(Revision(1), &everything, Revision(4)).expect("nothing is gone");
    let seen: Vec<_> = batch.changes.iter().map(|(r, c)| (r.0, c.key.as_ref(), c.kind.clone())).collect();
    assert_eq!(
        seen,
        [
            (1, &b"l"[..], ChangeKind::Appended("1".into())),
            (1, b"a", ChangeKind::Put("1".into())),
            (2, b"a", ChangeKind::Put("2".into())),
            (4, b"l", ChangeKind::Appended("2".into())),
            (4, b"a", ChangeKind::Deleted),
        ]
    );
    assert_eq!(batch.next, Revision(5));
    let again = Machine::decode(fixture.machine.view().encode()).expect("a whole state");
    let gone = again.data.history.batch(Revision(4), &everything, Revision(4));
    assert_eq!(gone, Err(Compacted { oldest: Revision(5) }), "a snapshot has no history");
}

#[test]
fn state_digest_depends_on_the_state_alone() {
    let (mut one, mut other) = (Fixture::default(), Fixture::default());
    one.write(put("a", Expected::Anything, "1"));
    one.write(put("b", Expected::Anything, "2"));
    other.write(put("a", Expected::Anything, "1"));
    other.write(put("b", Expected::Anything, "3"));
    assert_ne!(one.state_digest(), other.state_digest());
    for fixture in [&mut one, &mut other] {
        fixture.write(delete("b"));
    }
    assert_eq!(one.state_digest(), other.state_digest());
    let alone = Membership::of_voters([crate::raft::NodeId::new("n1").expect("a legal name")]);
    assert_ne!(one.machine.state_digest(Index(3), &alone), one.state_digest());
}

#[test]
fn commands_and_results_round_trip() {
    check::<Proposal>();
    check::<Outcome>();
}

proptest! {
    #[test]
    fn state_and_its_digest_round_trip(commands in vec(Command::any(), 0..24)) {
        let mut fixture = Fixture::default();
        fixture.apply(Action::Register);
        for (sequence, command) in (1_u64..).zip(commands) {
            let in_session = Some(SessionWrite { session: 1, sequence, answered: sequence / 2 });
            fixture.perform(in_session.filter(|_| sequence.is_multiple_of(3)), command);
        }
        let encoded = fixture.machine.view().encode();
        let again = Machine::decode(encoded.clone()).expect("a whole state");
        prop_assert_eq!(again.view().encode(), encoded.clone());
        let again = Fixture { machine: again, index: fixture.index };
        prop_assert_eq!(again.state_digest(), fixture.state_digest());
        prop_assert!(Machine::decode(encoded.slice(..encoded.len() - 1)).is_err());
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in vec(any::<u8>(), 0..64)) {
        let _ = Machine::decode([&[STATE_VERSION], &bytes[..]].concat().into());
    }
}
