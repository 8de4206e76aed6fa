//! Example histories for the oracle and the checker. Each file names the models that allow it. The examples in `published/` are
//! from papers and reports. The violations in `hidden/` are of registers, and follow only from the inferred order of the writes.

use std::path::{Path, PathBuf};

use checker::CheckOutcome;
use history::import::{Format, read_history_as};
use history::{Operation, Outcome};
use serde_json::Value;

use super::axioms::{Datatype, Step, Transaction, allowed, models};
use super::{judge, recorded};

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

/// An example: its name, the models that allow it according to the file, and its transactions.
fn read(file: &Path) -> (String, Vec<String>, Datatype, Vec<Transaction>) {
    let text = std::fs::read_to_string(file).unwrap();
    let named = text.lines().find_map(|line| line.strip_prefix("; Allowed by: ")).unwrap();
    let history = read_history_as(file, Some(Format::Edn)).unwrap().0;
    let mut keys = Vec::new();
    let transactions = history.operations.iter().map(|row| transaction(&row, &mut keys)).collect();
    let datatype = if text.contains("[:w ") { Datatype::Registers } else { Datatype::Lists };
    let name = file.file_stem().unwrap().to_str().unwrap().to_owned();
    let models = named.split(' ').filter(|model| *model != "nothing").map(str::to_owned).collect();
    (name, models, datatype, transactions)
}

#[test]
fn published_examples_are_allowed_by_the_models_that_they_name() {
    judge_examples("published");
}

#[test]
fn hidden_violations_of_registers_are_allowed_by_the_models_that_they_name() {
    judge_examples("hidden");
}

#[test]
fn published_examples_show_their_anomalies() {
    let files = examples("published");
    assert!(files.len() >= 20, "the examples are there");
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        let expected = text.lines().find_map(|line| line.strip_prefix("; Anomaly: ")).unwrap();
        let history = read_history_as(&file, None).unwrap().0;
        let (name, _, datatype, _) = read(&file);
        let found = judge(datatype, "strict-serializable", &history).anomalies;
        let is_shown = found.iter().any(|anomaly| anomaly.kind == expected);
        assert!(is_shown || expected == "none" && found.is_empty(), "{name}: {found:?}");
    }
}

fn judge_examples(folder: &str) {
    let mut wrong = String::new();
    for (name, named, datatype, transactions) in examples(folder).iter().map(|file| read(file)) {
        let found = allowed(datatype, &transactions);
        if found != named {
            wrong += &format!("{name}: the oracle says {found:?}\n");
        }
        let history = recorded(datatype, &transactions);
        let is_violation =
            |model: &&str| judge(datatype, model, &history).result.outcome == CheckOutcome::Violation;
        let judged: Vec<&str> = models().into_iter().filter(|model| !is_violation(model)).collect();
        if judged != named {
            wrong += &format!("{name}: the checker says {judged:?}\n");
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}
