//! What a night records of the list, and what the next night and shards draw from it.

use campaign::{RunCoverage, Tries};
use history::{FaultPhase, Nanos, RunEvent};

use super::*;
use crate::campaign::order::{Queue, SoFar};
use crate::campaign::shard::Shard;

/// A night of a server with three nodes and these further keys.
fn night_of_server(keys: &str, previous: Option<&Summary>, length: Length) -> CampaignPlan {
    let dir = tempfile::tempdir().unwrap();
    let file = description(dir.path(), &format!("{SERVER}\n{keys}"));
    night(&format!("target = '{}'\noptions.net = 'links'", file.display()), previous, length)
}

fn scripts_of(run: &PlannedRun) -> Vec<String> {
    scripts::forecast(&Arguments::parse(&run.arguments).unwrap().plan().unwrap())
}

/// The run has passed, and completed the scenario that it began with.
fn passed(run: &PlannedRun) -> RunResult {
    let scenarios = step(run).first_scenario.iter().map(|name| (name.clone(), Tries::once(true))).collect();
    RunResult {
        outcome: RunOutcome::Valid,
        code: 0,
        coverage: Some(RunCoverage { scenarios, ..RunCoverage::default() }),
        ..collect::broken("".as_ref(), run, Duration::ZERO, "")
    }
}

fn cut_off(run: &PlannedRun) -> RunResult {
    collect::cut_off(collect::broken("".as_ref(), run, Duration::ZERO, ""))
}

fn after(plan: &CampaignPlan, results: impl IntoIterator<Item = RunResult>) -> Summary {
    summarize(&plan.header, &plan.runs, results)
}

fn of_kind(plan: &CampaignPlan, approach: Approach) -> Vec<&PlannedRun> {
    plan.runs.iter().filter(|run| step(run).approach == approach).collect()
}

fn part(plan: &CampaignPlan, number: u32, of: u32) -> Vec<&PlannedRun> {
    plan.runs.iter().filter(|run| Shard { number, of }.has(run)).collect()
}

#[test]
fn next_night_begins_with_a_default_run_and_the_kinds_that_were_not_reached() {
    let first = night_of_server("", None, Length::Rounds(1));
    let skipped = [Approach::Data, Approach::Scenarios];
    let made = first.runs.iter().filter(|run| !skipped.contains(&step(run).approach));

    let second = night_of_server("", Some(&after(&first, made.map(passed))), Length::Rounds(1));
    let kinds = Vec::from_iter(second.runs[..3].iter().map(|run| step(run).approach));
    assert_eq!(kinds, [Approach::Default, Approach::Scenarios, Approach::Data]);
    assert_eq!(step(&second.runs[2]).entries, step(of_kind(&first, Approach::Data)[0]).entries);
}

#[test]
fn untried_entry_comes_before_one_that_was_cut_off_and_that_before_a_completed_one() {
    let faults = "faults = ['pause', 'partition', 'term']";
    let first = night_of_server(faults, None, Length::Rounds(2));
    let [completed, tried, untried, ..] = of_kind(&first, Approach::Faults)[..] else { panic!() };

    let summary = after(&first, [passed(completed), cut_off(tried)]);
    let tries = |run| summary.entries["kv"].get(&step(run).entries[0]).copied();
    assert_eq!(
        [completed, tried, untried].map(tries),
        [Some(Tries::once(true)), Some(Tries::once(false)), None]
    );

    let second = night_of_server(faults, Some(&summary), Length::Rounds(2));
    let drawn = Vec::from_iter(of_kind(&second, Approach::Faults).into_iter().map(|run| &step(run).entries));
    assert_eq!(drawn[..3], [untried, tried, completed].map(|run| &step(run).entries));
}

#[test]
fn what_never_completes_does_not_begin_every_night() {
    let mut previous = None;
    let mut beginnings = BTreeSet::new();
    for _ in 0..3 {
        let plan = night_of_server("", previous.as_ref(), Length::Rounds(1));
        for run in &plan.runs[..2] {
            assert!(beginnings.insert((step(run).entries.clone(), step(run).first_scenario.clone())));
        }
        previous = Some(after(&plan, plan.runs[..2].iter().map(cut_off)));
    }
}

#[test]
fn record_outlasts_a_change_of_the_description_and_forgets_what_is_gone() {
    let first = night_of_server("faults = ['kill', 'pause', 'term']", None, Length::Rounds(2));
    let summary = after(&first, first.runs.iter().map(passed));

    let second = night_of_server("faults = ['kill', 'pause', 'latency']", Some(&summary), Length::Rounds(1));
    let kept = &second.header.exploration.as_ref().unwrap().earlier_entries["kv"];
    let has = |fault: &str| kept.contains_key(&format!("few kinds of faults --faults={fault}"));
    assert_eq!(["kill", "pause", "term"].map(has), [true, true, false]);
    assert_eq!(kept["scenarios"], Tries { tried: 4, completed: 4 });

    assert_eq!(step(of_kind(&second, Approach::Faults)[0]).entries, ["few kinds of faults --faults=latency"]);
}

