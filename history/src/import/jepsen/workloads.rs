//! Converts operations of Jepsen's workloads to those that the checkers expect.
//!
//! | workload | Jepsen | shakedown |
//! |---|---|---|
//! | bank | `:transfer {:from 1 :to 2 :amount 3}` | `transfer ["1", "2", 3]` |
//! | multi-register | `:txn [[:read :a 4] [:write :b 5]]` | `txn [["r", "a", 4], ["w", "b", 5]]` |
//! | multi-register with independent keys | `:read [7 [[:r 1 4]]]` | `txn [["r", "7/1", 4]]` |
//! | Kafka | `:send [[:send 3 9]]` -> `[[:send 3 [0 9]]]` | `send ["3", 9]` -> `0` |
//! | | `:poll [[:poll]]` -> `[[:poll {3 [[0 9]]}]]` | `poll` -> `[["3", 0, 9]]` |
//! | | `:txn` of several of them | `txn [["send", "3", 9], ["poll"]]` |
//! | counter | `:increment nil`, `:decrement 2` | `add 1`, `add -2` |
//! | Adya's G2 | `:insert [7 [nil 1]]` | `insert [null, 1]` of key `7` |
//! | Maelstrom's echo | `:echo "a"` -> `{:type "echo_ok" :echo "a"}` | `echo "a"` -> `"a"` |
//!
//! All other operations are not changed. A `:read` of `nil` in a multi-register has an unknown result in Knossos, so by default it is
//! omitted. Consumers of Kafka only seek to the beginning at the end of a test, so their polls belong to the final phase.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use crate::import::key_text;
use crate::import::omissions::{self, Omission, Omitted};
use crate::import::record::has_steps;
use crate::steps::{self, Mismatch};
use crate::{Event, EventKind, Process};

/// The functions of the key-value logs in Porcupine's test data.
pub(in crate::import) const PORCUPINE: [&str; 3] = ["get", "put", "append"];

/// The functions of counters, and their signs.
const SIGNS: [(&str, i64); 5] = [("increment", 1), ("incr", 1), ("inc", 1), ("decrement", -1), ("dec", -1)];

/// Functions that record a fault, although their process has a number like a client.
pub(super) const FAULTS: [&str; 3] = ["nemesis", "start-partition", "stop-partition"];

/// Converts the events of a file, one by one.
#[derive(Default)]
pub(in crate::import) struct Workloads {
    /// Consumers that have sought to the beginning.
    final_consumers: FxHashSet<Process>,
    /// The functions of open operations that were renamed: the original and the new name.
    renamed: FxHashMap<Process, [String; 2]>,
    /// The processes whose open operation is a `put` that became a `delete`.
    deleting: FxHashSet<Process>,
    /// The functions of the file that became `add`.
    pub(in crate::import) additions: Vec<String>,
    /// The steps of open operations, if the conversion drops parts of their completions.
    invoked: FxHashMap<Process, Vec<Value>>,
    /// Whether such steps were compared, so that the converted ones must not be.
    pub(in crate::import) has_compared_steps: bool,
    pub(in crate::import) omissions: Vec<Omission>,
    /// See [`Choices::is_nil_absent`](crate::import::Choices::is_nil_absent).
    pub(in crate::import) is_nil_absent: bool,
    /// The number of reads of `nil` in multi-registers that were omitted.
    pub(in crate::import) nil_reads: u64,
}

/// The kind of an operation, detected by function and value.
enum Kind {
    Transfer,
    MultiRegister,
    Kafka,
    Assignment,
    /// A send or the result of a poll in shakedown's own form.
    Messages,
    Sign(i64),
    GuardedInsert,
    /// The whole reply to an `echo`.
    EchoReply,
}

/// Whether the operation has a format that only Jepsen uses.
pub(in crate::import) fn is_of_jepsen(f: &str, value: &Value) -> bool {
    kind(f, value).is_some_and(|kind| !matches!(kind, Kind::Assignment | Kind::Messages | Kind::Sign(_)))
}

fn kind(f: &str, value: &Value) -> Option<Kind> {
    let keyed = independent(value).map(|(_, inner)| inner);
    let has_only = |names: &[&str]| has_steps(keyed.unwrap_or(value), |step| names.contains(&step));
    match f {
        "transfer" | "insert" | "delete" if value.get("from").is_some() => Some(Kind::Transfer),
        "echo" => (value["type"] == "echo_ok").then_some(Kind::EchoReply),
        "insert" => is_guarded_insert(keyed?).then_some(Kind::GuardedInsert),
        "txn" | "send" | "poll" if has_only(&["send", "poll"]) => Some(Kind::Kafka),
        "send" | "poll" if value.is_array() => Some(Kind::Messages),
        "assign" | "subscribe" | "crash" | "debug-topic-partitions" => Some(Kind::Assignment),
        "txn" | "read" | "write" if keyed.is_none() && has_only(&["r", "w"]) => None,
        "txn" | "read" | "write" => has_only(&["r", "w", "read", "write"]).then_some(Kind::MultiRegister),
        _ => SIGNS.iter().find(|(name, _)| *name == f).map(|(_, sign)| Kind::Sign(*sign)),
    }
}

