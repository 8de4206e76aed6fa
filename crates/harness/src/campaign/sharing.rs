//! A campaign that several machines share: whether it can have shards, how one has ended, and which are missing.
//!
//! An open-ended plan always has runs that did not start, so they cannot show that a shard is missing. The directory of each such
//! shard therefore names it. It has *ended* if it has a result, and was neither interrupted nor killed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use campaign::{PlannedRun, Status, Summary, summarize};
use targets::Node;

use super::directory::{self, Directory, RESULTS};
use super::plan::CampaignPlan;
use super::shard::Shard;
use crate::exit::usage;
use crate::plan::arguments::Arguments;

/// Refuses several shards on an existing cluster, whose lock does not reach other machines.
pub fn check_shards(plan: &CampaignPlan, shards: u32) -> anyhow::Result<()> {
    let mut targets = BTreeSet::new();
    let mut first_runs = plan.runs.iter().filter(|run| targets.insert(super::runner::target(run)));

    match first_runs.find(|run| shards > 1 && uses_existing_cluster(run)) {
        None => Ok(()),
        Some(run) => Err(usage(format!(
            "`{}` is an existing cluster, and the shards would see each other's data and faults; \
             test it in a campaign without shards",
            run.cell.target
        ))),
    }
}

/// The machine that submits a plan may lack the description. Each shard asks again.
fn uses_existing_cluster(run: &PlannedRun) -> bool {
    let words = super::runner::target(run);
    let target = Arguments::parse(&words).and_then(|arguments| arguments.chosen_target());
    let nodes = target.ok().and_then(|target| target.nodes(None).ok()).unwrap_or_default();

    words.iter().any(|word| word.starts_with("--at="))
        || nodes.iter().map(Node::fixed_address).any(|address| address.is_some())
}

/// Whether a directory has a shard of an open-ended plan that has had its budget.
pub fn has_ended(path: &Path) -> anyhow::Result<bool> {
    let is_shard = directory::shard(path)?.is_some();
    Ok(is_shard && !Directory::is_unfinished(path) && !directory::results(path)?.is_empty())
}

/// The runs of one shard, with their outcome. Only all shards together have to cover enough, and are compared with a baseline.
pub fn shard_summary(directory: &Directory, shard: Shard) -> anyhow::Result<Summary> {
    let own = Vec::from_iter(directory.plan.runs.iter().filter(|run| shard.has(run)).cloned());
    let (mut header, results) = directory.plan.with_results(std::slice::from_ref(&directory.path))?;
    header.exploration.iter_mut().for_each(|exploration| exploration.aspects.clear());

    let mut summary = summarize(&header, &own, results);
    summary.outcome = summary.outcome_of_runs();
    if !header.is_open_ended() {
        return Ok(summary);
    }

    if !has_ended(&directory.path)? {
        summary.interrupted = Directory::is_unfinished(&directory.path);
        add_missing(&mut summary, &directory.plan, shard);
    } else if !summary.runs.iter().any(|row| row.status.is_decided()) {
        summary.outcome = summary.outcome.min(Status::Unknown);
    }
    Ok(summary)
}

/// The shards of an open-ended plan that have ended in none of the directories.
pub(super) fn missing(plan: &CampaignPlan, directories: &[PathBuf]) -> anyhow::Result<Vec<Shard>> {
    let mut first: Option<(Shard, &Path)> = None;
    let mut ended = BTreeSet::new();
    for path in directories {
        let Some(shard) = directory::shard(path)? else { continue };
        let (other, other_path) = *first.get_or_insert((shard, path));
        ensure!(
            shard.of == other.of,
            usage(format!(
                "{} has shard {other} and {} has shard {shard}, so they divide the plan differently",
                other_path.display(),
                path.display()
            ))
        );
        ended.extend(has_ended(path)?.then_some(shard.number));
    }

    let of = match first {
        Some((shard, _)) => shard.of,
        // One machine has run the whole plan.
        None if directories.iter().any(|path| path.join(RESULTS).exists()) => 0,
        None => plan.header.shards,
    };
    Ok((1..=of).filter(|number| !ended.contains(number)).map(|number| Shard { number, of }).collect())
}

