//! Campaigns stay comparable with those of the released commit a4d28876, which wrote the plans in `released/`:
//!
//! ```text
//! shakedown campaign plan --config campaign.toml --date 2027-01-01 -- --settle 2 --concurrency=2n
//! shakedown campaign plan --explore --nemesis kill+pause --date 2027-01-01 --out exploration.jsonl
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use campaign::{Cell, PlannedRun, RunResult, summarize};
use checker::RunOutcome;
use judge::build::{Build, Change};

use super::blocks::Campaign;
use super::cells::Cells;
use super::collect;
use super::explore::{self, Length};
use super::plan::{CampaignPlan, Inputs};
use crate::plan::arguments::Arguments;
use crate::plan::arguments::tests::arguments;

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/campaign/released").join(name)
}

fn inputs(campaign: &Campaign, released: &CampaignPlan) -> Inputs {
    Inputs { header: released.header.clone(), cells: Cells::of(campaign).unwrap().all, ..Inputs::default() }
}

fn lost_write(run: &PlannedRun) -> RunResult {
    let rest = collect::broken("".as_ref(), run, Duration::ZERO, "");
    RunResult { outcome: RunOutcome::Violation, code: 1, kinds: vec!["lost".into()], ..rest }
}

/// What the next night makes of two runs of one build.
fn change(before: &PlannedRun, after: &PlannedRun) -> Change {
    let build = |run| Build { digest: "1".to_owned(), ..lost_write(run).build(run, "c0ffee") };
    build(before).change(&build(after))
}

fn tonight(released: &CampaignPlan, typed: &str) -> Vec<PlannedRun> {
    let campaign = Campaign { typed: arguments(typed), ..Campaign::read(&file("campaign.toml")).unwrap() };
    let runs = CampaignPlan::new(&inputs(&campaign, released)).runs;
    assert_eq!(runs.len(), released.runs.len());
    runs
}

#[test]
fn campaign_has_the_names_seeds_and_options_of_the_release() {
    let released = CampaignPlan::read(&file("plan.jsonl")).unwrap();

    for (before, after) in released.runs.iter().zip(tonight(&released, "--settle 2 --concurrency=2n")) {
        assert_eq!(change(before, &after), Change::Nothing, "{:?}", after.arguments);
        assert_eq!(before.options(), after.options());
        assert_eq!(Arguments::parse(&before.arguments).unwrap(), Arguments::parse(&after.arguments).unwrap());
        assert_eq!(before, &PlannedRun { arguments: before.arguments.clone(), extend_ms: 0, ..after });
    }
}

#[test]
fn another_value_is_still_another_option() {
    let released = CampaignPlan::read(&file("plan.jsonl")).unwrap();

    for (before, after) in released.runs.iter().zip(tonight(&released, "--settle 3 --concurrency=2n")) {
        assert!(matches!(change(before, &after), Change::Unknown(_)), "{:?}", after.arguments);
    }
}

#[test]
fn exploration_repeats_each_variant_of_the_release_under_its_name() {
    let released = CampaignPlan::read(&file("exploration.jsonl")).unwrap();
    let campaign = toml::from_str("[[cells]]\nfaults = 'kill+pause'").unwrap();

    for before in &released.runs {
        let night = summarize(&released.header, &released.runs, [lost_write(before)]);
        let next = explore::plan(inputs(&campaign, &released), Some(&night), Length::Rounds(0)).unwrap();

        let [after] = &next.runs[..] else { panic!("{:?}", next.runs) };
        assert_eq!((&after.cell, after.seed), (&before.cell, before.seed));
        assert_eq!(change(before, after), Change::Nothing, "{:?}", after.arguments);
    }
}

#[test]
fn exploration_repeats_a_run_whose_default_workload_was_another() {
    let mut released = CampaignPlan::read(&file("exploration.jsonl")).unwrap();
    let campaign = toml::from_str("[[cells]]\nfaults = 'kill+pause'").unwrap();

    let before = &mut released.runs[0];
    let today = before.cell.clone();
    before.cell = Cell { workload: "register".to_owned(), ..today.clone() }.varied([]);
    before.step.as_mut().unwrap().base = "raft/register/kill+pause/5".to_owned();

    let night = summarize(&released.header, &released.runs, [lost_write(&released.runs[0])]);
    let next = explore::plan(inputs(&campaign, &released), Some(&night), Length::Rounds(0)).unwrap();
    assert_eq!((&next.runs[0].cell, next.runs[0].seed), (&today, released.runs[0].seed));
}
