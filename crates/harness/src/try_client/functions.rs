//! Without faults: each function once, and whether the client keeps to the data of its run.
//!
//! The functions that the workloads of the description call are each called until they have succeeded. Then the model or check of the
//! workload judges the results, because a mistake in it would look like one of the system.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use checker::{Budget, CheckOutcome, Finding};
use history::{Clock, History, Operation, Outcome, Process};
use serde_json::{Value, json};
use targets::Target;
use targets::program::Functions;
use workloads::log::Message;
use workloads::message_queue::Delivery;
use workloads::own::{Definition, JudgedBy, OwnWorkload};
use workloads::template::Observed;
use workloads::{Completion, Feature, Guard, Invocation, Request, Step, Workload};

use super::output::{Bug, Output};
use super::own_functions;
use super::serving::Clients;
use crate::cluster::node_client::{Exchange, NodeClient, PAUSE, REPEAT_LIMIT};
use crate::cluster::object::Object;
use crate::plan::own_workload;

/// The time to live of a lease that must not expire.
pub(super) const LEASE_SECONDS: i64 = 600;
/// The value that another run must not see.
const VALUE: i64 = 7;
/// The operations of a workload that are tried, at least and at most.
const FEWEST: u64 = 30;
pub(super) const MOST: u64 = 500;
pub(super) const SEED: u64 = 1;
/// The beginning of keys that no other test of the client uses.
const KEYS: &str = "k9000";

/// Calls each function, and prints the exchanges.
pub(super) async fn call_all(
    offered: &[Feature],
    clients: &mut Clients<'_>,
    output: &Output<'_>,
) -> anyhow::Result<()> {
    for feature in offered {
        for (request, expected) in calls(*feature, offered) {
            let function = name(&request);
            let Some(exchange) = call_until_expected(&request, &expected, clients).await? else {
                // The other requests of the feature depend on this one.
                output.line(function, "not tested: the node stopped accepting writes during the request");
                break;
            };

            match (&exchange.completion, &exchange.problem) {
                (Completion::Ok(answer), _) if expected.fits(answer) => output.exchange(function, &exchange),
                (_, Some(problem)) => output.bug(function, Bug::PROTOCOL, &exchange, problem),
                (_, None) => output.bug(function, Bug::FUNCTION, &exchange, &format!("expected: {expected}")),
            }
        }
    }
    Ok(())
}

/// That of its function in a description.
pub(super) fn name(request: &Request) -> &'static str {
    if matches!(request, Request::Create { .. }) { "create" } else { request.client_function() }
}

