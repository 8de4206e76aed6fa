//! What a trial records of a failure in a crash state. The [table](judge::excuses) says what that means.

use checker::symptom::Symptom;
use judge::incident::Standing;
use judge::{Fact, Seen, Sign, Timeline};

/// How a failure has shown itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    /// A line of a log, a failed assertion, or the exit of a node that had served.
    Node(Sign),
    /// A node has exited at its start. With a panic or a signal that is a bug in any case. Without, the cause may be the machine.
    Exit {
        is_bug: bool,
    },
    /// The same, and only because a write was torn that no client needs.
    Refusal {
        is_bug: bool,
    },
    /// A wrong response, or different replicas.
    Response,
    /// Data is still missing that a system may deliver late.
    Missing,
    Silence,
}

impl Proof {
    /// Whether the system has served, and with lost or wrong data.
    pub(crate) fn is_about_data(self) -> bool {
        matches!(self, Self::Response | Self::Missing)
    }

    /// Whether more time could end it.
    pub(crate) fn may_be_slow(self) -> bool {
        matches!(self, Self::Silence | Self::Missing)
    }

    fn sign(self) -> Sign {
        match self {
            Self::Node(sign) => sign,
            Self::Exit { is_bug: true } | Self::Refusal { is_bug: true } => Sign::Exit,
            Self::Exit { is_bug: false } | Self::Refusal { is_bug: false } => Sign::RefusedStart,
            Self::Response => Sign::WrongResult,
            Self::Missing => Sign::MissingData,
            Self::Silence => Sign::Outage,
        }
    }
}

/// What a second try of a state has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    NotYet,
    Passed,
    Failed,
    /// A recording cannot be repeated. Its exits count like those of a run.
    Impossible,
}

/// What matters about a trial and its description. The default has no excuse.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Circumstances {
    /// Whether no write had been acknowledged, neither before the crash nor in the trial.
    pub(crate) is_first_start: bool,
    /// `--first-start`.
    pub(crate) counts_first_start: Option<bool>,
    /// Whether only a strict disk leaves the state, and the user has not asked for one.
    pub(crate) needs_strict_disk: bool,
    /// `allow_torn_write_refusal`.
    pub(crate) allows_refusal: bool,
    /// Whether a pid in a pid file of the state was in use.
    pub(crate) was_pid_taken: bool,
    /// Whether the other nodes had not been started yet.
    pub(crate) is_bare_majority: bool,
    /// Whether a change keeps failing with an error that it had often got before any crash.
    pub(crate) is_habit: bool,
    /// Whether the trial asks if the server has state outside its data, which would explain any failure.
    pub(crate) may_have_other_state: bool,
    /// Whether the nodes did not start or serve, after a repeated set-up had changed a file that no state sets back.
    pub(crate) may_lack_set_up: bool,
    /// Whether a wait has ended while other processes held the CPUs.
    pub(crate) was_starved: bool,
    /// Whether the failure follows a loss that `sync` or `syncfs` would have prevented.
    pub(crate) follows_sync: bool,
}

impl Circumstances {
    pub(crate) fn standing(self, proof: Proof, retry: Retry) -> Standing {
        let recorded = [
            (Fact::PidTaken, self.was_pid_taken && matches!(proof, Proof::Exit { .. })),
            (Fact::AllowedTornWrite, self.allows_refusal && matches!(proof, Proof::Refusal { .. })),
            (Fact::BareMajority, self.is_bare_majority),
            (Fact::Habit, self.is_habit),
            (Fact::FirstStart, self.is_first_start && self.counts_first_start.is_none()),
            (Fact::AcceptedFirstStart, self.is_first_start && self.counts_first_start == Some(false)),
            (Fact::StrictDisk, self.needs_strict_disk),
            (Fact::StarvedTrial, self.was_starved),
            (Fact::SetBack, self.may_have_other_state),
            (Fact::ChangedBySetUp, self.may_lack_set_up),
            (Fact::UnseenSync, self.follows_sync),
            (Fact::NotTriedAgain, retry == Retry::NotYet),
            (Fact::PassedSecondTry, retry == Retry::Passed),
        ];
        let facts = recorded.into_iter().filter_map(|(fact, holds)| holds.then_some(fact));

        let seen = Seen::new(proof.sign(), judge::CRASH_STATES, Symptom::default(), String::new());
        judge::excuses::standing(&seen.with(facts), &Timeline::default())
    }
}

#[cfg(test)]
mod tests {
    use judge::incident::{Doubt, Excuse};

    use super::*;

    const LINE: Proof = Proof::Node(Sign::ForbiddenLine);

    #[test]
    fn failure_that_does_not_recur_is_never_excused_for_that() {
        let once = |proof| Circumstances::default().standing(proof, Retry::Passed);

        for proof in [LINE, Proof::Exit { is_bug: true }, Proof::Response, Proof::Missing, Proof::Silence] {
            assert_eq!(once(proof), Standing::Violation, "{proof:?}");
        }
        assert_eq!(once(Proof::Exit { is_bug: false }), Standing::Doubt(Doubt::NotRepeated));
    }

    #[test]
    fn failure_of_the_first_start_is_a_doubt_unless_the_option_decides() {
        let standing = |counts_first_start, needs_strict_disk| {
            let early = Circumstances {
                is_first_start: true,
                counts_first_start,
                needs_strict_disk,
                ..Default::default()
            };
            early.standing(Proof::Silence, Retry::Failed)
        };

        assert_eq!(standing(None, false), Standing::Doubt(Doubt::FirstStart));
        assert_eq!(standing(Some(true), false), Standing::Violation);
        assert_eq!(standing(Some(false), false), Standing::Excused(Excuse::FirstStart));
        assert_eq!(standing(None, true), Standing::Excused(Excuse::StrictDisk));
    }

    #[test]
    fn file_that_a_repeated_set_up_has_changed_explains_no_lost_data() {
        let after_change = Circumstances { may_lack_set_up: true, ..Default::default() };

        for proof in [LINE, Proof::Exit { is_bug: true }, Proof::Refusal { is_bug: false }, Proof::Silence] {
            assert!(after_change.standing(proof, Retry::Failed).is_doubt(), "{proof:?}");
        }
        for proof in [Proof::Response, Proof::Missing] {
            assert_eq!(after_change.standing(proof, Retry::Passed), Standing::Violation, "{proof:?}");
        }
    }

    #[test]
    fn starved_wait_is_a_doubt_even_if_it_is_repeated() {
        let starved = Circumstances { was_starved: true, ..Default::default() };

        for proof in [Proof::Silence, Proof::Missing] {
            assert_eq!(starved.standing(proof, Retry::Failed), Standing::Doubt(Doubt::Starved), "{proof:?}");
        }
    }

    #[test]
    fn excuse_for_one_proof_covers_no_other() {
        let lenient = Circumstances {
            allows_refusal: true,
            was_pid_taken: true,
            is_bare_majority: true,
            is_habit: true,
            was_starved: true,
            ..Default::default()
        };
        for proof in [LINE, Proof::Exit { is_bug: true }, Proof::Refusal { is_bug: true }, Proof::Response] {
            assert_eq!(lenient.standing(proof, Retry::Passed), Standing::Violation, "{proof:?}");
        }

        let allowing = Circumstances { allows_refusal: true, ..Default::default() };
        assert_eq!(allowing.standing(Proof::Exit { is_bug: false }, Retry::Failed), Standing::Violation);
    }
}
