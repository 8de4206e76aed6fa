//! The transactional checker against a brute-force oracle, on small random histories and on examples.
//!
//! A history must be a violation if and only if the model forbids it. For lists this holds when a final transaction reads all of
//! them: without it the order of the appends is not observable, and the checker may miss violations. The order of the writes of
//! a register is never observable, so the checker has to consider every order.

mod axioms;
mod random;

use std::path::{Path, PathBuf};

use checker::{Budget, CheckOutcome, Finding, Isolation, transactions};
use history::{History, Nanos, Operation, Operations, Outcome, Process};
use history::{ReadOptions, read_history_with};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use axioms::{Datatype, Step, Transaction};
use random::Draw;

/// Keys per history.
const KEYS: u8 = 2;

/// Keys per history whose first transaction writes all of them.
const REGISTERS: u8 = 3;

/// The limit of random histories in which each pair of models must differ.
const HISTORIES_TO_DISTINGUISH_MODELS: usize = 20_000;

/// The history in the form of the recorder.
fn recorded(datatype: Datatype, transactions: &[Transaction]) -> History {
    let mut operations = Operations::default();
    for (index, transaction) in transactions.iter().enumerate() {
        let outcome = match transaction.committed {
            Some(true) => Outcome::Ok,
            Some(false) => Outcome::Fail,
            None => Outcome::Info,
        };
        operations.push(&Operation {
            index: index as u64,
            process: Process(transaction.process),
            f: "txn".to_owned(),
            input: steps(datatype, transaction, false),
            output: if outcome == Outcome::Ok { steps(datatype, transaction, true) } else { Value::Null },
            call: Nanos(transaction.call),
            ret: Some(Nanos(transaction.ret)),
            outcome,
            ..Operation::default()
        });
    }
    History { header: None, operations }
}

fn steps(datatype: Datatype, transaction: &Transaction, are_known: bool) -> Value {
    let step = |(key, step): &(u8, Step)| match (step, datatype) {
        (Step::Write(element), Datatype::Lists) => json!(["append", key, element]),
        (Step::Write(value), Datatype::Registers) => json!(["w", key, value]),
        (Step::Read(_), _) if !are_known => json!(["r", key, null]),
        (Step::Read(list), Datatype::Lists) => json!(["r", key, list]),
        (Step::Read(value), Datatype::Registers) => json!(["r", key, value.first()]),
    };
    transaction.steps.iter().map(step).collect()
}

fn judge(datatype: Datatype, model: &str, history: &History) -> Finding {
    let isolation = Isolation::ALL.into_iter().find(|isolation| isolation.name() == model).unwrap();
    let check = match datatype {
        Datatype::Lists => transactions::list_append,
        Datatype::Registers => transactions::rw_register,
    };
    check(isolation, history, &Budget::default()).unwrap()
}

/// Compares the verdict of each model with the oracle. `is_complete`: the history shows the order of all writes.
fn compare(datatype: Datatype, transactions: &[Transaction], is_complete: bool) -> Result<(), TestCaseError> {
    let history = recorded(datatype, transactions);
    let allowed = axioms::allowed(datatype, transactions);
    for model in axioms::models() {
        let finding = judge(datatype, model, &history);
        let is_violation = finding.result.outcome == CheckOutcome::Violation;
        let is_allowed = allowed.contains(&model);
        let shown = || describe(datatype, transactions);
        prop_assert!(!(is_allowed && is_violation), "{model} allows {}\n{:#?}", shown(), finding.anomalies);
        prop_assert!(is_allowed || is_violation || !is_complete, "{model} forbids {}", shown());
        let is_empty = transactions.iter().all(|transaction| transaction.committed != Some(true));
        let is_decided = finding.result.outcome != CheckOutcome::Unknown;
        prop_assert!(is_decided || is_empty, "{model} is unknown: {}\n{finding:#?}", shown());
    }
    Ok(())
}

/// One line per transaction.
fn describe(datatype: Datatype, transactions: &[Transaction]) -> String {
    let line = |transaction: &Transaction| {
        let Transaction { process, call, ret, committed, .. } = transaction;
        let ending = committed.map_or("info", |committed| if committed { "ok" } else { "fail" });
        format!("\n  process {process}, {call} to {ret}, {ending}: {}", steps(datatype, transaction, true))
    };
    transactions.iter().map(line).collect()
}

/// The number of histories: `SHAKEDOWN_CASES`, or a default that is smaller in debug builds.
fn cases() -> u32 {
    let cases = std::env::var("SHAKEDOWN_CASES").ok().and_then(|cases| cases.parse().ok());
    cases.unwrap_or(if cfg!(debug_assertions) { 100 } else { 3000 })
}

fn run(keys: u8, test: impl Fn(Vec<Vec<Draw>>) -> Result<(), TestCaseError>) {
    let config = ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() };
    let outcome = TestRunner::new(config).run(&random::draws(keys), test);
    assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
}

#[test]
fn verdicts_on_lists_with_a_final_read_are_exact() {
    run(KEYS, |draws| compare(Datatype::Lists, &random::history(Datatype::Lists, &draws), true));
}

#[test]
fn verdicts_on_lists_without_a_final_read_have_no_false_positives() {
    run(KEYS, |draws| {
        let history = random::history(Datatype::Lists, &draws);
        compare(Datatype::Lists, &random::without_last(history), false)
    });
}

