//! Checks the assertions that a run has stored.

use anyhow::Context;
use checker::Finding;
use history::{Caveat, RunEvent, RunPaths, assertions};
use workloads::commands::AssertionMode;

use crate::store::Record;

/// The result, unless the run has nothing to do with assertions, and remarks for the verdict.
pub(super) fn check(
    record: &Record,
    paths: &RunPaths,
    events: &[RunEvent],
) -> anyhow::Result<(Option<Finding>, Vec<Caveat>)> {
    let Some(mode) = record.assertions else { return Ok((None, Vec::new())) };

    let entries = assertions::read(paths);
    let entries = entries.with_context(|| format!("cannot read {}", assertions::path(paths).display()))?;
    Ok(checker::assertions::check(&entries, events, matches!(mode, AssertionMode::Required)))
}
