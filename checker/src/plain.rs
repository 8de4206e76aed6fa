//! Reference implementations of all objects over raw JSON, shared by simulated histories and the oracles of all checks. They share
//! no code with the models.

#[cfg(test)]
use history::{Operation, Outcome};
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

/// All possible states after an operation with its recorded output. Unlike in [`apply`], versions and tokens
/// may increase by any amount, and a queue without an order may remove any element.
#[cfg(test)]
pub(crate) fn steps(spec: Spec, operation: &Operation, state: &Value) -> Vec<Value> {
    let (f, input) = (operation.f.as_str(), &operation.input);
    let known = operation.outcome == Outcome::Ok;
    let mut after = state.clone();
    let output = apply(spec, f, input, &mut after);
    match (spec, f) {
        (Spec::UnorderedQueue, "dequeue") if !known || !operation.output.is_null() => {
            let list = state.as_array().unwrap();
            let removed = (0..list.len()).filter(|at| !known || operation.output == list[*at]);
            let nexts = removed.map(|at| json!([&list[..at], &list[at + 1..]].concat()));
            nexts.chain((!known).then(|| state.clone())).collect()
        }
        (Spec::Set, "read") if known => {
            let sorted = |value: &Value| {
                let mut list: Vec<String> =
                    value.as_array().unwrap().iter().map(ToString::to_string).collect();
                list.sort();
                list
            };
            if sorted(state) == sorted(&operation.output) { vec![state.clone()] } else { vec![] }
        }
        (Spec::Mutex, "acquire") if known && operation.output.is_u64() => {
            let fits = state[0] == false && operation.output.as_u64() > state[1].as_u64();
            if fits { vec![json!([true, operation.output])] } else { vec![] }
        }
        (Spec::VersionedRegister, "write" | "cas") if !known || operation.output.is_u64() => {
            let version = state[1].as_u64().unwrap();
            let (matches, new) = if f == "cas" { (state[1] == input[0], &input[1]) } else { (true, input) };
            let mut nexts = if matches || known { vec![] } else { vec![state.clone()] };
            let possible = (version + 1..version + 13).filter(|_| matches).map(|next| json!(next));
            nexts.extend(
                possible.filter(|next| !known || *next == operation.output).map(|next| json!([new, next])),
            );
            nexts
        }
        _ if known && operation.output != output => vec![],
        _ => vec![after],
    }
}

/// The state of a lock or semaphore after an operation of a client, if it can have its output there. The node is the client,
/// and a state is the largest token with the client of each permit.
#[cfg(test)]
pub(crate) fn permits(
    (limit, is_shared): (usize, bool),
    operation: &Operation,
    state: &Value,
) -> Option<Value> {
    let client = json!(operation.node.as_ref().map(ToString::to_string));
    let mut holders = state[1].as_array().unwrap().clone();
    let output = operation.output.get("fence").unwrap_or(&operation.output);
    let is_held = if is_shared { holders.len() >= limit } else { !holders.is_empty() };
    if *output == false {
        return (is_held || operation.f == "release").then(|| state.clone());
    }
    let own = holders.iter().position(|holder| *holder == client);
    let is_possible = match operation.f.as_str() {
        "release" => own.map(|own| holders.remove(own)).is_some(),
        _ => holders.len() < limit && (is_shared || own.is_some() || holders.is_empty()),
    };
    if !is_possible {
        return (operation.outcome != Outcome::Ok).then(|| state.clone());
    }
    let mut token = state[0].as_u64().unwrap();
    if operation.f == "acquire" {
        let least = token + u64::from(holders.is_empty());
        let shown = output.as_u64().filter(|token| !is_shared && *token > 0);
        token = shown.unwrap_or(token);
        if shown.is_some_and(|shown| shown < least) {
            return None;
        }
        holders.push(client);
        holders.sort_by_key(ToString::to_string);
    }
    Some(json!([token, holders]))
}