#[test]
fn run_for_scenarios_is_only_tried_if_it_completed_none_and_retests_do_not_count() {
    let plan = night_of_server("", None, Length::Rounds(1));
    let run = of_kind(&plan, Approach::Scenarios)[0];
    let abandoned = RunResult { coverage: Some(RunCoverage::default()), ..passed(run) };
    let retest = RunResult { run: run.run + plan.header.runs, ..passed(run) };

    let entries = &after(&plan, [abandoned, retest]).entries["kv"];
    assert_eq!(Vec::from_iter(entries.values().copied()), [Tries::once(false); 2]);
}

#[test]
fn every_shard_has_a_fair_mix_of_kinds() {
    let plan = night_of_server("", None, Length::Rounds(16));
    for shards in [2, 7, 16] {
        for approach in [Approach::Default, Approach::Data, Approach::Scenarios, Approach::Faults] {
            let count = |number| {
                part(&plan, number, shards).iter().filter(|run| step(run).approach == approach).count()
            };
            let counts = Vec::from_iter((1..=shards).map(count));
            assert!(
                counts.iter().all(|count| *count > 0 && count.abs_diff(counts[0]) <= 1),
                "{approach}: {counts:?}"
            );
        }
    }
}

#[test]
fn shards_begin_alike_with_other_scripts_and_those_of_a_missing_one_stay_untried() {
    let length = Length::Budget { budget: Duration::from_mins(1), shards: 4 };
    let block = "target = 'raft'\nworkload = 'register'\noptions.net = 'links'";
    let plan = night(block, None, length);
    let parts = Vec::from_iter((1..=4).map(|number| part(&plan, number, 4)[..5].to_vec()));

    let kinds = |runs: &[&PlannedRun]| Vec::from_iter(runs.iter().map(|run| step(run).approach));
    assert_eq!(kinds(&parts[0])[0], Approach::Default);
    assert!(parts.iter().all(|runs| kinds(runs) == kinds(&parts[0])));

    let mut all = BTreeSet::new();
    for run in parts.iter().flatten().filter(|run| step(run).first_scenario.is_some()) {
        let scripts = scripts_of(run);
        assert_eq!(scripts.first(), step(run).first_scenario.as_ref());
        assert!(all.insert(scripts[0].clone()));
    }
    assert!(all.len() >= 8);

    let summary = after(&plan, parts[..3].iter().flatten().copied().map(passed));
    let is_recorded = |run: &&PlannedRun| {
        step(run).first_scenario.as_ref().is_some_and(|name| summary.entries["raft"].contains_key(name))
    };
    assert!(is_recorded(&parts[0][0]) && !parts[3].iter().any(is_recorded));
    assert_eq!(summary.entries["raft"]["default runs --workload=register"].completed, 3);

    let next = night(block, Some(&summary), Length::Rounds(1));
    assert!(!next.runs.iter().any(|run| is_recorded(&run)));
}

#[test]
fn varied_data_and_other_workloads_get_each_size() {
    let plan = night_of_server("explore = { nodes = [5] }", None, Length::Rounds(1));
    for approach in [Approach::Data, Approach::Workloads] {
        assert_eq!(Vec::from_iter(of_kind(&plan, approach).iter().map(|run| run.cell.nodes)), [3, 5]);
    }
}

#[test]
fn slow_system_gets_a_longer_load_for_its_scenarios() {
    let load_s = |keys| {
        let plan = night_of_server(keys, None, Length::Rounds(1));
        of_kind(&plan, Approach::Scenarios)[0].time_limit_ms / 1000
    };
    assert_eq!(["", "election_timeout = '20s'"].map(load_s), [30, 401]);
}

#[test]
fn script_is_completed_only_if_it_got_to_its_last_step() {
    let plan = plan_of("raft --seed 1").unwrap();
    let cases = (0..).zip(&plan.schedule).filter(|(_, fault)| internal::situations::is_case(&fault.kind));
    let event = |((fault, case), phase): ((u32, &history::ScheduledFault), FaultPhase)| RunEvent::Fault {
        time: Nanos(0),
        fault,
        kind: case.kind.clone(),
        phase,
        nodes: Vec::new(),
        leaves_quorum: None,
        detail: String::new(),
    };
    let events = Vec::from_iter(cases.zip([FaultPhase::Effect, FaultPhase::Injected]).map(event));

    let names = scripts::forecast(&plan);
    let expected = [(names[0].clone(), Tries::once(true)), (names[1].clone(), Tries::once(false))];
    assert_eq!(scripts::begun(&plan.schedule, &events), expected.into());
}

