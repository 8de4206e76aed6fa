//! Well-formed and malformed sequences of events.

use serde_json::json;

use super::*;
use crate::EventKind::{Fail, Info, Invoke, Ok};

fn event(index: u64, kind: EventKind, process: u32) -> Event {
    let (time, process) = (Nanos(index * 10), Process(process));
    Event { index, time, kind, process, f: "write".into(), value: Value::from(1), ..Event::default() }
}

fn push_all(events: &[Event]) -> Result<History, PairError> {
    let mut pairing = Pairing::default();
    for event in events {
        pairing.push(event.clone())?;
    }
    Result::Ok(pairing.finish(None))
}

#[test]
fn operation_without_completion_has_an_unknown_outcome() {
    let history = push_all(&[event(0, Invoke, 1)]).unwrap();
    assert_eq!(history.operations.outcome(0), Outcome::Info);
    assert_eq!(history.operations.get(0).effective_end(), None);
}

#[test]
fn malformed_histories_are_rejected() {
    let process = Process(1);
    let first = || event(0, Invoke, 1);
    let early = Event { time: Nanos(5), ..event(2, Ok, 1) };
    let different = |completed: &str| PairError::DifferentFunction(process, "write".into(), completed.into());
    for (events, expected) in [
        (vec![first(), Event { f: "read".into(), ..event(1, Ok, 1) }], different("read")),
        (vec![first(), Event { key: Some("k2".into()), ..event(1, Ok, 1) }], different("write k2")),
        (vec![first(), event(1, Info, 1), event(2, Invoke, 1)], PairError::ReusedAfterInfo(process)),
        (vec![first(), event(1, Info, 1), event(2, Ok, 1)], PairError::ReusedAfterInfo(process)),
        (vec![event(0, Ok, 1)], PairError::CompletionWithoutInvoke(process)),
        (vec![first(), event(1, Invoke, 1)], PairError::OverlappingInvoke(process)),
        (vec![event(1, Invoke, 1), early], PairError::TimeRunsBackwards(process, Nanos(10), Nanos(5))),
        (vec![event(4, Invoke, 1), event(4, Invoke, 2)], PairError::IndexNotGrowing(4, 4)),
    ] {
        assert_eq!(push_all(&events), Err(expected), "{events:?}");
    }
}

#[test]
fn failed_operation_has_no_result() {
    let history = push_all(&[event(0, Invoke, 1), event(1, Fail, 1)]).unwrap();
    assert_eq!(history.operations.get(0).output, Value::Null);
    assert_eq!(history.operations.ret(0), Some(Nanos(10)));
}

#[test]
fn completed_operations_can_be_removed_while_others_are_open() {
    let mut pairing = Pairing::default();
    for (index, (kind, process)) in (0..).zip([(Invoke, 1), (Invoke, 2), (Invoke, 3), (Info, 3), (Ok, 1)]) {
        pairing.push(event(index, kind, process)).unwrap();
    }
    assert_eq!(pairing.open(), vec![1]);
    let before = pairing.forget_completed();
    assert_eq!((before.len(), pairing.operations().len(), pairing.open()), (3, 1, vec![0]));
    assert_eq!(pairing.push(event(5, Ok, 2)).unwrap(), Some(0));
    assert_eq!(pairing.operations().get(0).ret, Some(Nanos(50)));
    let reused = pairing.push(event(6, Invoke, 3));
    assert_eq!(reused, Err(PairError::ReusedAfterInfo(Process(3))), "the process is still retired");
}

#[test]
fn operation_without_invocation_starts_after_the_previous_one_of_its_process() {
    let mut pairing = Pairing::with_lone_completions();
    for (index, process) in [(1, 1), (2, 2), (3, 1), (4, 2)] {
        assert_eq!(pairing.push(event(index, Ok, process)).unwrap(), Some(index as usize - 1));
    }
    let spans: Vec<_> = pairing.operations().iter().map(|row| (row.call.0, row.ret.unwrap().0)).collect();
    assert_eq!(spans, [(10, 10), (10, 20), (11, 30), (21, 40)]);
    let first = pairing.operations().get(0);
    assert_eq!((first.input, first.output), (Value::from(1), Value::Null));
}

#[test]
fn operation_without_invocation_and_argument_is_rejected() {
    let mut pairing = Pairing::with_lone_completions();
    let unknown = Event { value: Value::Null, ..event(0, Info, 1) };
    assert_eq!(pairing.push(unknown), Err(PairError::UnknownArgument(Process(1), "write".into())));
    assert!(pairing.operations().is_empty());
}

#[test]
fn operation_of_unknown_outcome_keeps_only_offsets() {
    for (f, kind, value, is_kept) in [
        ("send", Info, json!(4), true),
        ("send", Fail, json!(4), false),
        ("send", Info, json!(["3", 9]), false),
        ("txn", Info, json!([4, null]), true),
        ("txn", Info, json!([null]), false),
        ("txn", Info, json!([4, []]), false),
        ("read", Info, json!(4), false),
    ] {
        let events = [event(0, Invoke, 1), event(1, kind, 1)].map(|event| Event {
            f: f.into(),
            value: value.clone(),
            ..event
        });
        let output = push_all(&events).unwrap().operations.get(0).output;
        assert_eq!(!output.is_null(), is_kept, "{f} {kind:?} {value}");
    }
}
