//! Reference implementations of all objects over raw JSON, shared by simulated histories and the oracles of all checks. They share
//! no code with the models.

use serde_json::{Value, json};

use crate::Spec;

/// The initial state.
pub(crate) fn empty(spec: Spec) -> Value {
    match spec {
        Spec::Register | Spec::Kv => Value::Null,
        Spec::VersionedRegister => json!([null, 0]),
        Spec::Counter => json!(0),
        Spec::Mutex => json!([false, 0]),
        _ => json!([]),
    }
}

/// Changes the state and returns the output of an operation. Versions and tokens increase by one.
pub(crate) fn apply(spec: Spec, f: &str, input: &Value, state: &mut Value) -> Value {
    match (spec, f) {
        (_, "read" | "get") => state.clone(),
        (Spec::VersionedRegister, "cas") if state[1] != input[0] => json!(false),
        (Spec::VersionedRegister, _) => {
            let version = json!(number(&state[1]) + 1);
            *state = json!([if f == "cas" { &input[1] } else { input }, version]);
            version
        }
        (Spec::Mutex, _) if (state[0] == true) == (f == "acquire") => json!(false),
        (Spec::Mutex, "acquire") => {
            let token = json!(number(&state[1]) + 1);
            *state = json!([true, token]);
            token
        }
        (Spec::Mutex, _) => replace(state, json!([false, state[1]])),
        (Spec::Counter, _) => replace(state, json!(integer(state) + integer(input))),
        (Spec::Kv, "append") => {
            replace(state, json!([state, input].map(|text| text.as_str().unwrap_or_default()).concat()))
        }
        (Spec::Register | Spec::Kv, "cas") if *state != input[0] => json!(false),
        (Spec::Register | Spec::Kv, "cas") => {
            *state = input[1].clone();
            json!(true)
        }
        (Spec::Register | Spec::Kv, _) => replace(state, input.clone()),
        _ => apply_to_list(f, input, state.as_array_mut().expect("a list")),
    }
}

fn replace(state: &mut Value, new: Value) -> Value {
    *state = new;
    Value::Null
}

fn apply_to_list(f: &str, input: &Value, list: &mut Vec<Value>) -> Value {
    match f {
        "contains" => return json!(list.contains(input)),
        "remove" => list.retain(|element| element != input),
        "add" if list.contains(input) => {}
        "add" | "append" | "enqueue" | "push" => list.push(input.clone()),
        "dequeue" if !list.is_empty() => return list.remove(0),
        "dequeue" | "pop" => return list.pop().unwrap_or_default(),
        _ => panic!("no function {f}"),
    }
    Value::Null
}

fn number(value: &Value) -> u64 {
    value.as_u64().expect("a version or a token")
}

fn integer(value: &Value) -> i64 {
    value.as_i64().expect("an integer")
}

/// Like [`apply`]. `choice` decides what an object leaves open: which element of an unordered queue is removed, and whether a
/// version or a token is skipped.
pub(crate) fn take_effect(spec: Spec, f: &str, input: &Value, state: &mut Value, choice: usize) -> Value {
    if let (Spec::UnorderedQueue, Value::Array(elements)) = (spec, &mut *state)
        && !elements.is_empty()
    {
        let any = choice % elements.len();
        elements.swap(0, any);
    }
    let output = apply(spec, f, input, state);
    match (spec, output.as_u64()) {
        (Spec::VersionedRegister | Spec::Mutex, Some(number)) => {
            state[1] = json!(number + (choice % 2) as u64);
            state[1].clone()
        }
        _ => output,
    }
}
