//! Tests of the log: changes for storage, hints, compaction and members.

use bytes::Bytes;

use super::*;

fn log(terms: &[u64]) -> Log {
    let mut log = Log::recovered(None, Membership::default(), Vec::new());
    for &term in terms {
        log.append(Term(term), Payload::Noop);
    }
    log
}

fn indices(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.index.0).collect()
}

#[test]
fn only_changes_are_handed_to_storage() {
    let mut log = log(&[1, 1]);
    assert_eq!(indices(&log.take_unwritten().entries), [1, 2]);
    assert!(!log.has_unwritten());
    log.append(Term(2), Payload::Noop);
    let unwritten = log.take_unwritten();
    assert_eq!((unwritten.truncate_from, indices(&unwritten.entries)), (None, vec![3]));
}

#[test]
fn replaced_entries_are_truncated_in_storage() {
    let mut log = log(&[1, 1, 1]);
    log.take_unwritten();
    log.truncate_from(Index(2));
    log.append(Term(2), Payload::Noop);
    let unwritten = log.take_unwritten();
    assert_eq!((unwritten.truncate_from, indices(&unwritten.entries)), (Some(Index(2)), vec![2]));
}

#[test]
fn truncation_alone_is_written_to_storage() {
    let mut log = log(&[1, 1]);
    log.take_unwritten();
    log.truncate_from(Index(2));
    assert!(log.has_unwritten());
    let unwritten = log.take_unwritten();
    assert_eq!((unwritten.truncate_from, unwritten.entries), (Some(Index(2)), vec![]));
}

#[test]
fn unwritten_entries_need_no_truncation_in_storage() {
    let mut log = log(&[1, 1]);
    log.truncate_from(Index(2));
    log.append(Term(3), Payload::Noop);
    assert_eq!(log.take_unwritten().truncate_from, None);
}

#[test]
fn hint_skips_a_whole_term() {
    let log = log(&[1, 1, 4, 4, 4, 4]);
    let hint = log.match_hint(LogPosition { term: Term(2), index: Index(9) });
    assert_eq!(hint, LogPosition { term: Term(1), index: Index(2) });
}

#[test]
fn slice_has_at_least_one_entry() {
    let mut log = log(&[1]);
    log.append(Term(1), Payload::Command(vec![0; 1000].into()));
    assert_eq!(indices(&log.slice(Index(2), 10)), [2]);
    assert_eq!(indices(&log.slice(Index(1), 100)), [1]);
    assert_eq!(indices(&log.slice(Index(3), 100)), [0; 0]);
}

#[test]
fn count_back_is_limited_in_entries_and_bytes() {
    let mut log = log(&[1]);
    for _ in 2..=5 {
        log.append(Term(1), Payload::Command(vec![0; 100].into()));
    }
    assert_eq!(log.count_back(Index(5), 3, 1000), 3);
    assert_eq!(log.count_back(Index(5), 9, 250), 2);
    assert_eq!(log.count_back(Index(5), 9, 99), 0);
    assert_eq!(log.count_back(Index(4), 9, 1000), 4);
    log.take_unwritten();
    log.compact(LogPosition { term: Term(1), index: Index(3) });
    assert_eq!(log.count_back(Index(5), 9, 1000), 2);
    assert_eq!(log.count_back(Index(3), 9, 1000), 0);
}

fn members(log: &Log) -> Vec<String> {
    log.members().voters.iter().map(ToString::to_string).collect()
}

fn naming(names: &[&str]) -> Payload {
    let ids = names.iter().map(|name| super::super::NodeId::new(name).expect("legal name"));
    Payload::Members(Membership::of_voters(ids))
}

#[test]
fn truncation_restores_the_members_of_the_previous_membership_entry() {
    let mut log = log(&[1]);
    log.append(Term(1), naming(&["a"]));
    log.append(Term(1), naming(&["a", "b"]));
    assert_eq!((members(&log), log.members_since()), (vec!["a".to_owned(), "b".to_owned()], Index(3)));
    assert_eq!(log.members_at(Index(2)).voters.len(), 1);
    log.truncate_from(Index(3));
    assert_eq!((members(&log), log.members_since()), (vec!["a".to_owned()], Index(2)));
}

#[test]
fn compacted_log_keeps_later_entries_and_its_members() {
    let mut log = log(&[1, 1]);
    log.append(Term(2), naming(&["a"]));
    log.append(Term(2), Payload::Noop);
    log.take_unwritten();
    log.compact(LogPosition { term: Term(2), index: Index(3) });
    assert_eq!(
        (log.get(Index(3)), log.term_at(Index(3)), log.term_at(Index(2))),
        (None, Some(Term(2)), None)
    );
    assert_eq!((indices(&log.slice(Index(4), 10)), members(&log)), (vec![4], vec!["a".to_owned()]));
    assert_eq!(log.append(Term(2), Payload::Noop).index, Index(5));
    assert_eq!(log.take_unwritten().truncate_from, None);
}

#[test]
fn hint_is_not_before_the_base() {
    let mut log = log(&[4, 4, 4]);
    log.take_unwritten();
    log.compact(LogPosition { term: Term(4), index: Index(2) });
    let hint = log.match_hint(LogPosition { term: Term(1), index: Index(9) });
    assert_eq!(hint, LogPosition { term: Term(4), index: Index(2) });
}

fn snapshot(last: LogPosition, members_since: Index) -> Snapshot {
    Snapshot { last, members: Membership::default(), members_since, state: Bytes::new() }
}

#[test]
fn log_after_a_snapshot_knows_which_entry_set_its_members() {
    let last = LogPosition { term: Term(2), index: Index(9) };
    let mut log = Log::recovered(Some(&snapshot(last, Index(4))), Membership::default(), Vec::new());
    assert_eq!((log.base(), log.members_since()), (last, Index(4)));
    log.append(Term(2), naming(&["a"]));
    assert_eq!((log.members_since(), log.membership_at(last.index).0), (Index(10), Index(4)));
    log.truncate_from(Index(10));
    assert_eq!(log.members_since(), Index(4));
}

#[test]
fn replaced_log_is_reset_in_storage() {
    let mut log = log(&[1, 1, 1, 1]);
    log.take_unwritten();
    let base = LogPosition { term: Term(2), index: Index(2) };
    log.replace(&snapshot(base, Index(1)));
    assert!(log.has_unwritten());
    let begun = Persist { reset_after: Some(base), ..Persist::default() };
    assert_eq!(log.take_unwritten(), begun);
    assert_eq!((log.last(), log.has_unwritten()), (base, false));
}