/// Whether a row is one of Adya's G2 workload, which has one of two ids.
pub(in crate::import) fn is_guarded_insert(row: &Value) -> bool {
    row.as_array().is_some_and(|ids| ids.len() == 2 && ids[0].is_null() != ids[1].is_null())
}

/// The parts of `[key value]`, if the value is a list.
fn independent(value: &Value) -> Option<(&Value, &Value)> {
    match value.as_array()?.as_slice() {
        [key, value] if !key.is_array() && value.is_array() => Some((key, value)),
        _ => None,
    }
}

impl Workloads {
    /// Compares a completion with its invocation before [`Self::translate`] drops the keys and values of sends, and reads of `nil`.
    pub(in crate::import) fn compare_steps(&mut self, line: u64, event: &Event) -> Result<(), Mismatch> {
        let steps = || match kind(&event.f, &event.value)? {
            Kind::Kafka => Some(event.value.as_array()?.iter().map(sent).collect()),
            Kind::MultiRegister => Some(registers(&event.value, |_| true)),
            _ => None,
        };

        let invoked = self.invoked.remove(&event.process);
        match (event.kind, invoked) {
            (EventKind::Invoke, _) => self.invoked.extend(steps().map(|steps| (event.process, steps))),
            (EventKind::Ok, Some(invoked)) => {
                let is_change = |step: &Value| step[0] == "w" || step[0] == "send";
                if !event.value.is_null() || !invoked.iter().all(is_change) {
                    self.has_compared_steps = true;
                    let unconverted = || event.value.as_array().cloned().unwrap_or_default();
                    let completed = steps().unwrap_or_else(unconverted);

                    // The offsets of sends are right whatever was sent, and can still prove a violation.
                    steps::compare(&Vec::from_iter(invoked.iter().map(without_message)), &completed)?;
                    if steps::compare(&invoked, &completed).is_err() {
                        omissions::add(&mut self.omissions, Omitted::ChangedArgument, line, 1);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Converts an event; `false` if it has no equivalent.
    pub(in crate::import) fn translate(&mut self, event: &mut Event) -> bool {
        let renamed = self.renamed.remove(&event.process).filter(|_| event.kind != EventKind::Invoke);
        let Some(kind) = kind(&event.f, &event.value) else {
            // A completion without a value has the kind of its invocation.
            if let Some([_, new]) = renamed.filter(|[original, _]| *original == event.f) {
                event.f = new;
            }
            return true;
        };
        let original = event.f.clone();
        // Partitions are text, as in Jepsen's results.
        let as_text = |partition: &mut Value| *partition = key_text(partition.take()).into();
        let parts = event.value.as_array_mut().into_iter().flatten();
        match kind {
            Kind::Transfer => transfer(event),
            Kind::EchoReply => event.value = event.value["echo"].take(),
            Kind::MultiRegister => self.nil_reads += multi_register(event, self.is_nil_absent),
            Kind::GuardedInsert => {
                (event.key, event.value) = (Some(key_text(event.value[0].take())), event.value[1].take());
            }
            Kind::Sign(sign) => {
                if !self.additions.contains(&original) {
                    self.additions.push(original.clone());
                }
                (event.f, event.value) = ("add".into(), signed(event.kind, &event.value, sign))
            }
            Kind::Assignment if event.f == "debug-topic-partitions" => return false,
            Kind::Assignment => {
                parts.for_each(as_text);
                if event.is_final {
                    self.final_consumers.insert(event.process);
                } else {
                    self.final_consumers.remove(&event.process);
                }
            }
            Kind::Messages if event.f == "send" => parts.take(1).for_each(as_text),
            Kind::Messages => parts.filter_map(|message| message.get_mut(0)).for_each(as_text),
            Kind::Kafka => {
                event.is_final |= self.final_consumers.contains(&event.process);
                kafka(event);
            }
        }
        if event.kind == EventKind::Invoke && event.f != original {
            self.renamed.insert(event.process, [original, event.f.clone()]);
        }
        true
    }

    /// Converts an event of the key-value logs in Porcupine's test data, in which an absent key is the empty string.
    ///
    /// A `get` of `""` becomes `null`, and a `put` of `""` becomes `delete`. An `append` of `""` to an absent key is rejected,
    /// because the key is then present in the model `kv`, but still absent in Porcupine.
    pub(in crate::import) fn translate_porcupine(&mut self, event: &mut Event) -> Result<(), String> {
        let (is_empty, is_invocation) = (event.value == "", event.kind == EventKind::Invoke);
        match event.f.as_str() {
            f if !PORCUPINE.contains(&f) => {
                return Err(format!("function `{f}` is none of {}", PORCUPINE.join(", ")));
            }
            _ if event.key.is_none() => return Err("the operation has no `key`".into()),
            "append" if is_empty => return Err("`append` of an empty string is not supported".into()),
            "get" if is_empty => event.value = Value::Null,
            "put" if is_invocation && is_empty || !is_invocation && self.deleting.remove(&event.process) => {
                self.deleting.extend(is_invocation.then_some(event.process));
                (event.f, event.value) = ("delete".into(), Value::Null);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Accounts become text, because the balances are maps, whose keys are text.
fn transfer(event: &mut Event) {
    let account = |name: &str| json!(key_text(event.value[name].clone()));
    let (from, to, amount) = (account("from"), account("to"), event.value["amount"].clone());
    event.value = match event.f.as_str() {
        "transfer" => json!([from, to, amount]),
        "insert" => json!([to, from, amount]),
        _ => json!([from, to]),
    };
}

/// Returns the number of reads that it omits.
fn multi_register(event: &mut Event, is_nil_absent: bool) -> u64 {
    let may_be_unknown = event.kind == EventKind::Ok && !is_nil_absent;
    let is_unknown = |step: &Value| may_be_unknown && step[0] == "read" && step[2].is_null();
    let omitted = registers(&event.value, is_unknown).len();

    event.value = registers(&event.value, |step| !is_unknown(step)).into();
    event.f = "txn".into();
    omitted as u64
}

/// Some steps of an operation on a multi-register, as those of a transaction.
fn registers(value: &Value, is_kept: impl Fn(&Value) -> bool) -> Vec<Value> {
    let (key, steps) = independent(value).unzip();
    let key = key.cloned().map(key_text);
    let steps = steps.unwrap_or(value);
    let known = steps.as_array().into_iter().flatten().filter(|step| is_kept(step));
    let steps = known.map(|step| {
        let name = if step[0] == "read" || step[0] == "r" { "r" } else { "w" };
        let register = key.as_ref().map(|key| json!(format!("{key}/{}", key_text(step[1].clone()))));
        json!([name, register.unwrap_or_else(|| step[1].clone()), step[2]])
    });
    steps.collect()
}

/// The signed argument of a counter. Completions have no value.
fn signed(kind: EventKind, value: &Value, sign: i64) -> Value {
    match value {
        Value::Array(pair) if pair.len() == 2 => json!([pair[0], signed(kind, &pair[1], sign)]),
        _ if kind != EventKind::Invoke => Value::Null,
        Value::Null => sign.into(),
        Value::Number(number) => number.as_i64().map_or(Value::Null, |number| (sign * number).into()),
        other => other.clone(),
    }
}

/// Sends and polls: the arguments of an invocation, or the results of a completion.
fn kafka(event: &mut Event) {
    let steps = std::mem::take(&mut event.value);
    let steps = steps.as_array().map_or(&[][..], Vec::as_slice);
    let part = match event.kind {
        EventKind::Ok => result,
        EventKind::Info => offset,
        _ => request,
    };
    let mut parts: Vec<Value> = steps.iter().map(part).collect();
    let name = steps.first().map_or("txn", |step| step[0].as_str().unwrap_or("txn"));
    event.f = if parts.len() == 1 { name } else { "txn" }.to_owned();
    event.value = match (event.kind, event.f.as_str()) {
        (EventKind::Ok | EventKind::Info | EventKind::Invoke, "txn") => parts.into(),
        (EventKind::Ok | EventKind::Info, _) => parts.remove(0),
        (EventKind::Invoke, "send") => parts[0].as_array().map_or(&[][..], |part| &part[1..]).into(),
        _ => Value::Null,
    };
}

fn request(step: &Value) -> Value {
    match step[0].as_str() {
        Some("send") => json!(["send", key_text(step[1].clone()), step[2]]),
        _ => json!(["poll"]),
    }
}

/// A step without its offset or its polled messages.
fn sent(step: &Value) -> Value {
    match step[0].as_str() {
        Some("send") => json!(["send", step[1], step[2].get(1).unwrap_or(&step[2])]),
        _ => json!(["poll"]),
    }
}

fn without_message(step: &Value) -> Value {
    if step[0] == "send" { json!(["send", step[1]]) } else { step.clone() }
}

/// The offset of a sent message, which can be known although the outcome is not.
fn offset(step: &Value) -> Value {
    step[2].get(0).cloned().unwrap_or_default()
}

/// The offset of a sent message, or the messages of a poll.
fn result(step: &Value) -> Value {
    if step[0] == "send" {
        return offset(step);
    }
    let partitions = step[1].as_object().into_iter().flatten();
    let messages = partitions.flat_map(|(partition, messages)| {
        let messages = messages.as_array().into_iter().flatten();
        messages.map(move |message| json!([partition, message[0], message[1]]))
    });
    messages.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EventKind::{Info, Invoke, Ok};

    /// Function and value of the converted event.
    fn translated(workloads: &mut Workloads, kind: EventKind, f: &str, value: Value) -> Option<String> {
        let mut event = Event { kind, f: f.into(), value, ..Event::default() };
        workloads.translate(&mut event).then(|| format!("{} {}", event.f, event.value))
    }

    fn alone(kind: EventKind, f: &str, value: Value) -> Option<String> {
        translated(&mut Workloads::default(), kind, f, value)
    }

    #[test]
    fn arguments_are_converted() {
        for (f, value, expected) in [
            ("transfer", json!({"from": 1, "to": 2, "amount": 3}), r#"transfer ["1","2",3]"#),
            ("insert", json!({"from": 1, "to": 9, "amount": 3}), r#"insert ["9","1",3]"#),
            ("txn", json!([["read", "a", null], ["write", "b", 5]]), r#"txn [["r","a",null],["w","b",5]]"#),
            ("read", json!([7, [["r", 1, null]]]), r#"txn [["r","7/1",null]]"#),
            ("send", json!([["send", 3, 9]]), r#"send ["3",9]"#),
            ("poll", json!([["poll"]]), "poll null"),
            ("txn", json!([["send", 3, 9], ["poll"]]), r#"txn [["send","3",9],["poll"]]"#),
            ("send", json!([3, 9]), r#"send ["3",9]"#),
            ("assign", json!([3, 4]), r#"assign ["3","4"]"#),
            ("increment", json!(null), "add 1"),
            ("decrement", json!(2), "add -2"),
            ("decrement", json!(["k", 2]), r#"add ["k",-2]"#),
            ("insert", json!([7, [null, 1]]), "insert [null,1]"),
        ] {
            assert_eq!(alone(Invoke, f, value).unwrap(), expected);
        }
    }

    #[test]
    fn results_are_converted() {
        for (f, value, expected) in [
            ("txn", json!([["read", "a", null], ["read", "b", 5]]), r#"txn [["r","b",5]]"#),
            ("send", json!([["send", 3, [0, 9]]]), "send 0"),
            ("send", json!([["send", 3, 9]]), "send null"),
            ("poll", json!([["poll", {"3": [[0, 9], [1, 8]]}]]), r#"poll [["3",0,9],["3",1,8]]"#),
            ("poll", json!([[3, 0, 9]]), r#"poll [["3",0,9]]"#),
            ("txn", json!([["send", 3, [2, 7]], ["poll", {}]]), "txn [2,[]]"),
            ("increment", json!(17), "add null"),
        ] {
            assert_eq!(alone(Ok, f, value).unwrap(), expected);
        }
    }

    #[test]
    fn completion_without_value_has_the_function_of_its_invocation() {
        for (f, value) in
            [("send", json!([["send", 3, 9], ["send", 4, 9]])), ("read", json!([7, [["r", 1, null]]]))]
        {
            let mut workloads = Workloads::default();
            translated(&mut workloads, Invoke, f, value);
            assert_eq!(translated(&mut workloads, Info, f, json!(null)).unwrap(), "txn null");
        }
    }

    #[test]
    fn other_operations_are_not_changed() {
        for (f, value) in [
            ("read", json!({"1": 7})),
            ("read", json!([1, [2, 3]])),
            ("write", json!({"from": 1})),
            ("txn", json!([["r", 1, null], ["append", 1, 2]])),
            ("txn", json!([["r", 1, null], ["w", 1, 2]])),
            ("insert", json!([1, 2])),
            ("enqueue", json!([["send", 1, 2]])),
        ] {
            assert_eq!(alone(Invoke, f, value.clone()).unwrap(), format!("{f} {value}"));
        }
        assert_eq!(alone(Invoke, "debug-topic-partitions", json!([1])), None);
    }

    #[test]
    fn polls_are_final_while_their_consumer_has_sought_to_the_beginning() {
        let mut workloads = Workloads::default();
        let mut is_final = |process, f: &str, is_final| {
            let value = if f == "poll" { json!([["poll"]]) } else { json!([3]) };
            let mut event =
                Event { process: Process(process), f: f.into(), value, is_final, ..Event::default() };
            workloads.translate(&mut event) && event.is_final
        };
        is_final(0, "assign", true);
        assert!(is_final(0, "poll", false) && !is_final(1, "poll", false));
        is_final(0, "assign", false);
        assert!(!is_final(0, "poll", false));
    }
}