#[test]
fn verdicts_on_registers_are_exact() {
    run(KEYS, |draws| compare(Datatype::Registers, &random::history(Datatype::Registers, &draws), true));
}

#[test]
fn verdicts_on_initialized_registers_are_exact() {
    run(REGISTERS, |draws| compare(Datatype::Registers, &random::initialized(REGISTERS, &draws), true));
}

/// Without a final read some violations stay hidden, but never from a stronger model alone.
#[test]
fn violation_of_a_model_violates_every_stronger_one() {
    for datatype in [Datatype::Lists, Datatype::Registers] {
        run(KEYS, |draws| {
            let transactions = random::without_last(random::history(datatype, &draws));
            let history = recorded(datatype, &transactions);
            let outcome = |model: Isolation| judge(datatype, model.name(), &history).result.outcome;
            let is_violated = |model: &Isolation| outcome(*model) == CheckOutcome::Violation;
            let violated: Vec<Isolation> = Isolation::ALL.into_iter().filter(is_violated).collect();
            for weak in &violated {
                let mut stronger = Isolation::ALL.into_iter().filter(|strong| strong.implies(*weak));
                let missed = stronger.find(|strong| !violated.contains(strong));
                prop_assert!(
                    missed.is_none(),
                    "{weak:?}, not {missed:?}: {}",
                    describe(datatype, &transactions)
                );
            }
            Ok(())
        });
    }
}

/// The comparisons with the oracle need histories that some models allow and stronger ones forbid.
#[test]
fn random_histories_distinguish_each_model_from_stronger_ones() {
    let models = &axioms::models();
    let pairs = (0..models.len()).flat_map(|at| models[..at].iter().map(move |weaker| (weaker, &models[at])));
    let mut same: Vec<(&&str, &&str)> = pairs.collect();
    let mut runner = TestRunner::deterministic();
    for _ in 0..HISTORIES_TO_DISTINGUISH_MODELS {
        let draws = random::draws(KEYS).new_tree(&mut runner).unwrap().current();
        let allowed = axioms::allowed(Datatype::Lists, &random::history(Datatype::Lists, &draws));
        same.retain(|(weaker, stronger)| !allowed.contains(weaker) || allowed.contains(stronger));
        if same.is_empty() {
            return;
        }
    }
    panic!("no history distinguishes {same:?}");
}

fn examples(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/isolation").join(folder);
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn transaction(operation: &Operation, keys: &mut Vec<Value>) -> Transaction {
    let is_ok = operation.outcome == Outcome::Ok;
    let steps = if is_ok { &operation.output } else { &operation.input };
    Transaction {
        process: operation.process.0,
        call: operation.call.0,
        ret: operation.ret.unwrap().0,
        committed: (operation.outcome != Outcome::Info).then_some(is_ok),
        steps: steps.as_array().unwrap().iter().map(|value| step(value, keys)).collect(),
    }
}

/// Numbers the keys in the order of their first use.
fn step(step: &Value, keys: &mut Vec<Value>) -> (u8, Step) {
    let key = keys.iter().position(|key| *key == step[1]).unwrap_or_else(|| {
        keys.push(step[1].clone());
        keys.len() - 1
    }) as u8;
    match (step[0].as_str().unwrap(), &step[2]) {
        ("r", Value::Null) => (key, Step::Read(Vec::new())),
        ("r", Value::Array(list)) => {
            (key, Step::Read(list.iter().map(|value| value.as_u64().unwrap()).collect()))
        }
        ("r", value) => (key, Step::Read(vec![value.as_u64().unwrap()])),
        (_, value) => (key, Step::Write(value.as_u64().unwrap())),
    }
}

/// Example histories for the oracle and the checker. Each file names the models that allow it. The examples in `published/` are
/// from papers and reports. The violations in `hidden/` are of registers, and follow only from the inferred order of the writes.
#[test]
fn examples_are_allowed_by_the_models_that_they_name_and_published_ones_show_their_anomalies() {
    let published = examples("published");
    assert!(published.len() >= 20, "the examples are there");
    for file in published.iter().chain(&examples("hidden")) {
        let (text, name) = (std::fs::read_to_string(file).unwrap(), file.display());
        let field = |prefix| text.lines().find_map(|line| line.strip_prefix(prefix)).unwrap();
        let named = Vec::from_iter(field("; Allowed by: ").split(' ').filter(|model| *model != "nothing"));
        let datatype = if text.contains("[:w ") { Datatype::Registers } else { Datatype::Lists };
        let imported = read_history_with(file, ReadOptions::default()).unwrap().0;
        let mut keys = Vec::new();
        let transactions = Vec::from_iter(imported.operations.iter().map(|row| transaction(&row, &mut keys)));
        assert_eq!(axioms::allowed(datatype, &transactions), named, "the oracle on {name}");
        let (history, mut accepted) = (recorded(datatype, &transactions), axioms::models());
        accepted.retain(|model| judge(datatype, model, &history).result.outcome != CheckOutcome::Violation);
        assert_eq!(accepted, named, "the checker on {name}");
        if published.contains(file) {
            let (found, expected) =
                (judge(datatype, "strict-serializable", &imported).anomalies, field("; Anomaly: "));
            let is_shown = found.iter().any(|anomaly| anomaly.kind == expected);
            assert!(is_shown || expected == "none" && found.is_empty(), "{name}: {found:?}");
        }
    }
}
