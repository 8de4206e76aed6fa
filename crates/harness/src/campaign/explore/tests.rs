//! Plans of explorations, night after night.

mod record;

use campaign::{Dimension, PlanHeader, RunResult, summarize};
use checker::RunOutcome;
use expect_test::expect;

use super::*;
use crate::campaign::cells::Cells;
use crate::campaign::collect;
use crate::plan::arguments::tests::{description, plan_of};

const SERVER: &str = "command = ['true', '{data}']\nport = 8001\nnodes = 3\npeer_ports = [7001]";

fn night(block: &str, previous: Option<&Summary>, length: Length) -> CampaignPlan {
    let cells = Cells::of(&toml::from_str(&format!("[[cells]]\n{block}")).unwrap()).unwrap().all;
    let seed = previous.map_or(1, |night| night.plan.seed + 1);
    let past = previous.map(|night| night.plan.past.clone()).unwrap_or_default();
    let header = PlanHeader { seed, past, ..PlanHeader::default() };
    plan(Inputs { header, cells, ..Inputs::default() }, previous, length).unwrap()
}

/// Rounds for a description with these further keys.
fn described(keys: &str, block: &str, rounds: u32) -> CampaignPlan {
    let dir = tempfile::tempdir().unwrap();
    let file = description(dir.path(), &format!("{SERVER}\n{keys}"));
    let block = format!("target = '{}'\noptions.net = 'links'\n{block}", file.display());
    night(&block, None, Length::Rounds(rounds))
}

/// The first runs have ended, and some of them with a lost write.
fn ended(plan: &CampaignPlan, runs: usize, failed: &[u32]) -> Summary {
    let result = |run: &PlannedRun| {
        let rest = collect::broken("".as_ref(), run, Duration::ZERO, "");
        match failed.contains(&run.run) {
            true => RunResult { outcome: RunOutcome::Violation, code: 1, kinds: vec!["lost".into()], ..rest },
            false => RunResult { outcome: RunOutcome::Valid, code: 0, ..rest },
        }
    };
    summarize(&plan.header, &plan.runs, plan.runs[..runs].iter().map(result))
}

fn step(run: &PlannedRun) -> &Step {
    run.step.as_ref().unwrap()
}

fn faults(plan: &CampaignPlan) -> BTreeSet<&str> {
    plan.runs.iter().flat_map(|run| &run.cell.nemesis).map(String::as_str).collect()
}

#[test]
fn store_with_stale_reads_is_held_only_to_durability() {
    let workloads =
        |keys| BTreeSet::from_iter(described(keys, "", 1).runs.into_iter().map(|run| run.cell.workload));
    let named = "options = ['--workload', 'durability']";

    assert_eq!(workloads(named), ["durability".to_owned()].into());
    assert_eq!(workloads("claim = 'eventual'"), ["durability".to_owned()].into());
    assert!(workloads(&format!("{named}\nclaim = 'linearizable'")).contains("register"));
}

#[test]
fn only_the_smallest_run_of_a_bug_is_repeated_also_after_it_has_passed() {
    let first = night("faults = 'kill'", None, Length::Rounds(1));
    let varied = first.runs.iter().find(|run| step(run).approach == Approach::Data).unwrap();
    let default = first.runs.iter().find(|run| step(run).approach == Approach::Default).unwrap();

    let mut summary = ended(&first, first.runs.len(), &[varied.run, default.run]);
    for _ in 0..2 {
        let next = night("faults = 'kill'", Some(&summary), Length::Rounds(1));
        let again = Vec::from_iter(next.runs.iter().filter(|run| run.earlier.is_some()));
        assert_eq!(Vec::from_iter(again.iter().map(|run| &run.arguments)), [&default.arguments]);

        summary = ended(&next, next.runs.len(), &[]);
    }
}

#[test]
fn every_promised_fault_gets_runs_with_few_others_and_no_other_fault_does() {
    let plan = described("faults = ['pause', 'partition', 'latency', 'term']", "", 2);
    assert_eq!(Vec::from_iter(faults(&plan)), ["latency", "partition", "pause", "term"]);

    let few = Vec::from_iter(plan.runs.iter().filter(|run| step(run).approach == Approach::Faults));
    assert!(few.iter().all(|run| run.cell.nemesis.len() <= 2));
    assert_eq!(BTreeSet::from_iter(few.iter().flat_map(|run| &run.cell.nemesis)).len(), 4);

    let aspects = &plan.header.exploration.unwrap().aspects;
    assert_eq!(aspects.iter().filter(|aspect| aspect.is_described && !aspect.is_required).count(), 4);
    let sweeps = aspects.iter().find(|aspect| aspect.name == Approach::Crashes.to_string()).unwrap();
    assert!(sweeps.obstacle.as_ref().unwrap().contains("neither `kill` nor `power`"), "{sweeps:?}");
}

