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
    let (finding, mut remarks) =
        checker::assertions::check(&entries, events, mode == AssertionMode::Required);
    if finding.is_none() {
        remarks.push(Caveat::Remark { detail: "No process reported the result of an assertion.".to_owned() });
    }
    Ok((finding, remarks))
}
