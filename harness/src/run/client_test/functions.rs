//! Each function once, without faults.

use serde_json::{Value, json};
use targets::Target;
use targets::program::Functions;
use workloads::message_queue::Delivery;
use workloads::{Completion, Feature, Guard, Request, Step};

use super::bug::Bug;
use super::output::Output;
use super::tested::{Exchange, TestedClient};
use crate::plan::own_workload;

/// Calls each function, and prints the exchanges; returns the number of wrong answers.
pub(super) async fn call_all(
    offered: &[Feature],
    tested: &mut TestedClient,
    output: &Output<'_>,
) -> anyhow::Result<usize> {
    let mut wrong = 0;
    for Call { request, expected } in calls(offered) {
        let exchange = answered(&request, &expected, tested).await?;
        match &exchange.problem {
            _ if expected.is_met_by(&exchange) => output.exchange(&exchange),
            Some(problem) => output.bug(exchange.function, Bug::Protocol, &exchange, problem),
            None => output.bug(exchange.function, Bug::Function, &exchange, &format!("expected: {expected}")),
        }
        wrong += usize::from(!expected.is_met_by(&exchange));
    }
    Ok(wrong)
}

/// Calls a function until it answers as expected, as long as it has no effect before.
async fn answered(
    request: &Request,
    expected: &Expected,
    tested: &mut TestedClient,
) -> anyhow::Result<Exchange> {
    let had_no_effect = |exchange: &Exchange| match &exchange.completion {
        // A compare-and-set that did not match, or an empty queue.
        Completion::Ok(answer) => request.is_read() || *answer == false || answer.is_null(),
        Completion::Fail(_) => true,
        Completion::Info(_) => false,
    };
    tested.repeat(request, |exchange| expected.is_met_by(exchange) || !had_no_effect(exchange)).await
}

/// A request, and the answer that it must have.
struct Call {
    request: Request,
    expected: Expected,
}

/// The time to live of a lease that must not expire.
const LEASE_SECONDS: i64 = 600;

/// What an answer must be.
#[derive(Debug, PartialEq)]
enum Expected {
    /// Any value.
    Anything,
    /// This value.
    This(Value),
    /// A list with this element, or a message with this value.
    With(i64),
}

impl Expected {
    fn is_met_by(&self, exchange: &Exchange) -> bool {
        matches!(&exchange.completion, Completion::Ok(answer) if self.fits(answer))
    }

    fn fits(&self, answer: &Value) -> bool {
        match self {
            Self::Anything => true,
            Self::This(value) => value == answer,
            Self::With(element) => answer
                .as_array()
                .is_some_and(|all| all.iter().any(|one| *one == *element || one[2] == *element)),
        }
    }
}

impl std::fmt::Display for Expected {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Anything => f.write_str("success"),
            Self::This(value) => value.fmt(f),
            Self::With(element) => write!(f, "a list with {element}"),
        }
    }
}

/// The calls of all offered functions, each on keys of its own.
fn calls(offered: &[Feature]) -> Vec<Call> {
    offered.iter().flat_map(|feature| calls_of(*feature, offered)).collect()
}