#[test]
fn description_without_faults_promises_nothing_about_disks_and_clocks() {
    let plan = described("", "", 12);
    let faults = faults(&plan);
    assert!(faults.contains("term") && faults.contains("latency"), "{faults:?}");

    let is_promised =
        |name: &&str| !["power", "disk", "clock", "wipe", "bit-flip"].iter().any(|kind| name.contains(kind));
    assert!(faults.iter().all(is_promised), "{faults:?}");
}

#[test]
fn faults_in_the_options_of_a_description_are_all_that_it_promises() {
    assert_eq!(Vec::from_iter(faults(&described("options = ['--faults', 'pause']", "", 3))), ["pause"]);
}

#[test]
fn what_the_campaign_names_is_in_every_run() {
    let plan = described("", "workload = 'register'\nfaults = 'pause'", 3);
    assert!(plan.runs.iter().all(|run| run.cell.workload == "register" && run.cell.nemesis == ["pause"]));
    assert!(plan.runs.iter().any(|run| !run.cell.variant.is_empty()));
}

#[test]
fn setting_that_expects_a_violation_is_explored_but_a_control_runs_as_it_is() {
    let setting = "settings.lossy = { about = 'it loses writes', expect = 'violation' }";
    let explored = described(setting, "options.setting = 'lossy'", 1);
    assert!(explored.runs.len() > 1 && explored.runs.iter().all(|run| run.expect == "valid"));

    let control = described("", "expect = 'violation'", 1);
    assert_eq!(Vec::from_iter(control.runs.iter().map(|run| &*run.expect)), ["violation"]);
}

#[test]
fn existing_cluster_gets_no_faults_and_small_data() {
    let plan = night("target = 'etcd'\noptions.at = '127.0.0.1:1'", None, Length::Rounds(30));
    assert!(faults(&plan).is_empty() && plan.runs.iter().all(|run| run.sweep.is_none()));

    let variants = BTreeSet::from_iter(plan.runs.iter().flat_map(|run| &run.cell.variant));
    expect![[r#"{"bursts", "hot-key", "split-clients"}"#]].assert_eq(&format!("{variants:?}"));

    let aspects = plan.header.exploration.unwrap().aspects;
    assert!(aspects.iter().all(|aspect| aspect.dimension != Dimension::Fault));
}

#[test]
fn bug_is_repeated_after_an_empty_night_and_without_a_withdrawn_fault() {
    let dir = tempfile::tempdir().unwrap();
    let with = |faults: &str, previous: Option<&Summary>| {
        let file = description(dir.path(), &format!("{SERVER}\nfaults = [{faults}]"));
        night(&format!("target = '{}'\noptions.net = 'links'", file.display()), previous, Length::Rounds(2))
    };

    let first = with("'partition', 'pause', 'term'", None);
    assert_eq!(step(&first.runs[0]).approach, Approach::Default);
    let failed = first.runs.iter().find(|run| run.cell.nemesis == ["partition", "term"]).unwrap();

    let second = with("'partition', 'pause', 'term'", Some(&ended(&first, first.runs.len(), &[failed.run])));
    let third = with("'partition', 'pause'", Some(&ended(&second, 0, &[])));
    assert_eq!((third.runs[0].seed, third.runs[0].cell.faults()), (failed.seed, "partition".to_owned()));
}

#[test]
fn runs_wait_if_they_have_all_that_the_runs_of_a_bug_share() {
    let plan = night("faults = 'kill'", None, Length::Rounds(1));
    let varied = plan.runs.iter().find(|run| step(run).approach == Approach::Data).unwrap();
    let default = &plan.runs[0];

    for (failed, expected) in
        [(vec![varied.run], [true, false]), (vec![varied.run, default.run], [true, true])]
    {
        let summary = ended(&plan, plan.runs.len(), &failed);
        let repeats = crate::campaign::repeats::Repeats::of(&plan.header, &summary.runs);
        assert_eq!([varied, default].map(|run| repeats.should_wait(run)), expected);
    }
}

#[test]
fn extension_ends_within_the_time_that_is_left() {
    let plan = night("options.extend = '3m'", None, Length::Rounds(1));
    let extension = |spare| {
        let arguments = timing::arguments_within(&plan.runs[0], Duration::from_secs(spare));
        Arguments::parse(&arguments).unwrap().plan().unwrap().extend_ms
    };
    assert_eq!([0, 100, 1000].map(extension), [0, 50_000, 180_000]);
}

#[test]
fn first_round_crashes_the_described_cluster_and_one_node_and_interrupts_recoveries() {
    let plan = night("faults = 'kill,partition'\nnodes = 5", None, Length::Rounds(1));
    let recovery = plan.runs.iter().find(|run| step(run).approach == Approach::Recovery).unwrap();
    let schedule = Arguments::parse(&recovery.arguments).unwrap().plan().unwrap().schedule;
    let kinds = schedule.iter().filter_map(|fault| fault.kind.strip_prefix(internal::situations::PREFIX));
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(kinds)), ["interrupted-recovery"]);

    let plan = described("", "", 1);
    let sizes = Vec::from_iter(plan.runs.iter().filter(|run| run.sweep.is_some()).map(|run| run.cell.nodes));
    let has_disks = plan
        .header
        .exploration
        .unwrap()
        .aspects
        .iter()
        .any(|aspect| aspect.name == Approach::Crashes.to_string() && aspect.obstacle.is_none());
    assert_eq!(sizes, if has_disks { vec![3, 1] } else { Vec::new() });
}

