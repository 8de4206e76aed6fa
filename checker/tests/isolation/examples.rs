//! Example histories for the oracle and the checker. Each file names the models that allow it. The examples in `published/` are
//! from papers and reports. The violations in `hidden/` are of registers, and follow only from the inferred order of the writes.

use std::path::{Path, PathBuf};

use checker::CheckOutcome;
use history::import::read_history_as;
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

#[test]
fn examples_are_allowed_by_the_models_that_they_name_and_published_ones_show_their_anomalies() {
    let published = examples("published");
    assert!(published.len() >= 20, "the examples are there");
    for file in published.iter().chain(&examples("hidden")) {
        let (text, name) = (std::fs::read_to_string(file).unwrap(), file.display());
        let field = |prefix| text.lines().find_map(|line| line.strip_prefix(prefix)).unwrap();
        let named = Vec::from_iter(field("; Allowed by: ").split(' ').filter(|model| *model != "nothing"));
        let datatype = if text.contains("[:w ") { Datatype::Registers } else { Datatype::Lists };
        let (imported, mut keys) = (read_history_as(file, None).unwrap().0, Vec::new());
        let transactions = Vec::from_iter(imported.operations.iter().map(|row| transaction(&row, &mut keys)));
        assert_eq!(allowed(datatype, &transactions), named, "the oracle on {name}");
        let (history, mut accepted) = (recorded(datatype, &transactions), models());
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
