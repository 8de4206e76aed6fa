//! Says in a proof what its key and its values have stood for under `--vary`. The history has only small numbers.

use checker::{Anomaly, Finding};
use history::{Operations, RunPaths};
use judge::run::stored::read_other;
use serde::{Deserialize, Serialize};
use workloads::bytes::{Data, Sent};

const FILE: &str = "values.json";
const SCHEMA: u32 = 1;
/// The last values of a proof are those of its contradiction.
const MAX_VALUES: usize = 3;

#[derive(Serialize, Deserialize)]
struct Stored {
    schema: u32,
    sent: Option<Sent>,
}

pub(crate) fn store(paths: &RunPaths, data: &Data) -> anyhow::Result<()> {
    let text = serde_json::to_string(&Stored { schema: SCHEMA, sent: data.sent() })?;
    crate::files::write(&paths.dir.join(FILE), &text)
}

pub(super) fn read(paths: &RunPaths) -> Option<Data> {
    let stored: Stored = read_other(&paths.dir.join(FILE), SCHEMA).ok()?;
    stored.sent.map(Data::from)
}

pub(super) fn describe(findings: &mut [Finding], operations: &Operations, data: &Data) {
    for anomaly in findings.iter_mut().flat_map(|finding| &mut finding.anomalies) {
        if let Some(clauses) = clauses(anomaly, operations, data).filter(|clauses| !clauses.is_empty()) {
            anomaly.explanation += &format!(" The system got {}.", clauses.join("; "));
        }
    }
}

fn clauses(anomaly: &Anomaly, operations: &Operations, data: &Data) -> Option<Vec<String>> {
    let positions = anomaly.operations.iter().rev().filter_map(|index| operations.position_of(*index));
    let proof = Vec::from_iter(positions.map(|at| operations.get(at)));
    let key = proof.first()?.key.as_ref()?;

    let inputs = proof.iter().filter(|one| one.key.as_ref() == Some(key)).map(|one| &one.input);
    let written = inputs.filter_map(|input| input.get(1).unwrap_or(input).as_i64());
    Some(data.describe(key, &internal::lists::distinct(written.take(MAX_VALUES))))
}
