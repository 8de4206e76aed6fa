//! What a campaign keeps of the proofs of a run: the headline of each, and the facts by which they can be compared.

use std::collections::BTreeMap;

use campaign::Proofs;
use checker::{Anomaly, Verdict};
use history::{History, RunPaths, Truncation};
use judge::crash_test::Sweep;
use judge::failure::Failure;

use crate::failure::{self, run};
use crate::load::Run;
use crate::logs::sources::Sources;
use crate::proof::MAX_ANOMALIES;

/// By the id of the anomaly. It is empty if the directory cannot be read. `history` is what [`history::read_history`]
/// returned, if it was read before.
pub fn proofs(
    verdict: &Verdict,
    dir: &RunPaths,
    history: Option<(History, Option<Truncation>)>,
) -> BTreeMap<String, Proofs> {
    if Sweep::path(dir).exists() {
        let alone = |headline| Proofs { headline, count: 1, shared: Vec::new() };
        return failure::failures(dir).into_iter().map(|one| (one.id, alone(one.headline))).collect();
    }

    let anomalies = &verdict.anomalies[..verdict.anomalies.len().min(MAX_ANOMALIES)];

    // A stored record lacks only the functions of its operations.
    let suffices =
        |run: &Run| anomalies.iter().all(|one| one.operations.is_empty() && record(run, one).is_some());
    let stored = history.is_none().then(|| Run::without_operations(dir, verdict).ok()).flatten();
    let run = stored.filter(suffices).or_else(|| Run::load(dir, history, Sources::of(Vec::new())).ok());
    let Some(run) = run else { return BTreeMap::new() };

    let described = |anomaly: &Anomaly| {
        let failure = record(&run, anomaly).cloned().unwrap_or_else(|| run::of_anomaly(&run, anomaly));
        let shared = run::facts(&run, anomaly, &failure);
        (failure.id, Proofs { headline: failure.headline, count: 1, shared })
    };
    anomalies.iter().map(described).collect()
}

fn record<'a>(run: &'a Run, anomaly: &Anomaly) -> Option<&'a Failure> {
    run.failures.iter().find(|failure| failure.id == anomaly.id)
}
