//! Simulated campaigns with a baseline, in which every run takes a fixed time.

use campaign::{
    Approach, Baseline, Exploration, Figures, Measure, Purpose, RunResult, Status, Step, summarize,
};
use checker::RunOutcome;
use expect_test::expect;

use super::*;
use crate::campaign::collect;
use crate::campaign::plan::tests::inputs;

/// Of each run that is not for speed.
const RUN_S: f64 = 40.0;

#[derive(Clone, Copy)]
struct Simulation {
    budget_s: Option<f64>,
    is_open_ended: bool,
    jobs: usize,
    limit: Option<f64>,
    speed_run_s: f64,
    /// The latencies of the tested build take turns. That of the baseline is 1.
    latencies: [f64; 2],
    /// Whether every run has a failure.
    logs_an_error: bool,
    /// How many retests the default run calls for.
    retests: u32,
}

const USUAL: Simulation = Simulation {
    budget_s: Some(600.0),
    is_open_ended: true,
    jobs: 1,
    limit: None,
    speed_run_s: 2.0,
    latencies: [1.0; 2],
    logs_an_error: false,
    retests: 0,
};

impl Simulation {
    /// The exploration begins in the middle of a round, so its default run is the third.
    fn plan(&self) -> CampaignPlan {
        let mut inputs = inputs(1, &[(if self.is_open_ended { 60 } else { 4 }, 1)], &[]);
        let cell = &inputs.cells[0];
        inputs.compared = vec![(Purpose::Speed, cell.clone()), (Purpose::Upgrade, cell.clone())];

        let header = &mut inputs.header;
        header.baselines.insert("raft".into(), Baseline::default());
        header.limits.extend(self.limit.map(|limit| (Measure::Latency, limit)));
        header.exploration =
            Some(Exploration { is_open_ended: self.is_open_ended, ..Exploration::default() });

        let mut plan = CampaignPlan::new(&inputs);
        for (turn, run) in (0..).zip(plan.runs.iter_mut().filter(|run| run.purpose.is_none())) {
            let approach = if turn % 16 == 2 { Approach::Default } else { Approach::Data };
            run.step = Some(Step { turn, approach, ..Step::default() });
        }

        // The tests of the schedule have the default run on the baseline.
        plan.header.baselines.values_mut().for_each(|baseline| baseline.compared_runs.clear());
        plan
    }

    fn seconds(&self, run: &PlannedRun) -> f64 {
        if measures_speed(run) { self.speed_run_s } else { RUN_S }
    }

    fn row(&self, run: PlannedRun, start_s: f64) -> Row {
        let latency = if run.on_baseline { 1.0 } else { self.latencies[(run.run as usize - 1) / 2 % 2] };
        let result = RunResult {
            outcome: if self.logs_an_error { RunOutcome::Violation } else { RunOutcome::Valid },
            code: self.logs_an_error.into(),
            started_ms: (start_s * 1e3) as u64,
            seconds: self.seconds(&run),
            figures: Figures { all_p50_ms: Some(latency), ..Figures::default() },
            ..collect::broken("".as_ref(), &run, Duration::ZERO, "")
        };
        Row {
            planned: run,
            status: Status::Passed,
            flaky: false,
            result: Some(result),
            labels: Default::default(),
        }
    }

    /// Continues after the runs that have `ended`. Runs that start together end together.
    fn run(&self, mut ended: Vec<Row>) -> Vec<Row> {
        let plan = self.plan();
        let pending = plan.runs.iter().filter(|run| ended.iter().all(|row| row.planned.run != run.run));
        let mut queue = Queue::new(&plan, pending.collect(), self.budget_s.map(Duration::from_secs_f64));

        let mut now_s = 0.0;
        loop {
            let mut running = Vec::new();
            while running.len() < self.jobs {
                let fits =
                    |run: &PlannedRun| self.budget_s.is_none_or(|end| now_s + self.seconds(run) <= end);
                let retest = || self.retest(&plan.header, &ended, &running).filter(fits);
                let so_far = SoFar { ended: &ended, violations: &[], running: &running, left: None };
                let Some(run) = queue.take(so_far, &fits, &retest) else { break };
                running.push(run);
            }

            let Some(first) = running.first() else { return ended };
            assert!(running.len() == 1 || !running.iter().any(measures_speed));
            let start_s = now_s;
            now_s += self.seconds(first);
            ended.extend(running.into_iter().map(|run| self.row(run, start_s)));
        }
    }

    fn retest(&self, plan: &PlanHeader, ended: &[Row], running: &[PlannedRun]) -> Option<PlannedRun> {
        let started = ended.iter().map(|row| &row.planned).chain(running);
        let made = started.filter(|run| run.run > plan.runs).count() as u32;

        let failed = &ended.iter().find(|row| kind(plan, &row.planned) == "default")?.planned;
        (made < self.retests)
            .then(|| PlannedRun { run: failed.run + (made + 1) * plan.runs, ..failed.clone() })
    }

