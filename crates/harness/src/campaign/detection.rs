//! Reads which tests, assertions and checks a run has executed. [`campaign::Exercised`] says what that means for a bug.

use std::cell::LazyCell;

use campaign::{Bug, Detector, Exercised, Missed};
use history::{RunPaths, assertions};
use judge::crash_test::Sweep;
use judge::executed::Executed;
use judge::ledger::Ledger;
use judge::run::StoredVerdict;
use judge::run::stored::read_verdict;

use super::stand_ins;
use crate::perform::private_values::PrivateValues;

/// Those of the violations of a run.
pub(super) fn detectors(paths: &RunPaths, stored: &StoredVerdict) -> Vec<Detector> {
    if stored.verdict.anomalies.is_empty() {
        return Vec::new();
    }
    let exercised = exercised(paths, stored.ledger.clone(), &|_| Vec::new());
    exercised.map(|run| run.detectors(&stored.incidents)).unwrap_or_default()
}

/// The symptoms of these bugs for which a run proves nothing.
pub fn missed(paths: &RunPaths, bugs: &[&Bug]) -> Vec<Missed> {
    if bugs.is_empty() {
        return Vec::new();
    }
    let ledger = read_verdict(paths).map(|stored: StoredVerdict| stored.ledger).unwrap_or_default();

    // A record that comes from a published copy has stand-ins where this run has the values.
    let has_stand_ins = stand_ins::are_in(&bugs);
    let private = LazyCell::new(|| PrivateValues::of_run(paths));
    let aliases = |text: &str| Vec::from_iter(has_stand_ins.then(|| stand_ins::in_symptom(text, &private)));

    exercised(paths, ledger, &aliases).map(|run| run.missed(bugs.iter().copied())).unwrap_or_default()
}

/// `None` for a crash test, which keeps the checks and the assertions of its states only if they fail.
fn exercised(paths: &RunPaths, ledger: Ledger, aliases: &dyn Fn(&str) -> Vec<String>) -> Option<Exercised> {
    if Sweep::path(paths).exists() {
        return None;
    }

    // What cannot be read is no evidence.
    let executed = Executed::read(paths).unwrap_or_default();
    let entries = assertions::read(paths).unwrap_or_default();
    Some(Exercised::new(ledger, executed, &entries, aliases))
}
