//! What the result of a run keeps of the incidents in its verdict: one entry for each symptom.

use std::collections::{BTreeMap, BTreeSet};

use checker::Anomaly;
use checker::symptom::{self, Symptom};
use history::{Nanos, RunEntry, RunEvent, RunPhase};
use internal::lists::distinct;
use judge::incident::{Excuse, Incident, Occurrence, Standing};
use judge::run::StoredVerdict;

use super::symptom::{IncidentSummary, Proofs};

/// A verdict, with what only the other files of its run say about its incidents.
pub struct RunIncidents<'a> {
    pub stored: &'a StoredVerdict,
    /// `None` for a crash test, whose findings are not on the clock of its events.
    pub entries: Option<&'a [RunEntry]>,
    /// The end of the proof of each anomaly of the history, by its id.
    pub ends: BTreeMap<String, Nanos>,
    pub proofs: BTreeMap<String, Proofs>,
}

impl RunIncidents<'_> {
    pub fn violations(&self) -> Vec<IncidentSummary> {
        by_symptom(&with_anomalies(self.stored)).iter().map(|alike| self.summary(alike)).collect()
    }

    pub fn doubts(&self) -> Vec<IncidentSummary> {
        let doubts = self.stored.incidents.iter().filter(|incident| incident.standing.is_doubt());
        by_symptom(doubts).iter().map(|alike| self.summary(alike)).collect()
    }

    pub fn on_strict_disk(&self) -> Vec<Symptom> {
        let all = self.stored.incidents.iter();
        let strict = all.filter(|incident| incident.standing == Standing::Excused(Excuse::StrictDisk));
        distinct(strict.map(|incident| incident.symptom.clone()))
    }

    fn summary(&self, alike: &[&Incident]) -> IncidentSummary {
        let entries = self.entries.unwrap_or_default();
        let events = || entries.iter().map(|entry| &entry.event);
        let load = events().find_map(|event| RunPhase::Load.began(std::slice::from_ref(event)));
        let first_fault = events().find(|event| matches!(event, RunEvent::Fault { .. })).map(RunEvent::time);

        let proven_at = |incident: &Incident| {
            incident.first().map(|first| first.to).or_else(|| self.ends.get(&incident.id).copied())
        };
        let is_before_faults = |incident: &&Incident| {
            self.entries.is_some()
                && first_fault.is_none_or(|fault| proven_at(incident).is_some_and(|end| end < fault))
        };
        let early = alike.iter().copied().find(is_before_faults);
        let earliest = alike.iter().filter_map(|incident| proven_at(incident)).min();
        let shown = early.unwrap_or(alike[0]);

        let others = distinct(alike.iter().map(|incident| &incident.id).filter(|id| **id != shown.id));
        let proofs = [&shown.id].into_iter().chain(others).filter_map(|id| self.proofs.get(id).cloned());
        let mut records = self.stored.failures.iter().flatten();
        let record = records
            .find(|one| one.symptom == shown.symptom && one.standing.is_doubt() == shown.standing.is_doubt());

        IncidentSummary {
            id: shown.id.clone(),
            symptom: shown.symptom.clone(),
            nodes: distinct(alike.iter().filter_map(|incident| incident.node.clone())),
            because: match shown.standing {
                Standing::Doubt(because) => Some(because),
                Standing::Violation | Standing::Excused(_) => None,
            },
            explanation: shown.explanation.clone(),
            is_before_faults: early.is_some(),
            is_of_new_build: alike.iter().any(|incident| are_new(incident, entries).contains(&Some(true))),
            is_of_old_build: alike.iter().all(|incident| is_of_old_build(incident, entries)),
            count: alike.iter().map(|incident| incident.count).sum(),
            detected_s: earliest
                .zip(load)
                .map(|(end, load)| (end.saturating_sub(load).as_secs_f64() * 1e3).round() / 1e3),
            extent: alike.iter().filter_map(|incident| incident.extent).max_by_key(|extent| extent.affected),
            proofs: proofs.reduce(Proofs::and).filter(|_| !shown.standing.is_doubt()),
            failure: record.cloned().map(Box::new),
        }
    }
}

/// For each listed occurrence, whether its node had the new build. A wrong result can have its cause in any node, at any earlier time.
fn are_new(incident: &Incident, entries: &[RunEntry]) -> Vec<Option<bool>> {
    let is_new = |occurrence: &Occurrence| {
        let is_start = |entry: &&RunEntry| {
            matches!(&entry.event, RunEvent::Started { node, .. } if incident.node.as_ref() == Some(node))
                && entry.event.time() <= occurrence.to
        };
        let build = entries.iter().rfind(is_start)?.build.as_ref()?;
        incident.operation.is_none().then_some(build.is_new)
    };
    incident.occurrences.iter().map(is_new).collect()
}

fn is_of_old_build(incident: &Incident, entries: &[RunEntry]) -> bool {
    let builds = are_new(incident, entries);
    builds.len() as u64 >= incident.count.max(1) && builds.iter().all(|is_new| *is_new == Some(false))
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
