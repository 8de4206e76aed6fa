//! From a failed state to findings. Each new symptom is kept at once, also if another trial only meets it in passing. The search for
//! the weakest crash that shows it, and a second try, can then improve its finding. That costs several trials, so it is done
//! once for each symptom.

use std::time::Duration;

use internal::crash::Crash;
use judge::incident::{Excuse, Standing};
use machine::disk::recording::CrashState;

use super::POLL_PERIOD;
use super::failure::{Failure, Key};
use super::finding::Origin;
use super::job::Job;
use super::recording::Recorded;
use super::tally::{Claim, Strength};
use super::trial::{Attempt, Case, Evidence, Mode, Outcome};
use crate::judge::crash_state::{Circumstances, Proof, Retry};
use crate::load::stop::Reason;

/// How often a failing start is repeated until it fails again.
const REPETITIONS: usize = 3;
/// What must be left of an exploration for the search for a weaker crash.
const SEARCH_TIME: Duration = Duration::from_secs(30);

impl Job<'_> {
    /// A trial that tells the refusal of a torn write from other exits.
    pub(super) async fn attempt(
        &self,
        recorded: &Recorded,
        case: Case,
        mode: Mode,
    ) -> anyhow::Result<Attempt> {
        let mut attempt = self.trial(recorded, case, mode).await?;
        let Outcome::Failed(evidence) = &mut attempt.outcome else { return Ok(attempt) };

        let is_exit = |failure: &&Failure| matches!(failure.proof, Proof::Exit { .. });
        let Some(exit) = evidence.failures.iter().find(is_exit) else { return Ok(attempt) };
        if !attempt.is_torn || evidence.is_at_second_start() || evidence.is_void() {
            return Ok(attempt);
        }

        // If nothing is missing without any of the unsynced data, none of it was acknowledged.
        let lost = Case { state: CrashState { crash: Crash::Lost, ..case.state }, ..case };
        match self.trial(recorded, lost, Mode::Quick).await?.outcome {
            Outcome::Failed(other) => {
                self.keep_others(recorded, lost, &other, Some((exit, evidence.circumstances))).await?;
                evidence.circumstances.was_pid_taken |= other.is_void();
            }
            Outcome::GivenUp(_) => {}
            _ => evidence.failures.iter_mut().for_each(Failure::make_refusal),
        }
        Ok(attempt)
    }

    /// Returns the findings that the state belongs to.
    pub(super) async fn triage(
        &self,
        recorded: &Recorded,
        case: Case,
        outcome: &Outcome,
    ) -> anyhow::Result<Vec<Key>> {
        let Outcome::Failed(evidence) = outcome else { return Ok(Vec::new()) };
        let tally = &self.shared.tally;
        let first_crash = (!case.is_control).then_some(case.state.crash);
        let strength = Strength::of(first_crash, evidence.is_at_second_start().then_some(case.second_crash));

        let mut keys = Vec::new();
        for failure in &evidence.failures {
            let key = failure.key(evidence.circumstances);
            if key.standing == Standing::Excused(Excuse::PidTaken) {
                tally.lock().note(failure.incident(key.standing));
                continue;
            }

            let claim = loop {
                let claim = tally.lock().claim(&key, strength, failure.proof);
                match claim {
                    Claim::Wait => tokio::time::sleep(POLL_PERIOD).await,
                    claim => break claim,
                }
            };
            if let Claim::Count = claim {
                tally.lock().note_if_unlisted(&key, failure.incident(evidence.standing(failure)));
                keys.push(key);
                continue;
            }

            self.keep_others(recorded, case, evidence, None).await?;
            keys.push(Box::pin(self.investigate(recorded, case, evidence, failure)).await?);
            tally.lock().release(&key);
        }

        self.end_if_violated();
        Ok(keys)
    }

    /// Carries out `--fail-fast`, unless a finding is still being improved.
    pub(super) fn end_if_violated(&self) {
        let tally = self.shared.tally.lock();
        let fails_fast = tally.violations().any(|finding| self.plan.fails_fast_at(&finding.anomaly.kind));
        if fails_fast && !tally.is_investigating() {
            self.shared.stop.request(Reason::Violated);
        }
    }

    /// Keeps the failures of a trial that have no finding yet, except for repetitions of this one. No node may run.
    pub(super) async fn keep_others(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &Evidence,
        known: Option<(&Failure, Circumstances)>,
    ) -> anyhow::Result<()> {
        let tally = &self.shared.tally;
        for failure in &evidence.failures {
            let key = failure.key(evidence.circumstances);
            let is_repetition = known.is_some_and(|(known, circumstances)| {
                known.is_repeated_by(failure)
                    && known.key(circumstances).standing.rank() <= key.standing.rank()
            });
            if is_repetition
                || key.standing == Standing::Excused(Excuse::PidTaken)
                || tally.lock().covers(&key)
            {
                continue;
            }
            if !tally.lock().has_room_for(&key) {
                tally.lock().note_if_unlisted(&key, failure.incident(evidence.standing(failure)));
                continue;
            }

            self.copy_failing_data(recorded, case, evidence).await?;
            self.keep_finding(&key, Origin::Trial(recorded, case), evidence, failure, Retry::NotYet)?;
        }
        Ok(())
    }

    async fn copy_failing_data(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &Evidence,
    ) -> anyhow::Result<()> {
        match &evidence.second_start {
            Some(start) => self.restore_second_start(recorded, start, start.state.path()).await?,
            None => _ = self.restore(recorded, case.state).await?,
        }
        self.copy_nodes()
    }

    /// Returns the key of the finding. A weaker crash may not need the strict disk, and so change it.
    async fn investigate(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &Evidence,
        failure: &Failure,
    ) -> anyhow::Result<Key> {
        let first_key = failure.key(evidence.circumstances);
        let repetitions = if failure.proof.may_be_slow() { 1 } else { REPETITIONS };

        // Only on a strict disk does the search decide whether the failure counts.
        let is_worth_time = self.is_in_budget() || evidence.circumstances.needs_strict_disk;
        let has_time = is_worth_time && self.shared.night_left() > SEARCH_TIME;
        let weakest = if has_time { self.weakest(recorded, case, evidence, failure).await? } else { None };
        let weakest = weakest.as_ref().map(|(case, evidence)| (*case, evidence));

        for (case, evidence) in weakest.into_iter().chain(std::iter::repeat_n((case, evidence), repetitions))
        {
            if self.shared.must_end_waits() {
                return Ok(first_key);
            }

            let outcome = match &evidence.second_start {
                Some(start) => self.repeat_second_start(recorded, case, start).await?,
                None => self.attempt(recorded, case, Mode::Confirming).await?.outcome,
            };
            let again = match outcome {
                Outcome::Failed(again) => again,
                Outcome::GivenUp(_) => return Ok(first_key),
                _ => continue,
            };

            let key = failure.key(evidence.circumstances);
            let is_same = |other: &&Failure| {
                failure.is_repeated_by(other) && other.key(again.circumstances).standing == key.standing
            };
            let repeated = again.failures.iter().find(is_same);
            if let Some(repeated) = repeated {
                if key != first_key {
                    self.discard_untried(&first_key)?;
                }
                self.copy_failing_data(recorded, case, &again).await?;
                self.keep_finding(&key, Origin::Trial(recorded, case), &again, repeated, Retry::Failed)?;
            }

            self.keep_others(recorded, case, &again, Some((failure, evidence.circumstances))).await?;
            if repeated.is_some() {
                return Ok(key);
            }
        }

        self.shared
            .tally
            .lock()
            .set_tried(&first_key, failure.standing(evidence.circumstances, Retry::Passed));
        self.shared.store()?;
        Ok(first_key)
    }

    /// The weakest similar case with the same symptom, unless it is this one. Its wait may have been cut, so it proves
    /// nothing until it is confirmed.
    async fn weakest(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &Evidence,
        failure: &Failure,
    ) -> anyhow::Result<Option<(Case, Evidence)>> {
        let states = recorded.disks.weaker(case.state);

        let mut cases =
            Vec::from_iter(states.iter().map(|&state| Case { state, second_crash: Crash::Kill, ..case }));
        if evidence.is_at_second_start() && case.second_crash != Crash::Kill {
            cases.push(Case { second_crash: Crash::Kill, ..case });
        }
        if evidence.is_at_second_start() && case.state.crash.is_strict() {
            let state = CrashState { crash: Crash::Names, ..case.state };
            cases.push(Case { state, second_crash: case.second_crash.min(Crash::Names), ..case });
        }

        for weaker in cases {
            let other = match self.attempt(recorded, weaker, Mode::Quick).await?.outcome {
                Outcome::Failed(other) => {
                    self.keep_others(recorded, weaker, &other, Some((failure, evidence.circumstances)))
                        .await?;
                    other
                }
                Outcome::GivenUp(other) => other,
                _ => continue,
            };

            // The symptom of this case, as it would count after the weaker crash.
            let needs_strict_disk = other.circumstances.needs_strict_disk;
            let key = failure.key(Circumstances { needs_strict_disk, ..evidence.circumstances });
            if other.failures.iter().any(|failure| failure.key(other.circumstances) == key) {
                return Ok(Some((weaker, *other)));
            }
        }
        Ok(None)
    }
}
