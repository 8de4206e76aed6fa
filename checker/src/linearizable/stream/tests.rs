//! Compares streams with checks of whole histories. `linearizable/tests/reference.rs` compares small random
//! histories with an oracle through [`streamed`].

use expect_test::expect;
use history::{EventKind, Operation, Outcome, Process};
use serde_json::{Value, json};

use super::*;
use crate::CheckOutcome;
use crate::rows::{self, Rows};
use crate::simulation::sequence;

/// The events of operations by time; invocations come first.
fn events(rows: &Rows) -> Vec<Event> {
    let event = |row: &Operation, kind, time, value: &Value| Event {
        time,
        kind,
        process: row.process,
        node: row.node.clone(),
        f: row.f.clone(),
        key: row.key.clone(),
        value: value.clone(),
        ..Event::default()
    };
    let mut events = Vec::new();
    for row in &rows.operations {
        events.push(event(row, EventKind::Invoke, row.call, &row.input));
        let kind = match row.outcome {
            Outcome::Ok => EventKind::Ok,
            Outcome::Fail => EventKind::Fail,
            Outcome::Info => EventKind::Info,
        };
        events.extend(row.ret.map(|ret| event(row, kind, ret, &row.output)));
    }
    events.sort_by_key(|event| (event.time, event.kind != EventKind::Invoke));
    events.iter_mut().zip(0..).for_each(|(event, index)| event.index = index);
    events
}

/// The outcome of a stream that is checked up to the latest possible moment wherever `is_cut` returns `true`;
/// `None` when the model is not supported.
pub(in crate::linearizable) fn streamed(
    spec: Spec,
    rows: &Rows,
    mut is_cut: impl FnMut() -> bool,
) -> Option<CheckOutcome> {
    let mut stream = Stream::new(spec, &Budget::default())?;
    for event in events(rows) {
        let time = event.time;
        stream.push(event).unwrap();
        if is_cut() {
            let operations = stream.pairing.operations();
            let open = stream.pairing.open().into_iter().map(|at| operations.call(at)).min();
            stream.judge_until(open.map_or(time, |open| open.min(time)));
            stream.forget_completed();
        }
    }
    stream.end().unwrap();
    Some(stream.finding().result.outcome)
}

/// Writes i, then reads it, on one key; with `stale`, the last read is stale.
fn writes_and_reads(count: u64, stale: bool) -> Rows {
    let pair = |i: u64| {
        let value = if stale && i == count - 1 { i - 1 } else { i };
        [row(2 * i, "write", json!(i), json!(null)), row(2 * i + 1, "read", json!(null), json!(value))]
    };
    Rows { operations: (0..count).flat_map(pair).collect() }
}

/// A stream of registers after some events.
fn after(events: Vec<Event>, budget: &Budget) -> Stream {
    let mut stream = Stream::new(Spec::Register, budget).unwrap();
    (0..).zip(events).for_each(|(index, event)| stream.push(Event { index, ..event }).unwrap());
    stream
}

/// The `i`-th operation, a millisecond after the previous one.
fn row(i: u64, f: &str, input: Value, output: Value) -> Operation {
    let (call, ret) = (Nanos::from_millis(2 * i), Some(Nanos::from_millis(2 * i + 1)));
    let key = Some("k".to_owned());
    Operation { key, output, call, ret, outcome: Outcome::Ok, ..rows::operation(i, 1, f, input) }
}

#[test]
fn long_history_is_checked_and_discarded_as_it_grows() {
    let mut stream = Stream::new(Spec::Register, &Budget::default()).unwrap();
    let mut most_held = 0;
    for event in events(&writes_and_reads(50_000, false)) {
        stream.push(event).unwrap();
        most_held = most_held.max(stream.pairing.operations().len());
    }
    assert!(most_held <= DISCARD_AT_ONCE, "{most_held} operations were held");
    stream.judge();
    let standing = stream.standing();
    assert!(standing.until >= Nanos::from_millis(199_000), "judged until {}", standing.until);
    assert!(standing.held_bytes < 100_000, "{} bytes are held", standing.held_bytes);
    stream.end().unwrap();
    assert_eq!(stream.finding().result.outcome, CheckOutcome::Valid);
    assert_eq!(stream.counts(), Counts { ok: 100_000, fail: 0, info: 0 });
}

