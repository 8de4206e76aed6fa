//! The known failures of a stored campaign. An entry could mean more than it said: a shortened name, an assertion with other keys, or
//! the workload that had been the default.
//!
//! The campaign gets an entry for each thing that one of these has tolerated in it, so its runs keep their statuses. The next
//! campaign takes its entries from the user's file alone.

use std::collections::{BTreeMap, BTreeSet};

use checker::assertions::{self, covers};
use checker::symptom::without_generated;
use internal::lists::Order;
use serde::Deserialize;
use serde_json::Value;

use crate::outline::without_hash;
use crate::{Cell, Known, PlanHeader, Row, Symptom};

/// What the files of a campaign say about the meaning of its entries.
#[derive(Default)]
pub(super) struct Entries {
    /// For each entry, whether its name was only a whole one.
    are_exact: Vec<bool>,
    short_names: BTreeMap<Symptom, BTreeSet<String>>,
    /// The cells of default workloads, by the names that they had with the former default.
    renamed_cells: BTreeMap<String, Cell>,
}

impl Entries {
    /// Removes the key `exact` from the entries of a header.
    pub(super) fn take(header: Option<&mut Value>) -> Self {
        let entries = header.and_then(|header| header.get_mut("known")?.as_array_mut()).into_iter().flatten();
        let exact = entries.map(|entry| entry.as_object_mut().and_then(|entry| entry.remove("exact")));
        Self { are_exact: exact.map(|value| value == Some(Value::Bool(true))).collect(), ..Self::default() }
    }

    /// Notes the symptoms and the cells in any part of a file.
    pub(super) fn note(&mut self, stored: &Value) {
        if let Some(short_name) = stored["short_name"].as_str()
            && let Ok(symptom) = Symptom::deserialize(stored)
        {
            self.short_names.entry(symptom).or_default().insert(short_name.to_owned());
        }

        if let Some(workload) = stored["former_workload"].as_str()
            && let Ok(cell) = Cell::deserialize(stored)
        {
            let former = Cell { workload: workload.to_owned(), ..cell.clone() }.varied([]);
            self.renamed_cells.insert(former.name, cell);
        }

        let fields = stored.as_object().into_iter().flat_map(|fields| fields.values());
        fields.chain(super::items(stored)).for_each(|part| self.note(part));
    }

    pub(super) fn renamed_cells(&self) -> &BTreeMap<String, Cell> {
        &self.renamed_cells
    }

    pub(super) fn convert<'a>(&self, header: &mut PlanHeader, rows: impl IntoIterator<Item = &'a Row>) {
        let mut seen = BTreeSet::new();
        for Row { planned, result, .. } in rows {
            let anomalies = result.iter().flat_map(|result| &result.anomalies);
            seen.extend(anomalies.map(|anomaly| (&planned.cell, &anomaly.symptom)));
        }

        let mut all = Vec::new();
        for (stored, is_exact) in header.known.iter().zip(&self.are_exact) {
            for entry in self.in_renamed_cells(stored) {
                let own = seen.iter().filter(|(cell, _)| cell.is_meant_by(&entry.cell));
                let named = own.filter_map(|(_, symptom)| self.for_symptom(&entry, *is_exact, symptom));
                let mut named = Vec::from_iter(named);
                named.order_by_key(|one| (one.kind.clone(), one.name.clone()));
                named.dedup();

                // An entry that has tolerated nothing stays, because the page lists it.
                all.extend(if named.is_empty() { vec![entry] } else { named });
            }
        }
        header.known = all;
    }

    /// The entry, and one for each cell that it has meant only by its former name.
    fn in_renamed_cells(&self, entry: &Known) -> Vec<Known> {
        let mut all = vec![entry.clone()];
        for (name, cell) in &self.renamed_cells {
            let former = Cell { name: name.clone(), ..cell.clone() };
            if former.is_meant_by(&entry.cell) && !all.iter().any(|other| cell.is_meant_by(&other.cell)) {
                all.push(Known { cell: cell.name.clone(), ..entry.clone() });
            }
        }
        all
    }

    /// The entry that names a symptom as it is, if the stored one has tolerated it.
    fn for_symptom(&self, entry: &Known, is_exact: bool, symptom: &Symptom) -> Option<Known> {
        let mut named = entry.clone();
        if let Some(name) = &entry.name {
            let is_short = !is_exact && self.short_names.get(symptom).is_some_and(|all| all.contains(name));
            let is_test = covers(checker::commands::FAILED, &symptom.kind);
            if is_short || is_test && without_generated(name) == symptom.name {
                named.name = Some(symptom.name.clone());
            }
        }

        if has_ids_of(entry.anomaly_kind(), &symptom.kind) {
            named.kind = entry.kind.replace(entry.anomaly_kind(), &symptom.kind);
        }
        named.covers(symptom).then_some(named)
    }
}

/// Whether the kind of an entry is that of an assertion, with a key or an id for each `#`.
fn has_ids_of(written: &str, kind: &str) -> bool {
    if written.contains('#') || !covers(assertions::FAILED, kind) || !kind.contains('#') {
        return false;
    }

    let mut parts = without_hash(kind).split('#');
    let first = parts.next().unwrap_or_default();
    let last = parts.next_back().unwrap_or_default();
    let fits = |written: &str| {
        let Some(between) = written.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else {
            return false;
        };
        parts.clone().try_fold(between, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    };
    fits(written) || fits(without_hash(written))
}
