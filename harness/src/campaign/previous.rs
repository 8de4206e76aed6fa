//! What a new plan takes from the campaign before: failures that come first, known failures, and the trend.

use std::path::{Path, PathBuf};

use jiff::ToSpan;
use jiff::civil::Date;
use reports::campaign::{Earlier, Known, REMEMBERED_DAYS, Row, Status, Summary};

use super::plan::Inputs;
use crate::exit::usage;
use crate::files;
use crate::store::read_json;

/// Reads `summary.json`, or that of a directory.
pub(crate) fn read(path: &Path) -> anyhow::Result<Summary> {
    let file = if path.is_dir() { path.join("summary.json") } else { path.to_owned() };
    read_json(&file).map_err(|error| usage(format!("{error:#}; is it the summary of a campaign?")))
}

/// The newest summary of another campaign of the same name beside `own`, whose name ends with a date and an id.
pub(crate) fn newest(own: &Path) -> Option<PathBuf> {
    const SUFFIX: usize = "-2026-12-31-01234567".len();
    let name = |path: &Path| {
        let name = path.file_name()?.to_str()?;
        Some(name.get(..name.len().checked_sub(SUFFIX)?)?.to_owned())
    };
    let others =
        files::entries(own.parent()?).into_iter().filter(|path| path != own && name(path) == name(own));
    let summaries = others.map(|path| path.join("summary.json"));
    let dated = summaries.filter_map(|path| Some((files::modified(&path)?, path)));
    dated.max().map(|(_, path)| path)
}

/// Adds what a campaign has found to the inputs of the next one.
pub(crate) fn add(Inputs { header, earlier, .. }: &mut Inputs, previous: &Summary) {
    header.nights.clone_from(&previous.plan.nights);
    header.past.clone_from(&previous.plan.past);
    if header.past.is_empty() {
        // Older versions have not recorded it.
        header.past.add(previous.plan.date, previous.plan.commit(), &previous.runs);
    }
    for known in &mut header.known {
        let is_same = |other: &&Known| other.cell == known.cell && other.kind == known.kind;
        known.absent = previous.plan.known.iter().find(is_same).map_or(0, |same| same.absent);
    }
    for row in &previous.runs {
        let failure = failure(row, previous.plan.date, header.date);
        earlier.extend(failure.map(|failure| (row.planned.cell.name.clone(), row.planned.seed, failure)));
    }
}

/// The last failure of a run, if it was a short time ago.
fn failure(row: &Row, then: Date, date: Date) -> Option<Earlier> {
    let result =
        row.result.as_ref().filter(|result| row.status == Status::Failed && !result.kinds.is_empty());
    let failed = result.map(|result| Earlier {
        date: then,
        kinds: result.kinds.clone(),
        target_digest: result.target_digest.clone(),
    });
    let last = failed.or_else(|| row.planned.earlier.clone())?;
    let until = last.date.checked_add(REMEMBERED_DAYS.days()).ok()?;
    (date <= until).then_some(last)
}
