//! What the result of a run keeps of the incidents in its verdict: one entry for each symptom.

use std::collections::{BTreeMap, BTreeSet};

use campaign::{IncidentSummary, Proofs};
use checker::Anomaly;
use checker::symptom::{self, Symptom};
use history::{History, Nanos, RunEntry, RunEvent, RunPaths, RunPhase, read_history, read_run_entries};
use internal::lists::distinct;
use judge::crash_test::Sweep;
use judge::failure::Failure;
use judge::incident::{Excuse, Incident, Standing};
use judge::run::StoredVerdict;

use super::collect::rounded;

pub(super) fn doubts(stored: &StoredVerdict) -> Vec<IncidentSummary> {
    let doubts = stored.incidents.iter().filter(|incident| incident.standing.is_doubt());
    by_symptom(doubts).iter().map(|alike| summary(alike[0], alike)).collect()
}

/// Gives each incident the record of its symptom.
pub(super) fn add_records<'a>(records: &[Failure], incidents: impl Iterator<Item = &'a mut IncidentSummary>) {
    let by_symptom =
        records.iter().rev().map(|record| ((record.symptom.clone(), record.standing.is_doubt()), record));
    let by_symptom = BTreeMap::from_iter(by_symptom);

    for incident in incidents {
        let record = by_symptom.get(&(incident.symptom.clone(), incident.because.is_some()));
        incident.failure = record.map(|record| Box::new((*record).clone()));
    }
}

pub(super) fn on_strict_disk(stored: &StoredVerdict) -> Vec<Symptom> {
    let all = stored.incidents.iter();
    let strict = all.filter(|incident| incident.standing == Standing::Excused(Excuse::StrictDisk));
    distinct(strict.map(|incident| incident.symptom.clone()))
}

pub(super) fn violations(paths: &RunPaths, stored: &StoredVerdict) -> Vec<IncidentSummary> {
    let incidents = with_anomalies(stored);
    if incidents.is_empty() {
        return Vec::new();
    }

    // The findings of a sweep are not part of its history.
    let is_sweep = Sweep::path(paths).exists();
    let anomalies = &stored.verdict.anomalies;
    let needs_history = !is_sweep && anomalies.iter().any(|anomaly| !anomaly.operations.is_empty());
    let history = needs_history.then(|| read_history(&paths.history()).unwrap_or_default());
    let ends = BTreeMap::from_iter(
        anomalies
            .iter()
            .filter_map(|anomaly| Some((&anomaly.id, end_of_proof(anomaly, &history.as_ref()?.0)?))),
    );

    let proofs = reports::proofs(&stored.verdict, paths, history);
    let with_proofs = |shown: &Incident, alike: &[&Incident]| {
        let others = distinct(alike.iter().map(|incident| &incident.id).filter(|id| **id != shown.id));
        let own = [&shown.id].into_iter().chain(others).filter_map(|id| proofs.get(id).cloned());
        IncidentSummary { proofs: own.reduce(Proofs::and), ..summary(shown, alike) }
    };

    if is_sweep {
        return by_symptom(&incidents).iter().map(|alike| with_proofs(alike[0], alike)).collect();
    }

    let (entries, _) = read_run_entries(&paths.nemesis()).unwrap_or_default();
    let events = RunEntry::events(&entries);
    let load = RunPhase::Load.began(&events);
    let first_fault = events.iter().find(|event| matches!(event, RunEvent::Fault { .. })).map(RunEvent::time);

    let proven_at = |incident: &Incident| match incident.first() {
        Some(occurrence) => Some(occurrence.to),
        None => ends.get(&incident.id).copied(),
    };
    let is_before_faults = |incident: &&Incident| {
        first_fault.is_none_or(|fault| proven_at(incident).is_some_and(|end| end < fault))
    };

    let timed = |alike: &Vec<&Incident>| {
        let early = alike.iter().copied().find(is_before_faults);
        let earliest = alike.iter().filter_map(|incident| proven_at(incident)).min();
        IncidentSummary {
            is_before_faults: early.is_some(),
            is_of_new_build: alike.iter().any(|incident| is_of_new_build(incident, &entries)),
            detected_s: earliest.zip(load).map(|(end, load)| rounded(end.saturating_sub(load).as_secs_f64())),
            ..with_proofs(early.unwrap_or(alike[0]), alike)
        }
    };
    by_symptom(&incidents).iter().map(timed).collect()
}

/// A wrong result can have its cause in any node, at any earlier time.
fn is_of_new_build(incident: &Incident, entries: &[RunEntry]) -> bool {
    let is_new_at = |time: Nanos| {
        let is_start = |entry: &&RunEntry| {
            matches!(&entry.event, RunEvent::Started { node, .. } if incident.node.as_ref() == Some(node))
                && entry.event.time() <= time
        };
        entries
            .iter()
            .rfind(is_start)
            .and_then(|entry| entry.build.as_ref())
            .is_some_and(|build| build.is_new)
    };
    incident.operation.is_none() && incident.occurrences.iter().any(|occurrence| is_new_at(occurrence.to))
}

/// The violations of a verdict. An incident refers to one anomaly, but another one with its symptom may have an earlier proof.
fn with_anomalies(stored: &StoredVerdict) -> Vec<Incident> {
    let of_anomaly = |anomaly: &Anomaly, symptom| Incident {
        id: anomaly.id.clone(),
        extent: anomaly.extent,
        ..Incident::new(symptom, Standing::Violation, anomaly.explanation.clone())
    };
    let anomalies = &stored.verdict.anomalies;

    let mut all =
        Vec::from_iter(stored.incidents.iter().filter(|one| one.standing == Standing::Violation).cloned());
    let listed = BTreeSet::from_iter(all.iter().map(|incident| incident.symptom.clone()));

    let unnamed = anomalies.iter().filter(|anomaly| !symptom::can_have_name(&anomaly.kind));
    let further = unnamed.map(|anomaly| of_anomaly(anomaly, Symptom::of(anomaly)));
    all.extend(further.filter(|incident| listed.contains(&incident.symptom)));
    all
}

/// The incidents of each symptom, in the order of the first ones.
fn by_symptom<'a>(incidents: impl IntoIterator<Item = &'a Incident>) -> Vec<Vec<&'a Incident>> {
    let mut positions = BTreeMap::new();
    let mut groups = Vec::new();
    for incident in incidents {
        let position = *positions.entry(&incident.symptom).or_insert_with(|| {
            groups.push(Vec::new());
            groups.len() - 1
        });
        groups[position].push(incident);
    }
    groups
}

fn summary(shown: &Incident, alike: &[&Incident]) -> IncidentSummary {
    IncidentSummary {
        id: shown.id.clone(),
        symptom: shown.symptom.clone(),
        nodes: distinct(alike.iter().filter_map(|incident| incident.node.clone())),
        because: match shown.standing {
            Standing::Doubt(because) => Some(because),
            Standing::Violation | Standing::Excused(_) => None,
        },
        explanation: shown.explanation.clone(),
        extent: alike.iter().filter_map(|incident| incident.extent).max_by_key(|extent| extent.affected),
        ..IncidentSummary::default()
    }
}

fn end_of_proof(anomaly: &Anomaly, history: &History) -> Option<Nanos> {
    let operations = &history.operations;
    let positions = anomaly.operations.iter().filter_map(|index| operations.position_of(*index));
    positions.map(|at| operations.ret(at).unwrap_or(operations.call(at))).max()
}
