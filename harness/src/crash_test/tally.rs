//! What all jobs have found so far. Its size does not depend on the number of tried states.

use std::collections::{BTreeMap, HashMap};

use formats::crash_test::{CrashFinding, CrashTally, Standing, Sweep};
use formats::requirement::Requirement;
use internal::crash::Crash;
use internal::lists::Order;
use internal::text::count;
use machine::disk::recording::Class;

use crate::judge::crash_test::lacking_states;

/// Later recordings add no classes beyond this number. Random file names would add new ones for ever.
const MOST_CLASSES: usize = 100_000;
/// The findings of each [`Standing`]. Further symptoms are only counted.
const MOST_FINDINGS: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Symptom {
    pub(super) standing: Standing,
    pub(super) is_first_start: bool,
    pub(super) kind: String,
    pub(super) message: String,
}

/// Less is weaker: first by the stronger of two crashes, and then by whether the second one is needed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Strength(Crash, Option<Crash>, Crash);

impl Strength {
    pub(super) fn of(first: Crash, second: Option<Crash>) -> Self {
        Self(first.max(second.unwrap_or(first)), second, first)
    }
}

pub(super) enum StateResult {
    Passed,
    Undecided(String),
    /// The checks had nothing to examine.
    Untested(String),
    PidTaken,
    Failed(Symptom),
}

/// What a job has to do about a failure.
pub(super) enum Claim {
    /// Confirm it, and then [`Tally::release`] the symptom.
    Investigate,
    /// Another job confirms the symptom at this moment.
    Wait,
    Count,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClassStatus {
    Open,
    Claimed,
    Tried,
}

#[derive(Default)]
pub(super) struct Tally {
    /// Without the rows and findings, which are kept below.
    pub(super) sweep: Sweep,
    classes: HashMap<Class, ClassStatus>,
    rows: BTreeMap<Crash, CrashTally>,
    findings: Vec<(Symptom, CrashFinding)>,
    investigated: Vec<Symptom>,
    /// Their number, and the first reason.
    undecided: Option<(usize, String)>,
    /// The same for states whose checks had nothing to examine.
    unexamined: Option<(usize, String)>,
    without_finding: usize,
    pub(super) silent_majorities: usize,
    pub(super) slow_starts: usize,
    reused_pids: usize,
}

impl Tally {
    pub(super) fn untested(&mut self, sentence: String) {
        if self.sweep.untested.len() < MOST_FINDINGS && !self.sweep.untested.contains(&sentence) {
            self.sweep.untested.push(sentence);
        }
    }

    pub(super) fn remark(&mut self, sentence: String) {
        if !self.sweep.remarks.contains(&sentence) {
            self.sweep.remarks.push(sentence);
        }
    }

    pub(super) fn add_recording<'a>(&mut self, classes: impl Iterator<Item = &'a Class>, jobs: usize) {
        self.sweep.recordings += 1;
        self.sweep.jobs = self.sweep.jobs.max(jobs);
        if self.classes.len() >= MOST_CLASSES {
            return;
        }

        for class in classes {
            if !self.classes.contains_key(class) {
                self.classes.insert(*class, ClassStatus::Open);
                self.row(class.crash).classes += 1;
            }
        }
    }

    fn row(&mut self, crash: Crash) -> &mut CrashTally {
        self.rows.entry(crash).or_insert(CrashTally {
            crash,
            classes: 0,
            classes_tried: 0,
            states: 0,
            failed: 0,
        })
    }

    /// Whether the class was not so far before.
    fn advance(&mut self, class: Class, to: ClassStatus) -> bool {
        self.classes.get_mut(&class).filter(|status| **status < to).map(|status| *status = to).is_some()
    }

    pub(super) fn claim_class(&mut self, class: Class) -> bool {
        self.advance(class, ClassStatus::Claimed)
    }

    /// `is_new` is whether its files differ from those of all earlier states.
    pub(super) fn add_state(&mut self, class: Class, is_new: bool, result: StateResult) {
        if let StateResult::Undecided(why) = result {
            self.undecided.get_or_insert((0, why)).0 += 1;
            return;
        }
        if let StateResult::Untested(why) = result {
            self.unexamined.get_or_insert((0, why)).0 += 1;
            return;
        }
        if let StateResult::PidTaken = result {
            self.reused_pids += 1;
            return;
        }
        if self.advance(class, ClassStatus::Tried) {
            self.row(class.crash).classes_tried += 1;
        }
        if !is_new {
            return;
        }

        self.row(class.crash).states += 1;
        self.sweep.first_start_states += u64::from(class.is_first_start);
        if let StateResult::Failed(symptom) = result {
            self.row(class.crash).failed += 1;
            match self.position(&symptom) {
                Some(position) => self.findings[position].1.states += 1,
                None => self.without_finding += 1,
            }
        }
    }

