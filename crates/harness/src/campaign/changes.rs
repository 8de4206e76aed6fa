//! Says why a plan is not that of the campaign that a directory has.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use campaign::PlanHeader;

use super::plan::CampaignPlan;
use crate::plan::arguments::Arguments;
use crate::plan::build_digest::{self, Reach};

/// How many files or options a message names.
const NAMED: usize = 3;

/// What has changed since `old` was written to `file`, in clauses.
pub(super) fn since(old: &CampaignPlan, file: &Path, new: &CampaignPlan) -> String {
    let before = &old.header;
    let after = &new.header;
    let mut changes = of_values(before, after);

    for (target, build) in &after.builds {
        if before.builds.get(target).is_some_and(|earlier| earlier != build) {
            let newer = newer_files(new, target, file).unwrap_or_default();
            let files = if newer.is_empty() { String::new() } else { format!(" ({})", listed(&newer)) };
            changes.push(format!("the build of `{target}` has changed{files}"));
        }
    }

    // Another date or seed gives an exploration other options, too.
    if changes.is_empty() {
        let old_options = options(old);
        let new_options = options(new);
        for (own, other, runs) in
            [(&old_options, &new_options, "its runs"), (&new_options, &old_options, "the new runs")]
        {
            let only = Vec::from_iter(own.difference(other).map(|option| (*option).to_owned()));
            changes.extend((!only.is_empty()).then(|| format!("only {runs} have {}", listed(&only))));
        }
    }

    match changes[..] {
        [] if before.runs != after.runs => format!("it has {} runs instead of {}", before.runs, after.runs),
        [] => "it was planned by another build of shakedown, or with other earlier campaigns, labels or limits of the machine".to_owned(),
        _ => changes.join(", and "),
    }
}

fn of_values(before: &PlanHeader, after: &PlanHeader) -> Vec<String> {
    type Shown = fn(&PlanHeader) -> String;

    let values: [(&str, Shown); 7] = [
        ("name", |header| header.campaign.clone()),
        ("date", |header| header.date.to_string()),
        ("seed", |header| header.seed.to_string()),
        ("commit", |header| header.commit().to_owned()),
        ("number of shards", |header| header.shards.to_string()),
        ("budget", |header| header.budget_ms.map(crate::typed_time).unwrap_or_default()),
        ("version of shakedown", |header| header.suite_version.clone()),
    ];
    let changed = values.into_iter().filter(|(_, value)| value(before) != value(after));
    let mut changes = Vec::from_iter(
        changed
            .map(|(what, value)| format!("its {what} is `{}` instead of `{}`", value(before), value(after))),
    );

    let others = [
        ("--explore", before.explores() != after.explores()),
        ("--fail-fast", before.fail_fast != after.fail_fast),
        ("--limit", before.limits != after.limits),
        ("the baseline", before.baselines != after.baselines),
        ("the list of known failures", before.known != after.known),
    ];
    changes.extend(
        others.into_iter().filter(|(_, differs)| *differs).map(|(what, _)| format!("{what} differs")),
    );
    changes
}

/// The files of a build that have changed since a file was written. A plan has no digests of single files, because that of a
/// short secret would give it away.
fn newer_files(plan: &CampaignPlan, target: &str, than: &Path) -> Option<Vec<String>> {
    let written = than.metadata().ok()?;
    let run = plan.runs.iter().find(|run| run.cell.target == target && !run.on_baseline)?;
    let target = Arguments::parse(&run.arguments).and_then(|arguments| arguments.plan()).ok()?.target;

    // Unlike the time of modification, that of the last change is not kept when a file is moved or unpacked.
    let is_newer = |file: &Path| {
        let found = file.metadata();
        found.is_ok_and(|found| {
            found.is_file() && (found.ctime(), found.ctime_nsec()) >= (written.mtime(), written.mtime_nsec())
        })
    };
    let files = build_digest::files(&*target, Reach::Loaded);
    Some(files.iter().filter(|file| is_newer(file)).map(|file| file.display().to_string()).collect())
}

fn options(plan: &CampaignPlan) -> BTreeSet<&str> {
    let words = plan.runs.iter().flat_map(|run| &run.arguments);
    words.map(String::as_str).filter(|word| !word.starts_with("--seed=")).collect()
}

fn listed(all: &[String]) -> String {
    let more = if all.len() > NAMED { format!(" and {} more", all.len() - NAMED) } else { String::new() };
    all[..all.len().min(NAMED)].join(", ") + &more
}
