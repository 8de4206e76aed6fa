//! The runs of a campaign as each of its bugs goes through them. A night can have thousands of both, so what does not depend on the bug is
//! found out once.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::bug::Bug;
use super::summary::{Row, Status};
use super::symptom::Symptom;

pub(super) struct ByCell<'a> {
    pub(super) rows: &'a [Row],
    cells: BTreeMap<&'a str, Vec<Tested<'a>>>,
    /// The runs that repeat that of a bug.
    pub(super) repeats: Vec<Tested<'a>>,
}

pub(super) struct Tested<'a> {
    pub(super) row: &'a Row,
    /// Whether it has passed with all its tests and without a doubt, and so says the same about every bug.
    pub(super) is_clean: bool,
    symptoms: OnceCell<Vec<Symptom>>,
}

impl<'a> Tested<'a> {
    pub(super) fn of(row: &'a Row) -> Self {
        let is_clean = row.result.as_ref().is_some_and(|result| {
            Status::of_code(result.code) == Status::Passed
                && result.doubts.is_empty()
                && result.missed.is_empty()
        });
        Self { row, is_clean: is_clean && row.status == Status::Passed, symptoms: OnceCell::new() }
    }

    pub(super) fn symptoms(&self) -> &[Symptom] {
        let failed = self.row.result.as_ref().filter(|_| self.row.status != Status::Passed);
        self.symptoms.get_or_init(|| failed.map(|result| result.symptoms()).unwrap_or_default())
    }
}

impl<'a> ByCell<'a> {
    pub(super) fn of(rows: &'a [Row]) -> Self {
        let mut cells: BTreeMap<&str, Vec<Tested<'_>>> = BTreeMap::new();
        for row in rows {
            cells.entry(&row.planned.cell.name).or_default().push(Tested::of(row));
        }
        let repeats = rows.iter().filter(|row| row.planned.earlier.is_some()).map(Tested::of).collect();
        Self { rows, cells, repeats }
    }

    /// The runs that [test](Bug::is_tested_by) a bug, those of its cell first.
    pub(super) fn of_bug(&self, bug: &Bug) -> impl Iterator<Item = &Tested<'a>> {
        let is_elsewhere =
            |one: &&Tested<'_>| one.row.planned.cell.name != bug.cell && bug.is_repeated_by(&one.row.planned);
        self.cells.get(&*bug.cell).into_iter().flatten().chain(self.repeats.iter().filter(is_elsewhere))
    }
}
