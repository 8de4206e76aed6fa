//! A known failure or an old bug excuses only itself: in nights and release checks of any outcome, it makes nothing better.

use std::collections::BTreeMap;

use campaign::{
    Aspect, Baseline, Cell, Dimension, Earlier, Exploration, IncidentSummary, Known, PlanHeader, PlannedRun,
    Purpose, RunCoverage, RunResult, RunSymptom, Summary, Symptom, summarize,
};
use checker::RunOutcome;
use judge::incident::Doubt;
use judge::ledger::{Entry, Lack, Subject};
use judge::run_health::NOT_STARTED;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::campaigns::campaign;

/// Each has one planned run. The first two are upgrades if there is a baseline.
pub(crate) const CELLS: [&str; 4] = ["upgrade", "kill+upgrade", "kill", "pause"];

/// How the runs of one build end in one cell.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum End {
    Passed,
    Lost,
    LostAndCrash,
    /// A violation in a run that has covered too little.
    LostEarly,
    Low,
    CutOff,
    Doubt,
    Broken,
    NotStarted,
    NotRun,
}

/// For each of the [`CELLS`], first of the tested build and then of the baseline.
pub(crate) type PerRun<T> = [[T; 2]; CELLS.len()];

#[derive(Debug, Clone, Default)]
pub(crate) struct Setting {
    pub(crate) has_baseline: bool,
    pub(crate) explores: bool,
    pub(crate) known: Vec<Known>,
}

pub(crate) fn entry(symptom: &Symptom) -> Known {
    Known {
        issue: "7".into(),
        cell: "kv".into(),
        kind: symptom.kind.clone(),
        name: Some(symptom.name.clone()),
        until: jiff::civil::Date::MAX,
        ..Known::default()
    }
}

pub(crate) fn line() -> Symptom {
    Symptom::of_line("ERROR the cache is cold")
}

/// The same result with an open entry.
pub(crate) fn lacking(mut result: RunResult, lack: Lack, explanation: &str) -> RunResult {
    let subject = Subject::Function { name: "read".into(), under_faults: false };
    result.ledger.entries.push(Entry::open(subject, lack, explanation.to_owned()));
    result
}

pub(crate) fn blocked_by(kind: &str) -> Lack {
    Lack::Blocked { by: kind.to_owned(), node: None, anomaly: Some("A1".into()) }
}

/// The result that the same run has with one more violation.
pub(crate) fn with_violation(mut result: RunResult, symptom: Symptom) -> RunResult {
    result.kinds = internal::lists::distinct(result.kinds.into_iter().chain([symptom.kind.clone()]));
    result.anomalies.push(IncidentSummary { symptom, ..IncidentSummary::default() });
    RunResult { outcome: RunOutcome::Violation, code: 1, ..result }
}

impl End {
    pub(crate) fn result(self, explores: bool) -> Option<RunResult> {
        let passed = campaign(1).2.remove(0);
        let unknown = RunResult {
            outcome: RunOutcome::Unknown,
            code: 3,
            reason: "Too few reads.".into(),
            ..passed.clone()
        };
        let broken = RunResult { outcome: RunOutcome::Infrastructure, code: 5, ..passed.clone() };
        let low = |is_cut_off| RunResult {
            coverage: explores.then(|| RunCoverage { is_cut_off, ..RunCoverage::default() }),
            ..lacking(unknown.clone(), Lack::Unmet, "Too few reads.")
        };
        let lost = |result| with_violation(result, Symptom::of_kind("lost"));

        Some(match self {
            Self::Passed => passed,
            Self::Lost => lost(passed),
            Self::LostAndCrash => with_violation(lost(passed), Symptom::of_kind("crash")),
            Self::LostEarly => lost(low(false)),
            Self::Low => low(false),
            Self::CutOff => low(true),
            Self::Doubt => {
                let symptom = Symptom::of_kind("unresponsive");
                let doubt = IncidentSummary { symptom, because: Some(Doubt::NoAnswer), ..Default::default() };
                RunResult { doubts: vec![doubt], ..unknown }
            }
            Self::Broken => lacking(broken, Lack::Broken, "The disk is full."),
            Self::NotStarted => {
                let reason = "n1 exited with status 2:\nunknown option --wal".into();
                RunResult { kind: Some(NOT_STARTED.into()), reason, ..broken }
            }
            Self::NotRun => return None,
        })
    }
}

impl Setting {
    /// A night of a new commit, with all the retests that it asks for. `result` gets the position of a cell and of a build.
    pub(crate) fn night(
        &self,
        before: Option<&Summary>,
        result: impl Fn(usize, usize) -> Option<RunResult>,
    ) -> Summary {
        let (header, planned) = self.plan(before);
        let result = |run: &PlannedRun| {
            let cell = (run.run as usize - 1) % CELLS.len();
            Some(RunResult { run: run.run, ..result(cell, usize::from(run.on_baseline))? })
        };
        let row = |planned: PlannedRun, result: RunResult| campaign::Row::new(&header, planned, Some(result));

        let mut rows = Vec::from_iter(planned.iter().filter_map(|run| Some(row(run.clone(), result(run)?))));
        let mut lost = Vec::new();
        while let Some(retest) = header.next_retest(&rows, &lost, |_| true) {
            match result(&retest) {
                Some(result) => rows.push(row(retest, result)),
                None => lost.push(retest),
            }
        }
        summarize(&header, &planned, rows.into_iter().filter_map(|row| row.result))
    }

