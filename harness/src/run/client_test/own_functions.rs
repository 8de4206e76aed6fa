//! The functions that the workloads of the description call, without faults: each until it has succeeded. Then the model or check of the
//! workload judges the results, because a mistake in it would look like one of the system.

use std::collections::BTreeMap;

use checker::{Budget, CheckOutcome, Finding};
use history::{Clock, History, Operation, Outcome};
use serde_json::Value;
use targets::Target;
use targets::system::System;
use workloads::own::{Definition, JudgedBy};
use workloads::template::Observed;
use workloads::{Completion, Invocation, Request, Workload};

use super::output::{Bug, Output};
use crate::plan::own_workload;
use crate::run::cluster::node_client::{Exchange, NodeClient};

/// The operations of a workload that are tried, at least and at most.
const FEWEST: u64 = 30;
const MOST: u64 = 500;
const SEED: u64 = 1;
/// The beginning of keys that no other test of the client uses.
const KEYS: &str = "k9000";

/// Calls the functions of all workloads that the client supports, and prints the exchanges.
pub(super) async fn call_all(system: &System, tested: &mut NodeClient, output: &Output<'_>) {
    for (number, definition) in system.own_workloads().into_iter().enumerate() {
        // On one key, operations soon find what earlier ones left.
        let one_key = Definition { keys: definition.keys.map(|_| 1), ..definition };
        let workload = own_workload::in_folder(&one_key, system.here.clone());
        if !system.lacks(&workload).is_empty() {
            continue;
        }
        let called = call(&workload, &format!("{KEYS}{number}"), tested).await;
        let bugs = output.bugs.get();
        show(&workload, &called.exchanges, output);
        let has_results = called.exchanges.values().any(Exchange::is_ok);
        // Without keys, other workloads have used the same object.
        if output.bugs.get() == bugs && has_results && one_key.keys.is_some() {
            judge(&one_key, &workload, &called.history, output);
        }
    }
}

/// What happened when the functions were called.
struct Called {
    /// The first successful exchange of each function, or the last one.
    exchanges: BTreeMap<&'static str, Exchange>,
    /// All operations, one after the other.
    history: History,
}

/// Performs operations on keys that begin with `prefix`.
async fn call(workload: &dyn Workload, prefix: &str, tested: &mut NodeClient) -> Called {
    let (mut exchanges, mut observed) = (BTreeMap::<_, Exchange>::new(), Observed::default());
    let (clock, mut operations) = (Clock::start(), Vec::new());
    for i in 0..MOST {
        let template = workload.template(SEED, 0, 1, i);
        let Some(Invocation::Request(request)) = observed.resolve(&template) else { continue };
        let mut sent = request.clone();
        if let Request::Own { key: Some(key), .. } = &mut sent {
            *key = key.replacen('k', prefix, 1);
        }
        let is_done = |exchange: &Exchange| exchange.is_ok() || exchange.problem.is_some();
        let is_known = exchanges.get(sent.function()).is_some_and(is_done);
        let call = clock.now();
        let exchange = tested.invoke(&sent).await;
        operations.push(Operation { index: i, call, ret: Some(clock.now()), ..recorded(&sent, &exchange) });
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

/// Reports results that the program of the workload rejects, or that it cannot judge.
fn judge(definition: &Definition, workload: &dyn Workload, history: &History, output: &Output<'_>) {
    let rejected = |finding: Finding| match finding.anomalies.first() {
        Some(anomaly) => Some(anomaly.explanation.clone()),
        None if finding.result.outcome == CheckOutcome::Unknown => finding.result.note,
        None => None,
    };
    let why = match workload.check(history, &Budget::default()) {
        Ok(findings) => findings.into_iter().find_map(rejected),
        Err(error) => Some(error.to_string()),
    };
    let Some(why) = why else { return };
    let (JudgedBy::Model(program) | JudgedBy::Check(program)) = &definition.judged_by;
    let what = format!("without any fault, `{}` does not accept the results\n{why}", program.join(" "));
    output.report(workload.name(), &what, "correct the program, or what the client returns");
}

fn show(workload: &dyn Workload, exchanges: &BTreeMap<&'static str, Exchange>, output: &Output<'_>) {
    for function in workload.needs().iter().map(|feature| feature.name()) {
        let Some(exchange) = exchanges.get(function) else {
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
            let outcome = exchange.outcome();
            let warning = format!(
                "`{function}` never ended `ok`, but `{outcome}`. `fail` means that nothing happened and nothing was learned; \
                 a refusal by the rules of the system, such as \"sold out\", is `ok` with a result, so that it is judged"
            );
            output.line("Warning", &warning);
        }
    }
}
