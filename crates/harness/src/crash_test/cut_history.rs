//! The recorded history as its clients would have it after a crash.

use std::collections::BTreeMap;

use history::{Event, EventKind, Nanos};
use serde_json::Value;

/// Operations that are open at the cut have an unknown outcome, also those that failed later. Later ones are dropped.
pub(super) fn until(recorded: &[Event], cut: Nanos, is_message_queue: bool) -> Vec<Event> {
    let mut history = Vec::new();
    let mut open = BTreeMap::new();
    for event in recorded.iter().filter(|event| event.time < cut) {
        match event.kind {
            EventKind::Invoke => open.insert(event.process, event),
            _ => open.remove(&event.process),
        };
        history.push(event.clone());
    }

    for invoked in open.into_values() {
        let ended = Event { time: cut, intended: None, ..invoked.clone() };
        history.push(match received(recorded, invoked, cut).filter(|_| is_message_queue) {
            Some(message) => Event { kind: EventKind::Ok, value: message.clone(), ..ended },
            None => Event {
                kind: EventKind::Info,
                value: Value::Null,
                error: Some("open at the crash".to_owned()),
                ..ended
            },
        });
    }
    history
}

/// The message that an open `receive` may have acknowledged already. Its consumer has it then, and reports `ok`
/// whatever becomes of the acknowledgement. If it had not, the message only seems to be delivered twice, as it may.
fn received<'a>(recorded: &'a [Event], invoked: &Event, cut: Nanos) -> Option<&'a Value> {
    let end = recorded.iter().find(|event| event.process == invoked.process && event.time >= cut)?;
    let publishes = |event: &Event| event.f == "publish" && event.key == end.key && event.value == end.value;

    let has_message = end.f == "receive" && end.kind == EventKind::Ok && !end.value.is_null();
    (has_message && recorded.iter().any(|event| event.time < cut && publishes(event))).then_some(&end.value)
}

#[cfg(test)]
mod tests {
    use EventKind::{Fail, Info, Invoke, Ok};
    use history::Process;

    use super::*;

    /// Each event is a process, its kind, a function and a value. Its position is its time.
    fn kinds(events: &[(u32, EventKind, &str, Option<u64>)], cut: u64) -> Vec<EventKind> {
        let event = |(time, &(process, kind, f, value)): (u64, &(u32, EventKind, &str, Option<u64>))| Event {
            time: Nanos(time),
            process: Process(process),
            kind,
            f: f.to_owned(),
            value: value.into(),
            ..Event::default()
        };
        let recorded: Vec<Event> = (0..).zip(events).map(event).collect();
        until(&recorded, Nanos(cut), true).iter().map(|event| event.kind).collect()
    }

    #[test]
    fn open_operation_is_unknown_however_it_ended_later() {
        for end in [Ok, Fail, Info] {
            let events = [
                (0, Invoke, "read", None),
                (0, Ok, "read", None),
                (0, Invoke, "write", Some(1)),
                (0, end, "write", None),
                (1, Invoke, "read", None),
            ];
            assert_eq!(kinds(&events, 3), [Invoke, Ok, Invoke, Info]);
        }
    }

    #[test]
    fn open_consumer_has_its_message_if_that_was_published_before_the_cut() {
        let events =
            [(0, Invoke, "receive", None), (1, Invoke, "publish", Some(7)), (0, Ok, "receive", Some(7))];
        assert_eq!(kinds(&events, 1), [Invoke, Info]);
        assert_eq!(kinds(&events, 2), [Invoke, Invoke, Ok, Info]);
    }
}