    pub(super) fn states(&self) -> u64 {
        self.rows.values().map(|row| row.states).sum()
    }

    /// Whether the sweep has tried what a verdict needs, or cannot be valid anyway.
    pub(super) fn has_enough_states(&self) -> bool {
        lacking_states(&self.summary(), Requirement::LEAST_STATES).is_empty()
            || !self.sweep.untested.is_empty()
    }

    pub(super) fn is_violated(&self) -> bool {
        self.findings.iter().any(|(symptom, _)| symptom.standing == Standing::Violation)
    }

    fn position(&self, symptom: &Symptom) -> Option<usize> {
        self.findings.iter().position(|(known, _)| known == symptom)
    }

    /// Whether an example of a symptom is new, or better than the kept one.
    fn is_wanted(&self, symptom: &Symptom, strength: Strength, was_repeated: bool) -> bool {
        let Some(position) = self.position(symptom) else {
            return self.findings.iter().filter(|(known, _)| known.standing == symptom.standing).count()
                < MOST_FINDINGS;
        };
        let kept = &self.findings[position].1;
        (!was_repeated, strength) < (!kept.was_repeated, strength_of(kept))
    }

    pub(super) fn claim(&mut self, symptom: &Symptom, strength: Strength) -> Claim {
        if !self.is_wanted(symptom, strength, true) {
            return Claim::Count;
        }
        if self.investigated.contains(symptom) {
            return Claim::Wait;
        }
        self.investigated.push(symptom.clone());
        Claim::Investigate
    }

    pub(super) fn is_investigating(&self) -> bool {
        !self.investigated.is_empty()
    }

    pub(super) fn release(&mut self, symptom: &Symptom) {
        self.investigated.retain(|other| other != symptom);
    }

    /// Keeps a finding unless there is a better one. Returns its directory, and whether the symptom is new.
    pub(super) fn add_finding(
        &mut self,
        symptom: &Symptom,
        mut finding: CrashFinding,
    ) -> Option<(String, bool)> {
        if !self.is_wanted(symptom, strength_of(&finding), finding.was_repeated) {
            return None;
        }

        let known = self.position(symptom);
        let directory = format!("findings/F{}", known.unwrap_or(self.findings.len()) + 1);
        finding.directory.clone_from(&directory);
        match known.map(|position| &mut self.findings[position].1) {
            Some(kept) => *kept = CrashFinding { states: kept.states, ..finding },
            None => self.findings.push((symptom.clone(), finding)),
        }
        Some((directory, known.is_none()))
    }

    pub(super) fn finish(&mut self, error: Option<String>) {
        self.sweep.is_finished = true;
        self.sweep.error = error;

        if let Some((states, why)) = self.undecided.take() {
            self.untested(format!("The checkers could not decide {} ({why}).", count(states, "state")));
        }
        if let Some((states, why)) = self.unexamined.take() {
            self.remark(format!(
                "{} did not count, because no check had anything to examine ({why}).",
                count(states, "state")
            ));
        }
        if !self.is_violated()
            && self.investigated.iter().any(|symptom| symptom.standing == Standing::Violation)
        {
            self.untested("The crash test was stopped while it confirmed a failure.".to_owned());
        }

        let remarks = [
            (self.without_finding, "failed with further symptoms, which are not listed"),
            (self.silent_majorities, "did not serve with a bare majority, and got all nodes"),
            (self.slow_starts, "took long, and passed when repeated with the full time limit"),
            (self.reused_pids, "did not count, because another process had the pid in a pid file"),
        ];
        for (states, what) in remarks.into_iter().filter(|(states, _)| *states > 0) {
            self.remark(format!("{} {what}.", count(states, "state")));
        }
    }

    pub(super) fn summary(&self) -> Sweep {
        let counted = |(_, finding): &(_, CrashFinding)| CrashFinding {
            states: finding.states.max(1),
            ..finding.clone()
        };
        let mut findings: Vec<CrashFinding> = self.findings.iter().map(counted).collect();
        findings.order_by_key(|finding| (finding.standing, strength_of(finding)));

        Sweep {
            schema: Sweep::SCHEMA,
            crashes: self.rows.values().copied().collect(),
            findings,
            ..self.sweep.clone()
        }
    }
}

fn strength_of(finding: &CrashFinding) -> Strength {
    Strength::of(finding.cut.as_ref().map_or(Crash::Kill, |cut| cut.crash), finding.second_crash)
}