#[test]
fn system_with_isolation_levels_gets_transactions_at_full_speed() {
    let is_contention = |run: &PlannedRun| run.cell.workload == "list-append" && run.cell.nemesis.is_empty();
    let has_contention = |target| {
        let plan = night(&format!("target = '{target}'\noptions.net = 'links'"), None, Length::Rounds(1));
        plan.runs.iter().any(is_contention)
    };
    assert_eq!(["postgres", "raft"].map(has_contention), [true, false]);
}

#[test]
fn short_night_has_a_default_run_that_fits() {
    let dir = tempfile::tempdir().unwrap();
    let faults = "faults = ['kill', 'pause', 'partition', 'latency', 'term', 'reset', 'black-hole', 'rolling-restart', 'power']";
    let file = description(dir.path(), &format!("{SERVER}\nelection_timeout = '6s'\n{faults}"));
    let block = format!("target = '{}'\noptions.net = 'links'", file.display());

    let whole = night(&block, None, Length::Rounds(1));
    let default_run = Arguments::parse(&whole.runs[0].arguments).unwrap().plan().unwrap();
    assert!(default_run.expected_load_time() > Duration::from_mins(2));

    let budget = Duration::from_mins(2);
    let plan = night(&block, None, Length::Budget { budget, shards: 1 });
    assert_eq!((step(&plan.runs[0]).approach, &plan.runs[0].cell), (Approach::Default, &whole.runs[0].cell));
    assert!(timing::reserved(&plan.runs[0]) + timing::OVERHEAD < budget);
    assert!(Arguments::parse(&plan.runs[0].arguments).unwrap().plan().unwrap().has_cases());
}

#[test]
fn only_declared_values_and_sizes_are_varied_and_the_runs_name_them() {
    let keys = "values = { entries = '100', mode = 'safe', fixed = '1' }
        settings.s = { about = '', values = { mode = 'safer' } }
        explore = { nodes = [5], values = { entries = ['10', '1000'], mode = ['fast'] } }";
    let plan = described(keys, "options.setting = 's'", 2);

    let chosen = plan.runs.iter().flat_map(|run| &run.arguments).filter(|word| word.starts_with("--value="));
    expect![[r#"{"--value=entries=10", "--value=entries=1000"}"#]]
        .assert_eq(&format!("{:?}", BTreeSet::from_iter(chosen)));

    let sizes = plan.runs.iter().filter(|run| run.sweep.is_none()).map(|run| run.cell.nodes);
    assert_eq!(BTreeSet::from_iter(sizes), [3, 5].into());

    let varied = plan.runs.iter().find(|run| run.cell.variant.contains(&"entries=10".to_owned())).unwrap();
    assert!(varied.arguments.contains(&"--value=entries=10".to_owned()));
}

#[test]
fn value_overrides_the_setting_and_is_in_the_command_that_repeats_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let keys = "values = { entries = '100' }\nsettings.s = { about = '', values = { entries = '50' } }";
    let file = description(dir.path(), &format!("{SERVER}\n{keys}"));
    let plan = |options| plan_of(&format!("{} --net links --setting s {options}", file.display()));

    let varied = plan("--value entries=10").unwrap();
    assert_eq!(varied.target.configuration().values()["entries"], "10");
    assert!(varied.repro().contains("--value=entries=10"), "{}", varied.repro());
    assert!(plan("--value entry=10").unwrap_err().to_string().contains("did you mean `entries`?"));
}