/// It is not known how many runs the shard would have made, so its next one stands for them.
pub(super) fn add_missing(summary: &mut Summary, plan: &CampaignPlan, shard: Shard) {
    let shown = BTreeSet::from_iter(summary.runs.iter().map(|row| row.planned.run));
    let is_left = |run: &&PlannedRun| shard.has(run) && run.purpose.is_none() && !shown.contains(&run.run);
    summary.add_missing_shard(shard.to_string(), plan.runs.iter().find(is_left));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use campaign::{Exploration, RunCoverage, RunResult};
    use checker::RunOutcome;
    use judge::Ledger;
    use judge::ledger::{Entry, Lack, Subject};

    use super::*;
    use crate::campaign::plan::tests::inputs;
    use crate::campaign::{collect, merge};
    use crate::files;

    fn plan() -> CampaignPlan {
        let mut inputs = inputs(1, &[(12, 1)], &[]);
        inputs.header.exploration = Some(Exploration { is_open_ended: true, ..Exploration::default() });
        inputs.header.shards = 2;
        CampaignPlan::new(&inputs)
    }

    fn passed(run: &PlannedRun) -> RunResult {
        let broken = collect::broken("".as_ref(), run, Duration::ZERO, "");
        RunResult { outcome: RunOutcome::Valid, code: 0, ..broken }
    }

    fn lost(run: &PlannedRun) -> RunResult {
        RunResult { outcome: RunOutcome::Violation, code: 1, kinds: vec!["lost".into()], ..passed(run) }
    }

    /// A shard whose first runs have these results.
    fn shard(path: PathBuf, name: &str, results: &[fn(&PlannedRun) -> RunResult]) -> Directory {
        let shard: Shard = name.parse().unwrap();
        let directory = Directory::open(&path, plan(), false).unwrap();
        directory.assign(Some(shard)).unwrap();

        for (run, result) in directory.plan.runs.iter().filter(|run| shard.has(run)).zip(results) {
            directory.add(&result(run)).unwrap();
        }
        directory
    }

    fn merged(shards: &[&Directory]) -> anyhow::Result<Summary> {
        merge::summary(&Vec::from_iter(shards.iter().map(|shard| shard.path.clone())))
    }

    #[test]
    fn shard_that_is_absent_was_killed_or_did_no_run_counts_as_not_run() {
        let folder = tempfile::tempdir().unwrap();
        let first = shard(folder.path().join("first"), "1/2", &[passed]);
        let second = shard(folder.path().join("second"), "2/2", &[passed]);
        let idle = shard(folder.path().join("idle"), "2/2", &[]);
        let killed = shard(folder.path().join("killed"), "2/2", &[passed]);
        files::write(&killed.path.join(directory::UNFINISHED), "").unwrap();

        for shards in [&[&first][..], &[&first, &first], &[&first, &idle], &[&first, &killed]] {
            let summary = merged(shards).unwrap();
            assert_eq!(summary.outcome, Status::NotRun);
            assert_eq!(summary.missing_shards, ["2/2"]);
            assert_eq!(summary.count(Status::NotRun), 1);
            assert_eq!(summary.plan.nights[0].counts[&Status::NotRun], 1);
        }
        assert_eq!(merged(&[&first, &second]).unwrap().outcome, Status::Passed);
        assert_eq!(merged(&[&killed, &first, &second]).unwrap().outcome, Status::Passed);

        let outcome = |directory| shard_summary(directory, "2/2".parse().unwrap()).unwrap().outcome;
        assert_eq!([&second, &idle, &killed].map(outcome), [Status::Passed, Status::NotRun, Status::NotRun]);
    }

    #[test]
    fn shard_that_decided_nothing_is_unknown_and_another_makes_up_for_it() {
        let low = |run: &PlannedRun| {
            let entries = vec![Entry::open(Subject::End, Lack::Unmet, String::new())];
            let coverage = Some(RunCoverage::default());
            RunResult {
                outcome: RunOutcome::Unknown,
                code: 3,
                coverage,
                ledger: Ledger { entries },
                ..passed(run)
            }
        };
        let folder = tempfile::tempdir().unwrap();
        let first = shard(folder.path().join("first"), "1/2", &[low]);
        let second = shard(folder.path().join("second"), "2/2", &[passed]);

        assert_eq!(shard_summary(&first, "1/2".parse().unwrap()).unwrap().outcome, Status::Unknown);
        assert_eq!(merged(&[&first, &second]).unwrap().outcome, Status::Passed);
    }

    #[test]
    fn plan_without_any_shard_is_not_run() {
        let folder = tempfile::tempdir().unwrap();
        plan().write(&folder.path().join(directory::PLAN)).unwrap();

        let summary = merge::summary(&[folder.path().to_owned()]).unwrap();
        assert_eq!(summary.outcome, Status::NotRun);
        assert_eq!(summary.missing_shards, ["1/2", "2/2"]);
    }

    #[test]
    fn bug_of_several_shards_is_one_bug_with_all_their_retests() {
        let folder = tempfile::tempdir().unwrap();
        let shards = ["1/2", "2/2"].map(|name| {
            let directory = shard(folder.path().join(&name[..1]), name, &[lost]);
            let own = shard_summary(&directory, name.parse().unwrap()).unwrap();
            let retest = directory.plan.header.next_retest(&own.runs, &[], |_| true).unwrap();
            directory.add(&lost(&retest)).unwrap();
            directory
        });

        let summary = merged(&[&shards[0], &shards[1]]).unwrap();
        assert_eq!(summary.count(Status::Failed), 4);
        assert_eq!(summary.plan.past.bugs.len(), 1);
        assert_eq!(summary.plan.nights[0].bugs, Some(1));
        assert_eq!(merged(&[&shards[1], &shards[0]]).unwrap(), summary);
        assert_eq!(merged(&[&shards[1]]).unwrap().outcome, Status::Failed);
    }

    #[test]
    fn shards_of_different_divisions_share_neither_a_directory_nor_a_report() {
        let folder = tempfile::tempdir().unwrap();
        let half = shard(folder.path().join("half"), "1/2", &[passed]);
        let third = shard(folder.path().join("third"), "2/3", &[passed]);

        assert!(merged(&[&half, &third]).unwrap_err().to_string().contains("divide the plan differently"));
        for other in ["2/2".parse().ok(), None] {
            assert!(half.assign(other).unwrap_err().to_string().contains("has shard 1/2"));
        }
    }

    #[test]
    fn existing_cluster_gets_no_shards() {
        let mut plan = plan();
        check_shards(&plan, 2).unwrap();

        plan.runs[5].arguments = vec!["etcd".into(), "--at=127.0.0.1:1".into()];
        check_shards(&plan, 1).unwrap();
        assert!(check_shards(&plan, 2).unwrap_err().to_string().contains("is an existing cluster"));
    }
}
