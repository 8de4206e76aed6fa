//! The results of all cells as a table: one line per target, faults and number of nodes, and one column per workload.

use std::collections::{BTreeMap, BTreeSet};

use super::{Row, Status, Summary};

/// With more workloads than fit side by side, every target has a table of its own.
const MAX_WORKLOADS: usize = 10;

/// A table of results.
#[derive(Debug)]
pub(crate) struct Matrix {
    /// The columns.
    pub(crate) workloads: Vec<String>,
    /// The rows.
    pub(crate) lines: Vec<Line>,
}

/// The results of a target with a number of nodes and the same faults.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) target: String,
    pub(crate) nodes: usize,
    pub(crate) faults: String,
    /// One per workload; `None` if the plan does not have the combination.
    pub(crate) fields: Vec<Option<Field>>,
}

/// The results of a cell.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Field {
    /// The name of the cell.
    pub(crate) cell: String,
    /// The worst status.
    pub(crate) status: Status,
    /// How many runs have it.
    pub(crate) count: usize,
    pub(crate) all: usize,
}

impl Matrix {
    /// The tables of a campaign.
    pub(crate) fn all(summary: &Summary) -> Vec<Self> {
        let all: Vec<&Row> = summary.runs.iter().collect();
        if workloads(&all).len() <= MAX_WORKLOADS {
            return vec![Self::of(&all)];
        }
        let mut targets: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
        for row in all {
            targets.entry(&row.planned.cell.target).or_default().push(row);
        }
        targets.values().map(|rows| Self::of(rows)).collect()
    }

    fn of(rows: &[&Row]) -> Self {
        let names = workloads(rows);
        let mut lines: BTreeMap<(&str, usize, String), BTreeMap<&str, Vec<&Row>>> = BTreeMap::new();
        for &row in rows {
            let cell = &row.planned.cell;
            let line = lines.entry((&cell.target, cell.nodes, cell.faults())).or_default();
            line.entry(&cell.workload).or_default().push(row);
        }
        let line = |((target, nodes, faults), by_workload): ((&str, _, _), BTreeMap<&str, Vec<&Row>>)| Line {
            target: target.to_owned(),
            nodes,
            faults,
            fields: names.iter().map(|name| by_workload.get(name).and_then(|rows| field(rows))).collect(),
        };
        Self {
            lines: lines.into_iter().map(line).collect(),
            workloads: names.iter().map(|&name| name.to_owned()).collect(),
        }
    }
}

fn workloads<'a>(rows: &[&'a Row]) -> BTreeSet<&'a str> {
    rows.iter().map(|row| row.planned.cell.workload.as_str()).collect()
}

fn field(rows: &[&Row]) -> Option<Field> {
    let status = rows.iter().map(|row| row.status).min()?;
    let count = rows.iter().filter(|row| row.status == status).count();
    Some(Field { cell: rows[0].planned.cell.name.clone(), status, count, all: rows.len() })
}