#[test]
fn values_keep_their_meaning_after_renumbering() {
    for (stale, expected) in [(false, CheckOutcome::Valid), (true, CheckOutcome::Violation)] {
        let mut rows = writes_and_reads(20, stale);
        for row in &mut rows.operations {
            let text = |value: &Value| if value.is_null() { Value::Null } else { json!(format!("v{value}")) };
            (row.input, row.output) = (text(&row.input), text(&row.output));
        }
        assert_eq!(streamed(Spec::Register, &rows, || true), Some(expected));
    }
}

/// Asserts that operations are valid but for the last one, in a stream that is checked and renumbered after every event.
fn assert_only_last_is_wrong(spec: Spec, operations: &[Value]) {
    let mut rows = sequence(operations.iter().flat_map(|some| some.as_array().unwrap().clone()).collect());
    assert_eq!(streamed(spec, &rows, || true), Some(CheckOutcome::Violation), "{rows:?}");
    rows.operations.pop();
    assert_eq!(streamed(spec, &rows, || true), Some(CheckOutcome::Valid), "{rows:?}");
}

/// The mismatch needs one of the two writes, so only the other one can follow the overwrite.
#[test]
fn pending_write_that_may_have_taken_effect_does_not_take_effect_again() {
    for (spec, write, read) in [(Spec::Register, "write", "read"), (Spec::Kv, "put", "get")] {
        // Equal writes are counted, others have a slot each.
        for second in ["a", "b"] {
            let pending = json!([[write, "a", "?"], [write, second, "?"], ["cas", [null, "c"], false]]);
            let shown = |value| json!([[write, "d"], [read, null, value]]);
            assert_only_last_is_wrong(spec, &[pending, shown("a"), shown(second)]);
        }
    }
}

#[test]
fn pending_operations_keep_their_values_after_renumbering() {
    let changes = json!([["write", "a"], ["cas", ["b", "c"], "?"], ["write", "d", "?"], ["write", "b"]]);
    let reads = json!([["read", null, "c"], ["read", null, "d"], ["read", null, "c"]]);
    assert_only_last_is_wrong(Spec::Register, &[changes, reads]);
    let changes = json!([["write", "a", 1], ["cas", [2, "c"], "?"], ["write", "b", 2]]);
    let reads = json!([["read", null, ["b", 2]], ["read", null, ["c", 3]], ["read", null, ["a", 3]]]);
    assert_only_last_is_wrong(Spec::VersionedRegister, &[changes, reads]);
}

/// Pending appends can precede a completed one in more orders than are kept.
#[test]
fn dropped_configurations_never_make_a_violation() {
    for (read, expected) in [("a.", CheckOutcome::Valid), ("edcba.", CheckOutcome::Unknown)] {
        let pending = ["a", "b", "c", "d", "e"].map(|text| json!(["append", text, "?"]));
        let completed = [json!(["append", "."]), json!(["get", null, read])];
        let rows = sequence(pending.into_iter().chain(completed).collect());
        assert_eq!(streamed(Spec::Kv, &rows, || true), Some(expected), "{read}");
    }
}

