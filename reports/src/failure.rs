//! Builds the [record of each failure](judge::failure), and renders it as text.
//!
//! A record is built once, where a run is read, unless `verdict.json` has it. `run` and `crash_test` put it together: `outage` and
//! `examined` find the last success, `cause` chooses the faults, `fault_parts` their migrations and forced stops, `proof` the operations,
//! and `log` the lines of the server.

mod cause;
mod crash_test;
mod examined;
mod fault_parts;
mod log;
pub(crate) mod markdown;
mod outage;
pub(crate) mod plain;
mod proof;
pub(crate) mod run;

use checker::Verdict;
use history::RunPaths;
use internal::lists::distinct;
use judge::crash_test::Sweep;
use judge::failure::Failure;
use judge::run::stored::read_verdict;

use crate::evidence::Evidence;
use crate::load::Run;
use crate::proof::Proof;

/// The maximum length of the name of an anomaly, a node, a function or a fault, in characters.
const NAME_CHARACTERS: usize = 48;

/// The records of a run or a crash test: its violations in the order of the verdict, and then its doubts. It is empty if the
/// directory cannot be read.
pub fn failures(dir: &RunPaths) -> Vec<Failure> {
    let verdict = read_verdict::<Verdict>(dir);
    verdict.map(|verdict| failures_of_check(&verdict, Some(dir), &Proof::default())).unwrap_or_default()
}

/// The records of a verdict that `check` has reached: on a run, or on a history whose operations are in `proof`.
pub fn failures_of_check(verdict: &Verdict, dir: Option<&RunPaths>, proof: &Proof) -> Vec<Failure> {
    match dir {
        Some(dir) => Run::without_operations(dir, verdict).map(|run| run.failures).unwrap_or_default(),
        None => of_history(verdict, proof),
    }
}

/// Builds the records of a run whose history has been read.
pub(crate) fn of_directory(dir: &RunPaths, run: &Run) -> Vec<Failure> {
    match Sweep::read(dir) {
        Ok(Some(sweep)) => crash_test::of_all(dir, run, &sweep),
        _ => run::of_all(dir, run),
    }
}

/// A history without a run has no nodes or logs, and only its page reads its faults.
pub(crate) fn of_history(verdict: &Verdict, proof: &Proof) -> Vec<Failure> {
    let mut failures: Vec<Failure> = Vec::new();
    for anomaly in &verdict.anomalies {
        let operations = Vec::from_iter(proof.operations(anomaly).cloned());
        let evidence = Evidence::of(anomaly, &operations);

        let names = distinct(proof::violated_checks(verdict).map(|check| check.name.as_str()));
        let mut failure = proof::record(&evidence, proof::level(verdict, anomaly, &names.join(", ")));
        if failures.iter().any(|other| other.symptom == failure.symptom) {
            continue;
        }

        failure.headline += &proof::about_level(&failure);
        failure.extent = proof::extent(verdict, anomaly, "the check found");
        failures.push(failure);
    }
    failures
}