    /// `1 upgrade, 1 default, 30 speed`.
    fn course(&self, rows: &[Row]) -> String {
        let plan = self.plan().header;
        let kinds = Vec::from_iter(rows.iter().map(|row| kind(&plan, &row.planned)));
        let parts = kinds.chunk_by(|one, next| one == next).map(|same| format!("{} {}", same.len(), same[0]));
        Vec::from_iter(parts).join(", ")
    }

    fn whole_course(&self) -> String {
        self.course(&self.run(Vec::new()))
    }
}

fn kind(plan: &PlanHeader, run: &PlannedRun) -> &'static str {
    match run.purpose {
        _ if plan.retested_by(run.run).is_some() => "retest",
        Some(Purpose::Speed) => "speed",
        Some(Purpose::Upgrade) => "upgrade",
        None if run.step.as_ref().is_some_and(|step| step.approach == Approach::Default) => "default",
        None => "other",
    }
}

#[test]
fn speed_without_a_limit_gets_a_tenth_after_all_that_can_change_the_answer() {
    expect!["1 upgrade, 1 default, 4 retest, 30 speed, 7 other"]
        .assert_eq(&Simulation { retests: 4, ..USUAL }.whole_course());
    expect!["1 upgrade, 1 default, 1 other, 4 retest, 2 other, 14 speed, 9 other"]
        .assert_eq(&Simulation { retests: 4, jobs: 3, budget_s: Some(300.0), ..USUAL }.whole_course());
    expect!["1 upgrade, 1 default, 13 retest"].assert_eq(&Simulation { retests: 20, ..USUAL }.whole_course());
}

#[test]
fn plan_with_an_end_makes_all_its_runs_first_and_gives_speed_a_minute() {
    let closed = Simulation { is_open_ended: false, budget_s: None, retests: 2, ..USUAL };
    expect!["1 upgrade, 2 other, 1 default, 1 other, 2 retest, 30 speed"].assert_eq(&closed.whole_course());
}

#[test]
fn speed_that_cannot_be_compared_in_its_tenth_leaves_it_to_the_exploration() {
    expect!["1 upgrade, 1 default, 2 speed, 12 other"]
        .assert_eq(&Simulation { speed_run_s: 10.0, ..USUAL }.whole_course());
    expect!["1 upgrade, 1 default, 1 speed, 12 other"]
        .assert_eq(&Simulation { speed_run_s: 40.0, ..USUAL }.whole_course());
    expect!["1 upgrade, 1 default"].assert_eq(&Simulation { budget_s: Some(100.0), ..USUAL }.whole_course());
}

#[test]
fn speed_with_a_limit_comes_first_and_goes_on_later_if_that_decides_nothing() {
    let limited = Simulation { limit: Some(10.0), ..USUAL };
    expect!["30 speed, 1 upgrade, 1 default, 11 other"].assert_eq(&limited.whole_course());
    expect!["30 speed, 1 upgrade, 1 default, 50 speed, 9 other"]
        .assert_eq(&Simulation { latencies: [0.8, 1.3], ..limited }.whole_course());
    expect!["30 speed"].assert_eq(&Simulation { budget_s: Some(60.0), ..limited }.whole_course());
}

#[test]
fn failure_in_every_run_ends_no_comparison() {
    let simulation = Simulation { logs_an_error: true, latencies: [2.0; 2], ..USUAL };
    let rows = simulation.run(Vec::new());
    assert_eq!(simulation.course(&rows), USUAL.whole_course());

    let CampaignPlan { header, runs, .. } = simulation.plan();
    let summary = summarize(&header, &runs, rows.into_iter().filter_map(|row| row.result));
    assert_eq!(summary.comparison.unwrap().speeds[0].all.interval, Some([2.0; 2]));
}

#[test]
fn continued_campaign_counts_its_earlier_pairs_and_repeats_no_deciding_run() {
    let first = USUAL.run(Vec::new());
    let continued = |budget_s| {
        let simulation = Simulation { budget_s: Some(budget_s), ..USUAL };
        simulation.course(&simulation.run(first.clone())[first.len()..])
    };
    expect!["3 other"].assert_eq(&continued(120.0));
    expect!["10 speed, 6 other, 1 default, 12 other"].assert_eq(&continued(800.0));
}

#[test]
fn budget_that_the_answer_names_is_enough() {
    let needed = |simulation: Simulation| {
        let CampaignPlan { header, runs, .. } = simulation.plan();
        let results = simulation.run(Vec::new()).into_iter().filter_map(|row| row.result);
        summarize(&header, &runs, results).comparison.unwrap().needed_budget_min
    };

    for is_open_ended in [true, false] {
        for (jobs, limit, speed_run_s) in
            [(1, None, 2.0), (2, None, 2.0), (1, Some(10.0), 2.0), (2, Some(10.0), 15.0)]
        {
            let budget_s = Some(if jobs == 1 || !is_open_ended { 60.0 } else { 30.0 });
            let short = Simulation { budget_s, is_open_ended, jobs, limit, speed_run_s, ..USUAL };

            let minutes = needed(short).unwrap();
            let long = Simulation { budget_s: Some(minutes as f64 * 60.0), ..short };
            assert_eq!(needed(long), None, "{minutes} min, {jobs} jobs, {limit:?}, {is_open_ended}");
        }
    }
}
