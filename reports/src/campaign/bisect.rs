//! The commands with which git finds the commit that has brought a bug.

use campaign::{Bug, Row, Summary};

use super::finding::needs;
use crate::instruction::{FOLDER, Instruction};

/// A commit that is not known has a name in capitals, for the reader to replace.
pub(crate) fn commands(summary: &Summary, bug: &Bug, runs: &[&Row]) -> Instruction {
    let bad = hash(&bug.build.commit).unwrap_or("HEAD");

    // A regression came after the baseline, whenever a night has last passed.
    let last_pass = bug.last_pass.as_ref().filter(|_| summary.comparison.is_none());
    let good = last_pass.and_then(|pass| hash(&pass.commit)).unwrap_or("LAST_GOOD_COMMIT");

    let id = shlex::try_quote(&bug.id).unwrap_or_default();
    let script = format!("make || exit 125; shakedown campaign retest {FOLDER}/summary.json {id}")
        .replace('\'', r"'\''");
    Instruction::new(
        &format!("git bisect start {bad} {good} && git bisect run sh -c '{script}'"),
        "Run it in a checkout, in the folder in which the campaign ran, with your build command in place of `make`. `summary.json` is beside `index.html`.",
    ).with_variables(runs.iter().find_map(|row| needs(row)))
}

/// `--about commit=` takes any text.
fn hash(commit: &str) -> Option<&str> {
    Some(crate::text::commit(commit))
        .filter(|text| !text.is_empty() && text.chars().all(|c| c.is_ascii_hexdigit()))
}
