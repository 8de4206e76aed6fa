//! What all jobs have found so far. Its size does not depend on the number of tried states.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use checker::symptom::Symptom;
use internal::crash::Crash;
use internal::lists::Order;
use internal::text::count;
use judge::crash_test::{CrashFinding, CrashTally, Sweep};
use judge::incident::{Doubt, Excuse, Incident, Incidents, Standing, UNDECIDED_CHECK};
use judge::requirement::Requirement;
use machine::disk::recording::Class;

use super::budget::Waits;
use super::failure::{Failure, Key};
use super::trial::{Attempt, Evidence, Outcome};
use crate::judge::crash_state::Proof;
use crate::judge::crash_test::lacking_states;

/// Later recordings add no classes beyond this number. Random file names would add new ones for ever.
const MOST_CLASSES: usize = 100_000;
/// The findings of each [`Standing`]. Further symptoms become one incident, which no known entry covers.
const MOST_FINDINGS: usize = 10;

/// Less is weaker: first by the stronger of two crashes, and then by whether the second one is needed. `None` is no crash.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Strength(Option<Crash>, Option<Crash>, Option<Crash>);

impl Strength {
    /// Without a `first` crash, the nodes were stopped by their signal.
    pub(super) fn of(first: Option<Crash>, second: Option<Crash>) -> Self {
        Self(first.max(second), second, first)
    }

    fn needs_crash(self) -> bool {
        self.0.is_some()
    }
}

