//! What the recorded messages of Maelstrom programs say about an anomaly: that a missing value never arrived
//! at a node, or that `seq-kv` gave the node an old value. These are facts; no verdict depends on them.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use checker::Finding;
use history::{Message, Nanos, Operations, open_input};
use internal::text::{count, shortened};
use judge::run::carries;
use judge::run_health::show;
use serde_json::Value;

/// How much of the journal is read. Nothing is said about later operations.
const READ_LIMIT_BYTES: u64 = 16 << 20;
/// The part of a key or a value that is shown, in characters.
const SHOWN_CHARS: usize = 60;
const SEQUENTIAL_STORE: &str = "seq-kv";

/// Adds a sentence to the first lost value or wrong sum, if the run has a journal.
pub(super) fn add_facts(journal: &Path, operations: &Operations, findings: &mut [Finding]) -> Option<()> {
    let mut anomalies = findings.iter_mut().flat_map(|finding| &mut finding.anomalies);
    let anomaly = anomalies.find(|anomaly| matches!(&*anomaly.kind, "lost" | "wrong-sum"))?;
    let read = operations.get(operations.position_of(anomaly.contradiction?)?);
    let node = read.node?.0;
    let messages = until(journal, read.call, read.ret?)?;

    let missing = anomaly.observations.iter().find_map(|observation| observation.lacks.first());
    let fact = match missing {
        Some(value) => undelivered(&messages, &node, value),
        None => old_value(&messages, &node),
    };
    anomaly.explanation += &format!(" {}", fact?);
    Some(())
}

/// The messages up to the end of an operation, as they were sent; `None` if the journal ends before it.
fn until(journal: &Path, call: Nanos, end: Nanos) -> Option<Vec<Message>> {
    let lines = BufReader::new(open_input(journal).ok()?.take(READ_LIMIT_BYTES)).lines();
    let mut messages: Vec<Message> = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok()).collect();

    messages.retain(|message| message.sent <= end);
    messages.sort_by_key(|message| message.sent);
    (messages.last()?.sent >= call).then_some(messages)
}

/// Says that no message with a value has arrived at a node, if that is so.
fn undelivered(messages: &[Message], node: &str, value: &str) -> Option<String> {
    let is_copy = |one: &&Message| one.message.dest == node && carries(&one.message.body, value);
    let copies: Vec<&Message> = messages.iter().filter(is_copy).collect();
    if copies.iter().any(|copy| copy.arrived.is_some()) {
        return None;
    }

    let Some(last) = copies.last() else { return Some(format!("No message to {node} contains {value}.")) };
    Some(format!(
        "{node} was sent {value} in {}, last by {} at {}; none arrived, and it was not sent again.",
        count(copies.len(), "message"),
        last.message.src,
        show(last.sent)
    ))
}

/// Says that a node's last read of some key of `seq-kv` returned an old value, if that is so.
fn old_value(messages: &[Message], node: &str) -> Option<String> {
    let shown = |value: &Value| shortened(&value.to_string(), SHOWN_CHARS);
    let mut requests = BTreeMap::new();
    let mut newest = BTreeMap::new();
    let mut stale_reads = BTreeMap::new();

    for Message { sent, message, .. } in messages {
        let body = &message.body;
        if message.dest == SEQUENTIAL_STORE {
            requests.insert((&message.src, body["msg_id"].to_string()), body);
        }
        if message.src != SEQUENTIAL_STORE {
            continue;
        }
        let Some(request) = requests.remove(&(&message.dest, body["in_reply_to"].to_string())) else {
            continue;
        };

        let key = request["key"].to_string();
        match body["type"].as_str() {
            Some("write_ok") => _ = newest.insert(key, &request["value"]),
            // One that changes nothing may have matched an old state.
            Some("cas_ok") if request["from"] != request["to"] => _ = newest.insert(key, &request["to"]),
            Some("read_ok") if message.dest == node => {
                let newer = newest.get(&key).filter(|newest| ***newest != body["value"]);
                stale_reads.insert(key, newer.map(|newer| (*sent, &request["key"], &body["value"], *newer)));
            }
            _ => {}
        }
    }

    let (time, key, old, new) = stale_reads.into_values().flatten().max_by_key(|(time, ..)| *time)?;
    Some(format!(
        "At {} `{SEQUENTIAL_STORE}` answered {node}'s last read of {} with the old value {} instead of {}, \
         which sequential consistency allows.",
        show(time),
        shown(key),
        shown(old),
        shown(new)
    ))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    fn message(src: &str, dest: &str, body: Value) -> Message {
        let envelope = json!({"src": src, "dest": dest, "body": body});
        serde_json::from_value(json!({"sent": 0, "arrived": 1, "message": envelope})).unwrap()
    }

    #[test]
    fn value_is_undelivered_only_if_no_copy_arrived() {
        let copy = message("n1", "n2", json!({"messages": [4, 5]}));
        let lost = Message { arrived: None, ..copy.clone() };
        let messages = [message("n1", "n2", json!({"msg_id": 5})), lost, copy];
        let fact = |length| undelivered(&messages[..length], "n2", "5");

        expect!["No message to n2 contains 5."].assert_eq(&fact(1).unwrap());
        expect!["n2 was sent 5 in 1 message, last by n1 at 0.0 s; none arrived, and it was not sent again."]
            .assert_eq(&fact(2).unwrap());
        assert_eq!(fact(3), None);
    }

    #[test]
    fn old_value_is_named_only_for_the_last_read_of_the_node() {
        let read = message("n2", "seq-kv", json!({"type": "read", "msg_id": 1, "key": "sum"}));
        let response = |value: u64| {
            message("seq-kv", "n2", json!({"type": "read_ok", "in_reply_to": 1, "value": value}))
        };
        let messages = [
            message("n1", "seq-kv", json!({"type": "cas", "msg_id": 1, "key": "sum", "from": 3, "to": 7})),
            read.clone(),
            message("seq-kv", "n1", json!({"type": "cas_ok", "in_reply_to": 1})),
            response(3),
            read,
            response(7),
        ];

        expect![[r#"At 0.0 s `seq-kv` answered n2's last read of "sum" with the old value 3 instead of 7, which sequential consistency allows."#]].assert_eq(&old_value(&messages[..4], "n2").unwrap());
        assert_eq!(old_value(&messages[..4], "n1"), None);
        assert_eq!(old_value(&messages, "n2"), None);
    }
}
