//! From a failed state to a finding: what kind of failure it is, the weakest crash that shows it, and whether it
//! happens again. That costs several trials, so it is done once for each symptom.

use std::time::Duration;

use formats::crash_test::Standing;
use internal::crash::Crash;
use machine::disk::recording::CrashState;

use super::POLL_PERIOD;
use super::failure::Sign;
use super::job::Job;
use super::recording::Recorded;
use super::tally::{Claim, StateResult, Strength, Symptom};
use super::trial::{Attempt, Case, Evidence, Mode, Outcome};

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

        if let Outcome::Failed(evidence) = &mut attempt.outcome
            && let Sign::Exit { is_bug, has_served: false } = evidence.failure.sign
            && attempt.is_torn
            && !evidence.is_at_second_start()
        {
            // If nothing is missing without any of the unsynced data, none of it was acknowledged.
            let lost = Case { state: CrashState { crash: Crash::Lost, ..case.state }, ..case };
            let mut outcome = self.trial(recorded, lost, Mode::Quick).await?.outcome;
            if matches!(&outcome, Outcome::Failed(other) if other.failure.may_be_slow()) {
                outcome = self.trial(recorded, lost, Mode::Patient).await?.outcome;
            }
            match outcome {
                Outcome::Passed | Outcome::Undecided(_) | Outcome::Untested(_) => {
                    evidence.failure.make_refusal(is_bug)
                }
                Outcome::PidTaken if !is_bug => attempt.outcome = Outcome::PidTaken,
                Outcome::PidTaken | Outcome::Failed(_) => {}
            }
        }
        Ok(attempt)
    }

    pub(super) async fn triage(
        &self,
        recorded: &Recorded,
        case: Case,
        attempt: Attempt,
    ) -> anyhow::Result<StateResult> {
        let evidence = match attempt.outcome {
            Outcome::Passed => return Ok(StateResult::Passed),
            Outcome::Undecided(why) => return Ok(StateResult::Undecided(why)),
            Outcome::Untested(why) => return Ok(StateResult::Untested(why)),
            Outcome::PidTaken => return Ok(StateResult::PidTaken),
            Outcome::Failed(evidence) => *evidence,
        };

        let tally = &self.shared.tally;
        let symptom = self.symptom(recorded, case, &evidence);
        let strength =
            Strength::of(case.state.crash, evidence.is_at_second_start().then_some(case.second_crash));
        loop {
            let claim = tally.lock().claim(&symptom, strength);
            match claim {
                Claim::Count => return Ok(StateResult::Failed(symptom)),
                Claim::Wait => tokio::time::sleep(POLL_PERIOD).await,
                Claim::Investigate => break,
            }
        }

        let result = Box::pin(self.investigate(recorded, case, evidence)).await?;
        tally.lock().release(&symptom);
        Ok(result)
    }

    async fn investigate(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: Evidence,
    ) -> anyhow::Result<StateResult> {
        let mut symptom = self.symptom(recorded, case, &evidence);
        let is_slow =
            evidence.failure.may_be_slow() && self.quick_limit.get() < self.full_limit() && !case.is_control;
        let repetitions = if evidence.failure.may_be_slow() { 1 } else { REPETITIONS };

        // The search takes many trials, and a failure is lost if the night ends before it is confirmed.
        let has_time = self.shared.night_left() > SEARCH_TIME;
        let weakest = if has_time { self.weakest(recorded, case, &evidence).await? } else { None };
        let weakest = weakest.as_ref().map(|(case, evidence)| (*case, evidence));
        for (case, evidence) in weakest.into_iter().chain(std::iter::repeat_n((case, &evidence), repetitions))
        {
            let outcome = match &evidence.second_start {
                Some(start) => self.repeat_second_start(recorded, case, start).await?,
                None => self.attempt(recorded, case, Mode::Confirming).await?.outcome,
            };
            let Outcome::Failed(again) = outcome else { continue };

            // A weaker crash may not need the strict disk.
            let symptom = self.symptom(recorded, case, evidence);

            // With more time, silence may turn out to be something else.
            let repeated = self.symptom(recorded, case, &again);
            if is_slow || repeated.standing == symptom.standing {
                let symptom = if repeated.kind == symptom.kind { symptom } else { repeated };
                self.keep_finding(&symptom, Some((recorded, case)), *again, true)?;
                return Ok(StateResult::Failed(symptom));
            }
        }

        if is_slow {
            self.quick_limit.set(self.quick_limit.get().saturating_mul(2));
            self.shared.tally.lock().slow_starts += 1;
            return Ok(StateResult::Passed);
        }

        match &evidence.second_start {
            Some(start) => recorded.disks.restore_copy(&self.cluster.processes, start.data.path()).await?,
            None => _ = recorded.disks.restore(&self.cluster.processes, case.state).await?,
        }
        if let Sign::Exit { is_bug: false, has_served: false } | Sign::Refusal { is_bug: false } =
            evidence.failure.sign
        {
            symptom.standing = symptom.standing.max(Standing::Unconfirmed);
        }

        self.copy_nodes()?;
        self.keep_finding(&symptom, Some((recorded, case)), evidence, false)?;
        Ok(StateResult::Failed(symptom))
    }

    /// The weakest similar case with the same symptom, unless it is this one.
    async fn weakest(
        &self,
        recorded: &Recorded,
        case: Case,
        evidence: &Evidence,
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
            // The symptom of this case, as it would count after the weaker crash.
            let state = CrashState { crash: weaker.state.crash, ..case.state };
            let symptom = self.symptom(recorded, Case { state, ..case }, evidence);

            if let Outcome::Failed(other) = self.trial(recorded, weaker, Mode::Quick).await?.outcome
                && self.symptom(recorded, weaker, &other) == symptom
            {
                return Ok(Some((weaker, *other)));
            }
        }
        Ok(None)
    }

    fn symptom(&self, recorded: &Recorded, case: Case, evidence: &Evidence) -> Symptom {
        let failure = &evidence.failure;

        // Once the trial has had a write acknowledged, data is at risk, however early the crash was.
        let is_first_start =
            recorded.disks.time(case.state.point) < recorded.first_write && !evidence.has_written;
        let standing = match failure.sign {
            Sign::Refusal { is_bug: false } if self.shared.policy.allows_torn_write_refusal => {
                Standing::Allowed
            }
            _ if is_first_start && !self.shared.options.first_start => Standing::FirstStart,
            _ if !self.plan.promises(case.state.crash) => Standing::StrictDisk,
            _ => Standing::Violation,
        };
        Symptom {
            standing,
            is_first_start,
            kind: failure.anomaly.kind.clone(),
            message: failure.message.clone(),
        }
    }
}
