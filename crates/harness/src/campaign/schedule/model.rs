//! A machine on which runs take no real time, and builds whose flaws are known.

use std::collections::BTreeMap;
use std::time::Duration;

use campaign::{
    Approach, Aspect, Baseline, Cell, Dimension, Exploration, Figures, IncidentSummary, Known, PlanHeader,
    PlannedRun, PlannedSweep, ProofFact, Proofs, Purpose, Row, RunCoverage, RunResult, Share, Step, Summary,
    Symptom, summarize,
};
use checker::{Extent, ExtentUnit, RunOutcome};
use judge::incident::Doubt;
use judge::ledger::{Entry, Lack, Subject};
use judge::requirement::{self, Requirement};
use judge::run_health::NOT_STARTED;

use super::{End, Ended, Runner, Schedule, Terms};
use crate::campaign::plan::tests::inputs;
use crate::campaign::plan::{CampaignPlan, number};
use crate::campaign::{collect, timing};

const JOBS: usize = 2;
const WRITES: u64 = 1000;
const REQUESTS: u64 = 2000;
/// The faults of the runs that explore, in their order. The first is the default run.
const ROUND: [(Approach, &str); 4] = [
    (Approach::Default, "kill+pause"),
    (Approach::Crashes, "power"),
    (Approach::Faults, "clock"),
    (Approach::Workloads, "kill"),
];

