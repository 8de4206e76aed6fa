//! The campaigns of this repository, `xtask/campaigns/NAME.toml`, and their results.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Summary {
    runs: Vec<Row>,
}

/// A planned run.
#[derive(Debug, Deserialize)]
pub(crate) struct Row {
    pub(crate) run: u64,
    pub(crate) cell: String,
    pub(crate) seed: u64,
    pub(crate) status: String,
    pub(crate) result: Option<Ended>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Ended {
    pub(crate) outcome: String,
    pub(crate) reason: String,
    pub(crate) target_version: String,
}

impl Row {
    /// The label of its block, or its target.
    pub(crate) fn label(&self) -> &str {
        self.cell.split('/').next().unwrap_or_default()
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.status == "passed"
    }
}

/// Runs a campaign with further arguments, and keeps it in a folder. Its runs must be acceptable to [`judge`].
pub(crate) fn run(
    shakedown: &Path,
    (name, is_strict): (&str, bool),
    more: &[&str],
    folder: &Path,
) -> anyhow::Result<Vec<Row>> {
    let rows = rows(shakedown, Path::new(&format!("xtask/campaigns/{name}.toml")), more, folder)?;
    judge(&rows, is_strict).with_context(|| format!("the campaign {name} in {}", folder.display()))?;
    Ok(rows)
}

/// Runs that a budget left out are accepted; with `is_strict` all others must have passed, else they may also have covered too
/// little.
fn judge(rows: &[Row], is_strict: bool) -> anyhow::Result<()> {
    let is_accepted =
        |row: &Row| row.has_passed() || row.status == "not-run" || row.status == "unknown" && !is_strict;
    require(rows, is_accepted)?;
    ensure!(rows.iter().any(Row::has_passed), "no run passed");
    Ok(())
}

/// An error with the cells of all runs that are not accepted.
pub(crate) fn require(rows: &[Row], is_accepted: impl Fn(&Row) -> bool) -> anyhow::Result<()> {
    let wrong: Vec<&str> = rows.iter().filter(|row| !is_accepted(row)).map(|row| &*row.cell).collect();
    ensure!(wrong.is_empty(), "otherwise than expected: {}", wrong.join(", "));
    Ok(())
}

/// Runs the campaign with this `campaign.toml` below `work`, in place of the last one there.
pub(crate) fn rows_of_text(
    shakedown: &Path,
    text: &str,
    more: &[&str],
    work: &Path,
) -> anyhow::Result<Vec<Row>> {
    let (file, folder) = (work.join("campaign.toml"), work.join("campaign"));
    crate::files::empty_folder(&folder)?;
    fs::write(&file, text)?;
    rows(shakedown, &file, more, &folder)
}

/// Runs the campaign of a file, however it ends.
fn rows(shakedown: &Path, file: &Path, more: &[&str], folder: &Path) -> anyhow::Result<Vec<Row>> {
    let mut command = Command::new(shakedown);
    command.args(["campaign", "--config"]).arg(file).args(more).arg("--out").arg(folder);
    let status = command.current_dir(crate::files::root()).status().context("cannot start shakedown")?;
    summary(folder).with_context(|| format!("the campaign ended with {status}"))
}

/// The planned runs of the campaign in a folder.
pub(crate) fn summary(folder: &Path) -> anyhow::Result<Vec<Row>> {
    Ok(crate::files::read_json::<Summary>(&folder.join("summary.json"))?.runs)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn row(cell: &str, status: &str) -> Row {
        Row { run: 1, cell: cell.to_owned(), seed: 1, status: status.to_owned(), result: None }
    }

    #[test]
    fn campaign_needs_a_passed_run_and_no_failed_one() {
        for (statuses, strict, lenient) in [
            (&["passed", "not-run"][..], "", ""),
            (&["passed", "unknown"], "otherwise than expected: unknown", ""),
            (&["passed", "failed"], "otherwise than expected: failed", "otherwise than expected: failed"),
            (&["not-run", "unknown"], "otherwise than expected: unknown", "no run passed"),
            (&[], "no run passed", "no run passed"),
        ] {
            let rows = Vec::from_iter(statuses.iter().map(|status| row(status, status)));
            let error = |is_strict| judge(&rows, is_strict).err().map(|error| error.to_string());
            assert_eq!(
                [true, false].map(|is_strict| error(is_strict).unwrap_or_default()),
                [strict, lenient]
            );
        }
    }
}
