//! The commands with which git finds the commit that has brought a bug.

use campaign::{Bug, Row, Summary};

use super::finding::needs;
use crate::instruction::{FOLDER, Instruction, moved_files};
use crate::text::prefixed;

/// A commit that is not known has a name in capitals, for the reader to replace.
pub(crate) fn commands(summary: &Summary, bug: &Bug, runs: &[&Row]) -> Instruction {
    let bad = hash(&bug.build.commit).unwrap_or("HEAD");

    // A regression came after the baseline, whenever a night has last passed.
    let last_pass = bug.last_pass.as_ref().filter(|_| summary.comparison.is_none());
    let good = last_pass.and_then(|pass| hash(&pass.commit)).unwrap_or("LAST_GOOD_COMMIT");

    let id = shlex::try_quote(&bug.id).unwrap_or_default();
    let files = bug.run.as_ref().map(|run| moved_files(&run.arguments)).unwrap_or_default();
    let retest = format!("shakedown campaign retest {FOLDER}/summary.json {id}{}", prefixed(" -- ", &files));
    let script = format!("make || exit 125; {retest}").replace('\'', r"'\''");

    let mut advice = "Run it in a checkout, in the same subfolder as the campaign, with your build command in place of `make`. \
                      `summary.json` is beside `index.html`."
        .to_owned();
    if bug.run.iter().flat_map(|run| &run.arguments).any(|word| word.starts_with("--baseline=")) {
        advice += " It also needs the old build, the baseline, outside the checkout.";
    }

    Instruction::new(&format!("git bisect start {bad} {good} && git bisect run sh -c '{script}'"), &advice)
        .with_variables(runs.iter().find_map(|row| needs(row)))
}

/// `--about commit=` takes any text.
fn hash(commit: &str) -> Option<&str> {
    Some(crate::text::commit(commit))
        .filter(|text| !text.is_empty() && text.chars().all(|c| c.is_ascii_hexdigit()))
}
