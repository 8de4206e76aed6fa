//! The record of bugs over hundreds of nights, against a model of the system that knows which bugs each build has.

use std::collections::BTreeMap;

use campaign::{
    Cell, Gone, IncidentSummary, Known, PlanHeader, PlannedRun, RunResult, RunSymptom, Status, Summary,
    Symptom, summarize,
};
use checker::RunOutcome;
use proptest::prelude::*;
use reports::campaign::{headline, render};

use crate::campaigns::campaign;
use crate::first_format::as_released;
use crate::news;

/// Kind, title and name; the fault that the bug needs; and in one of how many runs it appears.
const BUGS: [([&str; 3], &str, u8); 6] = [
    (["nonlinearizable", "stale read", ""], "pause", 1),
    (["nonlinearizable", "lost write", ""], "pause", 2),
    (["lost", "lost write", ""], "kill", 7),
    (["crash", "crash", "panic: a"], "kill", 1),
    (["crash", "crash", "panic: b"], "term", 5),
    (["crash", "crash", ""], "term", 1),
];
const FAULTS: [&str; 3] = ["pause", "kill", "term"];

#[derive(Default)]
struct Project {
    has_bug: [bool; BUGS.len()],
    is_known: [bool; BUGS.len()],
    commit: usize,
    last: Option<Summary>,
}

fn anomaly(bug: usize) -> IncidentSummary {
    let [kind, title, name] = BUGS[bug].0.map(str::to_owned);
    IncidentSummary {
        symptom: Symptom { kind, title, name, outline: Vec::new() },
        ..IncidentSummary::default()
    }
}

impl Project {
    fn header(&self) -> PlanHeader {
        let mut header = PlanHeader::default();
        if let Some(last) = &self.last {
            let stored: Summary = serde_json::from_str(&serde_json::to_string(last).unwrap()).unwrap();
            header = PlanHeader { date: stored.plan.date.tomorrow().unwrap(), ..stored.plan };
        }

        let entry = |IncidentSummary { symptom: one, .. }| Known {
            cell: "kv".into(),
            kind: one.kind,
            title: Some(one.title),
            name: Some(one.name),
            until: jiff::civil::Date::MAX,
            ..Known::default()
        };
        header.known = (0..BUGS.len()).filter(|bug| self.is_known[*bug]).map(anomaly).map(entry).collect();
        header.about = [("commit".into(), self.commit.to_string())].into();
        header
    }

    /// One run for each number, which decides what appears in it; `None` has no result. Also returns what has appeared.
    fn night(&mut self, numbers: &[Option<u8>]) -> (Summary, Vec<usize>) {
        let (_, planned, passed) = campaign(1);
        let mut runs = Vec::new();
        let mut results = Vec::new();
        let mut appeared = Vec::new();

        for ((run, number), fault) in (1..).zip(numbers).zip(FAULTS.iter().cycle()) {
            let cell = Cell::new("kv", "set", vec![(*fault).to_owned()], 3);
            runs.push(PlannedRun { run, cell, ..planned[0].clone() });
            let Some(number) = number else { continue };

            let mut result = RunResult { run, ..passed[0].clone() };
            for (bug, (_, needed, one_in)) in BUGS.iter().enumerate() {
                if self.has_bug[bug] && needed == fault && number % one_in == 0 {
                    result = RunResult { outcome: RunOutcome::Violation, code: 1, ..result };
                    result.kinds.push(anomaly(bug).symptom.kind);
                    result.anomalies.push(anomaly(bug));
                    appeared.push(bug);
                }
            }
            result.kinds.dedup();
            results.push(result);
        }
        (self.last.insert(summarize(&self.header(), &runs, results)).clone(), appeared)
    }
}