/// Repeats a request until it answers as expected, as long as it has no effect. Returns `None` if its effect
/// is unknown because of a leader change.
async fn call_until_expected(
    request: &Request,
    expected: &Expected,
    clients: &mut Clients<'_>,
) -> anyhow::Result<Option<Exchange>> {
    // That includes a compare-and-set that did not match, and an empty queue.
    let had_no_effect = |answer: &Value| request.is_read() || *answer == false || answer.is_null();
    let is_idempotent =
        request.is_read() || matches!(request, Request::Write { .. } | Request::Delete { .. });

    // A write whose response was misunderstood did have an effect, so later responses would mislead.
    let mut first_response = None;
    let mut deadline = Instant::now() + REPEAT_LIMIT;
    loop {
        let exchange = clients.tested.invoke(request).await;
        let is_last = match &exchange.completion {
            Completion::Ok(answer) => expected.fits(answer) || !had_no_effect(answer),
            Completion::Fail(_) => false,
            Completion::Info(_) => true,
        };

        if !exchange.is_ok() && clients.follow_leader().await? {
            if is_last && !is_idempotent {
                return Ok(None);
            }
            deadline = Instant::now() + REPEAT_LIMIT;
        } else if is_last {
            return Ok(Some(exchange));
        } else if Instant::now() > deadline {
            return Ok(Some(first_response.unwrap_or(exchange)));
        } else if !request.is_read() && !exchange.transcript.received.is_empty() {
            first_response.get_or_insert(exchange);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

#[derive(Debug, PartialEq, derive_more::Display)]
pub(super) enum Expected {
    #[display("success")]
    Anything,
    This(Value),
    /// A list with this element, or with a message or a change that has this value.
    #[display("a list with {_0}")]
    With(i64),
    #[display("true, or a fencing token")]
    Acquired,
    #[display("the steps of the transaction")]
    Steps,
}

impl Expected {
    pub(super) fn fits(&self, answer: &Value) -> bool {
        match self {
            Self::Anything => true,
            Self::Acquired | Self::Steps => *answer != false,
            Self::This(value) => value == answer,
            Self::With(element) => answer.as_array().is_some_and(|all| {
                all.iter().any(|one| one.as_array().and_then(|parts| parts.last()).unwrap_or(one) == element)
            }),
        }
    }
}

/// The requests of a feature, each on keys of its own, and the answers that they must have.
pub(super) fn calls(feature: Feature, offered: &[Feature]) -> Vec<(Request, Expected)> {
    use Expected::{Anything, This, With};
    let (key, yes, no) = (str::to_owned, This(json!(true)), This(json!(false)));
    let write_and_read =
        |object: Object, key, read| vec![(object.write(key, 1), Anything), (object.read(key), read)];
    match feature {
        Feature::Registers => write_and_read(Object::Register, "k1", This(json!(1))),
        Feature::Set => write_and_read(Object::Set, "", With(1)),
        Feature::Transactions => write_and_read(Object::Transactions, "k3", This(json!([["r", "k3", 1]]))),
        Feature::Queues => write_and_read(Object::Queue, "q1", This(json!(1))),
        Feature::Logs => write_and_read(Object::Log, "p1", With(1)),
        Feature::LogTransactions => {
            let messages = ["p2", "p3"].map(|name| Message { partition: key(name), value: 1 }).into();
            let transaction = Request::PollAndSend { positions: [(key("p1"), 0)].into(), messages };
            vec![
                (transaction, Anything),
                (Object::Log.read("p2"), With(1)),
                (Object::Log.read("p3"), With(1)),
            ]
        }
        // An absent register never matches.
        Feature::CompareAndSet if offered.contains(&Feature::Registers) => {
            let cas = |expected, new| Request::Cas { key: key("k1"), expected, new };
            vec![(cas(1, 2), yes), (cas(1, 3), no)]
        }
        Feature::Deletes if offered.contains(&Feature::Registers) => vec![
            (Object::Register.write("k4", 1), Anything),
            (Request::Delete { key: key("k4") }, Anything),
            (Object::Register.read("k4"), This(Value::Null)),
        ],
        Feature::Creates => {
            let create = |value| Request::Create { key: key("k5"), value };
            vec![(create(1), yes), (create(2), no)]
        }
        Feature::Lists => vec![
            (Request::transaction(vec![Step::Append { key: key("k2"), element: 1 }]), Anything),
            (Object::Transactions.read("k2"), This(json!([["r", "k2", [1]]]))),
        ],
        Feature::Guards => {
            let guards = vec![Guard { key: key("k3"), expected: Some(9) }];
            vec![(Request::Transaction { guards, steps: vec![Step::Write { key: key("k3"), value: 2 }] }, no)]
        }
        Feature::Leases => vec![
            (Request::Grant { key: key("k6"), seconds: LEASE_SECONDS }, Anything),
            (Request::Renew { key: key("k6"), seconds: LEASE_SECONDS }, yes),
            (Request::Renew { key: key("k7"), seconds: LEASE_SECONDS }, no),
        ],
        Feature::MessageQueues => vec![
            (Object::MessageQueue.write("q2", 1), Anything),
            (Request::Deliver(Delivery { key: key("q2"), acknowledges: false }), This(json!(1))),
            (Object::MessageQueue.read("q2"), This(json!(1))),
        ],
        // Whether two clients exclude each other is a promise of the system, and no property of the client.
        Feature::Locks => [1, 2]
            .into_iter()
            .flat_map(|holder| {
                let acquire = Request::Acquire { key: key("lock1"), holder, hold: Duration::ZERO };
                [(acquire, Expected::Acquired), (Request::Release { key: key("lock1"), holder }, Anything)]
            })
            .collect(),
        Feature::Identifiers => vec![(Request::Generate { key: key("id") }, Anything)],
        Feature::Counters => {
            let increment = |name, number| (Request::Increment { key: key(name), number }, Anything);
            let sum = (Request::Sum { key: key("c1") }, This(json!(3)));
            vec![increment("c1", 5), increment("c2", 1), increment("c1", -2), sum]
        }
        _ => Vec::new(),
    }
}

/// The number of workloads for which the client only lacks functions.
pub(super) fn unsupported_workloads(target: &dyn Target) -> usize {
    let mut unsupported = 0;
    for workload in own_workload::all_of(target) {
        let is_itself = target.workload_name(workload.name()) == workload.name();
        let lacks = target.lacks(&*workload);

        let wanted = workload.native().map_or_else(|| lacks.clone(), |native| vec![native]);
        let can_be_offered = wanted.iter().all(|feature| !Functions::of(*feature).is_empty());
        if is_itself && !lacks.is_empty() && can_be_offered && !workload.requirements(0.0).replicas {
            unsupported += 1;
        }
    }
    unsupported
}

/// Writes to each kind of object, and lets a client of another run read the same one.
/// Only a cluster that ran already is used by several runs.
pub(super) async fn test_separation(
    offered: &[Feature],
    tested: &mut NodeClient,
    other: &mut NodeClient,
    output: &Output<'_>,
) {
    for object in Object::all_of(offered) {
        let key = object.key(VALUE);
        let has_value = |read: &Exchange| object.shows(read, VALUE);
        let written = tested.repeat(&object.write(&key, VALUE), &Exchange::is_ok).await;
        // A register may be copied late. What is taken out of a queue could not be seen by the other run.
        let is_seen = object.is_taken() || has_value(&tested.repeat(&object.read(&key), &has_value).await);
        let read = other.repeat(&object.read(&key), &Exchange::is_ok).await;
        let word = format!("Other {object}");
        match &read.completion {
            _ if !written.is_ok() || !is_seen => {
                output.line(&word, "not tested: this run does not see its own write");
            }
            _ if has_value(&read) => {
                output.bug(&word, Bug::SHARED_DATA, &read, &format!("this run had written {VALUE}"));
            }
            Completion::Ok(_) => output.exchange(&word, &read),
            Completion::Fail(why) | Completion::Info(why) => {
                output.line(&word, &format!("not tested: {why}"))
            }
        }
    }
}

/// Calls the functions of all workloads of the description that the client supports, and prints the exchanges.
pub(super) async fn call_own(target: &dyn Target, tested: &mut NodeClient, output: &Output<'_>) {
    for (number, definition) in target.configuration().own_workloads().into_iter().enumerate() {
        // On one key, operations soon find what earlier ones left.
        let one_key = Definition { keys: definition.keys.map(|_| 1), ..definition };
        let workload = own_workload::of_target(target, &one_key);
        if !target.lacks(&workload).is_empty() {
            continue;
        }
        let called =
            call(&workload, &format!("{KEYS}{number}"), 0, async |sent| tested.invoke(sent).await).await;
        let bugs = output.bugs.get();
        show(&workload, &called.exchanges, output);
        let has_results = called.exchanges.values().any(Exchange::is_ok);
        // Without keys, other workloads have used the same object.
        if output.bugs.get() == bugs
            && has_results
            && one_key.keys.is_some()
            && let Some(rejection) = rejection(&one_key, workload, called.history).await
        {
            let what = format!("without any fault, {rejection}");
            output.report(&one_key.name, &what, "correct the program, or what the client returns");
        }
    }
}

pub(super) struct Called {
    /// The first successful exchange of each function, or the last one.
    exchanges: BTreeMap<&'static str, Exchange>,
    /// All operations, one after the other.
    pub(super) history: History,
}

/// Performs operations on keys that begin with `prefix`, from the template with the number `first` on.
pub(super) async fn call(
    workload: &dyn Workload,
    prefix: &str,
    first: u64,
    mut invoke: impl AsyncFnMut(&Request) -> Exchange,
) -> Called {
    let (mut exchanges, mut observed) = (BTreeMap::<_, Exchange>::new(), Observed::default());
    let (clock, mut operations) = (Clock::start(), Vec::new());
    let mut process = Process(0);
    for i in 0..MOST {
        let template = workload.template(SEED, 0, 1, first + i);
        let Some(Invocation::Request(request)) = observed.resolve(&template) else { continue };
        let mut sent = request.clone();
        if let Request::Own { key: Some(key), .. } = &mut sent {
            *key = key.replacen('k', prefix, 1);
        }
        let is_done = |exchange: &Exchange| exchange.is_ok() || exchange.problem.is_some();
        let is_known = exchanges.get(sent.function()).is_some_and(is_done);
        let call = clock.now();
        let exchange = invoke(&sent).await;
        let ret = Some(clock.now());
        operations.push(Operation { index: i, process, call, ret, ..recorded(&sent, &exchange) });
        process.0 += u32::from(matches!(exchange.completion, Completion::Info(_)));
        observed.learn(&Invocation::Request(request), &exchange.completion);
        if !is_known {
            exchanges.insert(sent.function(), exchange);
        }
        if i >= FEWEST && exchanges.len() == workload.needs().len() && exchanges.values().all(is_done) {
            break;
        }
    }
    Called { exchanges, history: History { header: None, operations: operations.into_iter().collect() } }
}

/// An operation without its times.
fn recorded(request: &Request, exchange: &Exchange) -> Operation {
    let (outcome, output) = match &exchange.completion {
        Completion::Ok(result) => (Outcome::Ok, result.clone()),
        Completion::Fail(_) => (Outcome::Fail, Value::Null),
        Completion::Info(_) => (Outcome::Info, Value::Null),
    };
    let (f, key) = (request.function().to_owned(), request.key().map(str::to_owned));
    Operation { f, key, input: request.argument(), output, outcome, ..Operation::default() }
}

/// Says that the program of the workload rejects the results, or cannot judge them.
pub(super) async fn rejection(
    definition: &Definition,
    workload: OwnWorkload,
    history: History,
) -> Option<String> {
    let rejected = |finding: Finding| match finding.anomalies.first() {
        Some(anomaly) => Some(anomaly.explanation.clone()),
        None if finding.result.outcome == CheckOutcome::Unknown => finding.result.note,
        None => None,
    };

    // The program may hang. An interrupt would wait for a blocking task of the runtime, but not for a thread.
    let (sender, checked) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || _ = sender.send(workload.check(&history, &Budget::default())));

    let why = match checked.await.expect("invariant: checks do not panic") {
        Ok(findings) => findings.into_iter().find_map(rejected),
        Err(error) => Some(error.to_string()),
    };
    let (JudgedBy::Model(program) | JudgedBy::Check(program)) = &definition.judged_by;
    Some(format!("`{}` does not accept the results\n{}", program.join(" "), why?))
}

fn show(workload: &dyn Workload, exchanges: &BTreeMap<&'static str, Exchange>, output: &Output<'_>) {
    let final_requests = own_functions::final_requests(workload);
    for function in workload.needs().iter().map(|feature| feature.name()) {
        let Some(exchange) = exchanges.get(function) else {
            // These are called through every node afterwards.
            if final_requests.iter().any(|request| request.function() == function) {
                continue;
            }
            let why = "its weight is 0, or no earlier operation gave what its `{last.…}` stands for";
            output.line("Warning", &format!("`{function}` was never called: {why}"));
            continue;
        };
        if let Some(problem) = &exchange.problem {
            output.bug(function, Bug::PROTOCOL, exchange, problem);
            continue;
        }
        output.exchange(function, exchange);
        if !exchange.is_ok() {
            let outcome = exchange.completion.kind();
            let warning = format!(
                "`{function}` never ended `ok`, but `{outcome}`. `fail` means that nothing happened and nothing was learned; \
                 a refusal by the rules of the system, such as \"sold out\", is `ok` with a result, so that it is judged"
            );
            output.line("Warning", &warning);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_answer_is_compared_with_the_expected_one() {
        assert!(Expected::With(1).fits(&json!([2, 1])) && !Expected::With(1).fits(&json!([2])));
        let (messages, yes) = (json!([["p1", 0, 1]]), Expected::This(json!(true)));
        assert!(Expected::With(1).fits(&messages) && !Expected::With(0).fits(&messages));
        assert!(yes.fits(&json!(true)) && !yes.fits(&json!(false)));
    }

    #[test]
    fn each_function_of_the_protocol_is_called() {
        use Feature::*;
        let offered = [Registers, CompareAndSet, Deletes, Creates, Queues, MessageQueues, Logs];
        let calls = offered.iter().flat_map(|feature| calls(*feature, &offered));
        let expected =
            "write read cas cas write delete read cas cas enqueue dequeue publish requeue receive send poll";
        assert_eq!(calls.map(|(request, _)| request.function()).collect::<Vec<_>>().join(" "), expected);
    }
}
