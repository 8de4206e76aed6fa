//! The symptoms of a bug have their own counts, so that a frequent one neither hides the repair of a rare one nor lends it its rate.
//!
//! A *part* is the record of those symptoms of a bug that have always appeared in the same runs. All parts have the id of their
//! bug. Most bugs have one part, which is the bug itself.

use std::collections::{BTreeMap, BTreeSet};

use internal::lists::Order;

use super::bug::{Bug, Gone};
use super::detection::Detector;
use super::past::Past;
use super::plan::Cell;
use super::share::Share;
use super::summary::Row;
use super::symptom::{RunSymptom, Symptom};

impl Past {
    /// The largest extent that the record has of a symptom in a cell. Those of other cells have other keys and faults.
    pub fn extent_of(&self, cell: &Cell, symptom: &Symptom) -> Option<Share> {
        self.bug_with(&cell.target, symptom)?.extents.get(&cell.name)?.get(&symptom.title).copied()
    }

    pub fn parts(&self) -> impl Iterator<Item = &Bug> {
        self.bugs.iter().flat_map(Bug::parts)
    }
}

impl Bug {
    pub fn parts(&self) -> &[Self] {
        if self.parts.is_empty() { std::slice::from_ref(self) } else { &self.parts }
    }

    /// Divides a part by the runs of a night in which its symptoms have appeared, or could have.
    pub(super) fn split(mut self, found: &[RunSymptom<'_>], rows: &[Row]) -> Vec<Self> {
        if self.symptoms.len() == 1 {
            return vec![self];
        }
        let own = Vec::from_iter(found.iter().filter(|one| one.cell().target == self.target));

        let mut tested_by_kind = BTreeMap::new();
        let mut by_runs: BTreeMap<_, Vec<Symptom>> = BTreeMap::new();
        for symptom in std::mem::take(&mut self.symptoms) {
            let showing = own.iter().filter(|one| one.symptom == symptom);
            let runs = BTreeSet::from_iter(showing.map(|one| one.row.planned.run));
            let tested = tested_by_kind
                .entry(symptom.kind.clone())
                .or_insert_with(|| Vec::from_iter(rows.iter().map(|row| row.could_show(&symptom.kind))));
            let missed = Vec::from_iter(rows.iter().map(|row| row.absence_of(&symptom).is_some()));
            by_runs.entry((runs, tested.clone(), missed)).or_default().push(symptom);
        }
        by_runs.into_values().map(|symptoms| self.with_symptoms(symptoms)).collect()
    }

    /// The bugs of these parts, in the order of their first ones.
    pub(super) fn joined(parts: Vec<Self>) -> Vec<Self> {
        let mut positions = BTreeMap::new();
        let mut groups: Vec<Vec<Self>> = Vec::new();
        for part in parts {
            let position = *positions.entry((part.target.clone(), part.id.clone())).or_insert(groups.len());
            groups.resize_with(groups.len().max(position + 1), Vec::new);
            groups[position].push(part);
        }
        groups.into_iter().map(Self::of_parts).collect()
    }

    /// A bug has the counts and the state of its most pressing part, so it is fixed only when all are.
    fn of_parts(mut parts: Vec<Self>) -> Self {
        if parts.len() == 1 {
            return parts.remove(0);
        }
        parts.order_by_key(|part| {
            let is_fixed = part.state == Some(Gone::Fixed);
            (
                is_fixed,
                part.closed.is_some(),
                part.state,
                !part.is_new,
                std::cmp::Reverse(part.fixed),
                part.symptoms[0].rank(),
            )
        });

        let symptoms = parts.iter().flat_map(|part| part.symptoms.iter().cloned());
        let whole = parts[0].with_symptoms(symptoms.collect());
        Self { parts, ..whole }
    }

    /// The same record for at least one other symptom.
    pub(super) fn with_symptoms(&self, mut symptoms: Vec<Symptom>) -> Self {
        symptoms.order_by_key(Symptom::rank);
        let Symptom { kind, title, .. } = symptoms[0].clone();
        let detectors = Detector::of_symptoms(&self.detectors, &symptoms);
        Self { kind, title, symptoms, detectors, ..self.clone() }
    }
}