/// Less is better. A failure that needs no crash is not attributed to one, even if only that could be repeated.
fn merit(standing: Standing, strength: Strength, was_repeated: bool) -> impl Ord {
    (standing.rank(), strength.needs_crash(), !was_repeated, strength)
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
    findings: Vec<(Key, CrashFinding)>,
    investigated: Vec<Key>,
    /// The failures that have no finding.
    incidents: Incidents,
    /// The number of states whose checks had nothing to examine, and the first reason.
    unexamined: Option<(usize, String)>,
    /// Those of the job that has waited longest.
    pub(super) longest_waits: Waits,
    passed_trials: u32,
    time_of_passed_trials: Duration,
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

    pub(super) fn note(&mut self, incident: Incident) {
        self.incidents.add(incident);
    }

    /// Notes that the checks of a history have given up.
    pub(super) fn undecided(&mut self, sentence: String) {
        self.note(Incident::new(
            Symptom::of_kind(UNDECIDED_CHECK),
            Standing::Doubt(Doubt::Undecided),
            sentence,
        ));
    }

    /// Notes a failure if the limit has left it without a finding.
    pub(super) fn note_if_unlisted(&mut self, key: &Key, incident: Incident) {
        if !self.has(key) {
            self.note(Incident { symptom: Symptom::unlisted(), node: None, ..incident });
        }
    }

    /// Notes a state whose wait the end of a campaign has cut. Unless it fails like a finding, it rules out a valid verdict.
    pub(super) fn note_unfinished(&mut self, evidence: &Evidence) {
        let is_new = |failure: &&Failure| !self.covers(&failure.key(evidence.circumstances));
        if let Some(failure) = evidence.failures.iter().find(is_new) {
            self.untested(format!(
                "The campaign ended during the wait for a state, which was `{}` until then. It may only be slow.",
                failure.anomaly.kind
            ));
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

    /// `findings` are those of the failures that have ended its trial.
    pub(super) fn add_state(&mut self, class: Class, attempt: Attempt, mut findings: Vec<Key>) {
        findings.extend(attempt.passed_over.iter().filter_map(|failure| self.settled(failure)).cloned());

        match attempt.outcome {
            Outcome::Undecided(why) => {
                return self.undecided(format!("The checkers could not decide a state ({why})."));
            }
            Outcome::Untested(why) => return self.unexamined.get_or_insert((0, why)).0 += 1,
            Outcome::Failed(evidence) if evidence.is_void() => return,
            Outcome::GivenUp(_) => {
                self.row(class.crash).states += u64::from(attempt.is_new);
                self.sweep.given_up_states += u64::from(attempt.is_new);
                return;
            }
            Outcome::Passed | Outcome::Failed(_) => {}
        }
        if self.advance(class, ClassStatus::Tried) {
            self.row(class.crash).classes_tried += 1;
        }
        if !attempt.is_new {
            return;
        }

        self.row(class.crash).states += 1;
        self.sweep.first_start_states += u64::from(class.is_first_start);
        self.row(class.crash).failed += u64::from(!findings.is_empty());
        for (_, finding) in self.findings.iter_mut().filter(|(key, _)| findings.contains(key)) {
            finding.states += 1;
        }
    }

    pub(super) fn states(&self) -> u64 {
        self.rows.values().map(|row| row.states).sum()
    }

    /// How many more states are worth time beyond the budget. After a deciding violation any tried state counts.
    pub(super) fn lacking_states(&self, is_decided_by_violation: bool) -> u32 {
        let least = Requirement::LEAST_STATES;
        let sweep = self.summary();

        let lacking = if is_decided_by_violation && self.violations().next().is_some() {
            least.saturating_sub(self.states())
        } else if sweep.untested.is_empty() && !lacking_states(&sweep, least).is_empty() {
            least.saturating_sub(sweep.counted_states()).max(1)
        } else {
            0
        };
        lacking as u32
    }

    pub(super) fn add_passed_trial(&mut self, taken: Duration) {
        self.passed_trials += 1;
        self.time_of_passed_trials += taken;
    }

    /// The mean time of a trial that passes; zero before the first one.
    pub(super) fn time_of_state(&self) -> Duration {
        self.time_of_passed_trials / self.passed_trials.max(1)
    }

    pub(super) fn violations(&self) -> impl Iterator<Item = &CrashFinding> {
        let findings = self.findings.iter().map(|(_, finding)| finding);
        findings.filter(|finding| finding.standing == Standing::Violation)
    }

    /// The key of a failure, if it is a violation whose finding needs no further trial.
    pub(super) fn settled(&self, failure: &Failure) -> Option<&Key> {
        let is_settled = |(key, finding): &&(Key, CrashFinding)| {
            finding.standing == Standing::Violation
                && key.has_symptom_of(failure)
                && !finding.is_untried
                && !self.investigated.iter().any(|other| other.has_symptom_of(failure))
        };
        self.findings.iter().find(is_settled).map(|(key, _)| key)
    }

    fn position(&self, key: &Key) -> Option<usize> {
        self.findings.iter().position(|(known, _)| known == key)
    }

    pub(super) fn has(&self, key: &Key) -> bool {
        self.position(key).is_some()
    }

    pub(super) fn covers(&self, key: &Key) -> bool {
        self.findings.iter().any(|(known, _)| known.covers(key))
    }

    /// Doubts have no limit of their own, because a second try can make them violations.
    pub(super) fn has_room_for(&self, key: &Key) -> bool {
        self.findings.iter().filter(|(known, _)| known.standing == key.standing).count() < MOST_FINDINGS
    }

    /// Whether an example of a symptom is new, or better than the kept one.
    fn is_wanted(&self, key: &Key, standing: Standing, strength: Strength, was_repeated: bool) -> bool {
        let Some(position) = self.position(key) else { return self.has_room_for(key) };
        let kept = &self.findings[position].1;
        merit(standing, strength, was_repeated) < merit(kept.standing, strength_of(kept), kept.was_repeated)
    }

    pub(super) fn claim(&mut self, key: &Key, strength: Strength, proof: Proof) -> Claim {
        // A better example of a symptom is not worth another wait.
        let is_tried =
            |position: usize| !self.findings[position].1.is_untried || self.investigated.contains(key);
        let has_had_wait = proof.may_be_slow() && self.position(key).is_some_and(is_tried);
        if has_had_wait || !self.is_wanted(key, key.standing, strength, true) {
            return Claim::Count;
        }
        if self.investigated.contains(key) {
            return Claim::Wait;
        }
        self.investigated.push(key.clone());
        Claim::Investigate
    }

    pub(super) fn is_investigating(&self) -> bool {
        !self.investigated.is_empty()
    }

    pub(super) fn release(&mut self, key: &Key) {
        self.investigated.retain(|other| other != key);
    }

    /// Notes that a failure was tried again, has not recurred, and has this standing for that.
    pub(super) fn set_tried(&mut self, key: &Key, standing: Standing) {
        let mut findings = self.findings.iter_mut();
        if let Some((_, finding)) = findings.find(|(known, finding)| known == key && finding.is_untried) {
            finding.is_untried = false;
            finding.standing = standing;
        }
    }

    /// Removes a finding that was not tried again, and returns its directory.
    pub(super) fn take_untried(&mut self, key: &Key) -> Option<String> {
        let position = self.position(key).filter(|position| self.findings[*position].1.is_untried)?;
        Some(self.findings.remove(position).1.directory)
    }

    /// Keeps a finding unless there is a better one. Returns its directory, and whether its symptom or its standing is new.
    pub(super) fn add_finding(&mut self, key: &Key, finding: CrashFinding) -> Option<(String, bool)> {
        if !self.is_wanted(key, finding.standing, strength_of(&finding), finding.was_repeated) {
            self.note_if_unlisted(key, finding.incident());
            return None;
        }

        if let Some(position) = self.position(key) {
            let kept = &mut self.findings[position].1;
            let is_new = kept.standing != finding.standing;
            *kept = CrashFinding { directory: kept.directory.clone(), states: kept.states, ..finding };
            return Some((kept.directory.clone(), is_new));
        }

        let is_free = |directory: &String| self.findings.iter().all(|(_, kept)| kept.directory != *directory);
        let directory =
            (1..=self.findings.len() + 1).map(|number| format!("findings/F{number}")).find(is_free)?;
        self.findings.push((key.clone(), CrashFinding { directory: directory.clone(), ..finding }));
        Some((directory, true))
    }

    pub(super) fn finish(&mut self, error: Option<String>) {
        self.sweep.is_finished = true;
        self.sweep.error = error;

        if let Some((states, why)) = self.unexamined.take() {
            self.remark(format!(
                "{} did not count, because no check had anything to examine ({why}).",
                count(states, "state")
            ));
        }

        let states = |is_such: &dyn Fn(&Incident) -> bool| -> u64 {
            self.incidents.iter().filter(|incident| is_such(incident)).map(|incident| incident.count).sum()
        };
        let excused = |excuse| states(&|incident| incident.standing == Standing::Excused(excuse));
        let remarks = [
            (
                states(&|incident| incident.symptom.is_unlisted()),
                "failed with further symptoms, which are not listed",
            ),
            (excused(Excuse::BareMajority), "did not serve with a bare majority, and got all nodes"),
            (excused(Excuse::PidTaken), "did not count, because another process had the pid in a pid file"),
        ];
        for (states, what) in remarks.into_iter().filter(|(states, _)| *states > 0) {
            self.remark(format!("{} {what}.", count(states as usize, "state")));
        }
    }

    pub(super) fn summary(&self) -> Sweep {
        let counted = |(_, finding): &(_, CrashFinding)| CrashFinding {
            states: finding.states.max(1),
            ..finding.clone()
        };
        let mut findings: Vec<CrashFinding> = self.findings.iter().map(counted).collect();
        findings.order_by_key(|finding| {
            let strength = strength_of(finding);
            (finding.standing, strength.needs_crash(), finding.is_untried, strength)
        });

        Sweep {
            schema: Sweep::SCHEMA,
            waiting_ms: self.longest_waits.sum().as_millis() as u64,
            state_ms: self.time_of_state().as_millis() as u64,
            crashes: self.rows.values().copied().collect(),
            findings,
            incidents: self.incidents.iter().cloned().collect(),
            ..self.sweep.clone()
        }
    }
}

fn strength_of(finding: &CrashFinding) -> Strength {
    // A recording has kills of its own.
    let first = finding.cut.as_ref().map_or(Crash::Kill, |cut| cut.crash);
    Strength::of(finding.stop.is_none().then_some(first), finding.second_crash)
}
