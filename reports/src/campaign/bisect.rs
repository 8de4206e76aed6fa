//! The commands with which git finds the commit that has brought a bug.

use campaign::{Bug, Summary};

use super::finding::with_visible_characters;

/// What a reader has to change in the commands.
pub(crate) const ADVICE: &str = "Run this in the checkout, with your build command in place of `make`";

/// `place` is the path of the campaign. A commit that is not known has a name in capitals, for the reader to replace.
pub(crate) fn commands(summary: &Summary, bug: &Bug, place: &str) -> String {
    let bad = hash(&bug.build.commit).unwrap_or("HEAD");

    // A regression came after the baseline, whenever a night has last passed.
    let last_pass = bug.last_pass.as_ref().filter(|_| summary.comparison.is_none());
    let good = last_pass.and_then(|pass| hash(&pass.commit)).unwrap_or("LAST_GOOD_COMMIT");

    let place = match place {
        "" => ".".to_owned(),
        _ if place.starts_with('-') => format!("./{place}"),
        _ => place.to_owned(),
    };
    let [place, id] = [&place, &bug.id].map(|word| shlex::try_quote(word).unwrap_or_default());
    let script = format!("make || exit 125; shakedown campaign retest {place} {id}").replace('\'', r"'\''");
    format!(
        "git bisect start {bad} {good}\n{}",
        with_visible_characters(&format!("git bisect run sh -c '{script}'"))
    )
}

/// `--about commit=` takes any text.
fn hash(commit: &str) -> Option<&str> {
    Some(crate::text::commit(commit))
        .filter(|text| !text.is_empty() && text.chars().all(|c| c.is_ascii_hexdigit()))
}