/// The runs in which a flaw can show.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Place {
    Anywhere,
    /// Those with this fault.
    Fault(&'static str),
    /// Those in which the build takes over from another one.
    OldData,
    /// Those in which the build hands over its data.
    LastStop,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Effect {
    /// So many of a thousand writes.
    Loses(u64),
    Stale(u64),
    /// A line, so many times.
    Logs(&'static str, u64),
    Crashes(&'static str),
    /// A crash after which the replicas cannot be compared.
    StaysDown(&'static str),
    FailsTest(&'static str),
    Panics,
    DoesNotStart,
    LosesOnStrictDisk,
    /// So many percent of the requests of a function.
    Refuses(&'static str, u64),
    IgnoresStopSignal,
    NeverFailsOver,
    LeavesOldDataUnread,
    /// A check of the workload has nothing to examine.
    Idles,
    AddsFunction,
    IsSlow,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Flaw {
    pub(super) effect: Effect,
    pub(super) place: Place,
    /// It shows in one of so many runs.
    pub(super) one_in: u64,
}

#[derive(Clone, Default)]
pub(super) struct Night {
    /// `None` for a night without a baseline.
    pub(super) baseline: Option<Vec<Flaw>>,
    pub(super) build: Vec<Flaw>,
    pub(super) known: Vec<Known>,
    pub(super) budget: Duration,
    pub(super) seed: u64,
    pub(super) fail_fast: bool,
    pub(super) before: Option<Summary>,
}

pub(super) struct Outcome {
    pub(super) summary: Summary,
    /// The flaws of the tested build that a run has met.
    pub(super) met: Vec<Flaw>,
}

impl Effect {
    pub(super) fn symptom(self) -> Option<Symptom> {
        let named = |kind: &str, name: &str| Symptom { name: name.to_owned(), ..Symptom::of_kind(kind) };
        Some(match self {
            Self::Loses(_) | Self::LosesOnStrictDisk => Symptom::of_kind("lost"),
            Self::Stale(_) => Symptom::of_kind("stale"),
            Self::Logs(line, _) => named("forbidden-log", line),
            Self::Crashes(words) | Self::StaysDown(words) => named("crash", words),
            Self::FailsTest(name) => named(checker::commands::FAILED, name),
            Self::Panics => named("panic", "index out of range"),
            _ => return None,
        })
    }
}

impl Night {
    pub(super) fn run(&self) -> Outcome {
        let plan = self.plan();
        let mut machine = Machine {
            night: self,
            now: Duration::ZERO,
            running: Vec::new(),
            results: Vec::new(),
            is_stopped: false,
            met: Vec::new(),
        };
        Schedule::new(&plan, plan.runs.iter().collect(), Vec::new(), Some(self.budget), JOBS)
            .work(&mut machine);
        Outcome { summary: summarize(&plan.header, &plan.runs, machine.results), met: machine.met }
    }

    fn plan(&self) -> CampaignPlan {
        let mut plan = CampaignPlan::new(&inputs(1, &[(1, 1)], &[]));
        let first = plan.runs.remove(0);
        let run = |workload: &str, faults: &str| PlannedRun {
            cell: Cell::new("kv", workload, faults.split('+').map(str::to_owned).collect(), 3),
            time_limit_ms: 22_000,
            ..first.clone()
        };

        let upgrades = ["upgrade", "kill+pause+upgrade"].into_iter().filter(|_| self.baseline.is_some());
        plan.runs.extend(
            upgrades.map(|faults| PlannedRun { purpose: Some(Purpose::Upgrade), ..run("mixed", faults) }),
        );
        for (approach, faults) in ROUND.repeat(2) {
            let mut run = run(if approach == Approach::Workloads { "sessions" } else { "mixed" }, faults);
            if approach == Approach::Crashes {
                run.cell = run.cell.swept();
                run.sweep = Some(PlannedSweep { budget_ms: 40_000, start_timeout_ms: 0, jobs: Some(1) });
            }
            plan.runs.push(PlannedRun { step: Some(Step { approach, ..Step::default() }), ..run });
        }
        for (number, run) in (1..).zip(&mut plan.runs) {
            run.run = number;
            run.seed = number.into();
        }

        let aspect = Aspect {
            target: "kv".into(),
            dimension: Dimension::Workload,
            name: "mixed".into(),
            is_required: false,
            is_described: false,
            obstacle: None,
        };
        plan.header = PlanHeader {
            runs: plan.runs.len() as u32,
            known: self.known.clone(),
            fail_fast: self.fail_fast,
            past: self.before.as_ref().map(|night| night.plan.past.clone()).unwrap_or_default(),
            baselines: self
                .baseline
                .iter()
                .map(|_| ("kv".into(), Baseline { name: "old".into(), ..Baseline::default() }))
                .collect(),
            exploration: Some(Exploration {
                is_open_ended: true,
                aspects: vec![aspect],
                ..Exploration::default()
            }),
            ..plan.header
        };
        plan.header.choose_compared_runs(&plan.runs);
        plan
    }
}

struct Machine<'a> {
    night: &'a Night,
    now: Duration,
    /// Each with its start and its end.
    running: Vec<(PlannedRun, Duration, Duration)>,
    results: Vec<RunResult>,
    is_stopped: bool,
    met: Vec<Flaw>,
}

impl Runner for Machine<'_> {
    fn elapsed(&self) -> Duration {
        self.now
    }

    fn job_time(&self, budget: Duration, running: usize) -> Option<Duration> {
        (running < JOBS).then(|| budget * JOBS as u32)
    }

    fn are_exclusive(&self, _: &PlannedRun, _: &PlannedRun) -> bool {
        false
    }

    /// A run takes up to ten seconds more than is planned, so the budget cuts some off.
    fn start(&mut self, run: &PlannedRun, _: Terms, _: usize) -> bool {
        let delay = Duration::from_secs(self.drawn(run, "delay") % 11);
        self.running.push((run.clone(), self.now, self.now + timing::usual(run) + timing::OVERHEAD + delay));
        true
    }

    fn wait(&mut self) -> Option<Ended> {
        let next = (0..self.running.len()).min_by_key(|position| self.running[*position].2)?;
        let (run, start, end) = self.running.remove(next);
        self.now = end.min(self.night.budget);

        let taken = self.now - start;
        let is_whole = end <= self.night.budget;
        let nothing = collect::broken("".as_ref(), &run, taken, "");
        let result = if is_whole { self.result(&run, nothing) } else { collect::cut_off(nothing) };

        let result = RunResult { started_ms: start.as_millis() as u64, ..result };
        Some(Ended { run, taken, end: End::Result { result: Box::new(result), is_whole } })
    }

    fn report(&mut self, row: &Row) {
        self.results.extend(row.result.clone());
    }

    fn stop(&mut self) {
        self.is_stopped = true;
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped
    }
}

impl Machine<'_> {
    fn drawn(&self, run: &PlannedRun, purpose: &str) -> u64 {
        number(&[&self.night.seed.to_string(), &run.run.to_string(), purpose])
    }

    fn shows(&self, run: &PlannedRun, flaw: &Flaw, is_last_build: bool) -> bool {
        let is_upgrade = run.purpose == Some(Purpose::Upgrade);
        let is_reached = match flaw.place {
            Place::Anywhere => true,
            Place::Fault(fault) => is_last_build && run.cell.nemesis.iter().any(|own| own == fault),
            Place::OldData => is_upgrade && is_last_build && !run.on_baseline,
            Place::LastStop => is_upgrade && !is_last_build,
        };
        is_reached && (flaw.one_in == 1 || self.drawn(run, &format!("{flaw:?}")).is_multiple_of(flaw.one_in))
    }

    fn result(&mut self, run: &PlannedRun, nothing: RunResult) -> RunResult {
        let is_upgrade = run.purpose == Some(Purpose::Upgrade);
        let old = self.night.baseline.as_deref().unwrap_or_default();
        let last = if run.on_baseline { old } else { &self.night.build };

        let mut result = passed(run, nothing);
        for flaw in old.iter().filter(|flaw| is_upgrade && self.shows(run, flaw, false)) {
            add(&mut result, flaw, true);
        }
        for flaw in Vec::from_iter(last.iter().filter(|flaw| self.shows(run, flaw, true))) {
            let without = result.clone();
            add(&mut result, flaw, false);
            self.met.extend((!run.on_baseline && result != without).then_some(*flaw));
        }

        result.kinds = internal::lists::distinct(result.anomalies.iter().map(|one| one.symptom.kind.clone()));
        (result.outcome, result.code) = match () {
            () if result.kind.is_some() => (RunOutcome::Infrastructure, 5),
            () if !result.kinds.is_empty() => (RunOutcome::Violation, 1),
            () if !result.doubts.is_empty() || result.lacks().next().is_some() => (RunOutcome::Unknown, 3),
            () => (RunOutcome::Valid, 0),
        };
        result
    }
}

fn function(name: &str) -> Subject {
    Subject::Function { name: name.to_owned(), under_faults: false }
}

fn passed(run: &PlannedRun, mut result: RunResult) -> RunResult {
    let is_upgrade = run.purpose == Some(Purpose::Upgrade);
    let functions: &[&str] = match &*run.cell.workload {
        _ if run.cell.is_sweep => &[],
        "mixed" => &["read", "write", "cas"],
        _ => &["read", "write", "generate"],
    };

    let mut subjects = Vec::from_iter(functions.iter().copied().map(function).chain([Subject::End]));
    if !run.cell.is_sweep {
        subjects.extend([Requirement::Replicas.into(), Requirement::Failover.into()]);
    }
    if is_upgrade {
        subjects.extend([Requirement::from(requirement::Step::Upgrade).into(), Requirement::OldData.into()]);
    }
    result.ledger.entries =
        subjects.into_iter().map(|subject| Entry::shown(subject, String::new())).collect();

    let requests = BTreeMap::from_iter(
        functions.iter().map(|name| (name.to_string(), Share { affected: 0, total: REQUESTS })),
    );
    let figures = Figures {
        failed_requests_before_upgrade: is_upgrade.then(|| requests.clone()),
        failed_requests: Some(requests),
        forced_stops: Some(0),
        ..Figures::default()
    };
    RunResult { figures, coverage: Some(RunCoverage::default()), headline: None, ..result }
}

/// `is_of_old_nodes` is whether it shows in the first part of an upgrade.
fn add(result: &mut RunResult, flaw: &Flaw, is_of_old_nodes: bool) {
    let blocked = Lack::Blocked { by: "crash".into(), node: None, anomaly: Some("A1".into()) };
    match flaw.effect {
        Effect::Refuses(name, percent) => {
            let figures = &mut result.figures;
            let all = if is_of_old_nodes {
                &mut figures.failed_requests_before_upgrade
            } else {
                &mut figures.failed_requests
            };
            all.iter_mut()
                .filter_map(|all| all.get_mut(name))
                .for_each(|share| share.affected = REQUESTS * percent / 100);
            if percent == 100 && !is_of_old_nodes {
                leave_open(result, &function(name), Lack::TooFew { found: 0, least: 10 });
            }
        }
        Effect::AddsFunction if !is_of_old_nodes => {
            let all = result.figures.failed_requests.get_or_insert_default();
            all.insert("delete".into(), Share { affected: 1, total: REQUESTS });
        }
        Effect::IgnoresStopSignal => {
            result.figures.forced_stops = result.figures.forced_stops.map(|stops| stops + 3)
        }
        Effect::NeverFailsOver if !is_of_old_nodes => {
            leave_open(result, &Requirement::Failover.into(), Lack::Unmet)
        }
        Effect::LeavesOldDataUnread => leave_open(result, &Requirement::OldData.into(), Lack::Unmet),
        Effect::Idles => {
            let idle = Entry::open(
                Subject::Check { name: "sessions".into() },
                Lack::Idle,
                "it had nothing to examine".into(),
            );
            result.ledger.entries.extend(
                result.ledger.entries.iter().all(|entry| entry.subject != function("cas")).then_some(idle),
            );
        }
        Effect::StaysDown(_) if !is_of_old_nodes => {
            leave_open(result, &Requirement::Replicas.into(), blocked)
        }
        Effect::DoesNotStart
            if result.figures.failed_requests_before_upgrade.is_none() || is_of_old_nodes =>
        {
            result.kind = Some(NOT_STARTED.into());
        }
        Effect::LosesOnStrictDisk => return result.on_strict_disk.extend(flaw.effect.symptom()),
        Effect::IsSlow => result.figures.all_p50_ms = Some(100.0),
        _ => {}
    }
    add_incident(result, flaw, is_of_old_nodes);
}

fn add_incident(result: &mut RunResult, flaw: &Flaw, is_of_old_nodes: bool) {
    let Some(symptom) = flaw.effect.symptom() else { return };
    let (affected, count) = match flaw.effect {
        Effect::Loses(writes) | Effect::Stale(writes) => (Some(writes), 1),
        Effect::Logs(_, times) => (None, times),
        _ => (None, 1),
    };
    let is_of_node = affected.is_none() && !matches!(flaw.effect, Effect::FailsTest(_));

    let is_doubt = flaw.effect == Effect::Panics;
    let all = if is_doubt { &mut result.doubts } else { &mut result.anomalies };
    if all.iter().all(|one| one.symptom != symptom) {
        let because = is_doubt.then_some(Doubt::Panic);
        all.push(IncidentSummary {
            id: "A1".into(),
            symptom: symptom.clone(),
            because,
            is_of_old_build: true,
            ..Default::default()
        });
    }

    let one = all.iter_mut().find(|one| one.symptom == symptom).unwrap();
    let earlier = one.extent.map_or(0, |extent| extent.affected);
    one.extent = affected.map(|writes| Extent {
        affected: writes.max(earlier),
        total: WRITES,
        unit: ExtentUnit::Writes,
    });
    one.count += count;
    if let Place::Fault(fault) = flaw.place {
        one.proofs =
            Some(Proofs { headline: String::new(), count: 1, shared: vec![ProofFact::During(fault.into())] });
    }
    one.is_before_faults |= is_of_old_nodes && flaw.place == Place::Anywhere;
    one.is_of_old_build &= is_of_node && is_of_old_nodes;
    one.is_of_new_build |= is_of_node && !is_of_old_nodes;
}

fn leave_open(result: &mut RunResult, subject: &Subject, lack: Lack) {
    for entry in result.ledger.entries.iter_mut().filter(|entry| entry.subject == *subject) {
        *entry = Entry::open(subject.clone(), lack.clone(), "too few were seen".into());
    }
}