/// What changes before a night, and its runs. Some are lost, and a night may be cut off after any number of them.
fn any_night() -> impl Strategy<Value = (usize, Vec<Option<u8>>)> {
    let numbers = prop::collection::vec(prop::option::weighted(0.9, any::<u8>()), 9);
    (0..5 * BUGS.len(), numbers, 0..20usize).prop_map(|(change, mut numbers, end)| {
        numbers.iter_mut().skip(end).for_each(|number| *number = None);
        (change, numbers)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, max_shrink_iters: 100, ..ProptestConfig::default() })]
    #[test]
    fn no_bug_is_lost_or_hidden_and_repaired_ones_are_fixed(nights in prop::collection::vec(any_night(), 300)) {
        let mut project = Project::default();
        // The ids of the model's bugs that have appeared, and were not called fixed or flaky since.
        let mut open: BTreeMap<usize, String> = BTreeMap::new();
        let mut was_seen = [false; BUGS.len()];

        for (change, numbers) in nights {
            let bug = change % BUGS.len();
            match change / BUGS.len() {
                0 => {
                    project.has_bug[bug] ^= true;
                    project.commit += 1;
                }
                1 => project.is_known[bug] ^= true,
                _ => {}
            }

            let (summary, appeared) = project.night(&numbers);
            let bugs = &summary.plan.past.bugs;
            let recorded = |bug: usize| bugs.iter().find(|one| one.symptoms.contains(&anomaly(bug).symptom));
            prop_assert_eq!(summary.outcome == Status::Failed, appeared.iter().any(|bug| !project.is_known[*bug]));

            for &bug in &appeared {
                let one = recorded(bug).unwrap();
                prop_assert!(one.state.is_none() && (was_seen[bug] || one.is_new));
                prop_assert_eq!(&*open.entry(bug).or_insert_with(|| one.id.clone()), &one.id);
                was_seen[bug] = true;
            }

            let page = render(&summary, "").unwrap().html;
            for (&bug, id) in &open {
                prop_assert_eq!(recorded(bug).map(|one| &one.id), Some(id));
                prop_assert!(project.is_known[bug] || page.contains(id), "{:?}", recorded(bug));
            }
            open.retain(|bug, _| !matches!(recorded(*bug).unwrap().state, Some(Gone::Fixed | Gone::Flaky)));
        }

        project.has_bug.fill(false);
        project.commit += 1;
        for _ in 0..60 {
            let bugs = project.night(&[Some(0); 30]).0.plan.past.bugs;
            open.retain(|_, id| !bugs.iter().any(|bug| bug.id == *id && bug.state == Some(Gone::Fixed)));
        }
        prop_assert!(open.is_empty(), "{:?}", open);
    }
}

#[test]
fn open_bug_outlasts_a_month_of_nights_without_results() {
    let mut project = Project::default();
    project.has_bug[0] = true;
    project.night(&[Some(0)]);

    for _ in 0..30 {
        let (summary, _) = project.night(&[None]);
        assert!(headline(&summary).contains("1 open bug not retested"));
        assert_eq!(summary.plan.past.to_repeat().len(), 1);
    }
}

#[test]
fn bug_of_a_released_version_covers_its_kind_for_one_night() {
    let stored = r#"{"failures":[{"cell":"kv/set/term/3","kind":"crash","title":"crash","since":"0000-01-01",
        "last":"0000-01-01","nights":1,"failed":1,"runs":1,"build":{}}]}"#;
    let mut project = Project::default();
    let (first, _) = project.night(&[None; 3]);
    project.last = Some(as_released(&first, |file| file["plan"]["past"] = stored.parse().unwrap()));

    for (bug, expected) in [(3, [0, 1, 0]), (4, [1, 1, 0])] {
        project.has_bug[bug] = true;
        assert_eq!(news(&project.night(&[Some(0); 3]).0), expected);
    }
}

#[test]
fn run_without_a_fault_comes_first() {
    let mut project = Project { has_bug: [true; BUGS.len()], ..Project::default() };
    let (mut summary, _) = project.night(&[Some(1); 4]);
    summary.runs[3].result.as_mut().unwrap().anomalies[0].is_before_faults = true;

    assert_eq!(RunSymptom::all(&summary.plan, &summary.runs)[0].row.planned.run, 4);
}