#[test]
fn check_stops_before_open_operations_and_recent_events() {
    let until = |events| {
        let mut stream = after(events, &Budget::default());
        stream.judge();
        stream.standing().until
    };
    let mut rows = writes_and_reads(200, false);
    assert_eq!(until(events(&rows)) + SLACK, Nanos::from_millis(799));
    rows.operations.push(Operation {
        process: Process(2),
        ret: None,
        ..row(3, "read", json!(null), json!(null))
    });
    assert_eq!(until(events(&rows)), Nanos::from_millis(6));

    let mut clock = HeldBack::default();
    for time in 1..=3 * HELD_BACK_EVENTS {
        clock.see(Nanos(time as u64));
        let held = time - clock.settled().0 as usize;
        assert!((time.min(HELD_BACK_EVENTS - EVENTS_PER_NOTE)..HELD_BACK_EVENTS).contains(&held), "{time}");
    }
}

#[test]
fn stream_without_a_result_is_not_valid() {
    let rows = sequence(json!([["write", 1, "?"]]));
    assert_eq!(streamed(Spec::Register, &rows, || false), Some(CheckOutcome::Unknown));
}

#[test]
fn violation_is_reported_before_the_end() {
    let rows = writes_and_reads(1000, true);
    let mut stream = after(events(&rows), &Budget::default());
    assert_eq!(stream.standing().broken, None, "the last moments are held back");
    stream.end().unwrap();
    let last = &rows.operations[1999];
    let broken = stream.standing().broken.unwrap();
    assert_eq!((broken.key.as_deref(), broken.index, broken.time), (Some("k"), 3998, last.ret.unwrap()));
    let finding = stream.finding();
    assert_eq!(finding.result.outcome, CheckOutcome::Violation);
    assert_eq!(
        finding.anomalies[0].explanation,
        "Key k: no order of the operations up to 3.999 s explains the result of operation 3998."
    );
}

#[test]
fn late_operation_makes_only_its_own_key_lost() {
    let late = Operation { process: Process(2), ..row(4, "read", json!(null), json!(77)) };
    let other = Operation { key: Some("other".to_owned()), ..row(4000, "read", json!(null), json!(null)) };
    let parts = [writes_and_reads(2000, false), Rows { operations: vec![late, other] }];
    let mut stream = after(parts.iter().flat_map(events).collect(), &Budget::default());
    stream.end().unwrap();
    assert_eq!(stream.standing().lost.map(|(keys, _)| keys), Some(1));
    let result = stream.finding().result;
    assert_eq!(result.outcome, CheckOutcome::Unknown);
    expect!["1 key could not be followed: operation 8000 was recorded long after it began, at 0.008 s"]
        .assert_eq(result.note.as_ref().unwrap());
}

#[test]
fn unread_pending_writes_are_deferred_until_they_are_read() {
    let mut rows = writes_and_reads(20_000, false);
    for (i, row) in rows.operations.iter_mut().enumerate() {
        row.process = Process(i as u32);
    }
    let unknown = (0..4000).map(|i| Operation {
        outcome: Outcome::Info,
        process: Process(100_000 + i as u32),
        ..row(10 * i, "write", json!(1_000_000 + i), json!(null))
    });
    rows.operations.extend(unknown.collect::<Vec<_>>());
    let reads_first =
        Operation { process: Process(9_000_000), ..row(40_000, "read", json!(null), json!(1_000_000)) };
    rows.operations.push(reads_first);
    assert_eq!(streamed(Spec::Register, &rows, || false), Some(CheckOutcome::Valid));
    let again =
        |i, value| Operation { process: Process(i), ..row(u64::from(i), "read", json!(null), json!(value)) };
    rows.operations.extend([again(40_001, 1_000_001), again(40_002, 1_000_000)]);
    assert_eq!(streamed(Spec::Register, &rows, || false), Some(CheckOutcome::Violation));
}

#[test]
fn memory_is_a_limit() {
    let budget = Budget { memory_bytes: 1, ..Budget::default() };
    let mut stream = after(events(&writes_and_reads(10, false)), &budget);
    stream.end().unwrap();
    let result = stream.finding().result;
    assert_eq!(result.outcome, CheckOutcome::Unknown);
    expect!["1 key could not be followed: the memory budget of 1 bytes is exhausted"]
        .assert_eq(result.note.as_ref().unwrap());
}