    /// A night in which the runs end like this, and some of them also log the [`line`].
    pub(crate) fn night_of(
        &self,
        before: Option<&Summary>,
        ends: PerRun<End>,
        logs: PerRun<bool>,
    ) -> Summary {
        self.night(before, |cell, build| {
            let result = ends[cell][build].result(self.explores)?;
            let has_line = logs[cell][build] && ends[cell][build] != End::NotStarted;
            Some(if has_line { with_violation(result, line()) } else { result })
        })
    }

    fn plan(&self, before: Option<&Summary>) -> (PlanHeader, Vec<PlannedRun>) {
        let date = before.map(|last| last.plan.date.tomorrow().unwrap()).unwrap_or_default();
        let baseline = Baseline { name: "old/kv".into(), ..Baseline::default() };
        let aspect = Aspect {
            target: "kv".into(),
            dimension: Dimension::Workload,
            name: "set".into(),
            is_required: false,
            is_described: false,
            obstacle: None,
        };
        let exploration = Exploration {
            origin: 0,
            first_turn: 0,
            is_open_ended: false,
            aspects: vec![aspect],
            ..Exploration::default()
        };
        let header = PlanHeader {
            date,
            runs: CELLS.len() as u32,
            about: [("commit".into(), format!("c{}", date.day()))].into(),
            known: self.known.clone(),
            past: before.map(|last| last.plan.past.clone()).unwrap_or_default(),
            nights: before.map(|last| last.plan.nights.clone()).unwrap_or_default(),
            baselines: self.has_baseline.then(|| ("kv".into(), baseline)).into_iter().collect(),
            exploration: self.explores.then_some(exploration),
            ..PlanHeader::default()
        };

        let earlier = before.map(|last| Earlier {
            date: last.plan.date,
            kinds: Vec::new(),
            target_digest: String::new(),
            needs_other_seeds: false,
        });
        let run = |(run, faults): (u32, &str)| PlannedRun {
            run,
            seed: run.into(),
            cell: Cell::new("kv", "set", faults.split('+').map(str::to_owned).collect(), 3),
            purpose: (self.has_baseline && run <= 2).then_some(Purpose::Upgrade),
            earlier: earlier.clone(),
            ..campaign(1).1.remove(0)
        };
        (header, (1..).zip(CELLS).map(run).collect())
    }
}

/// What a campaign says of each symptom but the [`line`]: its state in the record, its status and its age in each cell.
fn labels(summary: &Summary) -> BTreeMap<(Symptom, String), String> {
    let mut labels = BTreeMap::new();
    for part in summary.plan.past.parts() {
        let label = format!("{:?}, new: {}", part.state, part.is_new);
        labels.extend(part.symptoms.iter().map(|symptom| ((symptom.clone(), String::new()), label.clone())));
    }
    for one in RunSymptom::all(&summary.plan, &summary.runs).iter().filter(|one| one.is_anomaly()) {
        labels.insert(
            (one.symptom.clone(), format!("status of run {}", one.row.planned.run)),
            one.status.to_string(),
        );
    }
    labels.retain(|(_, place), _| {
        place.strip_prefix("status of run ").is_none_or(|run| run.parse::<usize>().unwrap() <= CELLS.len())
    });

    for age in summary.comparison.iter().flat_map(|comparison| &comparison.symptoms) {
        let best = summary.age_of(&age.target, &age.symptom).unwrap();
        labels.insert((age.symptom.clone(), "age".to_owned()), format!("{:?}", best.repeats.standing));
    }
    labels.retain(|(symptom, _), _| *symptom != line());
    labels
}

fn any_ends() -> impl Strategy<Value = PerRun<End>> {
    use End::*;
    let others = [Lost, Lost, LostAndCrash, LostEarly, Low, Low, CutOff, Doubt, Broken, NotStarted, NotRun];
    let end = prop_oneof![2 => Just(Passed), 1 => prop::sample::select(others.to_vec())];
    prop::array::uniform4(prop::array::uniform2(end))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 140, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn known_failure_or_old_bug_improves_no_outcome_and_changes_no_other_label(
        nights in [any_ends(), any_ends()],
        [has_baseline, explores, knows_loss, is_old] in any::<[bool; 4]>(),
        mut logs in any::<PerRun<bool>>(),
    ) {
        let known = Vec::from_iter(knows_loss.then(|| entry(&Symptom::of_kind("lost"))));
        let plain = Setting { has_baseline, explores, known };

        let mut added = plain.clone();
        if is_old && has_baseline {
            logs = logs.map(|[here, _]| [here; 2]);
        } else {
            added.known.push(entry(&line()));
        }

        let mut last: Option<[Summary; 2]> = None;
        for ends in nights {
            let without = plain.night_of(last.as_ref().map(|last| &last[0]), ends, PerRun::default());
            let with = added.night_of(last.as_ref().map(|last| &last[1]), ends, logs);
            prop_assert!(with.outcome <= without.outcome, "{} became {}", without.outcome, with.outcome);

            let labels_with = labels(&with);
            for (symptom, label) in labels(&without) {
                prop_assert_eq!(labels_with.get(&symptom), Some(&label), "{:?}", symptom);
            }
            last = Some([without, with]);
        }
    }
}