fn calls_of(feature: Feature, offered: &[Feature]) -> Vec<Call> {
    let (register, list, guarded) = ("k1", "k2", "k3");
    let (queue, messages, partition) = ("q1", "q2", "p1");
    let key = str::to_owned;
    let write = |key: &str, value| Request::Write { key: key.to_owned(), value };
    let read = |key: &str| Request::Read { key: key.to_owned() };
    let call = |request, expected| Call { request, expected };
    let transaction = |steps, expected| call(Request::transaction(steps), expected);
    match feature {
        Feature::Registers => {
            vec![call(write(register, 1), Expected::Anything), call(read(register), Expected::This(json!(1)))]
        }
        // An absent register never matches.
        Feature::CompareAndSet if offered.contains(&Feature::Registers) => {
            let cas = |expected, new| Request::Cas { key: key(register), expected, new };
            vec![call(cas(1, 2), Expected::This(json!(true))), call(cas(1, 3), Expected::This(json!(false)))]
        }
        Feature::Deletes if offered.contains(&Feature::Registers) => vec![
            call(write("k4", 1), Expected::Anything),
            call(Request::Delete { key: key("k4") }, Expected::Anything),
            call(read("k4"), Expected::This(Value::Null)),
        ],
        Feature::Creates => {
            let create = |value| Request::Create { key: key("k5"), value };
            vec![call(create(1), Expected::This(json!(true))), call(create(2), Expected::This(json!(false)))]
        }
        Feature::Set => {
            vec![
                call(Request::Add { element: 1 }, Expected::Anything),
                call(Request::ReadAll, Expected::With(1)),
            ]
        }
        Feature::Transactions => vec![
            transaction(vec![Step::Write { key: key(guarded), value: 1 }], Expected::Anything),
            transaction(vec![Step::Read { key: key(guarded) }], Expected::This(json!([["r", guarded, 1]]))),
        ],
        Feature::Lists => vec![
            transaction(vec![Step::Append { key: key(list), element: 1 }], Expected::Anything),
            transaction(vec![Step::Read { key: key(list) }], Expected::This(json!([["r", list, [1]]]))),
        ],
        Feature::Guards => {
            let guards = vec![Guard { key: key(guarded), expected: Some(9) }];
            let steps = vec![Step::Write { key: key(guarded), value: 2 }];
            vec![call(Request::Transaction { guards, steps }, Expected::This(json!(false)))]
        }
        Feature::Leases => {
            let renew = |name| Request::Renew { key: key(name), seconds: LEASE_SECONDS };
            vec![
                call(Request::Grant { key: key("k6"), seconds: LEASE_SECONDS }, Expected::Anything),
                call(renew("k6"), Expected::This(json!(true))),
                call(renew("k7"), Expected::This(json!(false))),
            ]
        }
        Feature::Queues => vec![
            call(Request::Enqueue { key: key(queue), value: 1 }, Expected::Anything),
            call(Request::Dequeue { key: key(queue) }, Expected::This(json!(1))),
        ],
        Feature::MessageQueues => {
            let take = |acknowledges| Request::Deliver(Delivery { key: key(messages), acknowledges });
            vec![
                call(Request::Publish { key: key(messages), value: 1 }, Expected::Anything),
                call(take(false), Expected::This(json!(1))),
                call(take(true), Expected::This(json!(1))),
            ]
        }
        Feature::Logs => vec![
            call(Request::Send { partition: key(partition), value: 1 }, Expected::Anything),
            call(Request::Poll { positions: [(key(partition), 0)].into() }, Expected::With(1)),
        ],
        _ => Vec::new(),
    }
}

/// The functions that the client would have to offer for further workloads, with these workloads.
pub(super) fn missing(target: &dyn Target) -> Vec<(String, Vec<&'static str>)> {
    let mut all: Vec<(String, Vec<&'static str>)> = Vec::new();
    for workload in own_workload::all_of(target) {
        let lacks = workload.native().map_or_else(|| target.lacks(&*workload), |native| vec![native]);
        let possible = lacks.iter().all(|feature| !Functions::of(*feature).is_empty());
        if target.lacks(&*workload).is_empty() || !possible || workload.requirements(0.0).replicas {
            continue;
        }
        let mut functions: Vec<&str> = Vec::new();
        for function in lacks.iter().flat_map(|feature| Functions::of(*feature)) {
            if !functions.contains(&function) {
                functions.push(function);
            }
        }
        let functions = functions.join(", ");
        match all.iter_mut().find(|(known, _)| *known == functions) {
            Some((_, workloads)) => workloads.push(workload.name()),
            None => all.push((functions, vec![workload.name()])),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_answer_is_compared_with_the_expected_one() {
        assert!(Expected::With(1).fits(&json!([2, 1])) && !Expected::With(1).fits(&json!([2])));
        assert!(
            Expected::With(1).fits(&json!([["p1", 0, 1]])) && !Expected::With(0).fits(&json!([["p1", 0, 1]]))
        );
        assert!(
            Expected::This(json!(true)).fits(&json!(true))
                && !Expected::This(json!(true)).fits(&json!(false))
        );
    }

    #[test]
    fn each_function_of_the_protocol_is_called() {
        let offered = [
            Feature::Registers,
            Feature::CompareAndSet,
            Feature::Deletes,
            Feature::Creates,
            Feature::Queues,
            Feature::MessageQueues,
            Feature::Logs,
        ];
        let called: Vec<&str> = calls(&offered).iter().map(|call| call.request.function()).collect();
        assert_eq!(
            called,
            [
                "write", "read", "cas", "cas", "write", "delete", "read", "cas", "cas", "enqueue", "dequeue",
                "publish", "requeue", "receive", "send", "poll"
            ]
        );
    }
}