#[test]
fn default_run_follows_the_repeat_of_a_bug_even_if_it_is_likely_to_show_it_again() {
    let first = night_of_server("", None, Length::Rounds(1));
    let budget = Duration::from_secs(30);
    let second = night_of_server("", Some(&ended(&first, 1, &[1])), Length::Budget { budget, shards: 1 });

    let failed = ended(&second, 1, &[1]).runs;
    let mut queue = Queue::new(&second, second.runs[1..].iter().collect(), Some(budget));
    let so_far = SoFar { ended: &failed, violations: &failed, running: &[], left: None };

    let next = queue.take(so_far, &|_| true, &|| None).unwrap();
    assert_eq!((next.run, step(&next).approach), (2, Approach::Default));
}

#[test]
fn next_nights_know_what_was_hit_at_sites() {
    let hit = |run: &PlannedRun, key: &str| {
        let coverage = RunCoverage { site_hits: [(key.to_owned(), 2)].into(), ..RunCoverage::default() };
        RunResult { coverage: Some(coverage), ..passed(run) }
    };
    let mut night = night_of_server("", None, Length::Rounds(1));
    for key in ["put", "get"] {
        let summary = after(&night, [hit(&night.runs[0], "put"), hit(&night.runs[1], key)]);
        night = night_of_server("", Some(&summary), Length::Rounds(1));
    }

    let hits = Vec::from_iter(night.header.exploration.unwrap().earlier_hits.into_values());
    expect![[r#"[{"get": 2, "put": 6}]"#]].assert_eq(&format!("{hits:?}"));
}

#[test]
fn repeat_of_a_bug_aims_at_what_its_run_has_hit() {
    let first = night_of_server("", None, Length::Rounds(1));
    let coverage = RunCoverage { site_hits: [("put".to_owned(), 1)].into(), ..RunCoverage::default() };
    let failed = RunResult {
        outcome: RunOutcome::Violation,
        code: 1,
        kinds: vec!["lost".into()],
        coverage: Some(coverage.clone()),
        ..passed(&first.runs[0])
    };

    let second = night_of_server("", Some(&after(&first, [failed])), Length::Rounds(1));
    assert!(second.runs[0].earlier.is_some());
    assert_eq!([&second.runs[0].site_aims, &second.runs[1].site_aims], [&coverage.site_hits, &[].into()]);
}

#[test]
fn short_night_begins_with_the_five_kinds_whatever_earlier_nights_have_tried() {
    let length = Length::Budget { budget: Duration::from_mins(2), shards: 1 };
    let essential = [Approach::Default, Approach::Scenarios, Approach::Sites];
    let first = night_of_server("", None, length);
    let made = first.runs[..100].iter().filter(|run| essential.contains(&step(run).approach));
    let plan = night_of_server("", Some(&after(&first, made.map(passed))), length);

    let mut queue = Queue::new(&plan, plan.runs.iter().collect(), None);
    let mut running = Vec::new();
    for _ in 0..5 {
        let so_far = SoFar { ended: &[], violations: &[], running: &running, left: None };
        running.push(queue.take(so_far, &|_| true, &|| None).unwrap());
    }

    let kinds = Vec::from_iter(running.iter().map(|run| step(run).approach));
    let has_disks = !of_kind(&plan, Approach::Crashes).is_empty();
    assert_eq!(kinds.contains(&Approach::Crashes), has_disks, "{kinds:?}");
    assert!(kinds[0] == Approach::Default && kinds.contains(&Approach::Sites), "{kinds:?}");
    assert!(kinds.iter().any(|kind| kind.is_for_scenarios()) && kinds.contains(&Approach::Data), "{kinds:?}");

    let last = plan.runs.last().unwrap();
    assert!(step(last).approach == Approach::Sites && timing::reserved(last) < timing::OVERHEAD);
}

#[test]
fn run_that_would_leave_no_time_for_the_first_sweep_gives_way_to_a_shorter_one() {
    let plan = night_of_server("", None, Length::Budget { budget: Duration::from_mins(2), shards: 1 });
    let begun = [Approach::Default, Approach::Crashes];
    let running =
        Vec::from_iter(begun.into_iter().filter_map(|kind| Some((*of_kind(&plan, kind).first()?).clone())));

    let next = [60, 45, 20].map(|left| {
        let so_far =
            SoFar { ended: &[], violations: &[], running: &running, left: Some(Duration::from_secs(left)) };
        let run =
            Queue::new(&plan, plan.runs.iter().collect(), None).take(so_far, &|_| true, &|| None).unwrap();
        step(&run).approach
    });
    assert_eq!(next, [Approach::Data, Approach::Scenarios, Approach::Sites]);
}
